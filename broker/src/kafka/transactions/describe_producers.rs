//! `DescribeProducers` (61): the producers and open transactions that this broker's replicas know. Followers
//! serve it too, so that `kafka-transactions find-hanging` can compare replicas.

use futures_util::future::join_all;
use trimaran_commit_log::SnapshotProducer;
use trimaran_types::{KafkaError, TopicName};

use crate::kafka::partitions::parse_partition;
use crate::kafka::{
    Context, HandlerResult, Reader, Request, ResponseError, Writer, error_code_and_message,
};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let topics = request
        .body
        .structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    request.body.tags()?;
    let lookups = topics.iter().flat_map(|(topic, numbers)| {
        let lookup = |number: &i32| partition_producers(context, topic, *number);
        numbers.iter().map(lookup).collect::<Vec<_>>()
    });
    let mut result = join_all(lookups).await.into_iter();
    reply.i32(0);
    reply.structs(&topics, |reply, (topic, numbers)| {
        reply.string(topic);
        reply.structs(numbers, |reply, number| {
            let result = result.next().unwrap_or_else(|| Ok(Vec::new()));
            let (code, message) = error_code_and_message(&result);
            reply.i32(*number);
            reply.i16(code);
            reply.nullable_string(message);
            let producers = result.as_deref().unwrap_or_default();
            reply.structs(producers, write_producer);
        });
    });
    reply.tags();
    Ok(())
}

fn write_producer(reply: &mut Writer, producer: &SnapshotProducer) {
    reply.i64(producer.producer.0);
    reply.i32(producer.epoch.0.into());
    reply.i32(producer.last_sequence.0);
    reply.i64(producer.last_timestamp.0);
    reply.i32(producer.coordinator_epoch.unwrap_or(-1));
    reply.i64(producer.transaction_start.map_or(-1, |first| first.0));
}

async fn partition_producers(
    context: &Context,
    topic: &str,
    number: i32,
) -> Result<Vec<SnapshotProducer>, ResponseError> {
    TopicName::new(topic).map_err(|error| {
        ResponseError::new(KafkaError::InvalidTopicException, error.to_string())
    })?;
    let image = context.ops.image();
    let id = parse_partition(topic, number)
        .and_then(|topic_partition| image.resolve_partition_id(&topic_partition));
    let id = id.ok_or_else(|| {
        let message = format!("there is no partition {topic}-{number}");
        ResponseError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    Ok(context.ops.router().local().producers(id).await?)
}
