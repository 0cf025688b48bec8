//! Simulates a power cut at every point of the operations that permanently remove records:
//! compaction and its swaps, retention, record deletion and log start offset changes, interleaved
//! with appends, flushes and checkpoints. The same workload also runs on a disk that becomes full,
//! apart from the reserve and the space that it frees.
//!
//! The expected contents are not a fixed list. A record may be absent only if it is below the log
//! start offset or has been superseded.

mod moves;

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use trimaran_commit_log::{
    AppendError, CleanError, CleanJob, CleanReport, Cleaner, CleanerSettings, CloseError,
    CompactionSettings, FlushRequest, Flusher, Log, LogConfig, LogDir,
};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_sim_disk::{Coverage, Limits, Op, PowerCut, Seeded, SimDisk, Subsets, Tree, logs};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::expectations::{open_dir, open_dir_with, partition, topic_id};
use crate::seeds::Seeds;

pub(crate) const EPOCH: LeaderEpoch = LeaderEpoch(0);
pub(crate) const NOW: Timestamp = Timestamp(1_700_000_000_000);
const STEPS: usize = 45;
/// Step counts for the full disk workload, and the size of its reserve.
const STEPS_BEFORE_FULL: usize = 25;
const STEPS_TO_LENGTHEN: usize = 30;
const STEPS_WHILE_FULL: usize = 60;
const RESERVE_BYTES: u64 = 32 * 1024;

/// One in this many recovered logs is compacted and checked again.
const CLEANED_EVERY: usize = 61;

const LIMITS: Limits = Limits {
    exhaustive_trees_max: 1 << 10,
    pairs_max: 10,
    random_subsets: 2,
};

/// A record's key and its value or tombstone. Its index in the list is its offset.
pub(crate) type KeyedRecord = (u8, Option<Arc<[u8]>>);

/// What the log must contain at one point in time.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Expectation {
    pub(crate) flushed_end: i64,
    pub(crate) written_end: usize,
    /// The range of acceptable log start offsets, from the persisted one to the latest requested
    /// one.
    pub(crate) start: (i64, i64),
    /// Compaction has not processed any record at or above this offset.
    pub(crate) cleaned_before: i64,
}

/// Selects whether the disk fills up and whether a journal is used.
#[derive(Debug, Clone, Copy, Default)]
struct Scenario {
    fills_disk: bool,
    has_journal: bool,
}

struct MaintenanceWorkload {
    disk: SimDisk,
    dir: LogDir,
    flusher: Flusher,
    log: Log,
    random: Seeded,
    /// Whether retention and clients delete the oldest records, which is how a full disk is freed.
    /// Otherwise, old segments remain, so that compaction can merge them.
    deletes_records: bool,
    written: Vec<KeyedRecord>,
    /// The record counts of batches that were rejected for lack of space. The next append retries
    /// them.
    pending_batches: Vec<usize>,
    expected: Expectation,
    history: Vec<(usize, Expectation)>,
    stats: CrashStats,
}

/// Counts what the workload did, so that the tests can assert its coverage.
#[derive(Debug, Default)]
struct CrashStats {
    subsets: Coverage,
    recovered_again: usize,
    replays: usize,
    swaps: usize,
    /// The number of segments that were merged into their neighbours.
    merged: u64,
    deletions: usize,
    trims: usize,
    rejected_appends: usize,
}

pub(crate) fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 2_000,
        index_interval_bytes: 500,
        tail_bytes_max: 0,
        compacted: true,
        deletes: true,
        ..LogConfig::default()
    }
}

pub(crate) fn open(dir: &LogDir) -> Log {
    let (log, _) = logs::open_log(dir, "t-0", topic_id(0), config())
        .unwrap_or_else(|error| panic!("not opened: {error:?}"));
    log
}

pub(crate) fn batch(records: &[KeyedRecord]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for (key, value) in records {
        builder
            .push(NOW, Some(&[*key]), value.as_deref(), &[])
            .unwrap();
    }
    builder.build().unwrap()
}

/// Runs a cleaner pass with little memory over all durable records. Returns its result and the
/// number of swapped segments, or `None` if there is nothing to clean.
pub(crate) fn run_cleaner_pass(
    log: &mut Log,
    now: Timestamp,
) -> Option<(Result<CleanReport, CleanError>, usize)> {
    let settings = CompactionSettings {
        dirty_ratio_min: 0.0,
        ..CompactionSettings::default()
    };
    let reader = log.reader();
    let plan = reader.plan_cleaning(log.flushed_end(), &settings, now)?;
    let (config, producer_ends) = (log.config().clone(), log.producer_positions());
    let job = CleanJob {
        log: &reader,
        config: &config,
        plan,
        settings: &settings,
        producer_ends: &producer_ends,
        now,
    };
    let memory = CleanerSettings {
        map_bytes_max: 1 << 16,
        io_bytes: 700,
    };
    let mut owner = logs::InlineSegmentReplacer { log, swaps: 0 };
    let cleaned = Cleaner::new(memory).clean(&job, &mut owner);
    Some((cleaned, owner.swaps))
}

/// Runs a cleaner pass. Returns the number of swaps and the reduction in the segment count.
pub(crate) fn clean(log: &mut Log) -> (usize, u64) {
    match run_cleaner_pass(log, NOW) {
        None | Some((Err(CleanError::Changed), _)) => (0, 0),
        Some((Ok(report), swaps)) => (swaps, report.segments_before - report.segments_after),
        Some((Err(CleanError::NoSpace { .. }), swaps)) => (swaps, 0),
        Some((Err(error), _)) => panic!("{error:?}"),
    }
}

impl MaintenanceWorkload {
    fn begin(seed: u64, scenario: Scenario) -> Self {
        let disk = SimDisk::empty();
        let dir = open_dir_with(&disk, scenario.has_journal).unwrap();
        let health = Arc::clone(&dir.context().health);
        let mut log = open(&dir);
        log.assign_epoch(EPOCH, Offset::ZERO).unwrap();
        Self {
            history: vec![(disk.ops_count(), Expectation::default())],
            disk,
            dir,
            flusher: Flusher::without_threads(health),
            log,
            random: Seeded(seed),
            deletes_records: scenario.fills_disk || seed.is_multiple_of(2),
            written: Vec::new(),
            pending_batches: Vec::new(),
            expected: Expectation::default(),
            stats: CrashStats::default(),
        }
    }

    /// Records the current expectation, which applies from the next disk operation.
    fn record_expectation(&mut self) {
        self.history.push((self.disk.ops_count(), self.expected));
    }

    fn step(&mut self) {
        match self.random.below(100) {
            0..45 => self.append(),
            45..60 => self.flush(),
            60..66 if self.deletes_records => self.retain(),
            66..72 if self.deletes_records => self.trim(),
            60..90 => self.clean(),
            90..95 => self.dir.sync_flushed_ends().unwrap(),
            _ => self.checkpoint(),
        }
    }

    fn append(&mut self) {
        if self.pending_batches.is_empty() {
            self.generate_records();
        }
        let sizes = std::mem::take(&mut self.pending_batches);
        let mut rest = &self.written[self.written.len() - sizes.iter().sum::<usize>()..];
        let mut batches = Vec::new();
        for size in &sizes {
            let (records, others) = rest.split_at(*size);
            batches.push(batch(records));
            rest = others;
        }
        self.expected.written_end = self.written.len();
        self.record_expectation();
        match self.log.append_as_leader(batches, EPOCH, NOW) {
            Ok(_) => {}
            Err(AppendError::NoSpace { .. }) => {
                self.stats.rejected_appends += 1;
                self.pending_batches = sizes;
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Generates the records for the next append.
    fn generate_records(&mut self) {
        for _ in 0..=self.random.below(3) {
            let first = self.written.len();
            for _ in 0..=self.random.below(2) {
                let number = self.written.len();
                let mut value = number.to_be_bytes().to_vec();
                value.resize(8 + self.random.below(600), number.to_le_bytes()[0]);
                let value = (!self.random.one_in(9)).then(|| Arc::from(value));
                let key = u8::try_from(self.random.below(7)).unwrap();
                self.written.push((key, value));
            }
            self.pending_batches.push(self.written.len() - first);
        }
    }

    fn sync(&mut self, request: FlushRequest) {
        let token = request.token();
        logs::serve(&self.flusher, request).unwrap();
        if self.dir.context().journal.is_some() && self.random.one_in(4) {
            self.flusher.run_reclaim();
        }
        self.log.flushed(&token);
        self.expected.flushed_end = self.log.flushed_end().0;
        self.record_expectation();
    }

    fn flush(&mut self) {
        if let Some(request) = self.log.begin_flush() {
            self.sync(request);
        }
    }

    fn checkpoint(&mut self) {
        match self.log.begin_checkpoint() {
            Ok(Some(request)) => self.sync(request),
            // There is no space for the indexes.
            Ok(None) | Err(CloseError::Io { .. }) => {}
            Err(error) => panic!("{error}"),
        }
        self.dir.write_recovery_points().unwrap();
    }

    /// Persists the log start offset after it has moved, as the broker does.
    fn write_start(&mut self) {
        self.dir.write_log_starts().unwrap();
        self.expected.start.0 = self.log.log_start().0;
        self.record_expectation();
    }

    fn retain(&mut self) {
        let bytes = self.log.bytes();
        let retention_bytes = Some(bytes * 3 / 4);
        let config = LogConfig {
            retention_bytes,
            ..self.log.config().clone()
        };
        self.log.set_config(config).unwrap();
        // Retention may advance the start this far with its first disk operation.
        self.expected.start.1 = self.log.flushed_end().0;
        self.record_expectation();
        let retained = self
            .log
            .apply_retention(self.log.flushed_end(), NOW)
            .unwrap();
        self.expected.start.1 = self.log.log_start().0;
        self.record_expectation();
        let Some(retained) = retained else { return };
        if retained.rolled {
            self.dir.sync_log(&partition(0)).unwrap();
        }
        self.write_start();
        while let Some(deleted) = self.log.delete_segments(retained.log_start).unwrap() {
            self.stats.deletions += 1;
            deleted.sync().unwrap();
            self.dir.context().remover.remove_pending();
            let is_all = deleted.is_last_round();
            // Sometimes simulate a broker that stops before the deletion delay expires.
            if !self.random.one_in(3) {
                deleted.remove().unwrap();
            }
            if is_all {
                break;
            }
        }
    }

    /// Deletes records as a client would, usually up to the middle of a segment.
    fn trim(&mut self) {
        let (start, end) = (self.log.log_start().0, self.log.flushed_end().0);
        let span = usize::try_from(end - start).unwrap();
        let to = start + i64::try_from(self.random.below(span + 1)).unwrap();
        self.expected.start.1 = to;
        self.record_expectation();
        self.log.advance_log_start(Offset(to));
        self.write_start();
        self.stats.trims += usize::from(to > start);
    }

    fn clean(&mut self) {
        self.expected.cleaned_before = self.log.flushed_end().0;
        self.record_expectation();
        let (swaps, merged) = clean(&mut self.log);
        self.stats.swaps += swaps;
        self.stats.merged += merged;
    }
}

/// Returns the offset and contents of every readable record.
pub(crate) fn visible(log: &Log) -> Result<Vec<(i64, KeyedRecord)>, String> {
    let mut all = Vec::new();
    for batch in crate::batches::batches(&log.reader(), 2_000)? {
        for record in batch.records().unwrap() {
            let record = record.unwrap();
            let value = record.value.map(|value| Arc::from(&value[..]));
            all.push((record.offset.0, (record.key.unwrap()[0], value)));
        }
    }
    // The first batch may begin below the log start offset.
    all.retain(|(offset, _)| *offset >= log.log_start().0);
    Ok(all)
}

pub(crate) fn check(
    log: &Log,
    written: &[KeyedRecord],
    expected: &Expectation,
) -> Result<(), String> {
    let (start, end) = (log.log_start().0, log.log_end().0);
    if !(expected.start.0..=expected.start.1).contains(&start) {
        return Err(format!("starts at {start}"));
    }
    let written_end = i64::try_from(expected.written_end).unwrap();
    if !(expected.flushed_end..=written_end).contains(&end) {
        return Err(format!("ends at {end}"));
    }
    let mut next_offset = start;
    // The offset of each key's last visible record.
    let mut last = [None; 256];
    let visible = visible(log)?;
    for (offset, record) in &visible {
        if &written[usize::try_from(*offset).unwrap()] != record {
            return Err(format!("wrong record at offset {offset}"));
        }
        last[usize::from(record.0)] = Some(*offset);
    }
    for offset in visible.iter().map(|(offset, _)| *offset).chain([end]) {
        for absent in next_offset..offset {
            let key = written[usize::try_from(absent).unwrap()].0;
            let is_superseded = last[usize::from(key)] > Some(absent);
            if absent >= expected.cleaned_before || !is_superseded {
                return Err(format!("record {absent} is missing but was not superseded"));
            }
        }
        next_offset = offset + 1;
    }
    Ok(())
}

/// What one recovery found.
struct Recovered {
    /// The log start offset and the log end offset.
    bounds: (Offset, Offset),
    /// The number of segment writes made by journal replay.
    replays: usize,
}

/// Recovers and checks the log, compacting it afterwards if `cleans` is set.
fn recover(
    disk: &SimDisk,
    written: &[KeyedRecord],
    expected: &Expectation,
    cleans: bool,
) -> Result<Recovered, String> {
    let segment_writes = disk.segment_writes();
    let dir = open_dir(disk).map_err(|error| format!("{error:?}"))?;
    let replays = disk.segment_writes() - segment_writes;
    let mut log = open(&dir);
    // Remove the files whose deletion the crash interrupted.
    dir.context().remover.remove_pending();
    check(&log, written, expected)?;
    let bounds = (log.log_start(), log.log_end());
    if cleans {
        clean(&mut log);
        let expected = Expectation {
            cleaned_before: log.flushed_end().0,
            ..*expected
        };
        check(&log, written, &expected).map_err(|error| format!("cleaned again: {error}"))?;
    }
    let names = trimaran_commit_log::Disk::list(disk, Path::new("/data/logs/t-0")).unwrap();
    let is_leftover = |name: &str| name.ends_with(".swap") || name.ends_with(".cleaned");
    if names.iter().any(|entry| is_leftover(&entry.name)) {
        return Err(format!("leftover files: {names:?}"));
    }
    Ok(Recovered { bounds, replays })
}

/// Recovers and checks the log twice, compacting it afterwards if `cleans` is set. Otherwise, the
/// second recovery is omitted if `is_new` reports that the first one's result was checked before.
///
/// Returns the number of segment writes made by journal replay.
pub(crate) fn recover_twice(
    disk: &SimDisk,
    written: &[KeyedRecord],
    expected: &Expectation,
    cleans: bool,
    is_new: impl FnOnce((Offset, Offset)) -> bool,
) -> Result<usize, String> {
    let first = recover(disk, written, expected, false)?;
    if !cleans && !is_new(first.bounds) {
        return Ok(first.replays);
    }
    let second = recover(disk, written, expected, cleans)?;
    if second.bounds != first.bounds {
        return Err(format!("{:?}, then {:?}", first.bounds, second.bounds));
    }
    Ok(first.replays + second.replays)
}

/// Runs the workload on an empty disk and returns the recorded operations.
pub(crate) fn recorded(seed: u64, has_journal: bool) -> (Tree, Vec<Op>) {
    let scenario = Scenario {
        has_journal,
        ..Scenario::default()
    };
    let mut workload = MaintenanceWorkload::begin(seed, scenario);
    (0..STEPS).for_each(|_| workload.step());
    workload.disk.recorded()
}

fn crash_everywhere(seed: u64, scenario: Scenario, stats: CrashStats) -> CrashStats {
    let mut workload = MaintenanceWorkload::begin(seed, scenario);
    workload.stats = stats;
    let fills_disk = scenario.fills_disk;
    // There are no expectations before the log exists. The full disk scenario skips the operations
    // before the disk fills, which the other scenario covers.
    let mut check_from = workload.history[0].0;
    for _ in 0..if fills_disk { STEPS_BEFORE_FULL } else { STEPS } {
        workload.step();
    }
    if fills_disk && scenario.has_journal {
        // Grow the journal first, or its files would have no space either.
        for _ in 0..STEPS_TO_LENGTHEN {
            workload.append();
            workload.flush();
        }
    }
    if fills_disk {
        workload.dir.fill_reserve(RESERVE_BYTES).unwrap();
        workload.disk.fill_up();
        check_from = workload.disk.ops_count();
        for _ in 0..STEPS_WHILE_FULL {
            workload.step();
        }
    }
    check(&workload.log, &workload.written, &workload.expected).unwrap();
    let MaintenanceWorkload {
        disk,
        log,
        dir,
        written,
        history,
        mut stats,
        ..
    } = workload;
    drop((log, dir));
    let (base, ops) = disk.recorded();
    let mut cut = PowerCut::from_synced(&base);
    let mut subsets = Subsets::new(LIMITS, !seed);
    let mut recovered = 0_usize;
    // Many crash states recover to identical files, which need only one second recovery.
    let mut recovered_again = HashSet::new();
    for (count, op) in (1..).zip(&ops) {
        cut.record(op);
        if count < check_from {
            continue;
        }
        let at = history.partition_point(|(from, _)| *from <= count) - 1;
        // An operation in progress may already show its effect, so expectations are relaxed before
        // it and tightened after it.
        let current = history[at].1;
        subsets.for_each_tree(&cut, at, |surviving, tree, _| {
            let after_cut = SimDisk::from_tree(tree);
            recovered += 1;
            let cleans = recovered.is_multiple_of(CLEANED_EVERY);
            let is_new = |bounds| recovered_again.insert((at, after_cut.fingerprint(), bounds));
            let replays = recover_twice(&after_cut, &written, &current, cleans, is_new);
            stats.replays += replays.unwrap_or_else(|error| {
                panic!(
                    "seed {seed}, {count} changes, {surviving:.4000?}: {error}\n{current:?}\nafter {op:.200?}"
                )
            });
        });
    }
    stats.recovered_again += recovered_again.len();
    stats.subsets.add(&subsets.coverage);
    stats
}

fn crash_with_many_seeds(seeds: Seeds, scenario: Scenario) -> CrashStats {
    let started = Instant::now();
    let mut all = CrashStats::default();
    seeds.run(|seed| all = crash_everywhere(seed, scenario, std::mem::take(&mut all)));
    println!("{scenario:?}: {all:#?} in {:.1?}", started.elapsed());
    all
}

#[test]
fn power_cut_during_maintenance_loses_no_retained_record() {
    let all = crash_with_many_seeds(crate::seeds(2, 24), Scenario::default());
    check_coverage(&all);
}

#[test]
fn power_cut_during_maintenance_loses_no_retained_record_with_a_journal() {
    let scenario = Scenario {
        has_journal: true,
        ..Scenario::default()
    };
    let all = crash_with_many_seeds(crate::seeds(2, 24), scenario);
    check_coverage(&all);
    assert!(all.replays > 100, "{all:?}");
}

fn check_coverage(all: &CrashStats) {
    assert!(
        all.swaps > 10 && all.merged > 0 && all.deletions > 2 && all.trims > 0,
        "{all:?}"
    );
}

#[test]
fn power_cut_on_a_full_disk_loses_no_retained_record() {
    let scenario = Scenario {
        fills_disk: true,
        ..Scenario::default()
    };
    let all = crash_with_many_seeds(crate::seeds(2, 24), scenario);
    check_full_disk_coverage(&all);
}

#[test]
fn power_cut_on_a_full_disk_loses_no_retained_record_with_a_journal() {
    let scenario = Scenario {
        fills_disk: true,
        has_journal: true,
    };
    let all = crash_with_many_seeds(crate::seeds(1, 24), scenario);
    assert!(
        all.replays > 100 && all.deletions > 0 && all.trims > 0 && all.rejected_appends > 0,
        "{all:?}"
    );
}

fn check_full_disk_coverage(all: &CrashStats) {
    assert!(
        all.deletions > 3 && all.trims > 2 && all.rejected_appends > 0,
        "{all:?}"
    );
}
