//! `Fetch`: long-polls many partitions and returns their record batches as stored in the log.

use std::collections::BTreeMap;

use trimaran_api::replica::Isolation;
use trimaran_broker_ops::records::FileRange;
use trimaran_broker_ops::records::fetch::{
    ConsumerFetchPosition, Fetch, Fetcher, PartitionFetch, SessionAction,
};
use trimaran_broker_ops::topics::TopicRef;
use trimaran_kafka_wire::Records;
use trimaran_kafka_wire::records::fetch::{
    AbortedTransaction, DivergingEpoch, FetchRequest, FetchResponse, RequestPartition,
    ResponsePartition, ResponseTopic,
};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset};

use super::fields::{
    CONSUMER_ID, LeaderHints, decode_isolation, duration, recoverable, topic_fields, topic_ref,
};
use crate::error::downgrade_storage_error;
use crate::fields::wire_broker_id;
use crate::{Context, Request, WithRecords};

/// The replica id with which Kafka copies a log between two directories of one broker.
const FUTURE_REPLICA_ID: i32 = -3;
/// The session id of a sessionless fetch.
const NO_SESSION: i32 = 0;

/// The first version whose clients know `KAFKA_STORAGE_ERROR`.
const STORAGE_ERROR_FROM: i16 = 6;
/// The first version in which consumers may read from followers (KIP-392).
const FOLLOWER_READS_FROM: i16 = 11;
/// The first version that identifies topics by id.
const TOPIC_IDS_FROM: i16 = 13;
/// The first version that has the replica id in `replica_state`.
const REPLICA_STATE_FROM: i16 = 15;
/// The first version in which a response redirects the client to the current leader (KIP-951).
const LEADER_HINT_FROM: i16 = 16;

pub(super) async fn handle(
    context: &Context,
    request: Request<FetchRequest>,
) -> WithRecords<FetchResponse> {
    let version = request.version;
    let isolation = decode_isolation(request.body.isolation_level);
    let mut fetch = decode(version, request.body, isolation.unwrap_or_default());
    fetch.accepts_file_ranges = !request.context.connection.is_tls();
    if isolation.is_none() {
        return invalid_isolation_response(fetch).into();
    }
    let is_follower = matches!(fetch.fetcher, Fetcher::Broker(_));
    let session = &context.fetch_session;
    let fetched = match context
        .ops
        .records
        .fetch(&request.context, session, fetch)
        .await
    {
        Ok(fetched) => fetched,
        Err(error) => return error_response(error).into(),
    };
    let mut hints = LeaderHints::new(&request.context);
    let mut file_ranges = Vec::new();
    let responses = fetched.topics.into_iter().map(|(topic, partitions)| {
        let encode = |partition| {
            encode_partition(
                version,
                fetched.isolation,
                partition,
                &mut hints,
                &mut file_ranges,
            )
        };
        response_topic(topic, partitions.into_iter().map(encode).collect())
    });
    let mut response = FetchResponse {
        session_id: fetched.session_id.unwrap_or(NO_SESSION),
        responses: responses.collect(),
        ..Default::default()
    };
    // Followers know the addresses of brokers from their own metadata.
    if !is_follower {
        response.node_endpoints = hints.into_endpoints();
    }
    let share = Some(fetched.share);
    WithRecords {
        response,
        file_ranges,
        share,
    }
}

fn decode(version: i16, body: FetchRequest, isolation: Isolation) -> Fetch {
    let uses_topic_ids = version >= TOPIC_IDS_FROM;
    let replica_id = match version >= REPLICA_STATE_FROM {
        true => body.replica_state.replica_id,
        false => body.replica_id,
    };
    let topics = body.topics.into_iter().map(|topic| {
        let positions = topic.partitions.iter().map(decode_position).collect();
        (
            topic_ref(topic.topic, topic.topic_id, uses_topic_ids),
            positions,
        )
    });
    let forgotten = body.forgotten_topics_data.into_iter().map(|topic| {
        (
            topic_ref(topic.topic, topic.topic_id, uses_topic_ids),
            topic.partitions,
        )
    });
    Fetch {
        fetcher: match replica_id {
            0.. => Fetcher::Broker(BrokerId(replica_id.unsigned_abs())),
            CONSUMER_ID => Fetcher::Consumer,
            FUTURE_REPLICA_ID => Fetcher::FutureReplica,
            _ => Fetcher::Tool,
        },
        accepts_followers: version >= FOLLOWER_READS_FROM,
        client_rack: Some(body.rack_id).filter(|rack| !rack.is_empty()),
        wait: duration(body.max_wait_ms),
        bytes_min: byte_count(body.min_bytes),
        bytes_max: byte_count(body.max_bytes),
        isolation,
        session: match (body.session_id, body.session_epoch) {
            (closes, -1) => SessionAction::Sessionless { closes },
            (_, 0) => SessionAction::Create,
            (id, epoch) => SessionAction::Continue { id, epoch },
        },
        uses_topic_ids,
        accepts_file_ranges: false,
        topics: without_duplicates(topics.collect()),
        forgotten: forgotten.collect(),
    }
}

fn decode_position(partition: &RequestPartition) -> ConsumerFetchPosition {
    // Any negative epoch means that there is none.
    let epoch = |epoch: i32| (epoch >= 0).then_some(LeaderEpoch(epoch));
    ConsumerFetchPosition {
        partition: partition.partition,
        current_leader_epoch: epoch(partition.current_leader_epoch),
        offset: Offset(partition.fetch_offset),
        last_fetched_epoch: epoch(partition.last_fetched_epoch),
        bytes_max: byte_count(partition.partition_max_bytes),
    }
}

/// Converts a byte count from the wire, treating negative values as 0.
fn byte_count(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// Keeps one entry for each partition, at its first position and with its last values, and drops empty topics.
fn without_duplicates(
    mut topics: Vec<(TopicRef, Vec<ConsumerFetchPosition>)>,
) -> Vec<(TopicRef, Vec<ConsumerFetchPosition>)> {
    let mut positions: BTreeMap<&TopicRef, BTreeMap<i32, (usize, usize)>> = BTreeMap::new();
    let mut distinct: Vec<Vec<ConsumerFetchPosition>> = vec![Vec::new(); topics.len()];
    for (entry, (topic, partitions)) in topics.iter().enumerate() {
        let positions = positions.entry(topic).or_default();
        for from in partitions {
            let end = (entry, distinct[entry].len());
            let (entry, position) = *positions.entry(from.partition).or_insert(end);
            match distinct[entry].get_mut(position) {
                Some(first) => first.clone_from(from),
                None => distinct[entry].push(from.clone()),
            }
        }
    }
    for ((_, partitions), distinct) in topics.iter_mut().zip(distinct) {
        *partitions = distinct;
    }
    topics.retain(|(_, partitions)| !partitions.is_empty());
    topics
}

/// Returns a response that rejects the whole request and lists no partitions.
fn error_response(error: KafkaError) -> FetchResponse {
    FetchResponse {
        error_code: error.into(),
        ..Default::default()
    }
}

/// Rejects an unknown isolation level as Kafka does: at the top level, and in each partition too if
/// the request identifies topics by name.
fn invalid_isolation_response(fetch: Fetch) -> FetchResponse {
    let error = KafkaError::UnknownServerError;
    let mut response = error_response(error);
    if !fetch.uses_topic_ids {
        let reject =
            |position: &ConsumerFetchPosition| failed_partition(position.partition, error, true);
        let topics = fetch.topics.into_iter();
        response.responses = topics
            .map(|(topic, positions)| response_topic(topic, positions.iter().map(reject).collect()))
            .collect();
    }
    response
}

fn response_topic(topic: TopicRef, partitions: Vec<ResponsePartition>) -> ResponseTopic {
    let (topic, topic_id) = topic_fields(topic);
    ResponseTopic {
        topic,
        topic_id,
        partitions,
    }
}

fn encode_partition(
    version: i16,
    isolation: Isolation,
    partition: PartitionFetch,
    hints: &mut LeaderHints<'_>,
    file_ranges: &mut Vec<FileRange>,
) -> ResponsePartition {
    let partition_index = partition.position.partition;
    let lists_aborted = isolation == Isolation::ReadCommitted && !partition.is_redirected();
    let mut response = match partition.result {
        Ok(fetched) => {
            let aborted = fetched
                .bounds
                .aborted
                .iter()
                .map(|range| AbortedTransaction {
                    producer_id: range.producer.0,
                    first_offset: range.first.0,
                });
            let records = match &fetched.file_range {
                Some(range) => Records::external(range.bytes()),
                None => fetched.batches.into(),
            };
            file_ranges.extend(fetched.file_range.map(|range| *range));
            // A mirror deletes its copies of the records before this offset, so lost records must not raise it.
            let deleted_before = fetched.bounds.lost_from.unwrap_or(fetched.bounds.log_start);
            ResponsePartition {
                partition_index,
                high_watermark: fetched.bounds.high_watermark.0,
                last_stable_offset: fetched.bounds.last_stable.0,
                log_start_offset: deleted_before.0,
                aborted_transactions: lists_aborted.then(|| aborted.collect()),
                preferred_read_replica: partition.preferred_replica.map_or(-1, wire_broker_id),
                records,
                ..Default::default()
            }
        }
        Err(error) => {
            // Kafka sends an empty list for a partition that is unknown or denied, and null with
            // other errors.
            let lists_aborted = matches!(
                error,
                KafkaError::UnknownTopicId
                    | KafkaError::UnknownTopicOrPartition
                    | KafkaError::TopicAuthorizationFailed
            );
            let error = downgrade_storage_error(recoverable(error), version >= STORAGE_ERROR_FROM);
            failed_partition(partition_index, error, lists_aborted)
        }
    };
    if let Some((epoch, end)) = partition.diverging {
        response.diverging_epoch = DivergingEpoch {
            epoch: epoch.0,
            end_offset: end.0,
        };
    }
    if version >= LEADER_HINT_FROM {
        response.current_leader = hints.add(partition.leader.as_deref());
    }
    response
}

fn failed_partition(index: i32, error: KafkaError, lists_aborted: bool) -> ResponsePartition {
    ResponsePartition {
        partition_index: index,
        error_code: error.into(),
        high_watermark: -1,
        aborted_transactions: lists_aborted.then(Vec::new),
        ..Default::default()
    }
}
