//! `CreatePartitions` (37): adds partitions to topics. Each topic succeeds or fails independently.

use std::collections::HashMap;

use futures_util::future::join_all;
use trimaran_api::controller::AddPartitionsRequest;
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, TopicName};

use super::metadata::find_by_name;
use crate::kafka::brokers::parse_broker_ids;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::add_partitions;

/// The most partitions that one request may add, over all of its topics. Kafka has the same limit.
const NEW_PARTITIONS_MAX: usize = 10_000;

struct TopicExpansion {
    topic: String,
    /// The total number of partitions afterwards.
    count: i32,
    /// The replicas of each new partition; `None` lets the controller place them.
    assignments: Option<Vec<Vec<i32>>>,
}

impl TopicExpansion {
    /// Returns how many partitions this adds according to the image; 0 if the topic is unknown or would not grow.
    fn new_partitions(&self, image: &MetadataImage) -> usize {
        let count = usize::try_from(self.count).unwrap_or(0);
        let topic = find_by_name(image, &self.topic);
        topic.map_or(0, |topic| count.saturating_sub(topic.partition_count()))
    }
}

fn read_topic(
    body: &mut Reader,
    _version: i16,
) -> Result<(Vec<TopicExpansion>, bool), DecodeError> {
    let topics = body.structs(|body| {
        Ok(TopicExpansion {
            topic: body.string()?,
            count: body.i32()?,
            assignments: body.nullable_structs(|body| body.array(Reader::i32))?,
        })
    })?;
    let _timeout_ms = body.i32()?;
    Ok((topics, body.bool()?))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (topics, validate_only) = request.read(read_topic)?;
    let mut occurrences: HashMap<&str, usize> = HashMap::new();
    let mut distinct = Vec::new();
    for expansion in &topics {
        let count = occurrences.entry(&expansion.topic).or_default();
        *count += 1;
        if *count == 1 {
            distinct.push(expansion);
        }
    }
    let is_duplicate = |it: &TopicExpansion| occurrences.get(it.topic.as_str()) > Some(&1);
    let image = context.ops.image();
    let unique = distinct.iter().filter(|it| !is_duplicate(it));
    let total: usize = unique.map(|it| it.new_partitions(&image)).sum();
    let results = distinct.iter().map(|expansion| async {
        if total > NEW_PARTITIONS_MAX {
            let message = format!(
                "the request adds {total} partitions, and the limit is {NEW_PARTITIONS_MAX}; split it"
            );
            return Err(ResponseError::new(KafkaError::PolicyViolation, message));
        }
        if is_duplicate(expansion) {
            let message = "the request names this topic more than once";
            return Err(ResponseError::new(KafkaError::InvalidRequest, message));
        }
        expand(context, expansion, validate_only).await
    });
    let results = join_all(results.collect::<Vec<_>>()).await;
    reply.i32(0);
    reply.structs(
        distinct.iter().zip(&results),
        |reply, (expansion, result)| {
            let (code, message) = error_code_and_message(result);
            reply.string(&expansion.topic);
            reply.i16(code);
            reply.nullable_string(message);
        },
    );
    reply.tags();
    Ok(())
}

async fn expand(
    context: &Context,
    expansion: &TopicExpansion,
    validate_only: bool,
) -> Result<(), ResponseError> {
    let name = TopicName::new(&expansion.topic).map_err(|_| {
        let message = format!("topic '{}' does not exist", expansion.topic);
        ResponseError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    let assignments = expansion.assignments.as_ref().map(|assignments| {
        let replicas = assignments
            .iter()
            .map(|replicas| parse_broker_ids(replicas));
        replicas.collect::<Result<_, _>>()
    });
    let assignments = match assignments.transpose() {
        // An unknown topic or an invalid count takes precedence over a negative broker id. Send an empty
        // assignment list: the controller reports either of those errors first, and otherwise rejects the
        // list.
        Err(_) if expansion.new_partitions(&context.ops.image()) == 0 => Some(Vec::new()),
        assignments => assignments?,
    };
    let request = AddPartitionsRequest {
        partitions: expansion.count.into(),
        assignments,
        validate_only,
    };
    add_partitions(&context.ops, &name, &request).await?;
    Ok(())
}
