//! `AddOffsetsToTxn` (25): a producer is about to commit offsets of a group.

use std::collections::BTreeSet;

use trimaran_coordinator::ProducerIdentity;
use trimaran_types::{KafkaError, TopicName, TopicPartition};

use super::add_partitions::add;
use super::{as_known_before, read_identity};
use crate::groups::OFFSETS_TOPIC;
use crate::kafka::{Answer, Context, Request, Writer, code};

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let body = &mut request.body;
    let (id, sender, group) = (body.string()?, read_identity(body)?, body.string()?);
    body.tags()?;
    let added = add_group(context, &id, sender, &group).await;
    let added = added.map_err(|error| as_known_before(error, request.version >= 2));
    reply.i32(0);
    reply.i16(code(&added));
    reply.tags();
    Ok(())
}

async fn add_group(
    context: &Context,
    id: &str,
    sender: ProducerIdentity,
    group: &str,
) -> Result<(), KafkaError> {
    let groups = context.service.groups();
    // The first offsets of all make the topic.
    let found = groups.find(group).await;
    found.map_err(|_| KafkaError::CoordinatorNotAvailable)?;
    let place = groups_place(context, group).ok_or(KafkaError::CoordinatorNotAvailable)?;
    add(context, id, sender, BTreeSet::from([place])).await
}

/// The partition that the group's offsets are in.
pub(super) fn groups_place(context: &Context, group: &str) -> Option<TopicPartition> {
    let image = context.service.image();
    let place = context.service.groups().partition_of(&image, group)?;
    Some(TopicPartition {
        topic: TopicName::new(OFFSETS_TOPIC).ok()?,
        partition: place.partition,
    })
}
