//! Uploads the records below the last stable offset.
//!
//! A segment object is built from verified reads of the log, so it does not depend on how this replica
//! has divided its files. An upload is due when a local segment is complete, by the timer, or for a checkpoint.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use trimaran_commit_log::{LogReader, ReadError};
use trimaran_metadata::settings::{MaintenanceSettings, RemoteMode, is_compacted};
use trimaran_recovery::upload::{LocalExtent, Outcome, Upload};
use trimaran_remote_log::segment::{
    CHUNK_BYTES, Origin, SEGMENT_BYTES, SegmentBuilder, SegmentUpload,
};
use trimaran_remote_log::{Manifest, ManifestKind};
use trimaran_types::replica::Isolation;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::leader::{LeaderTask, Next, StepError};
use crate::partition::{Deposed, LocalReplicaStatus, RemoteSettings, to_ranges};
use crate::replicas::leads_in;

/// The most segments of a partition that are uploaded at once, and recorded with one write.
const ROUND_SEGMENTS: usize = 4;

/// A copy is uploaded again once it is this many times as large as the compacted log.
const COPY_GROWTH_MAX: u64 = 2;

/// A smaller copy is not worth a new generation.
const COPY_BYTES_MIN: u64 = 1 << 20;

/// How long a copy may keep erased records, unless `max.compaction.lag.ms` is shorter.
const COPY_AGE_MS_MAX: u64 = 24 * 3_600_000;

/// A segment in memory, and its share of the broker's limit.
type Built = (SegmentUpload, Option<OwnedSemaphorePermit>);

/// Returns the offset below which records are committed, and their transactions have ended.
pub(super) fn stable_end(status: &LocalReplicaStatus) -> Offset {
    status.end_for(Isolation::ReadCommitted)
}

impl LeaderTask {
    /// Notes since when stable records have been waiting for their upload.
    pub(super) fn observe_lag(&self, settings: RemoteSettings) {
        let status = self.handle().status();
        let manifest = self.handle().remote().state.lock().manifest.clone();
        let uploaded_end = manifest.map_or(status.local_start, |it| it.end.max(status.local_start));
        let uploads = settings.mode != RemoteMode::Local && !settings.is_frozen;
        let since = &mut self.leadership.progress.lock().pending_since;
        let is_pending = uploads && stable_end(&status) > uploaded_end;
        *since = is_pending.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Uploads a few segments, if any are due, and records them in the manifest.
    pub(super) async fn upload(&mut self, settings: RemoteSettings) -> Result<Next, StepError> {
        let (started, now, current) = (Instant::now(), self.clock().now(), self.manifest()?);
        let stable = stable_end(&self.handle().status());
        let cut = self.live_cut();
        let cut_end = cut
            .filter(|cut| !cut.is_source_cut)
            .and_then(|cut| Some((cut.needs.end?, cut.owner.at)));
        let (stable, complete_at) = cut_end
            .filter(|(end, _)| *end < stable)
            .unwrap_or((stable, now));
        let is_due = cut.is_some() || self.is_timer_due(&current, now);
        if current.kind == ManifestKind::Copy && self.is_outdated_copy(&current, now) {
            self.begin_generation();
        }
        let reader = self.upload_reader(current.kind);
        let is_generation = self.generation.is_some();
        let target = self.generation.as_ref().unwrap_or(&current);
        let (local_start, segments) = (reader.log_start(), reader.segment_sizes());
        let from = target.end.max(local_start);
        let mut bases = segments.iter().map(|(base, _)| *base);
        let sealed_end = bases.clone().rfind(|base| *base <= stable);
        let until = match is_due || is_generation {
            true => stable,
            false => sealed_end.unwrap_or(from),
        };
        if until <= from && !is_generation {
            return Ok(Next::Later);
        }
        let log = LocalExtent {
            start: local_start,
            segment_base: bases.rfind(|base| *base <= from).unwrap_or(from),
            purged_end: reader.purged_end(),
        };
        let (plan, mut next) = (Upload::plan(target.uploaded(), log), target.clone());
        // A copy drops the records that a hold has kept, but no longer does.
        if next.kind == ManifestKind::Copy && next.end < local_start {
            next.advance_start(local_start);
        }
        let origin = Origin::Log(self.bucket.cluster().clone());
        let uploads = self
            .upload_segments(&reader, plan.base..until, stable, &origin)
            .await?;
        let purged = reader.purged_end();
        match (next.kind, plan.outcome(purged)) {
            (ManifestKind::Tiered, _) | (_, Outcome::Append) => {}
            (_, Outcome::Discard) => return Ok(Next::Now),
            (_, Outcome::NewGeneration) => {
                self.generation = Some(self.empty_manifest(ManifestKind::Copy));
                return Ok(Next::Later);
            }
        }
        // Without a hold, a record from `until` on may have superseded a tombstone before the read.
        let is_held = cut
            .zip(self.live_cut())
            .is_some_and(|(old, new)| old.owner == new.owner);
        let read = segments
            .iter()
            .filter(|(base, _)| (log.segment_base..until).contains(base));
        let may_lack_tombstones = next.kind == ManifestKind::Copy && !is_held && !is_generation;
        if may_lack_tombstones && has_shrunk(read, &reader) {
            return Ok(Next::Now);
        }
        if uploads.is_empty() && !is_generation {
            return Ok(Next::Later);
        }
        uploads.iter().for_each(|upload| next.append(upload));
        next.purged_end = purged;
        let has_more = uploads.len() == ROUND_SEGMENTS && next.end < until;
        if is_generation && has_more {
            self.generation = Some(next);
            return Ok(Next::Now);
        }
        if !has_more && until == stable {
            next.complete_at = Some(complete_at);
        }
        self.generation = None;
        self.commit(next).await?;
        if !has_more {
            self.leadership.progress.lock().pending_since = Some(started);
            self.observe_lag(settings);
        }
        Ok(if has_more { Next::Now } else { Next::Later })
    }

    /// Returns whether a copy is too large, or has kept records for too long that compaction has erased.
    fn is_outdated_copy(&self, copy: &Manifest, now: Timestamp) -> bool {
        let log = self.handle().reader();
        let has_erased_records = copy.bytes() > log.bytes()
            || copy.first_purged_end.unwrap_or(Offset::ZERO) < log.purged_end();
        let Some(first) = copy.segments.first().filter(|_| has_erased_records) else {
            return false;
        };
        let context = self.tiering.replicas.context();
        let image = context.current_image();
        let topic = &self.handle().topic().topic;
        let lag =
            image.effective_config_on_broker(context.broker_id, topic, "max.compaction.lag.ms");
        let lag_ms = lag.and_then(|text| text.parse().ok()).unwrap_or(u64::MAX);
        // Checkpoints keep the earlier generations, so frequent ones would multiply the bucket's size.
        let age_ms_min = MaintenanceSettings::from_image(&image).backup_retention_ms / 2;
        let age_max = Duration::from_millis(lag_ms.min(COPY_AGE_MS_MAX).max(age_ms_min))
            .max(self.tiering.config.upload_interval);
        let is_old = Duration::from_millis(now.0.abs_diff(first.uploaded_at.0)) >= age_max;
        let is_bloated = copy.bytes() > (log.bytes() * COPY_GROWTH_MAX).max(COPY_BYTES_MIN);
        is_compacted(&image, topic) && (is_old || is_bloated)
    }

    /// The timer runs from the last complete upload of any leader, so that elections cannot postpone it.
    fn is_timer_due(&self, manifest: &Manifest, now: Timestamp) -> bool {
        let interval = self.tiering.config.upload_interval.as_millis();
        let elapsed = |at: Timestamp| u128::try_from(now.0.saturating_sub(at.0)).ok();
        let elapsed = manifest.complete_at.and_then(elapsed);
        elapsed.is_none_or(|elapsed| elapsed >= interval)
    }

    /// Builds the first segments of `offsets` in order, and uploads them concurrently.
    pub(super) async fn upload_segments(
        &self,
        log: &LogReader,
        offsets: Range<Offset>,
        stable: Offset,
        origin: &Origin,
    ) -> Result<Vec<SegmentUpload>, StepError> {
        let until = offsets.end;
        let build = move |base| self.build_next(log, base..until, stable, origin).boxed();
        let built = stream::try_unfold(offsets.start, build).take(ROUND_SEGMENTS);
        let uploads = built.map_ok(|built| self.upload_one(built).boxed());
        uploads
            .try_buffered(ROUND_SEGMENTS)
            .try_collect()
            .boxed()
            .await
    }

    /// Builds the first segment of `offsets` once there is memory for it, and returns it with its end.
    async fn build_next(
        &self,
        log: &LogReader,
        offsets: Range<Offset>,
        stable: Offset,
        origin: &Origin,
    ) -> Result<Option<(Built, Offset)>, StepError> {
        if offsets.is_empty() {
            return Ok(None);
        }
        let memory = Arc::clone(&self.tiering.uploads).acquire_owned().await.ok();
        let (reader, epoch) = (log.clone(), self.leadership.epoch);
        let (origin, now) = (origin.clone(), self.clock().now());
        let build = move || build_segment(&reader, offsets, stable, epoch, origin, now);
        let built = trimaran_runtime::spawn_blocking(build).await;
        let built = built.map_err(|error| StepError::Other(error.to_string()))?;
        // A role change is published before any truncation.
        if !leads_in(self.handle(), epoch) {
            return Err(Deposed.into());
        }
        match built {
            Ok(upload) => Ok(upload.map(|upload| {
                let end = upload.segment.end;
                ((upload, memory), end)
            })),
            Err(error) => Err(self.read_failed(error, stable).await),
        }
    }

    async fn upload_one(&self, (mut upload, _memory): Built) -> Result<SegmentUpload, StepError> {
        self.tiering.copy_rate.acquire(upload.segment.bytes).await;
        let result = self.bucket.upload(self.handle().id(), &mut upload).await;
        result.map_err(|error| StepError::Other(format!("an upload failed: {error}")))?;
        let uploaded = &self.tiering.uploaded_bytes;
        uploaded.fetch_add(upload.segment.bytes, Ordering::Relaxed);
        Ok(upload)
    }

    /// Reports a damaged log, so that an intact replica takes over.
    async fn read_failed(&self, error: ReadError, before: Offset) -> StepError {
        if let ReadError::Corrupt { offset, .. } = error {
            let replicas = &self.tiering.replicas;
            replicas
                .verify_corruption(self.handle(), offset, before)
                .await;
        }
        StepError::Other(format!("cannot read the local log: {error}"))
    }
}

/// Reads one segment from the start of `offsets`. It ends with the local segment, so that the local one
/// can be deleted, and never beyond `stable`. Blocks.
fn build_segment(
    log: &LogReader,
    offsets: Range<Offset>,
    stable: Offset,
    epoch: LeaderEpoch,
    origin: Origin,
    now: Timestamp,
) -> Result<Option<SegmentUpload>, ReadError> {
    let mut bases = log.segment_sizes().into_iter().map(|(base, _)| base);
    let boundary = bases.find(|base| *base > offsets.start);
    let until = boundary.map_or(offsets.end, |it| it.min(offsets.end));
    let mut builder = SegmentBuilder::new(offsets.start, origin);
    while builder.end() < until && builder.bytes() < SEGMENT_BYTES {
        let mut bytes = log.read(builder.end(), until, CHUNK_BYTES)?;
        if bytes.is_empty() && builder.bytes() == 0 {
            // Compaction has left nothing of this local segment.
            bytes = log.read(builder.end(), stable, CHUNK_BYTES)?;
        }
        if bytes.is_empty() {
            break;
        }
        builder.push(bytes);
    }
    let aborted = to_ranges(log.aborted_transactions(offsets.start, builder.end())?);
    // The list is incomplete if retention has deleted the records meanwhile. This read then fails.
    log.read(offsets.start, offsets.start, 0)?;
    Ok((builder.bytes() > 0).then(|| builder.finish(aborted, epoch, now)))
}

/// Returns whether compaction has rewritten any of these segments, each given by its base offset and its earlier size.
fn has_shrunk<'a>(mut earlier: impl Iterator<Item = &'a (Offset, u64)>, log: &LogReader) -> bool {
    let current: std::collections::BTreeMap<Offset, u64> =
        log.segment_sizes().into_iter().collect();
    let start = current.keys().next().copied();
    earlier.any(|(base, bytes)| Some(*base) >= start && current.get(base) < Some(bytes))
}
