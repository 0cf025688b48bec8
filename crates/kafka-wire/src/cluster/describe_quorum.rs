//! `DescribeQuorum`: reports the replication of the metadata log.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the state of the controller quorum.
    pub struct DescribeQuorumRequest {
        /// The logs to describe. Only partition 0 of `__cluster_metadata` exists.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// A log to describe.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
    }

    /// The state of the controller quorum.
    pub struct DescribeQuorumResponse {
        /// The error of the whole request.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 2..],
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
        /// The addresses of the voters.
        pub nodes: Vec<Node> [versions 2..],
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The replication state of one log.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 2..],
        /// The active controller, or -1 if it is unknown.
        pub leader_id: i32,
        /// The active controller's Raft term.
        pub leader_epoch: i32,
        /// The offset after the last committed record.
        pub high_watermark: i64,
        /// The controllers that vote.
        pub current_voters: Vec<ReplicaState>,
        /// The nodes that follow the log without voting.
        pub observers: Vec<ReplicaState>,
    }

    /// The progress of a voter or an observer.
    pub struct ReplicaState {
        /// The node's id.
        pub replica_id: i32,
        /// The id of the node's metadata directory.
        pub replica_directory_id: Uuid [versions 2..],
        /// The end of the node's log, or -1 if it is unknown.
        pub log_end_offset: i64,
        /// When the leader last had contact with the node, in Unix milliseconds, or -1.
        pub last_fetch_timestamp: i64 [versions 1..] = -1,
        /// When the node last had the whole log, in Unix milliseconds, or -1.
        pub last_caught_up_timestamp: i64 [versions 1..] = -1,
    }

    /// The addresses of a voter.
    pub struct Node {
        /// The controller's id.
        pub node_id: i32,
        /// The controller's listeners.
        pub listeners: Vec<Listener>,
    }

    /// A named address of a controller.
    pub struct Listener {
        /// The listener's name.
        pub name: String,
        /// The host name or IP address.
        pub host: String,
        /// The TCP port.
        pub port: u16,
    }
}
