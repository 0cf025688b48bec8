//! Transactions that begin and end within one HTTP request (ADR 0066).
//!
//! The broker that receives the request authorises it and builds its batches. The request's key selects a
//! transaction coordinator, whose broker runs it in `run`. `progress` adds the consumer's offsets, and `replay`
//! checks that a stored outcome still holds.

mod progress;
mod replay;
mod run;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use trimaran_api::ApiError;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::rest::native::{CommittedTransaction, WrittenPartition};
use trimaran_coordinator::OutcomeKey;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_rest_body::native::parse_transaction;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicName};

use self::progress::Poll;
use crate::consumers::ConsumerOps;
use crate::forwarding::{Forwarder, RESPONSE_TIMEOUT, RemoteCoordinator};
use crate::metadata::BrokerMetadata;
use crate::records::RecordOps;
use crate::records::produce::PartitionWrite;
use crate::security::{Authorizer, require_on_topics};
use crate::transactions::TransactionOps;
use crate::{OpError, OpResult, RequestContext};

pub use progress::StageProgress;

/// The operations on HTTP transactions.
#[derive(Debug, Clone)]
pub struct HttpTransactionOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) forwarder: Arc<Forwarder>,
    pub(crate) transactions: Arc<TransactionOps>,
    pub(crate) records: Arc<RecordOps>,
    pub(crate) consumers: Arc<ConsumerOps>,
}

/// A validated transaction, as it travels to its coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct CommitTransaction {
    key: OutcomeKey,
    /// A hash of the body.
    fingerprint: u64,
    writes: Vec<PartitionWrite>,
    poll: Option<Poll>,
    /// Whether to return only the outcome of an earlier attempt, or else `RESOURCE_NOT_FOUND`.
    is_lookup: bool,
}

impl CommitTransaction {
    /// The last segment of the operation's inter-node path.
    pub const NAME: &'static str = "commit-transaction";

    /// Returns the text that selects the coordinator.
    fn routing_key(&self) -> String {
        u128::from_be_bytes(self.key.0).to_string()
    }
}

/// For each topic, each partition with its first offset and its number of records. This form is stored.
type WrittenOffsets = Vec<(TopicName, Vec<(PartitionIndex, Offset, u32)>)>;

/// The result of a committed transaction.
#[derive(Debug, Serialize, Deserialize)]
pub struct TransactionOutcome {
    producer: (ProducerId, ProducerEpoch),
    written: WrittenOffsets,
    /// Whether an earlier attempt has committed it.
    pub is_replayed: bool,
}

impl TransactionOutcome {
    /// Returns the response for the client.
    pub fn to_response(&self) -> CommittedTransaction {
        let partitions = self.written.iter().flat_map(|(topic, partitions)| {
            partitions
                .iter()
                .map(|&(partition, offset, count)| WrittenPartition {
                    topic: topic.clone(),
                    partition,
                    offset,
                    count,
                })
        });
        CommittedTransaction {
            partitions: partitions.collect(),
        }
    }
}

impl HttpTransactionOps {
    /// Writes the records of `body`, and commits its consumer's poll, atomically. It needs Write on the
    /// records' topics, and Read on the consumer's group and topics.
    ///
    /// # Errors
    /// The error's outcome states whether the transaction may have been committed.
    pub fn commit_transaction<'a>(
        &'a self,
        context: &'a RequestContext,
        idempotency_key: Option<&'a [u8]>,
        body: Bytes,
    ) -> BoxFuture<'a, OpResult<TransactionOutcome>> {
        Box::pin(async move {
            let unwritten = |error: OpError| error.with_outcome(WriteOutcome::NothingWritten);
            let (mut request, topics) =
                Box::pin(self.identify(context, idempotency_key, body.clone()))
                    .await
                    .map_err(unwritten)?;
            let writes = Box::pin(self.validate(context, &request, topics, body)).await;
            request.writes = match writes.map_err(unwritten) {
                Ok(writes) => writes,
                Err(error) if idempotency_key.is_none() && request.poll.is_none() => {
                    return Err(error);
                }
                Err(error) => {
                    return Box::pin(self.replay_or_reject(context, request, error)).await;
                }
            };
            let request = Arc::new(request);
            let outcome = Box::pin(self.send_to_coordinator(context, &request)).await?;
            for write in request.writes.iter().filter(|_| !outcome.is_replayed) {
                let bytes = write.batches.iter().map(Bytes::len).sum();
                self.records
                    .traffic
                    .produced(context, write.id, write.count as usize, bytes);
            }
            Ok(outcome)
        })
    }

    /// Parses a request, and returns it without its batches, and the topics of its records.
    async fn identify(
        &self,
        context: &RequestContext,
        idempotency_key: Option<&[u8]>,
        body: Bytes,
    ) -> OpResult<(CommitTransaction, BTreeSet<TopicName>)> {
        let effort = CodecWork::body_effort(body.len());
        let outline = move || -> OpResult<_> {
            let parsed = parse_transaction(&body).map_err(OpError::relayed)?;
            let topics: BTreeSet<_> = parsed.records.into_iter().map(|(topic, _)| topic).collect();
            let of_receipt = parsed.acknowledge.as_deref().map(Poll::from_receipt);
            let poll = of_receipt
                .or(parsed.consumer.map(Poll::parse))
                .transpose()?;
            Ok((topics, poll, Sha256::digest(&body)))
        };
        let (topics, poll, digest) = self.records.codecs.run(effort, outline).await??;
        if let Some(poll) = &poll {
            self.authorizer
                .access(context)
                .require(Operation::Read, Resource::group(poll.name.group.as_str()))?;
        }
        self.metadata
            .require_version(MetadataVersion::V11, "a transaction over HTTP")?;
        if poll.as_ref().is_some_and(Poll::has_receipt) {
            self.metadata
                .require_version(MetadataVersion::V12, "a transaction with a receipt")?;
        }
        let caller = Sha256::new_with_prefix(format!("{:?}", context.principal));
        let key = match idempotency_key {
            Some(key) => caller.chain_update("key").chain_update(key),
            // The token or the receipt makes the body unique.
            None if poll.is_some() => caller.chain_update("body").chain_update(digest),
            // The client cannot retry safely, but this broker can.
            None => caller.chain_update(rand::random::<[u8; 16]>()),
        };
        let request = CommitTransaction {
            key: OutcomeKey(*key.finalize().first_chunk().expect("SHA-256 is longer")),
            fingerprint: u64::from_be_bytes(*digest.first_chunk().expect("SHA-256 is longer")),
            writes: Vec::new(),
            poll,
            is_lookup: false,
        };
        Ok((request, topics))
    }

    /// Checks everything that needs no transaction, so that a rejected request begins none. Returns the batches.
    async fn validate(
        &self,
        context: &RequestContext,
        request: &CommitTransaction,
        topics: BTreeSet<TopicName>,
        body: Bytes,
    ) -> OpResult<Vec<PartitionWrite>> {
        let writes = self
            .records
            .prepare_transaction(context, topics, body)
            .await?;
        if let Some(poll) = &request.poll {
            let check = StageProgress::access_check(poll.clone());
            Box::pin(self.forwarder.run_at_coordinator(self, context, &check)).await?;
        }
        // An open transaction would block the readers of its other partitions for as long as it waits.
        let check_all = |image: &MetadataImage| {
            writes
                .iter()
                .try_for_each(|write| check_writable(image, write))
        };
        self.metadata
            .wait_until(|image: &MetadataImage| check_all(image).is_ok())
            .await;
        self.metadata.with_image(check_all)?;
        Ok(writes)
    }

    /// Returns `rejection`, unless an earlier attempt has committed before a topic, a schema or the consumer changed.
    async fn replay_or_reject(
        &self,
        context: &RequestContext,
        request: CommitTransaction,
        rejection: OpError,
    ) -> OpResult<TransactionOutcome> {
        if ApiError::from(rejection.clone()).status == StatusCode::FORBIDDEN {
            return Err(rejection);
        }
        let lookup = Arc::new(CommitTransaction {
            is_lookup: true,
            ..request
        });
        match self.send_to_coordinator(context, &lookup).await {
            Err(error) if error.code == KafkaError::ResourceNotFound => Err(rejection),
            result => result,
        }
    }

    async fn send_to_coordinator(
        &self,
        context: &RequestContext,
        request: &Arc<CommitTransaction>,
    ) -> OpResult<TransactionOutcome> {
        // The attempts that are not known to have written nothing.
        let in_doubt = &AtomicUsize::new(0);
        let settle = &|error: &OpError| {
            in_doubt.fetch_sub(
                (error.outcome == Some(WriteOutcome::NothingWritten)).into(),
                Ordering::Relaxed,
            );
        };
        let run_locally = |coordinator| async move {
            in_doubt.fetch_add(1, Ordering::Relaxed);
            self.run_detached(context, coordinator, Arc::clone(request))
                .await
                .inspect_err(settle)
        };
        let forward = |coordinator: RemoteCoordinator| async move {
            in_doubt.fetch_add(1, Ordering::Relaxed);
            let forwarded = coordinator
                .request(CommitTransaction::NAME, context, request)
                .timeout(RESPONSE_TIMEOUT);
            let response = self.forwarder.forward(coordinator, forwarded).await?;
            let result: OpResult<TransactionOutcome> = response.buffer().await?.msgpack()?;
            Ok(result.inspect_err(settle))
        };
        let key = request.routing_key();
        let result = Forwarder::retry_at(
            &self.transactions.transaction_coordinators,
            &key,
            None,
            run_locally,
            forward,
        )
        .await;
        let outcome = result.map_err(|error| match in_doubt.load(Ordering::Relaxed) {
            0 => error.with_outcome(WriteOutcome::NothingWritten),
            // The coordinator has no outcome, and would reject a delayed attempt for the same cause.
            _ if !error.is_retriable && error.outcome == Some(WriteOutcome::NothingWritten) => {
                error
            }
            _ => run::unknown_outcome(error),
        })?;
        if outcome.is_replayed {
            Box::pin(self.check_replay(&outcome)).await?;
        }
        Ok(outcome)
    }

    /// Runs a transaction that another broker has forwarded, only on this broker.
    ///
    /// # Errors
    /// Fails like [`Self::commit_transaction`], or with `NOT_COORDINATOR`.
    pub async fn commit_transaction_locally(
        &self,
        context: &RequestContext,
        request: CommitTransaction,
    ) -> OpResult<TransactionOutcome> {
        let topics = request.writes.iter().map(|write| &write.topic);
        let authorized = self.authorizer.recheck_access(context, |access| {
            require_on_topics(access, Operation::Write, topics)
        });
        let coordinator = self
            .transactions
            .transaction_coordinators
            .local_for_key(&request.routing_key());
        let coordinator = coordinator.ok_or_else(|| {
            OpError::new(
                KafkaError::NotCoordinator,
                "this broker does not coordinate the transaction",
            )
        });
        let coordinator = authorized
            .and(coordinator)
            .map_err(|error| error.with_outcome(WriteOutcome::NothingWritten))?;
        self.run_detached(context, coordinator, Arc::new(request))
            .await
    }
}

/// Fails if the partition lacks a leader or enough in-sync replicas. The append reports a deleted one.
fn check_writable(image: &MetadataImage, write: &PartitionWrite) -> OpResult<()> {
    let (code, problem) = match image.partition(write.id) {
        Some(state) if state.leader.is_none() => (KafkaError::LeaderNotAvailable, "no leader"),
        Some(state) if state.isr.len() < image.min_insync_replicas(&write.topic, state) => {
            (KafkaError::NotEnoughReplicas, "too few in-sync replicas")
        }
        _ => return Ok(()),
    };
    let message = format!(
        "{}-{} has {problem}; try again",
        write.topic, write.id.partition
    );
    Err(OpError::new(code, message))
}
