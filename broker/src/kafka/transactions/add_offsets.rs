//! `AddOffsetsToTxn` (25): adds a group's offsets partition to a transaction before the producer
//! commits offsets.

use std::collections::BTreeSet;

use trimaran_coordinator::ProducerIdentity;
use trimaran_types::{KafkaError, TopicName, TopicPartition};

use super::add_partitions::add_to_transaction;
use super::{downgrade_fenced_error, read_identity};
use crate::coordinators::groups::OFFSETS_TOPIC;
use crate::kafka::{Context, HandlerResult, Request, Writer, error_code};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let body = &mut request.body;
    let (id, sender, group) = (body.string()?, read_identity(body)?, body.string()?);
    body.tags()?;
    let added = add_group(context, &id, sender, &group).await;
    let added = added.map_err(|error| downgrade_fenced_error(error, request.version >= 2));
    reply.i32(0);
    reply.i16(error_code(&added));
    reply.tags();
    Ok(())
}

async fn add_group(
    context: &Context,
    id: &str,
    sender: ProducerIdentity,
    group: &str,
) -> Result<(), KafkaError> {
    let groups = context.ops.groups();
    // The lookup creates the offsets topic if it does not exist yet.
    let lookup = groups.find(group).await;
    lookup.map_err(|_| KafkaError::CoordinatorNotAvailable)?;
    let group_partition =
        offsets_partition(context, group).ok_or(KafkaError::CoordinatorNotAvailable)?;
    add_to_transaction(context, id, sender, BTreeSet::from([group_partition])).await
}

/// Returns the partition of the offsets topic that stores the group's offsets.
pub(super) fn offsets_partition(context: &Context, group: &str) -> Option<TopicPartition> {
    let image = context.ops.image();
    let group_partition = context.ops.groups().partition_of(&image, group)?;
    Some(TopicPartition {
        topic: TopicName::new(OFFSETS_TOPIC).ok()?,
        partition: group_partition.partition,
    })
}
