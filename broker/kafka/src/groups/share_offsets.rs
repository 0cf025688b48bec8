//! The start offsets of share groups: `DescribeShareGroupOffsets` (90), `AlterShareGroupOffsets` (91)
//! and `DeleteShareGroupOffsets` (92).

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::queues::SharePosition;
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::share::alter_share_group_offsets::{
    self as alter, AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
};
use trimaran_kafka_wire::share::delete_share_group_offsets::{
    self as delete, DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
};
use trimaran_kafka_wire::share::describe_share_group_offsets::{
    self as describe, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
};
use trimaran_types::{KafkaError, Offset, TopicId};
use uuid::Uuid;

use crate::error::admin_error;
use crate::{Context, Request};

/// The start offset and the lag of a partition in which they are unknown.
const UNKNOWN: i64 = -1;

pub(super) async fn describe_offsets(
    context: &Context,
    request: Request<DescribeShareGroupOffsetsRequest>,
) -> DescribeShareGroupOffsetsResponse {
    let (caller, groups) = (&request.context, request.body.groups);
    let groups = groups
        .into_iter()
        .map(|group| describe_group(&context.ops, caller, group));
    DescribeShareGroupOffsetsResponse {
        groups: join_bounded(groups).await,
        ..Default::default()
    }
}

async fn describe_group(
    ops: &Ops,
    caller: &RequestContext,
    group: describe::RequestGroup,
) -> describe::ResponseGroup {
    let topics = group.topics.map(|topics| {
        let topics = topics.into_iter();
        topics.map(|it| (it.topic_name, it.partitions)).collect()
    });
    let result = ops
        .queues
        .describe_share_offsets(caller, &group.group_id, topics)
        .await;
    let mut response = describe::ResponseGroup {
        group_id: group.group_id,
        ..Default::default()
    };
    match result {
        Ok(topics) => {
            let topics = topics.into_iter().map(|topic| describe::ResponseTopic {
                topic_name: topic.name,
                topic_id: wire_topic_id(topic.topic_id),
                partitions: topic.partitions.into_iter().map(encode_position).collect(),
            });
            response.topics = topics.collect();
        }
        Err(error) => {
            response.error_code = admin_error(error.code).into();
            response.error_message = Some(error.message);
        }
    }
    response
}

fn encode_position(
    (partition_index, result): (i32, Result<Option<SharePosition>, KafkaError>),
) -> describe::ResponsePartition {
    let position = result.ok().flatten();
    let lag = position.and_then(|it| i64::try_from(it.lag?).ok());
    describe::ResponsePartition {
        partition_index,
        start_offset: position.map_or(UNKNOWN, |it| it.start_offset.0),
        leader_epoch: position.map_or(0, |it| it.leader_epoch.0),
        lag: lag.unwrap_or(UNKNOWN),
        error_code: result.err().into(),
        error_message: result.err().map(|error| error.to_string()),
    }
}

pub(super) async fn alter_offsets(
    context: &Context,
    request: Request<AlterShareGroupOffsetsRequest>,
) -> AlterShareGroupOffsetsResponse {
    let (caller, body) = (&request.context, request.body);
    let topics = body.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter();
        let offsets = partitions.map(|it| (it.partition_index, Offset(it.start_offset)));
        (topic.topic_name, offsets.collect())
    });
    let topics = topics.collect();
    let topics = match context
        .ops
        .queues
        .alter_share_offsets(caller, &body.group_id, topics)
        .await
    {
        Ok(topics) => topics,
        Err(error) => {
            return AlterShareGroupOffsetsResponse {
                error_code: admin_error(error.code).into(),
                error_message: Some(error.message),
                ..Default::default()
            };
        }
    };
    let topics = topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter();
        let partitions = partitions.map(|(partition_index, result)| alter::ResponsePartition {
            partition_index,
            error_code: result.err().into(),
            error_message: result.err().map(|error| error.to_string()),
        });
        alter::ResponseTopic {
            topic_name: topic.name,
            topic_id: wire_topic_id(topic.topic_id),
            partitions: partitions.collect(),
        }
    });
    AlterShareGroupOffsetsResponse {
        responses: topics.collect(),
        ..Default::default()
    }
}

pub(super) async fn delete_offsets(
    context: &Context,
    request: Request<DeleteShareGroupOffsetsRequest>,
) -> DeleteShareGroupOffsetsResponse {
    let (caller, body) = (&request.context, request.body);
    let names: Vec<_> = body.topics.into_iter().map(|it| it.topic_name).collect();
    let results = match context
        .ops
        .queues
        .delete_share_offsets(caller, &body.group_id, &names)
        .await
    {
        Ok(results) => results,
        Err(error) => {
            return DeleteShareGroupOffsetsResponse {
                error_code: admin_error(error.code).into(),
                error_message: Some(error.message),
                ..Default::default()
            };
        }
    };
    let topics = names.into_iter().zip(results);
    let topics = topics.map(|(topic_name, result)| delete::ResponseTopic {
        topic_name,
        topic_id: wire_topic_id(result.as_ref().ok().copied()),
        error_code: result.as_ref().err().map(|error| error.code).into(),
        error_message: result.err().map(|error| error.message),
    });
    DeleteShareGroupOffsetsResponse {
        responses: topics.collect(),
        ..Default::default()
    }
}

fn wire_topic_id(id: Option<TopicId>) -> Uuid {
    id.map_or(Uuid::nil(), TopicId::as_uuid)
}
