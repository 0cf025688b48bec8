//! `…/offsets`: how far the group has come.

use axum::http::HeaderMap;
use axum::response::Response;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trimaran_api::ApiError;
use trimaran_api::rest::{CommitBody, CommittedOffsets, ConsumerOffset, ConsumerPartitions};
use trimaran_types::{Offset, TopicPartition};

use super::assignments::named;
use super::request::{ConsumerPath, OptionalBody, RawBody, done, json, parse};
use crate::groups::PositionToCommit;
use crate::http::RestCompat;
use crate::http::coordinated::GroupRefusal;
use crate::http::path_names::{partition_index, topic_name};
use crate::http::query::QueryArgs;

/// What is told of a partition without a committed offset.
const NOTHING_COMMITTED: Offset = Offset(-1);

/// The fields that a commit of everything may have.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct CommitAllBody {
    #[serde(rename = "offsets")]
    _offsets: IgnoredAny,
    #[serde(rename = "partitions")]
    _partitions: IgnoredAny,
}

/// Commits the offsets in the body or, if there are none, all records that were delivered.
pub(in crate::http) async fn commit(
    ConsumerPath { coordinator, name }: ConsumerPath,
    headers: HeaderMap,
    RawBody(body): RawBody,
) -> Result<Response, GroupRefusal> {
    let expected = RestCompat::of(&headers)?.expected();
    let CommitBody {
        offsets,
        partitions,
    } = parse(&body)?;
    let offsets = offsets.filter(|it| !(it.is_empty() && expected.empty_commit_means_all));
    let is_redpanda_form = offsets.is_none() && partitions.is_some();
    if offsets.is_none() && partitions.is_none() {
        // A misspelled field must not turn a commit of specific offsets into a commit of everything.
        parse::<CommitAllBody>(&body)?;
        coordinator
            .call(move |shard| shard.commit_read(&name))
            .await?;
    } else {
        // Confluent's `offsets` name the last processed record, Redpanda's `partitions` the next one.
        let mut to_commit = positions(partitions.unwrap_or_default(), 0)?;
        to_commit.extend(positions(
            offsets.unwrap_or_default(),
            expected.commit_step,
        )?);
        coordinator
            .call(move |shard| shard.commit_positions(&name, &to_commit))
            .await?;
    }
    if is_redpanda_form || expected.commit_is_silent {
        return Ok(done());
    }
    // The list of what failed.
    Ok(json::<[(); 0]>(&[])?)
}

fn positions(offsets: Vec<ConsumerOffset>, step: i64) -> Result<Vec<PositionToCommit>, ApiError> {
    let position = |sent: ConsumerOffset| {
        // -1 is the record before the first one: so clients that name the last one dealt with go back to 0.
        let next = sent.offset.plus(step);
        if next.0 < 0 {
            let message = format!("there is no offset {}", sent.offset);
            return Err(ApiError::new(40002, message));
        }
        Ok(PositionToCommit {
            partition: TopicPartition {
                topic: sent.topic,
                partition: sent.partition,
            },
            next,
            metadata: sent.metadata,
        })
    };
    offsets.into_iter().map(position).collect()
}

/// What is committed of the partitions in the body or in the query; of all where none is named.
pub(in crate::http) async fn committed(
    ConsumerPath { coordinator, name }: ConsumerPath,
    query: QueryArgs,
    OptionalBody(body): OptionalBody<ConsumerPartitions>,
) -> Result<Response, GroupRefusal> {
    let mut wanted: Vec<TopicPartition> = body.partitions.into_iter().map(named).collect();
    if let (Some(topic), Some(partition)) = (query.text("topic"), query.text("partition")) {
        wanted.push(TopicPartition {
            topic: topic_name(topic)?,
            partition: partition_index(partition)?,
        });
    }
    let wanted = (!wanted.is_empty()).then_some(wanted);
    let known = coordinator
        .call(move |shard| shard.committed_positions(&name, wanted))
        .await?;
    let offsets = known.into_iter().map(|it| ConsumerOffset {
        topic: it.partition.topic,
        partition: it.partition.partition,
        offset: it.next.unwrap_or(NOTHING_COMMITTED),
        metadata: it.metadata,
    });
    Ok(json(&CommittedOffsets {
        offsets: offsets.collect(),
    })?)
}
