//! [`Run`]: batches that are written to one segment with one call. This module plans, writes and publishes runs.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use trimaran_records::BatchHeader;
use trimaran_types::{Offset, Timestamp};

use crate::disk::{DiskFile, OpenMode, ignore_not_found, is_exhausted, is_full};
use crate::log::shared::SegmentView;
use crate::log::write::age::{AgeLimit, SegmentStartTime};
use crate::log::write::append::AppendError;
use crate::log::write::preallocated::Preallocated;
use crate::log::{ActiveSegment, Log};
use crate::segment::index::{IndexEntry, Indexer, OffsetEntry, TimeEntry};
use crate::segment::names::SegmentFile;
use crate::segment::producers::ProducerBatch;

/// Batches for one segment, in order.
#[derive(Debug)]
pub(crate) struct Run {
    /// Whether the run starts a new segment.
    pub rolls: bool,
    /// The log end offset before the run. A new segment uses this as its base offset, rather than
    /// its first batch's, so that segments stay contiguous even when a follower replicates gaps.
    pub base: Offset,
    pub headers: Vec<BatchHeader>,
    pub bytes: Bytes,
    /// The unused capacity that stays allocated as long as `bytes` does.
    pub spare_bytes: usize,
    /// The producer metadata of the batches.
    pub producers: Vec<ProducerBatch>,
}

/// The memory that a cache needs for a run besides its bytes: a slot in a queue that may be half
/// empty, the reference count, and the allocator's rounding of a small buffer.
const RUN_OVERHEAD_BYTES: usize = 192;

impl Run {
    /// Returns the memory that a cache or a buffer holds while it keeps the run's bytes.
    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.spare_bytes + RUN_OVERHEAD_BYTES
    }
}

/// Decides for each batch whether it starts a new run or segment.
pub(crate) struct RunPlanner {
    started: bool,
    rolls: bool,
    base: Offset,
    bytes: u64,
    segment_bytes: u64,
    entries_left: usize,
    entries_max: usize,
    now: Timestamp,
    /// `None` while the segment is empty.
    start_time: Option<SegmentStartTime>,
    age_limit: AgeLimit,
}

impl RunPlanner {
    pub(crate) fn new(log: &mut Log, now: Timestamp) -> Self {
        let start_time = log.active_start_time(now);
        let index_bytes = log.config.index_bytes_max as usize;
        let state = log.shared.read();
        let free_entries = |used: usize, entry: usize| index_bytes.saturating_sub(used) / entry;
        let entries_left = free_entries(state.offsets.bytes(), OffsetEntry::BYTES)
            .min(free_entries(state.times.bytes(), TimeEntry::BYTES));
        Self {
            started: false,
            rolls: false,
            base: log.active.base,
            bytes: log.active.bytes,
            segment_bytes: log.config.segment_bytes,
            entries_left,
            entries_max: index_bytes / TimeEntry::BYTES,
            now,
            start_time,
            age_limit: log.age_limit(),
        }
    }

    /// Returns whether the batch starts a new run, as the first one always does. `end` is the log
    /// end offset before it.
    pub(crate) fn starts_run(&mut self, header: &BatchHeader, end: Offset) -> bool {
        let total = header.total_bytes() as u64;
        let relative_last = header.last_offset().distance_from(self.base);
        self.rolls = self.bytes > 0
            && (self.bytes + total > self.segment_bytes
                || self.is_too_old_for(header)
                // Reserve one entry for the segment's final timestamp.
                || self.entries_left <= 1
                || relative_last > i64::from(i32::MAX));
        if self.rolls {
            self.base = end;
            self.bytes = 0;
            self.entries_left = self.entries_max;
            self.start_time = None;
        }
        self.bytes += total;
        self.entries_left = self.entries_left.saturating_sub(1);
        self.start_time = self
            .start_time
            .or(Some(SegmentStartTime::new(header, self.now)));
        let starts = self.rolls || !self.started;
        self.started = true;
        starts
    }

    fn is_too_old_for(&self, next: &BatchHeader) -> bool {
        self.start_time.is_some_and(|start_time| {
            start_time.age_ms(next, self.now) > self.age_limit.limit_ms(self.base)
        })
    }

    /// Returns whether the most recent batch starts a new segment.
    pub(crate) const fn last_rolls(&self) -> bool {
        self.rolls
    }
}

/// A run that has been written but not yet published.
struct WrittenRun {
    run: Run,
    file: Arc<dyn DiskFile>,
}

impl Log {
    /// Writes and then publishes all runs, and returns their total size. `cache_tail` adds them to
    /// the tail cache.
    pub(crate) fn write_runs(
        &mut self,
        runs: Vec<Run>,
        now: Timestamp,
        cache_tail: bool,
    ) -> Result<u64, AppendError> {
        let bytes: usize = runs.iter().map(|run| run.bytes.len()).sum();
        let (written, preallocated) = self.write_files(runs, bytes)?;
        for WrittenRun { run, file } in written {
            if run.rolls {
                self.roll_to(run.base);
            }
            self.active.file = Some(file);
            self.publish(run, now, cache_tail);
        }
        if let Some(preallocated) = preallocated {
            self.active.preallocated = preallocated;
        }
        if bytes > 0 {
            self.flush.record_write(bytes as u64);
            self.context().tails.enforce();
        }
        Ok(bytes as u64)
    }

    /// Writes all runs and any new preallocated space. On an error, the files are rolled back.
    fn write_files(
        &mut self,
        runs: Vec<Run>,
        bytes: usize,
    ) -> Result<(Vec<WrittenRun>, Option<Preallocated>), AppendError> {
        let mut written: Vec<WrittenRun> = Vec::with_capacity(runs.len());
        // The segment files that this append creates.
        let mut created = Vec::new();
        let mut end = self.active.bytes;
        for run in runs {
            match self.write_run(&run, end, &mut created) {
                Ok(file) => {
                    end = run.bytes.len() as u64 + if run.rolls { 0 } else { end };
                    written.push(WrittenRun { run, file });
                }
                Err(error) => return Err(self.roll_back(&created, &error, bytes)),
            }
        }
        self.flush_sizes.appended(bytes as u64);
        let is_preallocation_exhausted =
            !created.is_empty() || end >= self.active.bytes + self.active.preallocated.bytes();
        let preallocated = match written.last() {
            Some(last) if is_preallocation_exhausted => {
                self.new_preallocated(last.file.as_ref(), end)
            }
            _ => Ok(None),
        };
        match preallocated {
            Ok(preallocated) => Ok((written, preallocated)),
            Err(error) => Err(self.roll_back(&created, &error, bytes)),
        }
    }

    /// Writes a run. `end` is the size of the previous run's segment, or of the active one.
    fn write_run(
        &mut self,
        run: &Run,
        end: u64,
        created: &mut Vec<PathBuf>,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let (file, position) = if run.rolls {
            if created.is_empty() {
                self.pin_indexes()?;
                self.ensure_dir_handle()?;
                // Truncate before creating the next segment, because a sealed segment has no
                // preallocated space.
                self.truncate_preallocated_after(end)?;
            }
            let path = self.shared.path(SegmentFile::Log, run.base);
            created.push(path.clone());
            (self.context().open(&path, OpenMode::Empty)?, 0)
        } else {
            (self.active_file()?, end)
        };
        file.write_all_at(position, &run.bytes)?;
        Ok(file)
    }

    /// Rolls back a failed append. Any error other than an exhausted resource fails the directory.
    fn roll_back(&mut self, created: &[PathBuf], error: &io::Error, bytes: usize) -> AppendError {
        let dir = self.dir().to_owned();
        self.active.indexes.clear();
        if !is_exhausted(error) {
            return self.context().health.fail("append to", &dir, error).into();
        }
        let disk = Arc::clone(&self.context().disk);
        let mut paths = created.iter().rev();
        let removed = paths.try_for_each(|path| ignore_not_found(disk.remove_file(path)).map(drop));
        let bytes_before = self.active.bytes;
        // Sync the truncation and the removals, so that a power failure cannot restore the data of
        // an append that was reported as failed.
        let truncated = match &self.active.file {
            Some(file) => file.truncate(bytes_before).and_then(|()| file.sync_data()),
            None => Ok(()),
        };
        self.active.preallocated.release_all();
        let removed = removed.and_then(|()| match &self.flush.open_dir_handle {
            Some(dir_handle) if !created.is_empty() => dir_handle.sync(),
            _ => Ok(()),
        });
        match removed.and(truncated) {
            Ok(()) => AppendError::NoSpace {
                dir,
                bytes,
                disk_is_full: is_full(error),
                cause: error.to_string(),
            },
            Err(error) => self
                .context()
                .health
                .fail("roll back an append to", &dir, &error)
                .into(),
        }
    }

    /// Publishes a written run to readers.
    fn publish(&mut self, run: Run, now: Timestamp, cache_tail: bool) {
        let (interval_bytes, memory_bytes) = (self.config.index_interval_bytes, run.memory_bytes());
        let (mut offsets, mut times) = (Vec::new(), Vec::new());
        for header in &run.headers {
            if let Some(epoch) = header.leader_epoch {
                // Both append paths have already rejected older epochs.
                let _ = self.epochs.assign(epoch, header.base_offset);
            }
            let position = self.active.bytes;
            self.active.indexer.on_batch(
                header,
                position,
                interval_bytes,
                &mut offsets,
                &mut times,
            );
            self.active.bytes += header.total_bytes() as u64;
            self.log_end = header.next_offset();
        }
        self.active.preallocated.consume(run.bytes.len() as u64);
        let position = self.active.bytes - run.bytes.len() as u64;
        if let Some(unsynced) = &mut self.unsynced {
            if self.config.flush_messages <= 1 && unsynced.journal().is_contended() {
                unsynced.appended(position, self.log_end, &run, !cache_tail);
            } else {
                // The next flush will sync the segment file instead of using the journal, because it
                // covers many appends or because few logs are flushing.
                unsynced.discard(self.log_end);
            }
        }
        let aborted: Vec<_> = run
            .producers
            .iter()
            .filter_map(|batch| self.producers.apply(batch, Some(now)))
            .collect();
        let start_time = run
            .headers
            .first()
            .map(|first| SegmentStartTime::new(first, now));
        self.active.start_time = self.active.start_time.or(start_time);
        self.active.last_append = Some(now);
        if run.headers.iter().any(|it| it.attributes.is_control()) {
            self.require_txn_checksums();
        }
        self.shared.touch();
        let mut state = self.shared.write();
        state.offsets.pending.extend(offsets);
        state.times.pending.extend(times);
        state.aborted.pending.extend(aborted);
        let bytes = self.active.bytes;
        if let Some(segment) = state.segments.last_mut() {
            segment.bytes = bytes;
        }
        state.log_end = self.log_end;
        state.epochs = self.epochs.clone();
        let (base, end, bytes_max) = (
            run.headers[0].base_offset,
            self.log_end,
            self.config.tail_bytes_max,
        );
        self.shared.with_tail(&mut state, |tail| {
            if cache_tail {
                tail.push(base..end, run.bytes, memory_bytes, bytes_max);
            } else {
                // A follower's bytes would pin the leader's whole fetch response in memory.
                tail.clear();
            }
        });
        drop(state);
        self.spill_if_needed();
    }

    /// Makes the segment at `base`, whose file already exists, the active segment.
    pub(crate) fn roll_to(&mut self, base: Offset) {
        self.seal_active(base);
        self.discard_journal_buffer(base);
        let id = self.context().files.next_id();
        let segment = SegmentView { id, base, bytes: 0 };
        self.active = ActiveSegment::new(segment, Indexer::new(base, None), self.context());
        let mut state = self.shared.write();
        state.offsets = crate::segment::index::IndexTail::default();
        state.times = crate::segment::index::IndexTail::default();
        state.aborted = crate::segment::aborted::TxnIndexTail::default();
        state.segments.push(segment);
        drop(state);
        self.flush.record_dir_change();
    }
}
