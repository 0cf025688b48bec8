//! Batches for the tests of the rules.

use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

pub(super) fn batch(base: i64, values: &[&str]) -> RecordBatch {
    build(BatchBuilder::new(TimestampType::CreateTime), base, values)
}

pub(super) fn transactional(producer: i64, base: i64, values: &[&str]) -> RecordBatch {
    let producer = BatchProducer {
        id: ProducerId(producer),
        epoch: ProducerEpoch(0),
        base_sequence: 0,
    };
    let builder = BatchBuilder::new(TimestampType::CreateTime);
    build(builder.producer(producer).transactional(), base, values)
}

fn build(mut builder: BatchBuilder, base: i64, values: &[&str]) -> RecordBatch {
    for value in values {
        builder
            .push(Timestamp(7), Some(b"key"), Some(value.as_bytes()), &[])
            .unwrap();
    }
    builder
        .build()
        .unwrap()
        .stamped(Offset(base), LeaderEpoch(3))
}
