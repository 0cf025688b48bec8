//! The records of `__transaction_state`: `TransactionLogKey` and `TransactionLogValue`.
//!
//! ```text
//! key 0    transactional id string
//! value 1  producer id i64, epoch i16, timeout i32, state i8,
//!          nullable array of (topic compact string, partitions i32), updated at i64, started at i64,
//!          tagged: 0 previous producer id i64, 1 next producer id i64, 2 client transaction version i16,
//!          1000 last epoch i16 (specific to Trimaran; Kafka and earlier releases skip it)
//! ```
//!
//! Value version 0, which has no tagged fields, can also be read.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{
    PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TopicPartition,
};

use super::reader::{DecodeError, Reader};
use super::unreadable;
use super::writer::Writer;
use crate::{
    EncodedRecord, SkippedRecord, Transaction, TransactionState, TransactionVersion,
    TransactionalId,
};

const PREVIOUS_PRODUCER_TAG: u32 = 0;
const NEXT_PRODUCER_TAG: u32 = 1;
const PROTOCOL_TAG: u32 = 2;
/// This tag is far above those that Kafka assigns, which count up from 0.
const LAST_EPOCH_TAG: u32 = 1_000;

/// Encodes the state of a transactional id, or a tombstone for `None`.
pub(crate) fn encode(id: &TransactionalId, transaction: Option<&Transaction>) -> EncodedRecord {
    let mut key = Writer::version(0);
    key.string(id.as_str());
    EncodedRecord {
        key: key.finish(),
        value: transaction.map(encode_value),
    }
}

fn encode_value(transaction: &Transaction) -> Vec<u8> {
    let mut value = Writer::version(1);
    value.i64(transaction.producer.0);
    value.i16(transaction.epoch.0);
    value.u32(transaction.timeout_ms);
    value.i8(transaction.state.code());
    write_partitions(&mut value, &transaction.partitions);
    value.i64(transaction.updated_at.0);
    value.i64(transaction.started_at.map_or(-1, |at| at.0));
    let id = |tag, id: Option<ProducerId>| id.map(|id| (tag, id.0.to_be_bytes().to_vec()));
    let protocol = (transaction.protocol != TransactionVersion::default())
        .then(|| (PROTOCOL_TAG, transaction.protocol.0.to_be_bytes().to_vec()));
    let tagged = [
        id(PREVIOUS_PRODUCER_TAG, transaction.previous_producer),
        id(NEXT_PRODUCER_TAG, transaction.next_producer),
        protocol,
        (transaction.last_epoch).map(|epoch| (LAST_EPOCH_TAG, epoch.0.to_be_bytes().to_vec())),
    ];
    value.tagged_fields(&tagged.into_iter().flatten().collect::<Vec<_>>());
    value.finish()
}

fn write_partitions(value: &mut Writer, partitions: &BTreeSet<TopicPartition>) {
    let mut topics: BTreeMap<&TopicName, Vec<PartitionIndex>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    value.compact_length(topics.len());
    for (topic, numbers) in topics {
        value.compact_string(topic.as_str());
        value.compact_length(numbers.len());
        for number in numbers {
            value.u32(number.0);
        }
        value.tagged_fields(&[]);
    }
}

/// Decodes a record from the log.
pub(crate) fn decode(
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<(TransactionalId, Option<Transaction>), SkippedRecord> {
    let record_type = "a transactional id";
    let mut key = Reader::new(key);
    let version = key.i16().map_err(|error| unreadable("a key", error))?;
    if version != 0 {
        return Err(SkippedRecord::UnknownKind { version });
    }
    let id = key
        .string()
        .map_err(|error| unreadable(record_type, error))?;
    let id =
        TransactionalId::new(id).map_err(|_| unreadable(record_type, DecodeError::Field("id")))?;
    let value = value.map(|value| decode_value(Reader::new(value)));
    let value = value
        .transpose()
        .map_err(|error| unreadable(record_type, error))?;
    Ok((id, value))
}

fn decode_value(mut value: Reader<'_>) -> Result<Transaction, DecodeError> {
    let version = value.i16()?;
    if !(0..=1).contains(&version) {
        return Err(DecodeError::Version(version));
    }
    let (producer, epoch) = (ProducerId(value.i64()?), ProducerEpoch(value.i16()?));
    let timeout_ms = u32::try_from(value.i32()?).map_err(|_| DecodeError::Field("timeout"))?;
    let state = TransactionState::from_code(value.i8()?).ok_or(DecodeError::Field("state"))?;
    let partitions = read_partitions(&mut value, version >= 1)?;
    let (updated_at, started_at) = (Timestamp(value.i64()?), value.i64()?);
    let mut transaction = Transaction {
        producer,
        epoch,
        last_epoch: None,
        previous_producer: None,
        next_producer: None,
        timeout_ms,
        state,
        partitions,
        updated_at,
        started_at: (started_at >= 0).then_some(Timestamp(started_at)),
        protocol: TransactionVersion::default(),
    };
    if version >= 1 {
        value.tagged_fields(|tag, mut field| {
            let id = |id: i64| (id >= 0).then_some(ProducerId(id));
            match tag {
                PREVIOUS_PRODUCER_TAG => transaction.previous_producer = id(field.i64()?),
                NEXT_PRODUCER_TAG => transaction.next_producer = id(field.i64()?),
                PROTOCOL_TAG => transaction.protocol = TransactionVersion(field.i16()?),
                LAST_EPOCH_TAG => transaction.last_epoch = Some(ProducerEpoch(field.i16()?)),
                _ => {}
            }
            Ok(())
        })?;
    }
    Ok(transaction)
}

fn read_partitions(
    value: &mut Reader<'_>,
    is_flexible: bool,
) -> Result<BTreeSet<TopicPartition>, DecodeError> {
    let mut partitions = BTreeSet::new();
    let topics = match is_flexible {
        true => value.compact_nullable_length()?,
        // A length of -1 means null.
        false => usize::try_from(value.i32()?).ok(),
    };
    for _ in 0..topics.unwrap_or(0) {
        let name = match is_flexible {
            true => value.compact_string()?,
            false => value.string()?,
        };
        let topic = TopicName::new(name).map_err(|_| DecodeError::Field("topic"))?;
        let numbers = match is_flexible {
            true => value.compact_length()?,
            false => value.array_length()?,
        };
        for _ in 0..numbers {
            let number =
                u32::try_from(value.i32()?).map_err(|_| DecodeError::Field("partition"))?;
            partitions.insert(TopicPartition {
                topic: topic.clone(),
                partition: PartitionIndex(number),
            });
        }
        if is_flexible {
            value.tagged_fields(|_, _| Ok(()))?;
        }
    }
    Ok(partitions)
}
