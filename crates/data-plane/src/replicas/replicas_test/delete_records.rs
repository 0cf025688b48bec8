//! Tests DeleteRecords and retention across replicas.

use std::sync::Arc;
use std::time::Duration;

use trimaran_records::{BatchBuilder, RecordBatch, TimestampType, split};
use trimaran_sim_disk::RuledDisk;
use trimaran_types::replica::{Isolation, ReadQuery, RequiredAcks};
use trimaran_types::{BrokerId, KafkaError, Offset, Timestamp, TopicIdPartition};

use super::bad_disk::{BadDisk, ENOSPC};
use super::pair::{ONE, Pair, TWO};
use crate::log_retention::LogRetention;
use crate::partition::{PartitionError, PartitionRole};

const LONG: Duration = Duration::from_secs(20);

impl Pair {
    async fn delete_records(
        &self,
        broker: BrokerId,
        id: TopicIdPartition,
        before: i64,
    ) -> Result<Offset, PartitionError> {
        let replicas = &self.broker(broker).replicas;
        replicas.delete_records(id, Offset(before), LONG).await
    }

    async fn read_at(
        &self,
        broker: BrokerId,
        id: TopicIdPartition,
        offset: i64,
    ) -> Result<Vec<i64>, PartitionError> {
        let query = ReadQuery {
            offset: Offset(offset),
            bytes_max: 1 << 20,
            bytes_min: 1,
            wait_ms: 0,
            isolation: Isolation::ReadUncommitted,
        };
        let records = self.broker(broker).replicas.read(id, &query).await?;
        let batches = split(records.bytes).map(|batch| batch.unwrap());
        Ok(batches
            .flat_map(|batch| batch.records().unwrap())
            .map(|record| record.unwrap().offset.0)
            .collect())
    }
}

fn three_records(text: &str) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for _ in 0..3 {
        let value = Some(text.as_bytes());
        builder.push(Timestamp(1), None, value, &[]).unwrap();
    }
    builder.build().unwrap()
}

/// Appends `batches` batches of three records each.
async fn fill(pair: &Pair, id: TopicIdPartition, batches: usize) {
    for _ in 0..batches {
        let replicas = &pair.broker(ONE).replicas;
        let append = replicas.append(id, vec![three_records("x")], RequiredAcks::All, LONG);
        append.await.unwrap();
    }
}

#[tokio::test]
async fn delete_records_completes_after_all_replicas_apply_it() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    fill(&pair, id, 4).await;
    // Offset 7 is in the middle of a batch.
    assert_eq!(pair.delete_records(ONE, id, 7).await.unwrap(), Offset(7));
    for broker in [ONE, TWO] {
        let status = pair.broker(broker).replicas.get(id).unwrap().status();
        assert_eq!(status.log_start, Offset(7), "{broker}");
    }
    // Repeating the deletion, or using a lower offset, changes nothing.
    assert_eq!(pair.delete_records(ONE, id, 7).await.unwrap(), Offset(7));
    assert_eq!(pair.delete_records(ONE, id, 2).await.unwrap(), Offset(7));
    let error = pair.read_at(ONE, id, 6).await.unwrap_err();
    let PartitionError::OffsetOutOfRange {
        log_start,
        high_watermark,
        ..
    } = error
    else {
        panic!("{error:?}");
    };
    assert_eq!((log_start, high_watermark), (Offset(7), Offset(12)));
    // As in Kafka, the read returns the whole batch. The front end skips the deleted first record.
    assert_eq!(pair.read_at(ONE, id, 7).await.unwrap()[0], 6);
    // The next leader has the same log start offset.
    pair.elect(id, TWO);
    pair.until(TWO, id, |status| status.role == PartitionRole::Leader)
        .await;
    pair.append(TWO, id, "y").await.unwrap();
    assert_eq!(
        pair.read_at(TWO, id, 6).await.unwrap_err().kafka_error(),
        KafkaError::OffsetOutOfRange
    );
    assert_eq!(pair.delete_records(TWO, id, 13).await.unwrap(), Offset(13));
    pair.append(TWO, id, "z").await.unwrap();
    assert_eq!(pair.read_at(TWO, id, 13).await.unwrap(), [13]);
}

#[tokio::test]
async fn deleted_records_stay_deleted_after_a_follower_crash() {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    fill(&pair, id, 4).await;
    assert_eq!(pair.delete_records(ONE, id, 7).await.unwrap(), Offset(7));
    let checkpoint = pair
        .dir_path(TWO, 0)
        .join("logs/log-start-offset-checkpoint");
    let text = std::fs::read_to_string(checkpoint).unwrap_or_default();
    assert!(text.contains("flights 0 7\n"), "{text:?}");
    pair.crash(TWO).await;
    pair.crash(ONE).await;
    pair.elect(id, TWO);
    pair.restart(TWO).await;
    pair.until(TWO, id, |status| status.role == PartitionRole::Leader)
        .await;
    let status = pair.broker(TWO).replicas.get(id).unwrap().status();
    assert_eq!(status.log_start, Offset(7));
}

#[tokio::test]
async fn invalid_deletion_is_rejected_without_effect() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    fill(&pair, id, 2).await;
    let error_code = |result: Result<Offset, PartitionError>| result.unwrap_err().kafka_error();
    assert_eq!(
        error_code(pair.delete_records(ONE, id, 7).await),
        KafkaError::OffsetOutOfRange
    );
    assert_eq!(
        error_code(pair.delete_records(TWO, id, 1).await),
        KafkaError::NotLeaderOrFollower
    );
    pair.set_config(id, "cleanup.policy", "compact");
    let result = async {
        loop {
            match pair.delete_records(ONE, id, 0).await {
                Ok(_) => tokio::time::sleep(Duration::from_millis(2)).await,
                result => return error_code(result),
            }
        }
    };
    let result = tokio::time::timeout(LONG, result).await.unwrap();
    assert_eq!(result, KafkaError::PolicyViolation);
    assert_eq!(pair.read_at(ONE, id, 0).await.unwrap().len(), 6);
}

#[tokio::test]
async fn deletion_times_out_on_a_stalled_follower() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    fill(&pair, id, 2).await;
    pair.broker(TWO).fetchers.stop();
    let replicas = &pair.broker(ONE).replicas;
    let result = replicas
        .delete_records(id, Offset(3), Duration::from_millis(50))
        .await;
    assert_eq!(
        result.unwrap_err().kafka_error(),
        KafkaError::RequestTimedOut
    );
    assert!(
        pair.read_at(ONE, id, 2).await.is_err(),
        "the leader has already deleted the records"
    );
    // After the follower leaves the ISR, the deletion does not wait for it.
    pair.shrink_isr(id, &[ONE]);
    assert_eq!(
        replicas.delete_records(id, Offset(4), LONG).await.unwrap(),
        Offset(4)
    );
}

#[tokio::test]
async fn new_replica_adopts_a_log_start_offset_inside_a_batch() {
    let mut pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    fill(&pair, id, 3).await;
    assert_eq!(pair.delete_records(ONE, id, 4).await.unwrap(), Offset(4));
    pair.set_isr(id, ONE, &[ONE]);
    assert!(pair.stop(TWO).await);
    pair.delete_log_dir(TWO, "flights-0");
    pair.restart(TWO).await;
    pair.until_isr(id, &[ONE, TWO]).await;
    let bounds = |status: &crate::partition::LocalReplicaStatus| (status.log_start, status.log_end);
    pair.until(TWO, id, |status| bounds(status) == (Offset(4), Offset(9)))
        .await;
    // The log is consistent, so it reopens after a crash.
    pair.crash(TWO).await;
    let report = pair.restart(TWO).await;
    assert_eq!((report.opened, report.torn), (1, 0));
    pair.until(TWO, id, |status| bounds(status) == (Offset(4), Offset(9)))
        .await;
}

#[tokio::test]
async fn retention_bytes_deletes_segments_on_every_replica() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    for (name, value) in [
        ("segment.bytes", "1024"),
        ("retention.bytes", "2048"),
        ("file.delete.delay.ms", "0"),
    ] {
        pair.set_config(id, name, value);
    }
    fill(&pair, id, 60).await;
    let interval = Duration::from_millis(5);
    let tasks = [ONE, TWO].map(|broker| {
        let replicas = Arc::clone(&pair.broker(broker).replicas);
        tokio::spawn(LogRetention::new(replicas, interval, interval).run())
    });
    for broker in [ONE, TWO] {
        pair.until(broker, id, |status| status.log_start > Offset(0))
            .await;
        let dir = pair.log_dir(broker, "flights-0");
        let files = || -> Vec<String> {
            let entries = std::fs::read_dir(&dir).unwrap();
            entries
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect()
        };
        let settled = async {
            while files().iter().any(|name| name.ends_with(".deleted"))
                || files().iter().filter(|name| name.ends_with(".log")).count() > 4
            {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let settled = tokio::time::timeout(LONG, settled).await;
        assert!(settled.is_ok(), "{broker}: {:?}", files());
    }
    // The new setting applies to the open log: all records are deleted, and appends still succeed.
    pair.set_config(id, "retention.bytes", "0");
    let emptied =
        |status: &crate::partition::LocalReplicaStatus| status.log_start == status.log_end;
    pair.until(ONE, id, emptied).await;
    pair.until(TWO, id, emptied).await;
    let appended = pair.append(ONE, id, "next").await.unwrap();
    assert_eq!(appended.base_offset, Some(Offset(180)));
    tasks.iter().for_each(|task| task.abort());
}

/// Creates a topic with many segments and the given file deletion delay.
async fn create_segmented_topic(pair: &Pair, delay_ms: &str) -> TopicIdPartition {
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.set_config(id, "segment.bytes", "1024");
    pair.set_config(id, "file.delete.delay.ms", delay_ms);
    fill(pair, id, 60).await;
    id
}

/// Deletes all records with a one-hour retention interval, and waits until the segments are
/// removed.
async fn delete_all_and_wait_for_removal(pair: &Pair, id: TopicIdPartition) {
    let interval = Duration::from_secs(3_600);
    let tasks = [ONE, TWO].map(|broker| {
        let replicas = Arc::clone(&pair.broker(broker).replicas);
        tokio::spawn(LogRetention::new(replicas, interval, interval).run())
    });
    assert_eq!(
        pair.delete_records(ONE, id, 180).await.unwrap(),
        Offset(180)
    );
    for broker in [ONE, TWO] {
        let dir = pair.log_dir(broker, "flights-0");
        let old_segments = || {
            let files = std::fs::read_dir(&dir).unwrap();
            let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
            names
                .filter(|name| name.contains(".log") && !name.starts_with("00000000000000000180"))
                .collect::<Vec<_>>()
        };
        let removed = async {
            while !old_segments().is_empty() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let removed = tokio::time::timeout(LONG, removed).await;
        assert!(removed.is_ok(), "{broker}: {:?}", old_segments());
    }
    tasks.iter().for_each(|task| task.abort());
}

#[tokio::test]
async fn delete_records_removes_segments_promptly_on_every_replica() {
    let pair = Pair::start().await;
    let id = create_segmented_topic(&pair, "0").await;
    delete_all_and_wait_for_removal(&pair, id).await;
}

#[tokio::test]
async fn full_disk_skips_the_file_delete_delay() {
    let disk = BadDisk::default();
    let mut pair = Pair::start().await;
    pair.disk = Arc::new(RuledDisk::new(disk.clone()));
    for broker in [ONE, TWO] {
        assert!(pair.stop(broker).await);
        pair.restart(broker).await;
    }
    let id = create_segmented_topic(&pair, "3600000").await;
    disk.fail_opens("reserved-space", ENOSPC);
    delete_all_and_wait_for_removal(&pair, id).await;
}
