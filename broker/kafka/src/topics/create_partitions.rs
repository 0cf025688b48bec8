//! `CreatePartitions` (37): adds partitions to topics. Each topic succeeds or fails independently.

use trimaran_api::controller::AddPartitionsRequest;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::cluster::parse_broker_ids;
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::topics::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, RequestTopic, ResponseTopic,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicName};

use super::distinct_topics;
use crate::error::error_fields;
use crate::{Context, Request, ResponseError};

/// The most partitions that one request may add, over all of its topics. Kafka has the same limit.
const NEW_PARTITIONS_MAX: usize = 10_000;

/// The first version whose clients know `THROTTLING_QUOTA_EXCEEDED`.
const THROTTLING_ERROR_FROM: i16 = 3;

pub(super) async fn handle(
    context: &Context,
    mut request: Request<CreatePartitionsRequest>,
) -> CreatePartitionsResponse {
    request.context.is_quota_strict = request.version >= THROTTLING_ERROR_FROM;
    let (ops, body, caller) = (&*context.ops, &request.body, &request.context);
    let distinct = distinct_topics(&body.topics, |topic| &topic.name);
    let unique = distinct.iter().filter(|(_, is_repeated)| !is_repeated);
    let total: usize = unique
        .map(|(topic, _)| new_partitions(ops, caller, topic))
        .sum();
    let results = distinct.iter().map(|&(topic, is_repeated)| async move {
        let result = if total > NEW_PARTITIONS_MAX {
            let message = format!(
                "the request adds {total} partitions, and the limit is {NEW_PARTITIONS_MAX}; split it"
            );
            Limit::TopicSize.report(&message);
Err(ResponseError::new(KafkaError::PolicyViolation, message))
        } else if is_repeated {
            let message = "the request names this topic more than once";
            Err(ResponseError::new(KafkaError::InvalidRequest, message))
        } else {
            expand(ops, caller, topic, body.validate_only).await
        };
        let (error_code, error_message) = error_fields(&result);
        ResponseTopic {
            name: topic.name.clone(),
            error_code,
            error_message,
        }
    });
    CreatePartitionsResponse {
        results: join_changes(results).await,
        ..Default::default()
    }
}

/// Returns how many partitions the topic would gain, which is 0 if it is unknown or would not grow.
fn new_partitions(ops: &Ops, caller: &RequestContext, topic: &RequestTopic) -> usize {
    let total = usize::try_from(topic.count).unwrap_or(0);
    ops.topics.partitions_to_add(caller, &topic.name, total)
}

async fn expand(
    ops: &Ops,
    caller: &RequestContext,
    topic: &RequestTopic,
    validate_only: bool,
) -> Result<(), ResponseError> {
    // A denial takes precedence over an invalid name or assignment.
    ops.authorizer
        .reject_if_denied(caller, Operation::Alter, Resource::topic(&topic.name))?;
    let name = TopicName::new(&topic.name).map_err(|_| {
        let message = format!("topic '{}' does not exist", topic.name);
        ResponseError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    let assignments = topic.assignments.as_ref().map(|assignments| {
        let replicas = assignments
            .iter()
            .map(|it| parse_broker_ids(&it.broker_ids));
        replicas.collect::<Result<_, _>>()
    });
    let assignments = match assignments.transpose() {
        // An unknown topic or an invalid count takes precedence over a negative broker id. Send an empty
        // assignment list: the controller reports either of those errors first, and otherwise rejects the
        // list.
        Err(_) if new_partitions(ops, caller, topic) == 0 => Some(Vec::new()),
        assignments => assignments?,
    };
    let request = AddPartitionsRequest {
        partitions: topic.count.into(),
        assignments,
        validate_only,
    };
    ops.topics.add_partitions(caller, &name, &request).await?;
    Ok(())
}
