//! The internal topics: their names, mapping keys to partitions, and creating a topic on first use.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, CreateTopicResponse};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{ApiError, paths};
use trimaran_broker_cluster::ControllerClient;
use trimaran_data_plane::partition;
use trimaran_metadata::{MetadataImage, MetadataVersion, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

/// The name of the internal topic that stores groups and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The name of the internal topic that stores the transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// Returns what an internal topic stores, for use in messages, or `None` for any other topic.
pub fn internal_topic_kind(topic: &str) -> Option<&'static str> {
    match topic {
        OFFSETS_TOPIC => Some("consumer groups"),
        TRANSACTIONS_TOPIC => Some("transactions"),
        _ => None,
    }
}

/// The settings with which an internal topic is created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InternalTopicConfig {
    /// The topic name.
    pub name: &'static str,
    /// The partition count. It never changes after creation, because it determines each key's
    /// partition.
    pub partitions: u32,
    /// The replication factor. If it is absent, the topic is created on the available brokers and
    /// later grows to the cluster's default.
    pub replication_factor: Option<i64>,
    /// The topic's `min.insync.replicas`. If it is absent, the cluster's default applies.
    pub min_isr: Option<i32>,
    /// The segment size. It is small, so that a new coordinator has little uncompacted data to
    /// load.
    pub segment_bytes: u64,
    /// The timeout for creating the topic.
    pub creation_timeout: Duration,
}

impl InternalTopicConfig {
    /// Returns Kafka's default settings for the topic `name`.
    pub const fn new(name: &'static str) -> Self {
        Self {
            name,
            partitions: 50,
            replication_factor: None,
            min_isr: None,
            segment_bytes: 100 * 1024 * 1024,
            creation_timeout: Duration::from_secs(10),
        }
    }
}

/// Returns the partition of a group id or transactional id among `count` partitions. Like Kafka, it
/// uses Java's `hashCode` of the key.
pub fn partition_of_key(key: &str, count: usize) -> Option<PartitionIndex> {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    });
    // `i32::MIN` has no absolute value and maps to 0, as in Kafka's `Utils.abs`.
    let positive = hash.checked_abs().unwrap_or(0).unsigned_abs();
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    positive.checked_rem(count).map(PartitionIndex)
}

/// Returns the topic `name` from `image`, if it exists.
pub(super) fn find_topic<'a>(image: &'a MetadataImage, name: &str) -> Option<&'a TopicImage> {
    let name = TopicName::new(name).expect("a valid name");
    image.topics.by_name(&name)
}

/// Returns the topic's maximum batch size.
pub fn batch_bytes_max(image: &MetadataImage, name: &str) -> usize {
    let name = TopicName::new(name).expect("a valid name");
    partition::batch_bytes_max(image, &name)
}

/// Checks that the metadata version guarantees that all brokers support the coordinator.
///
/// # Errors
/// Returns `COORDINATOR_NOT_AVAILABLE` if some brokers may still run the first release.
pub(super) fn check_metadata_version(
    state_name: &str,
    level: MetadataVersion,
) -> Result<(), ApiError> {
    if level >= MetadataVersion::V2 {
        return Ok(());
    }
    let message = format!(
        "{state_name} need metadata.version 2, but the cluster is at {level}; upgrade every \
         node, then run: trimaran features upgrade"
    );
    Err(ApiError::kafka(
        KafkaError::CoordinatorNotAvailable,
        message,
    ))
}

/// Creates the topic if it does not exist, and waits until this broker knows its leaders.
///
/// # Errors
/// Returns a retriable error if the controllers reject the request or are unreachable.
pub(super) async fn ensure_exists(
    config: &InternalTopicConfig,
    controllers: &ControllerClient,
    images: &watch::Receiver<Arc<MetadataImage>>,
) -> Result<(), ApiError> {
    let (topic, timeout) = (config.name, config.creation_timeout);
    let config_entry = |name: &str, value: String| ConfigEntry {
        name: name.to_owned(),
        value: Some(value),
    };
    let mut configs = vec![
        config_entry("cleanup.policy", "compact".to_owned()),
        config_entry("compression.type", "producer".to_owned()),
        config_entry("segment.bytes", config.segment_bytes.to_string()),
    ];
    if let Some(min_isr) = config.min_isr {
        configs.push(config_entry("min.insync.replicas", min_isr.to_string()));
    }
    let request = CreateTopicRequest {
        name: topic.to_owned(),
        partitions: Some(i64::from(config.partitions)),
        replication_factor: config.replication_factor,
        assignments: None,
        configs,
        validate_only: false,
    };
    let request = Request::post(paths::TOPICS).json(&request);
    let created = controllers.query::<CreateTopicResponse>(request, timeout);
    match created.await {
        Ok(_) => tracing::info!(topic, "created an internal topic"),
        Err(CallError::Refused(rejection))
            if rejection.body.kafka_error == Some(KafkaError::TopicAlreadyExists) => {}
        Err(error) => {
            let message = format!("the topic {topic} cannot be created: {error}");
            return Err(ApiError::kafka(
                KafkaError::CoordinatorNotAvailable,
                message,
            ));
        }
    }
    let has_leaders = |image: &Arc<MetadataImage>| {
        find_topic(image, topic)
            .is_some_and(|topic| topic.partitions().all(|(_, state)| state.leader.is_some()))
    };
    let mut images = images.clone();
    // A timeout is not an error, because the caller then waits for the one leader that it needs.
    let _ = tokio::time::timeout(timeout, images.wait_for(has_leaders)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_partitioning_matches_kafka() {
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
        // Outside the Basic Multilingual Plane, Java hashes the UTF-16 surrogates.
        let surrogates = 0xd83d_u32 * 31 + 0xde00;
        let expected = PartitionIndex(surrogates % 50);
        assert_eq!(partition_of_key("\u{1f600}", 50), Some(expected));
        assert_eq!(partition_of_key("abc", 0), None);
    }
}
