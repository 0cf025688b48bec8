//! Finds, reports and ends hanging transactions.
//!
//! A transaction hangs if a partition has it open and no coordinator will end it. That follows when
//! an unclean election has discarded its marker or the coordinator's record of it. The outcome is then
//! unknown, so an operator decides.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::replica::{RequiredAcks, RunningTransactionsQuery};
use trimaran_api::rest::transactions::{
    EndHangingTransaction, EndedTransaction, TransactionOutcome,
};
use trimaran_api::rpc::{CallError, Request};
use trimaran_broker_coordinators::runtime::TRANSACTIONS_TOPIC;
use trimaran_commit_log::SnapshotProducer;
use trimaran_data_plane::partition::PartitionRole;
use trimaran_records::{EndMarker, TransactionEnd};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{
    BrokerId, KafkaError, Offset, ProducerId, TopicIdPartition, TopicName, TopicPartition,
};

use super::TransactionOps;
use super::partitions::replica_failure;
use crate::{OpError, OpResult, Reason, RequestContext};

/// The interval between checks. Only a partition whose last stable offset has not advanced since
/// the previous check causes requests.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout of a request to another broker, and of a marker's replication.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of transactions in one request to the coordinators, which keeps it below 1 MB.
const QUERIED_MAX: usize = 2_000;
/// The number of hanging transactions that a broker reports. Further ones appear as these are ended.
const REPORTED_MAX: usize = 20;

/// A transaction that is open in a partition which this broker leads.
#[derive(Debug, Clone)]
pub(crate) struct OpenTransaction {
    id: TopicIdPartition,
    name: TopicPartition,
    first_offset: Offset,
    producer: SnapshotProducer,
}

impl OpenTransaction {
    fn key(&self) -> (ProducerId, TopicPartition) {
        (self.producer.producer, self.name.clone())
    }

    fn problem(&self) -> Problem {
        let Self {
            name, first_offset, ..
        } = self;
        Problem {
            kind: kinds::HANGING_TRANSACTION.to_owned(),
            severity: Severity::Critical,
            summary: format!(
                "a hanging transaction stops read_committed consumers of {name} at offset {first_offset}"
            ),
            cause: format!(
                "no coordinator will end this transaction of producer {}; its marker or the \
                 coordinator's record of it was lost, usually in an unclean election",
                self.producer.producer
            ),
            remedy: format!(
                "if the application aborted it: trimaran transaction abort {name} --offset \
                 {first_offset}; if it committed it: trimaran transaction commit {name} --offset \
                 {first_offset}"
            ),
            partitions: 1,
        }
    }
}

impl TransactionOps {
    /// Checks the partitions that this broker leads for hanging transactions. Never returns.
    pub async fn watch_hanging_transactions(self) {
        let mut previous = BTreeSet::new();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let current = self.unstable_offsets();
            let stalled = current.intersection(&previous);
            let stalled: Vec<TopicIdPartition> = stalled.map(|(id, _)| *id).collect();
            match Box::pin(self.find_hanging(&stalled)).await {
                Ok(hanging) => *self.hanging.lock() = hanging,
                Err(error) => tracing::debug!(%error, "cannot check for hanging transactions now"),
            }
            previous = current;
        }
    }

    /// Returns a problem for each hanging transaction that still blocks its partition.
    pub(crate) fn hanging_problems(&self) -> Vec<Problem> {
        let is_blocking = |open: &&OpenTransaction| {
            let status = self.replicas.get(open.id).map(|replica| replica.status());
            status.is_some_and(|status| {
                status.role == PartitionRole::Leader
                    && status
                        .first_unstable
                        .is_some_and(|first| first <= open.first_offset)
            })
        };
        let hanging = self.hanging.lock();
        let reported = hanging.iter().filter(is_blocking).take(REPORTED_MAX);
        reported.map(OpenTransaction::problem).collect()
    }

    /// Commits or aborts a hanging transaction in one partition. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails if no transaction begins at the offset, if its coordinator will end it, or if the leader
    /// or any transaction coordinator is unavailable.
    pub async fn end_hanging_transaction(
        &self,
        context: &RequestContext,
        request: &EndHangingTransaction,
    ) -> OpResult<EndedTransaction> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = Box::pin(self.end_at_leader(request)).await;
        let action = match request.outcome {
            TransactionOutcome::Abort => "abort_transaction",
            TransactionOutcome::Commit => "commit_transaction",
        };
        self.authorizer
            .audit_change(context, action, Resource::CLUSTER, json!(request), &result);
        result
    }

    async fn end_at_leader(&self, request: &EndHangingTransaction) -> OpResult<EndedTransaction> {
        let name = requested_partition(request);
        let id = self.metadata.partition_id(&name)?;
        let image = self.metadata.image();
        let leader = image.partition(id).and_then(|state| state.leader);
        let leader = leader.ok_or_else(|| {
            OpError::new(
                KafkaError::LeaderNotAvailable,
                format!("{name} has no leader"),
            )
        })?;
        if leader == self.metadata.broker_id() {
            return self.end_local_hanging_transaction(request).await;
        }
        let forwarded = Request::post(paths::END_HANGING_TRANSACTION).json(request);
        self.call_broker(leader, forwarded.timeout(2 * TIMEOUT))
            .await
    }

    /// Ends a hanging transaction as the partition's leader. It checks no permission, because the
    /// broker that received the request has done so.
    ///
    /// # Errors
    /// Fails like [`Self::end_hanging_transaction`].
    pub async fn end_local_hanging_transaction(
        &self,
        request: &EndHangingTransaction,
    ) -> OpResult<EndedTransaction> {
        let name = requested_partition(request);
        let first_offset = request.first_offset;
        let id = self.metadata.partition_id(&name)?;
        let not_found = |cause: &str| {
            let message = format!(
                "no hanging transaction begins at offset {first_offset} of {name}: {cause}"
            );
            OpError::new(KafkaError::InvalidRequest, message).with_reason(Reason::NotFound)
        };
        if self
            .metadata
            .image()
            .mirrors
            .read_only_phase(id.topic_id)
            .is_some()
        {
            return Err(not_found("only its source ends a mirror's transactions"));
        }
        self.replicas.offsets(id).await.map_err(replica_failure)?;
        let mut open = self.open_transactions(id).await?;
        open.retain(|transaction| transaction.first_offset == first_offset);
        if open.is_empty() {
            return Err(not_found("`trimaran health` lists those that hang"));
        }
        let hanging = self.select_hanging(open).await?.pop();
        let hanging = hanging.ok_or_else(|| not_found("its coordinator ends this one"))?;
        let SnapshotProducer {
            producer, epoch, ..
        } = hanging.producer;
        let marker = EndMarker {
            end: match request.outcome {
                TransactionOutcome::Abort => TransactionEnd::Abort,
                TransactionOutcome::Commit => TransactionEnd::Commit,
            },
            // A higher epoch would fence the producer's coordinator.
            coordinator_epoch: hanging.producer.coordinator_epoch.unwrap_or(0),
            timestamp: self.metadata.now(),
        };
        let batches = vec![marker.to_batch(producer, epoch)];
        let appended = self
            .replicas
            .append(id, batches, RequiredAcks::All, TIMEOUT);
        appended.await.map_err(replica_failure)?;
        self.hanging
            .lock()
            .retain(|open| (open.id, open.first_offset) != (id, first_offset));
        Ok(EndedTransaction {
            producer_id: producer.0,
            outcome: request.outcome,
        })
    }

    /// Returns the transactions of `query` that this broker's coordinators will end. It checks no
    /// permission, because only brokers call it.
    ///
    /// # Errors
    /// Fails if a coordinator has moved or is loading.
    pub async fn select_running_transactions(
        &self,
        query: RunningTransactionsQuery,
    ) -> OpResult<Vec<(ProducerId, TopicPartition)>> {
        Ok(self.transaction_coordinators.select_running(query).await?)
    }

    /// Returns the first unstable offset of each led partition that has one. A mirror's transactions
    /// have their coordinators in the source.
    fn unstable_offsets(&self) -> BTreeSet<(TopicIdPartition, Offset)> {
        let replicas = self.replicas.table().all();
        let offsets = replicas.iter().filter_map(|replica| {
            let status = replica.status();
            let is_writable = status.role == PartitionRole::Leader && status.mirror.is_none();
            let first_unstable = status.first_unstable.filter(|_| is_writable)?;
            Some((replica.id(), first_unstable))
        });
        offsets.collect()
    }

    async fn find_hanging(&self, stalled: &[TopicIdPartition]) -> OpResult<Vec<OpenTransaction>> {
        let mut open = Vec::new();
        for id in stalled {
            // A replica that has just been closed must not hide the others.
            open.extend(self.open_transactions(*id).await.unwrap_or_default());
        }
        let mut hanging = Vec::new();
        for chunk in open.chunks(QUERIED_MAX) {
            hanging.extend(self.select_hanging(chunk.to_vec()).await?);
        }
        Ok(hanging)
    }

    /// Returns a partition's open transactions, the earliest first.
    async fn open_transactions(&self, id: TopicIdPartition) -> OpResult<Vec<OpenTransaction>> {
        let Some(replica) = self.replicas.get(id) else {
            return Ok(Vec::new());
        };
        let producers = replica.producers().await.map_err(replica_failure)?;
        let open = producers.into_iter().filter_map(|producer| {
            Some(OpenTransaction {
                id,
                name: replica.topic().clone(),
                first_offset: producer.transaction_start?,
                producer,
            })
        });
        let mut open: Vec<OpenTransaction> = open.collect();
        open.sort_by_key(|transaction| transaction.first_offset);
        Ok(open)
    }

    /// Returns those of `open` that hang.
    ///
    /// A coordinator knows a partition from before the transaction's first record until after its
    /// marker. A transaction therefore hangs if the leader has it open both before and after a query
    /// in which no coordinator knows it.
    fn select_hanging(
        &self,
        mut open: Vec<OpenTransaction>,
    ) -> BoxFuture<'_, OpResult<Vec<OpenTransaction>>> {
        Box::pin(async move {
            let running = self.query_coordinators(&open).await?;
            open.retain(|transaction| !running.contains(&transaction.key()));
            let mut hanging = Vec::new();
            for unknown in open.chunk_by(|left, right| left.id == right.id) {
                let id = unknown[0].id;
                // This confirms the leadership. A deposed leader receives no marker.
                if self.replicas.offsets(id).await.is_err() {
                    continue;
                }
                let mut still_open = self.open_transactions(id).await?;
                still_open.retain(|transaction| {
                    let mut earlier = unknown.iter();
                    earlier.any(|earlier| earlier.first_offset == transaction.first_offset)
                });
                hanging.extend(still_open);
            }
            Ok(hanging)
        })
    }

    /// Asks all transaction coordinators, because a log does not record transactional ids.
    async fn query_coordinators(
        &self,
        open: &[OpenTransaction],
    ) -> OpResult<BTreeSet<(ProducerId, TopicPartition)>> {
        let queries = self.coordinators_by_broker()?.into_iter();
        let queries = queries.map(|(broker, coordinators)| async move {
            let query = RunningTransactionsQuery {
                coordinators,
                open: open.iter().map(OpenTransaction::key).collect(),
            };
            if broker == self.metadata.broker_id() {
                return self.select_running_transactions(query).await;
            }
            let request = Request::post(paths::RUNNING_TRANSACTIONS).json(&query);
            self.call_broker(broker, request.timeout(TIMEOUT)).await
        });
        Ok(try_join_all(queries).await?.into_iter().flatten().collect())
    }

    /// Groups the partitions of `__transaction_state` by their leaders.
    fn coordinators_by_broker(&self) -> OpResult<BTreeMap<BrokerId, Vec<TopicIdPartition>>> {
        let image = self.metadata.image();
        let name = TopicName::new(TRANSACTIONS_TOPIC).expect("a valid name");
        let mut by_broker: BTreeMap<BrokerId, Vec<TopicIdPartition>> = BTreeMap::new();
        let Some(topic) = image.topics.by_name(&name) else {
            return Ok(by_broker);
        };
        for (partition, state) in topic.partitions() {
            let leader = state.leader.ok_or_else(|| {
                let message = format!("{name}-{partition} has no leader");
                OpError::new(KafkaError::CoordinatorNotAvailable, message)
            })?;
            by_broker.entry(leader).or_default().push(TopicIdPartition {
                topic_id: topic.topic_id,
                partition,
            });
        }
        Ok(by_broker)
    }

    pub async fn call_broker<T: serde::de::DeserializeOwned>(
        &self,
        broker: BrokerId,
        request: Request,
    ) -> OpResult<T> {
        let unavailable = |cause: String| {
            let message = format!("broker {broker} is unavailable: {cause}");
            OpError::new(KafkaError::BrokerNotAvailable, message)
        };
        let image = self.metadata.image();
        let registration = image.brokers.get(broker);
        let registration = registration.ok_or_else(|| unavailable("it was removed".to_owned()))?;
        let address = &registration.inter_node_address;
        let response = Box::pin(self.peers.call(broker, address, request)).await;
        response.map_err(|error| match error {
            CallError::Refused(rejection) => OpError::relayed(rejection),
            error => unavailable(error.to_string()),
        })
    }
}

fn requested_partition(request: &EndHangingTransaction) -> TopicPartition {
    TopicPartition {
        topic: request.topic.clone(),
        partition: request.partition,
    }
}
