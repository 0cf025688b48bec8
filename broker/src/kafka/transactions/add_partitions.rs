//! `AddPartitionsToTxn` (24): adds partitions to a transaction before the producer writes to them.
//! Producers that implement KIP-890 do not send it.

use std::collections::BTreeSet;

use trimaran_coordinator::ProducerIdentity;
use trimaran_types::{KafkaError, TopicPartition};

use super::{connection_id, downgrade_fenced_error, local_coordinator, read_identity};
use crate::coordinators::runtime::internal_topic_kind;
use crate::coordinators::transactions::retry_concurrent_transactions;
use crate::kafka::partitions::parse_partition;
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};

/// Topic names with their partition indexes.
type Topics = Vec<(String, Vec<i32>)>;

fn read_request(
    body: &mut Reader,
    _: i16,
) -> Result<(String, ProducerIdentity, Topics), DecodeError> {
    let (id, sender) = (body.string()?, read_identity(body)?);
    let topics = body.structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    Ok((id, sender, topics))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (id, sender, topics) = request.read(read_request)?;
    let image = context.ops.image();
    let resolve = |topic: &str, index: i32| match internal_topic_kind(topic) {
        // Only coordinators write to internal topics.
        Some(_) => Err(KafkaError::TopicAuthorizationFailed),
        None => parse_partition(topic, index)
            .filter(|partition| image.resolve_partition_id(partition).is_some())
            .ok_or(KafkaError::UnknownTopicOrPartition),
    };
    let partitions = topics
        .iter()
        .flat_map(|(topic, indexes)| indexes.iter().map(|index| resolve(topic, *index)));
    let partitions: Result<_, _> = partitions.collect();
    let added = match partitions {
        Ok(partitions) => add_to_transaction(context, &id, sender, partitions).await,
        // One invalid partition fails all of them.
        Err(_) => Err(KafkaError::OperationNotAttempted),
    };
    let added = added.map_err(|error| downgrade_fenced_error(error, request.version >= 2));
    reply.i32(0);
    reply.structs(&topics, |reply, (topic, indexes)| {
        reply.string(topic);
        reply.structs(indexes, |reply, index| {
            reply.i32(*index);
            reply.i16(error_code(&resolve(topic, *index).and(added)));
        });
    });
    reply.tags();
    Ok(())
}

/// Adds partitions to a transaction that this broker coordinates.
pub(super) async fn add_to_transaction(
    context: &Context,
    id: &str,
    sender: ProducerIdentity,
    partitions: BTreeSet<TopicPartition>,
) -> Result<(), KafkaError> {
    let (id, coordinator_handle) = local_coordinator(context, id)?;
    let connection = connection_id(context);
    let added = retry_concurrent_transactions(|| {
        let (id, partitions) = (id.clone(), partitions.clone());
        coordinator_handle
            .call(move |shard| shard.add_partitions_from(connection, &id, sender, partitions))
    });
    added.await.map_err(|error| error.to_producer_error())
}
