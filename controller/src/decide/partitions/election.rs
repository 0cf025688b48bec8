//! Partition leader election (KIP-631, KIP-966).
//!
//! A replica is **electable** if its broker is active, the broker still has the directory in which
//! the replica was last in sync (a replaced disk is empty), and the replica is in the ISR or, if
//! the ISR is empty, among the eligible leader replicas. There are two fallbacks: the last known
//! leader, if no remaining replica is known to hold every acknowledged record; and any replica, if
//! the topic allows unclean elections. Inactive brokers are never elected (KAFKA-19522), nor are
//! lost replicas, whose broker reported their log as corrupt or missing, unless an operator requests it
//! and the broker reports the log's end.
//!
//! An election that would rely on a disk that may be outdated waits for `comparison`.

use trimaran_metadata::{BrokersImage, PartitionState};
use trimaran_types::{BrokerId, DirectoryId};

/// The inputs to a leader election.
pub(super) struct Election<'a> {
    /// The brokers, as they will be once the decision is committed.
    pub(super) brokers: &'a BrokersImage,
    /// The partition's current state.
    pub(super) state: &'a PartitionState,
    /// The new ISR.
    pub(super) isr: &'a [BrokerId],
    /// The new eligible leader replicas.
    pub(super) eligible: &'a [BrokerId],
    /// The new last known leader.
    pub(super) last_known: Option<BrokerId>,
    /// A replica that its broker has just reported as corrupt or missing.
    pub(super) damaged: Option<BrokerId>,
    /// An ISR member that takes precedence over the current leader if it is electable.
    pub(super) requested_leader: Option<BrokerId>,
    /// Whether a replica that may lack acknowledged records may lead.
    pub(super) unclean_allowed: bool,
    /// Whether an operator has requested the unclean election.
    pub(super) is_requested: bool,
    /// The preferred candidate if the ISR is empty: the replica with the latest record, if known.
    pub(super) most_up_to_date: Option<BrokerId>,
    /// Whether the logs must be compared before a replica leads whose disk may be outdated.
    pub(super) needs_comparison: bool,
}

/// The elected leader and the rule that elected it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionResult {
    /// A member of the ISR.
    FromIsr(BrokerId),
    /// An eligible leader replica, which becomes the only ISR member.
    FromEligible(BrokerId),
    /// The last known leader, which may have lost unsynced records.
    LastKnown(BrokerId),
    /// A replica that may lack acknowledged records.
    Unclean(BrokerId),
    /// No replica is electable.
    NoLeader,
}

impl Election<'_> {
    /// Elects a leader. The followers will truncate their logs to match it.
    ///
    /// # Panics
    /// Panics if the result violates the rule that it names.
    pub(super) fn run(&self) -> ElectionResult {
        let result = self.choose();
        let has_no_isr = self.isr.is_empty();
        let (leader, is_allowed) = match result {
            ElectionResult::NoLeader => return result,
            ElectionResult::FromIsr(leader) => (leader, self.isr.contains(&leader)),
            ElectionResult::FromEligible(leader) => {
                (leader, has_no_isr && self.eligible.contains(&leader))
            }
            ElectionResult::LastKnown(leader) => (
                leader,
                has_no_isr && self.eligible.is_empty() && !self.needs_comparison,
            ),
            ElectionResult::Unclean(leader) => {
                (leader, self.unclean_allowed && !self.needs_comparison)
            }
        };
        assert!(is_allowed, "{result:?} is not allowed for {:?}", self.state);
        assert!(
            self.brokers.is_active(leader),
            "{result:?} is not an active broker"
        );
        result
    }

    /// Chooses the first electable candidate among the requested leader, the current leader and the
    /// replicas in assignment order, then tries the fallbacks.
    fn choose(&self) -> ElectionResult {
        let requested_leader = self
            .requested_leader
            .filter(|requested_leader| self.isr.contains(requested_leader));
        let candidates = requested_leader
            .into_iter()
            .chain(self.state.leader)
            .chain(self.most_up_to_date.filter(|_| self.isr.is_empty()))
            .chain(self.state.replicas.iter().copied());
        for candidate in candidates {
            if !self.is_acceptable(candidate) {
                continue;
            }
            if self.isr.contains(&candidate) {
                return ElectionResult::FromIsr(candidate);
            }
            let is_doubtful =
                self.needs_comparison && self.state.history.restarted.contains(&candidate);
            if self.isr.is_empty() && self.eligible.contains(&candidate) && !is_doubtful {
                return ElectionResult::FromEligible(candidate);
            }
        }
        if self.needs_comparison {
            return ElectionResult::NoLeader;
        }
        if let Some(last) = self.last_known
            && self.isr.is_empty()
            && self.eligible.is_empty()
            && self.state.replicas.contains(&last)
            && self.is_acceptable(last)
        {
            return ElectionResult::LastKnown(last);
        }
        self.run_unclean()
    }

    /// Runs an unclean election if allowed. Prefers the replica that has reported the latest record,
    /// then one that still has its directory, and an original replica over one that a reassignment is
    /// adding. A lost replica needs such a report: otherwise it could not serve, and resetting it would
    /// discard data that an operator may still salvage.
    fn run_unclean(&self) -> ElectionResult {
        if !self.unclean_allowed {
            return ElectionResult::NoLeader;
        }
        let is_new = |replica: &BrokerId| is_new(self.state, *replica);
        // A new replica may still wait for space or a leader, without a log. Its election would erase the
        // partition, so only an operator may choose it.
        let may_lead = |replica: &BrokerId| self.is_requested || !is_new(replica);
        let replicas = || self.state.replicas.iter().copied().filter(may_lead);
        self.most_up_to_date
            .filter(|replica| self.brokers.is_active(*replica))
            .or_else(|| replicas().find(|replica| !is_new(replica) && self.is_acceptable(*replica)))
            .or_else(|| replicas().find(|replica| self.is_acceptable(*replica)))
            .or_else(|| {
                let may_start_empty = |replica: &BrokerId| {
                    self.brokers.is_active(*replica) && !self.is_lost(*replica)
                };
                // An empty leader erases every log. Only an operator may give up one that can still return.
                let may_have_log = |replica: &BrokerId| {
                    !is_new(replica) && has_assigned_directory(self.brokers, self.state, *replica)
                };
                let may_erase = self.is_requested || !self.state.replicas.iter().any(may_have_log);
                replicas().find(may_start_empty).filter(|_| may_erase)
            })
            .map_or(ElectionResult::NoLeader, ElectionResult::Unclean)
    }

    fn is_acceptable(&self, candidate: BrokerId) -> bool {
        Some(candidate) != self.damaged && is_usable(self.brokers, self.state, candidate)
    }

    fn is_lost(&self, replica: BrokerId) -> bool {
        Some(replica) == self.damaged || is_marked_lost(self.state, replica)
    }
}

/// Returns whether the replica's broker is active and, as far as the controller knows, has its log.
pub(super) fn is_usable(brokers: &BrokersImage, state: &PartitionState, replica: BrokerId) -> bool {
    brokers.is_active(replica)
        && !is_marked_lost(state, replica)
        && has_assigned_directory(brokers, state, replica)
}

/// Returns whether the replica has never been in sync, so that it may have no log.
pub(super) fn is_new(state: &PartitionState, replica: BrokerId) -> bool {
    state.adding_replicas.contains(&replica) || state.history.never_in_sync.contains(&replica)
}

/// Returns whether the broker still has the directory in which the replica was last in sync.
pub(super) fn has_assigned_directory(
    brokers: &BrokersImage,
    state: &PartitionState,
    replica: BrokerId,
) -> bool {
    match (brokers.get(replica), state.directory_of(replica)) {
        (Some(registration), Some(directory)) => registration.directories.contains(&directory),
        _ => false,
    }
}

/// Returns whether the replica was reported as corrupt or missing and has not been in sync since.
pub(super) fn is_marked_lost(state: &PartitionState, replica: BrokerId) -> bool {
    state.directory_of(replica) == Some(DirectoryId::LOST)
}

#[cfg(test)]
mod election_test;
