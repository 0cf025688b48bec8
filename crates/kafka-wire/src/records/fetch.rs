//! `Fetch`: reads record batches from partitions.

use uuid::Uuid;

use super::leader::{CurrentLeader, NodeEndpoint};
use crate::codec::messages;
use crate::{ErrorCode, Records};

messages! {
    /// A request to read records.
    pub struct FetchRequest {
        /// The cluster that a fetching node belongs to.
        pub cluster_id: Option<String> [versions 12..] [tag 0],
        /// The follower's broker id, or -1 for a consumer.
        pub replica_id: i32 [versions 0..=14] = -1,
        /// The identity of a follower. Consumers omit it.
        pub replica_state: ReplicaState [versions 15..] [tag 1],
        /// How long the broker may wait for `min_bytes`.
        pub max_wait_ms: i32,
        /// The amount of records that ends the wait.
        pub min_bytes: i32,
        /// The limit on all records of the response, which the first batch may exceed.
        pub max_bytes: i32 = i32::MAX,
        /// The isolation level: 0 for `read_uncommitted`, 1 for `read_committed`.
        pub isolation_level: i8,
        /// The fetch session, or 0 for none.
        pub session_id: i32 [versions 7..],
        /// The request's number in its session: 0 opens a session, and -1 closes it.
        pub session_epoch: i32 [versions 7..] = -1,
        /// The partitions to read, or to add to or update in the session.
        pub topics: Vec<RequestTopic>,
        /// The partitions to remove from the session.
        pub forgotten_topics_data: Vec<ForgottenTopic> [versions 7..],
        /// The consumer's rack, for choosing a nearby replica.
        pub rack_id: String [versions 11..],
    }

    /// The identity of a fetching follower.
    pub struct ReplicaState {
        /// The follower's broker id, or -1 for a consumer.
        pub replica_id: i32 = -1,
        /// The follower's broker epoch.
        pub replica_epoch: i64 = -1,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic: String [versions 0..=12],
        /// The topic's id.
        pub topic_id: Uuid [versions 13..],
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// The position from which to read one partition.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition: i32,
        /// The leader epoch that the client knows, or -1 to skip the check.
        pub current_leader_epoch: i32 [versions 9..] = -1,
        /// The first offset to return.
        pub fetch_offset: i64,
        /// The leader epoch of the last batch that the client has, or -1.
        pub last_fetched_epoch: i32 [versions 12..] = -1,
        /// The follower's log start offset. Consumers send -1.
        pub log_start_offset: i64 [versions 5..] = -1,
        /// The limit on this partition's records.
        pub partition_max_bytes: i32,
        /// The log directory of a fetching controller.
        pub replica_directory_id: Uuid [versions 17..] [tag 0],
        /// The high watermark that a fetching controller knows.
        pub high_watermark: i64 [versions 18..] [tag 1] = i64::MAX,
    }

    /// The partitions of one topic that leave the session.
    pub struct ForgottenTopic {
        /// The topic's name.
        pub topic: String [versions 0..=12],
        /// The topic's id.
        pub topic_id: Uuid [versions 13..],
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The records that were read.
    pub struct FetchResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request, such as an unknown session.
        pub error_code: ErrorCode [versions 7..],
        /// The fetch session, or 0 for none.
        pub session_id: i32 [versions 7..],
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
        /// The addresses of the leaders in `current_leader` fields.
        pub node_endpoints: Vec<NodeEndpoint> [versions 16..] [tag 0],
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic: String [versions 0..=12],
        /// The topic's id.
        pub topic_id: Uuid [versions 13..],
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The records and offsets of one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The offset after the last committed record.
        pub high_watermark: i64,
        /// The offset below which every transaction has ended.
        pub last_stable_offset: i64 = -1,
        /// The partition's first offset.
        pub log_start_offset: i64 [versions 5..] = -1,
        /// Where the client must truncate, if its log has diverged.
        pub diverging_epoch: DivergingEpoch [versions 12..] [tag 0],
        /// The leader to retry with, after a leadership error.
        pub current_leader: CurrentLeader [versions 12..] [tag 1],
        /// The metadata snapshot that a fetching node must load first.
        pub snapshot_id: SnapshotId [versions 12..] [tag 2],
        /// The aborted transactions that overlap the records, for `read_committed`.
        pub aborted_transactions: Option<Vec<AbortedTransaction>>,
        /// The broker that the consumer should read from instead, or -1.
        pub preferred_read_replica: i32 [versions 11..] = -1,
        /// The batches, as stored in the log.
        pub records: Records,
    }

    /// The last leader epoch that the client's log and the leader's have in common.
    pub struct DivergingEpoch {
        /// The leader epoch.
        pub epoch: i32 = -1,
        /// The offset after the epoch's last record.
        pub end_offset: i64 = -1,
    }

    /// A snapshot of Kafka's metadata log.
    pub struct SnapshotId {
        /// The offset after the last record that the snapshot covers.
        pub end_offset: i64 = -1,
        /// The leader epoch of that record.
        pub epoch: i32 = -1,
    }

    /// A transaction whose records the consumer must skip.
    pub struct AbortedTransaction {
        /// The producer's id.
        pub producer_id: i64,
        /// The offset of the transaction's first record.
        pub first_offset: i64,
    }
}
