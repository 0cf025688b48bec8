//! `ListOffsets` and `OffsetForLeaderEpoch`: the start and end of a log, the offset at a timestamp,
//! and the end of a leader epoch (KIP-320).

use std::collections::BTreeMap;

use trimaran_api::replica::TimestampQuery;
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::records::{
    AuthorizedTopic, ListedOffset, OffsetReader, OffsetSpec, ReplicaAddress,
};
use trimaran_broker_ops::{OpResult, Ops, RequestContext};
use trimaran_kafka_wire::records::list_offsets::{self, ListOffsetsRequest, ListOffsetsResponse};
use trimaran_kafka_wire::records::offset_for_leader_epoch::{
    self, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use trimaran_types::{KafkaError, LeaderEpoch, Timestamp};

use super::fields::{CONSUMER_ID, decode_isolation, recoverable};
use crate::{Context, Request};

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
    let authorized: Vec<_> = (topics.keys())
        .map(|name| context.ops.records.authorize_offset_queries(caller, name))
        .collect();
    let pending = authorized
        .iter()
        .zip(topics.values())
        .flat_map(|(topic, partitions)| {
            partitions.iter().map(move |(index, query)| async move {
                let address = replica_address(topic, *index, query.current_epoch)?;
                let reader = reader.ok_or(KafkaError::UnknownServerError)?;
                let listed = context
                    .ops
                    .records
                    .list_offset(caller, address, query.spec?, reader);
                listed.await.map_err(|error| recoverable(error.code))
            })
        });
    let mut results = join_bounded(pending).await.into_iter();
    let topics = topics.into_iter().map(|(name, partitions)| {
        let results = partitions.into_keys().zip(results.by_ref());
        list_offsets::ResponseTopic {
            name,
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
) -> BTreeMap<String, BTreeMap<i32, PartitionQuery>> {
    let mut topics: BTreeMap<String, BTreeMap<i32, PartitionQuery>> = BTreeMap::new();
    for topic in requested.into_iter().filter(|it| !it.partitions.is_empty()) {
        let queries = topics.entry(topic.name).or_default();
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
        (-2, _) => Ok(OffsetSpec::Earliest),
        (-3, 7..) => Ok(OffsetSpec::Search(TimestampQuery::Max)),
        // KIP-405, KIP-1005 and KIP-1023.
        (-4, 8..) => Ok(OffsetSpec::EarliestLocal),
        (-5, 9..) => Ok(OffsetSpec::LatestTiered),
        (-6, 11..) => Ok(OffsetSpec::EarliestPendingUpload),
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
    let (ops, caller, topics) = (&*context.ops, &request.context, request.body.topics);
    let authorized: Vec<_> = (topics.iter())
        .map(|topic| ops.records.authorize_epoch_queries(caller, &topic.topic))
        .collect();
    let pending = authorized
        .iter()
        .zip(&topics)
        .flat_map(|(topic, requested)| {
            requested
                .partitions
                .iter()
                .map(move |it| epoch_end(ops, caller, topic, it))
        });
    let mut results = join_bounded(pending).await.into_iter();
    let topics = (topics.into_iter()).map(|topic| offset_for_leader_epoch::ResponseTopic {
        partitions: results.by_ref().take(topic.partitions.len()).collect(),
        topic: topic.topic,
    });
    OffsetForLeaderEpochResponse {
        throttle_time_ms: 0,
        topics: topics.collect(),
    }
}

async fn epoch_end(
    ops: &Ops,
    caller: &RequestContext,
    topic: &OpResult<AuthorizedTopic>,
    query: &offset_for_leader_epoch::RequestPartition,
) -> offset_for_leader_epoch::ResponsePartition {
    let result = match replica_address(topic, query.partition, query.current_leader_epoch) {
        Ok(address) => {
            let end =
                ops.records
                    .leader_epoch_end(caller, address, LeaderEpoch(query.leader_epoch));
            end.await.map_err(|error| recoverable(error.code))
        }
        Err(denial) => Err(denial),
    };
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

/// Addresses a partition of the topic, or returns the topic's denial.
fn replica_address(
    topic: &OpResult<AuthorizedTopic>,
    partition: i32,
    current_epoch: i32,
) -> Result<ReplicaAddress<'_>, KafkaError> {
    Ok(ReplicaAddress {
        topic: topic.as_ref().map_err(|denial| denial.code)?,
        partition,
        current_epoch: (current_epoch != NO_EPOCH).then_some(LeaderEpoch(current_epoch)),
    })
}
