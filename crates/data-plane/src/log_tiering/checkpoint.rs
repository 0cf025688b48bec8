//! A leader's part of a checkpoint: it holds its records, notes the cut, uploads the records before it, and saves a
//! snapshot.
//!
//! A cut belongs to one leadership. If that ends first, the backup's writer takes another cut.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_metadata::record::PartitionPoint;
use trimaran_metadata::settings::RemoteMode;
use trimaran_recovery::hold::PartitionHold;
use trimaran_remote_log::segment::{Origin, SEGMENT_BYTES};
use trimaran_remote_log::{DatedId, Horizon, Manifest, SnapshotState};
use trimaran_types::{Offset, TopicIdPartition};

use super::leader::{LeaderTask, Next, StepError};
use super::upload::stable_end;
use super::{Leadership, LogTiering};
use crate::failures::REPORT_AFTER;
use crate::partition::{CutHold, Deposed, PartitionHandle};
use crate::replicas::leads_in;

/// A hold ends once the backup's writer has sent no request for its cut for this long.
const HOLD_LIFETIME: Duration = Duration::from_secs(60);

/// Roughly the most bytes after the last stable offset that a snapshot gets objects of its own for. Every
/// checkpoint uploads them again, so with more it waits for the transactions to end.
const UNSTABLE_BYTES_MAX: u64 = 4 * SEGMENT_BYTES;

const LEADER_CHANGED: &str = "its leader has changed since the cut";

/// What a leader needs for its part of a cut.
#[derive(Debug, Clone, Copy)]
pub struct CutRequest {
    /// The cut.
    pub id: DatedId,
    /// What the topic keeps in the bucket, according to the writer's metadata.
    pub mode: RemoteMode,
    /// The partition's snapshot in the previous checkpoint.
    pub previous: Option<DatedId>,
    /// The cut of a standby's source, at which the snapshot ends instead of the high watermark.
    pub source: Option<PartitionPoint>,
}

impl LogTiering {
    /// Keeps a partition's records for the cut `id`, and returns its offsets.
    ///
    /// # Errors
    /// Fails unless this broker is the confirmed leader.
    pub async fn hold(
        &self,
        partition: TopicIdPartition,
        id: DatedId,
    ) -> Result<PartitionPoint, String> {
        let leadership = self.confirmed_leadership(partition).await?;
        let handle = &leadership.handle;
        let image = self.replicas.context().current_image();
        let mut link = handle.remote().state.lock();
        let status = handle.status();
        if !leads_in(handle, leadership.epoch) {
            return Err(LEADER_CHANGED.to_owned());
        }
        let point = PartitionPoint {
            start: status.log_start,
            stable_end: stable_end(&status),
            end: status.high_watermark,
        };
        let source = image.mirrors.failover_limits(partition).unwrap_or(point);
        let stable_end = point.stable_end.min(source.stable_end);
        let manifest = link.manifest.as_ref().filter(|_| status.is_tiered);
        let uploaded_end = manifest.map_or(Offset::ZERO, |it| it.end.min(stable_end));
        let replaced = link.hold.replace(CutHold {
            owner: id,
            needs: PartitionHold {
                start: point.start,
                local_start: status.local_start.max(uploaded_end),
                stable_end,
                end: None,
            },
            previous: None,
            is_source_cut: false,
            since: Instant::now(),
            deadline: Instant::now() + HOLD_LIFETIME,
        });
        drop(link);
        self.remove_released(handle, replaced);
        Ok(point)
    }

    /// Cuts a partition that is held for this cut.
    ///
    /// # Errors
    /// Fails unless this broker has been the confirmed leader since the hold began, and has applied the writer's settings.
    pub async fn cut(
        &self,
        partition: TopicIdPartition,
        request: CutRequest,
    ) -> Result<(), String> {
        let leadership = self.confirmed_leadership(partition).await?;
        let handle = &leadership.handle;
        let mut link = handle.remote().state.lock();
        let status = handle.status();
        let is_current = link.settings.mode == request.mode && leads_in(handle, leadership.epoch);
        let hold = link.hold.as_mut();
        let Some(hold) = hold.filter(|hold| hold.owner == request.id && is_current) else {
            return Err("its leader or its settings have just changed".to_owned());
        };
        let (stable_end, end) = match request.source {
            Some(point) if point.end > status.high_watermark => {
                return Err("its copy ends before its source's cut".to_owned());
            }
            Some(point) => (point.stable_end, point.end),
            None => (stable_end(&status), status.high_watermark),
        };
        (hold.needs.stable_end, hold.needs.end) = (stable_end, Some(end));
        (hold.previous, hold.is_source_cut) = (request.previous, request.source.is_some());
        Ok(())
    }

    async fn confirmed_leadership(
        &self,
        partition: TopicIdPartition,
    ) -> Result<Arc<Leadership>, String> {
        let offsets = self.replicas.offsets(partition).await;
        let epoch = offsets.map_err(|error| error.to_string())?.leader_epoch;
        let leadership = Some(self.leadership(partition)?).filter(|it| it.epoch == epoch);
        leadership.ok_or_else(|| "its leader has just changed".to_owned())
    }

    /// Returns the state of the partition's snapshot for the cut `id`, and renews that cut's hold.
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
        let Some(hold) = link.hold.as_mut().filter(|hold| hold.owner == id) else {
            let failure = progress
                .failing
                .as_ref()
                .map(|failing| failing.cause.clone());
            return SnapshotState::Failed(failure.unwrap_or_else(|| LEADER_CHANGED.to_owned()));
        };
        hold.deadline = Instant::now() + HOLD_LIFETIME;
        match &progress.failing {
            Some(failing) if failing.since.elapsed() >= REPORT_AFTER => {
                self.remove_released(&leadership.handle, link.hold.take());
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

    /// Has the segments removed that a hold has kept until now.
    fn remove_released(&self, handle: &PartitionHandle, released: Option<CutHold>) {
        if released.is_some_and(|hold| hold.needs.local_start < handle.reader().log_start())
            && let Some(dir) = self.replicas.dirs().get(handle.directory_id())
        {
            dir.retention().records_deleted(handle.id());
        }
    }
}

impl LeaderTask {
    /// Returns the hold of the cut that awaits its snapshot.
    pub(super) fn live_cut(&self) -> Option<CutHold> {
        let hold = self.handle().remote().hold();
        hold.filter(|hold| hold.needs.end.is_some())
    }

    /// Publishes the result and ends the hold, if that has lasted all along.
    pub(super) fn finish_cut(&self, cut: Option<CutHold>, state: SnapshotState) {
        let mut progress = self.leadership.progress.lock();
        let mut link = self.handle().remote().state.lock();
        let is_same = |hold: &mut CutHold| cut.is_some_and(|cut| cut.owner == hold.owner);
        let released = link.hold.take_if(is_same);
        if let Some(hold) = released {
            progress.snapshot = Some((hold.owner, state));
        }
        self.tiering.remove_released(self.handle(), released);
    }

    /// Keeps `manifest` for the snapshot, if the next one begins at `start`, after records that the hold needs.
    pub(super) fn keep_for_snapshot(&mut self, manifest: &Manifest, start: Offset) {
        let hold = self.handle().remote().hold();
        let hold = hold.filter(|hold| start > hold.needs.start);
        let owner = hold.map(|hold| hold.owner);
        self.held_manifest.take_if(|(id, _)| Some(*id) != owner);
        if let Some(owner) = owner.filter(|_| start > manifest.start) {
            self.held_manifest
                .get_or_insert_with(|| (owner, manifest.clone()));
        }
    }

    /// Lets local retention delete a tiered partition's records before `end`, which the snapshot will list.
    pub(super) fn release_uploaded(&self, end: Offset) {
        let mut link = self.handle().remote().state.lock();
        if link.settings.mode == RemoteMode::Tiered
            && let Some(CutHold { needs, .. }) = &mut link.hold
        {
            needs.local_start = needs.local_start.max(end.min(needs.stable_end));
        }
    }

    /// Works on the snapshot, after the stable records before the cut are uploaded. A frozen partition uploads nothing.
    pub(super) async fn save_snapshot(
        &mut self,
        cut: CutHold,
        is_frozen: bool,
    ) -> Result<Next, StepError> {
        let (stable_end, end) = (cut.needs.stable_end, cut.needs.end.ok_or(Deposed)?);
        let held = self.held_manifest.clone().filter(|it| it.0 == cut.owner);
        let is_held = held.is_some();
        let mut manifest = match held {
            Some((_, manifest)) => manifest,
            None => Manifest::clone(&*self.manifest()?),
        };
        let content = (!is_held).then_some((manifest.revision, (!is_frozen).then_some(end)));
        if let Some((saved, summary)) = self.last_snapshot
            && Some(saved) == content
            && cut.previous == Some(summary.id)
            && (self.bucket.snapshot(self.handle().id(), summary.id).await).is_ok()
        {
            self.finish_cut(Some(cut), SnapshotState::Written(summary));
            return Ok(Next::Later);
        }
        if cut.is_source_cut && manifest.end > end {
            manifest.truncate(stable_end.max(manifest.start).min(end));
            // Every transaction that is open at the cut begins in the records that follow.
            manifest.open_transactions.clear();
        }
        if manifest.segments.is_empty() && !is_held && !cut.is_source_cut {
            manifest.advance_start(self.handle().held_reader().log_start());
        }
        if manifest.end > end && !manifest.segments.is_empty() {
            return Ok(self.fail_cut(cut, "the bucket is ahead of its leader"));
        }
        let target = match is_frozen {
            true => manifest.end,
            false if is_held && manifest.end < stable_end => stable_end,
            false if self.must_await_transactions(manifest.end, end) => return Ok(Next::Later),
            false => end,
        };
        while manifest.end < target {
            let (log, from) = (self.handle().held_reader(), manifest.end);
            if from < log.log_start() {
                return Ok(self.fail_cut(cut, "its records were deleted during the cut"));
            }
            let uploads = self.upload_segments(&log, from..target, end, &Origin::Derived);
            let uploads = uploads.await?;
            manifest.unstable_from.get_or_insert(from);
            uploads.iter().for_each(|upload| manifest.append(upload));
            if uploads.is_empty() {
                break;
            } else if is_held {
                // A backlog can be large, and further deletions must not wait for all of it.
                self.release_uploaded(manifest.end);
                self.held_manifest = Some((cut.owner, manifest));
                return Ok(Next::Now);
            }
        }
        let writer = self.writer.as_ref().ok_or(Deposed)?;
        let summary = writer.save_snapshot(&manifest, cut.owner.at).await?;
        self.last_snapshot = content.map(|content| (content, summary));
        self.finish_cut(Some(cut), SnapshotState::Written(summary));
        Ok(Next::Later)
    }

    fn fail_cut(&self, cut: CutHold, cause: &str) -> Next {
        self.finish_cut(Some(cut), SnapshotState::Failed(cause.to_owned()));
        Next::Later
    }

    /// Returns whether the records between `uploaded_end` and the cut's `end` must not get objects of their own.
    fn must_await_transactions(&self, uploaded_end: Offset, end: Offset) -> bool {
        let log = self.handle().held_reader();
        let share = end.distance_from(uploaded_end.max(log.log_start())) as f64
            / log.log_end().distance_from(log.log_start()).max(1) as f64;
        self.generation.is_some() || share * log.bytes() as f64 > UNSTABLE_BYTES_MAX as f64
    }
}
