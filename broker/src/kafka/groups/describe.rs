//! `DescribeGroups` (15): describes groups and their members.
//!
//! Kafka supports this API only for classic groups. Trimaran also describes consumer protocol
//! groups in the classic format, so that older tools can show them.

use futures_util::future::join_all;
use trimaran_coordinator::{GroupDescription, GroupError, GroupKind, GroupState};
use trimaran_metadata::MetadataImage;
use trimaran_types::KafkaError;

use super::assignment::encode_classic_member;
use super::{authorized_operations, client_host};
use crate::coordinators::groups::CoordinationError;
use crate::kafka::group_coordinator::coordinator_allowing_empty_id;
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer, error_code};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let names = body.array(Reader::string)?;
    let include_operations = version >= 3 && body.bool()?;
    body.tags()?;
    let groups = join_all(names.iter().map(|name| describe(context, name))).await;
    let image = context.ops.image();
    if version >= 1 {
        reply.i32(0);
    }
    reply.structs(names.iter().zip(&groups), |reply, (name, group)| {
        reply.i16(error_code(group));
        reply.string(name);
        reply.string(match group {
            Ok(Some(group)) => classic_state(group.state).as_str(),
            Ok(None) => GroupState::Dead.as_str(),
            Err(_) => "",
        });
        let description = group.as_ref().ok().and_then(Option::as_ref);
        write_group(reply, version, &image, description);
        if version >= 3 {
            reply.i32(authorized_operations(include_operations && group.is_ok()));
        }
    });
    reply.tags();
    Ok(())
}

/// Returns `None` for an unknown group, which this API does not treat as an error.
async fn describe(context: &Context, name: &str) -> Result<Option<GroupDescription>, KafkaError> {
    let (group, coordinator_handle) = coordinator_allowing_empty_id(context, name)?;
    match coordinator_handle
        .call(move |shard| shard.group(&group))
        .await
    {
        Ok(group) => Ok(Some(group.description)),
        Err(CoordinationError::Group(GroupError::UnknownGroup { .. })) => Ok(None),
        Err(error) => Err(error.to_member_error()),
    }
}

/// Maps the states of the consumer protocol to their classic equivalents.
const fn classic_state(state: GroupState) -> GroupState {
    match state {
        GroupState::Assigning => GroupState::PreparingRebalance,
        GroupState::Reconciling => GroupState::CompletingRebalance,
        state => state,
    }
}

fn write_group(
    reply: &mut Writer,
    version: i16,
    image: &MetadataImage,
    group: Option<&GroupDescription>,
) {
    // While a classic group rebalances, its protocol and the members' metadata for it are undecided.
    let current =
        group.filter(|it| it.kind == GroupKind::Consumer || it.state == GroupState::Stable);
    reply.string(group.map_or("", |group| &group.protocol_type));
    reply.string(current.map_or("", |group| &group.assignor));
    let members = group.map_or(&[][..], |group| &group.members);
    reply.structs(members, |reply, member| {
        reply.string(member.member.as_str());
        if version >= 4 {
            reply.nullable_string(member.instance.as_ref().map(|instance| instance.as_str()));
        }
        reply.string(&member.client.id);
        reply.string(&client_host(&member.client));
        let (subscription, assignment) = encode_classic_member(image, member);
        reply.bytes(current.map(|_| subscription).unwrap_or_default());
        reply.bytes(assignment);
    });
}
