//! `AlterPartitionReassignments` (45): replicas move to other brokers, or are called back (KIP-455).

use std::collections::BTreeSet;

use futures_util::future::join_all;
use trimaran_api::controller::{ReassignRequest, Reassignment};
use trimaran_types::KafkaError;

use super::partitions::{brokers, find};
use crate::http::reassign;
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer, told};

/// A partition with the brokers that are to have it; `None` takes its move back.
type Wanted = (i32, Option<Vec<i32>>);

fn read(body: &mut Reader) -> Result<Wanted, Malformed> {
    Ok((body.i32()?, body.nullable_array(Reader::i32)?))
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, body) = (request.version, &mut request.body);
    let _timeout_ms = body.i32()?;
    let may_change_factor = if version >= 1 { body.bool()? } else { true };
    let topics = body.structs(|body| Ok((body.string()?, body.structs(read)?)))?;
    body.tags()?;
    let asked = topics.iter().flat_map(|(topic, partitions)| {
        let partitions = partitions.iter();
        partitions.map(move |wanted| reassignment(context, topic, wanted, may_change_factor))
    });
    let mut moved = move_all(context, asked.collect()).await.into_iter();
    reply.i32(0);
    if version >= 1 {
        // Kafka echoes the flag only if the request has a topic.
        reply.bool(may_change_factor || topics.is_empty());
    }
    reply.i16(0);
    reply.nullable_string(None);
    reply.structs(&topics, |reply, (topic, partitions)| {
        reply.string(topic);
        reply.structs(partitions, |reply, (partition, _)| {
            let moved = moved.next().unwrap_or(Ok(()));
            let (code, message) = told(&moved);
            reply.i32(*partition);
            reply.i16(code);
            reply.nullable_string(message);
        });
    });
    reply.tags();
    Ok(())
}

fn reassignment(
    context: &Context,
    topic: &str,
    (partition, replicas): &Wanted,
    may_change_factor: bool,
) -> Result<Reassignment, Refused> {
    let image = context.service.image();
    let found = find(&image, topic, *partition)?;
    let to = replicas.as_deref().map(brokers).transpose()?;
    let now = found.state.target_replicas().count();
    if let Some(to) = to
        .as_ref()
        .filter(|to| !may_change_factor && to.len() != now)
    {
        // An invalid assignment takes precedence over the changed replication factor.
        let registered = to.iter().filter(|id| image.brokers.get(**id).is_some());
        if to.is_empty() || registered.collect::<BTreeSet<_>>().len() != to.len() {
            let message = "the replicas must be one or more distinct, registered brokers";
            return Err(Refused::new(KafkaError::InvalidReplicaAssignment, message));
        }
        let message = format!(
            "{topic}-{partition} has {now} replicas and would have {}, which the request rules out",
            to.len()
        );
        return Err(Refused::new(KafkaError::InvalidReplicationFactor, message));
    }
    Ok(Reassignment {
        topic: found.topic.name.clone(),
        partition: found.index,
        from: None,
        to,
    })
}

/// The controllers take many moves as one, which begin together or not at all. Where they refuse, each is
/// asked for by itself, since Kafka's clients expect an answer for each.
async fn move_all(
    context: &Context,
    asked: Vec<Result<Reassignment, Refused>>,
) -> Vec<Result<(), Refused>> {
    let good: Vec<Reassignment> = asked.iter().flatten().cloned().collect();
    if good.is_empty() || send(context, good).await.is_ok() {
        return asked.into_iter().map(|it| it.map(drop)).collect();
    }
    let each = asked
        .into_iter()
        .map(|it| async { send(context, vec![it?]).await });
    join_all(each).await
}

async fn send(context: &Context, reassignments: Vec<Reassignment>) -> Result<(), Refused> {
    let request = ReassignRequest {
        reassignments,
        planned_for: None,
        validate_only: false,
    };
    reassign(&context.service, &request).await?;
    Ok(())
}
