//! Tests timestamp searches, including lost leadership and corruption.

use std::sync::Arc;
use std::time::Duration;

use futures_util::poll;
use trimaran_records::{
    BatchBuilder, Codec, DecompressLimits, RecordBatch, TimestampType, compress,
};
use trimaran_types::replica::{RequiredAcks, TimestampQuery};
use trimaran_types::{KafkaError, Offset, Timestamp, TopicIdPartition};

use super::pair::{ONE, Pair, TWO};
use crate::partition::{PartitionError, PartitionRole};
use crate::replicas::timestamp_search::RUNNING_MAX;

const LONG: Duration = Duration::from_secs(20);

fn at_least(time: i64) -> TimestampQuery {
    TimestampQuery::AtLeast(Timestamp(time))
}

fn batch_at(times: &[i64]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for time in times {
        let value = time.to_string();
        builder
            .push(Timestamp(*time), None, Some(value.as_bytes()), &[])
            .unwrap();
    }
    builder.build().unwrap()
}

async fn append(pair: &Pair, id: TopicIdPartition, batch: RecordBatch, acks: RequiredAcks) {
    let replicas = &pair.broker(ONE).replicas;
    replicas.append(id, vec![batch], acks, LONG).await.unwrap();
}

/// Creates a partition led by broker 1 with three committed batches, one of them compressed.
async fn create_filled_partition(pair: &Pair) -> TopicIdPartition {
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    pair.until(ONE, id, |status| status.role == PartitionRole::Leader)
        .await;
    let codec = Codec::Gzip { level: 1 };
    let compressed = compress(
        &batch_at(&[40, 90, 30]),
        codec,
        &DecompressLimits::default(),
    );
    for batch in [
        batch_at(&[10, 20]),
        compressed.unwrap(),
        batch_at(&[50, 90]),
    ] {
        append(pair, id, batch, RequiredAcks::All).await;
    }
    pair.give_lease();
    id
}

#[tokio::test]
async fn search_returns_the_first_match_below_the_high_watermark() {
    let pair = Pair::start().await;
    let id = create_filled_partition(&pair).await;
    // The latest record stays uncommitted, because broker 2 stops fetching.
    pair.broker(TWO).fetchers.unfollow(id);
    append(&pair, id, batch_at(&[1_000]), RequiredAcks::Leader).await;
    for (query, expected) in [
        (at_least(0), Some((0, 10))),
        (at_least(10), Some((0, 10))),
        (at_least(11), Some((1, 20))),
        (at_least(21), Some((2, 40))),
        (at_least(41), Some((3, 90))),
        (TimestampQuery::Max, Some((3, 90))),
        (at_least(91), None),
    ] {
        let result = pair.broker(ONE).replicas.offsets_by_time(id, query).await;
        let result = result.unwrap();
        assert_eq!(
            (result.log_start, result.high_watermark),
            (Offset(0), Offset(7))
        );
        let result = result
            .found
            .map(|record| (record.offset.0, record.timestamp.0));
        assert_eq!(result, expected, "{query}");
    }
}

#[tokio::test]
async fn timestamp_search_requires_confirmed_leadership() {
    let pair = Pair::start().await;
    let id = pair.create("flights", &[ONE, TWO], &[ONE, TWO]).await;
    append(&pair, id, batch_at(&[5]), RequiredAcks::All).await;
    let search_on = |broker| {
        let replicas = Arc::clone(&pair.broker(broker).replicas);
        async move {
            let result = replicas.offsets_by_time(id, TimestampQuery::Max).await;
            result
                .map(|result| result.found.map(|found| found.offset))
                .map_err(|error| error.kafka_error())
        }
    };
    // There is no lease, and the controllers do not respond.
    assert_eq!(search_on(ONE).await, Err(KafkaError::OffsetNotAvailable));
    pair.give_lease();
    assert_eq!(search_on(ONE).await, Ok(Some(Offset(0))));
    let not_leading = Err(KafkaError::NotLeaderOrFollower);
    assert_eq!(search_on(TWO).await, not_leading);
    // The leader is deposed while the search waits for a permit. The search must fail, because its
    // result may have been truncated.
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let all = u32::try_from(RUNNING_MAX).unwrap();
    let permits = replicas
        .searches
        .permits(replicas.get(id).unwrap().directory_id());
    let held_permits = permits.acquire_many(all).await.unwrap();
    let mut search = Box::pin(search_on(ONE));
    assert!(poll!(&mut search).is_pending());
    pair.elect(id, TWO);
    pair.until(ONE, id, |status| status.role == PartitionRole::Follower)
        .await;
    drop(held_permits);
    assert_eq!(search.await, not_leading);
}

#[tokio::test]
async fn undecodable_batch_is_reported_with_its_offset() {
    let pair = Pair::start().await;
    let id = create_filled_partition(&pair).await;
    let codec = Codec::Gzip { level: 1 };
    let compressed = compress(&batch_at(&[500; 9]), codec, &DecompressLimits::default()).unwrap();
    let poison = RecordBatch::assemble(compressed.header(), b"this was never gzip").unwrap();
    append(&pair, id, poison, RequiredAcks::All).await;
    let replicas = &pair.broker(ONE).replicas;
    for query in [TimestampQuery::Max, at_least(91)] {
        let error = replicas.offsets_by_time(id, query).await.unwrap_err();
        assert_eq!(error.kafka_error(), KafkaError::CorruptMessage);
        let PartitionError::TimestampsUnreadable { offset, .. } = error else {
            panic!("{error:?}");
        };
        assert_eq!(offset, Offset(7));
    }
    let result = replicas.offsets_by_time(id, at_least(90)).await.unwrap();
    assert_eq!(result.found.unwrap().offset, Offset(3));
}

#[tokio::test]
async fn search_that_finds_corruption_fails_and_rebuilds_the_replica() {
    let mut pair = Pair::start().await;
    let id = create_filled_partition(&pair).await;
    // Append enough that start-up after a clean shutdown does not scan the first record.
    for letter in ["d", "e", "f"] {
        pair.append(ONE, id, &letter.repeat(9_000)).await.unwrap();
    }
    assert!(pair.stop(ONE).await);
    pair.damage(ONE, "flights-0");
    assert_eq!(pair.restart(ONE).await.opened, 1);
    pair.forward_reports(ONE);
    pair.until(ONE, id, |status| {
        status.role == PartitionRole::Leader && status.high_watermark == Offset(10)
    })
    .await;
    pair.give_lease();
    let replicas = Arc::clone(&pair.broker(ONE).replicas);
    let first = at_least(0);
    let error = replicas.offsets_by_time(id, first).await.unwrap_err();
    assert_eq!(error.kafka_error(), KafkaError::KafkaStorageError);
    pair.until_isr(id, &[TWO, ONE]).await;
    pair.until(TWO, id, |status| {
        status.role == PartitionRole::Leader && status.high_watermark == Offset(10)
    })
    .await;
    let replicas = Arc::clone(&pair.broker(TWO).replicas);
    let result = replicas.offsets_by_time(id, first).await.unwrap();
    assert_eq!(result.found.unwrap().offset, Offset(0));
}
