//! `OffsetForLeaderEpoch` (23): returns the end offset of a leader epoch. Consumers use it to
//! detect that an unclean leader election truncated records that they have read (KIP-320).

use futures_util::future::join_all;
use trimaran_data_plane::partition::EpochEnd;
use trimaran_types::{KafkaError, LeaderEpoch};

use super::leader_epoch::{NO_EPOCH, replica_in_epoch};
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code, to_kafka_error,
};

#[derive(Debug, Clone, Copy)]
struct EpochQuery {
    partition: i32,
    current_epoch: i32,
    epoch: i32,
}

fn read(body: &mut Reader) -> Result<EpochQuery, DecodeError> {
    let query = EpochQuery {
        partition: body.i32()?,
        current_epoch: body.i32()?,
        epoch: body.i32()?,
    };
    Ok(query)
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    if version >= 3 {
        let _replica_id = body.i32()?;
    }
    let topics = body.structs(|body| Ok((TopicRef::read(body, false)?, body.structs(read)?)))?;
    body.tags()?;
    let lookups = topics.iter().flat_map(|(topic, partitions)| {
        let look_up = |query: &EpochQuery| end_of_epoch(context, topic, *query);
        partitions.iter().map(look_up).collect::<Vec<_>>()
    });
    let mut result = join_all(lookups).await.into_iter();
    reply.i32(0);
    reply.structs(&topics, |reply, (topic, partitions)| {
        topic.write(reply);
        reply.structs(partitions, |reply, query| {
            let result = result.next().unwrap_or(Err(KafkaError::UnknownServerError));
            let (epoch, end) = result
                .ok()
                .flatten()
                .map_or((-1, -1), |it| (it.0.0, it.1.0));
            reply.i16(error_code(&result));
            reply.i32(query.partition);
            reply.i32(epoch);
            reply.i64(end);
        });
    });
    reply.tags();
    Ok(())
}

/// Only the leader responds, whatever the replica id is. Kafka makes no exception for the debugging id here.
async fn end_of_epoch(
    context: &Context,
    topic: &TopicRef,
    query: EpochQuery,
) -> Result<EpochEnd, KafkaError> {
    let id = topic.partition(&context.ops.image(), query.partition)?;
    replica_in_epoch(context, id, query.current_epoch)?;
    let local = context.ops.router().local();
    let end = local.end_of_epoch(id, LeaderEpoch(query.epoch)).await;
    let end = end.map_err(|error| to_kafka_error(&error))?;
    Ok(end.filter(|_| query.epoch != NO_EPOCH))
}
