//! `Metadata`: lists the brokers, and the leader and replicas of each partition.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the brokers and for topics.
    pub struct MetadataRequest {
        /// The topics to describe. `None` selects all, as an empty list does in version 0.
        pub topics: Option<Vec<RequestTopic>> [nullable 1..],
        /// Whether the broker may create topics that do not exist.
        pub allow_auto_topic_creation: bool [versions 4..] = true,
        /// Whether to report the caller's permissions on the cluster.
        pub include_cluster_authorized_operations: bool [versions 8..=10],
        /// Whether to report the caller's permissions on each topic.
        pub include_topic_authorized_operations: bool [versions 8..],
    }

    /// A topic, selected by id or by name.
    pub struct RequestTopic {
        /// The topic's id, or nil to select by name.
        pub topic_id: Uuid [versions 10..],
        /// The topic's name.
        pub name: Option<String> [nullable 10..],
    }

    /// The brokers and the requested topics.
    pub struct MetadataResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 3..],
        /// The brokers that clients may connect to.
        pub brokers: Vec<Broker>,
        /// The cluster's id.
        pub cluster_id: Option<String> [versions 2..],
        /// The broker to which clients send admin requests, or -1.
        pub controller_id: i32 [versions 1..] = -1,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub cluster_authorized_operations: i32 [versions 8..=10] = i32::MIN,
        /// The error of the whole request.
        pub error_code: ErrorCode [versions 13..],
    }

    /// The address of a broker.
    pub struct Broker {
        /// The broker's id.
        pub node_id: i32,
        /// The host name or IP address.
        pub host: String,
        /// The TCP port.
        pub port: i32,
        /// The broker's rack, if it has one.
        pub rack: Option<String> [versions 1..],
    }

    /// The description of one topic.
    pub struct ResponseTopic {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The topic's name, or `None` if the requested id is unknown.
        pub name: Option<String> [nullable 12..],
        /// The topic's id.
        pub topic_id: Uuid [versions 10..],
        /// Whether the brokers maintain the topic for their own use.
        pub is_internal: bool [versions 1..],
        /// The topic's partitions.
        pub partitions: Vec<ResponsePartition>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub topic_authorized_operations: i32 [versions 8..] = i32::MIN,
    }

    /// The leader and replicas of one partition.
    pub struct ResponsePartition {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The partition's index.
        pub partition_index: i32,
        /// The leader's broker id, or -1 if there is none.
        pub leader_id: i32,
        /// The partition's leader epoch.
        pub leader_epoch: i32 [versions 7..] = -1,
        /// The brokers that have a replica.
        pub replica_nodes: Vec<i32>,
        /// The brokers whose replica is in sync.
        pub isr_nodes: Vec<i32>,
        /// The brokers whose replica is unavailable.
        pub offline_replicas: Vec<i32> [versions 5..],
    }
}
