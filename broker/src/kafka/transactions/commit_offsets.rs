//! `TxnOffsetCommit` (28): stores group offsets that take effect when the producer's transaction
//! commits.

use trimaran_api::replica::TransactionPartition;
use trimaran_coordinator::{OffsetCommit, OffsetToCommit, ProducerIdentity};
use trimaran_types::{KafkaError, TopicPartition};

use super::add_offsets::offsets_partition;
use super::{downgrade_fenced_error, read_identity};
use crate::coordinators::groups::TransactionalCommit;
use crate::coordinators::transactions::verify_partition;
use crate::kafka::group_coordinator::local_coordinator;
use crate::kafka::group_sender::Sender;
use crate::kafka::partition_offsets::{self, ByTopic, PartitionErrors, RequestedPartitions};
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer};

/// The first version that identifies the group member that consumed the records (KIP-447).
const MEMBER_FROM: i16 = 3;
/// The first version that adds the group to the transaction (KIP-890).
const ADDS_GROUP_FROM: i16 = 5;
/// The first version whose clients understand `TRANSACTION_ABORTABLE`.
const ABORTABLE_ERROR_FROM: i16 = 4;

struct TxnOffsetCommitRequest {
    id: String,
    producer: ProducerIdentity,
    sender: Sender,
    topics: ByTopic<OffsetToCommit>,
}

fn read_request(body: &mut Reader, version: i16) -> Result<TxnOffsetCommitRequest, DecodeError> {
    let (id, group) = (body.string()?, body.string()?);
    let producer = read_identity(body)?;
    let mut sender = Sender {
        group,
        generation: -1,
        member: String::new(),
        instance: None,
    };
    if version >= MEMBER_FROM {
        sender.generation = body.i32()?;
        sender.member = body.string()?;
        sender.instance = body.nullable_string()?;
    }
    let topics = partition_offsets::read(body, version >= 2)?;
    Ok(TxnOffsetCommitRequest {
        id,
        producer,
        sender,
        topics,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let parsed = request.read(read_request)?;
    let image = context.ops.image();
    let partitions = RequestedPartitions::new(&parsed.topics, &image);
    let errors = commit(context, version, &parsed, partitions.existing()).await;
    let errors = errors.map_err(|error| match error {
        // Clients of versions 0 and 1 do not retry this error.
        KafkaError::CoordinatorLoadInProgress if version < 2 => KafkaError::CoordinatorNotAvailable,
        error => downgrade_fenced_error(error, version >= 2),
    });
    reply.i32(0);
    partitions.write_results(reply, &errors);
    reply.tags();
    Ok(())
}

async fn commit(
    context: &Context,
    version: i16,
    parsed: &TxnOffsetCommitRequest,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
) -> PartitionErrors {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let (group, coordinator_handle) = local_coordinator(context, &parsed.sender.group)?;
    let request = OffsetCommit {
        committer: parsed.sender.committer(),
        group,
        offsets,
    };
    let (producer, mut checked) = (parsed.producer, None);
    loop {
        let request = request.clone();
        let written = coordinator_handle
            .call(move |shard| shard.commit_in_transaction(producer, &request, checked));
        let written = written.await;
        match written.map_err(|error| to_abortable_error(error.to_legacy_commit_error()))? {
            TransactionalCommit::Written(rejected) => return Ok(rejected),
            TransactionalCommit::NeedsVerification(ended) => {
                verify_transaction(context, version, parsed).await?;
                checked = Some(ended);
            }
        }
    }
}

/// A producer treats `STALE_MEMBER_EPOCH` as fatal, but aborts and continues after `ILLEGAL_GENERATION`.
const fn to_abortable_error(error: KafkaError) -> KafkaError {
    match error {
        KafkaError::StaleMemberEpoch => KafkaError::IllegalGeneration,
        error => error,
    }
}

/// Verifies with the transaction coordinator that the group's offsets partition is part of the
/// transaction.
async fn verify_transaction(
    context: &Context,
    version: i16,
    parsed: &TxnOffsetCommitRequest,
) -> Result<(), KafkaError> {
    let partition = offsets_partition(context, &parsed.sender.group);
    let verification = TransactionPartition {
        transactional_id: parsed.id.clone(),
        producer_id: parsed.producer.producer,
        producer_epoch: parsed.producer.epoch,
        partition: partition.ok_or(KafkaError::CoordinatorNotAvailable)?,
        adds: version >= ADDS_GROUP_FROM,
    };
    let checked = verify_partition(&context.ops, &verification).await;
    checked.map_err(|api_error| match api_error.body.kafka_error {
        Some(KafkaError::TransactionAbortable) if version < ABORTABLE_ERROR_FROM => {
            KafkaError::InvalidTxnState
        }
        // `NOT_COORDINATOR` would make the client look up the group coordinator rather than the
        // transaction coordinator, so make it retry here instead.
        Some(KafkaError::NotCoordinator | KafkaError::ConcurrentTransactions) | None => {
            KafkaError::CoordinatorLoadInProgress
        }
        Some(error) => error,
    })
}
