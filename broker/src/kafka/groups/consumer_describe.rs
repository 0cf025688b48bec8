//! `ConsumerGroupDescribe` (69): groups whose assignment is computed here (KIP-848), with their members.

use futures_util::future::join_all;
use trimaran_coordinator::{GroupDescription, GroupKind, MemberDescription};
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, TopicName};

use super::assignment::write_named;
use super::{authorized_operations, client_host, coordinator};
use crate::kafka::{Answer, Context, Reader, Refused, Request, Writer, told};

/// Which protocol a member speaks (`MemberType`).
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, body) = (request.version, &mut request.body);
    let names = body.array(Reader::string)?;
    let include_operations = body.bool()?;
    body.tags()?;
    let groups = join_all(names.iter().map(|name| describe(context, name))).await;
    let image = context.service.image();
    reply.i32(0);
    reply.structs(names.iter().zip(&groups), |reply, (name, group)| {
        let (code, message) = told(group);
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

async fn describe(context: &Context, name: &str) -> Result<GroupDescription, Refused> {
    let (group, handle) = coordinator(context, name).map_err(|error| {
        Refused::new(
            error,
            format!("this broker does not coordinate a group '{name}'"),
        )
    })?;
    // Tools ask for a classic group in the older way when they hear this.
    let none = || {
        let message = format!("there is no group '{name}' of the consumer protocol");
        Refused::new(KafkaError::GroupIdNotFound, message)
    };
    let found = handle
        .call(move |shard| Ok(shard.group(&group).ok()))
        .await?;
    let description = found.ok_or_else(none)?.description;
    if description.kind == GroupKind::Consumer {
        Ok(description)
    } else {
        Err(none())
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
    write_named(reply, image, &member.assignment);
    write_named(reply, image, &member.target);
    if version >= 1 {
        reply.i8(if member.is_classic { CLASSIC } else { CONSUMER });
    }
}
