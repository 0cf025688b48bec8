//! Describes, lists and counts the transactions that this broker coordinates.

use std::time::Duration;

use futures_util::future::join_all;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::time::timeout;
use trimaran_broker_coordinators::runtime::{CoordinationError, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use trimaran_broker_coordinators::transactions::{
    DescribeTransaction, ListStates, ListTransactions, TransactionListing, TransactionMetrics,
};
use trimaran_coordinator::{Pattern, Transaction};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, ProducerId, Timestamp};

use super::{TransactionOps, producer_error};
use crate::security::is_topic_visible;
use crate::{OpError, OpResult, RequestContext};

/// Timeout for querying the coordinators for metrics. Prometheus allows 10 s for a scrape.
const METRICS_TIMEOUT: Duration = Duration::from_secs(1);

/// Selects the transactional ids to list. An empty list matches all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionFilter {
    /// The names of the states. An unknown name matches nothing.
    pub states: Vec<String>,
    /// The producer ids.
    pub producers: Vec<ProducerId>,
    /// Matches only transactions that started more than this many milliseconds ago.
    pub min_duration_ms: Option<u64>,
    /// A regular expression that the whole transactional id must match.
    pub id_pattern: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TopicLabel {
    topic: &'static str,
}

/// A snapshot of the metrics of this broker's transactions, and of the coordinators that are still
/// loading their logs.
#[derive(Debug)]
pub(crate) struct CoordinatorMetrics {
    transactions: TransactionMetrics,
    loading: Family<TopicLabel, Gauge>,
}

impl CoordinatorMetrics {
    /// Registers all metrics under their full names.
    pub(crate) fn register(self, registry: &mut Registry) {
        self.transactions.register(registry);
        let broker_registry = registry.sub_registry_with_prefix("trimaran_broker");
        let help = "Partitions of the topic whose groups or transactions are unavailable because their \
             new coordinator is still loading the log";
        broker_registry.register("coordinators_loading", help, self.loading);
    }
}

impl TransactionOps {
    /// Returns the state of a transactional id.
    ///
    /// It needs Describe on the id, and leaves out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the id is unknown, or this broker is not its coordinator.
    pub async fn describe_transaction(
        &self,
        context: &RequestContext,
        transactional_id: &str,
    ) -> OpResult<Transaction> {
        let access = self.authorizer.access(context);
        access.require(
            Operation::Describe,
            Resource::transactional_id(transactional_id),
        )?;
        let (id, coordinator) = self.local_transaction_coordinator(transactional_id)?;
        let described = coordinator.send(DescribeTransaction(id)).await;
        let transaction = described.map_err(|error| producer_error(&error))?;
        let mut transaction = transaction.ok_or_else(|| {
            let message = format!("there is no transactional id '{transactional_id}'");
            OpError::new(KafkaError::TransactionalIdNotFound, message)
        })?;
        transaction
            .partitions
            .retain(|it| is_topic_visible(&access, &it.topic));
        Ok(transaction)
    }

    /// Lists the transactional ids that this broker coordinates. Tools query every broker.
    ///
    /// The list has only the ids that the caller may describe.
    ///
    /// # Errors
    /// Fails if the pattern is invalid, or a coordinator does not respond.
    pub async fn list_transactions(
        &self,
        context: &RequestContext,
        filter: TransactionFilter,
    ) -> OpResult<Vec<TransactionListing>> {
        let pattern = filter.id_pattern.as_deref().map(Pattern::new).transpose();
        let pattern = pattern.map_err(|error| {
            OpError::new(KafkaError::InvalidRegularExpression, error.to_string())
        })?;
        let ago =
            |duration_ms| Timestamp(self.metadata.now().0.saturating_sub_unsigned(duration_ms));
        let request = ListTransactions {
            states: filter.states,
            producers: filter.producers,
            started_before: filter.min_duration_ms.map(ago),
            pattern,
        };
        let coordinators = self.transaction_coordinators.all_local();
        let queries = coordinators.iter().map(|it| it.send(request.clone()));
        let mut all: Vec<TransactionListing> = Vec::new();
        for listings in join_all(queries).await {
            match listings {
                Ok(listings) => all.extend(listings),
                // These ids have moved to another broker.
                Err(CoordinationError::NotCoordinator) => {}
                Err(error) => {
                    let code = KafkaError::CoordinatorLoadInProgress;
                    return Err(OpError::new(code, error.to_string()));
                }
            }
        }
        let access = self.authorizer.access(context);
        all.retain(|it| {
            access.is_visible(
                Operation::Describe,
                Resource::transactional_id(it.id.as_str()),
            )
        });
        Ok(all)
    }

    /// Collects the metrics of this broker's transactions and loading coordinators.
    ///
    /// It reads as the broker itself. The metrics page checks the permission of its caller.
    pub(crate) async fn transaction_metrics(&self) -> CoordinatorMetrics {
        let (groups, transactions) = (&self.group_coordinators, &self.transaction_coordinators);
        let coordinators = transactions.all_local();
        let queries = coordinators
            .iter()
            .map(|it| timeout(METRICS_TIMEOUT, it.send(ListStates)));
        let results = join_all(queries).await.into_iter();
        let states: Option<Vec<_>> = results.map(|result| result.ok()?.ok()).collect();
        let states = states.map(|states| states.concat());
        let counts = transactions.shared().counts.clone();
        let loading = Family::<TopicLabel, Gauge>::default();
        for (topic, count) in [
            (OFFSETS_TOPIC, groups.loading().count()),
            (TRANSACTIONS_TOPIC, transactions.loading().count()),
        ] {
            loading.get_or_create(&TopicLabel { topic }).set(count);
        }
        CoordinatorMetrics {
            transactions: TransactionMetrics::new(counts, states.as_deref()),
            loading,
        }
    }
}
