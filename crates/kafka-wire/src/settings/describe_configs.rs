//! `DescribeConfigs`: returns the effective settings of topics, brokers and groups.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for settings.
    pub struct DescribeConfigsRequest {
        /// The resources to describe.
        pub resources: Vec<RequestResource>,
        /// Whether to list every source that has a value for each setting.
        pub include_synonyms: bool,
        /// Whether to include the description of each setting.
        pub include_documentation: bool [versions 3..],
    }

    /// A resource to describe.
    pub struct RequestResource {
        /// The kind of resource, such as 2 for a topic or 4 for a broker.
        pub resource_type: i8,
        /// The resource's name.
        pub resource_name: String,
        /// The settings to return, or `None` for all.
        pub configuration_keys: Option<Vec<String>>,
    }

    /// The settings of the resources.
    pub struct DescribeConfigsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each resource.
        pub results: Vec<ResponseResource>,
    }

    /// The settings of one resource.
    pub struct ResponseResource {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The kind of resource, such as 2 for a topic or 4 for a broker.
        pub resource_type: i8,
        /// The resource's name.
        pub resource_name: String,
        /// The resource's settings.
        pub configs: Vec<ResponseConfig>,
    }

    /// An effective setting.
    pub struct ResponseConfig {
        /// The setting's name.
        pub name: String,
        /// The value, or `None` if it is unset or sensitive.
        pub value: Option<String>,
        /// Whether the setting cannot be changed at run time.
        pub read_only: bool,
        /// Where the value comes from, such as 1 (the topic) or 5 (the default).
        pub config_source: i8 = -1,
        /// Whether the value is a secret, and therefore withheld.
        pub is_sensitive: bool,
        /// The values from all sources, in order of precedence.
        pub synonyms: Vec<Synonym>,
        /// The value's type, such as 1 (boolean) or 5 (long).
        pub config_type: i8 [versions 3..],
        /// The setting's description, if it was requested.
        pub documentation: Option<String> [versions 3..],
    }

    /// The value that one source has for a setting.
    pub struct Synonym {
        /// The setting's name in that source.
        pub name: String,
        /// The value in that source.
        pub value: Option<String>,
        /// The source, with the codes of `config_source`.
        pub source: i8,
    }
}
