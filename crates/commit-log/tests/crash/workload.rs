//! [`Workload`]: performs every kind of owner operation on several logs, in a seeded random order, and records what the logs must contain after each one.
//!
//! Like a real owner, it continues after errors: a rejected operation must have changed nothing,
//! and a failed directory must receive no further writes.

use std::sync::Arc;

use trimaran_commit_log::{
    AppendError, FlushRequest, FlushToken, Flusher, Log, LogDir, RetireReason, TruncateError,
};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_sim_disk::{Seeded, SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{
    Branch, ExpectationHistory, LogExpectation, Record, open_dir_with, open_log, partition,
    read_all,
};

pub(crate) const LOGS: usize = 3;
const RESERVE_BYTES: u64 = 8_192;
const NOW: Timestamp = Timestamp(1_700_000_000_000);

struct LogState {
    log: Log,
    branch: Branch,
    /// The base offset of each batch, used to choose truncation points.
    batches: Vec<i64>,
    /// A flush that has been started but not yet executed.
    pending_flush: Option<FlushRequest>,
}

pub(crate) struct Workload {
    pub(crate) disk: SimDisk,
    pub(crate) history: ExpectationHistory,
    /// The errors that operations returned, for tests to inspect.
    pub(crate) errors: Vec<String>,
    random: Seeded,
    expected: Vec<LogExpectation>,
    dir: Option<LogDir>,
    flusher: Option<Flusher>,
    logs: Vec<Option<LogState>>,
    record_count: u64,
    has_journal: bool,
}

/// Builds a batch of the given values. Its offsets and epoch are assigned later.
pub(crate) fn batch(values: &[Arc<[u8]>]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for value in values {
        builder.push(NOW, None, Some(value), &[]).unwrap();
    }
    builder.build().unwrap()
}

impl Workload {
    /// Opens the directory and its logs. The workload skips any that fail to open.
    pub(crate) fn begin(disk: SimDisk, seed: u64, has_journal: bool) -> Self {
        let mut workload = Self {
            disk,
            history: ExpectationHistory::default(),
            errors: Vec::new(),
            random: Seeded(seed),
            expected: vec![LogExpectation::default(); LOGS],
            dir: None,
            flusher: None,
            logs: Vec::new(),
            record_count: 0,
            has_journal,
        };
        for expectation in &mut workload.expected {
            expectation.allowed.push(Branch::default());
        }
        let opened = open_dir_with(&workload.disk, has_journal);
        match opened {
            Ok(dir) => {
                let filled = dir.fill_reserve(RESERVE_BYTES);
                workload.record_error(filled);
                let health = Arc::clone(&dir.context().health);
                workload.flusher = Some(Flusher::without_threads(health));
                workload.dir = Some(dir);
            }
            Err(error) => workload.errors.push(error.to_string()),
        }
        for number in 0..LOGS {
            let log = workload.open(number);
            workload.logs.push(log);
        }
        workload
    }

    fn open(&mut self, number: usize) -> Option<LogState> {
        let opened = open_log(self.dir.as_ref()?, number, self.expected[number].generation);
        let (mut log, _) = self.record_error(opened)?;
        self.expected[number].flushed_end = Some(0);
        self.record_expectations();
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
        Some(LogState {
            log,
            branch: Branch::default(),
            batches: Vec::new(),
            pending_flush: None,
        })
    }

    fn record_error<T, E: std::error::Error>(&mut self, result: Result<T, E>) -> Option<T> {
        result
            .map_err(|error| self.errors.push(error.to_string()))
            .ok()
    }

    /// Records the current expectations, which apply from the next disk operation.
    fn record_expectations(&mut self) {
        self.history.set(self.disk.ops_count(), &self.expected);
    }

    pub(crate) fn has_failed(&self) -> bool {
        let offline = |dir: &LogDir| dir.context().health.failure().is_some();
        self.dir.as_ref().is_some_and(offline)
    }

    /// Returns whether the directory itself failed to open.
    pub(crate) const fn has_no_directory(&self) -> bool {
        self.dir.is_none()
    }

    pub(crate) fn run(&mut self, steps: usize) {
        for _ in 0..steps {
            self.step();
        }
    }

    pub(crate) fn step(&mut self) {
        let number = self.random.below(LOGS);
        let choice = self.random.below(100);
        let Some(mut state) = self.logs[number].take() else {
            return;
        };
        match choice {
            0..45 => self.append(number, &mut state),
            45..60 => {
                self.begin_flush(&mut state);
                self.end_flush(number, &mut state);
            }
            60..67 => self.begin_flush(&mut state),
            67..74 => self.end_flush(number, &mut state),
            74..80 => {
                self.checkpoint(number, &mut state);
                // Simulate an idle log, which releases its preallocated space and then its file
                // descriptor.
                if self.random.one_in(3) {
                    self.checkpoint(number, &mut state);
                    self.checkpoint(number, &mut state);
                }
            }
            80..84 => self.new_epoch(&mut state),
            84..90 => self.truncate(number, &mut state),
            90..92 => self.truncate_fully(number, &mut state),
            92..94 => {
                let stale_flush = state.pending_flush.take();
                drop(state);
                self.replace(number);
                // The deleted log's flush must not affect the new log.
                if let Some(request) = stale_flush {
                    self.sync(request);
                }
                return;
            }
            94..96 if self.has_journal => {
                self.logs[number] = self.reopen(number, state);
                return;
            }
            96..98 if self.has_journal => {
                self.flusher.as_ref().unwrap().run_reclaim();
            }
            _ => {
                let dir = self.dir.as_ref().unwrap();
                let synced = dir.sync_flushed_ends();
                self.record_error(synced);
            }
        }
        self.logs[number] = Some(state);
    }

    fn append(&mut self, number: usize, state: &mut LogState) {
        let mut records = state.branch.records.to_vec();
        let mut offset = state.branch.end();
        // A failed follower append may have removed an epoch without records.
        if state.log.latest_epoch().is_none() {
            Self::ensure_epoch(state);
        }
        let epoch = state.log.latest_epoch().unwrap();
        let (mut batches, mut base_offsets) = (Vec::new(), Vec::new());
        for _ in 0..=self.random.below(3) {
            base_offsets.push(offset);
            let mut values = Vec::new();
            for _ in 0..=self.random.below(3) {
                self.record_count += 1;
                let bytes = [20, 200, 2000, 3500][self.random.below(4)];
                let mut value = self.record_count.to_be_bytes().to_vec();
                value.resize(
                    8 + self.random.below(bytes),
                    self.record_count.to_le_bytes()[0],
                );
                let value: Arc<[u8]> = value.into();
                records.push((offset, epoch.0, Arc::clone(&value)));
                values.push(value);
                offset += 1;
            }
            batches.push(batch(&values));
        }
        let branch = Branch {
            start: state.branch.start,
            records: Arc::new(records),
        };
        self.expected[number].allowed.push(branch.clone());
        self.record_expectations();
        let appended = if self.random.one_in(3) {
            let mut bytes = Vec::new();
            for (batch, base) in batches.into_iter().zip(&base_offsets) {
                bytes.extend_from_slice(batch.stamped(Offset(*base), epoch).bytes());
            }
            state.log.append_as_follower(bytes.into(), NOW)
        } else {
            state.log.append_as_leader(batches, epoch, NOW)
        };
        match appended {
            Ok(_) => {
                // Drop the histories that are prefixes of the new one, but keep those of failed
                // appends.
                let is_prefix = |other: &Branch| branch.records.starts_with(&other.records);
                let allowed = &mut self.expected[number].allowed;
                allowed.retain(|other| other.start != branch.start || !is_prefix(other));
                allowed.push(branch.clone());
                state.branch = branch;
                state.batches.extend(base_offsets);
            }
            // Rejected records may reappear after a power cut until the file is synced again.
            Err(error @ (AppendError::NoSpace { .. } | AppendError::DirFailed(_))) => {
                self.errors.push(error.to_string());
            }
            Err(error) => panic!("{error}"),
        }
    }

    fn begin_flush(&mut self, state: &mut LogState) {
        if state.pending_flush.is_none() {
            state.pending_flush = state.log.begin_flush();
        }
    }

    fn end_flush(&mut self, number: usize, state: &mut LogState) {
        if let Some(request) = state.pending_flush.take() {
            self.flush(number, state, request);
        }
    }

    /// Executes a flush request and records any error.
    fn sync(&mut self, request: FlushRequest) -> Option<()> {
        let result = logs::serve(self.flusher.as_ref().unwrap(), request);
        self.record_error(result)
    }

    fn flush(&mut self, number: usize, state: &mut LogState, request: FlushRequest) {
        let token: FlushToken = request.token();
        if self.sync(request).is_some() {
            state.log.flushed(&token);
            let flushed = state.log.flushed_end().0;
            assert!(flushed <= state.branch.end());
            self.expected[number].flushed_end = Some(flushed);
            self.expected[number].may_be_empty = false;
            self.record_expectations();
        }
    }

    fn checkpoint(&mut self, number: usize, state: &mut LogState) {
        let checkpoint_request = state.log.begin_checkpoint();
        match self.record_error(checkpoint_request) {
            Some(Some(request)) => self.flush(number, state, request),
            Some(None) => state.log.close_idle_file(),
            None => {}
        }
        let written = self.dir.as_ref().unwrap().write_recovery_points();
        self.record_error(written);
    }

    fn new_epoch(&mut self, state: &mut LogState) {
        let latest = state.log.latest_epoch().map_or(0, |epoch| epoch.0);
        let step = 1 + i32::try_from(self.random.below(3)).unwrap();
        let start = state.log.log_end();
        let assigned = state.log.assign_epoch(LeaderEpoch(latest + step), start);
        assigned.unwrap();
    }

    fn truncate(&mut self, number: usize, state: &mut LogState) {
        let start = state.branch.start;
        let span = usize::try_from(state.branch.end() - start).unwrap();
        let offset = start + i64::try_from(self.random.below(span + 1)).unwrap();
        if offset == state.branch.end() {
            return;
        }
        // Truncation removes the whole batch that contains the offset.
        let end = state.batches.iter().rfind(|base| **base <= offset);
        let branch = state.branch.truncated(*end.unwrap());
        self.change_branch(number, state, &branch, |log| {
            log.truncate_to(Offset(offset)).map(|end| end.0)
        });
        state.batches.retain(|base| *base < state.branch.end());
        Self::ensure_epoch(state);
    }

    fn truncate_fully(&mut self, number: usize, state: &mut LogState) {
        let start = state.branch.end() + 100;
        let branch = Branch {
            start,
            records: Arc::default(),
        };
        self.expected[number].may_be_empty = true;
        self.change_branch(number, state, &branch, |log| {
            log.truncate_fully_and_start_at(Offset(start))
                .map(|()| start)
        });
        if state.branch.start == start {
            state.batches.clear();
        }
        Self::ensure_epoch(state);
    }

    /// Assigns a new leader epoch if necessary, because truncation removes epochs without records.
    fn ensure_epoch(state: &mut LogState) {
        let last = state.branch.records.last().map_or(0, |record| record.1);
        if state
            .log
            .latest_epoch()
            .is_none_or(|epoch| epoch.0 < last + 1)
        {
            let epoch = LeaderEpoch(last.max(state.log.latest_epoch().map_or(0, |e| e.0)) + 1);
            let start = state.log.log_end();
            state.log.assign_epoch(epoch, start).unwrap();
        }
    }

    fn change_branch(
        &mut self,
        number: usize,
        state: &mut LogState,
        branch: &Branch,
        change: impl FnOnce(&mut Log) -> Result<i64, TruncateError>,
    ) {
        let before = self.expected[number].clone();
        let retained_end = if branch.start == state.branch.start {
            branch.end()
        } else {
            0
        };
        let expectation = &mut self.expected[number];
        expectation.flushed_end = expectation
            .flushed_end
            .map(|flushed| flushed.min(retained_end));
        expectation.allowed.push(branch.clone());
        self.record_expectations();
        match change(&mut state.log) {
            Ok(end) => {
                assert_eq!(end, branch.end());
                self.expected[number] = LogExpectation {
                    flushed_end: Some(end.min(before.flushed_end.unwrap_or(0)).max(branch.start)),
                    allowed: vec![branch.clone()],
                    ..before
                };
                if branch.start == end {
                    self.expected[number].flushed_end = Some(end);
                }
                self.expected[number].may_be_empty = false;
                state.branch = branch.clone();
                self.record_expectations();
            }
            Err(error @ TruncateError::DirFailed(_)) => {
                self.errors.push(error.to_string());
                let actual = (state.log.log_start().0, state.log.log_end().0);
                if actual == (branch.start, branch.end()) {
                    state.branch = branch.clone();
                }
            }
            Err(error) => {
                self.errors.push(error.to_string());
                self.expected[number] = before;
                self.record_expectations();
            }
        }
    }

    /// Deletes the log and creates one with the same name and a new topic id.
    fn replace(&mut self, number: usize) {
        let expectation = &mut self.expected[number];
        *expectation = LogExpectation {
            generation: expectation.generation,
            flushed_end: None,
            allowed: expectation.allowed.clone(),
            may_be_empty: true,
            is_being_deleted: true,
        };
        self.record_expectations();
        let dir = self.dir.as_ref().unwrap();
        let aside = dir.retire_logs(&[partition(number)], RetireReason::Delete);
        if self.record_error(aside).is_none() {
            return;
        }
        let removed = self.dir.as_ref().unwrap().remove_deleted();
        self.record_error(removed);
        let expectation = &mut self.expected[number];
        expectation.generation += 1;
        expectation.is_being_deleted = false;
        expectation.allowed = vec![Branch::default()];
        self.record_expectations();
        self.logs[number] = self.open(number);
    }

    /// Reopens the log in the same process, as if its previous owner had exited without closing it.
    fn reopen(&mut self, number: usize, state: LogState) -> Option<LogState> {
        let LogState {
            log,
            branch,
            batches,
            pending_flush,
        } = state;
        log.discard();
        let opened = open_log(self.dir.as_ref()?, number, self.expected[number].generation);
        // The previous owner's flush must not affect the new owner's journal entries.
        if let Some(request) = pending_flush {
            self.sync(request);
        }
        let (log, _) = self.record_error(opened)?;
        assert_eq!(log.log_end().0, branch.end());
        self.expected[number].flushed_end = Some(log.flushed_end().0);
        self.record_expectations();
        let mut state = LogState {
            log,
            branch,
            batches,
            pending_flush: None,
        };
        Self::ensure_epoch(&mut state);
        Some(state)
    }

    /// Checks that reads return exactly what was appended, regardless of any failures.
    pub(crate) fn check_readers(&self) -> Result<(), String> {
        for state in self.logs.iter().flatten() {
            let actual: Vec<Record> = read_all(&state.log)?;
            if actual != *state.branch.records {
                return Err(format!(
                    "read {} records, but {} were appended",
                    actual.len(),
                    state.branch.records.len()
                ));
            }
        }
        Ok(())
    }

    /// Closes all logs and, if that succeeds, writes the clean shutdown marker.
    pub(crate) fn stop_cleanly(&mut self) {
        let mut all_closed = true;
        for number in 0..LOGS {
            let Some(state) = self.logs[number].take() else {
                continue;
            };
            let closed = state.log.close();
            match self.record_error(closed) {
                Some(end) => {
                    assert_eq!(end.0, state.branch.end());
                    self.expected[number].flushed_end = Some(end.0);
                    self.expected[number].allowed = vec![state.branch];
                    self.record_expectations();
                }
                None => all_closed = false,
            }
        }
        if all_closed && let Some(dir) = &self.dir {
            let marked = dir.mark_clean_shutdown(None);
            self.record_error(marked);
        }
    }
}
