//! [`LeaderRecovery`]: the recovery state of a partition's leader.

use serde::{Deserialize, Serialize};

/// Whether a partition's leader may be missing acknowledged records (KIP-704).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeaderRecovery {
    /// The leader was elected cleanly, or has reported that its recovery is complete.
    #[default]
    Recovered,
    /// The leader was elected uncleanly. No follower may join the ISR until the leader has
    /// recovered.
    Recovering,
}
