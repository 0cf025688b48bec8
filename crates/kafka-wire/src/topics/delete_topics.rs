//! `DeleteTopics`: deletes topics.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to delete topics.
    pub struct DeleteTopicsRequest {
        /// The topics to delete, by name or id.
        pub topics: Vec<RequestTopic> [versions 6..],
        /// The topics to delete, by name.
        pub topic_names: Vec<String> [versions 0..=5],
        /// How long the broker may wait for the result.
        pub timeout_ms: i32,
    }

    /// A topic, selected by name or by id.
    pub struct RequestTopic {
        /// The topic's name, or `None` to select by id.
        pub name: Option<String>,
        /// The topic's id, or nil to select by name.
        pub topic_id: Uuid,
    }

    /// The results of the deletions.
    pub struct DeleteTopicsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The results, by topic.
        pub responses: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name, if it is known.
        pub name: Option<String> [nullable 6..],
        /// The topic's id.
        pub topic_id: Uuid [versions 6..],
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String> [versions 5..],
    }
}
