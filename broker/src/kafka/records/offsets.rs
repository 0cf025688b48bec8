//! `ListOffsets` and `OffsetForLeaderEpoch`: the start and end of a log, the offset at a timestamp,
//! and the end of a leader epoch (KIP-320).

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::replica::TimestampQuery;
use trimaran_kafka_wire::records::list_offsets::{self, ListOffsetsRequest, ListOffsetsResponse};
use trimaran_kafka_wire::records::offset_for_leader_epoch::{
    self, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use trimaran_types::{KafkaError, LeaderEpoch, Timestamp};

use super::fields::{CONSUMER_ID, decode_isolation, recoverable, topic_fields};
use crate::kafka::{Context, Request};
use crate::ops::records::{ListedOffset, OffsetReader, OffsetSpec, ReplicaAddress, TopicRef};
use crate::ops::{Ops, RequestContext};

/// The replica id of tools that compare replicas.
const DEBUGGING_ID: i32 = -2;
/// The value of a leader epoch field that carries no epoch.
const NO_EPOCH: i32 = -1;
/// The first ListOffsets version whose clients know `OFFSET_NOT_AVAILABLE` (KIP-207).
const OFFSET_NOT_AVAILABLE_FROM: i16 = 5;

/// The lookup in one partition.
struct PartitionQuery {
    current_epoch: i32,
    /// An error if the timestamp is not supported or the request repeats the partition.
    spec: Result<OffsetSpec, KafkaError>,
}

pub(super) async fn list_offsets(
    context: &Context,
    request: Request<ListOffsetsRequest>,
) -> ListOffsetsResponse {
    let (version, body, caller) = (request.version, request.body, &request.context);
    let reader = decode_isolation(body.isolation_level).map(|isolation| match body.replica_id {
        CONSUMER_ID => OffsetReader::Consumer(isolation),
        DEBUGGING_ID => OffsetReader::Debugger,
        _ => OffsetReader::Replica,
    });
    let topics = decode_queries(version, body.topics);
    let mut pending = Vec::new();
    for (topic, partitions) in &topics {
        for (index, query) in partitions {
            let address = replica_address(topic, *index, query.current_epoch);
            pending.push(async move {
                let reader = reader.ok_or(KafkaError::UnknownServerError)?;
                let listed = context
                    .ops
                    .list_offset(caller, address, query.spec?, reader);
                listed.await.map_err(|error| recoverable(error.code))
            });
        }
    }
    let mut results = join_all(pending).await.into_iter();
    let topics = topics.into_iter().map(|(topic, partitions)| {
        let results = partitions.into_keys().zip(results.by_ref());
        list_offsets::ResponseTopic {
            name: topic_fields(topic).0,
            partitions: results
                .map(|(index, result)| encode_offset(version, index, result))
                .collect(),
        }
    });
    ListOffsetsResponse {
        throttle_time_ms: 0,
        topics: topics.collect(),
    }
}

/// Returns one query for each distinct partition, and drops topics without partitions.
fn decode_queries(
    version: i16,
    requested: Vec<list_offsets::RequestTopic>,
) -> BTreeMap<TopicRef, BTreeMap<i32, PartitionQuery>> {
    let mut topics: BTreeMap<TopicRef, BTreeMap<i32, PartitionQuery>> = BTreeMap::new();
    for topic in requested.into_iter().filter(|it| !it.partitions.is_empty()) {
        let queries = topics.entry(TopicRef::Name(topic.name)).or_default();
        for partition in topic.partitions {
            queries
                .entry(partition.partition_index)
                .and_modify(|first| first.spec = Err(KafkaError::InvalidRequest))
                .or_insert(PartitionQuery {
                    current_epoch: partition.current_leader_epoch,
                    spec: decode_spec(partition.timestamp, version),
                });
        }
    }
    topics
}

/// Decodes the timestamp field. Each negative value is valid from the version that introduced it.
const fn decode_spec(timestamp: i64, version: i16) -> Result<OffsetSpec, KafkaError> {
    match (timestamp, version) {
        (0.., _) => Ok(OffsetSpec::Search(TimestampQuery::AtLeast(Timestamp(
            timestamp,
        )))),
        (-1, _) => Ok(OffsetSpec::Latest),
        // Without tiered storage, the earliest local offset (-4) is the earliest offset.
        (-2, _) | (-4, 8..) => Ok(OffsetSpec::Earliest),
        (-3, 7..) => Ok(OffsetSpec::Search(TimestampQuery::Max)),
        // The latest tiered offset (KIP-1005), and the earliest that awaits its upload (KIP-1023).
        (-5, 9..) | (-6, 11..) => Ok(OffsetSpec::Tiered),
        _ => Err(KafkaError::UnsupportedVersion),
    }
}

fn encode_offset(
    version: i16,
    partition_index: i32,
    result: Result<Option<ListedOffset>, KafkaError>,
) -> list_offsets::ResponsePartition {
    let result = result.map_err(|error| match error {
        // Older clients retry on `LEADER_NOT_AVAILABLE`.
        KafkaError::OffsetNotAvailable if version < OFFSET_NOT_AVAILABLE_FROM => {
            KafkaError::LeaderNotAvailable
        }
        error => error,
    });
    let listed = result.ok().flatten();
    list_offsets::ResponsePartition {
        partition_index,
        error_code: (&result).into(),
        timestamp: listed.and_then(|it| it.timestamp).map_or(-1, |it| it.0),
        offset: listed.map_or(-1, |it| it.offset.0),
        leader_epoch: listed
            .and_then(|it| it.leader_epoch)
            .map_or(NO_EPOCH, |it| it.0),
    }
}

/// Only the leader responds, whatever the replica id is. Kafka makes no exception for the debugging
/// id here.
pub(super) async fn offset_for_leader_epoch(
    context: &Context,
    request: Request<OffsetForLeaderEpochRequest>,
) -> OffsetForLeaderEpochResponse {
    let topics: Vec<_> = (request.body.topics.into_iter())
        .map(|topic| (TopicRef::Name(topic.topic), topic.partitions))
        .collect();
    let mut pending = Vec::new();
    for (topic, partitions) in &topics {
        for partition in partitions {
            pending.push(epoch_end(&context.ops, &request.context, topic, partition));
        }
    }
    let mut results = join_all(pending).await.into_iter();
    let topics =
        topics.into_iter().map(
            |(topic, partitions)| offset_for_leader_epoch::ResponseTopic {
                topic: topic_fields(topic).0,
                partitions: results.by_ref().take(partitions.len()).collect(),
            },
        );
    OffsetForLeaderEpochResponse {
        throttle_time_ms: 0,
        topics: topics.collect(),
    }
}

async fn epoch_end(
    ops: &Ops,
    caller: &RequestContext,
    topic: &TopicRef,
    query: &offset_for_leader_epoch::RequestPartition,
) -> offset_for_leader_epoch::ResponsePartition {
    let address = replica_address(topic, query.partition, query.current_leader_epoch);
    let result = ops.leader_epoch_end(caller, address, LeaderEpoch(query.leader_epoch));
    let result = result.await.map_err(|error| recoverable(error.code));
    let end = result
        .ok()
        .flatten()
        .filter(|_| query.leader_epoch != NO_EPOCH);
    offset_for_leader_epoch::ResponsePartition {
        error_code: (&result).into(),
        partition: query.partition,
        leader_epoch: end.map_or(NO_EPOCH, |(epoch, _)| epoch.0),
        end_offset: end.map_or(-1, |(_, offset)| offset.0),
    }
}

fn replica_address(topic: &TopicRef, partition: i32, current_epoch: i32) -> ReplicaAddress<'_> {
    ReplicaAddress {
        topic,
        partition,
        current_epoch: (current_epoch != NO_EPOCH).then_some(LeaderEpoch(current_epoch)),
    }
}
