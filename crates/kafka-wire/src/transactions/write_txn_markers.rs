//! `WriteTxnMarkers`: appends the markers that end transactions.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to append markers.
    pub struct WriteTxnMarkersRequest {
        /// One entry for each transaction.
        pub markers: Vec<RequestMarker>,
    }

    /// The marker of one transaction.
    pub struct RequestMarker {
        /// The producer's id.
        pub producer_id: i64,
        /// The producer's epoch.
        pub producer_epoch: i16,
        /// Whether the marker commits the transaction instead of aborting it.
        pub transaction_result: bool,
        /// The partitions that receive the marker.
        pub topics: Vec<RequestTopic>,
        /// The epoch of the coordinator that ended the transaction.
        pub coordinator_epoch: i32,
        /// The transaction protocol, which selects how the producer epoch is validated.
        pub transaction_version: i8 [versions 2..],
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub name: String,
        /// The indexes of the partitions.
        pub partition_indexes: Vec<i32>,
    }

    /// The results of the appends.
    pub struct WriteTxnMarkersResponse {
        /// One result for each transaction.
        pub markers: Vec<ResponseMarker>,
    }

    /// The results for one transaction.
    pub struct ResponseMarker {
        /// The producer's id.
        pub producer_id: i64,
        /// The results, by topic.
        pub topics: Vec<ResponseTopic>,
    }

    /// The result for one topic.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// The results, by partition.
        pub partitions: Vec<ResponsePartition>,
    }

    /// The result for one partition.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
