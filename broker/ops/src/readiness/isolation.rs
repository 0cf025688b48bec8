//! [`NetworkIsolation`]: how a broker is cut off from its cluster, and whether it releases its clients.

use trimaran_api::problems::{Problem, Severity, kinds};

use super::Readiness;

/// The evidence that a broker is cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IsolationCause {
    /// Neither another broker nor a controller with a quorum responds.
    NoOtherNode,
    /// Heartbeats fail, and a broker with newer metadata reports this one as fenced.
    Fenced,
}

/// The state of a broker that is cut off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkIsolation {
    pub cause: IsolationCause,
    /// Whether a quorum may exist beyond the cut. It does not if most controllers refuse connections.
    pub quorum_may_exist: bool,
    /// Whether the broker disconnects its clients, because other brokers may have replaced it.
    pub releases_clients: bool,
}

impl NetworkIsolation {
    /// Describes the state without names or addresses.
    pub const fn reason(self) -> &'static str {
        match self.cause {
            IsolationCause::NoOtherNode => "this broker reaches no other node",
            IsolationCause::Fenced => "this broker is fenced and cannot reach the controllers",
        }
    }

    /// Returns the problem that `trimaran health` shows.
    pub fn problem(self) -> Problem {
        let effect = if self.releases_clients {
            "it disconnects its clients, so that they find the new leaders"
        } else {
            "it keeps its clients, because no other broker can have replaced it"
        };
        Problem {
            kind: kinds::ISOLATED.to_owned(),
            severity: Severity::Critical,
            summary: format!("{}; {effect}", self.reason()),
            cause: "the network is partitioned, or the other nodes are down".to_owned(),
            remedy: "repair the network or start the other nodes; this broker needs no restart"
                .to_owned(),
            partitions: 0,
        }
    }
}

impl Readiness {
    /// Records whether the broker is cut off. Returns whether that has changed.
    pub fn set_isolation(&self, isolation: Option<NetworkIsolation>) -> bool {
        self.isolation
            .send_if_modified(|current| std::mem::replace(current, isolation) != isolation)
    }

    /// Returns how the broker is cut off, if it is.
    pub fn isolation(&self) -> Option<NetworkIsolation> {
        *self.isolation.borrow()
    }

    /// Returns why the broker releases its clients, if it does.
    pub fn release_reason(&self) -> Option<&'static str> {
        release_reason(self.isolation())
    }

    /// Waits until the broker releases its clients, and returns the reason.
    pub async fn wait_for_release(&self) -> &'static str {
        let mut isolation = self.isolation.subscribe();
        loop {
            if let Some(reason) = release_reason(*isolation.borrow_and_update()) {
                return reason;
            }
            // This cannot fail, because `self` owns the sender.
            let _ = isolation.changed().await;
        }
    }
}

fn release_reason(isolation: Option<NetworkIsolation>) -> Option<&'static str> {
    isolation
        .filter(|isolation| isolation.releases_clients)
        .map(NetworkIsolation::reason)
}
