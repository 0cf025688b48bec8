//! `TxnOffsetCommit` (28): how far a group has come, once the producer's transaction is committed.

use trimaran_api::replica::TransactionPartition;
use trimaran_coordinator::{OffsetCommit, OffsetToCommit, ProducerIdentity};
use trimaran_types::{KafkaError, TopicPartition};

use super::add_offsets::groups_place;
use super::{as_known_before, read_identity};
use crate::groups::CommitInTransaction;
use crate::kafka::groups::named_offsets::{self, ByTopic, Refusals, RequestedPartitions};
use crate::kafka::groups::{Sender, coordinator};
use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer};
use crate::transactions::take_part;

/// The first version that tells the member who has read the records (KIP-447).
const MEMBER_FROM: i16 = 3;
/// The first version that adds the group to the transaction (KIP-890).
const ADDS_GROUP_FROM: i16 = 5;
/// The first version whose senders know that a transaction is to be aborted.
const KNOWS_ABORTABLE_FROM: i16 = 4;

struct Commit {
    id: String,
    writer: ProducerIdentity,
    sender: Sender,
    topics: ByTopic<OffsetToCommit>,
}

fn read(body: &mut Reader, version: i16) -> Result<Commit, Malformed> {
    let (id, group) = (body.string()?, body.string()?);
    let writer = read_identity(body)?;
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
    let topics = named_offsets::read(body, version >= 2)?;
    Ok(Commit {
        id,
        writer,
        sender,
        topics,
    })
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let version = request.version;
    let asked = request.read(read)?;
    let image = context.service.image();
    let partitions = RequestedPartitions::new(&asked.topics, &image);
    let refusals = commit(context, version, &asked, partitions.existing()).await;
    let refusals = refusals.map_err(|error| match error {
        // Clients of versions 0 and 1 do not retry this error.
        KafkaError::CoordinatorLoadInProgress if version < 2 => KafkaError::CoordinatorNotAvailable,
        error => as_known_before(error, version >= 2),
    });
    reply.i32(0);
    partitions.write_results(reply, &refusals);
    reply.tags();
    Ok(())
}

async fn commit(
    context: &Context,
    version: i16,
    asked: &Commit,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
) -> Refusals {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let (group, handle) = coordinator(context, &asked.sender.group)?;
    let request = OffsetCommit {
        committer: asked.sender.committer(),
        group,
        offsets,
    };
    let (writer, mut checked) = (asked.writer, None);
    loop {
        let request = request.clone();
        let written =
            handle.call(move |shard| shard.commit_in_transaction(writer, &request, checked));
        let written = written.await;
        match written.map_err(|error| as_known_to_producers(error.for_old_commits()))? {
            CommitInTransaction::Written(rejected) => return Ok(rejected),
            CommitInTransaction::Unchecked(ended) => {
                check(context, version, asked).await?;
                checked = Some(ended);
            }
        }
    }
}

/// A producer treats `STALE_MEMBER_EPOCH` as fatal, but aborts and continues after `ILLEGAL_GENERATION`.
const fn as_known_to_producers(error: KafkaError) -> KafkaError {
    match error {
        KafkaError::StaleMemberEpoch => KafkaError::IllegalGeneration,
        error => error,
    }
}

/// Asks the transaction's coordinator whether the group is part of it.
async fn check(context: &Context, version: i16, asked: &Commit) -> Result<(), KafkaError> {
    let place = groups_place(context, &asked.sender.group);
    let question = TransactionPartition {
        transactional_id: asked.id.clone(),
        producer_id: asked.writer.producer,
        producer_epoch: asked.writer.epoch,
        partition: place.ok_or(KafkaError::CoordinatorNotAvailable)?,
        adds: version >= ADDS_GROUP_FROM,
    };
    let checked = take_part(&context.service, &question).await;
    checked.map_err(|refusal| match refusal.body.kafka_error {
        Some(KafkaError::TransactionAbortable) if version < KNOWS_ABORTABLE_FROM => {
            KafkaError::InvalidTxnState
        }
        // It is the group's coordinator that the client would look for.
        Some(KafkaError::NotCoordinator | KafkaError::ConcurrentTransactions) | None => {
            KafkaError::CoordinatorLoadInProgress
        }
        Some(error) => error,
    })
}
