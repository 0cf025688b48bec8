//! Checks that Apache Kafka's dump tool can read every kind of log file (`tests/kafka-dump/check`).
//! If the tool cannot run, the files are still written and inspected.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::ControlFlow;
use std::path::Path;
use std::process::Command;

use trimaran_commit_log::{
    Checkpointed, InspectEvent, Log, LogConfig, LogDir, PreallocationLimits, RealDisk, Severity,
    find_inspect_targets, inspect_checkpoints, inspect_partition, parse_partition_dir,
};
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType, TransactionEnd};
use trimaran_sim_disk::logs::open_log;
use trimaran_types::{BrokerEpoch, LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};
use uuid::Uuid;

use crate::clean_rig::{CleanerPass, keyed, with_codec};
use crate::producers::{end_marker, sequenced_batch};
use crate::retention::open_dir;
use crate::rig::{NOW, Rig, batch_of, flush, real_disk};

/// The check's exit code when Java or Kafka's jars are unavailable.
const CANNOT_RUN: i32 = 3;

const EPOCH: LeaderEpoch = LeaderEpoch(0);

/// Preallocates from the first flush.
const EAGER: PreallocationLimits = PreallocationLimits {
    bytes_max: 1 << 20,
    chunk_bytes_min: 8192,
    chunk_bytes_max: 8192,
    flushes_min: 1,
};

struct DirWriter {
    dir: LogDir,
    ends: BTreeMap<TopicPartition, Offset>,
}

impl DirWriter {
    fn open(root: &Path) -> Self {
        let mut dir = open_dir(root);
        dir.limit_preallocation(EAGER);
        let ends = BTreeMap::new();
        Self { dir, ends }
    }

    fn log(&self, name: &str, config: LogConfig) -> Log {
        let partition = parse_partition_dir(name).unwrap();
        let topic_id = TopicId::from_uuid(Uuid::from_u128(u128::from(partition.partition.0) + 1));
        let (mut log, _) = open_log(&self.dir, name, topic_id, config).unwrap();
        if log.latest_epoch().is_none() {
            log.assign_epoch(EPOCH, Offset::ZERO).unwrap();
        }
        log
    }

    fn close(&mut self, name: &str, mut log: Log) {
        flush(&mut log);
        let partition = parse_partition_dir(name).unwrap();
        self.ends.insert(partition, log.close().unwrap());
    }

    fn stop(self) {
        self.dir.write_recovery_points().unwrap();
        self.dir.write_high_watermarks(&self.ends).unwrap();
        self.dir.write_log_starts().unwrap();
        self.dir.mark_clean_shutdown(Some(BrokerEpoch(7))).unwrap();
    }
}

/// Returns a configuration whose segments hold only a few batches.
fn small() -> LogConfig {
    Rig::new().config
}

fn append(log: &mut Log, batch: RecordBatch) {
    log.append_as_leader(vec![batch], EPOCH, NOW).unwrap();
}

/// Builds a batch with null keys, values and header values.
fn sparse(n: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let at = Timestamp(NOW.0 + n * 37 % 100);
    let key = format!("key {n}");
    let key = Some(key.as_bytes());
    let trace: &[(&str, Option<&[u8]>)] = &[("trace", Some(b"1")), ("none", None)];
    builder.push(at, key, Some(b"value"), trace).unwrap();
    builder.push(at, key, None, &[]).unwrap();
    builder.push(at, None, Some(b""), &[]).unwrap();
    builder.push(at, None, None, &[("only", None)]).unwrap();
    builder.build().unwrap()
}

/// Writes a log that is killed with preallocated space after its data.
fn killed(root: &Path) {
    let writer = DirWriter::open(root);
    let config = LogConfig {
        segment_bytes: 50_000,
        ..small()
    };
    let mut log = writer.log("killed-0", config);
    for n in 0..4 {
        append(&mut log, sparse(n));
        flush(&mut log);
    }
    let path = log.dir().join("00000000000000000000.log");
    assert!(
        fs::metadata(path).unwrap().len() > log.bytes(),
        "no preallocated space"
    );
}

fn plain_and_compressed(writer: &mut DirWriter) {
    let mut log = writer.log("plain-1", small());
    for n in 0..100 {
        append(&mut log, with_codec(&sparse(n), n));
    }
    writer.close("plain-1", log);
    let mut log = writer.log("large-2", LogConfig::default());
    let value: Vec<u8> = (0..3_000_000_u32).map(|n| n.to_le_bytes()[1]).collect();
    for n in 0..5 {
        append(&mut log, with_codec(&batch_of(&[&value]), n));
    }
    writer.close("large-2", log);
    let config = LogConfig {
        timestamp_type: TimestampType::LogAppendTime,
        ..small()
    };
    let mut log = writer.log("append-time-3", config);
    for n in 0..40 {
        append(&mut log, with_codec(&sparse(n), n));
    }
    writer.close("append-time-3", log);
}

fn transactions(writer: &mut DirWriter) {
    let mut log = writer.log("transactions-4", small());
    let end = |log: &mut Log, producer, end| {
        let marker = end_marker(producer, end);
        log.append_as_coordinator(vec![marker], EPOCH, NOW).unwrap();
    };
    for round in 0..12 {
        append(&mut log, sequenced_batch(1, 0, round * 3, 3, false));
        append(&mut log, sequenced_batch(2, 0, round * 2, 2, true));
        append(&mut log, sequenced_batch(3, 0, round, 1, true));
        end(&mut log, (2, 0), TransactionEnd::Abort);
        end(&mut log, (3, 0), TransactionEnd::Commit);
    }
    append(&mut log, sequenced_batch(4, 0, 0, 2, true));
    writer.close("transactions-4", log);
}

fn compacted(writer: &mut DirWriter) {
    let config = LogConfig {
        compacted: true,
        segment_bytes: 1024,
        ..small()
    };
    let mut log = writer.log("compacted-5", config);
    for n in 0..120 {
        let key = format!("k{}", n % 7);
        let value = format!("value {n}");
        let is_tombstone = n % 11 == 0;
        let batch = keyed(&[(&key, (!is_tombstone).then_some(&value))]);
        append(&mut log, with_codec(&batch, n));
    }
    flush(&mut log);
    let report = CleanerPass::default().run(&mut log).unwrap().unwrap();
    assert!(report.records_dropped > 50, "{report:?}");
    writer.close("compacted-5", log);
}

fn retained(writer: &mut DirWriter) {
    let mut log = writer.log("retained-6", small());
    for n in 0..40 {
        append(&mut log, sparse(n));
    }
    flush(&mut log);
    // This offset is in the middle of a batch.
    log.advance_log_start(Offset(110));
    writer.dir.write_log_starts().unwrap();
    let deleted = log.delete_segments(log.log_start()).unwrap().unwrap();
    deleted.remove().unwrap();
    writer.close("retained-6", log);
}

/// Writes all the logs and shuts down cleanly.
fn write(root: &Path) {
    killed(root);
    let mut writer = DirWriter::open(root);
    let mut log = writer.log("killed-0", small());
    append(&mut log, sparse(4));
    writer.close("killed-0", log);
    plain_and_compressed(&mut writer);
    transactions(&mut writer);
    compacted(&mut writer);
    retained(&mut writer);
    writer.stop();
}

/// The totals from Trimaran's own inspection.
#[derive(Debug, Default)]
struct Inspected {
    /// The number of non-empty segments.
    segments: usize,
    batches: u64,
    records: u64,
    aborted: usize,
    producers: usize,
    kinds: BTreeSet<String>,
}

impl Inspected {
    fn from_root(root: &Path) -> Self {
        let mut all = Self::default();
        let locations = find_inspect_targets(&RealDisk, root).unwrap();
        let checkpoints = inspect_checkpoints(&RealDisk, &root.join("logs")).unwrap();
        for dir in locations.partitions {
            let name = dir.file_name().unwrap().to_str().unwrap();
            let partition = parse_partition_dir(name).unwrap();
            all.add(&dir, &Checkpointed::from_files(&checkpoints, &partition));
        }
        all
    }

    fn add(&mut self, dir: &Path, checkpointed: &Checkpointed) {
        let mut on_event = |event: &InspectEvent<'_>| {
            self.aborted += usize::from(matches!(event, InspectEvent::Aborted(_)));
            self.producers += usize::from(matches!(event, InspectEvent::Producer(_)));
            ControlFlow::Continue(())
        };
        let summary = inspect_partition(&real_disk(), dir, checkpointed, &mut on_event).unwrap();
        assert!(summary.worst <= Some(Severity::Note), "{summary:?}");
        self.batches += summary.batches;
        self.records += summary.records;
        for entry in fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap();
            let path = entry.path();
            let bytes = entry.metadata().unwrap().len();
            let kind = path.extension().unwrap_or(path.file_name().unwrap());
            let kind = kind.to_str().unwrap().to_owned();
            self.segments += usize::from(kind == "log" && bytes > 0);
            self.kinds.extend((bytes > 0).then_some(kind));
        }
    }
}

#[test]
fn kafka_reads_every_kind_of_file() {
    let root = tempfile::tempdir().unwrap();
    write(root.path());
    let ours = Inspected::from_root(root.path());
    assert!(ours.aborted == 12 && ours.producers > 4, "{ours:?}");
    let expected = [
        "gaps-allowed",
        "index",
        "leader-epoch-checkpoint",
        "log",
        "metadata",
        "snapshot",
        "timeindex",
        "txnindex",
        "txnindex-checksums",
    ];
    assert!(ours.kinds.iter().eq(expected.iter()), "{ours:?}");
    let check = Path::new("../../tests/kafka-dump/check");
    let output = Command::new(check).arg(root.path()).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.code() == Some(CANNOT_RUN) {
        trimaran_test_support::skip(errors);
        return;
    }
    assert!(output.status.success(), "{errors}");
    let Inspected {
        segments,
        batches,
        records,
        aborted,
        producers,
        ..
    } = ours;
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        format!(
            "Kafka has read {segments} segments, {batches} batches, {records} records, \
             {aborted} aborted transactions, {producers} producers in snapshots\n"
        )
    );
}
