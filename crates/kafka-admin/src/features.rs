//! The feature levels that `ApiVersions` reports, and `UpdateFeatures` (57), which changes them
//! (KIP-584, KIP-778).

use trimaran_api::controller;
use trimaran_kafka_wire::cluster::update_features::{
    FeatureResult, FeatureUpdate, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use trimaran_kafka_wire::connection::api_versions::{
    ApiVersionsResponse, FinalizedFeature, SupportedFeature,
};
use trimaran_metadata::MetadataVersion;
use trimaran_types::{KafkaError, MetadataOffset};

use crate::{ResponseError, saturating_i64};

/// Kafka's `FeatureUpdate.UpgradeType` codes.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

/// The feature of KIP-966. Trimaran has always tracked eligible leader replicas, so it has only one
/// level.
const ELIGIBLE_LEADER_REPLICAS: &str = "eligible.leader.replicas.version";

/// The feature that selects the transaction protocol (KIP-890). Clients use it, not the API
/// versions, to choose one.
const TRANSACTIONS: &str = "transaction.version";

/// The feature whose level 1 enables the consumer group protocol (KIP-848).
const GROUPS: &str = "group.version";

/// The feature whose level 1 enables share groups (KIP-932).
const SHARE_GROUPS: &str = "share.version";

/// The feature whose level 1 enables streams groups (KIP-1071).
const STREAMS_GROUPS: &str = "streams.version";

/// A feature, the range of levels that this node supports, and the cluster's finalised level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Feature {
    name: &'static str,
    level_min: u16,
    level_max: u16,
    level: u16,
}

/// Returns an `ApiVersions` response that has only its feature fields set. None of the three may have
/// its default value and be omitted, because librdkafka before 2.2 cannot skip any other
/// combination of tagged fields.
pub fn advertised_features(level: MetadataVersion, epoch: MetadataOffset) -> ApiVersionsResponse {
    let features = features_at(level);
    let supported = features.iter().map(|feature| SupportedFeature {
        name: feature.name.to_owned(),
        min_version: wire_level(feature.level_min),
        max_version: wire_level(feature.level_max),
    });
    let finalized = features.iter().map(|feature| FinalizedFeature {
        name: feature.name.to_owned(),
        max_version_level: wire_level(feature.level),
        min_version_level: wire_level(feature.level),
    });
    ApiVersionsResponse {
        supported_features: supported.collect(),
        finalized_features_epoch: saturating_i64(epoch.0),
        finalized_features: finalized.collect(),
        ..Default::default()
    }
}

fn wire_level(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}

/// Validates all updates for a cluster at `current`, and returns the change of `metadata.version`, if
/// there is one. No other feature has more than one level.
///
/// # Errors
/// Returns `INVALID_UPDATE_VERSION` for an unknown feature, level or upgrade type.
pub fn parse_updates(
    request: &UpdateFeaturesRequest,
    current: MetadataVersion,
) -> Result<Option<controller::UpdateFeaturesRequest>, ResponseError> {
    let (supported, mut updates) = (features_at(current), request.feature_updates.iter());
    for update in updates.clone() {
        validate_update(&supported, update)?;
    }
    let Some(update) = updates.rfind(|it| it.feature == MetadataVersion::FEATURE) else {
        return Ok(None);
    };
    let level = update.max_version_level;
    let level = u16::try_from(level)
        .map_err(|_| invalid_update(format!("{} has no level {level}", update.feature)))?;
    Ok(Some(controller::UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion(level)),
        allow_downgrade: is_downgrade(update)?,
        validate_only: request.validate_only,
    }))
}

/// Returns whether `change` takes a cluster at `current` to a level without queues.
pub fn disables_queues(
    change: &controller::UpdateFeaturesRequest,
    current: MetadataVersion,
) -> bool {
    change.allow_downgrade
        && current >= MetadataVersion::V6
        && (change.metadata_version).is_some_and(|it| it < MetadataVersion::V6)
}

/// Returns the response to `request`. The update is atomic, so a failure is reported only at the top
/// level.
pub fn update_response(
    request: UpdateFeaturesRequest,
    result: Result<(), ResponseError>,
) -> UpdateFeaturesResponse {
    if let Err(failure) = result {
        let error = match failure.error {
            // The controllers use a different error than Kafka for a level that the cluster cannot take.
            KafkaError::FeatureUpdateFailed => KafkaError::InvalidUpdateVersion,
            error => error,
        };
        return UpdateFeaturesResponse {
            error_code: error.into(),
            error_message: Some(failure.message),
            ..Default::default()
        };
    }
    let updates = request.feature_updates.into_iter();
    let results = updates.map(|update| FeatureResult {
        feature: update.feature,
        ..Default::default()
    });
    UpdateFeaturesResponse {
        results: results.collect(),
        ..Default::default()
    }
}

fn is_downgrade(update: &FeatureUpdate) -> Result<bool, ResponseError> {
    match update.upgrade_type {
        // Version 0 has only `allow_downgrade`, and later versions have only `upgrade_type`.
        UPGRADE => Ok(update.allow_downgrade),
        SAFE_DOWNGRADE | UNSAFE_DOWNGRADE => Ok(true),
        unknown => Err(invalid_update(format!(
            "unknown upgrade type {unknown}; use 1 (upgrade), 2 (safe downgrade) or 3 (unsafe \
             downgrade)"
        ))),
    }
}

/// Returns the features at a metadata version. The features of groups and transactions
/// appear once every broker supports them.
fn features_at(level: MetadataVersion) -> Vec<Feature> {
    let metadata = Feature {
        name: MetadataVersion::FEATURE,
        level_min: MetadataVersion::V1.0,
        level_max: MetadataVersion::LATEST.0,
        level: level.0,
    };
    let mut features = vec![fixed_feature(ELIGIBLE_LEADER_REPLICAS, 1), metadata];
    if level >= MetadataVersion::V6 {
        features.push(fixed_feature(SHARE_GROUPS, 1));
    }
    if level >= MetadataVersion::V11 {
        features.push(fixed_feature(STREAMS_GROUPS, 1));
    }
    if level >= MetadataVersion::V2 {
        features.insert(1, fixed_feature(GROUPS, 1));
        features.push(fixed_feature(TRANSACTIONS, 2));
    }
    features
}

const fn fixed_feature(name: &'static str, level: u16) -> Feature {
    Feature {
        name,
        level_min: level,
        level_max: level,
        level,
    }
}

/// Runs the checks that any node can make. The active controller checks the levels that all nodes
/// support.
fn validate_update(supported: &[Feature], update: &FeatureUpdate) -> Result<(), ResponseError> {
    let Some(feature) = supported.iter().find(|it| it.name == update.feature) else {
        let names: Vec<&str> = supported.iter().map(|it| it.name).collect();
        let shown: String = update.feature.chars().take(64).collect();
        return Err(invalid_update(format!(
            "unknown feature '{shown}'; the supported features are {}",
            names.join(", ")
        )));
    };
    if is_downgrade(update)? && i32::from(update.max_version_level) > i32::from(feature.level) {
        return Err(invalid_update(format!(
            "{} is at level {}, so level {} is not a downgrade",
            feature.name, feature.level, update.max_version_level
        )));
    }
    let is_fixed = feature.level_min == feature.level_max;
    if is_fixed && i32::from(update.max_version_level) != i32::from(feature.level) {
        return Err(invalid_update(format!(
            "{} is fixed at level {} in every release and cannot change",
            feature.name, feature.level
        )));
    }
    Ok(())
}

fn invalid_update(message: String) -> ResponseError {
    ResponseError::new(KafkaError::InvalidUpdateVersion, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transaction_version_is_reported_from_metadata_version_2() {
        let transaction_feature = |level| {
            features_at(level)
                .into_iter()
                .find(|it| it.name == TRANSACTIONS)
        };
        assert_eq!(transaction_feature(MetadataVersion::V1), None);
        assert_eq!(
            transaction_feature(MetadataVersion::V2).map(|it| it.level),
            Some(2)
        );
    }

    #[test]
    fn share_version_is_reported_from_metadata_version_6() {
        let feature = fixed_feature(SHARE_GROUPS, 1);
        assert!(!features_at(MetadataVersion::V5).contains(&feature));
        let features = features_at(MetadataVersion::V6);
        assert!(features.contains(&feature));
        assert!(features.is_sorted_by_key(|it| it.name));
    }
}
