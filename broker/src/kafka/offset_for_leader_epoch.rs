//! `OffsetForLeaderEpoch` (23): where the records of a leader epoch end, so that a consumer finds out that
//! what it has read was lost with an unclean leader (KIP-320).

use futures_util::future::join_all;
use trimaran_data_plane::partition::EpochEnd;
use trimaran_types::{KafkaError, LeaderEpoch};

use super::leader_epoch::{NO_EPOCH, replica_in_epoch};
use super::topics::Named;
use super::{Answer, Context, Malformed, Reader, Request, Writer, code, for_kafka_clients};

#[derive(Debug, Clone, Copy)]
struct EpochQuery {
    partition: i32,
    current_epoch: i32,
    epoch: i32,
}

fn read(body: &mut Reader) -> Result<EpochQuery, Malformed> {
    let query = EpochQuery {
        partition: body.i32()?,
        current_epoch: body.i32()?,
        epoch: body.i32()?,
    };
    Ok(query)
}

pub(super) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, body) = (request.version, &mut request.body);
    if version >= 3 {
        let _replica_id = body.i32()?;
    }
    let topics = body.structs(|body| Ok((Named::read(body, false)?, body.structs(read)?)))?;
    body.tags()?;
    let all = topics.iter().flat_map(|(topic, partitions)| {
        let of_topic = |query: &EpochQuery| end_of_epoch(context, topic, *query);
        partitions.iter().map(of_topic).collect::<Vec<_>>()
    });
    let mut found = join_all(all).await.into_iter();
    reply.i32(0);
    reply.structs(&topics, |reply, (topic, partitions)| {
        topic.write(reply);
        reply.structs(partitions, |reply, query| {
            let found = found.next().unwrap_or(Err(KafkaError::UnknownServerError));
            let (epoch, end) = found.ok().flatten().map_or((-1, -1), |it| (it.0.0, it.1.0));
            reply.i16(code(&found));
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
    topic: &Named,
    query: EpochQuery,
) -> Result<EpochEnd, KafkaError> {
    let id = topic.partition(&context.service.image(), query.partition)?;
    replica_in_epoch(context, id, query.current_epoch)?;
    let local = context.service.router().local();
    let end = local.end_of_epoch(id, LeaderEpoch(query.epoch)).await;
    let end = end.map_err(|error| for_kafka_clients(&error))?;
    Ok(end.filter(|_| query.epoch != NO_EPOCH))
}
