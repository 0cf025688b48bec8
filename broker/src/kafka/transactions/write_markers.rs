//! `WriteTxnMarkers` (27): ends a producer's transaction in partitions that this broker leads. Brokers do it in
//! their own way here; operators do it to one that hangs (`kafka-transactions abort`).

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::replica::RequiredAcks;
use trimaran_coordinator::ProducerIdentity;
use trimaran_data_plane::partition::PartitionError;
use trimaran_records::{EndMarker, RecordBatch, TransactionEnd};
use trimaran_types::KafkaError;

use super::read_identity;
use crate::kafka::groups::partition;
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer, code, for_kafka_clients};
use crate::wall_clock;

struct Marker {
    writer: ProducerIdentity,
    batch: RecordBatch,
    topics: Vec<(String, Vec<i32>)>,
}

fn read(body: &mut Reader) -> Result<Marker, Malformed> {
    let (writer, commits) = (read_identity(body)?, body.bool()?);
    let topics = body.structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?;
    let marker = EndMarker {
        end: match commits {
            true => TransactionEnd::Commit,
            false => TransactionEnd::Abort,
        },
        coordinator_epoch: body.i32()?,
        timestamp: wall_clock::now(),
    };
    Ok(Marker {
        writer,
        batch: marker.to_batch(writer.producer, writer.epoch),
        topics,
    })
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let markers = request.read(|body, _| body.structs(read))?;
    let all = markers.iter().flat_map(|marker| {
        marker.topics.iter().flat_map(|(topic, numbers)| {
            let written = |number: &i32| write(context, topic, *number, &marker.batch);
            numbers.iter().map(written).collect::<Vec<_>>()
        })
    });
    let mut written = join_all(all).await.into_iter();
    // The response has one entry for each producer, however many markers the request has for it.
    let mut errors: BTreeMap<i64, BTreeMap<&str, BTreeMap<i32, i16>>> = BTreeMap::new();
    for marker in &markers {
        for (topic, indexes) in &marker.topics {
            for (index, result) in indexes.iter().zip(written.by_ref()) {
                let topics = errors.entry(marker.writer.producer.0).or_default();
                topics
                    .entry(topic)
                    .or_default()
                    .insert(*index, code(&result));
            }
        }
    }
    reply.structs(&errors, |reply, (producer, topics)| {
        reply.i64(*producer);
        reply.structs(topics, |reply, (topic, partitions)| {
            reply.string(topic);
            reply.structs(partitions, |reply, (index, error)| {
                reply.i32(*index);
                reply.i16(*error);
            });
        });
    });
    reply.tags();
    Ok(())
}

async fn write(
    context: &Context,
    topic: &str,
    number: i32,
    marker: &RecordBatch,
) -> Result<(), KafkaError> {
    let image = context.service.image();
    let id = partition(topic, number).and_then(|place| image.id_of(&place));
    let id = id.ok_or(KafkaError::UnknownTopicOrPartition)?;
    let broker = context.service.broker_id();
    let is_replica = (image.partition(id)).is_some_and(|state| state.replicas.contains(&broker));
    let local = context.service.router().local();
    let timeout = context.service.request_timeout();
    let batches = vec![marker.clone()];
    let appended = local.append(id, batches, RequiredAcks::All, timeout).await;
    appended.map(drop).map_err(|error| match error {
        PartitionError::NoReplica { .. } if !is_replica => KafkaError::UnknownTopicOrPartition,
        error => for_kafka_clients(&error),
    })
}
