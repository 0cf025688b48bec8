//! Reads records and log offsets, and hides aborted transactions as a consumer does.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde_json::Value;
use trimaran_kafka_wire::records::fetch::{self, AbortedTransaction, FetchRequest};
use trimaran_kafka_wire::records::list_offsets::{self, ListOffsetsRequest};
use trimaran_records::{
    BatchError, DecompressLimits, EndMarker, Record, TransactionEnd, decompress, split,
};
use trimaran_tests::history::{
    EndOffset, ObservedRecord, Read, RejectedPosition, UnreadableBatch, ValueId,
};
use trimaran_types::{KafkaError, Offset};

use super::{CallError, CallResult, Client, Partition, REQUEST_TIMEOUT, Replica, check};

/// The size limit of a consumer's read.
pub(super) const READ_BYTES: i32 = 8 * 1024;

/// How long a read waits for new records.
pub(super) const READ_WAIT_MS: i32 = 300;

/// An offset that `ListOffsets` reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    /// The log start offset.
    Start,
    /// The high watermark.
    End,
    /// The last stable offset.
    StableEnd,
}

/// A consumer's position in one partition.
#[derive(Debug, Clone)]
pub(crate) struct Position {
    /// The partition.
    pub(crate) partition: Partition,
    /// The consumer's id in the history. A consumer that seeks continues under a new id.
    pub(crate) consumer: u32,
    /// The offset of the next read.
    pub(crate) next: Offset,
    /// Whether the consumer skips aborted transactions and waits for open ones.
    pub(crate) read_committed: bool,
    /// The consumer's group.
    pub(crate) group: Option<&'static str>,
}

impl Client {
    /// Returns the position of a new `read_committed` consumer without a group.
    pub(crate) fn position(&self, partition: Partition, next: Offset) -> Position {
        Position {
            partition,
            consumer: self.next_id(),
            next,
            read_committed: true,
            group: None,
        }
    }

    /// Reads from the leader, records the read, and advances `position`.
    pub(crate) async fn read(
        &mut self,
        position: &mut Position,
    ) -> CallResult<Vec<ObservedRecord>> {
        let leader = self.leader(&position.partition).await?;
        let from = position.next;
        let result = self.fetch(&leader, position, READ_BYTES).await;
        self.record_read(position, from, &result);
        result
    }

    pub(super) fn record_read(
        &self,
        position: &Position,
        from: Offset,
        result: &CallResult<Vec<ObservedRecord>>,
    ) {
        match result {
            Ok(records) => self.record(Read {
                topic: position.partition.topic.clone(),
                partition: position.partition.index,
                consumer: position.consumer,
                from,
                completed: self.now(),
                records: records.clone(),
                read_committed: position.read_committed,
                group: position.group.map(str::to_owned),
            }),
            Err(CallError::Kafka(error @ KafkaError::OffsetOutOfRange)) => {
                self.record(RejectedPosition {
                    topic: position.partition.topic.clone(),
                    partition: position.partition.index,
                    consumer: position.consumer,
                    position: from,
                    completed: self.now(),
                    message: error.to_string(),
                });
            }
            Err(_) => {}
        }
    }

    /// Fetches about `max_bytes` from `replica` and advances `position`, without recording a read.
    pub(crate) async fn fetch(
        &mut self,
        replica: &Replica,
        position: &mut Position,
        max_bytes: i32,
    ) -> CallResult<Vec<ObservedRecord>> {
        let partition = position.partition.clone();
        let request = FetchRequest {
            max_wait_ms: READ_WAIT_MS,
            min_bytes: 1,
            isolation_level: i8::from(position.read_committed),
            topics: vec![fetch::RequestTopic {
                topic: partition.topic.clone(),
                partitions: vec![fetch::RequestPartition {
                    partition: partition.wire_index(),
                    current_leader_epoch: replica.leader_epoch,
                    fetch_offset: position.next.0,
                    partition_max_bytes: max_bytes,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = self
            .call(&replica.address, 12, request, REQUEST_TIMEOUT)
            .await;
        let entry = response.and_then(|mut response| {
            check(response.error_code)?;
            let entry = response
                .responses
                .pop()
                .and_then(|mut it| it.partitions.pop());
            let entry = entry.ok_or_else(|| CallError::missing(&partition))?;
            check(entry.error_code).map(|()| entry)
        });
        let entry = entry.inspect_err(|_| self.invalidate(&partition.topic))?;
        let aborted = entry.aborted_transactions.unwrap_or_default();
        decode(entry.records.into_bytes(), aborted, &mut position.next).map_err(|error| {
            self.record(UnreadableBatch {
                topic: partition.topic.clone(),
                partition: partition.index,
                offset: position.next,
                checksum_mismatch: matches!(
                    error.downcast_ref::<BatchError>(),
                    Some(BatchError::Checksum { .. })
                ),
                message: error.to_string(),
            });
            CallError::Invalid(format!("{partition} at {}: {error}", position.next))
        })
    }

    /// Asks the leader for an offset, and records it if it is the high watermark.
    pub(crate) async fn list_offset(
        &mut self,
        partition: &Partition,
        bound: Bound,
    ) -> CallResult<Offset> {
        let leader = self.leader(partition).await?;
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: i8::from(bound == Bound::StableEnd),
            topics: vec![list_offsets::RequestTopic {
                name: partition.topic.clone(),
                partitions: vec![list_offsets::RequestPartition {
                    partition_index: partition.wire_index(),
                    current_leader_epoch: leader.leader_epoch,
                    timestamp: if bound == Bound::Start { -2 } else { -1 },
                }],
            }],
            ..Default::default()
        };
        let invoked = self.now();
        let response = self
            .call(&leader.address, 7, request, REQUEST_TIMEOUT)
            .await;
        let offset = response.and_then(|response| {
            let entry = response.topics.first().and_then(|it| it.partitions.first());
            let entry = entry.ok_or_else(|| CallError::missing(partition))?;
            check(entry.error_code).map(|()| Offset(entry.offset))
        });
        let offset = offset.inspect_err(|_| self.invalidate(&partition.topic))?;
        if bound == Bound::End {
            self.record(EndOffset {
                topic: partition.topic.clone(),
                partition: partition.index,
                end: offset,
                invoked,
                completed: self.now(),
            });
        }
        Ok(offset)
    }
}

/// Returns the records from `next` on that are neither markers nor aborted, and moves `next` past
/// every complete batch.
pub(crate) fn decode(
    bytes: Bytes,
    mut aborted: Vec<AbortedTransaction>,
    next: &mut Offset,
) -> anyhow::Result<Vec<ObservedRecord>> {
    aborted.sort_by_key(|it| it.first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let mut aborting_producers = BTreeSet::new();
    let (from, mut records) = (*next, Vec::new());
    for batch in split(bytes) {
        let batch = match batch {
            Err(BatchError::Truncated { .. }) => break,
            result => result?,
        };
        let header = batch.header();
        while let Some(started) = aborted.next_if(|it| it.first_offset <= header.last_offset().0) {
            aborting_producers.insert(started.producer_id);
        }
        let producer = header.producer.map_or(-1, |producer| producer.id.0);
        if header.attributes.is_control() {
            if EndMarker::read(&batch).is_some_and(|it| it.end == TransactionEnd::Abort) {
                aborting_producers.remove(&producer);
            }
        } else if !(header.attributes.is_transactional() && aborting_producers.contains(&producer))
        {
            for record in decompress(&batch, &DecompressLimits::default())?.records() {
                let record = record?;
                if record.offset >= from {
                    records.push(observe(&record));
                }
            }
        }
        *next = header.next_offset().max(*next);
    }
    Ok(records)
}

fn observe(record: &Record) -> ObservedRecord {
    let parse = |bytes: Option<&[u8]>| serde_json::from_slice::<Value>(bytes?).ok();
    let key = parse(record.key.as_deref()).unwrap_or_default();
    let value = parse(record.value.as_deref()).unwrap_or_default();
    ObservedRecord {
        tombstone: record.value.is_none(),
        ..observe_json(record.offset, &key, &value)
    }
}

/// Converts a record whose key and value are JSON.
pub(crate) fn observe_json(offset: Offset, key: &Value, value: &Value) -> ObservedRecord {
    ObservedRecord {
        offset,
        value: ValueId::from_json(value),
        key: key.as_u64().and_then(|key| u32::try_from(key).ok()),
        tombstone: value.is_null(),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
    use trimaran_types::{LeaderEpoch, ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    fn data(producer: i64) -> RecordBatch {
        let producer = BatchProducer {
            id: ProducerId(producer),
            epoch: ProducerEpoch(0),
            base_sequence: 0,
        };
        let builder = BatchBuilder::new(TimestampType::CreateTime);
        let mut builder = builder.producer(producer).transactional();
        builder.push(Timestamp(1), None, None, &[]).unwrap();
        builder.build().unwrap()
    }

    fn marker(producer: i64, end: TransactionEnd) -> RecordBatch {
        let marker = EndMarker {
            end,
            coordinator_epoch: 0,
            timestamp: Timestamp(1),
        };
        marker.to_batch(ProducerId(producer), ProducerEpoch(0))
    }

    #[test]
    fn decode_hides_only_the_aborted_transaction_of_a_producer() {
        let batches = [
            data(1),
            marker(1, TransactionEnd::Commit),
            data(1),
            data(2),
            marker(1, TransactionEnd::Abort),
            data(1),
            marker(1, TransactionEnd::Commit),
        ];
        let stamped = (0..).zip(batches);
        let bytes: Vec<u8> = stamped
            .flat_map(|(offset, it)| it.stamped(Offset(offset), LeaderEpoch(0)).into_bytes())
            .collect();
        let aborted = vec![AbortedTransaction {
            producer_id: 1,
            first_offset: 2,
        }];
        let mut next = Offset::ZERO;
        let records = decode(bytes.into(), aborted, &mut next).unwrap();
        let offsets: Vec<i64> = records.iter().map(|record| record.offset.0).collect();
        assert_eq!((offsets, next), (vec![0, 3, 5], Offset(7)));
    }
}
