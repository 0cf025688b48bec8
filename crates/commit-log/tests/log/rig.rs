//! Shared test helpers: a log directory, batch builders, and a disk that fails or blocks on demand.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tempfile::TempDir;
use trimaran_commit_log::{
    Disk, FlushRequest, JournalLimits, Log, LogConfig, LogContext, LogOpenParams, LogReader,
    OpenError, OpenMode, PreallocationBudget, PreallocationLimits, RealDisk, RecoveryReport,
};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType, split};
pub(crate) use trimaran_sim_disk::logs::{log_in, new_log, topic_id};
use trimaran_sim_disk::{Call, CallAction, Rule, RuledDisk};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

pub(crate) const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// Returns the real file system.
pub(crate) fn real_disk() -> Arc<dyn Disk> {
    Arc::new(RealDisk)
}

/// Builds a batch with one record per value.
pub(crate) fn batch_of(values: &[&[u8]]) -> RecordBatch {
    batch_at(
        &values
            .iter()
            .map(|value| (NOW.0, *value))
            .collect::<Vec<_>>(),
    )
}

/// Builds a batch from timestamps and values.
pub(crate) fn batch_at(records: &[(i64, &[u8])]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for (timestamp, value) in records {
        builder
            .push(Timestamp(*timestamp), None, Some(value), &[])
            .unwrap();
    }
    builder.build().unwrap()
}

/// Returns the offset, leader epoch and value of every record in `bytes`.
pub(crate) fn records_in(bytes: Bytes) -> Vec<(i64, i32, Vec<u8>)> {
    let mut records = Vec::new();
    for batch in split(bytes) {
        let batch = batch.unwrap();
        let epoch = batch.header().leader_epoch.unwrap().0;
        for record in batch.records().unwrap() {
            let record = record.unwrap();
            records.push((record.offset.0, epoch, record.value.unwrap().to_vec()));
        }
    }
    records
}

/// Returns the timestamp and offset of the first record with the largest timestamp.
pub(crate) fn first_max_timestamp(records: impl Iterator<Item = (i64, i64)>) -> Option<(i64, i64)> {
    records.min_by_key(|(time, offset)| (std::cmp::Reverse(*time), *offset))
}

/// Reads all records, at most `bytes_max` bytes at a time.
pub(crate) fn read_all(reader: &LogReader, bytes_max: usize) -> Vec<(i64, i32, Vec<u8>)> {
    let mut all = Vec::new();
    let mut from = reader.log_start();
    loop {
        let bytes = reader.read(from, Offset(i64::MAX), bytes_max).unwrap();
        if bytes.is_empty() {
            return all;
        }
        let records = records_in(bytes);
        from = Offset(records.last().unwrap().0 + 1);
        all.extend(records);
    }
}

/// A temporary directory with one log.
pub(crate) struct Rig {
    pub(crate) root: TempDir,
    pub(crate) config: LogConfig,
    /// The checkpointed log start offset to use when opening the log.
    pub(crate) log_start: Option<Offset>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) preallocation: PreallocationLimits,
    /// The journal's limits, if the directory has a journal.
    pub(crate) journal: Option<JournalLimits>,
}

impl Rig {
    pub(crate) fn new() -> Self {
        Self::on(Arc::new(RealDisk))
    }

    /// Creates a rig on a disk whose faults the test controls.
    pub(crate) fn faulty() -> (Self, Arc<Faults>) {
        let disk = FaultyDisk::default();
        let faults = Arc::clone(&disk.0);
        (Self::on(Arc::new(disk)), faults)
    }

    pub(crate) fn on(disk: Arc<dyn Disk>) -> Self {
        let config = LogConfig {
            segment_bytes: 2048,
            index_interval_bytes: 200,
            tail_bytes_max: 0,
            ..LogConfig::default()
        };
        Self {
            root: tempfile::tempdir().unwrap(),
            config,
            log_start: None,
            disk,
            preallocation: PreallocationLimits::default(),
            journal: None,
        }
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.root.path().join("t-0")
    }

    pub(crate) fn context(&self) -> LogContext {
        let context = LogContext {
            preallocated: Arc::new(PreallocationBudget::new(self.preallocation)),
            ..LogContext::standalone(Arc::clone(&self.disk), self.root.path())
        };
        match self.journal {
            Some(limits) => context.with_journal(self.root.path(), limits).unwrap(),
            None => context,
        }
    }

    pub(crate) fn open(
        &self,
        recovery_point: i64,
        clean_shutdown: bool,
    ) -> Result<(Log, RecoveryReport), OpenError> {
        let start = LogOpenParams {
            topic_id: topic_id(),
            recovery_point: Offset(recovery_point),
            log_start: self.log_start,
            clean_shutdown,
        };
        Log::open(&self.context(), &self.dir(), self.config.clone(), start)
    }

    /// Opens a new log in epoch 0.
    pub(crate) fn fresh(&self) -> Log {
        let (mut log, _) = self.open(0, false).unwrap();
        log.assign_epoch(LeaderEpoch(0), Offset::ZERO).unwrap();
        log
    }

    /// Creates a rig and a log of `count` one-record batches.
    pub(crate) fn filled(count: usize, bytes: usize) -> (Self, Log) {
        let rig = Self::new();
        let mut log = rig.fresh();
        rig.fill(&mut log, count, bytes);
        (rig, log)
    }

    /// Appends `count` one-record batches with values of `bytes` bytes.
    pub(crate) fn fill(&self, log: &mut Log, count: usize, bytes: usize) {
        let epoch = log.latest_epoch().unwrap();
        for number in 0..count {
            let value = vec![u8::try_from(number % 251).unwrap(); bytes];
            log.append_as_leader(vec![batch_of(&[&value])], epoch, NOW)
                .unwrap();
        }
    }

    /// Returns the path of each segment's log file, by base offset.
    pub(crate) fn segments(&self) -> BTreeMap<i64, PathBuf> {
        segment_files(&self.dir(), "log")
    }
}

pub(crate) fn segment_files(dir: &Path, extension: &str) -> BTreeMap<i64, PathBuf> {
    std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|e| e == extension))
        .map(|path| {
            (
                path.file_stem().unwrap().to_str().unwrap().parse().unwrap(),
                path,
            )
        })
        .collect()
}

/// Flushes a log on this thread.
pub(crate) fn flush(log: &mut Log) {
    while let Some(request) = log.begin_flush() {
        sync(log, &request);
    }
}

/// Executes a flush request on this thread and notifies the log.
pub(crate) fn sync(log: &mut Log, request: &FlushRequest) {
    let files = request.files.iter();
    files.for_each(|file| file.sync_data().unwrap());
    log.flushed(&request.token());
}

/// The faults that a [`FaultyDisk`] injects, and counts of its calls.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// Fails every `sync_data` and `sync_dir` while set.
    pub(crate) sync: AtomicBool,
    pub(crate) syncs: AtomicUsize,
    pub(crate) reads: AtomicUsize,
    /// Every directory that was synced.
    pub(crate) dirs_synced: Mutex<Vec<PathBuf>>,
    /// While set, opening an index fails with this error.
    pub(crate) indexes: Mutex<Option<io::ErrorKind>>,
    /// While set, creating a producer snapshot fails with this error.
    pub(crate) snapshots: Mutex<Option<io::ErrorKind>>,
    /// Fails the next write with this error, after writing this many bytes.
    pub(crate) write: Mutex<Option<(io::ErrorKind, usize)>>,
    /// Fails renames with this error, after this many successful ones.
    pub(crate) renames: Mutex<Option<(io::ErrorKind, usize)>>,
    /// The number of writes that succeed before the `write` fault applies.
    pub(crate) writes_before: AtomicUsize,
    /// While set, each sync signals `entered` and then waits for `release`.
    pub(crate) gate: Mutex<Option<Gate>>,
}

#[derive(Debug)]
pub(crate) struct Gate {
    pub(crate) entered: std::sync::mpsc::Sender<()>,
    pub(crate) release: Arc<Mutex<std::sync::mpsc::Receiver<()>>>,
}

impl Faults {
    fn on_write(&self) -> CallAction {
        let mut fault = self.write.lock().unwrap();
        let remaining = self.writes_before.load(Ordering::SeqCst);
        if fault.is_some() && remaining > 0 {
            self.writes_before.store(remaining - 1, Ordering::SeqCst);
            return CallAction::Execute;
        }
        let due = fault.take();
        due.map_or(CallAction::Execute, |(kind, written)| {
            CallAction::ShortWrite(written, kind.into())
        })
    }

    fn on_sync(&self) -> io::Result<()> {
        self.syncs.fetch_add(1, Ordering::SeqCst);
        let gate = self
            .gate
            .lock()
            .unwrap()
            .as_ref()
            .map(|g| (g.entered.clone(), Arc::clone(&g.release)));
        if let Some((entered, release)) = gate {
            entered.send(()).unwrap();
            release.lock().unwrap().recv().unwrap();
        }
        if self.sync.load(Ordering::SeqCst) {
            Err(io::Error::from_raw_os_error(5))
        } else {
            Ok(())
        }
    }
}

impl Rule for Faults {
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<CallAction> {
        let fail_with = |kind: Option<io::ErrorKind>| match kind {
            Some(kind) => Err(io::Error::from(kind)),
            None => Ok(()),
        };
        let extension = path.extension().and_then(|it| it.to_str());
        match (call, extension) {
            (Call::Open(_), Some("index" | "timeindex")) => {
                fail_with(*self.indexes.lock().unwrap())?
            }
            (Call::Open(OpenMode::Empty), Some("snapshot")) => {
                fail_with(*self.snapshots.lock().unwrap())?;
            }
            (Call::Read(..), _) => drop(self.reads.fetch_add(1, Ordering::SeqCst)),
            (Call::Write(_), _) => return Ok(self.on_write()),
            (Call::Rename(_), _) => match &mut *self.renames.lock().unwrap() {
                Some((kind, 0)) => return Err((*kind).into()),
                Some((_, remaining)) => *remaining -= 1,
                None => {}
            },
            (Call::Sync, _) => self.on_sync()?,
            (Call::SyncDir, _) => {
                self.on_sync()?;
                self.dirs_synced.lock().unwrap().push(path.to_owned());
            }
            _ => {}
        }
        Ok(CallAction::Execute)
    }
}

/// The real file system, with faults.
pub(crate) type FaultyDisk = RuledDisk<Faults>;
