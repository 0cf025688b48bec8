//! [`LeaderSettings`]: the settings that control acknowledgements and ISR membership.

use crate::Durability;

/// The topic and broker settings that apply to a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderSettings {
    /// `min.insync.replicas`, capped at the number of replicas. It is at least 1.
    pub min_isr: usize,
    /// When a record counts as replicated.
    pub durability: Durability,
    /// `replica.lag.time.max.ms`: a follower that has not caught up within this time is removed
    /// from the ISR.
    pub lag_time_max_ms: u64,
    /// `replica.lag.bytes.max`: appends that do not wait for the ISR are throttled while an ISR
    /// member lags by this many bytes.
    pub lag_bytes_max: u64,
}
