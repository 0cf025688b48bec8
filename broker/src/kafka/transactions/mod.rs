//! The keys of transactions.
//!
//! A transactional id belongs to one broker, which `FindCoordinator` names. Every other one answers
//! `NOT_COORDINATOR`, and the client asks again where it is.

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

use crate::coordination::{CoordinationError, Handle};
use crate::kafka::{Context, Malformed, Reader};
use crate::transactions::{ConnectionId, TransactionShard, patiently};

type CoordinatorHandle = Handle<TransactionShard>;

/// A transactional id, and its coordinator if that is here.
pub(super) fn coordinator(
    context: &Context,
    id: &str,
) -> Result<(TransactionalId, CoordinatorHandle), KafkaError> {
    let known = TransactionalId::new(id).map_err(|_| KafkaError::InvalidRequest)?;
    let handle = context.service.transactions().here(id);
    Ok((known, handle.ok_or(KafkaError::NotCoordinator)?))
}

/// The connection on which the request arrived.
fn connection_id(context: &Context) -> ConnectionId {
    ConnectionId(context.peer.accepted_at().unwrap_or_else(Instant::now))
}

/// Who a producer says it is.
pub(super) fn read_identity(body: &mut Reader) -> Result<ProducerIdentity, Malformed> {
    Ok(ProducerIdentity {
        producer: ProducerId(body.i64()?),
        epoch: ProducerEpoch(body.i16()?),
    })
}

/// Has the coordinator do something that may need a new producer id: one is drawn only then.
pub(super) async fn with_producer_id<T: Send + 'static>(
    context: &Context,
    handle: &CoordinatorHandle,
    ask: impl Fn(&mut TransactionShard, Option<ProducerId>) -> Result<T, CoordinationError>
    + Clone
    + Send
    + 'static,
) -> Result<T, KafkaError> {
    let answer = patiently(move || {
        let (first, again) = (ask.clone(), ask.clone());
        async move {
            match handle.call(move |shard| first(shard, None)).await {
                Err(error) if error.needs_producer_id() => {
                    let Ok(fresh) = context.service.draw_producer_id().await else {
                        return Err(error);
                    };
                    handle.call(move |shard| again(shard, Some(fresh))).await
                }
                answer => answer,
            }
        }
    });
    answer.await.map_err(|error| error.for_producers())
}

impl CoordinationError {
    /// The error as a transactional producer knows how to go on after it.
    fn for_producers(&self) -> KafkaError {
        match self {
            // It looks for the coordinator and tries again; each request may be done twice.
            Self::NotCoordinator | Self::Slow { .. } | Self::Log(_) => KafkaError::NotCoordinator,
            error => error.kafka(),
        }
    }
}

/// Before there was a name for it, who was fenced heard of its epoch.
pub(super) const fn as_known_before(error: KafkaError, knows_fenced: bool) -> KafkaError {
    match error {
        KafkaError::ProducerFenced if !knows_fenced => KafkaError::InvalidProducerEpoch,
        error => error,
    }
}
