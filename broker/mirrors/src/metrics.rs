//! The metrics of mirrors. Each broker reports the partitions that it leads, summed by topic.

use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use trimaran_api::rest::mirrors::{FailoverVerdict, MirroredTopicStatus};
use trimaran_types::BrokerId;

use super::MirrorOps;
use super::status::largest;

/// The names of mirrors and topics need no escaping.
type Labels = Vec<(&'static str, String)>;
type Gauges = Family<Labels, Gauge<f64, AtomicU64>>;

#[derive(Default)]
struct MirrorMetrics {
    partitions: Gauges,
    lag_records: Gauges,
    lag_seconds: Gauges,
    uncopied_records: Gauges,
    sync_errors: Gauges,
    failover_ready: Gauges,
    purged_records: Gauges,
    fetched_bytes: Family<Labels, Counter>,
}

impl MirrorOps {
    /// Registers the current values.
    pub(crate) fn register_mirror_metrics(&self, registry: &mut Registry) {
        let facts = self.local_facts();
        let metrics = MirrorMetrics::default();
        for mirror in facts.image.mirrors.iter() {
            let status = facts.mirror_status(mirror);
            let labels = vec![("mirror", mirror.name.clone())];
            if let Some(local) = self.local.lock().get(&mirror.name) {
                let bytes = local.progress.fetched_bytes.load(Ordering::Relaxed);
                metrics.fetched_bytes.get_or_create(&labels).inc_by(bytes);
            }
            if facts.syncs.contains_key(&mirror.name) {
                let errors = status.errors.len() + status.skipped_topics.len();
                metrics
                    .sync_errors
                    .get_or_create(&labels)
                    .set(errors as f64);
            }
            if let Some(readiness) = &status.failover {
                let labels = [
                    &labels[..],
                    &[("standby", mirror.scope.standby.to_string())],
                ]
                .concat();
                metrics
                    .failover_ready
                    .get_or_create(&labels)
                    .set(f64::from(readiness.verdict == FailoverVerdict::Ready));
            }
            for topic in &status.topics {
                let labels = [&labels[..], &[("topic", topic.name.to_string())]].concat();
                metrics.add_topic(&labels, topic, self.metadata.broker_id());
            }
        }
        metrics.register(registry.sub_registry_with_prefix("mirror"));
    }
}

impl MirrorMetrics {
    fn register(self, registry: &mut Registry) {
        for (name, help, family) in [
            (
                "partitions",
                "Partitions that this broker leads, by state",
                self.partitions,
            ),
            (
                "lag_records",
                "Offsets of the source that are not copied and committed; omitted while unknown",
                self.lag_records,
            ),
            (
                "lag_seconds",
                "Time since the copy last had everything of the source; omitted while unknown",
                self.lag_seconds,
            ),
            (
                "uncopied_records",
                "Offsets that the source has beyond the end of a promoted copy",
                self.uncopied_records,
            ),
            (
                "sync_errors",
                "Failures in the latest copy of topics, settings and offsets",
                self.sync_errors,
            ),
            (
                "failover_ready",
                "Whether this broker's part of a mirror can fail over, and would lose a minute at most",
                self.failover_ready,
            ),
            (
                "purged_records",
                "Offsets that were skipped, because the source purged them after all its groups had read them",
                self.purged_records,
            ),
        ] {
            registry.register(name, help, family);
        }
        registry.register(
            "fetched_bytes",
            "Bytes of records that were fetched from the source",
            self.fetched_bytes,
        );
    }
    fn add_topic(&self, labels: &Labels, topic: &MirroredTopicStatus, broker: BrokerId) {
        let set = |family: &Gauges, value: Option<f64>| {
            value.map(|value| family.get_or_create(labels).set(value))
        };
        let led: Vec<_> = topic
            .partitions
            .iter()
            .filter(|partition| partition.leader == Some(broker))
            .collect();
        for partition in &led {
            let labels = [&labels[..], &[("state", partition.state.name().to_owned())]].concat();
            self.partitions.get_or_create(&labels).inc();
        }
        if topic.state.is_writable() {
            set(
                &self.uncopied_records,
                topic.lag_records.map(|lag| lag as f64),
            );
        } else if !led.is_empty() {
            let records: Option<u64> = led.iter().map(|partition| partition.lag_records).sum();
            set(&self.lag_records, records.map(|lag| lag as f64));
            set(
                &self.purged_records,
                Some(
                    led.iter()
                        .map(|partition| partition.purged_records as f64)
                        .sum(),
                ),
            );
            set(
                &self.lag_seconds,
                largest(led.iter().map(|partition| partition.lag_ms)).map(|ms| ms as f64 / 1e3),
            );
        }
    }
}
