//! `ListOffsets` (2): the start and end offsets of a log, and the offset at a timestamp.
//!
//! Consumers see only committed offsets, at the leader. Any other replica id sees the whole log, and the debugging id
//! is also served by followers.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_api::replica::{Isolation, OffsetAndTimestamp, TimestampQuery};
use trimaran_data_plane::partition::PartitionError;
use trimaran_types::{KafkaError, LeaderEpoch, Offset, Timestamp, TopicIdPartition};

use super::await_leader;
use super::fetch::{CONSUMER_ID, decode_isolation};
use super::leader_epoch::{NO_EPOCH, replica_in_epoch};
use crate::kafka::topic_ref::TopicRef;
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code, to_kafka_error,
};

/// The replica id of tools that compare replicas.
const DEBUGGING_ID: i32 = -2;

/// How long a request waits for a replica that is about to lead; longer than it takes to create its log.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// What the timestamp field of a request selects.
#[derive(Debug, Clone, Copy)]
enum OffsetSpec {
    Earliest,
    Latest,
    LatestTiered,
    Search(TimestampQuery),
}

impl OffsetSpec {
    /// Each negative value is valid from the version that introduced it.
    const fn parse(timestamp: i64, version: i16) -> Result<Self, KafkaError> {
        match (timestamp, version) {
            (0.., _) => Ok(Self::Search(TimestampQuery::AtLeast(Timestamp(timestamp)))),
            (-1, _) => Ok(Self::Latest),
            // Without tiered storage, the earliest local offset (-4) is the earliest offset.
            (-2, _) | (-4, 8..) => Ok(Self::Earliest),
            (-3, 7..) => Ok(Self::Search(TimestampQuery::Max)),
            (-5, 9..) => Ok(Self::LatestTiered),
            _ => Err(KafkaError::UnsupportedVersion),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct PartitionQuery {
    current_epoch: i32,
    /// An error if the timestamp is not supported or the request repeats the partition.
    spec: Result<OffsetSpec, KafkaError>,
}

struct ListOffsetsRequest {
    replica_id: i32,
    /// `None` if the level is unknown.
    isolation: Option<Isolation>,
    topics: BTreeMap<TopicRef, BTreeMap<i32, PartitionQuery>>,
}

fn read(body: &mut Reader, version: i16) -> Result<ListOffsetsRequest, DecodeError> {
    let replica_id = body.i32()?;
    let isolation = decode_isolation(if version >= 2 { body.i8()? } else { 0 });
    let mut topics: BTreeMap<TopicRef, BTreeMap<i32, PartitionQuery>> = BTreeMap::new();
    body.structs(|body| {
        let partitions = topics.entry(TopicRef::read(body, false)?).or_default();
        body.structs(|body| {
            let entry = partitions.entry(body.i32()?);
            let query = PartitionQuery {
                current_epoch: if version >= 4 { body.i32()? } else { NO_EPOCH },
                spec: OffsetSpec::parse(body.i64()?, version),
            };
            let entry = entry.and_modify(|first| first.spec = Err(KafkaError::InvalidRequest));
            entry.or_insert(query);
            Ok(())
        })
    })?;
    topics.retain(|_, partitions| !partitions.is_empty());
    if version >= 10 {
        let _timeout_ms = body.i32()?;
    }
    Ok(ListOffsetsRequest {
        replica_id,
        isolation,
        topics,
    })
}

/// The result for one partition.
#[derive(Debug, Clone, Copy)]
struct ListedOffset {
    offset: Offset,
    /// Only a search returns a timestamp.
    timestamp: Option<Timestamp>,
    /// The epoch of the record at the offset; at the end of the log, the current epoch.
    leader_epoch: Option<LeaderEpoch>,
}

/// `None` if no record matches.
type Listed = Result<Option<ListedOffset>, KafkaError>;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let request = request.read(read)?;
    let mut pending = Vec::new();
    for (topic, partitions) in &request.topics {
        for (index, query) in partitions {
            pending.push(list(context, &request, topic, *index, *query));
        }
    }
    let mut results = join_all(pending).await.into_iter();
    if version >= 2 {
        reply.i32(0);
    }
    reply.structs(&request.topics, |reply, (topic, partitions)| {
        topic.write(reply);
        reply.structs(partitions.keys(), |reply, index| {
            let result = results
                .next()
                .unwrap_or(Err(KafkaError::UnknownServerError));
            write(reply, version, *index, result);
        });
    });
    reply.tags();
    Ok(())
}

fn write(reply: &mut Writer, version: i16, index: i32, result: Listed) {
    let result = result.map_err(|error| match error {
        // Older clients do not know `OFFSET_NOT_AVAILABLE`, but retry on `LEADER_NOT_AVAILABLE` (KIP-207).
        KafkaError::OffsetNotAvailable if version < 5 => KafkaError::LeaderNotAvailable,
        error => error,
    });
    let listed = result.ok().flatten();
    reply.i32(index);
    reply.i16(error_code(&result));
    reply.i64(listed.and_then(|it| it.timestamp).map_or(-1, |it| it.0));
    reply.i64(listed.map_or(-1, |it| it.offset.0));
    if version >= 4 {
        reply.i32(
            listed
                .and_then(|it| it.leader_epoch)
                .map_or(NO_EPOCH, |it| it.0),
        );
    }
}

async fn list(
    context: &Context,
    request: &ListOffsetsRequest,
    topic: &TopicRef,
    index: i32,
    query: PartitionQuery,
) -> Listed {
    let isolation = request.isolation.ok_or(KafkaError::UnknownServerError)?;
    let spec = query.spec?;
    let id = topic.partition(&context.ops.image(), index)?;
    // Some clients do not retry when the leader of a new partition has not opened its log yet.
    await_leader::wait_for_leadership(context, id, Instant::now() + LEADER_TIMEOUT).await;
    let replica = replica_in_epoch(context, id, query.current_epoch)?;
    if !replica.is_leader && request.replica_id != DEBUGGING_ID {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    let isolation = (request.replica_id == CONSUMER_ID).then_some(isolation);
    let local = context.ops.router().local();
    let (offset, timestamp) = match spec {
        // The log start needs no proof of leadership, so it is available without controllers.
        OffsetSpec::Earliest => (replica.offsets.log_start, None),
        OffsetSpec::LatestTiered => return Ok(None),
        OffsetSpec::Latest => {
            let offset = match isolation {
                Some(isolation) => {
                    let offsets = local.offsets(id, None).await;
                    offsets
                        .map_err(|it| to_kafka_error(&it))?
                        .end_for(isolation)
                }
                None => replica.offsets.log_end,
            };
            return Ok(Some(ListedOffset {
                offset,
                timestamp: None,
                leader_epoch: Some(replica.offsets.leader_epoch),
            }));
        }
        OffsetSpec::Search(query) => {
            let found = search(context, id, query, isolation).await;
            match found.map_err(|it| to_kafka_error(&it))? {
                Some(found) => (found.offset, Some(found.timestamp)),
                None => return Ok(None),
            }
        }
    };
    let epochs = local.leader_epochs(id);
    let epochs = epochs.map_err(|it| to_kafka_error(&it))?;
    Ok(Some(ListedOffset {
        offset,
        timestamp,
        leader_epoch: epochs.epoch_at(offset),
    }))
}

/// Searches the records that are visible at `isolation`, or the whole local log if there is no level.
async fn search(
    context: &Context,
    id: TopicIdPartition,
    query: TimestampQuery,
    isolation: Option<Isolation>,
) -> Result<Option<OffsetAndTimestamp>, PartitionError> {
    let local = context.ops.router().local();
    let Some(isolation) = isolation else {
        return local.search_replica(id, query).await;
    };
    let offsets = local.offsets(id, Some(query)).await?;
    let end = offsets.end_for(isolation);
    Ok(offsets.found.filter(|found| found.offset < end))
}
