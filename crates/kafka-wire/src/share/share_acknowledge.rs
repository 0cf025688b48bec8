//! `ShareAcknowledge`: accepts, releases, rejects or renews acquired records.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;
use crate::records::leader::{CurrentLeader, NodeEndpoint};

messages! {
    /// A request to acknowledge records.
    pub struct ShareAcknowledgeRequest {
        /// The group's id.
        pub group_id: Option<String>,
        /// The member's id.
        pub member_id: Option<String>,
        /// The request's number in its share session, or -1 to close the session.
        pub share_session_epoch: i32,
        /// Whether the request renews leases.
        pub is_renew_ack: bool [versions 2..],
        /// The acknowledgements, by topic.
        pub topics: Vec<RequestTopic>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's id.
        pub topic_id: Uuid,
        /// The requested partitions.
        pub partitions: Vec<RequestPartition>,
    }

    /// A partition and its acknowledgements.
    pub struct RequestPartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The acknowledgements, in offset order.
        pub acknowledgement_batches: Vec<AcknowledgementBatch>,
    }

    /// The acknowledgements of consecutive offsets.
    pub struct AcknowledgementBatch {
        /// The first offset.
        pub first_offset: i64,
        /// The last offset, inclusive.
        pub last_offset: i64,
        /// One type for all offsets, or one for each: 0 (gap), 1 (accept), 2 (release), 3 (reject)
        /// or 4 (renew).
        pub acknowledge_types: Vec<i8>,
    }

    /// The results of the acknowledgements.
    pub struct ShareAcknowledgeResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request, such as an unknown session.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// How long the member holds the renewed records.
        pub acquisition_lock_timeout_ms: i32 [versions 2..],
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
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The leader to retry with, after a leadership error.
        pub current_leader: CurrentLeader,
    }
}
