//! Writes the backup and its checkpoints periodically.
//!
//! The active broker with the lowest id does it. Two brokers may briefly both believe that, which the
//! conditional write and the metadata offset make harmless.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;
use trimaran_broker_ops::OpResult;
use trimaran_data_plane::log_tiering::Failing;
use trimaran_metadata::settings::{MaintenanceSettings, RemoteMode, has_checkpoints};
use trimaran_metadata::{ImageDelta, MetadataImage};
use trimaran_recovery::checkpoint::Tolerance;
use trimaran_remote_log::store::Version;
use trimaran_remote_log::{Bucket, DatedId, Owner, RemoteError, RestoreStage};
use trimaran_types::{BrokerId, Timestamp, TopicId};

use super::checkpoint::{Checkpoint, History, checkpoint_key};
use super::claims::Claims;
use super::cleanup::{Cleanup, Recorded};
use super::cut::Cut;
use super::document::{Backup, backup_key};
use super::schedule::Schedule;
use super::source::read_backup;
use super::{BackupOps, WriterState, unavailable};

/// The shortest time between two backups.
const PAUSE: Duration = Duration::from_secs(2);

/// The longest pause after a failed backup.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);

/// How much longer than the upload interval a cut may wait for its snapshots before that is reported.
const UPLOAD_ALLOWANCE: Duration = Duration::from_secs(30);

/// Returns the broker that writes the backup.
pub(super) fn writer_of(image: &MetadataImage) -> Option<BrokerId> {
    let active = image.brokers.iter().filter(|broker| broker.is_active());
    active.map(|broker| broker.broker_id).min()
}

/// What has happened to the topics since the last backup that this broker wrote or saw.
#[derive(Debug)]
struct TopicWatch {
    images: watch::Receiver<Arc<MetadataImage>>,
    image: Arc<MetadataImage>,
    /// The topics with objects that have left the metadata, each with the time.
    purged: Vec<(TopicId, Instant)>,
}

impl TopicWatch {
    /// How long a broker that does not write backups remembers a purge, in case it must take over.
    const MEMORY: Duration = Duration::from_secs(24 * 3_600);

    /// Returns whether topics or their settings have changed.
    fn update(&mut self) -> bool {
        let next = Arc::clone(&self.images.borrow_and_update());
        let delta = ImageDelta::between(&self.image, &next);
        let has_changes = delta.cluster_config
            || !delta.topic_configs.is_empty()
            || delta
                .partitions
                .iter()
                .any(|change| change.old.is_none() || change.new.is_none())
            || self.image.deleted_topics != next.deleted_topics;
        let deleted = self
            .image
            .deleted_topics
            .iter()
            .map(|deleted| &deleted.topic);
        let had_objects = self.image.topics.iter().chain(deleted);
        let gone = had_objects
            .filter(|topic| {
                topic.has_remote_partitions()
                    || RemoteMode::of(&self.image, &topic.name) != RemoteMode::Local
            })
            .filter(|topic| next.live_or_deleted_topic(topic.topic_id).is_none());
        self.purged
            .extend(gone.map(|topic| (topic.topic_id, Instant::now())));
        self.purged.retain(|(_, at)| at.elapsed() < Self::MEMORY);
        self.image = next;
        has_changes
    }
}

impl BackupOps {
    /// Writes a backup every `interval`, a checkpoint in every upload interval, and both soon after topics have
    /// changed. Runs until dropped.
    pub fn run_backups(
        self,
        images: watch::Receiver<Arc<MetadataImage>>,
        interval: Duration,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let upload_interval = self
                .tiering()
                .map_or(interval, |tiering| tiering.config().upload_interval);
            let image = Arc::clone(&images.borrow());
            let mut topics = TopicWatch {
                images,
                image,
                purged: Vec::new(),
            };
            let mut writer = None;
            loop {
                tokio::time::sleep(PAUSE.min(interval).min(upload_interval)).await;
                let is_writer =
                    writer_of(&self.metadata.image()) == Some(self.metadata.broker_id());
                let Some(bucket) = self.bucket().ok().filter(|_| is_writer) else {
                    topics.update();
                    writer = None;
                    *self.writer.lock() = WriterState::default();
                    continue;
                };
                let writer = writer.get_or_insert_with(|| Writer {
                    ops: &self,
                    bucket,
                    interval,
                    upload_interval,
                    due_at: Instant::now(),
                    schedule: Schedule::new(upload_interval, interval, Instant::now()),
                    pending: None,
                    cleanup: Cleanup::default(),
                });
                {
                    let mut state = self.writer.lock();
                    let began_at = *state.began_at.get_or_insert_with(|| self.metadata.now());
                    state.complete_at.get_or_insert(began_at);
                }
                Box::pin(writer.step(&mut topics)).await;
            }
        })
    }
}

/// A cut, and the checkpoint that must still be the newest when the cut's own is added.
#[derive(Debug)]
struct PendingCheckpoint {
    cut: Cut,
    follows: Option<DatedId>,
    tolerance: Tolerance,
}

/// The state of the broker that writes the backup.
struct Writer<'a> {
    ops: &'a BackupOps,
    bucket: &'a Bucket,
    interval: Duration,
    upload_interval: Duration,
    /// When the backup is written even without a new checkpoint.
    due_at: Instant,
    schedule: Schedule,
    pending: Option<PendingCheckpoint>,
    cleanup: Cleanup,
}

impl Writer<'_> {
    async fn step(&mut self, topics: &mut TopicWatch) {
        self.follow_topics(topics);
        if std::mem::take(&mut self.ops.writer.lock().is_checkpoint_requested) {
            self.schedule.on_request(Instant::now());
        }
        let mut finished = match Box::pin(self.advance_cut()).await {
            Ok(finished) => finished,
            Err(error) => {
                self.on_checkpoint_failed(error.to_string());
                None
            }
        };
        if finished.is_none() && Instant::now() < self.due_at {
            if self.cleanup.is_retry_due()
                && let Err(error) = Box::pin(self.retry_cleanup()).await
            {
                self.cleanup.on_failure(self.ops, error.to_string(), false);
            }
            return;
        }
        self.due_at = Instant::now() + self.interval;
        match Box::pin(self.write_backup(topics, &mut finished)).await {
            Ok(()) => self.ops.writer.lock().failing = None,
            Err(error) => {
                let failing = &mut self.ops.writer.lock().failing;
                if Failing::record(failing, error.to_string()) {
                    tracing::warn!(target: crate::LOG_TARGET, %error, "cannot write the backup; trying again");
                }
                let lasted = failing
                    .as_ref()
                    .map_or(Duration::ZERO, |it| it.since.elapsed());
                self.due_at = self
                    .due_at
                    .min(Instant::now() + (lasted / 4).min(RETRY_PAUSE_MAX));
            }
        }
        if finished.is_some() {
            self.on_checkpoint_failed("the checkpoint could not be added to the backup".to_owned());
        }
    }

    fn follow_topics(&mut self, topics: &mut TopicWatch) {
        if topics.update() {
            self.due_at = Instant::now();
            self.schedule.on_topics_changed();
        }
    }

    fn on_checkpoint_failed(&mut self, cause: String) {
        tracing::debug!(target: crate::LOG_TARGET, cause, "no consistent checkpoint yet; trying again");
        self.schedule.on_failure(Instant::now());
        Failing::record(&mut self.ops.writer.lock().checkpoint_failing, cause);
    }

    /// Returns the prefix's owner, if that is this cluster and it is worth a backup.
    async fn active_owner(&self) -> OpResult<Option<Owner>> {
        let owner = match self.bucket.check_owner().await {
            // The check of the prefix reports that.
            Err(RemoteError::Foreign { .. }) => return Ok(None),
            result => result?,
        };
        let is_restoring = owner.stage() == Some(RestoreStage::Running);
        self.ops.writer.lock().is_restoring = is_restoring;
        Ok((!is_restoring).then_some(owner))
    }

    /// Reads a checkpoint, unless it is damaged.
    async fn checkpoint(&self, id: Option<DatedId>) -> OpResult<Option<Checkpoint>> {
        let Some(id) = id else { return Ok(None) };
        Ok(self
            .bucket
            .load_if_intact(&checkpoint_key(self.bucket.cluster(), id))
            .await?
            .0)
    }

    async fn begin_cut(&mut self) -> OpResult<Option<PendingCheckpoint>> {
        if !has_checkpoints(&self.ops.metadata.image()) || !self.schedule.begin(Instant::now()) {
            return Ok(None);
        }
        if self.active_owner().await?.is_none() {
            self.schedule.on_request(Instant::now());
            return Ok(None);
        }
        let (backup, _) = read_backup(self.bucket, self.bucket.cluster()).await?;
        let history = backup.map(|backup| backup.history).unwrap_or_default();
        self.ops.writer.lock().verdict = history.verdict();
        let image = self.ops.metadata.image();
        let damage = crate::known_damage::first(self.bucket, self.bucket.cluster(), |id| {
            image.partition(id).is_some()
        });
        let damage = Box::pin(damage).await?;
        self.ops.writer.lock().damage = damage;
        let previous = self.checkpoint(history.newest()).await?;
        let id = DatedId::new(history.next_time(self.ops.metadata.now()));
        let mut cut = Cut::new(id, self.ops.metadata.image(), previous);
        let tolerance = self.schedule.tolerance(Instant::now());
        self.ops.take_cut(&mut cut, tolerance).await;
        self.schedule.on_commits_held(cut.held, Instant::now());
        Ok(Some(PendingCheckpoint {
            cut,
            follows: history.newest(),
            tolerance,
        }))
    }

    /// Begins or continues a cut, and returns it once its snapshots are written.
    async fn advance_cut(&mut self) -> OpResult<Option<PendingCheckpoint>> {
        if self.pending.is_none() {
            self.pending = self.begin_cut().await?;
        }
        let Some(mut pending) = self.pending.take() else {
            return Ok(None);
        };
        pending.check()?;
        self.ops.collect(&mut pending.cut).await;
        let waited = pending.cut.started_at.elapsed();
        let patience = self.upload_interval + UPLOAD_ALLOWANCE;
        if waited > 2 * patience {
            pending.cut.give_up();
            pending.tolerance = Tolerance::Everything;
        }
        pending.check()?;
        let Some(partition) = pending.cut.waiting_for() else {
            return Ok(Some(pending));
        };
        if waited > patience {
            let cause = format!(
                "the checkpoint has waited {} s for the records of {partition}",
                waited.as_secs()
            );
            Failing::record(&mut self.ops.writer.lock().checkpoint_failing, cause);
        }
        self.pending = Some(pending);
        Ok(None)
    }

    /// Writes the backup, and takes `finished` once the backup lists its checkpoint.
    async fn write_backup(
        &mut self,
        topics: &mut TopicWatch,
        finished: &mut Option<PendingCheckpoint>,
    ) -> OpResult<()> {
        let Some(owner) = self.active_owner().await? else {
            self.due_at = Instant::now();
            return Ok(());
        };
        let (previous, version) = read_backup(self.bucket, self.bucket.cluster()).await?;
        // A group's offset is saved before the topics, so that the backup has every topic that it names.
        let offsets = self.ops.save_offsets().await;
        self.follow_topics(topics);
        let image = Arc::clone(&topics.image);
        let now = self.ops.metadata.now();
        let mut previous = previous.unwrap_or_else(|| Backup::of(&image, now));
        if previous.metadata_end > image.position.next_offset {
            return Err(unavailable(
                "the backup has newer metadata than this broker",
            ));
        }
        if let Some(finished) = finished {
            self.add_checkpoint(&mut previous, finished, now).await?;
        }
        self.inherit_topics(&mut previous, &owner).await?;
        let removed: BTreeSet<TopicId> = topics.purged.iter().map(|(id, _)| *id).collect();
        let claims = Claims::load(self.bucket).await?;
        let earliest =
            claims.history_limit(self.retention_start(), self.ops.metadata.expiry_time());
        let mut backup = previous.follow(&image, &removed, now, earliest);
        if !has_checkpoints(&image) {
            backup.history = History::default();
        }
        backup.interval_ms = u64::try_from(self.interval.as_millis()).unwrap_or(u64::MAX);
        backup.offsets = offsets.clone().ok().or(backup.offsets);
        // Deletions are recorded first, so that no backup lists what is gone.
        let version = self
            .bucket
            .save(&backup_key(self.bucket.cluster()), &backup, version)
            .await?;
        topics.purged.clear();
        {
            let mut state = self.ops.writer.lock();
            state.verdict = backup.history.verdict();
            state.restores = claims.running().cloned().collect();
        }

        let recorded = self.recorded(backup, version, owner);
        if let Some(finished) = finished.take() {
            self.on_checkpoint_written(&finished.cut);
            if !recorded.may_be_reclaimed
                && let Some(oldest) = self.checkpoint(recorded.backup.history.oldest()).await?
            {
                self.ops.announce_horizon(&oldest).await;
            }
        }
        self.cleanup.run(self.ops, self.bucket, recorded).await;
        offsets?;
        self.ops.writer.lock().complete_at = Some(now);
        Ok(())
    }

    async fn inherit_topics(&self, backup: &mut Backup, owner: &Owner) -> OpResult<()> {
        if let Some(restore) = owner.takeover()
            && restore.stage == RestoreStage::Complete
            && restore.from != owner.cluster
            && backup.predecessor.as_ref() != Some(&restore.from)
            && let (Some(inherited), _) = read_backup(self.bucket, &restore.from).await?
        {
            backup.inherit(restore.from.clone(), inherited);
        }
        Ok(())
    }

    /// Returns the earliest time that `remote.log.backup.retention.ms` covers.
    fn retention_start(&self) -> Timestamp {
        let settings = MaintenanceSettings::from_image(&self.ops.metadata.image());
        let now = self.ops.metadata.expiry_time();
        Timestamp(now.0.saturating_sub_unsigned(settings.backup_retention_ms))
    }

    fn recorded(&self, backup: Backup, version: Version, owner: Owner) -> Recorded {
        let adopted_at = owner
            .restore
            .as_ref()
            .and_then(|restore| restore.adopted_at);
        Recorded {
            backup,
            version,
            owner,
            may_be_reclaimed: adopted_at > Some(self.retention_start()),
        }
    }

    /// Repeats a failed cleanup without writing the backup.
    async fn retry_cleanup(&mut self) -> OpResult<()> {
        if let Some(owner) = self.active_owner().await?
            && let (Some(backup), Some(version)) = self
                .bucket
                .load_if_intact(&backup_key(self.bucket.cluster()))
                .await?
        {
            let recorded = self.recorded(backup, version, owner);
            self.cleanup.run(self.ops, self.bucket, recorded).await;
        }
        Ok(())
    }

    async fn add_checkpoint(
        &self,
        backup: &mut Backup,
        finished: &PendingCheckpoint,
        now: Timestamp,
    ) -> OpResult<()> {
        if backup.history.newest() != finished.follows {
            return Err(unavailable("another broker has written a checkpoint"));
        }
        let checkpoint = finished.cut.checkpoint(now);
        if finished
            .cut
            .previous
            .as_ref()
            .is_some_and(|previous| previous.has_same_content(&checkpoint))
        {
            backup.history.confirm(checkpoint.id.at);
        } else {
            self.bucket
                .save(
                    &checkpoint_key(self.bucket.cluster(), checkpoint.id),
                    &checkpoint,
                    None,
                )
                .await?;
            backup.add_checkpoint(&checkpoint);
        }
        Ok(())
    }

    fn on_checkpoint_written(&mut self, cut: &Cut) {
        let objection = cut.objection(Tolerance::Nothing);
        self.schedule
            .on_written(cut.started_at, objection.is_none());
        match objection {
            Some(cause) => self.on_checkpoint_failed(cause),
            None => self.ops.writer.lock().checkpoint_failing = None,
        }
    }
}

impl PendingCheckpoint {
    /// Fails if the cut should be abandoned.
    fn check(&self) -> OpResult<()> {
        let objection = self.cut.objection(self.tolerance);
        objection.map_or(Ok(()), |cause| Err(unavailable(cause)))
    }
}
