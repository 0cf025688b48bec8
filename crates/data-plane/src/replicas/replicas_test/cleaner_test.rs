//! Tests the log cleaner with blocked logs, corruption and throttling.

use std::sync::Arc;
use std::time::Duration;

use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
use trimaran_types::replica::RequiredAcks;
use trimaran_types::{BrokerId, Offset, ProducerEpoch, ProducerId, Timestamp, TopicIdPartition};

use super::pair::{ONE, Pair, TWO};
use crate::config::LogCleanerConfig;
use crate::log_cleaner::LogCleaner;
use crate::partition::{AppendOrigin, CloseMode, PartitionHandle};

const LONG: Duration = Duration::from_secs(20);

/// One thread with a short backoff.
const FAST: LogCleanerConfig = LogCleanerConfig {
    is_enabled: true,
    threads: 1,
    dedupe_bytes_max: 1 << 20,
    io_bytes: 64 << 10,
    io_bytes_per_second_max: None,
    backoff: Duration::from_millis(20),
};

fn cleaner(pair: &Pair, broker: BrokerId, config: LogCleanerConfig) -> Arc<LogCleaner> {
    LogCleaner::start(Arc::clone(&pair.broker(broker).replicas), config).unwrap()
}

async fn stop(cleaner: Arc<LogCleaner>) {
    let stopped = tokio::task::spawn_blocking(move || cleaner.stop());
    let in_time = tokio::time::timeout(LONG, stopped).await;
    in_time.expect("stopped in time").unwrap();
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let reached = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let in_time = tokio::time::timeout(LONG, reached).await;
    assert!(in_time.is_ok(), "timed out waiting for {what}");
}

/// Returns the value of a cleaner metric.
fn metric(cleaner: &LogCleaner, name: &str) -> u64 {
    let observations = cleaner.stats().observations(0);
    let observation = observations.iter().find(|entry| entry.0 == name);
    observation.expect("shown").2
}

fn handle(pair: &Pair, broker: BrokerId, id: TopicIdPartition) -> PartitionHandle {
    pair.broker(broker).replicas.get(id).unwrap()
}

fn keyed(producer: Option<BatchProducer>, key: &str, value: &str) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    if let Some(producer) = producer {
        builder = builder.producer(producer).transactional();
    }
    let (key, value) = (Some(key.as_bytes()), Some(value.as_bytes()));
    builder.push(Timestamp(1), key, value, &[]).unwrap();
    builder.build().unwrap()
}

async fn append(pair: &Pair, id: TopicIdPartition, batch: RecordBatch) {
    let replicas = &pair.broker(ONE).replicas;
    // A coordinator append skips transaction verification.
    let origin = AppendOrigin::Coordinator(None);
    let appended = replicas.append_from(origin, id, vec![batch], RequiredAcks::All, LONG);
    appended.await.unwrap();
}

/// Appends superseded records until three more segments are sealed.
async fn fill(pair: &Pair, id: TopicIdPartition) {
    let before = handle(pair, ONE, id).reader().sealed_segments().len();
    let value = "x".repeat(200);
    while handle(pair, ONE, id).reader().sealed_segments().len() < before + 3 {
        append(pair, id, keyed(None, "k", &value)).await;
    }
}

/// Creates a compacted topic led by broker 1.
async fn create_compacted_topic(
    pair: &Pair,
    name: &str,
    replicas: &[BrokerId],
) -> TopicIdPartition {
    let id = pair.create(name, replicas, replicas).await;
    for (name, value) in [
        ("segment.bytes", "1024"),
        ("min.insync.replicas", "1"),
        ("min.cleanable.dirty.ratio", "0"),
        ("cleanup.policy", "compact"),
    ] {
        pair.set_config(id, name, value);
    }
    for broker in replicas {
        pair.until(*broker, id, |status| status.needs_keys).await;
    }
    id
}

/// Counts the records that remain in all sealed segments but the last.
fn sealed_record_count(handle: &PartitionHandle) -> usize {
    let reader = handle.reader();
    let segments = reader.sealed_segments();
    let end = Offset(segments.last().map_or(0, |last| last.base.0));
    let (mut from, mut records) = (Offset(0), 0);
    while from < end {
        let bytes = reader.read(from, end, 1).unwrap();
        if bytes.is_empty() {
            break;
        }
        let header = trimaran_records::BatchHeader::parse(&bytes).unwrap();
        records += header.record_count as usize;
        from = header.next_offset();
    }
    records
}

#[tokio::test]
async fn open_transaction_does_not_block_compaction_of_other_logs() {
    let pair = Pair::start().await;
    let other = create_compacted_topic(&pair, "other", &[ONE]).await;
    fill(&pair, other).await;
    let first = cleaner(&pair, ONE, FAST);
    until("the first pass", || {
        metric(&first, "log_cleaner_passes") > 0
    })
    .await;
    assert!(sealed_record_count(&handle(&pair, ONE, other)) < 3);
    stop(first).await;
    // Make the log dirty again, with a lower dirty ratio than a log that was never cleaned.
    fill(&pair, other).await;
    let before = sealed_record_count(&handle(&pair, ONE, other));
    assert!(before > 5, "{before}");
    let blocked = create_compacted_topic(&pair, "held", &[ONE]).await;
    let producer = BatchProducer {
        id: ProducerId(5),
        epoch: ProducerEpoch(0),
        base_sequence: 0,
    };
    append(&pair, blocked, keyed(Some(producer), "t", "1")).await;
    fill(&pair, blocked).await;
    let second = cleaner(&pair, ONE, FAST);
    until("the other log", || {
        sealed_record_count(&handle(&pair, ONE, other)) < 3
    })
    .await;
    stop(second).await;
}

#[tokio::test]
async fn dynamic_number_of_threads_replaces_that_of_the_file() {
    let pair = Pair::start().await;
    let id = create_compacted_topic(&pair, "flights", &[ONE]).await;
    fill(&pair, id).await;
    let cleaner = cleaner(&pair, ONE, LogCleanerConfig { threads: 0, ..FAST });
    pair.set_cluster_config("log.cleaner.threads", "2");
    until("a pass", || {
        cleaner.start_missing_threads().unwrap();
        metric(&cleaner, "log_cleaner_passes") > 0
    })
    .await;
    stop(cleaner).await;
}

#[tokio::test]
async fn corruption_found_by_the_cleaner_rebuilds_the_replica() {
    let mut pair = Pair::start().await;
    let id = create_compacted_topic(&pair, "flights", &[ONE, TWO]).await;
    fill(&pair, id).await;
    let end = handle(&pair, ONE, id).status().log_end;
    pair.until(TWO, id, |status| status.high_watermark == end)
        .await;
    pair.forward_reports(TWO);
    let path = pair
        .log_dir(TWO, "flights-0")
        .join("00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[70] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let cleaner = cleaner(&pair, TWO, FAST);
    let replicas = Arc::clone(&pair.broker(TWO).replicas);
    until("the replica to be recreated", || {
        replicas.recreated_replicas() == 1
    })
    .await;
    pair.until_isr(id, &[ONE, TWO]).await;
    until("the recreated replica to be cleaned", || {
        replicas.get(id).is_some_and(|handle| {
            handle.reader().sealed_segments().len() > 1 && sealed_record_count(&handle) < 3
        })
    })
    .await;
    assert_eq!(cleaner.uncleanable_count(), 0);
    assert_eq!(replicas.dirs().damaged_logs_kept(), 1);
    stop(cleaner).await;
}

#[tokio::test]
async fn close_and_stop_interrupt_a_throttled_cleaner() {
    for closes_log in [true, false] {
        let pair = Pair::start().await;
        let id = create_compacted_topic(&pair, "flights", &[ONE]).await;
        pair.set_config(id, "segment.bytes", "262144");
        pair.until(ONE, id, |status| status.batch_bytes_max > 100_000)
            .await;
        let value = "x".repeat(60_000);
        while handle(&pair, ONE, id).reader().sealed_segments().is_empty() {
            append(&pair, id, keyed(None, "k", &value)).await;
        }
        // At this rate, each read takes a minute.
        let slow = LogCleanerConfig {
            io_bytes_per_second_max: Some(1024),
            ..FAST
        };
        let cleaner = cleaner(&pair, ONE, slow);
        until("a first read", || {
            metric(&cleaner, "log_cleaner_io_bytes") > 0
        })
        .await;
        if closes_log {
            let handle = handle(&pair, ONE, id);
            let closed = tokio::time::timeout(LONG, handle.close(CloseMode::Discard)).await;
            closed.expect("closed in time").unwrap();
        }
        stop(cleaner).await;
    }
}
