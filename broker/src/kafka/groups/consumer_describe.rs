//! `ConsumerGroupDescribe` (69): describes groups that use server-side assignment (KIP-848), and
//! their members.

use futures_util::future::join_all;
use trimaran_coordinator::{GroupDescription, GroupKind, MemberDescription};
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, TopicName};

use super::assignment::write_with_names;
use super::{authorized_operations, client_host};
use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::{
    Context, HandlerResult, Reader, Request, ResponseError, Writer, error_code_and_message,
};

/// Kafka's ids for a member's protocol (`MemberType`).
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let names = body.array(Reader::string)?;
    let include_operations = body.bool()?;
    body.tags()?;
    let groups = join_all(names.iter().map(|name| describe(context, name))).await;
    let image = context.ops.image();
    reply.i32(0);
    reply.structs(names.iter().zip(&groups), |reply, (name, group)| {
        let (code, message) = error_code_and_message(group);
        reply.i16(code);
        reply.nullable_string(message);
        reply.string(name);
        let group = group.as_ref().ok();
        reply.string(group.map_or("", |group| group.state.as_str()));
        reply.i32(group.map_or(0, |group| group.epoch));
        reply.i32(group.map_or(0, |group| group.target_epoch));
        reply.string(group.map_or("", |group| &group.assignor));
        let members = group.map_or(&[][..], |group| &group.members);
        reply.structs(members, |reply, member| {
            write_member(reply, version, &image, member);
        });
        reply.i32(authorized_operations(include_operations && group.is_some()));
    });
    reply.tags();
    Ok(())
}

async fn describe(context: &Context, name: &str) -> Result<GroupDescription, ResponseError> {
    let (group, coordinator_handle) = local_coordinator(context, name).map_err(|error| {
        ResponseError::new(
            error,
            format!("this broker does not coordinate a group named '{name}'"),
        )
    })?;
    // On this error, tools fall back to `DescribeGroups` to look for a classic group.
    let not_found = || {
        let message = format!("no group '{name}' uses the consumer protocol");
        ResponseError::new(KafkaError::GroupIdNotFound, message)
    };
    let stored_group = coordinator_handle
        .call(move |shard| Ok(shard.group(&group).ok()))
        .await?;
    let description = stored_group.ok_or_else(not_found)?.description;
    if description.kind == GroupKind::Consumer {
        Ok(description)
    } else {
        Err(not_found())
    }
}

fn write_member(
    reply: &mut Writer,
    version: i16,
    image: &MetadataImage,
    member: &MemberDescription,
) {
    reply.string(member.member.as_str());
    reply.nullable_string(member.instance.as_ref().map(|instance| instance.as_str()));
    reply.nullable_string(member.rack.as_deref());
    reply.i32(member.epoch.0);
    reply.string(&member.client.id);
    reply.string(&client_host(&member.client));
    let names: Vec<&TopicName> = member.subscription.names.iter().collect();
    reply.array(names, |reply, name| reply.string(name.as_str()));
    let pattern = member.subscription.pattern.as_ref();
    reply.string(pattern.map_or("", |pattern| pattern.as_str()));
    write_with_names(reply, image, &member.assignment);
    write_with_names(reply, image, &member.target);
    if version >= 1 {
        reply.i8(if member.is_classic { CLASSIC } else { CONSUMER });
    }
}
