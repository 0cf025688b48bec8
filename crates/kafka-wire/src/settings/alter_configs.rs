//! `AlterConfigs`: replaces all dynamic settings of resources.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to replace settings.
    pub struct AlterConfigsRequest {
        /// The resources to change.
        pub resources: Vec<RequestResource>,
        /// Whether to check the request without applying it.
        pub validate_only: bool,
    }

    /// The new settings of one resource.
    pub struct RequestResource {
        /// The kind of resource, such as 2 for a topic or 4 for a broker.
        pub resource_type: i8,
        /// The resource's name.
        pub resource_name: String,
        /// All settings that the resource overrides afterwards.
        pub configs: Vec<RequestConfig>,
    }

    /// A new setting.
    pub struct RequestConfig {
        /// The setting's name.
        pub name: String,
        /// The setting's value.
        pub value: Option<String>,
    }

    /// The results of the changes.
    pub struct AlterConfigsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each resource.
        pub responses: Vec<ResponseResource>,
    }

    /// The result for one resource. `IncrementalAlterConfigs` uses it too.
    pub struct ResponseResource {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The kind of resource, such as 2 for a topic or 4 for a broker.
        pub resource_type: i8,
        /// The resource's name.
        pub resource_name: String,
    }
}
