//! The text of a group's [`Receipt`]: URL-safe base64 of a MessagePack array and its CRC-32C.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use trimaran_api::body::{from_msgpack, to_msgpack};
use trimaran_broker_coordinators::groups::http_consumers::leases::{Receipt, ReceiptRange};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::{ConsumerName, DeliveryId, GroupId};
use crate::{OpError, OpResult};

const VERSION: u8 = 1;

type RangeFields = (PartitionIndex, Offset, Offset, Option<LeaderEpoch>);
type Fields = (
    u8,
    String,
    String,
    Option<u64>,
    u64,
    TopicId,
    bool,
    Vec<RangeFields>,
);

pub(super) fn encode_receipt(receipt: &Receipt) -> String {
    let ranges = receipt
        .ranges
        .iter()
        .map(|range| (range.partition, range.first, range.end, range.record_epoch));
    let fields: Fields = (
        VERSION,
        receipt.name.group.to_string(),
        receipt.name.instance.clone(),
        receipt.worker,
        receipt.delivery.0,
        receipt.topic_id,
        receipt.is_gap,
        ranges.collect(),
    );
    let mut bytes = to_msgpack(&fields).expect("numbers and strings serialise");
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Parses a receipt, which must belong to `group` if that is given.
pub(crate) fn decode_receipt(text: &str, group: Option<&GroupId>) -> OpResult<Receipt> {
    let cause = match parse(text.trim()) {
        Some(receipt) if group.is_none_or(|group| *group == receipt.name.group) => {
            return Ok(receipt);
        }
        Some(_) => "it belongs to another group",
        None => {
            "it is damaged, or no response of a group has contained it; a queue's receipts work only under /v1/queues"
        }
    };
    Err(OpError::new(
        KafkaError::InvalidRequest,
        format!("invalid receipt: {cause}"),
    ))
}

fn parse(text: &str) -> Option<Receipt> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
    let (content, checksum) = bytes.split_last_chunk()?;
    if *checksum != crc32c::crc32c(content).to_le_bytes() {
        return None;
    }
    let fields: Fields = from_msgpack(content).ok()?;
    let (VERSION, group, instance, worker, delivery, topic_id, is_gap, ranges) = fields else {
        return None;
    };
    let range = |(partition, first, end, record_epoch): RangeFields| {
        (first.min(end) >= Offset::ZERO).then_some(ReceiptRange {
            partition,
            first,
            end,
            record_epoch,
        })
    };
    Some(Receipt {
        name: ConsumerName {
            group: GroupId::new(&group).ok()?,
            instance,
        },
        worker,
        delivery: DeliveryId(delivery),
        topic_id,
        is_gap,
        ranges: ranges.into_iter().map(range).collect::<Option<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipt_is_valid_only_unchanged_and_in_its_group() {
        let group = GroupId::new("billing").unwrap();
        let receipt = Receipt {
            name: ConsumerName {
                group: group.clone(),
                instance: "a".to_owned(),
            },
            worker: Some(u64::MAX),
            delivery: DeliveryId(7),
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(9)),
            is_gap: false,
            ranges: vec![ReceiptRange {
                partition: PartitionIndex(2),
                first: Offset(3),
                end: Offset(5),
                record_epoch: Some(LeaderEpoch(1)),
            }],
        };
        let text = encode_receipt(&receipt);
        assert_eq!(decode_receipt(&text, Some(&group)), Ok(receipt));
        assert!(decode_receipt(&text, Some(&GroupId::new("other").unwrap())).is_err());
        for length in 0..text.len() {
            assert!(decode_receipt(&text[..length], None).is_err(), "{length}");
        }
    }
}
