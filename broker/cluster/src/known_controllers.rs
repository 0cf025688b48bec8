//! [`KnownControllers`]: the addresses at which a broker looks for its controllers (ADR 0075).
//!
//! The broker's file only has to lead to one controller. Responses name the current voters, and the broker stores them
//! for its next start.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// The addresses in the order in which they are tried.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rotation {
    pub addresses: Vec<String>,
    /// The number of addresses at the start that are tried before any of the others.
    pub preferred: usize,
    /// The voters that were learned last.
    voters: Vec<String>,
    /// Whether a voter's address has ever worked. It may be valid only among the controllers.
    are_voters_reachable: bool,
}

/// The configured and the learned addresses, which all controller clients of a broker share.
#[derive(Debug)]
pub struct KnownControllers {
    configured: Vec<String>,
    rotation: watch::Sender<Arc<Rotation>>,
    /// The addresses at which a controller has had another cluster or another metadata log.
    foreign: Mutex<BTreeSet<String>>,
}

impl KnownControllers {
    /// Starts with the `host:port` addresses of the broker's file, of which there must be at least one.
    pub fn new(configured: Vec<String>) -> Arc<Self> {
        let rotation = watch::Sender::new(Arc::new(arrange(&configured, Vec::new(), false)));
        Arc::new(Self {
            configured,
            rotation,
            foreign: Mutex::default(),
        })
    }

    pub(crate) fn rotation(&self) -> Arc<Rotation> {
        Arc::clone(&self.rotation.borrow())
    }

    fn is_configured(&self, address: &str) -> bool {
        self.configured.iter().any(|it| it == address)
    }

    pub(crate) fn is_foreign(&self, address: &str) -> bool {
        self.foreign.lock().contains(address)
    }

    pub(crate) fn set_foreign(&self, address: &str, is_foreign: bool) {
        let mut foreign = self.foreign.lock();
        match is_foreign {
            true => foreign.insert(address.to_owned()),
            false => foreign.remove(address),
        };
    }

    /// Adds the voters that an earlier run has stored.
    pub fn restore(&self, voters: Vec<String>) {
        let rotation = arrange(&self.configured, voters, false);
        self.rotation.send_replace(Arc::new(rotation));
    }

    /// Takes note of the `voters` that the controller at `responder` has named.
    pub(crate) fn learn<'a>(&self, responder: &str, voters: impl Iterator<Item = &'a str> + Clone) {
        self.rotation.send_if_modified(|rotation| {
            let are_reachable =
                rotation.are_voters_reachable || voters.clone().any(|it| it == responder);
            let is_known = voters.clone().eq(&rotation.voters)
                && are_reachable == rotation.are_voters_reachable;
            if !is_known {
                let voters = voters.map(str::to_owned).collect();
                *rotation = Arc::new(arrange(&self.configured, voters, are_reachable));
            }
            !is_known
        });
    }

    /// Waits until the voters that the next start needs differ from `stored`, and returns them. It needs none if the
    /// broker's file has them all.
    pub async fn changed_from(&self, stored: &[String]) -> Vec<String> {
        let needed =
            |rotation: &Rotation| match rotation.voters.iter().all(|it| self.is_configured(it)) {
                true => Vec::new(),
                false => rotation.voters.clone(),
            };
        let mut rotations = self.rotation.subscribe();
        let changed = rotations.wait_for(|it| needed(it) != stored).await;
        // The sender is part of `self`, so the channel stays open.
        changed.map(|it| needed(&it)).unwrap_or_default()
    }
}

fn arrange(configured: &[String], voters: Vec<String>, are_voters_reachable: bool) -> Rotation {
    let mut addresses = configured.to_vec();
    addresses.extend(voters.iter().filter(|it| !configured.contains(it)).cloned());
    let preferred = if are_voters_reachable {
        addresses.sort_by_key(|address| !voters.contains(address));
        voters.len()
    } else {
        configured.len()
    };
    Rotation {
        addresses,
        preferred,
        voters,
        are_voters_reachable,
    }
}
