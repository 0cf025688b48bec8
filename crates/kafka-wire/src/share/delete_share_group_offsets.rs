//! `DeleteShareGroupOffsets`: makes a share group without members forget its progress in topics.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to delete start offsets.
    pub struct DeleteShareGroupOffsetsRequest {
        /// The group's id.
        pub group_id: String,
        /// The topics whose offsets are deleted.
        pub topics: Vec<RequestTopic>,
    }

    /// A topic whose offsets are deleted.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic_name: String,
    }

    /// The results of the deletions.
    pub struct DeleteShareGroupOffsetsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub topic_name: String,
        /// The topic's id.
        pub topic_id: Uuid,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
