//! Validates and converts the acknowledgements in `ShareFetch` and `ShareAcknowledge` requests.

use std::collections::BTreeMap;

use trimaran_broker_ops::queues::{Disposition, Dispositions, OffsetRange, PartitionKey};
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_kafka_wire::share::share_acknowledge::{AcknowledgementBatch, RequestTopic};
use trimaran_types::{KafkaError, Offset, TopicId};

/// Kafka's ids for the types of acknowledgements (`AcknowledgeType`).
const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

/// Returns the acknowledgements of each listed partition. The batches of a partition that is listed
/// more than once are joined.
pub(super) fn decode_partitions(
    topics: Vec<RequestTopic>,
    allows_renew: bool,
) -> BTreeMap<PartitionKey, OpResult<Dispositions>> {
    let mut batches: BTreeMap<PartitionKey, Vec<AcknowledgementBatch>> = BTreeMap::new();
    for topic in topics {
        for partition in topic.partitions {
            let key = (
                TopicId::from_uuid(topic.topic_id),
                partition.partition_index,
            );
            batches
                .entry(key)
                .or_default()
                .extend(partition.acknowledgement_batches);
        }
    }
    let decoded = batches.into_iter().map(|(key, batches)| {
        let ranges = decode_batches(&batches, allows_renew);
        (
            key,
            ranges.map_err(|message| OpError::new(KafkaError::InvalidRequest, message)),
        )
    });
    decoded.collect()
}

/// Converts one partition's batches, and merges adjacent offsets of the same type.
fn decode_batches(
    batches: &[AcknowledgementBatch],
    allows_renew: bool,
) -> Result<Dispositions, &'static str> {
    let mut ranges = Dispositions::new();
    for batch in batches {
        let (first, last) = (Offset(batch.first_offset), Offset(batch.last_offset));
        let previous_end = ranges.last().map_or(Offset::ZERO, |(range, _)| range.end);
        if first < previous_end || last < first {
            return Err("the acknowledged offsets must ascend from 0 and must not overlap");
        }
        let extent = OffsetRange::new(first, last.next());
        match batch.acknowledge_types.as_slice() {
            [id] => append(&mut ranges, extent, decode_type(*id, allows_renew)?),
            ids if !ids.is_empty() && u64::try_from(ids.len()) == Ok(extent.count()) => {
                for (offset, id) in extent.offsets().zip(ids) {
                    let disposition = decode_type(*id, allows_renew)?;
                    append(&mut ranges, OffsetRange::single(offset), disposition);
                }
            }
            _ => return Err("a batch needs one acknowledge type, or one for each of its offsets"),
        }
    }
    Ok(ranges)
}

fn append(ranges: &mut Dispositions, range: OffsetRange, disposition: Disposition) {
    match ranges.last_mut() {
        Some((last, previous)) if last.end == range.first && *previous == disposition => {
            last.end = range.end;
        }
        _ => ranges.push((range, disposition)),
    }
}

const fn decode_type(id: i8, allows_renew: bool) -> Result<Disposition, &'static str> {
    match id {
        GAP => Ok(Disposition::Gap),
        ACCEPT => Ok(Disposition::Accept),
        RELEASE => Ok(Disposition::Release { delay_ms: None }),
        REJECT => Ok(Disposition::Reject),
        RENEW if allows_renew => Ok(Disposition::Renew { lease_ms: None }),
        RENEW => Err("a request that renews leases needs version 2 and must set IsRenewAck"),
        _ => Err("unknown acknowledge type; expected 0 to 4"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(first_offset: i64, last_offset: i64, types: &[i8]) -> AcknowledgementBatch {
        AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: types.to_vec(),
        }
    }

    #[test]
    fn batches_become_exclusive_ranges_and_adjacent_ones_of_a_type_merge() {
        let batches = [
            batch(0, 4, &[ACCEPT]),
            batch(5, 9, &[ACCEPT, GAP, RELEASE, RELEASE, REJECT]),
            batch(11, 11, &[REJECT]),
            batch(12, i64::MAX, &[RENEW]),
        ];
        let expected = [
            (0, 6, Disposition::Accept),
            (6, 7, Disposition::Gap),
            (7, 9, Disposition::Release { delay_ms: None }),
            (9, 10, Disposition::Reject),
            (11, 12, Disposition::Reject),
            (12, i64::MAX, Disposition::Renew { lease_ms: None }),
        ];
        let expected =
            expected.map(|(first, end, it)| (OffsetRange::new(Offset(first), Offset(end)), it));
        assert_eq!(decode_batches(&batches, true).unwrap(), expected);
    }

    #[test]
    fn malformed_batches_are_rejected() {
        for batches in [
            vec![batch(-1, 0, &[ACCEPT])],
            vec![batch(3, 2, &[ACCEPT])],
            vec![batch(0, 2, &[ACCEPT]), batch(2, 3, &[ACCEPT])],
            vec![batch(0, 0, &[])],
            vec![batch(0, 2, &[ACCEPT, ACCEPT])],
            vec![batch(0, 1, &[ACCEPT, 5])],
            vec![batch(0, 0, &[-1])],
            vec![batch(0, 0, &[RENEW])],
        ] {
            assert!(decode_batches(&batches, false).is_err(), "{batches:?}");
        }
    }
}
