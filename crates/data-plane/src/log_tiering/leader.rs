//! [`LeaderTask`]: one leadership's work on a partition's manifest.
//!
//! The task claims the manifest, registers it in the metadata, and only then shows it to the owner, which
//! may delete the local segments that it lists. After any failed write, it claims the manifest again.
//! Cancelling the task at any point leaves at most orphans, which the next leader sweeps.

use std::sync::Arc;
use std::time::Duration;

use trimaran_clock::ClusterClock;
use trimaran_commit_log::LogReader;
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::settings::{RemoteMode, has_checkpoints};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_recovery::hold::Destruction;
use trimaran_remote_log::{
    Bucket, DatedId, EpochStart, LocalLog, Manifest, ManifestKind, ManifestWriter, RemoteError,
    SnapshotState, SnapshotSummary, Stored,
};
use trimaran_types::Offset;

use super::cleanup::CleanupSchedule;
use super::{Failing, Leadership, LogTiering, RETRY_PAUSE_MAX};
use crate::partition::{
    Deposed, Event, PartitionError, PartitionHandle, PartitionRole, RemoteEvent, RemoteSettings,
    remote_error,
};
use crate::replicas::leads_in;

/// How often a task without work checks whether its leadership has ended.
const IDLE_PAUSE: Duration = Duration::from_secs(30);

/// How long the task waits for its broker to apply a registration.
const METADATA_WAIT: Duration = Duration::from_secs(10);

/// How long a new leader whose log is probably complete makes its clients wait for the manifest.
const MANIFEST_WAIT: Duration = Duration::from_secs(3);

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum StepError {
    #[error(transparent)]
    Remote(#[from] RemoteError),
    #[error(transparent)]
    Local(#[from] PartitionError),
    #[error(transparent)]
    Deposed(#[from] Deposed),
    #[error(
        "the leader lacks the uploaded records between the offsets {from} and {end}, and no unclean election explains that"
    )]
    Outdated { from: Offset, end: Offset },
    #[error("{0}")]
    Other(String),
}

/// When the next step is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Now,
    Later,
    /// When the owner asks for it, because the topic keeps nothing in the bucket.
    OnRequest,
}

#[derive(Debug)]
pub(super) struct LeaderTask {
    pub(super) tiering: Arc<LogTiering>,
    pub(super) bucket: Bucket,
    pub(super) leadership: Arc<Leadership>,
    pub(super) writer: Option<ManifestWriter>,
    /// The new generation of a copy, which replaces the manifest once it is complete.
    pub(super) generation: Option<Manifest>,
    /// The manifest from before a deletion, from which the snapshot for this cut continues.
    pub(super) held_manifest: Option<(DatedId, Manifest)>,
    pub(super) cleanup: CleanupSchedule,
    /// The latest snapshot of this claim, with the revision and the cut that determine its content.
    pub(super) last_snapshot: Option<((u64, Option<Offset>), SnapshotSummary)>,
}

impl LeaderTask {
    pub(super) fn new(
        tiering: Arc<LogTiering>,
        bucket: Bucket,
        leadership: Arc<Leadership>,
    ) -> Self {
        Self {
            tiering,
            bucket,
            leadership,
            writer: None,
            generation: None,
            held_manifest: None,
            cleanup: CleanupSchedule::default(),
            last_snapshot: None,
        }
    }

    pub(super) fn handle(&self) -> &PartitionHandle {
        &self.leadership.handle
    }

    /// Runs until the leadership ends.
    pub(super) async fn run(mut self) {
        let (mut statuses, epoch) = (self.handle().watch(), self.leadership.epoch);
        let leadership = Arc::clone(&self.leadership);
        let end_wait = || {
            leadership
                .handle
                .notify_owner(RemoteEvent::Unavailable, epoch)
        };
        let mut is_first_step = true;
        loop {
            // The status changes with every append, so it is watched only while a step takes long.
            let has_ended = async {
                tokio::time::sleep(RETRY_PAUSE_MAX).await;
                let ended = statuses.wait_for(|it| {
                    (it.role, it.leader_epoch) != (PartitionRole::Leader, Some(epoch))
                });
                drop(ended.await);
            };
            let limit_wait = async {
                tokio::time::sleep(MANIFEST_WAIT).await;
                let _ = end_wait().await;
                std::future::pending().await
            };
            let result = tokio::select! {
                biased;
                result = Box::pin(self.step()) => result,
                () = has_ended => break,
                () = limit_wait, if is_first_step => continue,
            };
            if std::mem::take(&mut is_first_step) && result.is_err() {
                let _ = end_wait().await;
            }
            let pause = self.pause_after(result);
            let woken = leadership.handle.remote().wake.notified();
            let _ = tokio::time::timeout(pause, woken).await;
            let status = self.handle().status();
            if (status.role, status.leader_epoch) != (PartitionRole::Leader, Some(epoch)) {
                break;
            }
        }
        self.tiering.end_leadership(&leadership);
    }

    /// Publishes the result of a step, and returns how long to wait before the next one.
    fn pause_after(&mut self, result: Result<Next, StepError>) -> Duration {
        let (handle, interval) = (&self.leadership.handle, self.tiering.config.task_interval);
        let (mut progress, mut link) = (
            self.leadership.progress.lock(),
            handle.remote().state.lock(),
        );
        link.error = result.as_ref().err().map(StepError::to_string);
        let error = match result {
            Ok(next) => {
                progress.failing = None;
                progress.is_outdated = false;
                return match next {
                    Next::Now => Duration::ZERO,
                    Next::Later => interval,
                    Next::OnRequest => IDLE_PAUSE,
                };
            }
            Err(error) => error,
        };
        // Each further claim would add a version of the manifest, while the operator looks for the right one.
        if !matches!(error, StepError::Remote(RemoteError::StaleManifest { .. })) {
            self.writer = None;
        }
        progress.is_outdated = matches!(error, StepError::Outdated { .. });
        progress.is_damaged = matches!(&error, StepError::Remote(it) if it.is_damage());
        if Failing::record(&mut progress.failing, error.to_string()) {
            tracing::warn!(partition = %handle.topic(), %error, "cannot update the bucket; trying again");
        }
        for request in link.deletions.drain(..) {
            let _ = request.reply.send(Err(remote_error(handle.name(), &error)));
        }
        let is_brief = progress
            .failing
            .as_ref()
            .is_some_and(|failing| failing.since.elapsed() < RETRY_PAUSE_MAX);
        match is_brief {
            true => interval.min(RETRY_PAUSE_MAX),
            false => backoff(progress.failing.as_ref(), IDLE_PAUSE),
        }
    }

    async fn step(&mut self) -> Result<Next, StepError> {
        let cut = self.live_cut();
        let settings = self.handle().remote().state.lock().settings;
        self.observe_lag(settings);
        self.wait_for_prefix().await?;
        let registered = self.registered(&self.tiering.replicas.context().current_image());
        if let Some(RemoteState::LoadingUntil(end)) = registered {
            return self.load(end).await;
        }
        if settings.mode == RemoteMode::Local {
            self.finish_cut(
                cut,
                SnapshotState::Failed("it has just left the bucket".to_owned()),
            );
        }
        let kind = match settings.mode {
            RemoteMode::Tiered => ManifestKind::Tiered,
            RemoteMode::Copied => ManifestKind::Copy,
            RemoteMode::Local if registered.is_some() => return self.leave_bucket().await,
            RemoteMode::Local => return Ok(Next::OnRequest),
        };
        self.repair_on_request(kind).await;
        if self
            .writer
            .as_ref()
            .is_none_or(|it| it.manifest().kind != kind)
        {
            let status = self.handle().status();
            let is_unused = status.log_end == Offset::ZERO
                || (settings.is_frozen && kind == ManifestKind::Copy);
            if registered.is_none() && is_unused {
                self.finish_cut(cut, SnapshotState::Empty);
                return Ok(Next::Later);
            }
            if !self.take_over(kind, registered).await? {
                return Ok(Next::Later);
            }
        }
        self.apply_retention(settings).await?;
        self.check_objects().await?;
        let mut next = match settings.is_frozen {
            true => Next::Later,
            false => self.upload(settings).await?,
        };
        if let Some(cut) = cut.filter(|_| next == Next::Later) {
            next = self.save_snapshot(cut, settings.is_frozen).await?;
            // The next step may belong to the next cut, and be held again.
            self.apply_retention(settings).await?;
        }
        self.sweep().await?;
        Ok(next)
    }

    /// Fails unless the prefix belongs to this cluster. Waits for the broker's first check.
    async fn wait_for_prefix(&self) -> Result<(), StepError> {
        let mut owner = self.tiering.owner.subscribe();
        let checked = async { owner.wait_for(Option::is_some).await.is_ok() };
        if tokio::time::timeout(RETRY_PAUSE_MAX, checked).await == Ok(true) {
            return Ok(());
        }
        Err(match self.tiering.store_failure() {
            Some((_, error)) => StepError::Other(error.to_string()),
            None => StepError::Other(format!("{} does not respond", self.bucket.location())),
        })
    }

    pub(super) fn registered(&self, image: &MetadataImage) -> Option<RemoteState> {
        let id = self.handle().id();
        image.topics.get(id.topic_id)?.remote_state(id.partition)
    }

    /// Sets the partition's state in the metadata, and waits until this broker has applied it.
    pub(super) async fn register(&self, state: Option<RemoteState>) -> Result<(), StepError> {
        let (id, epoch) = (self.handle().id(), self.leadership.epoch);
        let unregistered = |cause: &dyn std::fmt::Display| {
            StepError::Other(format!(
                "cannot record the manifest in the metadata: {cause}"
            ))
        };
        let registered = self.tiering.registrar.register(id, epoch, state).await;
        registered.map_err(|error| unregistered(&error))?;
        let mut images = self.tiering.replicas.context().image.clone();
        let applied = async { drop(images.wait_for(|it| self.registered(it) == state).await) };
        let applied = tokio::time::timeout(METADATA_WAIT, applied).await;
        applied.map_err(|_| unregistered(&"this broker's metadata is behind"))
    }

    pub(super) async fn claim(
        &mut self,
        stored: Option<&Stored<Manifest>>,
        manifest: Manifest,
    ) -> Result<&mut ManifestWriter, StepError> {
        let claim = (self.handle().id(), self.leadership.epoch);
        let writer = ManifestWriter::claim(&self.bucket, claim, stored, manifest).await?;
        self.cleanup.check_at = None;
        self.last_snapshot = None;
        Ok(self.writer.insert(writer))
    }

    /// Claims the manifest and makes it agree with the local log. Returns `false` if the log must
    /// continue from the bucket instead, in a new leader epoch.
    async fn take_over(
        &mut self,
        kind: ManifestKind,
        registered: Option<RemoteState>,
    ) -> Result<bool, StepError> {
        let tiering = Arc::clone(&self.tiering);
        let _turn = tiering.claims.acquire().await;
        let (id, epoch) = (self.handle().id(), self.leadership.epoch);
        let mut stored = self.bucket.manifest(id).await?;
        if registered.is_none()
            && stored
                .as_ref()
                .is_some_and(|stored| stored.value.cluster != *self.bucket.cluster())
        {
            // The restore of this topic had no use for the manifest, so it is replaced.
            self.bucket.check_owner().await?;
            self.bucket
                .reclaim(id, Some(self.empty_manifest(kind)), self.clock().now())
                .await?;
            stored = self.bucket.manifest(id).await?;
        }
        let current = stored
            .as_ref()
            .map(|stored| stored.value.clone())
            .filter(|manifest| manifest.kind == kind);
        if stored.is_none() && registered.is_some() && kind == ManifestKind::Tiered {
            let object = self.bucket.manifest_url(id);
            return Err(RemoteError::Missing { object }.into());
        }
        let local = self.local_log()?;
        let mut manifest = current.unwrap_or_else(|| self.empty_manifest(kind));
        if let Some(cut) = self.handle().remote().state.lock().cut
            && manifest
                .epochs
                .last()
                .is_some_and(|it| it.epoch < cut.leader_epoch)
        {
            manifest.truncate(cut.offset);
        }
        let is_ahead = manifest.end > local.offsets.end && !manifest.segments.is_empty();
        let is_overwritten = manifest.is_overwritten_by(&local);
        if is_ahead
            && !is_overwritten
            && self.handle().notify_owner(RemoteEvent::Hold, epoch).await?
        {
            self.continue_from_bucket(stored.as_ref(), manifest, local.offsets.end)
                .await?;
            return Ok(false);
        }
        self.generation.take_if(|_| kind != ManifestKind::Copy);
        match (manifest.agreed_end(&local), kind) {
            (agreed, _) if agreed >= manifest.end => {}
            (agreed, ManifestKind::Copy) => {
                if is_ahead || has_unclaimed_records(&local, &manifest) {
                    self.require_accepted_loss(&manifest, agreed)?;
                }
                self.begin_generation();
            }
            (agreed, ManifestKind::Tiered) => {
                self.require_accepted_loss(&manifest, agreed)?;
                tracing::warn!(
                    partition = %self.handle().topic(), from_offset = %agreed, end = %manifest.end,
                    "replacing uploaded records that an unclean election has overwritten"
                );
                manifest.truncate(agreed);
            }
        }
        self.claim(stored.as_ref(), manifest).await?;
        if registered.is_none() {
            self.register(Some(RemoteState::Uploaded)).await?;
        }
        self.show_manifest().await.map(|()| true)
    }

    /// Ends the bucket's open transactions, and requests a leader epoch that begins after its records.
    async fn continue_from_bucket(
        &mut self,
        stored: Option<&Stored<Manifest>>,
        manifest: Manifest,
        log_end: Offset,
    ) -> Result<(), StepError> {
        let image = self.tiering.replicas.context().current_image();
        let state = image.partition(self.handle().id()).ok_or(Deposed)?;
        // Another replica may have the markers that have committed those transactions.
        if !manifest.open_transactions.is_empty() && !state.history.uncompared.is_empty() {
            self.require_accepted_loss(&manifest, log_end)?;
        }
        let now = self.clock().now();
        let writer = self.claim(stored, manifest).await?;
        writer.abort_open_transactions(now).await?;
        let end = writer.manifest().end;
        let state = match writer.manifest().kind {
            ManifestKind::Tiered => RemoteState::RestoredAt(end),
            ManifestKind::Copy => RemoteState::LoadingUntil(end),
        };
        self.writer = None;
        tracing::warn!(
            partition = %self.handle().topic(), %log_end, %end,
            "the bucket has records that this leader has lost; continuing from the bucket"
        );
        self.register(Some(state)).await
    }

    /// Fails unless an unclean election explains the loss, or the topic allows one (ADR 0060).
    fn require_accepted_loss(&self, manifest: &Manifest, from: Offset) -> Result<(), StepError> {
        let image = self.tiering.replicas.context().current_image();
        let state = image.partition(self.handle().id()).ok_or(Deposed)?;
        let explains = |epoch| manifest.is_affected_by(epoch, self.leadership.epoch);
        let is_accepted = manifest.segments.is_empty()
            || image.metadata_version() < MetadataVersion::V11
            || state.history.unclean_epoch.is_some_and(explains)
            || image.unclean_leader_election_enabled(&self.handle().topic().topic);
        is_accepted.then_some(()).ok_or(StepError::Outdated {
            from,
            end: manifest.end,
        })
    }

    /// Describes the log of this leadership. That of a later role is no evidence against the bucket.
    pub(super) fn local_log(&self) -> Result<LocalLog, Deposed> {
        let reader = self.handle().reader();
        let offsets = reader.log_start()..reader.log_end();
        let epochs = reader.epochs();
        let epochs = epochs.entries().iter().map(|it| EpochStart {
            epoch: it.epoch,
            start: it.start,
        });
        let epochs = epochs.collect();
        if !leads_in(self.handle(), self.leadership.epoch) {
            return Err(Deposed);
        }
        Ok(LocalLog { offsets, epochs })
    }

    pub(super) fn clock(&self) -> &ClusterClock {
        &self.tiering.replicas.context().clock
    }

    pub(super) fn empty_manifest(&self, kind: ManifestKind) -> Manifest {
        let reader = self.upload_reader(kind);
        Manifest {
            purged_end: reader.purged_end(),
            first_purged_end: Some(reader.purged_end()),
            ..Manifest::empty(self.bucket.cluster().clone(), kind, reader.log_start())
        }
    }

    /// Returns the log that the manifest follows. A copy also gets the hidden records that a cut holds.
    pub(super) fn upload_reader(&self, kind: ManifestKind) -> LogReader {
        match kind {
            ManifestKind::Copy => self.handle().held_reader(),
            ManifestKind::Tiered => self.handle().reader().clone(),
        }
    }

    /// Starts to upload the whole log again, unless that is under way.
    pub(super) fn begin_generation(&mut self) {
        let empty = self.empty_manifest(ManifestKind::Copy);
        self.generation.get_or_insert(empty);
    }

    pub(super) fn manifest(&self) -> Result<Arc<Manifest>, StepError> {
        let manifest = self.writer.as_ref().map(|it| Arc::clone(it.manifest()));
        manifest.ok_or_else(|| StepError::Other("the manifest is not claimed".to_owned()))
    }

    /// Gives the owner the manifest that was last written.
    pub(super) async fn show_manifest(&self) -> Result<(), StepError> {
        let event = RemoteEvent::Written(Some(self.manifest()?));
        self.handle()
            .notify_owner(event, self.leadership.epoch)
            .await?;
        Ok(())
    }

    /// Writes the manifest, and shows it to the owner.
    pub(super) async fn commit(&mut self, mut next: Manifest) -> Result<(), StepError> {
        let writer = self.writer.as_mut().ok_or(Deposed)?;
        if has_checkpoints(&self.tiering.replicas.context().current_image()) {
            writer.paginate(&mut next).await?;
        }
        let end = next.end;
        writer.commit(next).await?;
        if self.held_manifest.is_none() {
            self.release_uploaded(end);
        }
        self.show_manifest().await
    }

    /// Raises the manifest's start offset for retention and for the waiting deletions.
    async fn apply_retention(&mut self, settings: RemoteSettings) -> Result<(), StepError> {
        let (manifest, status) = (self.manifest()?, self.handle().status());
        let requested = {
            let link = self.handle().remote().state.lock();
            link.deletions.iter().map(|it| it.before).max()
        };
        let is_delayed = self.tiering.started_at.elapsed() < self.tiering.config.retention_delay;
        let retained = match manifest.kind {
            ManifestKind::Copy => self.handle().held_reader().log_start(),
            ManifestKind::Tiered if status.is_restoring || is_delayed => manifest.start,
            ManifestKind::Tiered => {
                let segments = self.handle().reader().segment_sizes().into_iter();
                let pending = segments.filter(|(base, _)| *base >= manifest.end);
                let local_bytes = pending.map(|(_, bytes)| bytes).sum();
                let now = self.clock().expiry_time();
                let limit = self
                    .handle()
                    .remote()
                    .destruction_limit(Destruction::RemoteRetention);
                manifest
                    .retained_start(settings.retention, local_bytes, now)
                    .min(limit)
            }
        };
        let start = retained.max(requested.unwrap_or(Offset::ZERO));
        let deleted = requested.filter(|_| manifest.kind == ManifestKind::Tiered);
        self.keep_for_snapshot(
            &manifest,
            manifest.start.max(deleted.unwrap_or(Offset::ZERO)),
        );
        if start > manifest.start {
            let mut next = Manifest::clone(&manifest);
            next.advance_start(start);
            if self.leadership.progress.lock().missing.is_some() {
                self.cleanup.check_at = None;
            }
            self.commit(next).await?;
        } else if manifest.start > status.local_start {
            // The owner raises its start offset only up to its high watermark.
            self.show_manifest().await?;
        }
        let recorded: Vec<_> = {
            let mut link = self.handle().remote().state.lock();
            link.deletions
                .extract_if(.., |it| it.before <= start)
                .collect()
        };
        for request in recorded {
            let request = Event::DeleteRecords(Box::new(request));
            self.handle().send(request).await;
        }
        Ok(())
    }
}

/// Returns a pause that grows with the duration of the failure, and delays the recovery by a fraction of that.
pub(super) fn backoff(failing: Option<&Failing>, pause_max: Duration) -> Duration {
    let lasted = failing.map_or(Duration::ZERO, |failing| failing.since.elapsed());
    (lasted / 4).clamp(RETRY_PAUSE_MAX, pause_max)
}

/// Returns whether a leader has written at uploaded offsets without claiming the manifest. The epochs of a copy
/// also differ without a loss: compaction removes some, and a load gives the records the epoch of its claim.
fn has_unclaimed_records(local: &LocalLog, manifest: &Manifest) -> bool {
    let mut epochs = local.epochs.iter();
    epochs.any(|entry| entry.epoch > manifest.leader_epoch && entry.start < manifest.end)
}
