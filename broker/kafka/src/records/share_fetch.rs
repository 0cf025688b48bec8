//! `ShareFetch` (78) and `ShareAcknowledge` (79): the members of a share group lease and acknowledge
//! records (KIP-932).
//!
//! A fetch returns as soon as it has a record and never exceeds `max_records`, so it ignores
//! `min_bytes`, `batch_size` and `share_acquire_mode`.

use trimaran_broker_ops::queues::{PartitionKey, ShareFetch, SharePartitionOutcome, ShareRequest};
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::records::leader::CurrentLeader;
use trimaran_kafka_wire::share::share_acknowledge::{
    self, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use trimaran_kafka_wire::share::share_fetch::{
    AcquiredRecords, ResponsePartition, ResponseTopic, ShareFetchRequest, ShareFetchResponse,
};
use trimaran_types::{KafkaError, TopicId};
use uuid::Uuid;

use super::fields::{LeaderHints, duration};
use super::share_acknowledgements::decode_partitions;
use crate::{Context, Request, WithRecords};

/// What Kafka sends as the leader of a partition without a leadership error.
const NO_REDIRECT: CurrentLeader = CurrentLeader {
    leader_id: 0,
    leader_epoch: 0,
};

pub(super) async fn fetch(
    context: &Context,
    request: Request<ShareFetchRequest>,
) -> WithRecords<ShareFetchResponse> {
    let caller = &request.context;
    let result = match decode_fetch(request.body) {
        Ok((request, fetch)) => {
            context
                .ops
                .queues
                .share_fetch(caller, &context.share_connection, request, fetch)
                .await
        }
        Err(error) => Err(error),
    };
    let outcome = match result {
        Ok(outcome) => outcome,
        Err(error) => {
            return WithRecords::from(ShareFetchResponse {
                error_code: error.code.into(),
                error_message: Some(error.message),
                ..Default::default()
            });
        }
    };
    let mut hints = LeaderHints::new(caller);
    let topics = by_topic(outcome.partitions, |index, it| {
        encode_fetched(index, it, &mut hints)
    });
    let topics = topics
        .into_iter()
        .map(|(topic_id, partitions)| ResponseTopic {
            topic_id,
            partitions,
        });
    let response = ShareFetchResponse {
        acquisition_lock_timeout_ms: i32::try_from(outcome.lease_ms).unwrap_or(i32::MAX),
        responses: topics.collect(),
        node_endpoints: hints.into_endpoints(),
        ..Default::default()
    };
    WithRecords {
        response,
        file_ranges: Vec::new(),
        share: outcome.share,
    }
}

pub(super) async fn acknowledge(
    context: &Context,
    request: Request<ShareAcknowledgeRequest>,
) -> ShareAcknowledgeResponse {
    let (caller, body) = (&request.context, request.body);
    let acknowledge = ShareRequest {
        group: body.group_id,
        member: body.member_id.unwrap_or_default(),
        epoch: body.share_session_epoch,
        partitions: decode_partitions(body.topics, body.is_renew_ack),
    };
    let outcome = match context
        .ops
        .queues
        .share_acknowledge(caller, acknowledge)
        .await
    {
        Ok(outcome) => outcome,
        Err(error) => {
            return ShareAcknowledgeResponse {
                error_code: error.code.into(),
                error_message: Some(error.message),
                ..Default::default()
            };
        }
    };
    let topics = by_topic(outcome.partitions, |partition_index, it| {
        let (error_code, error_message) =
            encode_error(it.acknowledge_error, acknowledge_error_code);
        share_acknowledge::ResponsePartition {
            partition_index,
            error_code,
            error_message,
            current_leader: NO_REDIRECT,
        }
    });
    let topics = topics.into_iter();
    let topics = topics.map(|(topic_id, partitions)| share_acknowledge::ResponseTopic {
        topic_id,
        partitions,
    });
    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: i32::try_from(outcome.lease_ms).unwrap_or(i32::MAX),
        responses: topics.collect(),
        ..Default::default()
    }
}

fn decode_fetch(body: ShareFetchRequest) -> OpResult<(ShareRequest, ShareFetch)> {
    let limits = [
        body.max_wait_ms,
        body.min_bytes,
        body.max_bytes,
        body.max_records,
    ];
    if body.is_renew_ack && limits != [0; 4] {
        let message =
            "a fetch that renews leases must set MaxWaitMs, MinBytes, MaxBytes and MaxRecords to 0";
        return Err(OpError::new(KafkaError::InvalidRequest, message));
    }
    let forgotten = body.forgotten_topics_data.into_iter().flat_map(|topic| {
        let topic_id = TopicId::from_uuid(topic.topic_id);
        topic
            .partitions
            .into_iter()
            .map(move |index| (topic_id, index))
    });
    let fetch = ShareFetch {
        forgotten: forgotten.collect(),
        wait: duration(body.max_wait_ms),
        records_max: u32::try_from(body.max_records).unwrap_or(0),
        bytes_max: usize::try_from(body.max_bytes).unwrap_or(0),
    };
    let request = ShareRequest {
        group: body.group_id,
        member: body.member_id.unwrap_or_default(),
        epoch: body.share_session_epoch,
        partitions: decode_partitions(body.topics, body.is_renew_ack),
    };
    Ok((request, fetch))
}

/// Encodes partitions that are sorted by topic, and groups them.
fn by_topic<T>(
    partitions: impl IntoIterator<Item = (PartitionKey, SharePartitionOutcome)>,
    mut encode: impl FnMut(i32, SharePartitionOutcome) -> T,
) -> Vec<(Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for ((topic_id, index), outcome) in partitions {
        let (topic_id, partition) = (topic_id.as_uuid(), encode(index, outcome));
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic_id => partitions.push(partition),
            _ => topics.push((topic_id, vec![partition])),
        }
    }
    topics
}

fn encode_fetched(
    partition_index: i32,
    outcome: SharePartitionOutcome,
    hints: &mut LeaderHints<'_>,
) -> ResponsePartition {
    let (error_code, error_message) = encode_error(outcome.fetch_error, fetch_error_code);
    let (acknowledge_error_code, acknowledge_error_message) =
        encode_error(outcome.acknowledge_error, acknowledge_error_code);
    let acquired = outcome.leases.iter().map(|lease| AcquiredRecords {
        first_offset: lease.range.first.0,
        last_offset: lease.range.end.0 - 1,
        delivery_count: i16::try_from(lease.delivery_count).unwrap_or(i16::MAX),
    });
    ResponsePartition {
        partition_index,
        error_code,
        error_message,
        acknowledge_error_code,
        acknowledge_error_message,
        current_leader: match error_code == ErrorCode::from(KafkaError::NotLeaderOrFollower) {
            true => hints.add(outcome.leader.as_deref()),
            false => NO_REDIRECT,
        },
        records: outcome.batches.into(),
        acquired_records: acquired.collect(),
    }
}

fn encode_error(
    error: Option<OpError>,
    code: fn(&OpError) -> KafkaError,
) -> (ErrorCode, Option<String>) {
    (error.as_ref().map(code).into(), error.map(|it| it.message))
}

/// Returns one of the codes that clients expect for a fetched partition. With any other, the Java
/// client throws an exception from `poll`, and librdkafka passes an error to the application.
const fn fetch_error_code(error: &OpError) -> KafkaError {
    match error.code {
        KafkaError::NotLeaderOrFollower
        | KafkaError::UnknownTopicId
        | KafkaError::UnknownTopicOrPartition
        | KafkaError::TopicAuthorizationFailed
        | KafkaError::KafkaStorageError
        | KafkaError::CorruptMessage => error.code,
        _ if error.is_retriable => KafkaError::OffsetNotAvailable,
        _ => KafkaError::UnknownServerError,
    }
}

/// Reports an unavailable coordinator as a timeout, after which the outcome is unknown and clients
/// may repeat the acknowledgement on this broker.
const fn acknowledge_error_code(error: &OpError) -> KafkaError {
    match error.code {
        KafkaError::UnknownTopicId | KafkaError::UnknownTopicOrPartition => error.code,
        _ if error.is_retriable => KafkaError::RequestTimedOut,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_between_brokers_reach_clients_as_codes_that_they_retry() {
        for code in [
            KafkaError::CoordinatorNotAvailable,
            KafkaError::NotCoordinator,
            KafkaError::BrokerNotAvailable,
            KafkaError::ThrottlingQuotaExceeded,
        ] {
            let error = OpError::new(code, "");
            assert_eq!(fetch_error_code(&error), KafkaError::OffsetNotAvailable);
            assert_eq!(acknowledge_error_code(&error), KafkaError::RequestTimedOut);
        }
        let error = OpError::new(KafkaError::GroupIdNotFound, "");
        assert_eq!(fetch_error_code(&error), KafkaError::UnknownServerError);
    }
}
