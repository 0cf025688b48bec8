//! Whether who says to be a member is one, in this generation.

use super::group::{ClassicGroup, Phase};
use super::messages::ClassicSender;
use super::step::Step;
use crate::{GroupError, GroupId, InstanceId, MemberId, instance};

/// A member is alive. The refusal tells it to join again where it has to.
pub(crate) fn heartbeat(step: &mut Step<'_, '_>, sender: &ClassicSender) -> Result<(), GroupError> {
    step.check_sender(sender)?;
    step.begin_session(&sender.member);
    match step.group.phase {
        Phase::Empty => Err(step.unknown_member(&sender.member)),
        Phase::Joining { .. } => Err(step.rebalancing()),
        Phase::Syncing | Phase::Stable => Ok(()),
    }
}

/// Whether a member may commit. It may while the others join again, so that it can tell how far it came.
pub(crate) fn check_committer(
    group: &ClassicGroup,
    id: &GroupId,
    sender: &ClassicSender,
) -> Result<(), GroupError> {
    group.check_sender(id, sender)?;
    match group.phase {
        Phase::Syncing => Err(GroupError::RebalanceInProgress { group: id.clone() }),
        Phase::Empty | Phase::Joining { .. } | Phase::Stable => Ok(()),
    }
}

impl Step<'_, '_> {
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
        instance::check_instance(id, member, instance, |it| self.holder(it))
    }
}
