//! [`Source`]: one cluster's backup at one point in time, in this cluster's prefix or in another.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use trimaran_api::rest::backup::{BackupContents, BackupRecords, BackupTopicState};
use trimaran_broker_ops::OpResult;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::COORDINATOR_TOPICS;
use trimaran_recovery::verdict::Verdict;
use trimaran_remote_log::store::{StoreUrl, Version};
use trimaran_remote_log::{
    Bucket, ClusterIdentity, DatedId, Manifest, ManifestKind, Owner, RemoteError,
};
use trimaran_types::{Timestamp, TopicId, TopicIdPartition};

use super::checkpoint::{Checkpoint, HistoryEntry, checkpoint_folder, checkpoint_key};
use super::document::{BACKUPS_FOLDER, Backup, SavedTopic, backup_key};
use super::{BackupOps, conflict, format_time};

/// How many checkpoints are read at once to rebuild a lost backup.
const CHECKPOINTS_AT_ONCE: usize = 8;

impl BackupOps {
    /// Returns the prefix that a request names.
    ///
    /// The brokers' credentials may reach the backups of other clusters, which this cluster's administrators
    /// must not read unless the cluster was set up for that: it is empty, or its configuration names the prefix.
    pub(super) async fn open_prefix(&self, url: &str) -> OpResult<Bucket> {
        let own = self.bucket()?;
        let config = self.tiering()?.config();
        let url: StoreUrl = url.parse().map_err(|expected| {
            conflict(format!("the backup's URL is invalid; expected {expected}"))
        })?;
        let location = url.to_string();
        let in_own_store = url.in_store_of(&config.location);
        let configured = config
            .restore_url
            .clone()
            .filter(|allowed| allowed.to_string() == location && *allowed != config.location);
        if location == own.location() && configured.is_none() {
            return Ok(own.clone());
        }
        let earlier = own
            .check_owner()
            .await?
            .restore
            .and_then(|restore| restore.location);
        let is_allowed = is_empty(&self.metadata.image()) || earlier.as_ref() == Some(&location);
        let url = configured.or(in_own_store.filter(|_| is_allowed)).ok_or_else(|| {
            conflict(format!(
                "this cluster uses {}, and reads another prefix only in the same store and while it has no \
                 topics; otherwise start its brokers with remote.log.restore.url={location} and that store's options",
                own.location()
            ))
        })?;
        own.open_read_only(&url)
            .map_err(|cause| conflict(format!("cannot open {location}: {cause}")))
    }
}

/// Returns whether clients have created no topic.
pub(super) fn is_empty(image: &MetadataImage) -> bool {
    image.deleted_topics.is_empty()
        && image
            .topics
            .iter()
            .all(|topic| COORDINATOR_TOPICS.contains(&topic.name.as_str()))
}

/// Reads a cluster's backup and its version. If it is lost or corrupt, it is rebuilt from the checkpoints.
pub(super) fn read_backup<'a>(
    bucket: &'a Bucket,
    cluster: &'a ClusterIdentity,
) -> BoxFuture<'a, OpResult<(Option<Backup>, Option<Version>)>> {
    Box::pin(async move {
        let (mut backup, version) = bucket
            .load_if_intact::<Backup>(&backup_key(cluster))
            .await?;
        if backup.is_some() {
            return Ok((backup, version));
        }
        let names = bucket.names(&checkpoint_folder(cluster)).await?;
        let ids: BTreeSet<DatedId> = names
            .iter()
            .filter_map(|name| DatedId::parse(name))
            .collect();
        let reads = stream::iter(ids).map(|id| async move {
            bucket
                .load_if_intact::<Checkpoint>(&checkpoint_key(cluster, id))
                .await
        });
        let mut reads = reads.buffered(CHECKPOINTS_AT_ONCE).boxed();
        while let Some(result) = reads.next().await {
            let Some(checkpoint) = result?.0 else {
                continue;
            };
            let mut next = checkpoint.backup.clone();
            if let Some(earlier) = backup.take() {
                next.history = earlier.history;
                let live = topic_ids(&next.topics);
                let gone = earlier
                    .topics
                    .into_iter()
                    .filter(|topic| !live.contains(&topic.topic_id));
                next.topics.extend(gone.map(|topic| SavedTopic {
                    state: BackupTopicState::SetAside,
                    ..topic
                }));
            }
            if next.history.newest() < Some(checkpoint.id) {
                next.add_checkpoint(&checkpoint);
            }
            backup = Some(next);
        }
        Ok((backup, version))
    })
}

fn topic_ids(topics: &[SavedTopic]) -> BTreeSet<TopicId> {
    topics.iter().map(|topic| topic.topic_id).collect()
}

/// Returns the prefix's owner, unless that object is damaged.
pub(super) async fn read_owner(bucket: &Bucket) -> OpResult<Option<Owner>> {
    match bucket.owner().await {
        Err(error) if error.is_damage() => Ok(None),
        result => Ok(result?.map(|stored| stored.value)),
    }
}

/// Returns the end of an error message, which names the other clusters with a backup in the prefix.
pub(super) async fn other_backups(bucket: &Bucket) -> OpResult<String> {
    let mut names = bucket.names(BACKUPS_FOLDER).await?;
    names.remove(&bucket.cluster().0);
    let options: Vec<String> = names
        .iter()
        .map(|name| format!("--cluster {name}"))
        .collect();
    Ok(match options.is_empty() {
        true => String::new(),
        false => format!("; an earlier owner's backup needs {}", options.join(" or ")),
    })
}

/// Returns the cluster that a request names, or else the one with the prefix's latest backup.
pub(super) async fn select_cluster(
    bucket: &Bucket,
    owner: Option<&Owner>,
    named: Option<&str>,
) -> OpResult<ClusterIdentity> {
    let Some(name) = named else {
        return match owner {
            Some(owner) => Ok(owner.backed_up_cluster().clone()),
            None if bucket.is_read_only() => {
                let advice = other_backups(bucket).await?;
                Err(conflict(format!(
                    "{} has no backup of a known owner{advice}",
                    bucket.location()
                )))
            }
            None => Ok(bucket.cluster().clone()),
        };
    };
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    if !name.chars().all(is_plain) || !(3..100).contains(&name.len()) {
        return Err(conflict(
            "a cluster is named as 'trimaran backup status' shows it",
        ));
    }
    Ok(ClusterIdentity(name.to_owned()))
}

/// What a restore reads.
#[derive(Debug)]
pub(super) struct Source {
    pub bucket: Bucket,
    pub cluster: ClusterIdentity,
    /// The newest metadata, and the list of checkpoints.
    pub latest: Backup,
    pub checkpoint: Option<(HistoryEntry, Checkpoint)>,
    /// The topics that can be restored, sorted by name. Only the live ones come from the checkpoint.
    pub topics: Vec<SavedTopic>,
}

impl Source {
    /// Returns whether the latest metadata is newer than the selected. A checkpoint can be newer than the
    /// metadata that is saved with its list.
    pub(super) fn has_newer_metadata(&self) -> bool {
        let selected = self.backup();
        self.latest.metadata_end > selected.metadata_end || self.latest.taken_at > selected.taken_at
    }

    /// Selects everything that `cluster` has uploaded.
    pub(super) async fn open(bucket: Bucket, cluster: ClusterIdentity) -> OpResult<Self> {
        let (latest, version) = read_backup(&bucket, &cluster).await?;
        let url = bucket.url(&backup_key(&cluster));
        let latest = latest.ok_or_else(|| match version {
            Some(_) => conflict(format!("{url} is corrupt, or from a later release")),
            None => conflict(format!("there is no backup at {url}; a cluster writes its first one a few seconds after it starts")),
        })?;
        Ok(Self {
            bucket,
            cluster,
            topics: latest.topics.clone(),
            latest,
            checkpoint: None,
        })
    }

    /// Returns the checkpoint that a request means. The backups of earlier releases have none.
    pub(super) fn find_checkpoint(
        &self,
        at: Option<Timestamp>,
        is_latest: bool,
    ) -> OpResult<Option<HistoryEntry>> {
        let history = &self.latest.history;
        match (at, is_latest) {
            (Some(_), true) => Err(conflict("'at' and 'latest' exclude each other")),
            (None, true) => Ok(None),
            (None, false) => Ok(history.entries().last().cloned()),
            (Some(at), false) => history.at(at).cloned().map(Some).ok_or_else(|| {
                conflict(match history.entries().first() {
                    Some(oldest) => format!(
                        "the oldest checkpoint is from {}, which is after {}",
                        format_time(oldest.summary.at),
                        format_time(at)
                    ),
                    None => {
                        "the backup has no checkpoint; they need metadata.version 11".to_owned()
                    }
                })
            }),
        }
    }

    /// Goes back to a checkpoint. `with_deleted` keeps the topics that were already deleted then.
    pub(super) async fn select(
        &mut self,
        entry: Option<HistoryEntry>,
        with_deleted: bool,
    ) -> OpResult<()> {
        let Some(entry) = entry else { return Ok(()) };
        let checkpoint: Checkpoint = match self
            .bucket
            .require(&checkpoint_key(&self.cluster, entry.id))
            .await
        {
            Err(error) if error.is_damage() => {
                return Err(conflict(format!(
                    "{error}; select another checkpoint with --at, or use --latest"
                )));
            }
            result => result?,
        };
        let kept = topic_ids(&self.latest.topics);
        let live = topic_ids(&checkpoint.backup.topics);
        self.topics.retain(|topic| {
            with_deleted && topic.state != BackupTopicState::Live && !live.contains(&topic.topic_id)
        });
        let is_purged = |id: TopicId| checkpoint.has_records_of(id) && !kept.contains(&id);
        self.topics.extend(
            checkpoint
                .backup
                .topics
                .iter()
                .filter(|topic| !is_purged(topic.topic_id))
                .cloned(),
        );
        self.topics
            .sort_by(|left, right| left.name.cmp(&right.name));
        self.checkpoint = Some((entry, checkpoint));
        Ok(())
    }

    /// Returns the selected metadata and offsets.
    pub(super) fn backup(&self) -> &Backup {
        self.checkpoint
            .as_ref()
            .map_or(&self.latest, |(_, checkpoint)| &checkpoint.backup)
    }

    /// Judges the selected checkpoint for a restore of `topics`.
    pub(super) fn verdict(&self, topics: &[&SavedTopic]) -> Verdict {
        let ids: BTreeSet<TopicId> = topics.iter().map(|topic| topic.topic_id).collect();
        let history = &self.latest.history;
        let checkpoint = self.checkpoint.as_ref();
        checkpoint.map_or_else(Verdict::default, |it| {
            history.verdict_on(it, |id| ids.contains(&id))
        })
    }

    pub(super) fn is_own(&self) -> bool {
        self.cluster == *self.bucket.cluster()
    }

    pub(super) fn contents(&self) -> BackupContents {
        let mut contents = self.backup().contents(&self.cluster);
        if let Some((HistoryEntry { summary, .. }, _)) = &self.checkpoint {
            contents.metadata_at = summary.complete_at;
            contents.offsets_at = Some(summary.complete_at);
            contents.checkpoint = Some(summary.clone());
        }
        contents
    }

    /// Returns the live topics of `backup` that cannot be restored from the selected point.
    pub(super) fn omitted<'a>(&self, backup: &'a Backup) -> Vec<&'a SavedTopic> {
        let included = topic_ids(&self.topics);
        let live = backup
            .topics
            .iter()
            .filter(|topic| topic.state == BackupTopicState::Live);
        live.filter(|topic| !included.contains(&topic.topic_id))
            .collect()
    }

    /// Returns the checkpoint, if the topic's records come from it.
    pub(super) fn checkpoint_of(&self, topic: &SavedTopic) -> Option<&(HistoryEntry, Checkpoint)> {
        self.checkpoint
            .as_ref()
            .filter(|_| topic.state == BackupTopicState::Live)
    }

    /// Returns the manifest that a restore of the partition uses, or `None` if it has no records.
    pub(super) async fn manifest(
        &self,
        topic: &SavedTopic,
        id: TopicIdPartition,
    ) -> Result<Option<Manifest>, RemoteError> {
        let Some((_, checkpoint)) = self.checkpoint_of(topic) else {
            return self.longest_manifest(topic, id).await;
        };
        match checkpoint.snapshot(id) {
            Some(snapshot) => self.bucket.snapshot(id, snapshot.id).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns the latest manifest, or the newest snapshot if that has more: the records behind an open
    /// transaction, or those that an old version of the manifest omits.
    async fn longest_manifest(
        &self,
        topic: &SavedTopic,
        id: TopicIdPartition,
    ) -> Result<Option<Manifest>, RemoteError> {
        let Some(manifest) = self.latest_manifest(topic, id).await? else {
            return Ok(None);
        };
        let snapshot = self.bucket.newest_snapshot(id, &manifest.cluster).await?;
        let longer = snapshot.filter(|snapshot| snapshot.continues(&manifest));
        Ok(Some(match longer {
            Some(mut snapshot) => {
                snapshot.advance_start(manifest.start);
                snapshot
            }
            None => manifest,
        }))
    }

    /// Returns the manifest that the cluster's leader last wrote.
    pub(super) async fn latest_manifest(
        &self,
        topic: &SavedTopic,
        id: TopicIdPartition,
    ) -> Result<Option<Manifest>, RemoteError> {
        let kind = match topic.records {
            BackupRecords::Tiered => ManifestKind::Tiered,
            BackupRecords::Copied => ManifestKind::Copy,
            BackupRecords::None => return Ok(None),
        };
        match self.bucket.manifest(id).await? {
            Some(stored) => {
                let replaced = self
                    .bucket
                    .replaced_manifest(id, &stored.value, &self.cluster)
                    .await?;
                Ok(Some(replaced.unwrap_or(stored.value)).filter(|manifest| manifest.kind == kind))
            }
            None if topic.uploaded.contains(&id.partition) => Err(RemoteError::Missing {
                object: self.bucket.manifest_url(id),
            }),
            None => Ok(None),
        }
    }
}
