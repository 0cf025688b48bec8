//! [`TransactionalProducer`]: runs transactions that commit, abort, time out or are fenced.

use std::time::Duration;

use rand::RngExt as _;
use trimaran_kafka_wire::transactions::add_offsets_to_txn::AddOffsetsToTxnRequest;
use trimaran_kafka_wire::transactions::add_partitions_to_txn::{self, AddPartitionsToTxnRequest};
use trimaran_kafka_wire::transactions::end_txn::EndTxnRequest;
use trimaran_kafka_wire::transactions::init_producer_id::InitProducerIdRequest;
use trimaran_kafka_wire::transactions::txn_offset_commit::{self, TxnOffsetCommitRequest};
use trimaran_kafka_wire::{ApiRequest, ErrorCode};
use trimaran_tests::history::{
    Attempt, OffsetCommit, ProducerInit, Transaction, TransactionOutcome,
};
use trimaran_types::{Offset, TopicId};

use super::client::{
    CallError, CallResult, Client, Coordinator, Partition, Producer, REQUEST_TIMEOUT, outcome,
};

/// How long a producer retries a request.
const RETRY_LIMIT: Duration = Duration::from_secs(30);

/// A transactional id and the protocol of its producers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Identity {
    /// The transactional id, which also names the group whose offsets the transactions commit.
    pub(super) name: &'static str,
    /// Whether the producers predate KIP-890, and so use one epoch for many transactions.
    pub(super) is_legacy: bool,
}

/// One action within a transaction.
#[derive(Debug)]
pub(super) enum Step {
    /// Appends a batch.
    Produce(Partition, Vec<Attempt>),
    /// Commits the next offset to consume.
    CommitOffset(Partition, Offset),
    /// Waits until the transaction has probably timed out.
    Stall,
    /// Starts a new instance, and so turns the current one into a zombie.
    StartSuccessor,
    /// Deletes a topic, so that the transaction ends without it.
    DeleteTopic(TopicId),
}

/// A transactional id that one instance after another uses.
#[derive(Debug)]
pub(super) struct TransactionalProducer {
    identity: Identity,
    instance: Option<Instance>,
}

/// One incarnation of the producer.
#[derive(Debug)]
struct Instance {
    identity: Identity,
    id: u32,
    producer: Producer,
    timeout_ms: i32,
    /// Whether a transaction may be open, or a request of this epoch may still arrive.
    needs_new_epoch: bool,
}

impl TransactionalProducer {
    /// Creates a producer that has no instance yet.
    pub(super) const fn new(identity: Identity) -> Self {
        Self {
            identity,
            instance: None,
        }
    }

    /// Gets a usable epoch. After that, every earlier transaction has been decided.
    pub(super) async fn prepare(&mut self, client: &mut Client) -> CallResult<()> {
        if let Some(instance) = &mut self.instance
            && instance.needs_new_epoch
        {
            match instance.init(client).await {
                Err(error) if error.invalidates_transaction() => self.instance = None,
                result => result?,
            }
        }
        if self.instance.is_none() {
            self.instance = Some(Instance::start(client, self.identity).await?);
        }
        Ok(())
    }

    /// Runs `steps` in a transaction, which it usually commits. [`Self::prepare`] must have succeeded
    /// since the previous one.
    pub(super) async fn execute(
        &mut self,
        client: &mut Client,
        mut steps: Vec<Step>,
    ) -> CallResult<()> {
        let Some(instance) = &mut self.instance else {
            return Ok(());
        };
        let index = client.rng.random_range(1..=steps.len());
        match client.rng.random_range(0..50) {
            0 => steps.insert(index, Step::Stall),
            1 | 2 => steps.insert(index, Step::StartSuccessor),
            _ => {}
        }
        let (id, mut successor) = (u64::from(client.next_id()), None);
        let mut result = instance.stage(client, id, steps, &mut successor).await;
        let invoked = client.now();
        // Without an EndTxn, the next InitProducerId aborts the transaction.
        let mut outcome = TransactionOutcome::Aborted;
        if result.is_ok() {
            let commit = !client.one_in(4);
            (outcome, result) = instance.end(client, commit).await;
        }
        client.record(Transaction {
            id,
            instance: instance.id,
            invoked,
            completed: client.now(),
            outcome,
            shared_epoch: self.identity.is_legacy,
            after_delayed_end: false,
        });
        instance.needs_new_epoch |= result.is_err();
        if successor.is_some() {
            self.instance = successor;
        }
        match result {
            Ok(()) => client.report_success(),
            Err(error) if error.invalidates_transaction() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

impl Instance {
    /// Starts an instance, which fences all earlier ones.
    async fn start(client: &mut Client, identity: Identity) -> CallResult<Self> {
        let mut producer = Producer::new(-1, -1);
        producer.transactional_id = Some(identity.name);
        producer.version = if identity.is_legacy { 11 } else { 12 };
        let mut instance = Self {
            identity,
            id: client.next_id(),
            producer,
            timeout_ms: client.rng.random_range(5_000..=20_000),
            needs_new_epoch: true,
        };
        let invoked = client.now();
        match instance.init(client).await {
            // An earlier, delayed attempt has taken over meanwhile.
            Err(error) if error.invalidates_transaction() => {
                return Err(CallError::Unavailable(error.to_string()));
            }
            result => result?,
        }
        client.record(ProducerInit {
            transactional_id: identity.name.to_owned(),
            instance: instance.id,
            invoked,
            completed: client.now(),
        });
        Ok(instance)
    }

    async fn init(&mut self, client: &mut Client) -> CallResult<()> {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.identity.name.to_owned()),
            transaction_timeout_ms: self.timeout_ms,
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
        };
        let version = if self.identity.is_legacy { 4 } else { 5 };
        let (result, _) = self
            .call(client, version, request, |it| it.error_code)
            .await;
        let response = result?;
        let (id, epoch) = (response.producer_id, response.producer_epoch);
        self.producer.start_epoch(id, epoch);
        self.needs_new_epoch = false;
        Ok(())
    }

    /// Calls the transaction coordinator with retries. It also returns whether any attempt has an
    /// unknown outcome.
    async fn call<R: ApiRequest + Clone>(
        &self,
        client: &mut Client,
        version: i16,
        request: R,
        error_code: fn(&R::Response) -> ErrorCode,
    ) -> (CallResult<R::Response>, bool) {
        let coordinator = Coordinator::Transaction(self.identity.name);
        let mut is_in_doubt = false;
        let attempt = async |client: &mut Client| {
            let call = client.call_coordinator(
                coordinator,
                version,
                request.clone(),
                REQUEST_TIMEOUT,
                error_code,
            );
            let result = call.await;
            is_in_doubt |= result.as_ref().is_err_and(|error| !error.is_definite());
            result
        };
        let result = client.retry(RETRY_LIMIT, attempt).await;
        (result, is_in_doubt)
    }

    async fn stage(
        &mut self,
        client: &mut Client,
        transaction: u64,
        steps: Vec<Step>,
        successor: &mut Option<Self>,
    ) -> CallResult<()> {
        for step in steps {
            match step {
                Step::Produce(partition, mut records) => {
                    for record in &mut records {
                        record.transaction = Some(transaction);
                    }
                    if self.identity.is_legacy {
                        self.add_partition(client, &partition).await?;
                    }
                    let batches = [records];
                    let send = self
                        .producer
                        .send(client, &partition, &batches, RETRY_LIMIT);
                    send.await?;
                }
                Step::CommitOffset(partition, offset) => {
                    if self.identity.is_legacy {
                        self.add_offsets(client).await?;
                    }
                    self.commit_offset(client, transaction, &partition, offset)
                        .await?;
                }
                Step::DeleteTopic(id) => super::undelete::delete(client, id).await?,
                Step::Stall => {
                    let stall_ms = u64::from(self.timeout_ms.unsigned_abs()) + 5_000;
                    let end = client.now() + Duration::from_millis(stall_ms);
                    while client.now() < end && client.pause(4_000).await {}
                }
                Step::StartSuccessor => {
                    *successor = Some(Self::start(client, self.identity).await?);
                }
            }
        }
        Ok(())
    }

    async fn add_partition(&self, client: &mut Client, partition: &Partition) -> CallResult<()> {
        let request = AddPartitionsToTxnRequest {
            transactions: Vec::new(),
            v3_and_below_transactional_id: self.identity.name.to_owned(),
            v3_and_below_producer_id: self.producer.id,
            v3_and_below_producer_epoch: self.producer.epoch,
            v3_and_below_topics: vec![add_partitions_to_txn::RequestTopic {
                name: partition.topic.clone(),
                partitions: vec![partition.wire_index()],
            }],
        };
        let call = self.call(client, 3, request, |response| {
            let topic = response.results_by_topic_v3_and_below.first();
            let entry = topic.and_then(|topic| topic.results_by_partition.first());
            entry.map_or(ErrorCode(-1), |entry| entry.partition_error_code)
        });
        call.await.0.map(drop)
    }

    async fn add_offsets(&self, client: &mut Client) -> CallResult<()> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.identity.name.to_owned(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            group_id: self.identity.name.to_owned(),
        };
        let (result, _) = self.call(client, 3, request, |it| it.error_code).await;
        result.map(drop)
    }

    async fn commit_offset(
        &mut self,
        client: &mut Client,
        transaction: u64,
        partition: &Partition,
        offset: Offset,
    ) -> CallResult<()> {
        let Identity { name, is_legacy } = self.identity;
        let request = TxnOffsetCommitRequest {
            transactional_id: name.to_owned(),
            group_id: name.to_owned(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            topics: vec![txn_offset_commit::RequestTopic {
                name: partition.topic.clone(),
                partitions: vec![txn_offset_commit::RequestPartition {
                    partition_index: partition.wire_index(),
                    committed_offset: offset.0,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let (coordinator, version) = (Coordinator::Group(name), if is_legacy { 3 } else { 5 });
        let attempt = async |client: &mut Client| {
            let (request, invoked) = (request.clone(), client.now());
            let call = client.call_coordinator(
                coordinator,
                version,
                request,
                REQUEST_TIMEOUT,
                |response| {
                    let entry = response.topics.first().and_then(|it| it.partitions.first());
                    entry.map_or(ErrorCode(-1), |entry| entry.error_code)
                },
            );
            let result = call.await.map(drop);
            // With a shared epoch, a delayed request would put this offset into the next transaction.
            self.needs_new_epoch |= is_legacy && result.as_ref().is_err_and(|it| !it.is_definite());
            client.record(OffsetCommit {
                group: name.to_owned(),
                topic: partition.topic.clone(),
                partition: partition.index,
                offset,
                invoked,
                completed: client.now(),
                outcome: outcome(&result),
                transaction: Some(transaction),
                ..OffsetCommit::default()
            });
            result
        };
        client.retry(RETRY_LIMIT, attempt).await
    }

    async fn end(
        &mut self,
        client: &mut Client,
        commit: bool,
    ) -> (TransactionOutcome, CallResult<()>) {
        let request = EndTxnRequest {
            transactional_id: self.identity.name.to_owned(),
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            committed: commit,
        };
        let version = if self.identity.is_legacy { 3 } else { 5 };
        let (result, is_in_doubt) = self
            .call(client, version, request, |it| it.error_code)
            .await;
        if let (Ok(response), false) = (&result, self.identity.is_legacy) {
            let (id, epoch) = (response.producer_id, response.producer_epoch);
            self.producer.start_epoch(id, epoch);
        }
        let outcome = match &result {
            Ok(_) if commit => TransactionOutcome::Committed,
            Err(_) if commit && is_in_doubt => TransactionOutcome::Unknown,
            Ok(_) | Err(_) => TransactionOutcome::Aborted,
        };
        (outcome, result.map(drop))
    }
}
