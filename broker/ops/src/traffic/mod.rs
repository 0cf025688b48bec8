//! [`Traffic`]: counts the records that clients produce and fetch.

mod breakdown;
pub mod notable;
mod throughput;

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use thread_local::ThreadLocal;
use tokio::time::Instant;
use trimaran_api::rest::summary::ThroughputSample;
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::MetadataImage;
use trimaran_types::TopicIdPartition;

use self::breakdown::{Breakdown, Tally};
use self::throughput::{ThroughputHistory, TrafficTotals, until_next_sample};
use crate::RequestContext;

pub(crate) use breakdown::Rates;
pub(crate) use throughput::merge_throughput;

/// The totals of this broker's client traffic, and their recent rates.
#[derive(Debug, Default)]
pub struct Traffic {
    produced_records: Counter,
    produced_bytes: Counter,
    fetched_records: Counter,
    fetched_bytes: Counter,
    fetched_zero_copy_bytes: Counter,
    throughput: Mutex<ThroughputHistory>,
    /// The traffic that `breakdown` has not collected yet. Requests of different threads share no lock.
    tallies: ThreadLocal<Mutex<Tally>>,
    breakdown: Mutex<Breakdown>,
    /// The recent slow and rejected requests.
    pub notable: notable::NotableRequests,
}

impl Traffic {
    /// Counts records that their leader has accepted, and the `bytes` of their batches.
    pub fn produced(
        &self,
        context: &RequestContext,
        partition: TopicIdPartition,
        records: usize,
        bytes: usize,
    ) {
        self.produced_records.inc_by(records as u64);
        self.produced_bytes.inc_by(bytes as u64);
        self.tallies.get_or_default().lock().add(
            context,
            partition,
            TrafficTotals {
                produced_records: records as u64,
                produced_bytes: bytes as u64,
                ..TrafficTotals::default()
            },
        );
    }

    /// Counts records that were read for clients, and the `bytes` of their batches.
    pub fn fetched(
        &self,
        context: &RequestContext,
        partition: TopicIdPartition,
        records: usize,
        bytes: usize,
    ) {
        if records == 0 && bytes == 0 {
            return;
        }
        self.fetched_records.inc_by(records as u64);
        self.fetched_bytes.inc_by(bytes as u64);
        self.tallies.get_or_default().lock().add(
            context,
            partition,
            TrafficTotals {
                fetched_records: records as u64,
                fetched_bytes: bytes as u64,
                ..TrafficTotals::default()
            },
        );
    }

    /// Counts fetched `bytes` that are sent from their file without being copied.
    pub(crate) fn fetched_zero_copy(&self, bytes: usize) {
        self.fetched_zero_copy_bytes.inc_by(bytes as u64);
    }

    /// Returns the breakdown, after adding the tallies of all threads to it.
    fn breakdown(&self) -> MutexGuard<'_, Breakdown> {
        let mut breakdown = self.breakdown.lock();
        for tally in &self.tallies {
            let tally = std::mem::take(&mut *tally.lock());
            breakdown.collect(tally);
        }
        breakdown
    }

    /// Samples the produced and fetched counters into the throughput history. It never returns.
    pub async fn sample_throughput(self: Arc<Self>) {
        loop {
            let totals = TrafficTotals {
                produced_records: self.produced_records.get(),
                produced_bytes: self.produced_bytes.get(),
                fetched_records: self.fetched_records.get(),
                fetched_bytes: self.fetched_bytes.get(),
            };
            let now = wall_clock::now();
            self.throughput.lock().record(now, totals);
            self.breakdown().advance(Instant::now());
            tokio::time::sleep(until_next_sample(now)).await;
        }
    }

    /// Returns the recent throughput, oldest first.
    pub(crate) fn throughput(&self) -> Vec<ThroughputSample> {
        self.throughput.lock().samples()
    }

    /// Returns the recent traffic by partition and by client.
    pub(crate) fn rates(&self) -> Rates {
        self.breakdown().rates(Instant::now())
    }

    /// Adds the totals of the busiest topics and principals to the metrics page.
    pub(crate) fn register_breakdown(&self, registry: &mut Registry, image: &MetadataImage) {
        let copy = self.breakdown().clone();
        copy.register(registry, image);
    }

    /// Adds the totals to the metrics page.
    pub(crate) fn register(&self, registry: &mut Registry) {
        for (name, help, counter) in [
            (
                "produced_records",
                "Records received from clients",
                &self.produced_records,
            ),
            (
                "produced_bytes",
                "Bytes of record batches received from clients",
                &self.produced_bytes,
            ),
            (
                "fetched_records",
                "Records sent to clients",
                &self.fetched_records,
            ),
            (
                "fetched_bytes",
                "Bytes of record batches read for clients",
                &self.fetched_bytes,
            ),
            (
                "fetched_zero_copy_bytes",
                "Fetched bytes that were sent with sendfile",
                &self.fetched_zero_copy_bytes,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_test_replicas::{image, partition};

    use super::*;

    #[test]
    fn traffic_of_every_thread_is_counted_once_while_the_breakdown_is_read() {
        let traffic = Traffic::default();
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let context = RequestContext::internal(Duration::from_secs(1));
                    for _ in 0..1_000 {
                        traffic.produced(&context, partition(1, 0), 1, 10);
                    }
                });
                scope.spawn(|| drop(traffic.rates()));
            }
        });
        let (mut registry, mut text) = (Registry::default(), String::new());
        traffic.register_breakdown(&mut registry, &image("t", &[Some(1)]));
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(
            text.contains("topic_produced_bytes_total{topic=\"t\"} 40000\n"),
            "{text}"
        );
    }
}
