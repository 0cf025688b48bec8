//! Handlers for the transaction APIs.
//!
//! Each transactional id has one coordinator, which clients locate with `FindCoordinator`. Other
//! brokers return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

mod add_offsets;
mod add_partitions;
mod commit_offsets;
mod describe;
mod describe_producers;
mod end;
mod init_producer_id;
mod list;
mod write_markers;

#[cfg(test)]
mod transactions_test;

use std::time::Instant;

use trimaran_coordinator::{ProducerIdentity, TransactionalId};
use trimaran_kafka_wire::transactions::add_offsets_to_txn::AddOffsetsToTxnRequest;
use trimaran_kafka_wire::transactions::add_partitions_to_txn::AddPartitionsToTxnRequest;
use trimaran_kafka_wire::transactions::describe_producers::DescribeProducersRequest;
use trimaran_kafka_wire::transactions::describe_transactions::DescribeTransactionsRequest;
use trimaran_kafka_wire::transactions::end_txn::EndTxnRequest;
use trimaran_kafka_wire::transactions::init_producer_id::InitProducerIdRequest;
use trimaran_kafka_wire::transactions::list_transactions::ListTransactionsRequest;
use trimaran_kafka_wire::transactions::txn_offset_commit::TxnOffsetCommitRequest;
use trimaran_kafka_wire::transactions::write_txn_markers::WriteTxnMarkersRequest;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use crate::coordinators::runtime::{CoordinationError, Handle};
use crate::coordinators::transactions::{
    ConnectionId, TransactionShard, retry_concurrent_transactions,
};
use crate::kafka::apis::Api;
use crate::kafka::positional::positional_api;
use crate::kafka::{Context, DecodeError, Reader};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    positional_api!(InitProducerIdRequest, init_producer_id::handle, 0..=5),
    // Later versions are used only between Kafka brokers. Trimaran brokers have their own protocol
    // for that.
    positional_api!(AddPartitionsToTxnRequest, add_partitions::handle, 0..=3),
    positional_api!(AddOffsetsToTxnRequest, add_offsets::handle, 0..=4),
    positional_api!(EndTxnRequest, end::handle, 0..=5),
    positional_api!(WriteTxnMarkersRequest, write_markers::handle, 1..=1),
    positional_api!(TxnOffsetCommitRequest, commit_offsets::handle, 0..=5),
    positional_api!(DescribeProducersRequest, describe_producers::handle, 0..=0),
    positional_api!(DescribeTransactionsRequest, describe::handle, 0..=0),
    positional_api!(ListTransactionsRequest, list::handle, 0..=2),
];

type CoordinatorHandle = Handle<TransactionShard>;

/// Validates the transactional id and returns it with a handle to its coordinator, which must be on
/// this broker.
fn local_coordinator(
    context: &Context,
    id: &str,
) -> Result<(TransactionalId, CoordinatorHandle), KafkaError> {
    let transactional_id = TransactionalId::new(id).map_err(|_| KafkaError::InvalidRequest)?;
    let handle = context.ops.transactions().local_for_key(id);
    Ok((transactional_id, handle.ok_or(KafkaError::NotCoordinator)?))
}

/// The connection on which the request arrived.
fn connection_id(context: &Context) -> ConnectionId {
    ConnectionId(context.peer.accepted_at().unwrap_or_else(Instant::now))
}

/// Reads a producer id and epoch.
fn read_identity(body: &mut Reader) -> Result<ProducerIdentity, DecodeError> {
    Ok(ProducerIdentity {
        producer: ProducerId(body.i64()?),
        epoch: ProducerEpoch(body.i16()?),
    })
}

/// Runs `operation` on the coordinator. If it needs a new producer id, allocates one and runs it
/// again.
async fn with_producer_id<T: Send + 'static>(
    context: &Context,
    handle: &CoordinatorHandle,
    operation: impl Fn(&mut TransactionShard, Option<ProducerId>) -> Result<T, CoordinationError>
    + Clone
    + Send
    + 'static,
) -> Result<T, KafkaError> {
    let result = retry_concurrent_transactions(move || {
        let (first, retry) = (operation.clone(), operation.clone());
        async move {
            match handle.call(move |shard| first(shard, None)).await {
                Err(error) if error.needs_producer_id() => {
                    let Ok(fresh) = context.ops.allocate_producer_id().await else {
                        return Err(error);
                    };
                    handle.call(move |shard| retry(shard, Some(fresh))).await
                }
                result => result,
            }
        }
    });
    result.await.map_err(|error| error.to_producer_error())
}

impl CoordinationError {
    /// Converts the error to a Kafka error from which a transactional producer can recover.
    fn to_producer_error(&self) -> KafkaError {
        match self {
            // The producer looks up the coordinator and retries, which is safe because every
            // request is idempotent.
            Self::NotCoordinator | Self::TimedOut { .. } | Self::Log(_) => {
                KafkaError::NotCoordinator
            }
            error => error.kafka_error(),
        }
    }
}

/// Replaces `PRODUCER_FENCED` with `INVALID_PRODUCER_EPOCH` for API versions that predate it.
const fn downgrade_fenced_error(error: KafkaError, supports_fenced: bool) -> KafkaError {
    match error {
        KafkaError::ProducerFenced if !supports_fenced => KafkaError::InvalidProducerEpoch,
        error => error,
    }
}
