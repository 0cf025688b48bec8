//! `AddOffsetsToTxn` (25) and `TxnOffsetCommit` (28): group offsets that take effect when the
//! producer's transaction commits.

use trimaran_broker_ops::groups::{OffsetToCommit, TopicEntries};
use trimaran_broker_ops::transactions::TransactionalOffsetCommit;
use trimaran_kafka_wire::transactions::add_offsets_to_txn::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse,
};
use trimaran_kafka_wire::transactions::txn_offset_commit::{
    RequestTopic, ResponsePartition, ResponseTopic, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use trimaran_types::KafkaError;

use super::{downgrade_fenced_error, producer_error_code, producer_transaction};
use crate::partition_offsets::{committer, name_and_id, offset_to_commit, offset_topic};
use crate::{Context, Request};

/// The first version of `TxnOffsetCommit` whose clients understand `TRANSACTION_ABORTABLE`.
const ABORTABLE_ERROR_FROM: i16 = 4;
/// The first version of `TxnOffsetCommit` that adds the group to the transaction (KIP-890).
const ADDS_GROUP_FROM: i16 = 5;
/// The first version of `TxnOffsetCommit` that has topic ids, and whose clients understand
/// `GROUP_ID_NOT_FOUND` and `STALE_MEMBER_EPOCH` (KIP-1319).
const TOPIC_IDS_FROM: i16 = 6;

pub(super) async fn add_offsets(
    context: &Context,
    request: Request<AddOffsetsToTxnRequest>,
) -> AddOffsetsToTxnResponse {
    let (ops, body) = (&context.ops, request.body);
    let transaction =
        producer_transaction(body.transactional_id, body.producer_id, body.producer_epoch);
    let added =
        ops.transactions
            .add_group_to_transaction(&request.context, &transaction, &body.group_id);
    AddOffsetsToTxnResponse {
        error_code: producer_error_code(&added.await, request.version >= 2),
        ..Default::default()
    }
}

pub(super) async fn commit_offsets(
    context: &Context,
    request: Request<TxnOffsetCommitRequest>,
) -> TxnOffsetCommitResponse {
    let (ops, version, body) = (&context.ops, request.version, request.body);
    let commit = TransactionalOffsetCommit {
        transaction: producer_transaction(
            body.transactional_id,
            body.producer_id,
            body.producer_epoch,
        ),
        group: body.group_id,
        committer: committer(
            body.generation_id_or_member_epoch,
            &body.member_id,
            body.group_instance_id.as_deref(),
        ),
        adds_group: version >= ADDS_GROUP_FROM,
    };
    let topics = body.topics.into_iter();
    let topics = topics.map(|topic| to_offsets(topic, version)).collect();
    let results = ops
        .transactions
        .commit_offsets_in_transaction(&request.context, commit, topics);
    let topics = results.await.into_iter();
    TxnOffsetCommitResponse {
        topics: topics
            .map(|topic| to_response_topic(topic, version))
            .collect(),
        ..Default::default()
    }
}

fn to_offsets(topic: RequestTopic, version: i16) -> TopicEntries<OffsetToCommit> {
    let partitions = topic.partitions.into_iter().map(|partition| {
        let offset = offset_to_commit(
            partition.committed_offset,
            partition.committed_leader_epoch,
            partition.committed_metadata,
        );
        (partition.partition_index, offset)
    });
    TopicEntries {
        topic: offset_topic(version >= TOPIC_IDS_FROM, topic.name, topic.topic_id),
        partitions: partitions.collect(),
    }
}

fn to_response_topic(topic: TopicEntries<Result<(), KafkaError>>, version: i16) -> ResponseTopic {
    let partitions = topic
        .partitions
        .into_iter()
        .map(|(index, result)| ResponsePartition {
            partition_index: index,
            error_code: result
                .err()
                .map(|error| commit_error(error, version))
                .into(),
        });
    let (name, topic_id) = name_and_id(topic.topic);
    ResponseTopic {
        name,
        topic_id,
        partitions: partitions.collect(),
    }
}

/// Replaces an error that the clients of this version do not recover from.
const fn commit_error(error: KafkaError, version: i16) -> KafkaError {
    match error {
        // Clients of versions 0 and 1 do not retry this error.
        KafkaError::CoordinatorLoadInProgress if version < 2 => KafkaError::CoordinatorNotAvailable,
        KafkaError::TransactionAbortable if version < ABORTABLE_ERROR_FROM => {
            KafkaError::InvalidTxnState
        }
        // Older producers treat these errors as fatal, but abort and continue after
        // `ILLEGAL_GENERATION`.
        KafkaError::GroupIdNotFound | KafkaError::StaleMemberEpoch if version < TOPIC_IDS_FROM => {
            KafkaError::IllegalGeneration
        }
        error => downgrade_fenced_error(error, version >= 2),
    }
}
