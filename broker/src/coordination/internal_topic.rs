//! The internal topics: which partition something belongs to, and how a topic is made when the first one
//! needs it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_api::client::{CallError, Controllers};
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, CreateTopicResponse};
use trimaran_api::{ApiError, paths};
use trimaran_data_plane::partition;
use trimaran_metadata::{MetadataImage, MetadataVersion, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

/// How an internal topic is made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InternalTopicConfig {
    /// Its name.
    pub name: &'static str,
    /// How many partitions it gets. Never changed afterwards, since it decides where something belongs.
    pub partitions: u32,
    /// If absent, the topic is created on the brokers that exist and grows to the cluster's default.
    pub replication_factor: Option<i64>,
    /// Small, so that a new coordinator has little to read.
    pub segment_bytes: u64,
    /// How long its creation may take.
    pub creation_timeout: Duration,
}

impl InternalTopicConfig {
    /// With Kafka's defaults.
    pub const fn new(name: &'static str) -> Self {
        Self {
            name,
            partitions: 50,
            replication_factor: None,
            segment_bytes: 100 * 1024 * 1024,
            creation_timeout: Duration::from_secs(10),
        }
    }
}

/// The partition of a group or a transactional id among `count`: Java's `hashCode` of it, as every Kafka
/// client's coordinator has been found since there are groups.
pub fn partition_of_key(key: &str, count: usize) -> Option<PartitionIndex> {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    });
    // The one number without an absolute value counts as 0 (Kafka's `Utils.abs`).
    let positive = hash.checked_abs().unwrap_or(0).unsigned_abs();
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    positive.checked_rem(count).map(PartitionIndex)
}

/// The topic in an image.
pub(super) fn topic_in<'a>(image: &'a MetadataImage, name: &str) -> Option<&'a TopicImage> {
    let name = TopicName::new(name).expect("a legal name");
    image.topics.by_name(&name)
}

/// The largest batch that the topic takes.
pub(super) fn batch_bytes_max(image: &MetadataImage, name: &str) -> usize {
    let name = TopicName::new(name).expect("a legal name");
    partition::batch_bytes_max(image, &name)
}

/// Whether all brokers know how to coordinate what a topic keeps.
///
/// # Errors
/// `COORDINATOR_NOT_AVAILABLE`: some may be of the first release.
pub(super) fn check_level(keeps: &str, level: MetadataVersion) -> Result<(), ApiError> {
    if level >= MetadataVersion::V2 {
        return Ok(());
    }
    let message = format!(
        "{keeps} need metadata.version 2, and the cluster is at {level}; once every node has the new \
         release: trimaran features upgrade"
    );
    Err(ApiError::kafka(
        KafkaError::CoordinatorNotAvailable,
        message,
    ))
}

/// Makes the topic unless it is there, and waits until this broker knows its leaders.
///
/// # Errors
/// The controllers refuse, or none of them answers; retriable.
pub(super) async fn ensure(
    config: &InternalTopicConfig,
    controllers: &Controllers,
    images: &watch::Receiver<Arc<MetadataImage>>,
) -> Result<(), ApiError> {
    let (topic, timeout) = (config.name, config.creation_timeout);
    let set = |name: &str, value: String| ConfigEntry {
        name: name.to_owned(),
        value: Some(value),
    };
    let request = CreateTopicRequest {
        name: topic.to_owned(),
        partitions: Some(i64::from(config.partitions)),
        replication_factor: config.replication_factor,
        assignments: None,
        configs: vec![
            set("cleanup.policy", "compact".to_owned()),
            set("compression.type", "producer".to_owned()),
            set("segment.bytes", config.segment_bytes.to_string()),
        ],
        validate_only: false,
    };
    let created = controllers.call::<CreateTopicResponse>(timeout, |http, base| {
        let url = format!("{base}{}", paths::TOPICS);
        http.post(url).timeout(timeout).json(&request)
    });
    match created.await {
        Ok(_) => tracing::info!(topic, "created an internal topic"),
        Err(CallError::Refused(refusal))
            if refusal.body.kafka_error == Some(KafkaError::TopicAlreadyExists) => {}
        Err(error) => {
            let message = format!("the topic {topic} cannot be made: {error}");
            return Err(ApiError::kafka(
                KafkaError::CoordinatorNotAvailable,
                message,
            ));
        }
    }
    let has_leaders = |image: &Arc<MetadataImage>| {
        topic_in(image, topic)
            .is_some_and(|topic| topic.partitions().all(|(_, state)| state.leader.is_some()))
    };
    let mut images = images.clone();
    // Whoever comes next waits for the leader that it needs.
    let _ = tokio::time::timeout(timeout, images.wait_for(has_leaders)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_belong_where_kafka_puts_them() {
        // Java: "abc".hashCode() = 96354, "hello" = 99162322, "polygenelubricants" = i32::MIN, and
        // "zzzzzz" = -685863680.
        for (group, count, expected) in [
            ("abc", 50, 96_354 % 50),
            ("hello", 50, 99_162_322 % 50),
            ("polygenelubricants", 50, 0),
            ("", 50, 0),
        ] {
            let partition = partition_of_key(group, count);
            assert_eq!(partition, Some(PartitionIndex(expected)), "{group}");
        }
        // Beyond the first plane, Java counts surrogates.
        let surrogates = 0xd83d_u32 * 31 + 0xde00;
        let expected = PartitionIndex(surrogates % 50);
        assert_eq!(partition_of_key("\u{1f600}", 50), Some(expected));
        assert_eq!(partition_of_key("abc", 0), None);
    }
}
