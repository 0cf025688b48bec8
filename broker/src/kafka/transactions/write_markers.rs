//! `WriteTxnMarkers` (27): writes transaction markers to partitions that this broker leads.
//! Trimaran's coordinators do not use this API; it lets operators abort a hanging transaction
//! (`kafka-transactions abort`).

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::replica::RequiredAcks;
use trimaran_coordinator::ProducerIdentity;
use trimaran_data_plane::partition::PartitionError;
use trimaran_records::{EndMarker, RecordBatch, TransactionEnd};
use trimaran_types::KafkaError;

use super::read_identity;
use crate::kafka::partitions::parse_partition;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code, to_kafka_error,
};
use crate::wall_clock;

struct Marker {
    identity: ProducerIdentity,
    batch: RecordBatch,
    topics: Vec<(String, Vec<i32>)>,
}

fn read_marker(body: &mut Reader) -> Result<Marker, DecodeError> {
    let (identity, commits) = (read_identity(body)?, body.bool()?);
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
        identity,
        batch: marker.to_batch(identity.producer, identity.epoch),
        topics,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let markers = request.read(|body, _| body.structs(read_marker))?;
    let appends = markers.iter().flat_map(|marker| {
        marker.topics.iter().flat_map(|(topic, numbers)| {
            let written = |number: &i32| append_marker(context, topic, *number, &marker.batch);
            numbers.iter().map(written).collect::<Vec<_>>()
        })
    });
    let mut written = join_all(appends).await.into_iter();
    // The response has one entry for each producer, however many markers the request has for it.
    let mut errors: BTreeMap<i64, BTreeMap<&str, BTreeMap<i32, i16>>> = BTreeMap::new();
    for marker in &markers {
        for (topic, indexes) in &marker.topics {
            for (index, result) in indexes.iter().zip(written.by_ref()) {
                let topics = errors.entry(marker.identity.producer.0).or_default();
                topics
                    .entry(topic)
                    .or_default()
                    .insert(*index, error_code(&result));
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

async fn append_marker(
    context: &Context,
    topic: &str,
    number: i32,
    marker: &RecordBatch,
) -> Result<(), KafkaError> {
    let image = context.ops.image();
    let id = parse_partition(topic, number)
        .and_then(|topic_partition| image.resolve_partition_id(&topic_partition));
    let id = id.ok_or(KafkaError::UnknownTopicOrPartition)?;
    let broker = context.ops.broker_id();
    let is_replica = (image.partition(id)).is_some_and(|state| state.replicas.contains(&broker));
    let local = context.ops.router().local();
    let timeout = context.ops.request_timeout();
    let batches = vec![marker.clone()];
    let appended = local.append(id, batches, RequiredAcks::All, timeout).await;
    appended.map(drop).map_err(|error| match error {
        PartitionError::NoReplica { .. } if !is_replica => KafkaError::UnknownTopicOrPartition,
        error => to_kafka_error(&error),
    })
}
