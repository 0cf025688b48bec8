//! Writes the backup periodically, and deletes the objects of purged topics.
//!
//! The active broker with the lowest id does it. Two brokers may briefly both believe that, which the
//! conditional write and the metadata offset make harmless.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_api::rest::backup::BackupTopicState;
use trimaran_broker_cluster::wall_clock;
use trimaran_data_plane::log_tiering::Failing;
use trimaran_metadata::settings::RemoteMode;
use trimaran_metadata::{ImageDelta, MetadataImage};
use trimaran_remote_log::{RemoteError, RestoreStage};
use trimaran_types::TopicId;

use super::document::{Backup, backup_key};
use super::{BackupOps, WriterState};
use crate::OpResult;

/// The shortest time between two backups, and the pause after a failure.
const PAUSE: Duration = Duration::from_secs(2);

/// What has happened to the topics since the last backup that this broker wrote or saw.
#[derive(Debug)]
struct TopicWatch {
    images: watch::Receiver<Arc<MetadataImage>>,
    image: Arc<MetadataImage>,
    /// The topics with objects that have left the metadata, each with the time.
    purged: Vec<(TopicId, Instant)>,
    has_changes: bool,
}

impl TopicWatch {
    /// How long a broker that does not write backups remembers a purge, in case it must take over.
    const MEMORY: Duration = Duration::from_secs(24 * 3_600);

    fn update(&mut self) {
        let next = Arc::clone(&self.images.borrow_and_update());
        let delta = ImageDelta::between(&self.image, &next);
        self.has_changes |= !delta.topic_configs.is_empty()
            || delta
                .partitions
                .iter()
                .any(|it| it.old.is_none() || it.new.is_none())
            || self.image.deleted_topics != next.deleted_topics;
        let deleted = self.image.deleted_topics.iter().map(|it| &it.topic);
        let had_objects = self.image.topics.iter().chain(deleted);
        let gone = had_objects
            .filter(|it| {
                it.has_remote_partitions()
                    || RemoteMode::of(&self.image, &it.name) != RemoteMode::Local
            })
            .filter(|it| next.live_or_deleted_topic(it.topic_id).is_none());
        self.purged
            .extend(gone.map(|it| (it.topic_id, Instant::now())));
        self.purged.retain(|(_, at)| at.elapsed() < Self::MEMORY);
        self.image = next;
    }
}

impl BackupOps {
    /// Writes a backup every `interval`, and soon after topics have changed. Runs until dropped.
    pub async fn run_backups(
        self,
        images: watch::Receiver<Arc<MetadataImage>>,
        interval: Duration,
    ) {
        let image = Arc::clone(&images.borrow());
        let mut topics = TopicWatch {
            images,
            image,
            purged: Vec::new(),
            has_changes: true,
        };
        let mut due_at = Instant::now();
        loop {
            tokio::time::sleep(PAUSE.min(interval)).await;
            topics.update();
            let active = topics.image.brokers.iter().filter(|it| it.is_active());
            let writer = active.map(|it| it.broker_id).min();
            if writer != Some(self.metadata.broker_id()) || self.bucket().is_err() {
                *self.writer.lock() = WriterState::default();
                topics.has_changes = true;
                continue;
            }
            if !topics.has_changes && Instant::now() < due_at {
                continue;
            }
            self.writer
                .lock()
                .complete_at
                .get_or_insert_with(wall_clock::now);
            match self.write_backup(&mut topics, interval).await {
                Ok(()) => self.writer.lock().failing = None,
                Err(error) => {
                    if Failing::record(&mut self.writer.lock().failing, error.to_string()) {
                        tracing::warn!(%error, "cannot write the backup; trying again");
                    }
                    topics.has_changes = true;
                }
            }
            due_at = Instant::now() + interval;
        }
    }

    fn write_backup<'a>(
        &'a self,
        topics: &'a mut TopicWatch,
        interval: Duration,
    ) -> BoxFuture<'a, OpResult<()>> {
        Box::pin(async move {
            let bucket = self.bucket()?;
            let owner = match bucket.check_owner().await {
                // The check of the prefix reports that.
                Err(RemoteError::Foreign { .. }) => return Ok(()),
                result => result?,
            };
            let is_restoring = owner
                .restore
                .is_some_and(|it| it.stage == RestoreStage::Running);
            self.writer.lock().is_restoring = is_restoring;
            let key = backup_key(bucket.cluster());
            let stored = bucket.load::<Backup>(&key).await?;
            let (previous, version) = stored.map(|it| (it.value, it.version)).unzip();
            // A group's offset is saved before the topics, so that the backup has every topic that it names.
            let offsets = self.save_offsets().await;
            topics.update();
            let end = topics.image.position.next_offset;
            if is_restoring || previous.as_ref().is_some_and(|it| it.metadata_end > end) {
                return Ok(());
            }
            let purged: BTreeSet<TopicId> = topics.purged.iter().map(|it| it.0).collect();
            let (now, interval_ms) = (wall_clock::now(), u64::try_from(interval.as_millis()));
            let schedule = (now, interval_ms.unwrap_or(u64::MAX));
            let mut backup = Backup::of(&topics.image, previous, &purged, schedule);
            backup.offsets = offsets.clone().ok().or(backup.offsets);
            // The purges are recorded first, so that no backup lists a topic whose objects are gone.
            let version = bucket.save(&key, &backup, version).await?;
            (topics.purged, topics.has_changes) = (Vec::new(), false);
            let set_aside = backup
                .topics
                .iter()
                .filter(|it| it.state == BackupTopicState::SetAside);
            self.writer.lock().set_aside = set_aside.map(|it| it.name.to_string()).collect();
            let purges = backup.purges.clone();
            let mut denial = None;
            for (topic, _) in &purges {
                match bucket.delete_topic(*topic).await {
                    Err(error @ RemoteError::DeletionDenied { .. }) => {
                        denial = Some(error.to_string())
                    }
                    result => result?,
                }
            }
            if denial.is_none() {
                backup.end_purges(now);
            }
            self.writer.lock().denied_deletion = denial;
            if backup.purges.len() < purges.len() {
                bucket.save(&key, &backup, Some(version)).await?;
            }
            offsets?;
            self.writer.lock().complete_at = Some(now);
            Ok(())
        })
    }
}
