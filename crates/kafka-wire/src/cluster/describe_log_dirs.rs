//! `DescribeLogDirs`: lists a broker's log directories and the replicas in them.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the receiving broker's log directories.
    pub struct DescribeLogDirsRequest {
        /// The partitions to report, or `None` for all.
        pub topics: Option<Vec<RequestTopic>>,
    }

    /// The requested partitions of one topic.
    pub struct RequestTopic {
        /// The topic's name.
        pub topic: String,
        /// The indexes of the partitions.
        pub partitions: Vec<i32>,
    }

    /// The broker's log directories.
    pub struct DescribeLogDirsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request.
        pub error_code: ErrorCode [versions 3..],
        /// One entry for each directory.
        pub results: Vec<LogDir>,
    }

    /// A log directory and its replicas.
    pub struct LogDir {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The directory's absolute path.
        pub log_dir: String,
        /// The replicas in the directory, by topic.
        pub topics: Vec<ResponseTopic>,
        /// The size of the directory's file system, or -1 if it is unknown.
        pub total_bytes: i64 [versions 4..] = -1,
        /// The free space of that file system, or -1 if it is unknown.
        pub usable_bytes: i64 [versions 4..] = -1,
        /// Whether the directory is closed to new replicas.
        pub is_cordoned: bool [versions 5..],
    }

    /// The replicas of one topic in a directory.
    pub struct ResponseTopic {
        /// The topic's name.
        pub name: String,
        /// One entry for each replica.
        pub partitions: Vec<ResponsePartition>,
    }

    /// A replica in a directory.
    pub struct ResponsePartition {
        /// The partition's index.
        pub partition_index: i32,
        /// The size of the log in bytes.
        pub partition_size: i64,
        /// How many offsets the log is behind the high watermark, or behind the log that it will replace.
        pub offset_lag: i64,
        /// Whether the log is the target of a move between directories.
        pub is_future_key: bool,
    }
}
