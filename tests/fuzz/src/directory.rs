//! A log directory with one log, which is written once and then corrupted by each fuzz input.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use trimaran_commit_log::{Log, LogConfig, LogDir, parse_partition_dir};
use trimaran_records::{
    BatchBuilder, BatchProducer, EndMarker, Record, RecordBatch, TimestampType, TransactionEnd,
};
use trimaran_types::{
    BrokerId, ClusterId, DirectoryId, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp,
    TopicId, TopicPartition,
};
use uuid::Uuid;

use crate::memory_disk::{MemoryDisk, Tree};

/// The path of the data directory on the in-memory disk.
const ROOT: &str = "/data";
const LOG: &str = "logs/t-0";

pub(crate) const RECORDS: i64 = 60;
/// The log start offset, after the first record was deleted.
pub(crate) const LOG_START: Offset = Offset(1);
/// The first offset written by an idempotent producer.
const IDEMPOTENT_START: i64 = 20;
/// The first offset of another producer's transaction, which `MARKER` aborts.
pub(crate) const TRANSACTION: Offset = Offset(40);
pub(crate) const MARKER: Offset = Offset(44);
pub(crate) const ABORTED: ProducerId = ProducerId(7);

/// The records below this offset were synced when the previous process was killed.
pub(crate) const SYNCED_END: Offset = Offset(RECORDS / 2 + 1);

/// The memory allowance for opening the uncorrupted directory, about twice the measured usage. It
/// covers about 12 KiB of files, both as read and as rewritten on the disk, the state of one log
/// and its open files, 4 KiB blocks for header scans, and 256 transaction index entries.
pub const DIRECTORY_BYTES: usize = 32 * 1024;

fn value(offset: i64) -> Vec<u8> {
    let mut value = offset.to_be_bytes().to_vec();
    value.resize(
        8 + usize::try_from(offset % 7 * 40).expect("the value is in range"),
        9,
    );
    value
}

pub(crate) const fn timestamp(offset: i64) -> Timestamp {
    Timestamp(1_700_000_000_000 + offset * 10)
}

/// Returns whether `record` is the one that was written at `offset`.
pub(crate) fn is_written(record: &Record, is_control: bool, offset: i64) -> bool {
    let is_marker = offset == MARKER.0;
    record.timestamp == timestamp(offset)
        && is_control == is_marker
        && (is_marker || record.value.as_deref() == Some(&value(offset)[..]))
}

fn batch(offset: i64) -> RecordBatch {
    let epoch = ProducerEpoch(0);
    if offset == MARKER.0 {
        let marker = EndMarker {
            end: TransactionEnd::Abort,
            coordinator_epoch: 0,
            timestamp: timestamp(offset),
        };
        return marker.to_batch(ABORTED, epoch);
    }
    let plain = BatchBuilder::new(TimestampType::CreateTime);
    let sequence = |from: i64| i32::try_from(offset - from).expect("the value is in range");
    let batch_producer = |id, base_sequence| BatchProducer {
        id,
        epoch,
        base_sequence,
    };
    let mut builder = match offset {
        ..IDEMPOTENT_START => plain,
        40..44 => {
            let producer = batch_producer(ABORTED, sequence(TRANSACTION.0));
            plain.producer(producer).transactional()
        }
        ..40 => plain.producer(batch_producer(ProducerId(5), sequence(IDEMPOTENT_START))),
        _ => plain.producer(batch_producer(
            ProducerId(5),
            sequence(IDEMPOTENT_START + 5),
        )),
    };
    builder
        .push(timestamp(offset), None, Some(&value(offset)), &[])
        .expect("the record fits in a batch");
    builder.build().expect("the batch has a record")
}

pub(crate) fn partition() -> TopicPartition {
    parse_partition_dir("t-0").expect("the partition name is valid")
}

pub(crate) fn open_dir(disk: &MemoryDisk) -> Option<LogDir> {
    LogDir::open(
        Arc::new(disk.clone()),
        Path::new(ROOT),
        ClusterId::from_uuid(Uuid::from_u128(1)),
        BrokerId(1),
        DirectoryId::from_uuid(Uuid::from_u128(2)),
    )
    .ok()
}

pub(crate) fn open_log(dir: &LogDir) -> Option<Log> {
    let partition = partition();
    let params = dir.open_params(&partition, TopicId::from_uuid(Uuid::from_u128(3)));
    let config = LogConfig {
        segment_bytes: 4096,
        index_interval_bytes: 200,
        tail_bytes_max: 0,
        ..LogConfig::default()
    };
    let path = dir.partition_dir(&partition);
    Log::open(dir.context(), &path, config, params)
        .ok()
        .map(|(log, _)| log)
}

fn build_tree(cleanly: bool) -> Tree {
    let disk = MemoryDisk::default();
    let dir = open_dir(&disk).expect("an empty disk opens");
    let mut log = open_log(&dir).expect("a new log opens");
    for offset in 0..RECORDS {
        if offset % 20 == 0 {
            let epoch = LeaderEpoch(i32::try_from(offset / 20).expect("the value is in range"));
            log.assign_epoch(epoch, log.log_end())
                .expect("the epoch is new");
        }
        let epoch = log.latest_epoch().expect("an epoch was assigned");
        let (batches, now) = (vec![batch(offset)], timestamp(offset));
        let appended = if offset == MARKER.0 {
            log.append_as_coordinator(batches, epoch, now)
        } else {
            log.append_as_leader(batches, epoch, now)
        };
        appended.expect("the batch is valid");
        if offset == RECORDS / 2 {
            let request = log
                .begin_checkpoint()
                .expect("the in-memory disk cannot fail")
                .expect("the log has unflushed records");
            log.flushed(&request.token());
        }
    }
    log.advance_log_start(LOG_START);
    if cleanly {
        log.close().expect("the log closes");
    }
    dir.write_recovery_points()
        .expect("the in-memory disk cannot fail");
    dir.write_high_watermarks(&[(partition(), Offset(3))].into())
        .expect("the in-memory disk cannot fail");
    dir.write_log_starts()
        .expect("the in-memory disk cannot fail");
    if cleanly {
        dir.mark_clean_shutdown(None)
            .expect("the in-memory disk cannot fail");
    }
    drop(dir);
    disk.tree()
}

/// A log directory as the previous process left it.
#[derive(Debug, Clone)]
pub struct Directory {
    pub(crate) tree: Tree,
    /// Whether the log end offset was recorded by a clean shutdown.
    pub(crate) is_end_recorded: bool,
}

impl Directory {
    /// Returns the directory after a clean shutdown, or after a crash with half of the log beyond
    /// the recovery point.
    pub fn after_shutdown(cleanly: bool) -> Self {
        static TREES: OnceLock<[Tree; 2]> = OnceLock::new();
        let trees = TREES.get_or_init(|| [build_tree(false), build_tree(true)]);
        Self {
            tree: trees[usize::from(cleanly)].clone(),
            is_end_recorded: cleanly,
        }
    }

    /// Writes a file at `path`, relative to the data directory.
    pub fn put(&mut self, path: &str, content: Vec<u8>) {
        self.tree.put(&Path::new(ROOT).join(path), content);
    }

    /// Returns the content of the file at `path`, relative to the data directory.
    pub fn file(&mut self, path: &str) -> Option<&mut Vec<u8>> {
        self.tree.file_mut(&Path::new(ROOT).join(path))
    }

    /// Removes the file at `path`, relative to the data directory.
    pub fn remove(&mut self, path: &str) {
        self.tree.remove(&Path::new(ROOT).join(path));
    }

    /// Returns the sorted paths of the log's files that end with `suffix`.
    pub fn log_files(&self, suffix: &str) -> Vec<String> {
        let names = self.tree.files_in(&log_dir()).filter_map(|(path, _)| {
            let name = path.file_name()?.to_str()?;
            name.ends_with(suffix).then(|| format!("{LOG}/{name}"))
        });
        names.collect()
    }

    /// Returns the total size of all files, which is the input size for the memory bound.
    pub fn bytes(&self) -> usize {
        self.tree.bytes()
    }
}

pub(crate) fn logs_dir() -> PathBuf {
    Path::new(ROOT).join("logs")
}

pub(crate) fn log_dir() -> PathBuf {
    Path::new(ROOT).join(LOG)
}
