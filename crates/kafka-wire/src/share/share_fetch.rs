//! `ShareFetch`: acknowledges records, and acquires and reads further ones.

use uuid::Uuid;

pub use super::share_acknowledge::{AcknowledgementBatch, RequestPartition, RequestTopic};
use crate::codec::messages;
use crate::records::leader::{CurrentLeader, NodeEndpoint};
use crate::{ErrorCode, Records};

messages! {
    /// A request to acquire records.
    pub struct ShareFetchRequest {
        /// The group's id.
        pub group_id: Option<String>,
        /// The member's id.
        pub member_id: Option<String>,
        /// The request's number in its share session: 0 opens a session, and -1 closes it.
        pub share_session_epoch: i32,
        /// How long the broker may wait for `min_bytes`.
        pub max_wait_ms: i32,
        /// The amount of records that ends the wait.
        pub min_bytes: i32,
        /// The limit on all records of the response, which the first batch may exceed.
        pub max_bytes: i32 = i32::MAX,
        /// The number of records to acquire.
        pub max_records: i32,
        /// The preferred number of records in each acquired range.
        pub batch_size: i32,
        /// Whether `max_records` is a strict limit (1), or may be exceeded to finish a batch (0).
        pub share_acquire_mode: i8 [versions 2..],
        /// Whether the request renews leases. It then acquires no records.
        pub is_renew_ack: bool [versions 2..],
        /// The partitions to add to the session, and those with acknowledgements.
        pub topics: Vec<RequestTopic>,
        /// The partitions to remove from the session.
        pub forgotten_topics_data: Vec<ForgottenTopic>,
    }

    /// The partitions of one topic that leave the session.
    pub struct ForgottenTopic {
        /// The topic's id.
        pub topic_id: Uuid,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The acquired records, and the results of the acknowledgements.
    pub struct ShareFetchResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request, such as an unknown session.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// How long the member holds the acquired records.
        pub acquisition_lock_timeout_ms: i32,
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
        /// The addresses of the leaders in `current_leader` fields.
        pub node_endpoints: Vec<NodeEndpoint>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's id.
        pub topic_id: Uuid,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error of the fetch, if any.
        pub error_code: ErrorCode,
        /// The cause of that error, if any.
        pub error_message: Option<String>,
        /// The error of the acknowledgements, if any.
        pub acknowledge_error_code: ErrorCode,
        /// The cause of that error, if any.
        pub acknowledge_error_message: Option<String>,
        /// The leader to retry with, after a leadership error.
        pub current_leader: CurrentLeader,
        /// The batches, as stored in the log. They may contain records that were not acquired.
        pub records: Records,
        /// The offsets that the member has acquired, in order.
        pub acquired_records: Vec<AcquiredRecords>,
    }

    /// Consecutive offsets that a member has acquired.
    pub struct AcquiredRecords {
        /// The first offset.
        pub first_offset: i64,
        /// The last offset, inclusive.
        pub last_offset: i64,
        /// The number of deliveries, including this one.
        pub delivery_count: i16,
    }
}
