//! `DescribeTransactions` (65): how far transactional ids are.

use futures_util::future::join_all;
use trimaran_coordinator::Transaction;
use trimaran_types::{KafkaError, TopicPartition};

use super::coordinator;
use crate::kafka::topics::index_number;
use crate::kafka::{Answer, Context, Reader, Request, Writer, code};

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let ids = request.read(|body, _| body.array(Reader::string))?;
    let found = join_all(ids.iter().map(|id| find(context, id))).await;
    reply.i32(0);
    reply.structs(ids.iter().zip(&found), |reply, (id, found)| {
        let known = found.as_ref().ok();
        reply.i16(code(found));
        reply.string(id);
        reply.string(known.map_or("", |known| known.state.as_str()));
        let timeout = known.map_or(0, |known| known.timeout_ms);
        reply.i32(i32::try_from(timeout).unwrap_or(i32::MAX));
        // With an error, the fields have the defaults of Kafka's schema.
        reply.i64(known.map_or(0, |known| known.started_at.map_or(-1, |at| at.0)));
        reply.i64(known.map_or(0, |known| known.producer.0));
        reply.i16(known.map_or(0, |known| known.epoch.0));
        let partitions: Vec<&TopicPartition> =
            known.into_iter().flat_map(|it| &it.partitions).collect();
        let topics: Vec<_> = partitions
            .chunk_by(|one, next| one.topic == next.topic)
            .collect();
        reply.structs(topics, |reply, of_topic| {
            reply.string(of_topic[0].topic.as_str());
            reply.array(of_topic, |reply, place| {
                reply.i32(index_number(place.partition));
            });
        });
    });
    reply.tags();
    Ok(())
}

async fn find(context: &Context, id: &str) -> Result<Transaction, KafkaError> {
    let (id, handle) = coordinator(context, id)?;
    let found = handle.call(move |shard| Ok(shard.get(&id))).await;
    let found = found.map_err(|error| error.for_producers())?;
    found.ok_or(KafkaError::TransactionalIdNotFound)
}
