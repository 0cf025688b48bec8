//! `…/positions`: moves a consumer's read position, without committing anything.

use axum::response::Response;
use trimaran_api::replica::{Isolation, TimestampQuery};
use trimaran_api::rest::{ConsumerPartitions, ConsumerTime, SeekBody};
use trimaran_api::{ApiError, time_text};
use trimaran_types::{Offset, TopicPartition};

use super::assignments::to_topic_partition;
use super::request::{ConsumerPath, OptionalBody, no_content, partition_id};
use super::start_offsets;
use crate::coordinators::groups::OffsetReset;
use crate::rest::Caller;
use crate::rest::app::ClientService;
use crate::rest::group_forwarding::GroupHttpError;

/// Seeks to the offsets and timestamps in the body.
pub(in crate::rest) async fn seek(
    ClientService(service): ClientService,
    consumer: ConsumerPath,
    OptionalBody(body): OptionalBody<SeekBody>,
) -> Result<Response, GroupHttpError> {
    let mut positions = Vec::new();
    for entry in body.offsets {
        if entry.offset.0 < 0 {
            let message = format!("invalid offset {}", entry.offset);
            return Err(ApiError::new(40002, message).into());
        }
        let partition = TopicPartition {
            topic: entry.topic,
            partition: entry.partition,
        };
        positions.push((partition, entry.offset));
    }
    if !body.timestamps.is_empty() {
        let isolation = isolation_level(&consumer).await?;
        for entry in body.timestamps {
            positions.push(position_for_timestamp(&service, isolation, entry).await?);
        }
    }
    apply_positions(consumer, positions).await
}

/// Returns the consumer's isolation level.
async fn isolation_level(consumer: &ConsumerPath) -> Result<Isolation, GroupHttpError> {
    let name = consumer.name.clone();
    let settings = consumer
        .coordinator
        .call(move |shard| shard.settings(&name));
    Ok(settings.await?.isolation)
}

async fn position_for_timestamp(
    service: &Caller,
    isolation: Isolation,
    entry: ConsumerTime,
) -> Result<(TopicPartition, Offset), ApiError> {
    let timestamp = time_text::parse(&entry.timestamp).map_err(|error| {
        let truncated: String = entry.timestamp.chars().take(64).collect();
        ApiError::new(40002, format!("invalid timestamp '{truncated}': {error}"))
    })?;
    let partition = TopicPartition {
        topic: entry.topic,
        partition: entry.partition,
    };
    let id = partition_id(&service.image(), &partition)?;
    let query = Some(TimestampQuery::AtLeast(timestamp));
    let leader_offsets = service.router().offsets(id, query).await?;
    // If no record is that late, seek to the end, as in Kafka.
    let end = leader_offsets.end_for(isolation);
    let offset = leader_offsets
        .found
        .map_or(end, |matched| matched.offset.min(end));
    Ok((partition, offset))
}

/// Seeks to the log start offsets.
pub(in crate::rest) async fn seek_to_beginning(
    ClientService(service): ClientService,
    consumer: ConsumerPath,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> Result<Response, GroupHttpError> {
    seek_to(&service, consumer, body, OffsetReset::Earliest).await
}

/// Seeks to the end offsets.
pub(in crate::rest) async fn seek_to_end(
    ClientService(service): ClientService,
    consumer: ConsumerPath,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> Result<Response, GroupHttpError> {
    seek_to(&service, consumer, body, OffsetReset::Latest).await
}

async fn seek_to(
    service: &Caller,
    consumer: ConsumerPath,
    body: ConsumerPartitions,
    reset: OffsetReset,
) -> Result<Response, GroupHttpError> {
    let image = service.image();
    let partitions: Vec<TopicPartition> = body
        .partitions
        .into_iter()
        .map(to_topic_partition)
        .collect();
    let ids: Result<Vec<_>, ApiError> = partitions
        .iter()
        .map(|partition| partition_id(&image, partition))
        .collect();
    let mut positions = Vec::new();
    let isolation = isolation_level(&consumer).await?;
    for (id, offset) in start_offsets::query_reset_offsets(service, reset, isolation, ids?).await {
        let topic = image
            .topics
            .get(id.topic_id)
            .map(|topic| topic.name.clone());
        if let Some(topic) = topic {
            let partition = TopicPartition {
                topic,
                partition: id.partition,
            };
            positions.push((partition, offset?));
        }
    }
    apply_positions(consumer, positions).await
}

async fn apply_positions(
    ConsumerPath { coordinator, name }: ConsumerPath,
    positions: Vec<(TopicPartition, Offset)>,
) -> Result<Response, GroupHttpError> {
    coordinator
        .call(move |shard| shard.seek(&name, &positions))
        .await?;
    Ok(no_content())
}
