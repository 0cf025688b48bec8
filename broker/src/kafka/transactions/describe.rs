//! `DescribeTransactions` (65): returns the current transaction state of transactional ids.

use futures_util::future::join_all;
use trimaran_coordinator::Transaction;
use trimaran_types::{KafkaError, TopicPartition};

use super::local_coordinator;
use crate::kafka::partitions::wire_partition_index;
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer, error_code};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let ids = request.read(|body, _| body.array(Reader::string))?;
    let results = join_all(ids.iter().map(|id| describe_transaction(context, id))).await;
    reply.i32(0);
    reply.structs(ids.iter().zip(&results), |reply, (id, result)| {
        let transaction = result.as_ref().ok();
        reply.i16(error_code(result));
        reply.string(id);
        reply.string(transaction.map_or("", |transaction| transaction.state.as_str()));
        let timeout = transaction.map_or(0, |transaction| transaction.timeout_ms);
        reply.i32(i32::try_from(timeout).unwrap_or(i32::MAX));
        // With an error, the fields have the defaults of Kafka's schema.
        reply.i64(transaction.map_or(0, |transaction| {
            transaction.started_at.map_or(-1, |at| at.0)
        }));
        reply.i64(transaction.map_or(0, |transaction| transaction.producer.0));
        reply.i16(transaction.map_or(0, |transaction| transaction.epoch.0));
        let partitions: Vec<&TopicPartition> = transaction
            .into_iter()
            .flat_map(|it| &it.partitions)
            .collect();
        let topics: Vec<_> = partitions
            .chunk_by(|previous, next| previous.topic == next.topic)
            .collect();
        reply.structs(topics, |reply, topic_partitions| {
            reply.string(topic_partitions[0].topic.as_str());
            reply.array(topic_partitions, |reply, topic_partition| {
                reply.i32(wire_partition_index(topic_partition.partition));
            });
        });
    });
    reply.tags();
    Ok(())
}

async fn describe_transaction(context: &Context, id: &str) -> Result<Transaction, KafkaError> {
    let (id, coordinator_handle) = local_coordinator(context, id)?;
    let result = coordinator_handle
        .call(move |shard| Ok(shard.get(&id)))
        .await;
    let result = result.map_err(|error| error.to_producer_error())?;
    result.ok_or(KafkaError::TransactionalIdNotFound)
}
