//! Validation of group instance ids (KIP-345), shared by both group protocols.

use crate::{GroupError, GroupId, InstanceId, MemberId};

/// Checks that `member` holds `instance`, if the request has one. `holder` looks up the member that
/// holds an instance id.
pub(crate) fn check_instance<'a>(
    group: &GroupId,
    member: &MemberId,
    instance: Option<&InstanceId>,
    holder: impl FnOnce(&InstanceId) -> Option<&'a MemberId>,
) -> Result<(), GroupError> {
    let Some(instance) = instance else {
        return Ok(());
    };
    let (group, instance) = (group.clone(), instance.clone());
    match holder(&instance) {
        Some(holder) if holder == member => Ok(()),
        Some(holder) => Err(GroupError::FencedInstance {
            group,
            instance,
            holder: holder.clone(),
        }),
        None => Err(GroupError::UnknownInstance { group, instance }),
    }
}
