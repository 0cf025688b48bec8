//! The limits that a topic's settings put on produced records: sizes and timestamps (KIP-937).
//!
//! The broker that receives the records checks them, against its own clock, before they reach a
//! leader.

use trimaran_data_plane::partition;
use trimaran_metadata::settings::SchemaValidation;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_records::{RecordRules, TimestampBounds, TimestampType, TopicCompression};
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX, REQUEST_BODY_BYTES_MAX};
use trimaran_types::{BrokerId, KafkaError, TopicName};

use super::compression::topic_compression;
use crate::{OpError, OpResult};

/// Room for the JSON around a record.
const ENVELOPE_BYTES: usize = 512 * 1024;

/// The largest batch that every broker of the cluster can read. A broker of `metadata.version` 2 would treat a batch
/// above the default size as corruption.
fn cluster_batch_bytes_max(image: &MetadataImage) -> usize {
    if image.metadata_version() >= MetadataVersion::V3 {
        BATCH_BYTES_MAX
    } else {
        BATCH_BYTES_DEFAULT
    }
}

/// The largest batch that the broker may build for a topic.
pub(super) fn batch_bytes_max(image: &MetadataImage, topic: &TopicName) -> usize {
    partition::batch_bytes_max(image, topic).min(cluster_batch_bytes_max(image))
}

/// The largest body of an HTTP produce request, and the largest JSON text of one streamed record. It leaves room for
/// the topic's largest record in base64.
pub(super) fn produce_body_bytes_max(image: &MetadataImage, topic: &TopicName) -> usize {
    let batch_bytes = batch_bytes_max(image, topic);
    (batch_bytes + batch_bytes / 2 + ENVELOPE_BYTES).max(REQUEST_BODY_BYTES_MAX)
}

/// Returns a topic's timestamp bounds. Topics with `LogAppendTime` have none. A non-numeric value
/// is treated as unset.
pub(super) fn timestamp_bounds(image: &MetadataImage, topic: &TopicName) -> TimestampBounds {
    if image.effective_config(topic, "message.timestamp.type") == Some("LogAppendTime") {
        return TimestampBounds::NONE;
    }
    let setting = |key| image.effective_config(topic, key)?.trim().parse().ok();
    let defaults = TimestampBounds::default();
    TimestampBounds {
        before_ms_max: setting("message.timestamp.before.max.ms").unwrap_or(defaults.before_ms_max),
        after_ms_max: setting("message.timestamp.after.max.ms").unwrap_or(defaults.after_ms_max),
    }
}

/// The settings that a finished batch is checked against, read once for each request.
#[derive(Debug, Clone, Copy)]
pub(super) struct TopicRules {
    pub(super) records: RecordRules,
    pub(super) compression: TopicCompression,
    pub(super) validates_schemas: bool,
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
            validates_schemas: SchemaValidation::for_topic(image, topic).is_enabled(),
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
    pub(super) fn check_size(&self, bytes: usize, is_transactional: bool) -> OpResult<()> {
        let reject = |error, limit: &str, bytes_max: usize| {
            let message = format!("the batch has {bytes} bytes, but {limit} is {bytes_max}");
            Err(OpError::new(error, message))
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

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::image_with;

    use super::*;

    #[test]
    fn large_batches_wait_for_the_metadata_version() {
        const MIB: usize = 1024 * 1024;
        let topic = TopicName::new("t").unwrap();
        let limits = |setting: usize, version: MetadataVersion| {
            let setting = setting.to_string();
            let image = image_with("t", &[Some(1)], &[("max.message.bytes", &setting)]);
            let image = image.replay_pending(&[version.record().into()]).unwrap();
            (
                batch_bytes_max(&image, &topic),
                produce_body_bytes_max(&image, &topic),
            )
        };
        let (old, new) = (MetadataVersion::V2, MetadataVersion::V3);
        assert_eq!(limits(1_000, new), (1_000, 8 * MIB));
        assert_eq!(limits(101 * MIB, old), (9 * MIB, 14 * MIB));
        assert_eq!(limits(101 * MIB, new), (101 * MIB, 152 * MIB));
        assert_eq!(limits(1_000 * MIB, new).0, 128 * MIB);
    }

    #[test]
    fn topic_bounds_apply_unless_log_append_time_is_used() {
        let bounds_for = |configs: &[(&str, &str)]| {
            let image = image_with("t", &[Some(1)], configs);
            timestamp_bounds(&image, &TopicName::new("t").unwrap())
        };
        assert_eq!(bounds_for(&[]), TimestampBounds::default());
        let set = [
            ("message.timestamp.before.max.ms", "7"),
            ("message.timestamp.after.max.ms", "8"),
        ];
        let expected = TimestampBounds {
            before_ms_max: 7,
            after_ms_max: 8,
        };
        assert_eq!(bounds_for(&set), expected);
        let stamped = [set[0], ("message.timestamp.type", "LogAppendTime")];
        assert_eq!(bounds_for(&stamped), TimestampBounds::NONE);
    }
}
