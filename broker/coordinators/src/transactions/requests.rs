//! The requests that a transaction coordinator serves.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_coordinator::{
    EndTransaction, Initialize, Pattern, ProducerIdentity, Transaction, TransactionError,
    TransactionState, TransactionVersion, TransactionalId,
};
use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerId, Timestamp, TopicName, TopicPartition};

use super::connection_order::ConnectionId;
use super::shard::TransactionShard;
use crate::runtime::{CoordinationError, Obstacle, Request};

/// Assigns a transactional id to a new producer, and fences the previous one.
#[derive(Debug)]
pub struct InitProducer {
    /// The producer's request.
    pub request: Initialize,
    /// An unused producer id, for the retry after [`TransactionError::NeedsProducerId`].
    pub new_producer_id: Option<ProducerId>,
}

impl Request<TransactionShard> for InitProducer {
    type Response = ProducerIdentity;

    fn apply(self, shard: &mut TransactionShard) -> Result<ProducerIdentity, CoordinationError> {
        let (now, transactions) = (shard.wall_time, &mut shard.transactions);
        let decision = transactions.init_producer_id(now, &self.request, self.new_producer_id);
        shard.apply_decision(decision)
    }
}

/// The origin of a request that adds partitions to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddedBy {
    /// A producer that does not bump its epoch with each transaction, on this connection.
    Producer(ConnectionId),
    /// A partition's leader, for a producer that bumps its epoch with each transaction (KIP-890).
    PartitionLeader,
}

/// Adds partitions to a transaction, and begins the transaction if there is none.
#[derive(Debug, Clone)]
pub struct AddPartitions {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer's id and epoch.
    pub sender: ProducerIdentity,
    /// The partitions. Each must be in this broker's metadata, because it would otherwise get no
    /// marker.
    pub partitions: BTreeSet<TopicPartition>,
    /// The origin of the request.
    pub added_by: AddedBy,
}

impl Request<TransactionShard> for AddPartitions {
    type Response = ();

    /// The previous transaction's markers are usually still being written.
    fn obstacle(&self) -> Option<Obstacle<TransactionShard>> {
        let id = self.id.clone();
        Some(Box::new(move |shard| {
            let state = shard.transactions.get(&id).map(|known| known.state);
            matches!(
                state,
                Some(TransactionState::PrepareCommit | TransactionState::PrepareAbort)
            )
        }))
    }

    fn apply(self, shard: &mut TransactionShard) -> Result<(), CoordinationError> {
        let protocol = match self.added_by {
            AddedBy::Producer(_) => TransactionVersion(1),
            AddedBy::PartitionLeader => TransactionVersion::V2,
        };
        let (id, now, transactions) = (self.id, shard.wall_time, &mut shard.transactions);
        let state_before = transactions.get(&id).map(|known| known.state);
        let decision =
            transactions.add_partitions(now, &id, self.sender, self.partitions, protocol);
        shard.apply_decision(decision)?;
        if let AddedBy::Producer(connection) = self.added_by {
            match state_before {
                Some(TransactionState::CompleteCommit | TransactionState::CompleteAbort) => {
                    shard.connections.track(id, connection);
                }
                // The first transaction of an epoch is not tracked: no earlier one can have sent an
                // `EndTxn`.
                _ => shard.connections.record_use(&id, connection),
            }
        }
        Ok(())
    }
}

/// Checks that a partition is part of the sender's ongoing transaction.
#[derive(Debug)]
pub struct CheckPartition {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer's id and epoch.
    pub sender: ProducerIdentity,
    /// The partition.
    pub partition: TopicPartition,
}

impl Request<TransactionShard> for CheckPartition {
    type Response = ();

    fn apply(self, shard: &mut TransactionShard) -> Result<(), CoordinationError> {
        let transactions = &shard.transactions;
        Ok(transactions.check_partition(&self.id, self.sender, &self.partition)?)
    }
}

/// Decides the outcome of a transaction. The response is the producer's next id and epoch, and the
/// markers are written afterwards.
#[derive(Debug)]
pub struct PrepareEnd {
    /// The connection on which the producer sent the request.
    pub connection: ConnectionId,
    /// The producer's request.
    pub request: EndTransaction,
    /// An unused producer id, for the retry after [`TransactionError::NeedsProducerId`].
    pub new_producer_id: Option<ProducerId>,
}

impl Request<TransactionShard> for PrepareEnd {
    type Response = ProducerIdentity;

    fn apply(self, shard: &mut TransactionShard) -> Result<ProducerIdentity, CoordinationError> {
        let (request, id) = (&self.request, &self.request.id);
        if request.end == TransactionEnd::Commit && !shard.commit_hold.admit() {
            return Err(TransactionError::ConcurrentTransactions { id: id.clone() }.into());
        }
        let producer = shard.transactions.get(id).map(Transaction::identity);
        // With KIP-890, a delayed request has an old epoch.
        if request.protocol < TransactionVersion::V2
            && producer == Some(request.sender)
            && !shard.connections.admit_end(id, self.connection)
        {
            let error = TransactionError::StaleConnection { id: id.clone() };
            tracing::info!(%error, "rejected an EndTxn request");
            return Err(error.into());
        }
        let now = shard.wall_time;
        let decision = shard.transactions.end(now, request, self.new_producer_id);
        shard.apply_decision(decision)
    }
}

/// Completes a transaction after all its markers are written.
#[derive(Debug)]
pub(super) struct CompleteTransaction {
    pub(super) id: TransactionalId,
    /// The producer id and epoch in the markers.
    pub(super) identity: ProducerIdentity,
    /// The load of the coordinator's state that wrote the markers.
    pub(super) load_start: ConnectionId,
}

impl Request<TransactionShard> for CompleteTransaction {
    type Response = ();

    fn apply(self, shard: &mut TransactionShard) -> Result<(), CoordinationError> {
        // A queued request outlives a reload, after which the markers are written again. If the next
        // transaction could begin before that, one of those markers would end it.
        if self.load_start != shard.load_start {
            return Ok(());
        }
        let (now, transactions) = (shard.wall_time, &mut shard.transactions);
        let decision = transactions.markers_written(now, &self.id, self.identity);
        shard.apply_decision(decision)
    }
}

/// Returns the state of a transactional id, if the coordinator knows the id.
#[derive(Debug)]
pub struct DescribeTransaction(pub TransactionalId);

impl Request<TransactionShard> for DescribeTransaction {
    type Response = Option<Transaction>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        Ok(shard.transactions.get(&self.0).cloned())
    }
}

/// Lists the transactional ids that match all filters. An empty list matches every id.
#[derive(Debug, Clone)]
pub struct ListTransactions {
    /// The names of the states to list.
    pub states: Vec<String>,
    /// The producer ids to list.
    pub producers: Vec<ProducerId>,
    /// Lists only transactions that started before this time.
    pub started_before: Option<Timestamp>,
    /// A regular expression that the whole transactional id must match.
    pub pattern: Option<Pattern>,
}

/// One entry of a list of transactional ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionListing {
    /// The transactional id.
    pub id: TransactionalId,
    /// Its current producer id.
    pub producer: ProducerId,
    /// The state of its latest transaction.
    pub state: TransactionState,
}

impl ListTransactions {
    fn includes(&self, id: &TransactionalId, transaction: &Transaction) -> bool {
        let state = transaction.state.as_str();
        // As in Kafka, the time filter ignores the state, and an id without a transaction has the
        // start time -1.
        let started_at = transaction.started_at.unwrap_or(Timestamp(-1));
        (self.states.is_empty() || self.states.iter().any(|name| name == state))
            && (self.producers.is_empty() || self.producers.contains(&transaction.producer))
            && self.started_before.is_none_or(|limit| started_at < limit)
            && (self.pattern.as_ref()).is_none_or(|pattern| pattern.matches(id.as_str()))
    }
}

impl Request<TransactionShard> for ListTransactions {
    type Response = Vec<TransactionListing>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        let all = shard.transactions.iter();
        let included = all.filter(|(id, transaction)| self.includes(id, transaction));
        let listings = included.map(|(id, transaction)| TransactionListing {
            id: id.clone(),
            producer: transaction.producer,
            state: transaction.state,
        });
        Ok(listings.collect())
    }
}

/// Lists the transactional ids whose open transactions include a topic of this name.
#[derive(Debug)]
pub struct ListTopicWriters(pub TopicName);

impl Request<TransactionShard> for ListTopicWriters {
    type Response = Vec<TransactionalId>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        Ok(writers_of(shard, |topic| *topic == self.0))
    }
}

fn writers_of(
    shard: &TransactionShard,
    is_selected: impl Fn(&TopicName) -> bool,
) -> Vec<TransactionalId> {
    let writers = shard.transactions.iter().filter(|(_, transaction)| {
        transaction.state == TransactionState::Ongoing
            && transaction
                .partitions
                .iter()
                .any(|it| is_selected(&it.topic))
    });
    writers.map(|(id, _)| id.clone()).collect()
}

/// Aborts the open transactions that include a topic with one of these names, and returns their ids.
#[derive(Debug, Clone)]
pub struct AbortTopicWriters {
    /// The names.
    pub topics: Arc<BTreeSet<TopicName>>,
    /// Whether to only return the ids.
    pub is_dry_run: bool,
}

impl Request<TransactionShard> for AbortTopicWriters {
    type Response = Vec<TransactionalId>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        let writers = writers_of(shard, |topic| self.topics.contains(topic));
        if !self.is_dry_run {
            for decision in shard
                .transactions
                .abort_ongoing(shard.wall_time, |id| writers.contains(id))
            {
                shard.apply_decision(decision)?;
            }
        }
        Ok(writers)
    }
}

/// Selects the open transactions that this coordinator will end. Each is given by its producer and
/// one of its partitions.
#[derive(Debug, Clone)]
pub(super) struct SelectRunning(pub(super) Arc<BTreeSet<(ProducerId, TopicPartition)>>);

impl Request<TransactionShard> for SelectRunning {
    type Response = Vec<(ProducerId, TopicPartition)>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        let mut running = Vec::new();
        // A transaction has partitions only until all its markers are written.
        for (_, transaction) in shard.transactions.iter() {
            let partitions = transaction.partitions.iter();
            let parts = partitions.map(|partition| (transaction.producer, partition.clone()));
            running.extend(parts.filter(|part| self.0.contains(part)));
        }
        Ok(running)
    }
}

/// Returns the state of every transactional id, for the metrics.
#[derive(Debug)]
pub struct ListStates;

impl Request<TransactionShard> for ListStates {
    type Response = Vec<TransactionState>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        let all = shard.transactions.iter();
        Ok(all.map(|(_, transaction)| transaction.state).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use trimaran_broker_cluster::ControllerClient;
    use trimaran_broker_cluster::peer::PeerClient;
    use trimaran_broker_cluster::peer::routing::PartitionRouter;
    use trimaran_records::TransactionEnd;
    use trimaran_test_replicas::{TestReplicas, image, partition, uuid, with_topic};
    use trimaran_transport::Connector;
    use trimaran_types::{BrokerId, ClusterId, PartitionIndex, TopicName};

    use super::*;
    use crate::transactions::{
        MarkerSender, TRANSACTIONS_TOPIC, TransactionCoordinators, TransactionsConfig,
        TransactionsContext,
    };

    #[tokio::test]
    async fn completion_from_an_earlier_load_does_not_release_the_next_transaction() {
        let earlier_load = ConnectionId(Instant::now());
        let coordinators = coordinators_without_markers().await;
        let coordinator = coordinators.local_for_key("tx").unwrap();
        let id = || TransactionalId::new("tx").unwrap();
        let initialize = InitProducer {
            request: Initialize {
                id: id(),
                timeout_ms: 60_000,
                current: None,
            },
            new_producer_id: Some(ProducerId(1)),
        };
        let sender = coordinator.send(initialize).await.unwrap();
        let add = AddPartitions {
            id: id(),
            sender,
            partitions: BTreeSet::from([TopicPartition {
                topic: TopicName::new("t").unwrap(),
                partition: PartitionIndex(0),
            }]),
            added_by: AddedBy::PartitionLeader,
        };
        coordinator.send(add).await.unwrap();
        let end = PrepareEnd {
            connection: ConnectionId(Instant::now()),
            request: EndTransaction {
                id: id(),
                sender,
                end: TransactionEnd::Abort,
                protocol: TransactionVersion::V2,
            },
            new_producer_id: None,
        };
        let identity = coordinator.send(end).await.unwrap();

        let complete = CompleteTransaction {
            id: id(),
            identity,
            load_start: earlier_load,
        };
        coordinator.send(complete).await.unwrap();
        let described = coordinator.send(DescribeTransaction(id())).await.unwrap();
        assert_eq!(described.unwrap().state, TransactionState::PrepareAbort);
    }

    /// Returns coordinators that cannot write a marker to `t-0`.
    async fn coordinators_without_markers() -> TransactionCoordinators {
        let local = TestReplicas::new().await;
        let image = Arc::new(with_topic(
            &image("t", &[Some(1)]),
            TRANSACTIONS_TOPIC,
            2,
            3,
        ));
        local.host(&image).await;
        let (sender, images) = tokio::sync::watch::channel(Arc::clone(&image));
        let connector = Connector::new(Duration::from_secs(10));
        let controllers = Arc::new(ControllerClient::new(
            connector.clone(),
            vec!["127.0.0.1:1".to_owned()],
        ));
        tokio::spawn(async move { sender.closed().await });
        local.require_more_replicas(partition(1, 0)).await;
        let peers = PeerClient::new(connector, ClusterId::from_uuid(uuid(1)));
        let router = PartitionRouter::new(BrokerId(1), images.clone(), local.replicas(), peers);
        let context = TransactionsContext::new(
            TransactionsConfig::default(),
            MarkerSender::new(images.clone(), router, Arc::clone(&controllers)),
        );
        TransactionCoordinators::new(BrokerId(1), images, local.replicas(), controllers, context)
    }
}
