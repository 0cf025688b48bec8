//! Requests and responses of the v2 consumer API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex, TopicName};

use super::lenient;

/// Body of `POST /consumers/{group}`. The body and all of its fields are optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct CreateConsumerBody {
    /// The consumer's name within its group. A random name is generated if it is omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Legacy alias of `name`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The format of keys and values: `binary` (the default), `json`, `text`, `avro`, `jsonschema`
    /// or `protobuf`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// The format of keys, if it differs from `format`.
    #[serde(
        rename = "key.format",
        alias = "key_format",
        alias = "keyFormat",
        skip_serializing_if = "Option::is_none"
    )]
    pub key_format: Option<String>,
    /// The maximum number of records of a poll that does not specify `max_records`.
    #[serde(
        rename = "max.poll.records",
        alias = "max_poll_records",
        alias = "max_records",
        alias = "maxPollRecords",
        alias = "maxRecords",
        deserialize_with = "lenient::optional_integer",
        skip_serializing_if = "Option::is_none"
    )]
    pub poll_records_max: Option<i64>,
    /// How long a partition that moves to another member waits for this consumer's next poll or commit, in
    /// milliseconds. The default is 30,000.
    #[serde(
        rename = "max.poll.interval.ms",
        alias = "max_poll_interval_ms",
        alias = "maxPollIntervalMs",
        deserialize_with = "lenient::optional_integer",
        skip_serializing_if = "Option::is_none"
    )]
    pub hand_over_timeout_ms: Option<i64>,
    /// Where to start if there is no committed offset: `latest` (the default) or `earliest`.
    #[serde(
        rename = "auto.offset.reset",
        alias = "auto_offset_reset",
        alias = "autoOffsetReset",
        skip_serializing_if = "Option::is_none"
    )]
    pub offset_reset: Option<String>,
    /// Whether offsets are committed automatically. Defaults to true.
    #[serde(
        rename = "auto.commit.enable",
        alias = "enable.auto.commit",
        alias = "enable_auto_commit",
        alias = "enableAutoCommit",
        alias = "auto_commit_enable",
        alias = "autoCommitEnable",
        deserialize_with = "lenient::setting_value",
        skip_serializing_if = "Option::is_none"
    )]
    pub auto_commit: Option<String>,
    /// Minimum bytes of records that a read waits for. Defaults to 1; -1 waits for the full
    /// timeout.
    #[serde(
        rename = "fetch.min.bytes",
        alias = "responseMinBytes",
        deserialize_with = "lenient::optional_integer",
        skip_serializing_if = "Option::is_none"
    )]
    pub fetch_min_bytes: Option<i64>,
    /// Timeout in milliseconds for reads that do not specify one. Defaults to 1,000.
    #[serde(
        rename = "consumer.request.timeout.ms",
        alias = "requestWaitMs",
        deserialize_with = "lenient::optional_integer",
        skip_serializing_if = "Option::is_none"
    )]
    pub request_timeout_ms: Option<i64>,
    /// Idle time in milliseconds after which the consumer is deleted and its partitions are
    /// reassigned. Defaults to 300,000.
    #[serde(
        rename = "consumer.instance.timeout.ms",
        deserialize_with = "lenient::optional_integer",
        skip_serializing_if = "Option::is_none"
    )]
    pub instance_timeout_ms: Option<i64>,
    /// Which transactional records to read: all (`read_uncommitted`, the default), or only
    /// committed records up to the first open transaction (`read_committed`).
    #[serde(rename = "isolation.level", skip_serializing_if = "Option::is_none")]
    pub isolation_level: Option<String>,
}

/// Response to the creation of a consumer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CreatedConsumer {
    /// The consumer's name.
    pub instance_id: String,
    /// The base URI for the consumer's requests.
    pub base_uri: String,
}

/// Body of `POST …/subscription`. Set either `topics` or `topic_pattern`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct SubscriptionBody {
    /// Topics by name; they need not exist yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<TopicName>>,
    /// Every topic whose whole name matches this regular expression.
    #[serde(
        alias = "topicPattern",
        alias = "pattern",
        skip_serializing_if = "Option::is_none"
    )]
    pub topic_pattern: Option<String>,
}

/// Response to `GET …/subscription`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SubscriptionV2 {
    /// The subscribed topics.
    pub topics: Vec<TopicName>,
    /// The topic pattern, if the subscription uses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_pattern: Option<String>,
    /// The assigned partitions by topic. Returned only to clients of the Strimzi bridge API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<Vec<BTreeMap<TopicName, Vec<PartitionIndex>>>>,
}

/// A topic name and partition index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicPartitionV2 {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    #[serde(deserialize_with = "lenient::partition")]
    pub partition: PartitionIndex,
}

/// A list of partitions, used in assignment and seek requests and in assignment responses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConsumerPartitions {
    /// The partitions.
    pub partitions: Vec<TopicPartitionV2>,
}

/// An offset of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConsumerOffset {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    #[serde(deserialize_with = "lenient::partition")]
    pub partition: PartitionIndex,
    /// The offset, or -1 if none is committed.
    #[serde(deserialize_with = "lenient::offset")]
    pub offset: Offset,
    /// Client metadata stored with a committed offset.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub metadata: String,
}

/// A time to seek to in a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConsumerTime {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    #[serde(deserialize_with = "lenient::partition")]
    pub partition: PartitionIndex,
    /// The time, such as `2026-01-31T12:00:00Z`, or milliseconds since 1970.
    #[serde(deserialize_with = "lenient::required_setting_value")]
    pub timestamp: String,
}

/// Body of `POST …/offsets`. A request without a body commits all records delivered to the
/// consumer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct CommitBody {
    /// Offsets of the last processed records. Each offset plus one is committed.
    #[serde(alias = "offset", skip_serializing_if = "Option::is_none")]
    pub offsets: Option<Vec<ConsumerOffset>>,
    /// Offsets of the next records to read. They are committed unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitions: Option<Vec<ConsumerOffset>>,
}

/// Body of `POST …/positions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct SeekBody {
    /// The next record to read, by offset. It may also be named `partitions`, as in a commit.
    #[serde(
        alias = "offset",
        alias = "partitions",
        deserialize_with = "lenient::or_default"
    )]
    pub offsets: Vec<ConsumerOffset>,
    /// The next record to read, by time: the first record at or after the timestamp.
    #[serde(alias = "timestamp", deserialize_with = "lenient::or_default")]
    pub timestamps: Vec<ConsumerTime>,
}

/// Response to `GET …/offsets`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommittedOffsets {
    /// The offset of the next record to read in each partition.
    pub offsets: Vec<ConsumerOffset>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_from_existing_clients_are_parsed() {
        let body: CreateConsumerBody = serde_json::from_str(
            r#"{"name":"a","format":"json","auto.offset.reset":"earliest","enable.auto.commit":false,
                "fetch.min.bytes":"1","consumer.request.timeout.ms":"500"}"#,
        )
        .unwrap();
        assert_eq!(body.auto_commit.as_deref(), Some("false"));
        assert_eq!(
            (body.fetch_min_bytes, body.request_timeout_ms),
            (Some(1), Some(500))
        );
        assert!(serde_json::from_str::<CreateConsumerBody>(r#"{"formt":"json"}"#).is_err());
        let commit: CommitBody =
            serde_json::from_str(r#"{"offsets":[{"topic":"t","partition":"1","offset":"5"}]}"#)
                .unwrap();
        let offsets = commit.offsets.unwrap();
        assert_eq!((offsets[0].partition.0, offsets[0].offset.0), (1, 5));
        for body in [
            r#"{"offsets":[{"topic":"t","partition":-1,"offset":5}]}"#,
            r#"{"offsets":[{"topic":"t","partition":1,"offset":"x"}]}"#,
            r#"{"offsets":[{"topic":"a b","partition":1,"offset":5}]}"#,
        ] {
            assert!(serde_json::from_str::<CommitBody>(body).is_err(), "{body}");
        }
    }
}
