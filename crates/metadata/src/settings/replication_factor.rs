//! The default replication factor, which depends on the number of brokers. Controllers place new topics
//! with it, and brokers report it.

use crate::{BrokerRegistration, MetadataImage};

/// The replication factor if the cluster sets no `default.replication.factor`.
const BUILT_IN: i64 = 3;

/// Whether new replicas may be placed on the broker. A fenced or stopping broker qualifies, because
/// it catches up when it returns.
pub fn can_take_replicas(image: &MetadataImage, broker: &BrokerRegistration) -> bool {
    !broker.directories.is_empty() && !image.is_cordoned(broker.broker_id)
}

/// Returns the replication factor for a new topic that does not specify one.
pub fn default_replication_factor(image: &MetadataImage) -> i64 {
    let mut cluster = image.configs.cluster();
    let configured = cluster.find(|(name, _)| *name == "default.replication.factor");
    limited_replication_factor(image, configured.and_then(|(_, value)| value.parse().ok()))
}

/// `factor`, or else the built-in default, limited to the brokers that can take replicas; at least 1.
pub fn limited_replication_factor(image: &MetadataImage, factor: Option<i64>) -> i64 {
    let brokers = image.brokers.iter();
    let brokers = brokers.filter(|broker| can_take_replicas(image, broker));
    let brokers = i64::try_from(brokers.count()).unwrap_or(i64::MAX);
    factor.unwrap_or(BUILT_IN).min(brokers).max(1)
}
