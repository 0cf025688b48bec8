//! Scrubbing, which re-reads sealed segments from the device to detect bit rot.
//!
//! Any read detects corruption, but a scrub finds it while the other replicas are still intact
//! (Bairavasundaram et al., FAST 2008: most latent errors are in data that is never read).
//!
//! A scrub steps through the batches by position without using an index. It checks the fields
//! outside the checksum (offset and epoch) against the neighbouring batches, and is as strict as a
//! reader: a batch is valid only if it is contiguous with its successor.
//!
//! There are no false alarms, because a sealed segment is never modified in place. Truncations,
//! swaps and deletions increment the generation before they modify a file, and each step checks it
//! before and after reading. A cursor is valid only while its segment id and the truncation count
//! are unchanged.

use bytes::Bytes;
use trimaran_records::{BASE_OFFSET_BYTES, BATCH_HEADER_BYTES, BatchHeader, RecordBatch};
use trimaran_types::limits::REPLICA_FETCH_BYTES_MAX;
use trimaran_types::{LeaderEpoch, Offset};

use super::{LogReader, ReadError, find_batch};
use crate::disk::{DiskFile, OpenMode};
use crate::log::shared::{ReadState, SegmentView};
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochCache;
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;
use crate::segment::scan::{check_epoch, check_order};
use crate::segment::successor::Successor;

/// A segment that is no longer appended to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SealedSegment {
    /// Its first offset.
    pub base: Offset,
    /// The segment size in bytes, excluding indexes.
    pub bytes: u64,
}

/// The position at which a scrub resumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubCursor {
    segment: SegmentId,
    base: Offset,
    truncations: u64,
    /// `None` at the segment's beginning.
    boundary: Option<BatchBoundary>,
    /// The latest epoch of the preceding batches.
    latest_epoch: Option<LeaderEpoch>,
}

/// A position between two batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BatchBoundary {
    position: u64,
    expected: Offset,
}

impl ScrubCursor {
    /// Returns the base offset of the cursor's segment.
    pub const fn base(&self) -> Offset {
        self.base
    }
}

/// The result of one scrub step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubProgress {
    /// The cursor for the next step, or `None` after the last sealed segment.
    pub next: Option<ScrubCursor>,
    /// The number of bytes verified.
    pub bytes: u64,
    /// Whether the step has verified the last byte of its segment.
    pub is_end_of_segment: bool,
}

/// The state that one step needs, taken under the lock.
struct StepPlan {
    generation: u64,
    log_start: Offset,
    view: SegmentView,
    /// Where the next segment begins.
    end: Offset,
    epochs: EpochCache,
    cursor: ScrubCursor,
}

impl StepPlan {
    /// Returns `None` if a change to the log has invalidated the cursor.
    fn new(state: &ReadState, cursor: ScrubCursor) -> Option<Self> {
        let at = state
            .segments
            .iter()
            .position(|view| view.id == cursor.segment)?;
        let next = state.segments.get(at + 1)?;
        (state.truncations == cursor.truncations && next.base > state.log_start).then_some(Self {
            generation: state.generation,
            log_start: state.log_start,
            view: state.segments[at],
            end: next.base,
            epochs: state.epochs.clone(),
            cursor,
        })
    }
}

impl LogReader {
    /// Returns the sealed segments that hold data at or after the log start offset, in order.
    pub fn sealed_segments(&self) -> Vec<SealedSegment> {
        let state = self.shared.read();
        sealed_views(&state)
            .map(|view| SealedSegment {
                base: view.base,
                bytes: view.bytes,
            })
            .collect()
    }

    /// Returns the total size of the sealed segments.
    pub fn sealed_bytes(&self) -> u64 {
        let state = self.shared.read();
        sealed_views(&state).map(|view| view.bytes).sum()
    }

    /// Returns a cursor at the start of the sealed segment that contains or follows `from`, or
    /// `None` if there is none.
    pub fn scrub_cursor(&self, from: Offset) -> Option<ScrubCursor> {
        let state = self.shared.read();
        let last = sealed_views(&state)
            .take_while(|view| view.base <= from)
            .last()
            .copied();
        // The last sealed segment ends at the active segment's base offset.
        let active = state.segments.last()?.base;
        let view = last.or_else(|| sealed_views(&state).next().copied())?;
        (from < active).then_some(ScrubCursor {
            segment: view.id,
            base: view.base,
            truncations: state.truncations,
            boundary: None,
            latest_epoch: None,
        })
    }

    /// Verifies about `bytes_max` bytes, and at least one batch, of a sealed segment from `cursor`.
    /// A step never crosses a segment boundary, and skips data below the log start offset.
    ///
    /// The segment is dropped from the page cache (best effort) before its first step, so that
    /// reads reach the device, and after its last, to free memory.
    ///
    /// # Errors
    /// Returns [`ReadError::Corrupt`] for a corrupt batch and [`ReadError::Io`] for a failed read.
    /// A concurrent truncation, compaction or deletion is not an error: the step verifies nothing
    /// and returns a new cursor. This holds only while the log's owner is alive; afterwards another
    /// log may use the same path, which the caller must detect.
    pub fn scrub(&self, cursor: ScrubCursor, bytes_max: usize) -> Result<ScrubProgress, ReadError> {
        let no_progress = |next| ScrubProgress {
            next,
            bytes: 0,
            is_end_of_segment: false,
        };
        let plan = StepPlan::new(&self.shared.read(), cursor);
        if self.shared.is_retired() {
            return Ok(no_progress(None));
        }
        let Some(plan) = plan else {
            return Ok(no_progress(self.scrub_cursor(cursor.base)));
        };
        let step = self.verify(&plan, bytes_max.clamp(1, REPLICA_FETCH_BYTES_MAX));
        if self.shared.read().generation != plan.generation {
            return Ok(no_progress(Some(cursor)));
        }
        let (boundary, latest_epoch, bytes) = step?;
        let is_end_of_segment = boundary.position >= plan.view.bytes;
        let next = if is_end_of_segment {
            self.scrub_cursor(plan.end).map(|next| ScrubCursor {
                latest_epoch: latest_epoch.filter(|_| next.truncations == cursor.truncations),
                ..next
            })
        } else {
            Some(ScrubCursor {
                boundary: Some(boundary),
                latest_epoch,
                ..cursor
            })
        };
        Ok(ScrubProgress {
            next,
            bytes,
            is_end_of_segment,
        })
    }

    /// Returns the boundary after the verified batches, the latest epoch there, and the number of
    /// bytes verified.
    fn verify(
        &self,
        plan: &StepPlan,
        bytes_max: usize,
    ) -> Result<(BatchBoundary, Option<LeaderEpoch>, u64), ReadError> {
        let mode = OpenMode::Existing;
        let file = self.shared.file(&plan.view, SegmentFile::Log, mode);
        let file = file.map_err(|source| self.shared.io_error(plan.view.base, source))?;
        let mut at = match plan.cursor.boundary {
            Some(boundary) => boundary,
            None => {
                file.drop_page_cache();
                self.shared.forget_verified();
                self.first_live_batch(plan)?
            }
        };
        let corrupt = |at: BatchBoundary, cause| {
            self.shared
                .corruption_error(plan.view.base, at.position, at.expected, cause)
        };
        let mut latest_epoch = plan.cursor.latest_epoch;
        let bytes = self.read_batches_at(plan, file.as_ref(), at, bytes_max)?;
        let (start_position, mut valid_bytes) = (at.position, 0);
        while at.position < plan.view.bytes && (valid_bytes < bytes.len() || valid_bytes == 0) {
            match self.verify_batch(plan, &bytes[valid_bytes..], at, latest_epoch) {
                Ok((header, epoch)) => {
                    valid_bytes += header.total_bytes();
                    at.position += header.total_bytes() as u64;
                    at.expected = header.next_offset();
                    latest_epoch = Some(epoch);
                }
                // The batch is cut off by the read, or corrupt. The next step starts here and
                // reports any error.
                Err(_) if valid_bytes > 0 => break,
                Err(cause) => return Err(corrupt(at, cause)),
            }
        }
        if at.position >= plan.view.bytes {
            if at.expected != plan.end {
                let (expected, found) = (at.expected, plan.end);
                let cause = Damage::SegmentNotContiguous { expected, found };
                return Err(corrupt(at, cause));
            }
            file.drop_page_cache();
            self.shared.forget_verified();
        }
        Ok((at, latest_epoch, at.position - start_position))
    }

    /// Verifies the checksum, offset and epoch of the batch at the start of `bytes`.
    fn verify_batch(
        &self,
        plan: &StepPlan,
        bytes: &[u8],
        at: BatchBoundary,
        latest_epoch: Option<LeaderEpoch>,
    ) -> Result<(BatchHeader, LeaderEpoch), Damage> {
        let gaps_allowed = self.shared.gaps_allowed();
        let header = RecordBatch::verify_first(bytes)?;
        let checked = check_order(header, at.expected, latest_epoch, gaps_allowed)?;
        check_epoch(&header, &plan.epochs)?;
        let (end, total) = (header.next_offset(), header.total_bytes());
        if end > plan.end {
            let (expected, found) = (end, plan.end);
            return Err(Damage::SegmentNotContiguous { expected, found });
        }
        let successor = if at.position + total as u64 >= plan.view.bytes {
            Successor::End(plan.end)
        } else {
            Successor::from_bytes(bytes.get(total..).unwrap_or_default())
        };
        successor.check_contiguous(end, gaps_allowed)?;
        Ok(checked)
    }

    /// Returns the boundary before the segment's first batch that is not below the log start
    /// offset.
    fn first_live_batch(&self, plan: &StepPlan) -> Result<BatchBoundary, ReadError> {
        let (mut position, mut expected) = (0, plan.view.base);
        if plan.log_start > plan.view.base
            && let Some(found) = find_batch(&self.shared, plan.log_start)?
            && found.segment.id == plan.view.id
        {
            (position, expected) = (
                found.positioned.position,
                found.positioned.header.base_offset,
            );
        }
        Ok(BatchBoundary { position, expected })
    }

    /// Reads the segment from `at`: at least one complete batch if there is one, plus the first
    /// bytes of its successor.
    fn read_batches_at(
        &self,
        plan: &StepPlan,
        file: &dyn DiskFile,
        at: BatchBoundary,
        bytes_max: usize,
    ) -> Result<Bytes, ReadError> {
        let remaining = usize::try_from(plan.view.bytes - at.position).unwrap_or(usize::MAX);
        let with_next = |bytes: usize| bytes.saturating_add(BASE_OFFSET_BYTES).min(remaining);
        let mut bytes = Vec::new();
        let mut read = |read_bytes: usize| {
            bytes.clear();
            let read = file.read_at(at.position, read_bytes, &mut bytes);
            read.map_err(|source| self.shared.io_error(plan.view.base, source))?;
            // A parsed header's length is bounded by the maximum batch size.
            let first = BatchHeader::parse(&bytes).ok().map(|it| it.total_bytes());
            Ok(first.filter(|first| with_next(*first) > bytes.len() && *first <= remaining))
        };
        if let Some(first) = read(with_next(bytes_max.max(BATCH_HEADER_BYTES)))? {
            read(with_next(first))?;
        }
        Ok(Bytes::from(bytes))
    }
}

fn sealed_views(state: &ReadState) -> impl Iterator<Item = &SegmentView> {
    let log_start = state.log_start;
    state
        .segments
        .windows(2)
        .filter(move |pair| pair[1].base > log_start)
        .map(|pair| &pair[0])
}
