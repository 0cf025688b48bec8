//! `UpdateFeatures`: changes the cluster's finalised feature levels.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to change feature levels.
    pub struct UpdateFeaturesRequest {
        /// How long the broker may wait for the result.
        pub timeout_ms: i32 = 60_000,
        /// The features to change.
        pub feature_updates: Vec<FeatureUpdate>,
        /// Whether to check the request without applying it.
        pub validate_only: bool [versions 1..],
    }

    /// The new level of one feature.
    pub struct FeatureUpdate {
        /// The feature's name.
        pub feature: String,
        /// The new level. A level below 1 disables the feature.
        pub max_version_level: i16,
        /// Whether the level may decrease.
        pub allow_downgrade: bool [versions 0],
        /// The direction: 1 upgrades, 2 downgrades without loss and 3 downgrades with loss.
        pub upgrade_type: i8 [versions 1..] = 1,
    }

    /// The result of the changes.
    pub struct UpdateFeaturesResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error of the whole request.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// One result for each feature.
        pub results: Vec<FeatureResult> [versions 0..=1],
    }

    /// The result for one feature.
    pub struct FeatureResult {
        /// The feature's name.
        pub feature: String,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
    }
}
