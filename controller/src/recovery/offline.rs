//! [`Recovery`]: inspects a stopped controller's directory and makes it a single-voter quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};
use openraft::type_config::TypeConfigExt as _;
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{Entry, EntryPayload, LogId, Membership, Vote};
use serde::Serialize;
use trimaran_api::controller::BootstrapVoter;
use trimaran_metadata::{History, MetadataImage, RECOVERY_GAP, SnapshotError};
use trimaran_raft_store::{
    OpenError, StoreOptions, StoredLogId, StoredMembership, StoredMeta, WriteError,
};
use trimaran_types::{ClusterId, ControllerId, DirectoryId, Timestamp};
use uuid::Uuid;

use super::histories::{Candidate, Changes, Timeline, choose};
use super::restore::{BROKER_IMAGE_PATH, MetadataCopy};
use crate::bootstrap::{DirectoryError, MetadataDirectory, Storage};
use crate::config::CONTROLLER_SUBDIRECTORY;
use crate::decide::build_recovery_snapshot;
use crate::raft::{ControllerNode, Store, TypeConfig, read_image, replay_to};

/// The number of blank entries written in place of the lost ones. It is small enough that they stay
/// in the log for a while.
const BLANK_ENTRIES: u64 = 1_000;

/// Added to the term. Brokers adopt a diverged history only if its term is far above their own, which no election does.
const TERM_GAP: u64 = RECOVERY_GAP as u64;

/// The state read from the directory.
struct StoredState {
    image: MetadataImage,
    /// The image in the current snapshot.
    snapshot: MetadataImage,
    /// Whether `image` comes from a broker, and lacks entries of the log.
    has_diverged: bool,
    voters: StoredMembership<TypeConfig>,
    last: StoredLogId,
    /// The last log id that the current snapshot includes.
    snapshot_log_id: Option<StoredLogId>,
    /// The highest term that this controller has seen.
    term: u64,
    last_change: Option<Timestamp>,
    source: String,
}

/// A validated recovery that is ready to execute.
pub(super) struct Recovery {
    directory: MetadataDirectory,
    store: Store,
    image: MetadataImage,
    /// The surviving controller, with its new directory id.
    node: ControllerNode,
    /// The last log id of the recovery snapshot. The blank entries follow it.
    last: StoredLogId,
    /// Whether an earlier run was interrupted after it replaced the metadata.
    is_resuming: bool,
}

impl Recovery {
    /// Inspects the directory `path` of a stopped controller, and the metadata of the brokers and
    /// other controllers in `images`, without changing them.
    pub(super) async fn open(
        path: PathBuf,
        images: &[PathBuf],
    ) -> Result<(Self, RecoveryReport), RecoveryError> {
        let mut copies = Vec::new();
        for image in images {
            let other = controller_directory(image);
            let is_own = other.canonicalize().ok() == path.canonicalize().ok();
            let has_log = !is_own && other.join("raft").is_dir();
            let is_only_log = has_log && !image.join(BROKER_IMAGE_PATH).exists();
            if !is_only_log {
                copies.push(MetadataCopy::read(image));
            }
            // A broker's image can be minutes older than the log of the controller in its process.
            if has_log {
                match read_committed_copy(other).await {
                    Err(error) if !is_only_log => {
                        eprintln!(
                            "warning: ignored the controller in {}: {error}",
                            image.display()
                        );
                    }
                    copy => copies.push(copy),
                }
            }
        }
        let directory = move || MetadataDirectory::open_existing(&path);
        Self::open_directory(directory, copies.into_iter()).await
    }

    /// Inspects the directory that the blocking function `open` returns, and then the `copies`.
    pub(super) async fn open_directory(
        open: impl FnOnce() -> Result<MetadataDirectory, DirectoryError> + Send + 'static,
        copies: impl ExactSizeIterator<Item = Result<MetadataCopy, RecoveryError>>,
    ) -> Result<(Self, RecoveryReport), RecoveryError> {
        let has_copies = copies.len() > 0;
        let (directory, store, cluster_id) = open_log(open).await?;
        let mut stored = read_stored_state(&store, &directory).await?;
        let copies = copies.map(|copy| check_copy(&stored, cluster_id, copy?));
        let copies = copies.collect::<Result<_, _>>()?;
        use_lost_metadata(&mut stored, &store, copies).await?;
        let own_id = directory.properties().node_id;
        let voters: BTreeSet<u64> = stored.voters.voter_ids().collect();
        let member = stored
            .voters
            .get_node(&own_id.0)
            .filter(|_| voters.contains(&own_id.0));
        let Some(member) = member.cloned() else {
            let voters: Vec<String> = voters.iter().map(u64::to_string).collect();
            let voters = voters.join(", ");
            return Err(RecoveryError::NotVoter {
                node: own_id,
                voters,
            });
        };
        let has_same_directory = member.directory_id == directory.properties().directory_id;
        let is_resuming = voters.len() == 1 && !has_same_directory;
        // With a broker's image, the recovery repairs an only voter that was restored from an older copy.
        if voters.len() == 1 && has_same_directory && !has_copies {
            return Err(RecoveryError::AlreadyOnlyVoter(own_id));
        }
        let report = report(&stored, cluster_id, own_id.0);
        let term = stored
            .term
            .max(stored.image.position.term)
            .saturating_add(TERM_GAP);
        // Use an index after all retained metadata, so that brokers at or below that position load
        // the result like any other snapshot.
        let index = stored.last.index.max(stored.image.position.index) + 1;
        let (node, last) = if is_resuming {
            // The log may already have entries after the new snapshot, and they must be preserved.
            (member, stored.snapshot_log_id.unwrap_or(stored.last))
        } else {
            let directory_id = DirectoryId::from_uuid(Uuid::new_v4());
            let leader_id = CommittedLeaderId::new(term);
            let node = ControllerNode {
                directory_id,
                ..member
            };
            (node, LogId { leader_id, index })
        };
        let image = stored.image;
        let recovery = Self {
            directory,
            store,
            image,
            node,
            last,
            is_resuming,
        };
        Ok((recovery, report))
    }

    /// Prepares to continue from `image` in a directory that has no log. Blocks.
    pub(super) fn from_image(
        directory: MetadataDirectory,
        image: MetadataImage,
        address: String,
    ) -> Result<Self, RecoveryError> {
        Ok(Self {
            store: Store::open(&directory.raft_path(), StoreOptions::default())?,
            node: ControllerNode {
                address,
                directory_id: directory.properties().directory_id,
            },
            last: LogId {
                leader_id: CommittedLeaderId::new(image.position.term + TERM_GAP),
                index: image.position.index + 1,
            },
            directory,
            image,
            is_resuming: false,
        })
    }

    /// Makes the controller the only voter. Safe to run again after an interruption.
    pub(super) async fn execute(mut self) -> Result<MetadataDirectory, RecoveryError> {
        let own_id = self.directory.properties().node_id;
        let mut log = self.store.log();
        if !self.is_resuming {
            log.save_vote(&Vote::new(self.last.leader_id.term, own_id.0))
                .await?;
            self.replace_metadata().await?;
        }
        log.purge(self.last).await?;
        // Append after any entries that an earlier run wrote.
        let last = log.get_log_state().await?.last_log_id.unwrap_or(self.last);
        let blanks = (last.index + 1..=last.index + BLANK_ENTRIES).map(|index| Entry {
            log_id: LogId { index, ..last },
            payload: EntryPayload::Blank,
        });
        let (sender, written) = TypeConfig::oneshot();
        log.append(blanks.collect::<Vec<_>>(), IOFlushed::signal(sender))
            .await?;
        written.await.map_err(|_| RecoveryError::Interrupted)??;
        self.store.close().await?;
        let mut properties = self.directory.properties().clone();
        properties.directory_id = self.node.directory_id;
        properties.is_raft_initialized = true;
        properties.metadata_version = self.image.metadata_version();
        properties.voters = vec![BootstrapVoter {
            controller_id: own_id,
            address: self.node.address.clone(),
            directory_id: self.node.directory_id,
        }];
        let storing = trimaran_runtime::spawn_blocking(move || {
            self.directory.store(properties).map(|()| self.directory)
        });
        Ok(storing.await.map_err(|_| RecoveryError::Interrupted)??)
    }

    async fn replace_metadata(&self) -> Result<(), RecoveryError> {
        let own_id = self.directory.properties().node_id.0;
        let nodes = BTreeMap::from([(own_id, self.node.clone())]);
        let membership = Membership::new(vec![BTreeSet::from([own_id])], nodes)
            .map_err(std::io::Error::other)?;
        let meta = StoredMeta::<TypeConfig> {
            last_log_id: Some(self.last),
            last_membership: StoredMembership::<TypeConfig>::new(Some(self.last), membership),
        };
        let snapshot =
            build_recovery_snapshot(&self.image, self.last.index, self.last.leader_id.term);
        let bytes = snapshot.encode()?;
        self.store.snapshots().save(&meta, &bytes).await?;
        Ok(())
    }
}

/// Returns the directory in which a node whose `metadata.log.dir` is `path` keeps its metadata log.
pub(super) fn controller_directory(path: &Path) -> PathBuf {
    let nested = path.join(CONTROLLER_SUBDIRECTORY);
    let is_shared =
        nested.join("meta.properties").exists() || path.join(BROKER_IMAGE_PATH).exists();
    if is_shared { nested } else { path.to_owned() }
}

/// Opens the log in the directory that the blocking function `open` returns.
async fn open_log(
    open: impl FnOnce() -> Result<MetadataDirectory, DirectoryError> + Send + 'static,
) -> Result<(MetadataDirectory, Store, ClusterId), RecoveryError> {
    let opening = trimaran_runtime::spawn_blocking(move || {
        let directory = open()?;
        let properties = directory.properties();
        let Some(cluster_id) = properties
            .cluster_id
            .filter(|_| properties.is_raft_initialized)
        else {
            return Err(RecoveryError::NeverInitialised(properties.node_id));
        };
        let store = match directory.storage() {
            Storage::FileSystem => Store::open(&directory.raft_path(), StoreOptions::default()),
            Storage::Memory(disk) => Store::open_in_memory(disk, StoreOptions::default()),
        }?;
        Ok((directory, store, cluster_id))
    });
    opening.await.map_err(|_| RecoveryError::Interrupted)?
}

/// Reads the metadata that another stopped controller knows to be committed.
async fn read_committed_copy(path: PathBuf) -> Result<MetadataCopy, RecoveryError> {
    let opened = path.clone();
    let (directory, store, cluster_id) =
        open_log(move || MetadataDirectory::open_existing(&opened)).await?;
    let snapshot = read_stored_state(&store, &directory).await?.snapshot;
    let committed = store.log().read_committed().await?;
    let (image, changes) = replay_changes(&store, snapshot, committed).await?;
    store.close().await?;
    Ok(MetadataCopy {
        path,
        cluster_id,
        image,
        changes: Some(changes),
    })
}

/// Replays the log from its `snapshot` to the entry `last`.
async fn replay_changes(
    store: &Store,
    snapshot: MetadataImage,
    last: Option<StoredLogId>,
) -> Result<(MetadataImage, Changes), RecoveryError> {
    let mut changes = Changes {
        snapshot_index: snapshot.position.index,
        times: Vec::new(),
    };
    let Some(last) = last.filter(|it| it.index > snapshot.position.index) else {
        return Ok((snapshot, changes));
    };
    let image = replay_to(&store.log().reader(), snapshot, last.index, |entry| {
        if let EntryPayload::Normal(data) = &entry.payload {
            changes
                .times
                .push((entry.log_id.index, data.entry().timestamp));
        }
    })
    .await?;
    Ok((image, changes))
}

/// Reads the snapshot and the whole log, including uncommitted entries, because some may have been
/// acknowledged.
async fn read_stored_state(
    store: &Store,
    directory: &MetadataDirectory,
) -> Result<StoredState, RecoveryError> {
    let (mut log, mut reader) = (store.log(), store.log().reader());
    let vote = reader.read_vote().await?;
    let current = store.snapshots().current();
    let (mut voters, mut image) = match &current {
        Some(current) => (
            current.meta.last_membership.clone(),
            read_image(&current.body, &MetadataImage::default()).await?,
        ),
        None => (
            StoredMembership::<TypeConfig>::default(),
            MetadataImage::default(),
        ),
    };
    let snapshot_log_id = current.and_then(|current| current.meta.last_log_id);
    // An earlier run may have replaced the snapshot without yet purging the log entries before it.
    let last = log.get_log_state().await?.last_log_id.max(snapshot_log_id);
    let Some(last) = last else {
        return Err(RecoveryError::NeverInitialised(
            directory.properties().node_id,
        ));
    };
    let (snapshot, mut last_change) = (image.clone(), None);
    if Some(last) > snapshot_log_id {
        image = replay_to(&reader, image, last.index, |entry| match &entry.payload {
            EntryPayload::Membership(membership) => {
                voters =
                    StoredMembership::<TypeConfig>::new(Some(entry.log_id), membership.clone());
            }
            EntryPayload::Normal(data) => last_change = Some(data.entry().timestamp),
            EntryPayload::Blank => {}
        })
        .await?;
    }
    let term = vote.map_or(0, |vote| vote.leader_id.term);
    Ok(StoredState {
        image,
        snapshot,
        has_diverged: false,
        voters,
        last,
        snapshot_log_id,
        term: term.max(last.leader_id.term),
        last_change,
        source: "its own log".to_owned(),
    })
}

/// Continues from the best of the `copies` whose changes the log lacks, if one is better than the log.
async fn use_lost_metadata(
    stored: &mut StoredState,
    store: &Store,
    copies: Vec<MetadataCopy>,
) -> Result<(), RecoveryError> {
    let mut lost = Vec::new();
    for copy in copies {
        if is_lost(&copy.image, stored, store).await? {
            lost.push(copy);
        } else {
            check_given_up(&copy, stored)?;
        }
    }
    if lost.is_empty() {
        return Ok(());
    }
    let timeline = async |last| {
        let (image, changes) = replay_changes(store, stored.snapshot.clone(), last).await?;
        Ok::<_, RecoveryError>(Timeline::new(&image, Some(changes)))
    };
    let own = timeline(Some(stored.last)).await?;
    let committed = timeline(store.log().read_committed().await?).await?;
    let candidates = lost
        .iter()
        .map(|MetadataCopy { image, changes, .. }| Candidate {
            timeline: Timeline::new(image, changes.clone()),
            has_diverged: stored.image.position.index > image.position.index
                || stored.image.is_contradicted_by(image),
        });
    let choice = choose(&own, &committed, &candidates.collect::<Vec<_>>());
    for copy in choice.ignored.iter().filter_map(|index| lost.get(*index)) {
        copy.warn_that_it_is_ignored();
    }
    if let Some(MetadataCopy { path, image, .. }) = choice.best.map(|it| lost.swap_remove(it)) {
        stored.has_diverged = choice.has_diverged;
        stored.source = path.display().to_string();
        stored.last_change = None;
        stored.image = image;
    }
    Ok(())
}

/// Reports a copy with changes that an earlier recovery has given up. It fails if that recovery is the last change,
/// because the operator then wants the copy instead.
fn check_given_up(copy: &MetadataCopy, stored: &StoredState) -> Result<(), RecoveryError> {
    let with_gap = copy.image.position.next_offset.plus(RECOVERY_GAP.into());
    if !stored.image.may_be_recovered_since(&copy.image)
        || with_gap <= stored.image.position.next_offset
    {
        return Ok(());
    }
    let cause = "it has changes that an earlier recovery has given up. To continue from it instead, move the \
                 controller's metadata log away and run this command again; otherwise, omit it";
    let error = RecoveryError::image(&copy.path, cause);
    if stored.last_change.is_none() {
        return Err(error);
    }
    eprintln!("warning: {error}");
    Ok(())
}

/// Returns whether `image` has entries that the log lacks, and that no earlier recovery has given up.
async fn is_lost(
    image: &MetadataImage,
    stored: &StoredState,
    store: &Store,
) -> Result<bool, RecoveryError> {
    let index = image.position.index;
    if index > stored.image.position.index {
        return Ok(!stored.image.may_be_recovered_since(image));
    }
    let mut own = stored.snapshot.clone();
    if own.position.index < index {
        own = replay_to(&store.log().reader(), own, index, |_| {}).await?;
    }
    Ok(image.is_contradicted_by(&own))
}

/// Returns `copy` if a recovery can continue the stored log from it.
fn check_copy(
    stored: &StoredState,
    cluster_id: ClusterId,
    copy: MetadataCopy,
) -> Result<MetadataCopy, RecoveryError> {
    let history = stored.image.history();
    let is_new_log = history == History::Empty || copy.image.is_foreign(history);
    let topics = stored.image.topics.len();
    if is_new_log && topics == 0 && stored.image.schemas.is_empty() {
        return Err(RecoveryError::NewLog);
    }
    let copy = copy.of_cluster(cluster_id)?;
    if is_new_log {
        return Err(RecoveryError::NewLogInUse { topics });
    }
    if copy.image.has_blank_credentials() {
        let cause = "it lacks the users' credentials, as every file from 'trimaran metadata save' \
                     does; use the log directory of a broker";
        return Err(RecoveryError::image(&copy.path, cause));
    }
    Ok(copy)
}

fn report(stored: &StoredState, cluster_id: ClusterId, own_id: u64) -> RecoveryReport {
    let lost = stored.voters.voter_ids().filter(|id| *id != own_id);
    let lost = lost.map(|id| match stored.voters.get_node(&id) {
        Some(node) => format!("{id}@{}", node.address),
        None => id.to_string(),
    });
    let image = &stored.image;
    RecoveryReport {
        cluster_id,
        controller_id: trimaran_types::ControllerId(own_id),
        lost_voters: lost.collect(),
        source: stored.source.clone(),
        has_diverged: stored.has_diverged,
        last_index: image.position.index,
        last_term: image.position.term,
        last_change: stored.last_change,
        topics: image.topics.len(),
        partitions: image.partitions().count(),
        brokers: image.brokers.len(),
    }
}

/// The reason why a quorum recovery failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The metadata directory cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The controller has not taken part in a quorum yet.
    #[error(
        "controller {0} has never been part of a quorum; pass a copy of the metadata with --image"
    )]
    NeverInitialised(ControllerId),
    /// The directory has a log without topics, which the controller started after it lost its disk.
    #[error("the controller has started a new metadata log")]
    NewLog,
    /// The directory has another log than the copy, and topics were created in it.
    #[error(
        "the controller has started a new metadata log, which is in use with {topics} topics; to give it up, move the directory's content away and run this command again"
    )]
    NewLogInUse {
        /// The number of topics.
        topics: usize,
    },
    /// The metadata log cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The controller is not a voter.
    #[error(
        "controller {node} is not a voter; the voters are controllers {voters}: recover with one of those"
    )]
    NotVoter {
        /// The controller that owns the directory.
        node: ControllerId,
        /// The ids of the voters, separated by commas.
        voters: String,
    },
    /// The controller is already the only voter, so there is nothing to recover.
    #[error(
        "controller {0} is already the only voter; start it, or pass the newer metadata of a broker with --image"
    )]
    AlreadyOnlyVoter(ControllerId),
    /// A broker's image file is unreadable or belongs to another cluster.
    #[error("cannot use {path} as a metadata image: {cause}")]
    Image {
        /// The file.
        path: String,
        /// Why the file cannot be used.
        cause: String,
    },
    /// The metadata log cannot be read or written.
    #[error("cannot use the metadata log: {0}")]
    Log(#[from] io::Error),
    /// The metadata log cannot be closed.
    #[error("cannot close the metadata log: {0}")]
    Close(#[from] WriteError),
    /// A metadata snapshot cannot be encoded or decoded.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The recovery was interrupted.
    #[error("the recovery was interrupted; run it again")]
    Interrupted,
}

impl RecoveryError {
    /// Returns whether the directory has no log that a recovery would have to keep.
    pub(super) fn is_log_absent(&self) -> bool {
        match self {
            Self::Directory(DirectoryError::Io { cause, .. }) => {
                cause.kind() == io::ErrorKind::NotFound
            }
            other => matches!(other, Self::NeverInitialised(_) | Self::NewLog),
        }
    }

    pub(super) fn image(path: &Path, cause: impl ToString) -> Self {
        Self::Image {
            path: path.display().to_string(),
            cause: cause.to_string(),
        }
    }
}

/// The summary shown before a recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct RecoveryReport {
    /// The cluster.
    pub(super) cluster_id: ClusterId,
    /// The controller that becomes the only voter.
    pub(super) controller_id: ControllerId,
    /// The voters that the recovery removes, as `id@host:port`.
    pub(super) lost_voters: Vec<String>,
    /// The source of the retained metadata.
    pub(super) source: String,
    /// Whether the controller's own log has changes that the source lacks. They are lost.
    pub(super) has_diverged: bool,
    /// The index of the last retained entry.
    pub(super) last_index: u64,
    /// The term of the last retained entry.
    pub(super) last_term: u64,
    /// The time of the last retained change.
    pub(super) last_change: Option<Timestamp>,
    pub(super) topics: usize,
    pub(super) partitions: usize,
    pub(super) brokers: usize,
}

impl RecoveryReport {
    /// Formats the report for the operator.
    pub(super) fn text(&self) -> String {
        let Self {
            cluster_id,
            controller_id,
            source,
            last_index,
            last_term,
            topics,
            partitions,
            brokers,
            ..
        } = self;
        // The list is empty if an earlier run was interrupted.
        let lost = match &self.lost_voters[..] {
            [] => String::new(),
            lost => format!(", without {}", lost.join(", ")),
        };
        let own_changes = match self.has_diverged {
            true => {
                "\n\nThis controller's log has lost some of those changes, and has continued without \
                 them. The changes that only this log has will be LOST."
            }
            false => "",
        };
        let when = self.last_change.and_then(|at| u64::try_from(at.0).ok());
        let when = when.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
        let when = when.map_or_else(String::new, |when| {
            format!(", written at {}", humantime::format_rfc3339_seconds(when))
        });
        format!(
            "Controller {controller_id} will become the only voter of cluster \
             {cluster_id}{lost}.\n\nIt will continue from the metadata in {source}: entry \
             {last_index} of term {last_term}{when}; {topics} topics, {partitions} partitions, \
             {brokers} brokers.{own_changes}\n\nLater changes that only the other controllers had will be \
             LOST: changes to topics, settings, brokers and partition leaders. If a partition's \
             leader has changed since, acknowledged records can be lost too. If a retention was \
             raised since, the earlier one will delete records.\nEach broker may have \
             newer metadata: stop it, and make sure that an --image names its log directory.\n\nNever restart \
             the other controllers with their old directories: they would continue the old \
             quorum."
        )
    }
}
