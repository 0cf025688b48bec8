//! Receipts, with which HTTP workers name their leases at any broker and without a session.
//!
//! A receipt is valid only while the coordinator has a lease with its random holder, so it needs no
//! signature. Its checksums only select the right error for a damaged or misplaced receipt.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;
use trimaran_api::limits::Limit;
use trimaran_api::rest::queues::{
    AppliedReceipts, FailedReceipt, FailedReceipts, QUEUE_RECORDS_MAX, ReceiptFailure,
};
use trimaran_coordinator::{
    AcknowledgeError, Acknowledgement, Disposition, GroupId, Holder, OffsetRange,
};
use trimaran_security::acl::Operation;
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicId, TopicIdPartition};

use super::QueueOps;
use super::leases::require_read;
use crate::topics::TopicRef;
use crate::{OpError, OpResult, RequestContext};

/// The first byte of a receipt. It also makes the text start with a letter, never with a `-`.
const VERSION: u8 = 1;

/// One delivery of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Receipt {
    pub(super) partition: TopicIdPartition,
    pub(super) offset: Offset,
    pub(super) holder: Holder,
}

impl Receipt {
    pub(super) fn encode(self, group: &GroupId) -> String {
        let mut bytes = vec![VERSION];
        bytes.extend(self.holder.0.to_be_bytes());
        bytes.extend(self.partition.topic_id.as_uuid().as_bytes());
        bytes.extend(self.partition.partition.0.to_be_bytes());
        bytes.extend(self.offset.0.to_be_bytes());
        bytes.extend(group_checksum(group));
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Decodes a receipt of `group`, or returns what is wrong with it.
    fn decode(text: &str, group: &GroupId) -> Result<Self, &'static str> {
        let damaged = "is not a receipt; send the text that receive returned, unchanged";
        let (receipt, checksum) = Self::decode_any(text).ok_or(damaged)?;
        match checksum == group_checksum(group) {
            true => Ok(receipt),
            false => Err("belongs to another queue"),
        }
    }

    fn decode_any(text: &str) -> Option<(Self, [u8; 4])> {
        let bytes = URL_SAFE_NO_PAD.decode(text.trim()).ok()?;
        let (content, checksum) = bytes.split_last_chunk()?;
        if crc32c::crc32c(content) != u32::from_be_bytes(*checksum) {
            return None;
        }
        let (holder, rest) = content.strip_prefix(&[VERSION])?.split_first_chunk()?;
        let (topic_id, rest) = rest.split_first_chunk()?;
        let (partition, rest) = rest.split_first_chunk()?;
        let (offset, group) = rest.split_first_chunk()?;
        let offset = i64::from_be_bytes(*offset);
        let receipt = Self {
            partition: TopicIdPartition {
                topic_id: TopicId::from_uuid(uuid::Uuid::from_bytes(*topic_id)),
                partition: PartitionIndex(u32::from_be_bytes(*partition)),
            },
            offset: (0..i64::MAX).contains(&offset).then_some(Offset(offset))?,
            holder: Holder(u64::from_be_bytes(*holder)),
        };
        Some((receipt, group.try_into().ok()?))
    }
}

fn group_checksum(group: &GroupId) -> [u8; 4] {
    crc32c::crc32c(group.as_str().as_bytes()).to_be_bytes()
}

impl QueueOps {
    /// Applies `disposition` to the record of each receipt. It needs Read on the group and on the topics.
    ///
    /// # Errors
    /// Fails without effect if a receipt is damaged or belongs to another group. If some leases have
    /// ended, the other receipts are applied, and the error's details are [`FailedReceipts`].
    pub async fn apply_receipts(
        &self,
        context: &RequestContext,
        group: &GroupId,
        receipts: &[String],
        disposition: Disposition,
    ) -> OpResult<AppliedReceipts> {
        require_read(&self.authorizer.access(context), group)?;
        let receipts = decode_distinct(receipts, group)?;
        let topics: BTreeSet<_> = receipts
            .iter()
            .map(|(_, it)| it.partition.topic_id)
            .collect();
        for topic in topics {
            TopicRef::Id(topic).authorize(
                &self.authorizer.access(context),
                &self.metadata.image(),
                Operation::Read,
            )?;
        }
        if receipts.is_empty() {
            return Ok(AppliedReceipts { applied: 0 });
        }
        let acknowledgements = receipts.iter().map(|(_, receipt)| Acknowledgement {
            partition: receipt.partition,
            holder: receipt.holder,
            ranges: vec![(OffsetRange::single(receipt.offset), disposition)],
            ignores_finished_prefix: false,
            is_repeatable: true,
        });
        let acknowledgements = acknowledgements.collect();
        let results = self.acknowledge(context, group, acknowledgements).await?;
        let failures = receipts.iter().zip(results);
        let failures =
            failures.filter_map(|((text, _), result)| Some(failure(text, result.err()?)));
        let failures: Vec<_> = failures.collect();
        let applied = receipts.len() - failures.len();
        let message = match (failures.first(), receipts.len()) {
            (None, _) => return Ok(AppliedReceipts { applied }),
            (Some(only), 1) => only.message.clone(),
            (Some(first), count) => format!(
                "{applied} of {count} receipts were applied; the first failure: {}",
                first.message
            ),
        };
        let details = json!(FailedReceipts { applied, failures });
        Err(OpError::new(KafkaError::InvalidRecordState, message).with_details(details))
    }
}

fn decode_distinct<'a>(texts: &'a [String], group: &GroupId) -> OpResult<Vec<(&'a str, Receipt)>> {
    let invalid = |message| OpError::new(KafkaError::InvalidRequest, message);
    if texts.len() > QUEUE_RECORDS_MAX as usize {
        let count = texts.len();
        let message = format!("the request has {count} receipts, the limit is {QUEUE_RECORDS_MAX}");
        Limit::RequestItems.report(&message);
        return Err(invalid(message));
    }
    let (mut seen, mut receipts) = (BTreeSet::new(), Vec::new());
    for (index, text) in texts.iter().enumerate() {
        let receipt = Receipt::decode(text, group).map_err(|cause| {
            invalid(format!("receipts[{index}] {cause}; no receipt was applied"))
        })?;
        if seen.insert(text.trim()) {
            receipts.push((text.as_str(), receipt));
        }
    }
    Ok(receipts)
}

fn failure(receipt: &str, error: AcknowledgeError) -> FailedReceipt {
    FailedReceipt {
        receipt: receipt.to_owned(),
        cause: match error {
            AcknowledgeError::Finished(_)
            | AcknowledgeError::Accepted(_)
            | AcknowledgeError::GivenUp(_) => ReceiptFailure::Finished,
            AcknowledgeError::NotLeased(_) => ReceiptFailure::LeaseEnded,
            AcknowledgeError::NotDelivered(_) => ReceiptFailure::NotDelivered,
            AcknowledgeError::RenewDisabled => ReceiptFailure::ExtensionDisabled,
        },
        acknowledged: match error {
            AcknowledgeError::Accepted(_) => Some(true),
            AcknowledgeError::GivenUp(_) => Some(false),
            _ => None,
        },
        message: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::uuid;

    use super::*;

    #[test]
    fn receipt_is_accepted_only_unchanged_and_by_its_group() {
        let (group, other) = (GroupId::unchecked("jobs"), GroupId::unchecked("mail"));
        let receipt = Receipt {
            partition: TopicIdPartition {
                topic_id: TopicId::from_uuid(uuid(1)),
                partition: PartitionIndex(3),
            },
            offset: Offset(77),
            holder: Holder(u64::MAX),
        };
        let text = receipt.encode(&group);
        assert_eq!(Receipt::decode(&text, &group), Ok(receipt));
        assert_eq!(Receipt::decode(&format!("{text}\r\n"), &group), Ok(receipt));
        assert_eq!(
            Receipt::decode(&text, &other),
            Err("belongs to another queue")
        );
        for index in 0..text.len() {
            let replacement = if &text[index..=index] == "A" {
                "B"
            } else {
                "A"
            };
            let mut changed = text.clone();
            changed.replace_range(index..=index, replacement);
            for damaged in [&changed, &text[..index]] {
                let error = Receipt::decode(damaged, &group).unwrap_err();
                assert!(error.starts_with("is not a receipt"), "{damaged}");
            }
        }
    }
}
