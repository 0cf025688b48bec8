//! `…/offsets` and `…/positions`: the offsets that a consumer's group has committed, and the
//! positions at which the consumer reads.

use axum::http::HeaderMap;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trimaran_api::rest::{
    CommitBody, CommittedOffsets, ConsumerOffset, ConsumerPartitions, SeekBody,
};
use trimaran_api::{ApiError, time_text};
use trimaran_broker_ops::consumers::{ConsumerName, OffsetsToCommit, PositionToCommit, SeekTarget};
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::HttpResult;
use trimaran_broker_rest_common::params::{QueryArgs, partition_index, topic_name};
use trimaran_types::{Offset, TopicPartition};

use super::request::{
    ConsumerPath, OptionalBody, RawBody, json, listed_partitions, no_content, parse, token,
};
use crate::RestCompat;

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

/// The fields allowed in a seek that names no partition.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct EmptySeekBody {
    #[serde(alias = "offset", alias = "partitions")]
    offsets: Option<IgnoredAny>,
    #[serde(alias = "timestamp")]
    timestamps: Option<IgnoredAny>,
}

/// Commits the offsets in the body or, if there are none, all records that were delivered.
pub(crate) async fn commit(
    Caller { ops, context, .. }: Caller,
    ConsumerPath(name): ConsumerPath,
    query: QueryArgs,
    headers: HeaderMap,
    RawBody(body): RawBody,
) -> HttpResult {
    let behaviour = RestCompat::from_headers(&headers)?.behaviour();
    let CommitBody {
        offsets,
        partitions,
    } = parse(&body).or_else(|error| reject_bare_offset(&body).and(Err(error)))?;
    let offsets =
        offsets.filter(|position| !(position.is_empty() && behaviour.empty_commit_means_all));
    let is_redpanda_form = offsets.is_none() && partitions.is_some();
    let to_commit = if offsets.is_none() && partitions.is_none() {
        // A misspelled field must not turn a commit of specific offsets into a commit of everything.
        parse::<CommitAllBody>(&body)?;
        let offset = query.text_among(&[
            "offset",
            "offsets",
            "next_offset",
            "position",
            "positions",
            "last_event_id",
        ]);
        if offset.or(query.topic()).or(query.partition()).is_some()
            || headers.contains_key("last-event-id")
        {
            let message = "a commit names its offsets in the body, as in {\"offsets\": [{\"topic\": \"t\", \"partition\": 0, \"offset\": 7}]}";
            return Err(ApiError::new(422, message).into());
        }
        OffsetsToCommit::Delivered
    } else {
        // Confluent's `offsets` name the last processed record, Redpanda's `partitions` the next one.
        let mut to_commit = to_commit_positions(partitions.unwrap_or_default(), 0)?;
        to_commit.extend(to_commit_positions(
            offsets.unwrap_or_default(),
            behaviour.commit_offset_delta,
        )?);
        OffsetsToCommit::Positions(to_commit)
    };
    ops.consumers
        .commit_consumer(&context, name, to_commit, token(&query, &headers)?)
        .await?;
    if is_redpanda_form || behaviour.commit_returns_no_content {
        return Ok(no_content());
    }
    // The response is the list of failed commits, which is always empty.
    Ok(json::<[(); 0]>(&[])?)
}

/// Names the unknown field of a body that is one offset instead of a list, which explains more than its type.
fn reject_bare_offset(body: &[u8]) -> Result<(), ApiError> {
    let fields: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    if fields
        .get("offset")
        .is_some_and(|offset| !offset.is_array())
    {
        parse::<CommitAllBody>(body)?;
    }
    Ok(())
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
pub(crate) async fn committed(
    Caller { ops, context, .. }: Caller,
    ConsumerPath(name): ConsumerPath,
    query: QueryArgs,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> HttpResult {
    let mut requested = listed_partitions(body);
    if let (Some(topic), Some(partition)) = (query.topic(), query.partition()) {
        requested.push(TopicPartition {
            topic: topic_name(topic)?,
            partition: partition_index(partition)?,
        });
    }
    let requested = (!requested.is_empty()).then_some(requested);
    let committed_positions = ops
        .consumers
        .fetch_consumer_offsets(&context, name, requested)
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

/// Seeks to the offsets and timestamps in the body.
pub(crate) async fn seek(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    RawBody(bytes): RawBody,
) -> HttpResult {
    let body: SeekBody = parse(&bytes)?;
    if body == SeekBody::default() {
        // A misspelled field must not turn a seek into a success without an effect.
        let EmptySeekBody {
            offsets,
            timestamps,
        } = parse(&bytes)?;
        if offsets.is_none() && timestamps.is_none() {
            let message = "the body specifies no position: send 'offsets' or 'timestamps'";
            return Err(ApiError::new(422, message).into());
        }
    }
    let mut targets = Vec::new();
    for entry in body.offsets {
        if entry.offset.0 < 0 {
            let message = format!("invalid offset {}", entry.offset);
            return Err(ApiError::new(40002, message).into());
        }
        let (topic, partition) = (entry.topic, entry.partition);
        let target = SeekTarget::Offset(entry.offset);
        targets.push((TopicPartition { topic, partition }, target));
    }
    for entry in body.timestamps {
        let timestamp = time_text::parse(&entry.timestamp).map_err(|error| {
            let truncated: String = entry.timestamp.chars().take(64).collect();
            ApiError::new(40002, format!("invalid timestamp '{truncated}': {error}"))
        })?;
        let (topic, partition) = (entry.topic, entry.partition);
        let target = SeekTarget::Timestamp(timestamp);
        targets.push((TopicPartition { topic, partition }, target));
    }
    let Caller { ops, context, .. } = &caller;
    ops.consumers.seek_consumer(context, name, targets).await?;
    Ok(no_content())
}

/// Seeks to the log start offsets.
pub(crate) async fn seek_to_beginning(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> HttpResult {
    seek_all(&caller, name, body, SeekTarget::Beginning).await
}

/// Seeks to the end offsets.
pub(crate) async fn seek_to_end(
    caller: Caller,
    ConsumerPath(name): ConsumerPath,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> HttpResult {
    seek_all(&caller, name, body, SeekTarget::End).await
}

async fn seek_all(
    Caller { ops, context, .. }: &Caller,
    name: ConsumerName,
    body: ConsumerPartitions,
    target: SeekTarget,
) -> HttpResult {
    if body.partitions.is_empty() {
        let message = "the body specifies no partitions: send 'partitions', as `GET …/assignments` returns them";
        return Err(ApiError::new(422, message).into());
    }
    let targets = listed_partitions(body).into_iter().map(|it| (it, target));
    ops.consumers
        .seek_consumer(context, name, targets.collect())
        .await?;
    Ok(no_content())
}
