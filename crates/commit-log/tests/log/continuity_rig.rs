//! Helpers for the continuity tests: a small log, and every way in which its files can lose the
//! bytes from inside one batch to the same position in a later one.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use trimaran_commit_log::{
    Checkpointed, Log, LogReader, OpenError, ReadError, RealDisk, RecoveryReport,
    inspect_flushed_ends, parse_partition_dir, stored_flushed_end,
};
use trimaran_records::BatchHeader;
use trimaran_sim_disk::logs::open_log;
use trimaran_types::{LeaderEpoch, Offset};

use crate::retention::open_dir;
use crate::rig::{NOW, Rig, batch_of, flush, records_in, segment_files, topic_id};

const SEGMENT_BYTES: u64 = 1100;

/// The positions in a batch at which a loss may start and end: before the base offset, after it,
/// after the length, and just before the checksum.
const HEADER_POSITIONS: [usize; 4] = [0, 8, 12, 17];

/// Returns the values of each batch. Some batches have equal sizes, so that a later one can end up
/// exactly where an earlier one was and an index entry still points to a batch.
pub(crate) fn batches() -> Vec<Vec<Vec<u8>>> {
    let records = |number: u8| match number % 5 {
        3 => 3,
        4 => 2,
        _ => 1,
    };
    let value = |number: u8, record: u8| [number, record].repeat(30);
    (0..26)
        .map(|number| (0..records(number)).map(|it| value(number, it)).collect())
        .collect()
}

pub(crate) fn append(log: &mut Log, batches: &[Vec<Vec<u8>>]) {
    for batch in batches {
        let values: Vec<&[u8]> = batch.iter().map(Vec::as_slice).collect();
        log.append_as_leader(vec![batch_of(&values)], LeaderEpoch(0), NOW)
            .unwrap();
    }
}

/// Returns the value at each offset.
pub(crate) fn values() -> Vec<Vec<u8>> {
    batches().into_iter().flatten().collect()
}

pub(crate) fn end() -> i64 {
    i64::try_from(values().len()).unwrap()
}

pub(crate) fn rig() -> Rig {
    let mut rig = Rig::new();
    rig.config.segment_bytes = SEGMENT_BYTES;
    rig
}

/// A batch's file position and offset range.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchLocation {
    pub(crate) position: usize,
    pub(crate) base: i64,
    pub(crate) end: i64,
}

/// A range of bytes lost from one file.
#[derive(Debug)]
pub(crate) struct Loss {
    pub(crate) path: PathBuf,
    pub(crate) original: Vec<u8>,
    pub(crate) from: BatchLocation,
    pub(crate) to: BatchLocation,
    pub(crate) header_position: usize,
    /// The first untrustworthy batch: either the one that now has another batch's records, or the
    /// one before the batches that were lost entirely.
    pub(crate) suspect: BatchLocation,
    /// Whether `to` is the last batch of its segment. `ends_log` is the equivalent for the log.
    pub(crate) ends_segment: bool,
    pub(crate) ends_log: bool,
}

impl Loss {
    pub(crate) fn apply(&self) {
        let mut rest = self.original.clone();
        rest.drain(
            self.from.position + self.header_position..self.to.position + self.header_position,
        );
        fs::write(&self.path, rest).unwrap();
    }

    pub(crate) fn undo(&self) {
        fs::write(&self.path, &self.original).unwrap();
    }

    /// Returns whether recovery cannot detect the loss if the log is synced up to `synced_end`.
    /// This is so if the merged batch is the last in its file and only unsynced batches could be
    /// missing after it.
    pub(crate) fn is_undetectable(&self, synced_end: i64) -> bool {
        let end = self.from.base + self.to.end - self.to.base;
        self.header_position > 0 && (self.ends_log || self.ends_segment) && end >= synced_end
    }
}

pub(crate) fn batch_locations(original: &[u8]) -> Vec<BatchLocation> {
    let (mut locations, mut position) = (Vec::new(), 0);
    while let Ok(header) = BatchHeader::parse(&original[position..]) {
        let (base, end) = (header.base_offset.0, header.next_offset().0);
        locations.push(BatchLocation {
            position,
            base,
            end,
        });
        position += header.total_bytes();
    }
    locations
}

/// Returns every possible loss in a log's files.
pub(crate) fn losses(dir: &Path) -> Vec<Loss> {
    let mut losses = Vec::new();
    for (_, path) in segment_files(dir, "log") {
        let original = fs::read(&path).unwrap();
        let batches = batch_locations(&original);
        for (number, from) in batches.iter().enumerate() {
            let before = batches[number.saturating_sub(1)];
            for to in &batches[number + 1..] {
                losses.extend(HEADER_POSITIONS.map(|header_position| Loss {
                    path: path.clone(),
                    original: original.clone(),
                    from: *from,
                    to: *to,
                    header_position,
                    suspect: if header_position == 0 { before } else { *from },
                    ends_segment: Some(to.end) == batches.last().map(|last| last.end),
                    ends_log: to.end == end(),
                }));
            }
        }
    }
    assert!(losses.len() > 200, "{}", losses.len());
    losses
}

/// Reads from every offset, asserts that each returned record is correct, and returns the readable
/// offsets.
pub(crate) fn readable_offsets(reader: &LogReader, loss: &Loss) -> BTreeSet<i64> {
    let written = values();
    let mut offsets = BTreeSet::new();
    for bytes_max in [1, 300, 1 << 20] {
        for from in reader.log_start().0..reader.log_end().0 {
            let bytes = match reader.read(Offset(from), Offset(i64::MAX), bytes_max) {
                Ok(bytes) => bytes,
                Err(ReadError::Corrupt { .. }) => continue,
                Err(other) => panic!("{loss:?}: {other}"),
            };
            let records = records_in(bytes);
            assert!(!records.is_empty(), "{loss:?}: nothing at {from}");
            for (offset, _, value) in records {
                let expected = &written[usize::try_from(offset).unwrap()];
                assert_eq!(
                    &value, expected,
                    "{loss:?}: offset {offset}, read from {from}"
                );
                offsets.insert(offset);
            }
        }
    }
    offsets
}

/// Resets a directory to the given files.
pub(crate) fn restore(dir: &Path, files: &[(PathBuf, Vec<u8>)]) {
    fs::remove_dir_all(dir).unwrap();
    fs::create_dir(dir).unwrap();
    for (path, content) in files {
        fs::write(path, content).unwrap();
    }
}

pub(crate) fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let entries = fs::read_dir(dir).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths
        .map(|path| (path.clone(), fs::read(&path).unwrap()))
        .collect()
}

/// A killed log in a directory that records flushed end offsets. The tests restore it after each
/// loss.
pub(crate) struct KilledLog {
    root: tempfile::TempDir,
    rig: Rig,
    pub(crate) flushed_end: i64,
}

impl KilledLog {
    pub(crate) fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let rig = rig();
        let dir = open_dir(root.path());
        let (mut log, _) = open_log(&dir, "t-0", topic_id(), rig.config.clone()).unwrap();
        log.assign_epoch(LeaderEpoch(0), Offset(0)).unwrap();
        let batches = batches();
        append(&mut log, &batches[..12]);
        flush(&mut log);
        let flushed_end = log.flushed_end().0;
        append(&mut log, &batches[12..]);
        drop((log, dir));
        Self {
            root,
            rig,
            flushed_end,
        }
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.root.path().join("logs")
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.logs().join("t-0")
    }

    pub(crate) fn open(&self) -> Result<(Log, RecoveryReport), OpenError> {
        let dir = open_dir(self.root.path());
        open_log(&dir, "t-0", topic_id(), self.rig.config.clone())
    }

    pub(crate) fn checkpointed(&self) -> Checkpointed {
        let partition = parse_partition_dir("t-0").unwrap();
        let ends = inspect_flushed_ends(&RealDisk, &self.logs()).unwrap();
        let flushed_end = stored_flushed_end(&RealDisk, &self.dir(), &partition, &ends);
        assert_eq!(flushed_end, Some(Offset(self.flushed_end)));
        Checkpointed {
            flushed_end,
            ..Checkpointed::default()
        }
    }
}
