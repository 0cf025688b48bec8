//! [`ExpectationHistory`]: what each log must contain at each point of a workload, and the check of a recovered disk against it.
//!
//! A log must contain its records below the flushed end offset, bit for bit. It may also contain
//! any prefix of the batches appended after that, and no other records. During a truncation, either
//! the old or the new contents are acceptable.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use trimaran_commit_log::{
    Disk, EpochStart, JournalLimits, Log, LogConfig, LogDir, OpenError, PreallocationLimits,
    RecoveryReport, RemovalSteps, UnsyncedLimits, parse_partition_dir,
};
use trimaran_sim_disk::{SimDisk, logs};
use trimaran_types::{LeaderEpoch, Offset, TopicId, TopicPartition};
use uuid::Uuid;

pub(crate) const DATA_DIR: &str = "/data";

/// Preallocates from the first flush, in several chunks per segment.
pub(crate) const PREALLOCATION: PreallocationLimits = PreallocationLimits {
    bytes_max: 1 << 20,
    chunk_bytes_min: 5000,
    chunk_bytes_max: 5000,
    flushes_min: 1,
};
/// Small steps, so that every segment is treated as a large file and removed incrementally.
const REMOVALS: RemovalSteps = RemovalSteps {
    step_bytes: 900,
    pause: Duration::ZERO,
};

/// Small steps, so that a segment copy is synced several times.
const UNSYNCED: UnsyncedLimits = UnsyncedLimits {
    step_bytes: 900,
    bytes_max: 1 << 20,
};

/// The number of the compacted log, which may have offset gaps.
const COMPACTED: usize = 2;

/// Returns a configuration with small segments, so that logs roll, and frequent index entries.
pub(crate) fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 12_000,
        index_interval_bytes: 500,
        tail_bytes_max: 0,
        ..LogConfig::default()
    }
}

pub(crate) fn topic_id(generation: usize) -> TopicId {
    TopicId::from_uuid(Uuid::from_u128(0x1000 + generation as u128))
}

pub(crate) fn partition(number: usize) -> TopicPartition {
    parse_partition_dir(&format!("t-{number}")).unwrap()
}

/// A record's offset, leader epoch and value.
pub(crate) type Record = (i64, i32, Arc<[u8]>);

/// One possible history of a log, from its start offset.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Branch {
    pub(crate) start: i64,
    pub(crate) records: Arc<Vec<Record>>,
}

impl std::fmt::Debug for Branch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}..{}", self.start, self.end())
    }
}

impl Branch {
    pub(crate) fn end(&self) -> i64 {
        self.start + i64::try_from(self.records.len()).unwrap()
    }

    pub(crate) fn truncated(&self, end: i64) -> Self {
        let retained = usize::try_from(end - self.start).unwrap();
        Self {
            start: self.start,
            records: Arc::new(self.records[..retained].to_vec()),
        }
    }
}

/// What one log must contain after recovery.
#[derive(Debug, Clone, Default)]
pub(crate) struct LogExpectation {
    /// Distinguishes successive topics with the same name.
    pub(crate) generation: usize,
    /// All records below this offset are synced. `None` if the log need not exist.
    pub(crate) flushed_end: Option<i64>,
    /// The log must contain a prefix of one of these histories.
    pub(crate) allowed: Vec<Branch>,
    /// The log is being emptied, so it may be empty at any start offset or lack its first records.
    pub(crate) may_be_empty: bool,
    /// The log is being deleted, so it may be reported as corrupt, but must not return wrong
    /// records.
    pub(crate) is_being_deleted: bool,
}

/// The expectations for all logs, indexed by the number of disk operations performed.
#[derive(Debug, Default, Clone)]
pub(crate) struct ExpectationHistory {
    by_ops: Vec<(usize, Arc<Vec<LogExpectation>>)>,
}

impl ExpectationHistory {
    pub(crate) fn set(&mut self, ops: usize, expectations: &[LogExpectation]) {
        self.by_ops.push((ops, Arc::new(expectations.to_vec())));
    }

    /// Returns a number that identifies the expectations in force after `ops` operations.
    pub(crate) fn number_after(&self, ops: usize) -> usize {
        self.by_ops.partition_point(|(at, _)| *at <= ops)
    }

    /// Returns the expectations in force after `ops` operations.
    pub(crate) fn after(&self, ops: usize) -> Arc<Vec<LogExpectation>> {
        let count = self.number_after(ops);
        let current = count.checked_sub(1).map(|at| &self.by_ops[at].1);
        current.cloned().unwrap_or_default()
    }
}

pub(crate) fn open_dir(disk: &SimDisk) -> Result<LogDir, trimaran_commit_log::LogDirError> {
    let mut dir = logs::open_dir(Arc::new(disk.clone()), Path::new(DATA_DIR))?;
    dir.limit_preallocation(PREALLOCATION);
    dir.set_removal_steps(REMOVALS);
    dir.limit_unsynced(UNSYNCED);
    Ok(dir)
}

/// Journal halves that fill after a few flushes, so that they are reused many times.
pub(crate) const JOURNAL: JournalLimits = JournalLimits {
    half_bytes: 8 * 4096,
    flush_bytes_limit: 9000,
    journalled_bytes_max: 4000,
    chunk_bytes: 2 * 4096,
    buffered_bytes_max: 20_000,
    logs_min: 1,
};

/// Opens the log directory with a flush journal.
pub(crate) fn open_journalled(disk: &SimDisk) -> Result<LogDir, trimaran_commit_log::LogDirError> {
    let mut dir = open_dir(disk)?;
    dir.enable_journal(JOURNAL)?;
    Ok(dir)
}

pub(crate) fn open_dir_with(
    disk: &SimDisk,
    has_journal: bool,
) -> Result<LogDir, trimaran_commit_log::LogDirError> {
    match has_journal {
        true => open_journalled(disk),
        false => open_dir(disk),
    }
}

pub(crate) fn open_log(
    dir: &LogDir,
    number: usize,
    generation: usize,
) -> Result<(Log, RecoveryReport), trimaran_commit_log::OpenError> {
    // Log 0 grows as it is written, and the others preallocate. Missing segments must be detected
    // in the compacted log too, although it may have gaps.
    let config = LogConfig {
        preallocate: number > 0,
        compacted: number == COMPACTED,
        ..config()
    };
    logs::open_log(dir, &format!("t-{number}"), topic_id(generation), config)
}

pub(crate) fn read_all(log: &Log) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for batch in crate::batches::batches(&log.reader(), 5000)? {
        let epoch = batch.header().leader_epoch.map_or(-1, |epoch| epoch.0);
        for record in batch.records().map_err(|error| error.to_string())? {
            let record = record.map_err(|error| error.to_string())?;
            let value: Arc<[u8]> = Arc::from(&record.value.unwrap_or_default()[..]);
            records.push((record.offset.0, epoch, value));
        }
    }
    Ok(records)
}

/// The result of recovering a disk.
#[derive(Debug)]
pub(crate) struct Recovered {
    /// The contents of each log, or `None` if its interrupted deletion left it corrupt.
    pub(crate) logs: Vec<Option<Branch>>,
    pub(crate) repairs: Repairs,
}

/// Counts what recovery changed.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Repairs {
    pub(crate) truncations: usize,
    pub(crate) truncations_before_valid_batches: usize,
    /// Logs that had preallocated space.
    pub(crate) preallocated: usize,
    /// The number of segment writes made by journal replay.
    pub(crate) replays: usize,
}

impl Repairs {
    pub(crate) const fn add(&mut self, other: &Self) {
        self.truncations += other.truncations;
        self.truncations_before_valid_batches += other.truncations_before_valid_batches;
        self.preallocated += other.preallocated;
        self.replays += other.replays;
    }
}

/// Recovers and checks the disk twice.
pub(crate) fn check(disk: &SimDisk, expectations: &[LogExpectation]) -> Result<(), String> {
    let first = recover(disk, expectations)?;
    recover_again(disk, expectations, &first)
}

/// Recovers every log on the disk and checks it against its expectation.
pub(crate) fn recover(
    disk: &SimDisk,
    expectations: &[LogExpectation],
) -> Result<Recovered, String> {
    let (mut logs, mut repairs) = (Vec::new(), Repairs::default());
    let written = disk.segment_writes();
    let dir = open_dir(disk).map_err(|error| format!("directory: {error:?}"))?;
    repairs.replays = disk.segment_writes() - written;
    for (number, expectation) in expectations.iter().enumerate() {
        let (log, report) = match open_log(&dir, number, expectation.generation) {
            Err(OpenError::Corrupt { .. }) if expectation.is_being_deleted => {
                logs.push(None);
                continue;
            }
            opened => opened.map_err(|error| format!("log {number}: {error:?}"))?,
        };
        let contents = check_log(disk, &log, expectation)
            .map_err(|error| format!("log {number}: {error} ({report:?})"))?;
        logs.push(Some(contents));
        repairs.preallocated += usize::from(report.preallocated_bytes > 0);
        if let Some(torn_tail) = report.torn_tail {
            repairs.truncations += 1;
            repairs.truncations_before_valid_batches += usize::from(torn_tail.valid_batches_follow);
        }
    }
    Ok(Recovered { logs, repairs })
}

/// Checks that a second recovery finds what the first one left, and changes nothing.
pub(crate) fn recover_again(
    disk: &SimDisk,
    expectations: &[LogExpectation],
    first: &Recovered,
) -> Result<(), String> {
    let second = recover(disk, expectations).map_err(|error| format!("again: {error}"))?;
    if second.logs != first.logs || second.repairs != Repairs::default() {
        return Err(format!("again: {second:?} after {first:?}"));
    }
    Ok(())
}

/// Checks a newly opened log, and returns its contents.
fn check_log(disk: &SimDisk, log: &Log, expectation: &LogExpectation) -> Result<Branch, String> {
    let (start, end) = (log.log_start().0, log.log_end().0);
    let records = read_all(log)?;
    let offsets = records.iter().map(|record| record.0);
    if end < start || !offsets.eq(start..end) {
        return Err(format!("offsets from {start} to {end} have a hole"));
    }
    let records = Arc::new(records);
    let contents = Branch { start, records };
    check_contents(&contents, expectation)?;
    check_epochs(log, &contents.records)?;
    check_nothing_preallocated(disk, log)?;
    Ok(contents)
}

pub(crate) fn check_contents(
    contents: &Branch,
    expectation: &LogExpectation,
) -> Result<(), String> {
    let (start, end, records) = (contents.start, contents.end(), &contents.records);
    if expectation.flushed_end.is_some_and(|flushed| end < flushed) {
        return Err(format!(
            "ends at {end}, promised {:?}",
            expectation.flushed_end
        ));
    }
    let fits = |branch: &Branch| {
        // A log that is being emptied may already have lost its first records.
        let skipped = usize::try_from(start - branch.start).unwrap_or(usize::MAX);
        let rest = branch.records.get(skipped..);
        (skipped == 0 || expectation.may_be_empty)
            && rest.is_some_and(|rest| rest.starts_with(records))
    };
    let is_empty =
        records.is_empty() && (expectation.may_be_empty || expectation.flushed_end.is_none());
    if !is_empty && !expectation.allowed.iter().any(fits) {
        let ends: Vec<_> = expectation
            .allowed
            .iter()
            .map(|b| (b.start, b.end()))
            .collect();
        return Err(format!(
            "offsets {start} to {end} contain records that were never written: {ends:?}"
        ));
    }
    Ok(())
}

/// Checks that a newly opened log has no preallocated space, so its files are as long as its data.
fn check_nothing_preallocated(disk: &SimDisk, log: &Log) -> Result<(), String> {
    let entries = disk.list(log.dir()).map_err(|error| error.to_string())?;
    let segments = entries.iter().filter(|entry| entry.name.ends_with(".log"));
    let bytes: u64 = segments.map(|entry| entry.bytes).sum();
    if bytes == log.bytes() {
        Ok(())
    } else {
        Err(format!(
            "files of {bytes} bytes for {} of data",
            log.bytes()
        ))
    }
}

/// Checks that the epoch history matches the records, apart from at most one trailing epoch without
/// records.
fn check_epochs(log: &Log, records: &[Record]) -> Result<(), String> {
    let mut expected: Vec<EpochStart> = Vec::new();
    for (offset, epoch, _) in records {
        if expected.last().is_none_or(|last| last.epoch.0 != *epoch) {
            expected.push(EpochStart {
                epoch: LeaderEpoch(*epoch),
                start: Offset(*offset),
            });
        }
    }
    let entries = log.epochs().entries();
    let with_records = entries.partition_point(|entry| entry.start < log.log_end());
    if entries[..with_records] == expected && entries.len() <= with_records + 1 {
        Ok(())
    } else {
        Err(format!(
            "the epochs are {entries:?}, but the records imply {expected:?}"
        ))
    }
}
