//! A leader's part of a checkpoint: it notes the cut, uploads the records before it, and saves a snapshot.
//!
//! A cut belongs to one leadership. If that ends first, the backup's writer takes another cut.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::settings::RemoteMode;
use trimaran_remote_log::segment::{Origin, SEGMENT_BYTES};
use trimaran_remote_log::{DatedId, Horizon, Manifest, SnapshotState};
use trimaran_types::TopicIdPartition;

use super::LogTiering;
use super::leader::{LeaderTask, StepError};
use super::upload::stable_end;
use crate::failures::REPORT_AFTER;
use crate::partition::{CheckpointCut, Deposed};
use crate::replicas::leads_in;

/// A cut is given up once the backup's writer has not asked about it for this long.
const CUT_LIFETIME: Duration = Duration::from_secs(60);

/// Roughly the most bytes after the last stable offset that a snapshot gets objects of its own for. Every
/// checkpoint uploads them again, so with more it waits for the transactions to end.
const UNSTABLE_BYTES_MAX: u64 = 4 * SEGMENT_BYTES;

impl LogTiering {
    /// Cuts a partition at its high watermark. `previous` is its snapshot in the previous checkpoint.
    ///
    /// # Errors
    /// Fails unless this broker is the confirmed leader, and has applied the settings that result in `mode`.
    pub async fn cut(
        &self,
        partition: TopicIdPartition,
        mode: RemoteMode,
        id: DatedId,
        previous: Option<DatedId>,
    ) -> Result<(), String> {
        let offsets = self
            .replicas
            .offsets(partition)
            .await
            .map_err(|error| error.to_string())?;
        let leadership = self.leadership(partition)?;
        let handle = &leadership.handle;
        let mut link = handle.remote().state.lock();
        let status = handle.status();
        if link.settings.mode != mode || !leads_in(handle, offsets.leader_epoch) {
            return Err("its leader or its settings have just changed".to_owned());
        }
        link.checkpoint = Some(CheckpointCut {
            id,
            end: status.high_watermark,
            stable_end: stable_end(&status),
            previous,
            requested_at: Instant::now(),
        });
        Ok(())
    }

    /// Returns the state of the partition's snapshot for the cut `id`, and keeps that cut alive.
    pub fn snapshot(&self, partition: TopicIdPartition, id: DatedId) -> SnapshotState {
        let leadership = match self.leadership(partition) {
            Ok(leadership) => leadership,
            Err(cause) => return SnapshotState::Failed(cause),
        };
        let progress = leadership.progress.lock();
        if let Some((_, state)) = progress.snapshot.as_ref().filter(|(cut, _)| *cut == id) {
            return state.clone();
        }
        let mut link = leadership.handle.remote().state.lock();
        let Some(cut) = link.checkpoint.as_mut().filter(|cut| cut.id == id) else {
            return SnapshotState::Failed("its leader has changed since the cut".to_owned());
        };
        cut.requested_at = Instant::now();
        match &progress.failing {
            Some(failing) if failing.since.elapsed() >= REPORT_AFTER => {
                link.checkpoint = None;
                return SnapshotState::Failed(failing.cause.clone());
            }
            Some(_) => {}
            None => leadership.handle.remote().wake.notify_one(),
        }
        SnapshotState::Pending
    }

    /// Allows the partition's leader to delete what only earlier checkpoints need.
    pub fn set_horizon(&self, partition: TopicIdPartition, horizon: Horizon) {
        if let Ok(leadership) = self.leadership(partition) {
            leadership.progress.lock().horizon = Some(horizon);
        }
    }
}

impl LeaderTask {
    /// Returns the cut that awaits its snapshot, unless its writer has gone.
    pub(super) fn live_cut(&self) -> Option<CheckpointCut> {
        let cut = &mut self.handle().remote().state.lock().checkpoint;
        cut.take_if(|cut| cut.requested_at.elapsed() > CUT_LIFETIME);
        *cut
    }

    /// Publishes the result, if `cut` has limited uploads and compaction all along.
    pub(super) fn finish_cut(&self, cut: Option<CheckpointCut>, state: SnapshotState) {
        let mut progress = self.leadership.progress.lock();
        let current = &mut self.handle().remote().state.lock().checkpoint;
        if let Some(cut) = current.take_if(|current| cut.is_some_and(|cut| cut.id == current.id)) {
            progress.snapshot = Some((cut.id, state));
        }
    }

    /// Saves the snapshot, after the stable records before `cut` are uploaded. A frozen partition uploads nothing.
    pub(super) async fn save_snapshot(
        &mut self,
        cut: CheckpointCut,
        is_frozen: bool,
    ) -> Result<(), StepError> {
        let mut manifest = Manifest::clone(&*self.manifest()?);
        let content = (manifest.revision, (!is_frozen).then_some(cut.end));
        if let Some((saved, summary)) = self.last_snapshot
            && saved == content
            && cut.previous == Some(summary.id)
            && self
                .bucket
                .snapshot(self.handle().id(), summary.id)
                .await
                .is_ok()
        {
            self.finish_cut(Some(cut), SnapshotState::Written(summary));
            return Ok(());
        }
        if manifest.end > cut.end && !manifest.segments.is_empty() {
            let cause = "the bucket is ahead of its leader".to_owned();
            self.finish_cut(Some(cut), SnapshotState::Failed(cause));
            return Ok(());
        }
        if !is_frozen && !self.append_unstable(&mut manifest, cut).await? {
            return Ok(());
        }
        let writer = self.writer.as_ref().ok_or(Deposed)?;
        let summary = writer.save_snapshot(&manifest, cut.id.at).await?;
        self.last_snapshot = Some((content, summary));
        self.finish_cut(Some(cut), SnapshotState::Written(summary));
        Ok(())
    }

    /// Extends `manifest` up to the cut. Returns `false` if the snapshot must wait instead.
    async fn append_unstable(
        &self,
        manifest: &mut Manifest,
        cut: CheckpointCut,
    ) -> Result<bool, StepError> {
        let log = self.handle().reader();
        let mut next = manifest.end.max(log.log_start());
        let share = cut.end.distance_from(next) as f64
            / log.log_end().distance_from(log.log_start()).max(1) as f64;
        if self.generation.is_some() || share * log.bytes() as f64 > UNSTABLE_BYTES_MAX as f64 {
            return Ok(false);
        }
        while next < cut.end {
            manifest.unstable_from.get_or_insert(manifest.end);
            let uploads = self
                .upload_segments(next..cut.end, cut.end, &Origin::Derived)
                .await?;
            if uploads.is_empty() {
                break;
            }
            uploads.iter().for_each(|upload| manifest.append(upload));
            next = manifest.end;
        }
        Ok(true)
    }
}
