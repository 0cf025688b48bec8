//! `ListConfigResources`: lists the resources that have settings.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for resources. Version 0 lists only client metrics subscriptions.
    pub struct ListConfigResourcesRequest {
        /// The types to list. An empty list selects all.
        pub resource_types: Vec<i8> [versions 1..],
    }

    /// The matching resources.
    pub struct ListConfigResourcesResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The resources of the requested types.
        pub config_resources: Vec<ConfigResource>,
    }

    /// A resource that has settings.
    pub struct ConfigResource {
        /// The resource's name.
        pub resource_name: String,
        /// The kind of resource, such as 2 for a topic or 4 for a broker.
        pub resource_type: i8 [versions 1..] = 16,
    }
}
