//! [`TopicRules`]: the topic settings that a Produce request is checked against.

use trimaran_metadata::MetadataImage;
use trimaran_records::{RecordRules, TimestampType, TopicCompression};
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX};
use trimaran_types::{BrokerId, KafkaError, TopicName};

use crate::kafka::ResponseError;
use crate::ops::records::produce::{cluster_batch_bytes_max, timestamp_bounds, topic_compression};

/// The settings of one topic, read once for each request.
#[derive(Debug, Clone, Copy)]
pub(super) struct TopicRules {
    pub(super) records: RecordRules,
    pub(super) compression: TopicCompression,
    message_bytes_max: usize,
    segment_bytes: usize,
    cluster_bytes_max: usize,
}

impl TopicRules {
    pub(super) fn of(image: &MetadataImage, broker: BrokerId, topic: &TopicName) -> Self {
        let setting = |key| image.effective_config_on_broker(broker, topic, key);
        let size = |key| setting(key)?.trim().parse::<usize>().ok();
        let mut policies = setting("cleanup.policy").unwrap_or_default().split(',');
        Self {
            records: RecordRules {
                timestamp_type: match setting("message.timestamp.type") {
                    Some("LogAppendTime") => TimestampType::LogAppendTime,
                    _ => TimestampType::CreateTime,
                },
                timestamp_bounds: timestamp_bounds(image, topic),
                requires_keys: policies.any(|policy| policy.trim() == "compact"),
                decompressed_record_bytes_max: size("max.decompressed.message.bytes")
                    .unwrap_or(usize::MAX),
            },
            compression: topic_compression(image, topic),
            message_bytes_max: size("max.message.bytes")
                .unwrap_or(BATCH_BYTES_DEFAULT)
                .min(BATCH_BYTES_MAX),
            segment_bytes: size("segment.bytes").unwrap_or(usize::MAX),
            cluster_bytes_max: cluster_batch_bytes_max(image),
        }
    }

    /// Checks the size of a batch, header included.
    ///
    /// A transactional batch above `max.message.bytes` passes. The partition rejects it and records its sequence
    /// number, so that the producer's next batch cannot overtake it.
    pub(super) fn check_size(
        &self,
        bytes: usize,
        is_transactional: bool,
    ) -> Result<(), ResponseError> {
        let reject = |error, limit: &str, bytes_max: usize| {
            let message = format!("the batch has {bytes} bytes, but {limit} is {bytes_max}");
            Err(ResponseError::new(error, message))
        };
        if bytes > self.cluster_bytes_max && self.message_bytes_max > self.cluster_bytes_max {
            let limit = "until metadata.version is upgraded to 3, the limit";
            return reject(KafkaError::MessageTooLarge, limit, self.cluster_bytes_max);
        }
        if bytes > self.message_bytes_max {
            return match is_transactional {
                true => Ok(()),
                false => reject(
                    KafkaError::MessageTooLarge,
                    "max.message.bytes",
                    self.message_bytes_max,
                ),
            };
        }
        if bytes > self.segment_bytes {
            return reject(
                KafkaError::RecordListTooLarge,
                "segment.bytes",
                self.segment_bytes,
            );
        }
        Ok(())
    }
}
