//! `AlterPartitionReassignments` (45): starts or cancels partition reassignments (KIP-455).

use std::collections::BTreeSet;

use futures_util::future::join_all;
use trimaran_api::controller::{ReassignRequest, Reassignment};
use trimaran_types::KafkaError;

use crate::kafka::brokers::parse_broker_ids;
use crate::kafka::partitions::resolve_partition;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::reassign;

/// A partition index and its target replicas. `None` cancels the reassignment.
type RequestedAssignment = (i32, Option<Vec<i32>>);

fn read_assignment(body: &mut Reader) -> Result<RequestedAssignment, DecodeError> {
    Ok((body.i32()?, body.nullable_array(Reader::i32)?))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let _timeout_ms = body.i32()?;
    let may_change_factor = if version >= 1 { body.bool()? } else { true };
    let topics = body.structs(|body| Ok((body.string()?, body.structs(read_assignment)?)))?;
    body.tags()?;
    let validated = topics.iter().flat_map(|(topic, partitions)| {
        let partitions = partitions.iter();
        partitions.map(move |assignment| {
            validate_reassignment(context, topic, assignment, may_change_factor)
        })
    });
    let mut result = submit_reassignments(context, validated.collect())
        .await
        .into_iter();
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
            let result = result.next().unwrap_or(Ok(()));
            let (code, message) = error_code_and_message(&result);
            reply.i32(*partition);
            reply.i16(code);
            reply.nullable_string(message);
        });
    });
    reply.tags();
    Ok(())
}

fn validate_reassignment(
    context: &Context,
    topic: &str,
    (partition, replicas): &RequestedAssignment,
    may_change_factor: bool,
) -> Result<Reassignment, ResponseError> {
    let image = context.ops.image();
    let resolved = resolve_partition(&image, topic, *partition)?;
    let to = replicas.as_deref().map(parse_broker_ids).transpose()?;
    let current_factor = resolved.state.target_replicas().count();
    if let Some(to) = to
        .as_ref()
        .filter(|to| !may_change_factor && to.len() != current_factor)
    {
        // An invalid assignment takes precedence over the changed replication factor.
        let registered = to.iter().filter(|id| image.brokers.get(**id).is_some());
        if to.is_empty() || registered.collect::<BTreeSet<_>>().len() != to.len() {
            let message = "the replicas must be one or more distinct, registered brokers";
            return Err(ResponseError::new(
                KafkaError::InvalidReplicaAssignment,
                message,
            ));
        }
        let message = format!(
            "cannot change the replication factor of {topic}-{partition} from {current_factor} \
             to {}: the request disallows replication factor changes",
            to.len()
        );
        return Err(ResponseError::new(
            KafkaError::InvalidReplicationFactor,
            message,
        ));
    }
    Ok(Reassignment {
        topic: resolved.topic.name.clone(),
        partition: resolved.index,
        from: None,
        to,
    })
}

/// Submits the valid reassignments as one atomic request. If the controllers reject it, retries
/// each one separately, because Kafka clients expect a result per partition.
async fn submit_reassignments(
    context: &Context,
    validated: Vec<Result<Reassignment, ResponseError>>,
) -> Vec<Result<(), ResponseError>> {
    let valid: Vec<Reassignment> = validated.iter().flatten().cloned().collect();
    if valid.is_empty() || send(context, valid).await.is_ok() {
        return validated.into_iter().map(|it| it.map(drop)).collect();
    }
    let individual_requests = validated
        .into_iter()
        .map(|it| async { send(context, vec![it?]).await });
    join_all(individual_requests).await
}

async fn send(context: &Context, reassignments: Vec<Reassignment>) -> Result<(), ResponseError> {
    let request = ReassignRequest {
        reassignments,
        planned_for: None,
        validate_only: false,
    };
    reassign(&context.ops, &request).await?;
    Ok(())
}
