//! Handlers for the transaction APIs.
//!
//! Each transactional id has one coordinator, which clients locate with `FindCoordinator`. Other
//! brokers return `NOT_COORDINATOR`, which makes the client look up the coordinator again.

pub(super) mod add_offsets;
pub(super) mod add_partitions;
pub(super) mod commit_offsets;
pub(super) mod describe;
pub(super) mod describe_producers;
pub(super) mod end;
pub(super) mod list;
pub(super) mod produce;
pub(super) mod write_markers;

#[cfg(test)]
mod transactions_test;

use std::time::Instant;

use trimaran_coordinator::{ProducerIdentity, TransactionalId};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use crate::coordinators::runtime::{CoordinationError, Handle};
use crate::coordinators::transactions::{
    ConnectionId, TransactionShard, retry_concurrent_transactions,
};
use crate::kafka::{Context, DecodeError, Reader};

type CoordinatorHandle = Handle<TransactionShard>;

/// Validates the transactional id and returns it with a handle to its coordinator, which must be on
/// this broker.
pub(super) fn local_coordinator(
    context: &Context,
    id: &str,
) -> Result<(TransactionalId, CoordinatorHandle), KafkaError> {
    let transactional_id = TransactionalId::new(id).map_err(|_| KafkaError::InvalidRequest)?;
    let handle = context.service.transactions().local_for_key(id);
    Ok((transactional_id, handle.ok_or(KafkaError::NotCoordinator)?))
}

/// The connection on which the request arrived.
fn connection_id(context: &Context) -> ConnectionId {
    ConnectionId(context.peer.accepted_at().unwrap_or_else(Instant::now))
}

/// Reads a producer id and epoch.
pub(super) fn read_identity(body: &mut Reader) -> Result<ProducerIdentity, DecodeError> {
    Ok(ProducerIdentity {
        producer: ProducerId(body.i64()?),
        epoch: ProducerEpoch(body.i16()?),
    })
}

/// Runs `operation` on the coordinator. If it needs a new producer id, allocates one and runs it
/// again.
pub(super) async fn with_producer_id<T: Send + 'static>(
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
                    let Ok(fresh) = context.service.allocate_producer_id().await else {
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
pub(super) const fn downgrade_fenced_error(error: KafkaError, supports_fenced: bool) -> KafkaError {
    match error {
        KafkaError::ProducerFenced if !supports_fenced => KafkaError::InvalidProducerEpoch,
        error => error,
    }
}
