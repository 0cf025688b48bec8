//! [`StateMachine`]: applies committed entries to the metadata image and manages its snapshots.
//!
//! Snapshots are its only state on disk: a restart loads the current snapshot and replays the log
//! up to the committed index. An entry that fails the guard or replay is rejected identically on
//! every node, and the proposer gets that outcome. An entry that no leader of this history could
//! have proposed shows that this image has diverged from the leader's. The state machine then stops
//! applying entries and the controller exits.

use std::io;
use std::sync::Arc;

use futures_util::{Stream, StreamExt as _};
use openraft::storage::{
    EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot as RaftSnapshot,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend};
use trimaran_metadata::{ApplyOutcome, MetadataImage, Snapshot};
use trimaran_raft_store::{
    SnapshotBody, SnapshotStore, StoredEntry, StoredLogId, StoredMembership, StoredMeta, WriteError,
};

use super::published::{AppliedEntry, Published};
use super::store::StoredCodec;
use super::types::{EntryOutcome, TypeConfig};

/// The maximum number of entries that are published together.
const PUBLISH_BATCH_ENTRIES_MAX: usize = 64;

/// A snapshot that is being sent or installed.
#[derive(Debug, Clone)]
pub(crate) struct ImageSnapshot {
    /// The encoded snapshot in the raft store.
    pub body: SnapshotBody,
    /// The decoded image; present only if the snapshot came from the leader.
    pub image: Option<MetadataImage>,
}

/// The openraft handle for the controller quorum.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

type SnapshotMeta = StoredMeta<TypeConfig>;
type ImageRaftSnapshot = SnapshotOf<TypeConfig, ImageSnapshot>;

/// The Raft state machine, which builds the image from the log. Owned by openraft.
pub(crate) struct StateMachine {
    image: MetadataImage,
    last_applied: Option<StoredLogId>,
    membership: StoredMembership<TypeConfig>,
    published: Arc<Published>,
    snapshots: SnapshotStore<TypeConfig, StoredCodec>,
}

impl StateMachine {
    /// Creates an empty state machine; openraft restores it from the current snapshot and the log.
    pub(crate) fn new(
        published: Arc<Published>,
        snapshots: SnapshotStore<TypeConfig, StoredCodec>,
    ) -> Self {
        Self {
            image: MetadataImage::default(),
            last_applied: None,
            membership: StoredMembership::<TypeConfig>::default(),
            published,
            snapshots,
        }
    }

    /// Applies one entry. `is_own` means that this node proposed it, so it was decided on this
    /// node's image.
    fn apply_entry(
        &mut self,
        entry: &StoredEntry<TypeConfig>,
        is_own: bool,
    ) -> Result<EntryOutcome, io::Error> {
        let (index, term) = (entry.log_id.index, entry.log_id.leader_id.term);
        let outcome = match &entry.payload {
            EntryPayload::Blank => {
                self.image = self.image.advance(index, term);
                EntryOutcome::NoRecords
            }
            EntryPayload::Membership(membership) => {
                self.membership =
                    StoredMembership::<TypeConfig>::new(Some(entry.log_id), membership.clone());
                self.image = self.image.advance(index, term);
                EntryOutcome::NoRecords
            }
            EntryPayload::Normal(data) => {
                let (image, outcome) = self.image.apply(index, term, data.entry());
                let outcome = match outcome {
                    ApplyOutcome::Applied { .. } => EntryOutcome::Applied,
                    ApplyOutcome::Rejected(cause) if cause.indicates_divergence() && !is_own => {
                        let cause = format!(
                            "entry {index} of term {term} conflicts with this controller's history: {cause}"
                        );
                        return Err(io::Error::other(self.snapshots.diverged(cause)));
                    }
                    ApplyOutcome::Rejected(cause) => {
                        tracing::warn!(
                            index,
                            term,
                            %cause,
                            "rejected a metadata entry, as every controller does: another change \
                             was applied first"
                        );
                        EntryOutcome::Rejected {
                            cause: cause.to_string(),
                        }
                    }
                };
                self.image = image;
                outcome
            }
        };
        self.last_applied = Some(entry.log_id);
        Ok(outcome)
    }
}

fn applied_entry(entry: StoredEntry<TypeConfig>) -> AppliedEntry {
    AppliedEntry {
        index: entry.log_id.index,
        term: entry.log_id.leader_id.term,
        data: match entry.payload {
            EntryPayload::Normal(data) => Some(data),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        },
    }
}

/// Returns the first index after `last`.
fn end_after(last: Option<StoredLogId>) -> u64 {
    last.map_or(0, |log_id| log_id.index.saturating_add(1))
}

/// Checks that `index` directly follows `last`. A gap or a repeat would make this image diverge.
fn check_contiguous(last: Option<StoredLogId>, index: u64) -> Result<(), io::Error> {
    let expected = end_after(last);
    if index == expected {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        format!("cannot apply entry {index}: expected entry {expected}"),
    ))
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = ImageSnapshot;
    type SnapshotBuilder = ImageSnapshotBuilder;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<StoredLogId>, StoredMembership<TypeConfig>), io::Error> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut groups = entries.ready_chunks(PUBLISH_BATCH_ENTRIES_MAX);
        while let Some(group) = groups.next().await {
            let mut applied = Vec::with_capacity(group.len());
            let mut responses = Vec::new();
            for item in group {
                let (entry, responder) = item?;
                check_contiguous(self.last_applied, entry.log_id.index)?;
                let outcome = self.apply_entry(&entry, responder.is_some())?;
                if let Some(responder) = responder {
                    responses.push((responder, outcome));
                }
                applied.push(applied_entry(entry));
            }
            self.published
                .advance(self.image.clone(), applied, end_after(self.last_applied));
            // Respond after publishing, so that a caller can read its own write.
            for (responder, outcome) in responses {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> ImageSnapshotBuilder {
        ImageSnapshotBuilder {
            image: self.image.clone(),
            meta: SnapshotMeta {
                last_log_id: self.last_applied,
                last_membership: self.membership.clone(),
            },
            snapshots: self.snapshots.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: ImageSnapshot,
    ) -> Result<(), io::Error> {
        // Only the handler that receives a leader's snapshot decodes it in advance.
        let is_from_leader = snapshot.image.is_some();
        let image = match snapshot.image {
            Some(image) => image,
            None => read_image(&snapshot.body, &self.image).await?,
        };
        if image.position.index != meta.last_log_id.map_or(0, |log_id| log_id.index) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "the snapshot of {:?} holds {:?}",
                    meta.last_log_id, image.position
                ),
            ));
        }
        self.snapshots.switch_to(meta, &snapshot.body).await?;
        self.image = image;
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.published.publish_snapshot(
            self.image.clone(),
            end_after(self.last_applied),
            is_from_leader,
        );
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<ImageRaftSnapshot>, io::Error> {
        Ok(current_snapshot(&self.snapshots))
    }
}

fn current_snapshot(
    snapshots: &SnapshotStore<TypeConfig, StoredCodec>,
) -> Option<ImageRaftSnapshot> {
    snapshots.current().map(|current| RaftSnapshot {
        meta: current.meta,
        snapshot: ImageSnapshot {
            body: current.body,
            image: None,
        },
    })
}

/// Reads and decodes the image in a stored snapshot on a blocking thread. It shares the texts
/// of its schemas with `known`.
///
/// # Errors
/// Fails if the snapshot is missing or corrupt, or contains a record that this build does not
/// support.
pub(crate) async fn read_image(
    body: &SnapshotBody,
    known: &MetadataImage,
) -> Result<MetadataImage, io::Error> {
    let (body, known) = (body.clone(), known.clone());
    trimaran_runtime::spawn_blocking(move || {
        body.read_chunks_blocking(|chunks| Snapshot::image_from_parts(chunks, &known))
            .map_err(io::Error::other)?
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    })
    .await
    .map_err(io::Error::other)?
}

/// A point-in-time copy of the image, from which a snapshot is built while new entries are applied.
pub(crate) struct ImageSnapshotBuilder {
    image: MetadataImage,
    meta: SnapshotMeta,
    snapshots: SnapshotStore<TypeConfig, StoredCodec>,
}

impl ImageSnapshotBuilder {
    /// Encodes and stores the image one part at a time, and makes it the current snapshot.
    async fn save(&self) -> Result<SnapshotBody, io::Error> {
        let image = self.image.clone();
        let parts =
            trimaran_runtime::spawn_blocking(move || Snapshot::from_image(&image).into_parts());
        let (mut parts, mut writer) = (
            parts.await.map_err(io::Error::other)?,
            self.snapshots.writer(),
        );
        while let (Some(part), rest) =
            trimaran_runtime::spawn_blocking(move || (parts.next(), parts))
                .await
                .map_err(io::Error::other)?
        {
            writer.write(&part.map_err(io::Error::other)?).await?;
            parts = rest;
        }
        let body = writer.finish().await?;
        self.snapshots.switch_to(&self.meta, &body).await?;
        Ok(body)
    }
}

impl RaftSnapshotBuilder<TypeConfig> for ImageSnapshotBuilder {
    type SnapshotData = ImageSnapshot;

    async fn build_snapshot(&mut self) -> Result<ImageRaftSnapshot, io::Error> {
        match self.save().await {
            Ok(body) => Ok(RaftSnapshot {
                meta: self.meta.clone(),
                snapshot: ImageSnapshot { body, image: None },
            }),
            // A newer snapshot from the leader was installed in the meantime; return that one.
            Err(error) if is_superseded(&error) => current_snapshot(&self.snapshots).ok_or(error),
            Err(error) => Err(error),
        }
    }
}

fn is_superseded(error: &io::Error) -> bool {
    error
        .get_ref()
        .and_then(|error| error.downcast_ref::<WriteError>())
        .is_some_and(|error| matches!(error, WriteError::Superseded))
}
