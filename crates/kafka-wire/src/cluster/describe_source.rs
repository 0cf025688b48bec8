//! `DescribeSource`: Trimaran's own API, with which a mirror reads what Kafka's APIs do not reveal (ADR 0065).

use crate::codec::messages;
use crate::{ErrorCode, SecretBytes};

/// The software name with which a client learns of this API in `ApiVersions`.
pub const MIRROR_SOFTWARE_NAME: &str = "trimaran-mirror";

/// The software name of the scripts that administer topics. Like a mirror, they get diverged records in the list of all topics.
pub const ADMIN_SOFTWARE_NAME: &str = "trimaran-admin";

messages! {
    /// A query of a mirror.
    pub struct DescribeSourceRequest {
        /// The query as MessagePack.
        pub query: SecretBytes,
    }

    /// The result of a query.
    pub struct DescribeSourceResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The result as MessagePack. It may hold credentials.
        pub result: SecretBytes,
    }
}
