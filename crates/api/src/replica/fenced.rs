//! [`FencedBrokers`]: how a broker that reaches no controller learns that it is fenced.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, MetadataOffset};

/// The response to `GET /v1/reports/fenced-brokers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedBrokers {
    /// The offset of the first metadata record that the responding broker has not applied.
    pub metadata_end: MetadataOffset,
    /// The brokers that are fenced at that offset.
    pub brokers: Vec<BrokerId>,
}
