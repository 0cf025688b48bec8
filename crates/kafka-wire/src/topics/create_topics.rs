//! `CreateTopics`: creates topics.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to create topics.
    pub struct CreateTopicsRequest {
        /// The topics to create.
        pub topics: Vec<RequestTopic>,
        /// How long the broker may wait for the result.
        pub timeout_ms: i32 = 60_000,
        /// Whether to check the request without applying it.
        pub validate_only: bool,
    }

    /// A topic to create.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The partition count, or -1 for the default or with `assignments`.
        pub num_partitions: i32,
        /// The replica count, or -1 for the default or with `assignments`.
        pub replication_factor: i16,
        /// The replicas of each partition. If empty, the controller places them.
        pub assignments: Vec<ReplicaAssignment>,
        /// The settings that the topic overrides.
        pub configs: Vec<RequestConfig>,
    }

    /// The replicas of one new partition.
    pub struct ReplicaAssignment {
        /// The partition's index.
        pub partition_index: i32,
        /// The brokers, with the preferred leader first.
        pub broker_ids: Vec<i32>,
    }

    /// A setting of a new topic.
    pub struct RequestConfig {
        /// The setting's name.
        pub name: String,
        /// The setting's value.
        pub value: Option<String>,
    }

    /// The results of the creations.
    pub struct CreateTopicsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// The topic's id.
        pub topic_id: Uuid [versions 7..],
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// Why `configs` is missing although the topic was created.
        pub topic_config_error_code: ErrorCode [versions 5..] [tag 0],
        /// The topic's partition count.
        pub num_partitions: i32 [versions 5..] = -1,
        /// The topic's replica count.
        pub replication_factor: i16 [versions 5..] = -1,
        /// The topic's effective settings.
        pub configs: Option<Vec<ResponseConfig>> [versions 5..],
    }

    /// An effective setting of a new topic.
    pub struct ResponseConfig {
        /// The setting's name.
        pub name: String,
        /// The setting's value.
        pub value: Option<String>,
        /// Whether the setting cannot be changed at run time.
        pub read_only: bool,
        /// Where the value comes from, as in `DescribeConfigs`.
        pub config_source: i8 = -1,
        /// Whether the value is a secret, and therefore withheld.
        pub is_sensitive: bool,
    }
}
