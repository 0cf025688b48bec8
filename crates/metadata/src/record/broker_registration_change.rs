//! The [`BrokerRegistrationChange`] record, which updates a registered broker's state.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerEpoch, BrokerId, DirectoryId};

use super::FenceReason;

/// A registered broker changed state (Kafka's `BrokerRegistrationChangeRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BrokerRegistrationChange {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the registration to change.
    pub broker_epoch: BrokerEpoch,
    /// `true` fences the broker and `false` unfences it. Absent means unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fenced: Option<bool>,
    /// `true` when the broker begins a controlled shutdown. Only a new registration clears this
    /// state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_controlled_shutdown: Option<bool>,
    /// The log directories that are still online. Absent means unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directories: Option<Vec<DirectoryId>>,
    /// The reason for the change.
    pub reason: FenceReason,
}
