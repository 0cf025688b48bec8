//! `…/offsets`: commits and returns the offsets of a consumer's group.

use axum::http::HeaderMap;
use axum::response::Response;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trimaran_api::ApiError;
use trimaran_api::rest::{CommitBody, CommittedOffsets, ConsumerOffset, ConsumerPartitions};
use trimaran_types::{Offset, TopicPartition};

use super::assignments::to_topic_partition;
use super::request::{ConsumerPath, OptionalBody, RawBody, json, no_content, parse};
use crate::coordinators::groups::PositionToCommit;
use crate::rest::RestCompat;
use crate::rest::group_forwarding::GroupHttpError;
use crate::rest::path_params::{partition_index, topic_name};
use crate::rest::query::QueryArgs;

/// The offset that is reported for a partition without a committed offset.
const NOTHING_COMMITTED: Offset = Offset(-1);

/// The fields allowed in a request that commits all delivered records.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct CommitAllBody {
    #[serde(rename = "offsets")]
    _offsets: IgnoredAny,
    #[serde(rename = "partitions")]
    _partitions: IgnoredAny,
}

/// Commits the offsets in the body or, if there are none, all records that were delivered.
pub(in crate::rest) async fn commit(
    ConsumerPath { coordinator, name }: ConsumerPath,
    headers: HeaderMap,
    RawBody(body): RawBody,
) -> Result<Response, GroupHttpError> {
    let behaviour = RestCompat::from_headers(&headers)?.behaviour();
    let CommitBody {
        offsets,
        partitions,
    } = parse(&body)?;
    let offsets =
        offsets.filter(|position| !(position.is_empty() && behaviour.empty_commit_means_all));
    let is_redpanda_form = offsets.is_none() && partitions.is_some();
    if offsets.is_none() && partitions.is_none() {
        // A misspelled field must not turn a commit of specific offsets into a commit of everything.
        parse::<CommitAllBody>(&body)?;
        coordinator
            .call(move |shard| shard.commit_delivered(&name))
            .await?;
    } else {
        // Confluent's `offsets` name the last processed record, Redpanda's `partitions` the next one.
        let mut to_commit = to_commit_positions(partitions.unwrap_or_default(), 0)?;
        to_commit.extend(to_commit_positions(
            offsets.unwrap_or_default(),
            behaviour.commit_offset_delta,
        )?);
        coordinator
            .call(move |shard| shard.commit_positions(&name, &to_commit))
            .await?;
    }
    if is_redpanda_form || behaviour.commit_returns_no_content {
        return Ok(no_content());
    }
    // The response is the list of failed commits, which is always empty.
    Ok(json::<[(); 0]>(&[])?)
}

fn to_commit_positions(
    offsets: Vec<ConsumerOffset>,
    offset_delta: i64,
) -> Result<Vec<PositionToCommit>, ApiError> {
    let position = |entry: ConsumerOffset| {
        // Allow -1, the record before the first, so that clients that commit the last processed
        // offset can rewind to 0.
        let next = entry.offset.plus(offset_delta);
        if next.0 < 0 {
            let message = format!("invalid offset {}", entry.offset);
            return Err(ApiError::new(40002, message));
        }
        Ok(PositionToCommit {
            partition: TopicPartition {
                topic: entry.topic,
                partition: entry.partition,
            },
            next_offset: next,
            metadata: entry.metadata,
        })
    };
    offsets.into_iter().map(position).collect()
}

/// Returns the committed offsets of the partitions in the body or the query, or all of them if none
/// is named.
pub(in crate::rest) async fn committed(
    ConsumerPath { coordinator, name }: ConsumerPath,
    query: QueryArgs,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> Result<Response, GroupHttpError> {
    let mut requested: Vec<TopicPartition> = body
        .partitions
        .into_iter()
        .map(to_topic_partition)
        .collect();
    if let (Some(topic), Some(partition)) = (query.text("topic"), query.text("partition")) {
        requested.push(TopicPartition {
            topic: topic_name(topic)?,
            partition: partition_index(partition)?,
        });
    }
    let requested = (!requested.is_empty()).then_some(requested);
    let committed_positions = coordinator
        .call(move |shard| shard.committed_positions(&name, requested))
        .await?;
    let offsets = committed_positions
        .into_iter()
        .map(|position| ConsumerOffset {
            topic: position.partition.topic,
            partition: position.partition.partition,
            offset: position.next_offset.unwrap_or(NOTHING_COMMITTED),
            metadata: position.metadata,
        });
    Ok(json(&CommittedOffsets {
        offsets: offsets.collect(),
    })?)
}
