//! The features and feature levels that this broker reports to Kafka clients and tools (KIP-584).

use trimaran_coordinator::TransactionVersion;
use trimaran_kafka_wire::connection::api_versions::{
    ApiVersionsResponse, FinalizedFeature, SupportedFeature,
};
use trimaran_metadata::{MetadataImage, MetadataVersion};

use crate::ops::Ops;

/// A feature as `ApiVersions` reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Feature {
    pub(super) name: &'static str,
    /// The lowest and highest level that this broker supports.
    pub(super) supported: (u16, u16),
    /// The cluster's finalised level.
    pub(super) level: u16,
}

/// The feature of KIP-966. Trimaran has always tracked eligible leader replicas, so it has only one
/// level.
pub(super) const ELIGIBLE_LEADER_REPLICAS: &str = "eligible.leader.replicas.version";

/// The feature that selects the transaction protocol (KIP-890). Clients use it, not the API
/// versions, to choose one.
const TRANSACTIONS: &str = "transaction.version";

/// The feature whose level 1 enables the consumer group protocol (KIP-848).
const GROUPS: &str = "group.version";

/// Returns all features, sorted by name.
pub(super) fn features(image: &MetadataImage) -> Vec<Feature> {
    features_at(image.metadata_version())
}

/// Returns the features at a metadata version. The transaction feature appears once every broker
/// supports transactions.
fn features_at(level: MetadataVersion) -> Vec<Feature> {
    let metadata = Feature {
        name: MetadataVersion::FEATURE,
        supported: (MetadataVersion::V1.0, MetadataVersion::LATEST.0),
        level: level.0,
    };
    let mut features = vec![fixed_feature(ELIGIBLE_LEADER_REPLICAS, 1), metadata];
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
    let supported = (level, level);
    Feature {
        name,
        supported,
        level,
    }
}

/// Returns an `ApiVersions` response that has only its feature fields set. None of the three may have
/// its default value and be omitted, because librdkafka before 2.2 cannot skip any other
/// combination of tagged fields.
pub(in crate::kafka) fn advertised_features(ops: &Ops) -> ApiVersionsResponse {
    let image = ops.image();
    let features = features(&image);
    let supported = features.iter().map(|feature| SupportedFeature {
        name: feature.name.to_owned(),
        min_version: wire_level(feature.supported.0),
        max_version: wire_level(feature.supported.1),
    });
    let finalized = features.iter().map(|feature| FinalizedFeature {
        name: feature.name.to_owned(),
        max_version_level: wire_level(feature.level),
        min_version_level: wire_level(feature.level),
    });
    ApiVersionsResponse {
        supported_features: supported.collect(),
        finalized_features_epoch: i64::try_from(image.position.next_offset.0).unwrap_or(i64::MAX),
        finalized_features: finalized.collect(),
        ..Default::default()
    }
}

fn wire_level(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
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
}
