//! Checks a partition's objects, and deletes those that nothing needs any more.
//!
//! A check follows every claim, before any upload. A sweep also reads all retained snapshots, so it runs only
//! a few times in each retention, and its failure never stops the uploads.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::settings::{MaintenanceSettings, has_checkpoints};
use trimaran_recovery::hold::Destruction;
use trimaran_remote_log::{Horizon, ManifestKind, RemoteError, Sweep};

use super::Failing;
use super::leader::{LeaderTask, Next, StepError, backoff};
use crate::partition::{Deposed, RemoteEvent};

/// How often a leader looks for missing objects, and for those that a deposed leader has uploaded late.
const CHECK_INTERVAL: Duration = Duration::from_secs(6 * 3_600);

/// The longest pause after a failed sweep, or after a check that has found damage.
const PAUSE_MAX: Duration = Duration::from_secs(15 * 60);

/// How often a busy partition is swept during `remote.log.backup.retention.ms`.
const SWEEPS_PER_RETENTION: u64 = 8;

/// The manifest's revision and the horizon. Only their changes make objects unnecessary.
type SweepInput = (u64, Option<Horizon>);

/// When the next check and the next sweep are due.
#[derive(Debug, Default)]
pub(super) struct CleanupSchedule {
    /// `None` is at once.
    pub(super) check_at: Option<Instant>,
    last_sweep: Option<(Instant, SweepInput)>,
    failing: Option<Failing>,
    retry_at: Option<Instant>,
}

impl CleanupSchedule {
    fn is_sweep_due(&self, input: SweepInput, interval: Duration) -> bool {
        let is_due = |(at, swept): (Instant, SweepInput)| {
            at.elapsed() >= interval && (swept != input || at.elapsed() >= CHECK_INTERVAL)
        };
        self.retry_at <= Some(Instant::now()) && self.last_sweep.is_none_or(is_due)
    }
}

impl LeaderTask {
    pub(super) async fn check_objects(&mut self) -> Result<(), StepError> {
        if self.cleanup.check_at > Some(Instant::now()) {
            return Ok(());
        }
        let writer = self.writer.as_ref().ok_or(Deposed)?;
        let result = writer.check(self.handle().reader().log_start()).await?;
        self.on_checked(result)
    }

    fn on_checked(&mut self, result: Sweep) -> Result<(), StepError> {
        let mut pause = CHECK_INTERVAL;
        match result {
            Sweep::Intact { .. } => self.leadership.progress.lock().missing = None,
            Sweep::Incomplete(error) if self.manifest()?.kind == ManifestKind::Copy => {
                tracing::warn!(partition = %self.handle().topic(), %error, "the bucket's copy is damaged; uploading the log again");
                self.begin_generation();
            }
            Sweep::Incomplete(error) => {
                let missing = &mut self.leadership.progress.lock().missing;
                Failing::record(missing, error.to_string());
                pause = backoff(missing.as_ref(), PAUSE_MAX);
            }
            Sweep::StaleManifest(Range { start, end }) => {
                self.cleanup.check_at = None;
                let object = self.bucket.manifest_url(self.handle().id());
                return Err(RemoteError::StaleManifest { object, start, end }.into());
            }
        }
        self.cleanup.check_at = Some(Instant::now() + pause);
        Ok(())
    }

    /// Sweeps if that is due, and returns the result.
    pub(super) async fn sweep(&mut self) -> Result<Option<Sweep>, StepError> {
        let tiering = Arc::clone(&self.tiering);
        let image = tiering.replicas.context().current_image();
        let retention_ms = MaintenanceSettings::from_image(&image).backup_retention_ms;
        let writer = self.writer.as_ref().ok_or(Deposed)?;
        let horizon = self.leadership.progress.lock().horizon;
        let input = (writer.manifest().revision, horizon);
        let interval = Duration::from_millis(retention_ms / SWEEPS_PER_RETENTION);
        let limit = self.handle().remote().destruction_limit(Destruction::Sweep);
        if (horizon.is_none() && has_checkpoints(&image))
            || writer.manifest().start > limit
            || !self.cleanup.is_sweep_due(input, interval)
        {
            return Ok(None);
        }
        let Ok(_permit) = tiering.sweeps.try_acquire() else {
            return Ok(None);
        };
        let pending = self
            .generation
            .as_ref()
            .map(|generation| &generation.segments[..]);
        let local_start = self.handle().reader().log_start();
        match writer
            .sweep(pending.unwrap_or_default(), local_start, horizon)
            .await
        {
            Ok(result) => {
                self.cleanup.last_sweep = Some((Instant::now(), input));
                self.cleanup.failing = None;
                self.leadership.progress.lock().denied_deletion = None;
                self.on_checked(result.clone()).map(|()| Some(result))
            }
            Err(error) => {
                self.postpone_sweep(&error);
                Ok(None)
            }
        }
    }

    fn postpone_sweep(&mut self, error: &RemoteError) {
        if Failing::record(&mut self.cleanup.failing, error.to_string()) {
            tracing::warn!(partition = %self.handle().topic(), %error, "cannot delete objects; trying again later");
        }
        let pause = backoff(self.cleanup.failing.as_ref(), PAUSE_MAX);
        self.cleanup.retry_at = Some(Instant::now() + pause);
        let is_denied = matches!(error, RemoteError::DeletionDenied { .. });
        if is_denied || pause == PAUSE_MAX {
            self.leadership.progress.lock().denied_deletion = Some(error.to_string());
        }
        // The check finds out whether the manifest has changed.
        self.cleanup.check_at.take_if(|_| !is_denied);
    }

    /// Empties the manifest of a topic that no longer uses the bucket, and waits until its checkpoints have
    /// expired. The empty manifest stays, as the fence against earlier leaders.
    pub(super) async fn leave_bucket(&mut self) -> Result<Next, StepError> {
        let handle = self.handle().clone();
        let is_shown = handle.remote().state.lock().manifest.is_some();
        if is_shown || self.writer.is_none() {
            handle
                .notify_owner(RemoteEvent::Written(None), self.leadership.epoch)
                .await?;
            // Segments may remain even if the manifest is lost.
            let stored = self.bucket.manifest(handle.id()).await?;
            // The remaining segments would make an empty tiered manifest look stale.
            let empty = self.empty_manifest(ManifestKind::Copy);
            self.claim(stored.as_ref(), empty).await?;
            self.generation = None;
            self.cleanup.last_sweep = None;
        }
        self.check_objects().await?;
        if self.sweep().await?
            != Some(Sweep::Intact {
                has_snapshots: false,
            })
        {
            return Ok(Next::Later);
        }
        self.writer = None;
        self.register(None).await.map(|()| Next::OnRequest)
    }
}
