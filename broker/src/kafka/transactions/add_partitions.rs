//! `AddPartitionsToTxn` (24): what a producer is about to write to. Those that do as KIP-890 has it need not
//! say it.

use std::collections::BTreeSet;

use trimaran_coordinator::ProducerIdentity;
use trimaran_types::{KafkaError, TopicPartition};

use super::{as_known_before, connection_id, coordinator, read_identity};
use crate::coordination::kept_in;
use crate::kafka::groups::partition;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer, code};
use crate::transactions::patiently;

/// Topics with numbers of partitions.
type Topics = Vec<(String, Vec<i32>)>;

fn read(body: &mut Reader, _: i16) -> Result<(String, ProducerIdentity, Topics), Malformed> {
    let (id, sender) = (body.string()?, read_identity(body)?);
    let topics = body.structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    Ok((id, sender, topics))
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (id, sender, topics) = request.read(read)?;
    let image = context.service.image();
    let resolve = |topic: &str, index: i32| match kept_in(topic) {
        // Only coordinators write to internal topics.
        Some(_) => Err(KafkaError::TopicAuthorizationFailed),
        None => partition(topic, index)
            .filter(|partition| image.id_of(partition).is_some())
            .ok_or(KafkaError::UnknownTopicOrPartition),
    };
    let partitions = topics
        .iter()
        .flat_map(|(topic, indexes)| indexes.iter().map(|index| resolve(topic, *index)));
    let partitions: Result<_, _> = partitions.collect();
    let added = match partitions {
        Ok(partitions) => add(context, &id, sender, partitions).await,
        // One invalid partition fails all of them.
        Err(_) => Err(KafkaError::OperationNotAttempted),
    };
    let added = added.map_err(|error| as_known_before(error, request.version >= 2));
    reply.i32(0);
    reply.structs(&topics, |reply, (topic, indexes)| {
        reply.string(topic);
        reply.structs(indexes, |reply, index| {
            reply.i32(*index);
            reply.i16(code(&resolve(topic, *index).and(added)));
        });
    });
    reply.tags();
    Ok(())
}

/// Adds partitions to a transaction that this broker coordinates.
pub(super) async fn add(
    context: &Context,
    id: &str,
    sender: ProducerIdentity,
    partitions: BTreeSet<TopicPartition>,
) -> Result<(), KafkaError> {
    let (id, handle) = coordinator(context, id)?;
    let connection = connection_id(context);
    let added = patiently(|| {
        let (id, partitions) = (id.clone(), partitions.clone());
        handle.call(move |shard| shard.add_partitions_from(connection, &id, sender, partitions))
    });
    added.await.map_err(|error| error.for_producers())
}
