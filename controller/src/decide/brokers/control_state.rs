//! The broker state machine, driven by heartbeats (the table of broker states in KIP-631).

use trimaran_metadata::BrokerRegistration;

/// The state of a registered broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ControlState {
    /// Registered and not in service.
    Fenced,
    /// In service.
    Unfenced,
    /// Removed from every ISR, and waiting until the other brokers have applied that change.
    ControlledShutdown,
    /// The broker is fenced and may shut down.
    ShutdownNow,
}

/// The inputs to a state transition, from the heartbeat and from the controller's own state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TransitionInputs {
    pub(super) want_fence: bool,
    pub(super) want_shutdown: bool,
    /// The broker has applied its own registration and has an online directory.
    pub(super) is_ready: bool,
    /// The broker leads at least one partition.
    pub(super) has_leaderships: bool,
    /// Every active broker has applied this broker's shutdown record, so none sends it requests.
    pub(super) shutdown_is_propagated: bool,
    /// The broker has begun a controlled shutdown under this registration, which cannot be undone.
    pub(super) began_shutdown: bool,
}

impl ControlState {
    pub(super) const fn from_registration(registration: &BrokerRegistration) -> Self {
        if registration.fenced {
            Self::Fenced
        } else if registration.in_controlled_shutdown {
            Self::ControlledShutdown
        } else {
            Self::Unfenced
        }
    }

    /// Returns the state after a heartbeat.
    pub(super) const fn next_state(self, inputs: TransitionInputs) -> Self {
        match self {
            Self::Fenced if inputs.want_shutdown => Self::ShutdownNow,
            Self::Fenced if !inputs.want_fence && inputs.is_ready && !inputs.began_shutdown => {
                Self::Unfenced
            }
            Self::Fenced => Self::Fenced,
            Self::Unfenced if inputs.want_fence && inputs.want_shutdown => Self::ShutdownNow,
            Self::Unfenced if inputs.want_fence => Self::Fenced,
            Self::Unfenced if inputs.want_shutdown && inputs.has_leaderships => {
                Self::ControlledShutdown
            }
            Self::Unfenced if inputs.want_shutdown => Self::ShutdownNow,
            Self::Unfenced => Self::Unfenced,
            Self::ControlledShutdown
                if !inputs.has_leaderships && inputs.shutdown_is_propagated =>
            {
                Self::ShutdownNow
            }
            Self::ControlledShutdown => Self::ControlledShutdown,
            Self::ShutdownNow => Self::ShutdownNow,
        }
    }

    pub(super) const fn is_fenced(self) -> bool {
        matches!(self, Self::Fenced | Self::ShutdownNow)
    }
}

#[cfg(test)]
mod tests {
    use super::ControlState::{ControlledShutdown, Fenced, ShutdownNow, Unfenced};
    use super::*;

    const IDLE: TransitionInputs = TransitionInputs {
        want_fence: false,
        want_shutdown: false,
        is_ready: false,
        has_leaderships: false,
        shutdown_is_propagated: false,
        began_shutdown: false,
    };

    #[test]
    fn transitions_match_the_kip_631_state_table() {
        let want_fence = TransitionInputs {
            want_fence: true,
            is_ready: true,
            has_leaderships: true,
            ..IDLE
        };
        let want_shutdown = TransitionInputs {
            want_shutdown: true,
            is_ready: true,
            ..IDLE
        };
        let rows = [
            (
                "a fenced broker may stop at once",
                Fenced,
                want_shutdown,
                ShutdownNow,
            ),
            (
                "caught up",
                Fenced,
                TransitionInputs {
                    is_ready: true,
                    ..IDLE
                },
                Unfenced,
            ),
            ("not caught up", Fenced, IDLE, Fenced),
            (
                "caught up, wants to stay fenced",
                Fenced,
                want_fence,
                Fenced,
            ),
            (
                "a shutdown cannot be undone",
                Fenced,
                TransitionInputs {
                    is_ready: true,
                    began_shutdown: true,
                    ..IDLE
                },
                Fenced,
            ),
            ("requests no change", Unfenced, IDLE, Unfenced),
            ("wants to be fenced", Unfenced, want_fence, Fenced),
            (
                "wants both",
                Unfenced,
                TransitionInputs {
                    want_shutdown: true,
                    ..want_fence
                },
                ShutdownNow,
            ),
            ("leads nothing", Unfenced, want_shutdown, ShutdownNow),
            (
                "leads something",
                Unfenced,
                TransitionInputs {
                    has_leaderships: true,
                    ..want_shutdown
                },
                ControlledShutdown,
            ),
            (
                "still leads",
                ControlledShutdown,
                TransitionInputs {
                    has_leaderships: true,
                    shutdown_is_propagated: true,
                    ..want_shutdown
                },
                ControlledShutdown,
            ),
            (
                "other brokers have not applied the shutdown",
                ControlledShutdown,
                want_shutdown,
                ControlledShutdown,
            ),
            (
                "other brokers have applied the shutdown",
                ControlledShutdown,
                TransitionInputs {
                    shutdown_is_propagated: true,
                    ..want_shutdown
                },
                ShutdownNow,
            ),
        ];
        for (row, state, inputs, expected) in rows {
            assert_eq!(state.next_state(inputs), expected, "{row}");
        }
    }
}
