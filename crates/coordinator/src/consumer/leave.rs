//! Removal of members that [`leave`] or time out ([`remove_members`]).

use super::messages::Leave;
use super::target::{AssignmentTiming, reassign};
use crate::groups::Changes;
use crate::records::Payload;
use crate::{Context, GroupError, GroupId, MemberId};

/// Handles a leave request. A rejected request leaves the state unchanged.
pub(crate) fn leave(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    request: &Leave,
    timing: AssignmentTiming,
) -> Result<(), GroupError> {
    let Leave {
        group: id,
        member,
        instance,
        temporary,
    } = request;
    let unknown_group = || GroupError::UnknownGroup { group: id.clone() };
    let group = changes.consumer(id).ok_or_else(unknown_group)?;
    group.check_instance(id, member, instance.as_ref())?;
    let Some(current) = group.current.get(member) else {
        return Err(GroupError::UnknownMember {
            group: id.clone(),
            member: member.clone(),
        });
    };
    if *temporary && instance.is_some() {
        let departed = current.left_temporarily();
        changes.write(id, Payload::Current(member.clone(), Some(departed)));
    } else {
        remove_members(changes, context, id, std::slice::from_ref(member), timing);
    }
    Ok(())
}

/// Removes members and reassigns their partitions.
pub(crate) fn remove_members(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    id: &GroupId,
    members: &[MemberId],
    timing: AssignmentTiming,
) {
    for member in members {
        changes.remove_member(id, member);
    }
    reassign(changes, context, id, timing);
}
