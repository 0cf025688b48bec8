//! Describes and changes the cluster's feature levels (KIP-584, KIP-778).

use serde_json::json;
use trimaran_api::controller::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use trimaran_api::paths;
use trimaran_coordinator::TransactionVersion;
use trimaran_metadata::MetadataVersion;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use super::ClusterOps;
use crate::{OpError, OpResult, RequestContext};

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

/// A feature and its levels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    /// The lowest level that this broker supports.
    pub level_min: u16,
    /// The highest level that this broker supports.
    pub level_max: u16,
    /// The cluster's finalised level.
    pub level: u16,
}

/// The features of the cluster, according to this broker's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterFeatures {
    /// All features, sorted by name.
    pub features: Vec<Feature>,
    /// Orders the reports of different brokers: a report with a higher epoch is newer.
    pub epoch: u64,
}

/// A request to set the level of one feature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeatureUpdate<'a> {
    pub feature: &'a str,
    pub level: i16,
    /// Whether the caller intends to lower the level. Raising it is then an error.
    pub is_downgrade: bool,
}

impl ClusterOps {
    /// Returns the features. It takes no context, because clients read them before they
    /// authenticate.
    pub fn features(&self) -> ClusterFeatures {
        let image = self.metadata.image();
        ClusterFeatures {
            features: features_at(image.metadata_version()),
            epoch: image.position.next_offset.0,
        }
    }

    /// Switches the cluster to another `metadata.version`.
    ///
    /// # Errors
    /// Fails without Alter on the cluster. Returns `FEATURE_UPDATE_FAILED` if the cluster cannot
    /// take the level.
    pub async fn update_metadata_version(
        &self,
        context: &RequestContext,
        request: &UpdateFeaturesRequest,
    ) -> OpResult<UpdateFeaturesResponse> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        self.commit_metadata_version(context, request).await
    }

    async fn commit_metadata_version(
        &self,
        context: &RequestContext,
        request: &UpdateFeaturesRequest,
    ) -> OpResult<UpdateFeaturesResponse> {
        let result = match Box::pin(self.check_queues_survive(request)).await {
            Ok(()) => {
                self.controllers
                    .post_change(context, paths::FEATURES, request)
                    .await
            }
            Err(error) => Err(error),
        };
        if !request.validate_only {
            let (cluster, details) = (Resource::CLUSTER, json!(request));
            self.authorizer
                .audit_change(context, "update_features", cluster, details, &result);
        }
        result
    }

    /// Rejects a downgrade that would disable existing queues, which the controllers do not know of.
    async fn check_queues_survive(&self, request: &UpdateFeaturesRequest) -> OpResult<()> {
        let disables_queues = request.allow_downgrade
            && self.metadata.image().metadata_version() >= MetadataVersion::V6
            && request
                .metadata_version
                .is_some_and(|it| it < MetadataVersion::V6);
        let context = RequestContext::internal(self.request_timeout);
        if disables_queues && !self.queues.list_queues(&context).await?.queues.is_empty() {
            let message = "queues need metadata.version 6; delete them before the downgrade \
                           (trimaran queue list)";
            return Err(OpError::new(KafkaError::FeatureUpdateFailed, message));
        }
        Ok(())
    }

    /// Applies all updates or none. Only `metadata.version` has more than one level.
    ///
    /// # Errors
    /// Returns `INVALID_UPDATE_VERSION` for an unknown feature or level, and otherwise fails as
    /// [`ClusterOps::update_metadata_version`] does.
    pub async fn update_features(
        &self,
        context: &RequestContext,
        updates: &[FeatureUpdate<'_>],
        validate_only: bool,
    ) -> OpResult<()> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let supported = self.features().features;
        for update in updates {
            validate_update(&supported, update)?;
        }
        let mut updates = updates.iter();
        let Some(update) = updates.rfind(|it| it.feature == MetadataVersion::FEATURE) else {
            return Ok(());
        };
        let level = u16::try_from(update.level).map_err(|_| {
            invalid_update(format!("{} has no level {}", update.feature, update.level))
        })?;
        let request = UpdateFeaturesRequest {
            metadata_version: Some(MetadataVersion(level)),
            allow_downgrade: update.is_downgrade,
            validate_only,
        };
        self.commit_metadata_version(context, &request).await?;
        Ok(())
    }
}

/// Returns the features at a metadata version. The features of groups, share groups and transactions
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
    if level >= MetadataVersion::V2 {
        features.insert(1, fixed_feature(GROUPS, 1));
        features.push(fixed_feature(
            TRANSACTIONS,
            TransactionVersion::V2.0.unsigned_abs(),
        ));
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

/// Runs the checks that this broker can make locally. The controllers check the levels that all
/// nodes support.
fn validate_update(supported: &[Feature], update: &FeatureUpdate<'_>) -> OpResult<()> {
    let Some(feature) = supported.iter().find(|it| it.name == update.feature) else {
        let names: Vec<&str> = supported.iter().map(|it| it.name).collect();
        let shown: String = update.feature.chars().take(64).collect();
        return Err(invalid_update(format!(
            "unknown feature '{shown}'; the supported features are {}",
            names.join(", ")
        )));
    };
    if update.is_downgrade && i32::from(update.level) > i32::from(feature.level) {
        return Err(invalid_update(format!(
            "{} is at level {}, so level {} is not a downgrade",
            feature.name, feature.level, update.level
        )));
    }
    let is_fixed = feature.level_min == feature.level_max;
    if is_fixed && i32::from(update.level) != i32::from(feature.level) {
        return Err(invalid_update(format!(
            "{} is fixed at level {} in every release and cannot change",
            feature.name, feature.level
        )));
    }
    Ok(())
}

fn invalid_update(message: String) -> OpError {
    OpError::new(KafkaError::InvalidUpdateVersion, message)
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
