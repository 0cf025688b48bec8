//! Administrative access to a group's committed offsets: reads, sets and deletes them without going
//! through a member.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::rest::{GroupOffsetData, SetGroupOffsetsBody};
use trimaran_broker_ops::groups::OffsetToCommit;
use trimaran_broker_rest_common::HttpResult;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request, partition_index, topic_name};
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_types::TopicPartition;

use super::{GroupPath, subpath};
use crate::v3::response::list;

/// Lists all committed offsets of a group.
pub(crate) async fn offsets(GroupPath { caller, group, .. }: GroupPath) -> HttpResult {
    let offsets = caller
        .ops
        .groups
        .list_group_offsets(&caller.context, &group);
    let offsets = offsets.await?.into_iter();
    let data = offsets.map(|(partition, committed)| GroupOffsetData {
        topic_name: partition.topic,
        partition_id: partition.partition,
        next_offset: committed.next_offset,
        record_epoch: committed
            .leader_epoch
            .filter(|_| committed.is_native())
            .map(trimaran_types::LeaderEpoch),
        metadata: committed.metadata,
        committed_at: committed.committed_at,
    });
    let subpath = format!("{}/offsets", subpath(group.as_str()));
    Ok(list(
        &caller,
        "KafkaConsumerGroupOffsetList",
        subpath.as_str(),
        data,
    )?)
}

/// Sets offsets of a group that has no members. A group that does not exist is created with these
/// offsets.
pub(crate) async fn set_offsets(
    GroupPath { caller, group, .. }: GroupPath,
    StrictBody(body): StrictBody<SetGroupOffsetsBody>,
) -> HttpResult {
    let mut offsets = Vec::new();
    for entry in body.data {
        let partition = TopicPartition {
            topic: entry.topic_name,
            partition: entry.partition_id,
        };
        if entry.next_offset.0 < 0 {
            let message = format!("{partition} has no offset {}", entry.next_offset);
            return Err(ApiError::new(40002, message).into());
        }
        let offset = OffsetToCommit {
            next_offset: entry.next_offset,
            leader_epoch: None,
            metadata: entry.metadata,
        };
        offsets.push((partition, offset));
    }
    let ops = &caller.ops;
    let context = &caller.context;
    ops.consumers
        .set_offsets(context, &ops.groups, &group, offsets)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Deletes the committed offset of one partition, or all offsets of the group.
pub(crate) async fn delete_offsets(
    GroupPath { caller, group, .. }: GroupPath,
    query: QueryArgs,
) -> HttpResult {
    let partitions = match (query.text("topic_name"), query.text("partition_id")) {
        (None, None) => None,
        (Some(topic), Some(partition)) => Some(vec![TopicPartition {
            topic: topic_name(topic)?,
            partition: partition_index(partition)?,
        }]),
        _ => {
            let message = "specify both 'topic_name' and 'partition_id' to delete one offset, or neither \
                 to delete all offsets";
            return Err(bad_request(message.to_owned()).into());
        }
    };
    let ops = &caller.ops;
    let context = &caller.context;
    ops.groups
        .clear_offsets(context, &group, partitions)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
