//! The features that Kafka's clients and tools see, with the levels that this broker knows (KIP-584).

use trimaran_coordinator::Protocol;
use trimaran_metadata::{MetadataImage, MetadataVersion};

use super::wire::Writer;

/// A feature, as it is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Feature {
    pub(super) name: &'static str,
    /// The oldest and the newest level that this broker knows.
    pub(super) known: (u16, u16),
    /// Where the cluster stands.
    pub(super) level: u16,
}

/// Kafka's name of KIP-966. Here the controllers have always kept those replicas, so there is one level.
pub(super) const ELIGIBLE_LEADER_REPLICAS: &str = "eligible.leader.replicas.version";

/// Kafka's name of how transactions are done (KIP-890): clients go by it, and not by the versions of the keys.
const TRANSACTIONS: &str = "transaction.version";

/// The feature whose level 1 enables the consumer group protocol (KIP-848).
const GROUPS: &str = "group.version";

/// All of them, by name.
pub(super) fn features(image: &MetadataImage) -> Vec<Feature> {
    at(image.metadata_version())
}

/// Clients are told of transactions once every broker knows them.
fn at(level: MetadataVersion) -> Vec<Feature> {
    let metadata = Feature {
        name: MetadataVersion::FEATURE,
        known: (MetadataVersion::V1.0, MetadataVersion::LATEST.0),
        level: level.0,
    };
    let mut features = vec![fixed(ELIGIBLE_LEADER_REPLICAS, 1), metadata];
    if level >= MetadataVersion::V2 {
        features.insert(1, fixed(GROUPS, 1));
        features.push(fixed(TRANSACTIONS, Protocol::EPOCH_EACH.0.unsigned_abs()));
    }
    features
}

const fn fixed(name: &'static str, level: u16) -> Feature {
    let known = (level, level);
    Feature { name, known, level }
}

/// The tagged fields of `ApiVersions` that tell of them. All three, in this order, as Kafka's brokers send
/// them: librdkafka before 2.2 finds the end of these and of no others.
pub(super) fn write_tags(reply: &mut Writer, image: &MetadataImage) {
    let features = features(image);
    let mut known = Writer::plain_flexible();
    known.array(&features, |reply, feature| {
        reply.string(feature.name);
        reply.i16(number(feature.known.0));
        reply.i16(number(feature.known.1));
        reply.tags();
    });
    let mut epoch = Writer::plain_flexible();
    epoch.i64(i64::try_from(image.position.next_offset.0).unwrap_or(i64::MAX));
    let mut levels = Writer::plain_flexible();
    levels.array(&features, |reply, feature| {
        reply.string(feature.name);
        // The largest level first. Kafka has had one for both since KIP-778.
        reply.i16(number(feature.level));
        reply.i16(number(feature.level));
        reply.tags();
    });
    reply.tagged(&[known.into_bytes(), epoch.into_bytes(), levels.into_bytes()]);
}

fn number(level: u16) -> i16 {
    i16::try_from(level).unwrap_or(i16::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_hear_how_transactions_are_done_once_every_broker_can() {
        let told = |level| at(level).into_iter().find(|it| it.name == TRANSACTIONS);
        assert_eq!(told(MetadataVersion::V1), None);
        assert_eq!(told(MetadataVersion::V2).map(|it| it.level), Some(2));
    }
}
