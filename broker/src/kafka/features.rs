//! The features and feature levels that this broker reports to Kafka clients and tools (KIP-584).

use trimaran_coordinator::TransactionVersion;
use trimaran_metadata::{MetadataImage, MetadataVersion};

use super::wire::Writer;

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

/// Writes the feature fields of an `ApiVersions` response. All three tagged fields are written in
/// Kafka's order, because librdkafka before 2.2 cannot skip any other combination.
pub(super) fn write_feature_tags(reply: &mut Writer, image: &MetadataImage) {
    let features = features(image);
    let mut supported = Writer::plain_flexible();
    supported.array(&features, |reply, feature| {
        reply.string(feature.name);
        reply.i16(wire_level(feature.supported.0));
        reply.i16(wire_level(feature.supported.1));
        reply.tags();
    });
    let mut epoch = Writer::plain_flexible();
    epoch.i64(i64::try_from(image.position.next_offset.0).unwrap_or(i64::MAX));
    let mut levels = Writer::plain_flexible();
    levels.array(&features, |reply, feature| {
        reply.string(feature.name);
        // The maximum level precedes the minimum. Since KIP-778 they are equal.
        reply.i16(wire_level(feature.level));
        reply.i16(wire_level(feature.level));
        reply.tags();
    });
    reply.tagged(&[
        supported.into_bytes(),
        epoch.into_bytes(),
        levels.into_bytes(),
    ]);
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
