//! Uploads the records below the last stable offset.
//!
//! A segment object is built from verified reads of the log, so it does not depend on how this replica
//! has divided its files. An upload is due when a local segment is complete, or by the timer.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use trimaran_commit_log::{LogReader, ReadError};
use trimaran_metadata::settings::RemoteMode;
use trimaran_remote_log::segment::{CHUNK_BYTES, SEGMENT_BYTES, SegmentBuilder, SegmentUpload};
use trimaran_remote_log::{Manifest, ManifestKind};
use trimaran_types::replica::Isolation;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::leader::{LeaderTask, Next, StepError};
use crate::partition::{Clock, Deposed, LocalReplicaStatus, RemoteSettings, to_ranges};
use crate::replicas::leads_in;

/// The most segments of a partition that are uploaded at once, and recorded with one write.
const ROUND_SEGMENTS: usize = 4;

/// A copy is uploaded again once it is this many times as large as the compacted log.
const COPY_GROWTH_MAX: u64 = 2;

/// A smaller copy is not worth a new generation.
const COPY_BYTES_MIN: u64 = 1 << 20;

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
        let (started, now, current) = (Instant::now(), Clock::wall(), self.manifest()?);
        let (reader, stable) = (
            self.handle().reader().clone(),
            stable_end(&self.handle().status()),
        );
        let is_bloated = current.bytes() > (reader.bytes() * COPY_GROWTH_MAX).max(COPY_BYTES_MIN);
        let is_timer_due = self.is_timer_due(&current, now);
        if current.kind == ManifestKind::Copy && is_bloated && self.generation.is_none() {
            self.generation = Some(self.empty_manifest(ManifestKind::Copy));
        }
        let is_generation = self.generation.is_some();
        let target = self.generation.as_ref().unwrap_or(&current);
        let (local_start, segments) = (reader.log_start(), reader.segment_sizes());
        let from = target.end.max(local_start);
        let mut bases = segments.iter().map(|(base, _)| *base);
        let sealed_end = bases.clone().rfind(|base| *base <= stable);
        let until = match is_timer_due || is_generation {
            true => stable,
            false => sealed_end.unwrap_or(from),
        };
        if until <= from && !is_generation {
            return Ok(Next::Later);
        }
        let local_base = bases.rfind(|base| *base <= from).unwrap_or(from);
        let (base, mut next) = (target.next_base(local_start, local_base), target.clone());
        let (purged_before, purged_now) = (next.purged_end, reader.purged_end());
        let uploads = self.upload_segments(base..until, stable).await?;
        // The cleaner may have removed a tombstone for a record that the copy has, before its upload.
        let purged = reader.purged_end();
        let has_missed_purge = purged > from && (purged != purged_now || purged != purged_before);
        if next.kind == ManifestKind::Copy && has_missed_purge {
            self.generation = Some(self.empty_manifest(ManifestKind::Copy));
            return Ok(Next::Later);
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
            next.complete_at = Some(now);
        }
        self.generation = None;
        self.commit(next).await?;
        if !has_more {
            self.leadership.progress.lock().pending_since = Some(started);
            self.observe_lag(settings);
        }
        Ok(if has_more { Next::Now } else { Next::Later })
    }

    /// The timer runs from the last complete upload of any leader, so that elections cannot postpone it.
    fn is_timer_due(&self, manifest: &Manifest, now: Timestamp) -> bool {
        let interval = self.tiering.config.upload_interval.as_millis();
        let elapsed = |at: Timestamp| u128::try_from(now.0.saturating_sub(at.0)).ok();
        let elapsed = manifest.complete_at.and_then(elapsed);
        elapsed.is_none_or(|elapsed| elapsed >= interval)
    }

    /// Builds the first segments of `offsets` in order, and uploads them concurrently.
    async fn upload_segments(
        &self,
        offsets: Range<Offset>,
        stable: Offset,
    ) -> Result<Vec<SegmentUpload>, StepError> {
        let until = offsets.end;
        let build = move |base| self.build_next(base..until, stable).boxed();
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
        offsets: Range<Offset>,
        stable: Offset,
    ) -> Result<Option<(Built, Offset)>, StepError> {
        if offsets.is_empty() {
            return Ok(None);
        }
        let memory = Arc::clone(&self.tiering.uploads).acquire_owned().await.ok();
        let (reader, epoch) = (self.handle().reader().clone(), self.leadership.epoch);
        let build = move || build_segment(&reader, offsets, stable, epoch);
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
        // No manifest lists the object yet, so even a corrupt one is only a failed attempt.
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
) -> Result<Option<SegmentUpload>, ReadError> {
    let mut bases = log.segment_sizes().into_iter().map(|(base, _)| base);
    let boundary = bases.find(|base| *base > offsets.start);
    let until = boundary.map_or(offsets.end, |it| it.min(offsets.end));
    let mut builder = SegmentBuilder::new(offsets.start);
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
    Ok((builder.bytes() > 0).then(|| builder.finish(aborted, epoch, Clock::wall())))
}
