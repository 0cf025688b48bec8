//! Validation of a request's member id and generation, for heartbeats, syncs and commits.

use super::group::{ClassicGroup, RebalancePhase};
use super::messages::ClassicSender;
use super::operation::ClassicOperation;
use crate::{GroupError, GroupId, InstanceId, MemberId, instance};

/// Handles a heartbeat by renewing the member's session. Returns an error if the member must
/// rejoin.
pub(crate) fn heartbeat(
    step: &mut ClassicOperation<'_, '_>,
    sender: &ClassicSender,
) -> Result<(), GroupError> {
    step.check_sender(sender)?;
    step.renew_session(&sender.member);
    match step.group.phase {
        RebalancePhase::Empty => Err(step.unknown_member(&sender.member)),
        RebalancePhase::Joining { .. } => Err(step.rebalance_in_progress()),
        RebalancePhase::Syncing | RebalancePhase::Stable => Ok(()),
    }
}

/// Checks that a member may commit offsets. Commits are allowed in the join phase, so that members
/// can save their positions before they rejoin.
pub(crate) fn check_committer(
    group: &ClassicGroup,
    id: &GroupId,
    sender: &ClassicSender,
) -> Result<(), GroupError> {
    group.check_sender(id, sender)?;
    match group.phase {
        RebalancePhase::Syncing => Err(GroupError::RebalanceInProgress { group: id.clone() }),
        RebalancePhase::Empty | RebalancePhase::Joining { .. } | RebalancePhase::Stable => Ok(()),
    }
}

impl ClassicOperation<'_, '_> {
    pub(super) fn check_sender(&self, sender: &ClassicSender) -> Result<(), GroupError> {
        self.group.check_sender(self.id, sender)
    }

    pub(super) fn check_instance(
        &self,
        member: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<(), GroupError> {
        self.group.check_instance(self.id, member, instance)
    }
}

impl ClassicGroup {
    /// Checks that the sender is a member of the current generation.
    pub(crate) fn check_sender(
        &self,
        id: &GroupId,
        sender: &ClassicSender,
    ) -> Result<(), GroupError> {
        self.check_instance(id, &sender.member, sender.instance.as_ref())?;
        if !self.members.contains_key(&sender.member) {
            let (group, member) = (id.clone(), sender.member.clone());
            return Err(GroupError::UnknownMember { group, member });
        }
        if sender.generation != self.generation {
            return Err(GroupError::IllegalGeneration {
                group: id.clone(),
                sent: sender.generation,
                current: self.generation,
            });
        }
        Ok(())
    }

    fn check_instance(
        &self,
        id: &GroupId,
        member: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<(), GroupError> {
        instance::check_instance(id, member, instance, |it| self.static_member(it))
    }
}
