//! [`SessionState`]: the broker's state according to the latest heartbeat response.

use trimaran_types::BrokerEpoch;

/// The broker's state according to the latest heartbeat response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionState {
    /// The epoch of the current registration.
    pub broker_epoch: BrokerEpoch,
    /// Whether the controllers have fenced the broker.
    pub is_fenced: bool,
    /// Whether the broker has applied its own registration record.
    pub is_caught_up: bool,
    /// Whether the broker may shut down now.
    pub should_shut_down: bool,
    /// Whether the last heartbeat succeeded.
    pub is_connected: bool,
}

impl SessionState {
    /// Returns the state of a newly registered broker, which is fenced until its heartbeats report
    /// that it is ready.
    pub const fn registered(broker_epoch: BrokerEpoch) -> Self {
        Self {
            broker_epoch,
            is_fenced: true,
            is_caught_up: false,
            should_shut_down: false,
            is_connected: true,
        }
    }
}
