//! [`Cleanup`]: deletes what the backup no longer needs, and finds the folders that have no recorded owner.
//!
//! A folder belongs to a topic in the metadata, in the backup or in the previous owner's backup, or to a restore's
//! claim. Only a record that its owner has ended deletes it.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::rest::backup::BackupTopicState;
use trimaran_data_plane::log_tiering::Failing;
use trimaran_metadata::MetadataImage;
use trimaran_remote_log::store::Version;
use trimaran_remote_log::{Bucket, DatedId, Owner, RemoteError, topic_folder};
use trimaran_types::TopicId;

use super::BackupOps;
use super::checkpoint::{checkpoint_folder, checkpoint_key};
use super::claims::{Claims, warnings_key};
use super::document::{Backup, backup_key};

/// The shortest and the longest pause after a failure.
const PAUSES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(15 * 60)];

/// The folders are listed once in this many intervals of the backup.
const INTERVALS_PER_SWEEP: u32 = 10;

/// The backup as it was last written, and what else decides which objects stay.
#[derive(Debug)]
pub(super) struct Recorded {
    pub backup: Backup,
    pub version: Version,
    pub owner: Owner,
    /// Whether the previous cluster may still take the prefix back, for which it needs its objects.
    pub may_be_reclaimed: bool,
}

/// The writer's state between its cleanups.
#[derive(Debug, Default)]
pub(super) struct Cleanup {
    /// The checkpoints before this one are deleted.
    cleaned_before: Option<DatedId>,
    sweep_at: Option<Instant>,
    retry_at: Option<Instant>,
    /// The purges that the last attempt knew.
    purges: BTreeSet<TopicId>,
}

impl Cleanup {
    /// Returns whether a failed cleanup should be repeated, even though no backup is due.
    pub(super) fn is_retry_due(&self) -> bool {
        self.retry_at.is_some_and(|at| at <= Instant::now())
    }

    /// Cleans up, unless a failure is too recent. No failure concerns the backup itself.
    pub(super) async fn run(&mut self, ops: &BackupOps, bucket: &Bucket, recorded: Recorded) {
        let topics = recorded.backup.topics.iter();
        let set_aside = topics.filter(|topic| topic.state == BackupTopicState::SetAside);
        ops.writer.lock().set_aside = set_aside.map(|topic| topic.name.to_string()).collect();
        let purges: BTreeSet<TopicId> = recorded.backup.purges.iter().map(|(id, _)| *id).collect();
        let has_new_purge = !purges.is_subset(&self.purges);
        self.purges = purges;
        if has_new_purge {
            self.sweep_at = None;
        } else if self.retry_at > Some(Instant::now()) {
            return;
        }
        match Box::pin(self.delete_unneeded(ops, bucket, recorded)).await {
            Ok(()) => (self.retry_at, ops.writer.lock().failed_deletion) = (None, None),
            Err(error) => {
                let is_denied = matches!(error, RemoteError::DeletionDenied { .. });
                self.on_failure(ops, error.to_string(), is_denied);
            }
        }
    }

    pub(super) fn on_failure(&mut self, ops: &BackupOps, cause: String, is_denied: bool) {
        let mut state = ops.writer.lock();
        let mut failing = state.failed_deletion.take().map(|(failing, _)| failing);
        if Failing::record(&mut failing, cause.clone()) {
            tracing::warn!(target: crate::LOG_TARGET, error = cause, "cannot delete objects; trying again later");
        }
        let lasted = failing
            .as_ref()
            .map_or(Duration::ZERO, |it| it.since.elapsed());
        self.retry_at = Some(Instant::now() + (lasted / 4).clamp(PAUSES[0], PAUSES[1]));
        state.failed_deletion = failing.map(|failing| (failing, is_denied));
    }

    async fn delete_unneeded(
        &mut self,
        ops: &BackupOps,
        bucket: &Bucket,
        mut recorded: Recorded,
    ) -> Result<(), RemoteError> {
        // A folder's owner is recorded before the folder, so the records are read after the listing.
        let is_sweep_due = self.sweep_at <= Some(Instant::now());
        let folders = match is_sweep_due {
            true => Some(bucket.topic_folders().await?),
            false => None,
        };
        let mut claims = Claims::load(bucket).await?;
        let (image, now) = (ops.metadata.image(), ops.metadata.now());
        if let Some(folders) = folders {
            let unowned = sweep(bucket, folders, (&image, &claims), &recorded).await?;
            let interval = Duration::from_millis(recorded.backup.interval_ms);
            // This broker's metadata may lack a new topic, so such a result is checked again soon.
            self.sweep_at = unowned
                .is_empty()
                .then(|| Instant::now() + interval * INTERVALS_PER_SWEEP);
            ops.writer.lock().unowned = unowned;
        }
        let backup = &mut recorded.backup;
        for id in claims.abandoned_copies(&image, Some(backup)) {
            bucket.delete_topic(id).await?;
        }
        let purges = backup.purges.len();
        for (topic, since) in &mut backup.purges {
            if recorded.may_be_reclaimed && !image.purged_backups.contains(topic) {
                *since = now;
            } else {
                bucket.delete_topic(*topic).await?;
            }
        }
        backup.end_purges(now);
        if backup.purges.len() < purges {
            bucket
                .save(
                    &backup_key(bucket.cluster()),
                    backup,
                    Some(recorded.version),
                )
                .await?;
        }
        let forgotten = claims.forget_ended(&image, now).into_iter();
        bucket
            .delete(forgotten.map(|id| warnings_key(bucket, id)).collect())
            .await?;
        claims.save(bucket).await?;
        self.delete_expired_checkpoints(bucket, backup).await
    }

    async fn delete_expired_checkpoints(
        &mut self,
        bucket: &Bucket,
        backup: &Backup,
    ) -> Result<(), RemoteError> {
        let (cluster, oldest) = (bucket.cluster(), backup.history.oldest());
        if oldest == self.cleaned_before {
            return Ok(());
        }
        let names = bucket.names(&checkpoint_folder(cluster)).await?;
        let ids = names.iter().filter_map(|name| DatedId::parse(name));
        let expired: BTreeSet<DatedId> = ids.filter(|id| Some(*id) < oldest).collect();
        let mut retained = backup.history.entries().iter();
        assert!(
            retained.all(|entry| !expired.contains(&entry.id)),
            "a retained checkpoint would be deleted"
        );
        let keys = expired.into_iter().map(|id| checkpoint_key(cluster, id));
        bucket.delete(keys.collect()).await?;
        self.cleaned_before = oldest;
        Ok(())
    }
}

/// Deletes the `folders` of purged topics that the backup has never listed, and returns the URLs of those without an owner.
async fn sweep(
    bucket: &Bucket,
    mut folders: BTreeSet<String>,
    (image, claims): (&MetadataImage, &Claims),
    Recorded { backup, owner, .. }: &Recorded,
) -> Result<Vec<String>, RemoteError> {
    let mut remove = |ids: &mut dyn Iterator<Item = TopicId>| {
        ids.for_each(|id| _ = folders.remove(&id.to_string()))
    };
    let deleted = image.deleted_topics.iter().map(|deleted| &deleted.topic);
    remove(
        &mut image
            .topics
            .iter()
            .chain(deleted)
            .map(|topic| topic.topic_id),
    );
    remove(&mut backup.topics.iter().map(|topic| topic.topic_id));
    remove(&mut backup.purges.iter().map(|(id, _)| *id));
    remove(&mut claims.copies());
    let is_inherited = |from| backup.predecessor.as_ref() == Some(from) || from == bucket.cluster();
    if let Some(restore) = owner
        .takeover()
        .filter(|restore| !is_inherited(&restore.from))
        && let (Some(earlier), _) = bucket
            .load_if_intact::<Backup>(&backup_key(&restore.from))
            .await?
    {
        remove(&mut earlier.topics.iter().map(|topic| topic.topic_id));
    }
    let mut unowned = Vec::new();
    for name in folders {
        match name
            .parse()
            .ok()
            .filter(|id| image.purged_backups.contains(id))
        {
            Some(id) => bucket.delete_topic(id).await?,
            None => unowned.push(bucket.url(&topic_folder(name))),
        }
    }
    Ok(unowned)
}
