//! The feature levels that `ApiVersions` reports, and `UpdateFeatures` (57), which changes them
//! (KIP-584, KIP-778).

use trimaran_broker_ops::Ops;
use trimaran_broker_ops::cluster::FeatureUpdate;
use trimaran_kafka_wire::cluster::update_features::{
    self, FeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use trimaran_kafka_wire::connection::api_versions::{
    ApiVersionsResponse, FinalizedFeature, SupportedFeature,
};
use trimaran_security::acl::Operation;
use trimaran_types::KafkaError;

use super::{reject_if_denied, saturating_i64};
use crate::{Context, Request, ResponseError};

/// Kafka's `FeatureUpdate.UpgradeType` codes.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

/// Returns an `ApiVersions` response that has only its feature fields set. None of the three may have
/// its default value and be omitted, because librdkafka before 2.2 cannot skip any other
/// combination of tagged fields.
pub(crate) fn advertised_features(ops: &Ops) -> ApiVersionsResponse {
    let cluster = ops.cluster.features();
    let supported = cluster.features.iter().map(|feature| SupportedFeature {
        name: feature.name.to_owned(),
        min_version: wire_level(feature.level_min),
        max_version: wire_level(feature.level_max),
    });
    let finalized = cluster.features.iter().map(|feature| FinalizedFeature {
        name: feature.name.to_owned(),
        max_version_level: wire_level(feature.level),
        min_version_level: wire_level(feature.level),
    });
    ApiVersionsResponse {
        supported_features: supported.collect(),
        finalized_features_epoch: saturating_i64(cluster.epoch),
        finalized_features: finalized.collect(),
        ..Default::default()
    }
}

fn wire_level(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}

pub(super) async fn update(
    context: &Context,
    request: Request<UpdateFeaturesRequest>,
) -> UpdateFeaturesResponse {
    // The update is atomic, so a failure is reported only at the top level.
    if let Err(failure) = apply_updates(context, &request).await {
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
    let updates = request.body.feature_updates.into_iter();
    let results = updates.map(|update| FeatureResult {
        feature: update.feature,
        ..Default::default()
    });
    UpdateFeaturesResponse {
        results: results.collect(),
        ..Default::default()
    }
}

async fn apply_updates(
    context: &Context,
    request: &Request<UpdateFeaturesRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let body = &request.body;
    let updates = body.feature_updates.iter().map(parse_update);
    let updates = updates.collect::<Result<Vec<_>, _>>()?;
    let update =
        context
            .ops
            .cluster
            .update_features(&request.context, &updates, body.validate_only);
    Ok(update.await?)
}

fn parse_update(
    update: &update_features::FeatureUpdate,
) -> Result<FeatureUpdate<'_>, ResponseError> {
    let is_downgrade = match update.upgrade_type {
        // Version 0 has only `allow_downgrade`, and later versions have only `upgrade_type`.
        UPGRADE => update.allow_downgrade,
        SAFE_DOWNGRADE | UNSAFE_DOWNGRADE => true,
        unknown => {
            let message = format!(
                "unknown upgrade type {unknown}; use 1 (upgrade), 2 (safe downgrade) or 3 (unsafe \
                 downgrade)"
            );
            return Err(ResponseError::new(
                KafkaError::InvalidUpdateVersion,
                message,
            ));
        }
    };
    Ok(FeatureUpdate {
        feature: &update.feature,
        level: update.max_version_level,
        is_downgrade,
    })
}
