//! `IncrementalAlterConfigs`: changes individual settings of resources.

pub use super::alter_configs::ResponseResource;
use crate::codec::messages;

messages! {
    /// A request to change settings.
    pub struct IncrementalAlterConfigsRequest {
        /// The resources to change.
        pub resources: Vec<RequestResource>,
        /// Whether to check the request without applying it.
        pub validate_only: bool,
    }

    /// The changes to one resource.
    pub struct RequestResource {
        /// The kind of resource, such as 2 for a topic or 4 for a broker.
        pub resource_type: i8,
        /// The resource's name.
        pub resource_name: String,
        /// The changes, which apply together or not at all.
        pub configs: Vec<RequestConfig>,
    }

    /// A change to one setting.
    pub struct RequestConfig {
        /// The setting's name.
        pub name: String,
        /// The operation: 0 sets, 1 deletes, 2 appends to a list and 3 removes from a list.
        pub config_operation: i8,
        /// The operand, which a deletion does not need.
        pub value: Option<String>,
    }

    /// The results of the changes.
    pub struct IncrementalAlterConfigsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each resource.
        pub responses: Vec<ResponseResource>,
    }
}
