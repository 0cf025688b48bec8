//! Collects `/metrics` data on the transactions that this broker coordinates and on coordinators
//! that are still loading their logs.

use std::time::Duration;

use futures_util::future::join_all;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::time::timeout;

use super::Ops;
use crate::coordinators::groups::OFFSETS_TOPIC;
use crate::coordinators::transactions::{TRANSACTIONS_TOPIC, TransactionMetrics};

/// Timeout for querying the coordinators. Prometheus allows 10 s for a scrape.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TopicLabel {
    topic: &'static str,
}

/// A snapshot of the metrics of this broker's coordinators.
#[derive(Debug)]
pub(super) struct CoordinatorMetrics {
    transactions: TransactionMetrics,
    loading: Family<TopicLabel, Gauge>,
}

pub(super) async fn collect(service: &Ops) -> CoordinatorMetrics {
    let (groups, transactions) = (service.groups(), service.transactions());
    let coordinators = transactions.all_local();
    let queries = coordinators.iter().map(|coordinator| {
        let states = coordinator
            .call(|shard| Ok(shard.filter_map(|_, transaction| Some(transaction.state))));
        timeout(TIMEOUT, states)
    });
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

impl CoordinatorMetrics {
    /// Registers all metrics under their full names.
    pub(super) fn register(self, registry: &mut Registry) {
        self.transactions.register(registry);
        let broker_registry = registry.sub_registry_with_prefix("trimaran_broker");
        let help = "Partitions of the topic whose groups or transactions are unavailable because their \
             new coordinator is still loading the log";
        broker_registry.register("coordinators_loading", help, self.loading);
    }
}
