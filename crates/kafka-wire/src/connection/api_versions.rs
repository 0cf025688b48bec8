//! `ApiVersions`: lists the APIs, versions and features that a broker supports.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// The first request on a connection.
    pub struct ApiVersionsRequest {
        /// The name of the client library.
        pub client_software_name: String [versions 3..],
        /// The version of the client library.
        pub client_software_version: String [versions 3..],
        /// The cluster that the client expects to reach, if it knows.
        pub cluster_id: Option<String> [versions 5..],
        /// The broker that the client expects to reach, or -1.
        pub node_id: i32 [versions 5..] = -1,
    }

    /// What the broker supports.
    pub struct ApiVersionsResponse {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The supported APIs.
        pub api_keys: Vec<ApiVersion>,
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32 [versions 1..],
        /// The feature levels that this broker can run.
        pub supported_features: Vec<SupportedFeature> [versions 3..] [tag 0],
        /// Orders the reports of `finalized_features`, or is -1 if they are unknown.
        pub finalized_features_epoch: i64 [versions 3..] [tag 1] = -1,
        /// The feature levels that the cluster runs.
        pub finalized_features: Vec<FinalizedFeature> [versions 3..] [tag 2],
        /// Whether a Kafka controller can start a migration from ZooKeeper.
        pub zk_migration_ready: bool [versions 3..] [tag 3],
    }

    /// The supported versions of one API.
    pub struct ApiVersion {
        /// The API's key.
        pub api_key: i16,
        /// The oldest version.
        pub min_version: i16,
        /// The newest version.
        pub max_version: i16,
    }

    /// The supported levels of one feature.
    pub struct SupportedFeature {
        /// The feature's name.
        pub name: String,
        /// The lowest level.
        pub min_version: i16,
        /// The highest level.
        pub max_version: i16,
    }

    /// The cluster's level of one feature.
    pub struct FinalizedFeature {
        /// The feature's name.
        pub name: String,
        /// The level.
        pub max_version_level: i16,
        /// The same level, since KIP-778.
        pub min_version_level: i16,
    }
}
