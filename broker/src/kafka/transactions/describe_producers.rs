//! `DescribeProducers` (61): the producers and open transactions that this broker's replicas know. Followers
//! serve it too, so that `kafka-transactions find-hanging` can compare replicas.

use futures_util::future::join_all;
use trimaran_commit_log::SnapshotProducer;
use trimaran_types::{KafkaError, TopicName};

use crate::kafka::groups::partition;
use crate::kafka::{Answer, Context, Reader, Refused, Request, Writer, told};

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let topics = request
        .body
        .structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    request.body.tags()?;
    let all = topics.iter().flat_map(|(topic, numbers)| {
        let of_topic = |number: &i32| find(context, topic, *number);
        numbers.iter().map(of_topic).collect::<Vec<_>>()
    });
    let mut found = join_all(all).await.into_iter();
    reply.i32(0);
    reply.structs(&topics, |reply, (topic, numbers)| {
        reply.string(topic);
        reply.structs(numbers, |reply, number| {
            let found = found.next().unwrap_or_else(|| Ok(Vec::new()));
            let (code, message) = told(&found);
            reply.i32(*number);
            reply.i16(code);
            reply.nullable_string(message);
            let producers = found.as_deref().unwrap_or_default();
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
    reply.i64(producer.transaction_first.map_or(-1, |first| first.0));
}

async fn find(
    context: &Context,
    topic: &str,
    number: i32,
) -> Result<Vec<SnapshotProducer>, Refused> {
    TopicName::new(topic)
        .map_err(|error| Refused::new(KafkaError::InvalidTopicException, error.to_string()))?;
    let image = context.service.image();
    let id = partition(topic, number).and_then(|place| image.id_of(&place));
    let id = id.ok_or_else(|| {
        let message = format!("there is no partition {topic}-{number}");
        Refused::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    Ok(context.service.router().local().producers(id).await?)
}
