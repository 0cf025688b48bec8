//! `DescribeTopicPartitions`: describes partitions in pages, with their eligible leader replicas.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for one page of partitions.
    pub struct DescribeTopicPartitionsRequest {
        /// The topics to describe. An empty list selects all.
        pub topics: Vec<RequestTopic>,
        /// The most partitions in the page.
        pub response_partition_limit: i32 = 2000,
        /// Where the page starts, or `None` for the first page.
        pub cursor: Option<Cursor>,
    }

    /// A topic to describe.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
    }

    /// The first partition of a page.
    pub struct Cursor {
        /// The topic's name.
        pub topic_name: String,
        /// The partition's index.
        pub partition_index: i32,
    }

    /// One page of partitions.
    pub struct DescribeTopicPartitionsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
        /// Where the next page starts, or `None` after the last page.
        pub next_cursor: Option<Cursor>,
    }

    /// The description of one topic.
    pub struct ResponseTopic {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The topic's name.
        pub name: Option<String>,
        /// The topic's id.
        pub topic_id: Uuid,
        /// Whether the brokers maintain the topic for their own use.
        pub is_internal: bool,
        /// The topic's partitions in this page.
        pub partitions: Vec<ResponsePartition>,
        /// The caller's permissions as a bit set, or `i32::MIN` if they were not requested.
        pub topic_authorized_operations: i32 = i32::MIN,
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
        pub leader_epoch: i32 = -1,
        /// The brokers that have a replica.
        pub replica_nodes: Vec<i32>,
        /// The brokers whose replica is in sync.
        pub isr_nodes: Vec<i32>,
        /// The replicas outside the ISR that have every committed record.
        pub eligible_leader_replicas: Option<Vec<i32>>,
        /// The replicas that were eligible until an unclean shutdown.
        pub last_known_elr: Option<Vec<i32>>,
        /// The brokers whose replica is unavailable.
        pub offline_replicas: Vec<i32>,
    }
}
