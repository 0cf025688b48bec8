//! Fetches records from one leader, and drops those that a consumer must not see.

use std::collections::BTreeSet;

use trimaran_kafka_client::{Client, ClientError, Target, check};
use trimaran_kafka_wire::records::fetch::{
    FetchRequest, RequestPartition, RequestTopic, ResponsePartition,
};
use trimaran_records::{
    BatchError, DecompressLimits, EndMarker, Record, TimestampType, TransactionEnd, decompress,
    split,
};

use crate::scripts::offsets::{Offsets, Partition, Topics, by_topic};

/// Kafka's defaults of `max.partition.fetch.bytes` and `fetch.max.bytes`.
const PARTITION_BYTES_MAX: i32 = 1 << 20;
const RESPONSE_BYTES_MAX: i32 = 50 << 20;

/// The records that one response has for a partition.
pub(super) struct Fetched {
    pub(super) partition: Partition,
    pub(super) records: Vec<(Record, TimestampType)>,
    /// The position after these records, and after any markers and aborted records that follow them.
    pub(super) next_offset: i64,
}

/// Returns the request for `partitions` at their positions.
pub(super) fn request(
    topics: &Topics,
    partitions: &[&Partition],
    positions: &Offsets,
    max_wait_ms: i32,
    reads_committed: bool,
) -> FetchRequest {
    let entries = partitions.iter().map(|partition| {
        let entry = RequestPartition {
            partition: partition.1,
            fetch_offset: positions[*partition],
            partition_max_bytes: PARTITION_BYTES_MAX,
            ..Default::default()
        };
        (*partition, entry)
    });
    let request_topic = |(name, partitions): (&str, _)| RequestTopic {
        topic: name.to_owned(),
        topic_id: topics.id(name),
        partitions,
    };
    FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: RESPONSE_BYTES_MAX,
        isolation_level: reads_committed.into(),
        topics: by_topic(entries).into_iter().map(request_topic).collect(),
        ..Default::default()
    }
}

/// Sends `request` to the only server of `leader`, and returns the result of each partition.
pub(super) async fn send(
    leader: &mut Client,
    topics: &Topics,
    request: FetchRequest,
) -> Result<Vec<(Partition, ResponsePartition)>, ClientError> {
    let response = leader.call(&Target::Any, &request, |it| check(it.error_code, &None));
    let mut results = Vec::new();
    for topic in response.await?.responses {
        let name = topics
            .name(&topic.topic, topic.topic_id)
            .unwrap_or_default();
        for result in topic.partitions {
            results.push(((name.to_owned(), result.partition_index), result));
        }
    }
    Ok(results)
}

/// Returns the records from `position` on, without markers and without the aborted transactions that the
/// response lists.
///
/// # Errors
/// Fails if a batch is corrupt.
pub(super) fn decode(
    partition: Partition,
    position: i64,
    result: ResponsePartition,
) -> Result<Fetched, Box<dyn std::error::Error>> {
    let mut pending = result.aborted_transactions.unwrap_or_default();
    pending.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
    let mut aborted_producers = BTreeSet::new();
    let mut fetched = Fetched {
        partition,
        records: Vec::new(),
        next_offset: position,
    };
    for batch in split(result.records.into_bytes()) {
        let batch = match batch {
            // Kafka fills a response with the beginning of the next batch.
            Err(BatchError::Truncated { .. }) => break,
            batch => batch?,
        };
        let header = batch.header();
        let end = header.next_offset().0;
        while let Some(transaction) = pending.pop_if(|it| it.first_offset < end) {
            aborted_producers.insert(transaction.producer_id);
        }
        let producer = header.producer.map_or(-1, |producer| producer.id.0);
        if header.attributes.is_control() {
            if EndMarker::read(&batch).is_some_and(|marker| marker.end == TransactionEnd::Abort) {
                aborted_producers.remove(&producer);
            }
        } else if !(header.attributes.is_transactional() && aborted_producers.contains(&producer)) {
            for record in decompress(&batch, &DecompressLimits::default())?.records() {
                let record = record?;
                if record.offset.0 >= position {
                    (fetched.records).push((record, header.attributes.timestamp_type()));
                }
            }
        }
        fetched.next_offset = fetched.next_offset.max(end);
    }
    Ok(fetched)
}

#[cfg(test)]
mod tests {
    use trimaran_kafka_wire::records::fetch::AbortedTransaction;
    use trimaran_records::{BatchBuilder, BatchProducer};
    use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    #[test]
    fn aborted_records_markers_and_earlier_records_are_dropped() {
        let (id, epoch) = (ProducerId(5), ProducerEpoch(0));
        let data = |values: &[&str]| {
            let producer = BatchProducer {
                id,
                epoch,
                base_sequence: 0,
            };
            let builder = BatchBuilder::new(TimestampType::CreateTime).producer(producer);
            let mut builder = builder.transactional();
            for value in values {
                let value = Some(value.as_bytes());
                builder.push(Timestamp(1), None, value, &[]).unwrap();
            }
            builder.build().unwrap()
        };
        let marker = |end| {
            EndMarker {
                end,
                coordinator_epoch: 0,
                timestamp: Timestamp(1),
            }
            .to_batch(id, epoch)
        };
        let mut bytes = Vec::new();
        for (offset, batch) in [
            (0, data(&["earlier", "first"])),
            (2, marker(TransactionEnd::Commit)),
            (3, data(&["aborted"])),
            (4, marker(TransactionEnd::Abort)),
            (5, data(&["second"])),
            (6, marker(TransactionEnd::Commit)),
            (7, data(&["partial"])),
        ] {
            bytes.extend(batch.stamped(Offset(offset), LeaderEpoch(0)).into_bytes());
        }
        bytes.pop();
        let result = ResponsePartition {
            aborted_transactions: Some(vec![AbortedTransaction {
                producer_id: 5,
                first_offset: 3,
            }]),
            records: bytes::Bytes::from(bytes).into(),
            ..Default::default()
        };
        let fetched = decode(("t".to_owned(), 0), 1, result).unwrap();
        let values = fetched.records.into_iter().map(|it| it.0.value.unwrap());
        assert_eq!(values.collect::<Vec<_>>(), ["first", "second"]);
        assert_eq!(fetched.next_offset, 7);
    }
}
