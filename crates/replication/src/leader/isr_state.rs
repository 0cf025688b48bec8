//! [`IsrState`]: whether a change of the ISR is in flight.

use trimaran_types::BrokerId;

use super::{IsrChange, IsrProposal, Leader};

/// The state of the leader's ISR proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum IsrState {
    /// No proposal is in flight.
    Committed,
    /// A proposal is in flight. Either the old or the new ISR may be in effect until the proposal
    /// is superseded or definitively rejected.
    Pending {
        /// The proposal in flight.
        proposal: IsrProposal,
        /// Whether an attempt got no response. If so, it may still be applied even if a later
        /// attempt is rejected.
        has_unresolved_attempt: bool,
    },
}

impl Leader {
    /// Returns the followers that the controllers may consider in sync, and may therefore elect.
    pub fn followers_in_maximal_isr(&self) -> Vec<BrokerId> {
        let followers = self.followers.iter().map(|(id, _)| *id);
        followers.filter(|id| self.is_in_maximal_isr(*id)).collect()
    }

    /// Returns whether the replica is in the committed ISR or may have been added by a pending
    /// proposal.
    pub(super) fn is_in_maximal_isr(&self, id: BrokerId) -> bool {
        if self.committed.isr.contains(&id) {
            return true;
        }
        match &self.isr_state {
            IsrState::Pending { proposal, .. } => match &proposal.change {
                IsrChange::Expand(joining) | IsrChange::BumpEpoch { excluded: joining } => {
                    *joining == id
                }
                IsrChange::Shrink(_) | IsrChange::CompleteReassignment => false,
            },
            IsrState::Committed => false,
        }
    }
}
