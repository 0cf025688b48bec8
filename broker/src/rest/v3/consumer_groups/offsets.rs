//! Administrative access to a group's committed offsets: reads, sets and deletes them without going
//! through a member.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use trimaran_api::ApiError;
use trimaran_api::rest::{GroupOffsetData, SetGroupOffsetsBody};
use trimaran_coordinator::OffsetToCommit;
use trimaran_types::TopicPartition;

use super::describe::{GroupPath, subpath};
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::path_params::{partition_index, topic_name};
use crate::rest::query::{QueryArgs, bad_request};
use crate::rest::v2::consumers::partition_id;
use crate::rest::v3::response::list;
use crate::rest::v3::strict_body::StrictBody;

/// Lists all committed offsets of a group.
pub(in crate::rest) async fn offsets(request: GroupPath) -> Result<Response, GroupHttpError> {
    let offsets = request.describe_group().await?.offsets.into_iter();
    let data = offsets.map(|(partition, committed)| GroupOffsetData {
        topic_name: partition.topic,
        partition_id: partition.partition,
        next_offset: committed.next_offset,
        metadata: committed.metadata,
        committed_at: committed.committed_at,
    });
    let subpath = format!("{}/offsets", subpath(request.path.at(1)));
    let kind_and_path = ("KafkaConsumerGroupOffsetList", subpath.as_str());
    Ok(list(&request.service, kind_and_path, data)?)
}

/// Sets offsets of a group that has no members. A group that does not exist is created with these
/// offsets.
pub(in crate::rest) async fn set_offsets(
    request: GroupPath,
    StrictBody(body): StrictBody<SetGroupOffsetsBody>,
) -> Result<Response, GroupHttpError> {
    let image = request.service.image();
    let mut offsets = Vec::new();
    for entry in body.data {
        let partition = TopicPartition {
            topic: entry.topic_name,
            partition: entry.partition_id,
        };
        partition_id(&image, &partition)?;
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
    let group = request.group;
    request
        .coordinator
        .call(move |shard| shard.set_offsets(&group, offsets))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Deletes the committed offset of one partition, or all offsets of the group.
pub(in crate::rest) async fn delete_offsets(
    request: GroupPath,
    query: QueryArgs,
) -> Result<Response, GroupHttpError> {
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
    let group = request.group;
    request
        .coordinator
        .call(move |shard| shard.delete_offsets(&group, partitions))
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
