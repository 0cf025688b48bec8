//! `…/assignments`: manual partition assignment, which is independent of the group's other members.

use axum::response::Response;
use trimaran_api::ApiError;
use trimaran_api::rest::{ConsumerPartitions, TopicPartitionV2};
use trimaran_types::TopicPartition;

use super::request::{ConsumerPath, OptionalBody, json, no_content, partition_id};
use super::start_offsets;
use crate::rest::app::ClientService;
use crate::rest::group_forwarding::GroupHttpError;

/// Assigns partitions to a consumer manually.
pub(in crate::rest) async fn assign(
    ClientService(service): ClientService,
    ConsumerPath { coordinator, name }: ConsumerPath,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> Result<Response, GroupHttpError> {
    let image = service.image();
    let ids: Result<_, ApiError> = body
        .partitions
        .into_iter()
        .map(|entry| partition_id(&image, &to_topic_partition(entry)))
        .collect();
    let ids = ids?;
    let consumer_name = name.clone();
    coordinator
        .call(move |shard| shard.assign(&consumer_name, ids))
        .await?;
    start_offsets::initialise_positions(&service, &coordinator, &name).await?;
    Ok(no_content())
}

/// Returns the consumer's current partitions, whether assigned manually or by its group.
pub(in crate::rest) async fn assignments(
    ConsumerPath { coordinator, name }: ConsumerPath,
) -> Result<Response, GroupHttpError> {
    let partitions = coordinator
        .call(move |shard| shard.assignment(&name))
        .await?;
    let entries = partitions.into_iter().map(|entry| TopicPartitionV2 {
        topic: entry.topic,
        partition: entry.partition,
    });
    Ok(json(&ConsumerPartitions {
        partitions: entries.collect(),
    })?)
}

pub(super) fn to_topic_partition(partition: TopicPartitionV2) -> TopicPartition {
    TopicPartition {
        topic: partition.topic,
        partition: partition.partition,
    }
}
