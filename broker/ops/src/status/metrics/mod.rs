//! [`Metrics`]: the broker's counters and the metrics page.
//!
//! Events are counted as they happen. Current state, such as partitions and positions, is read from
//! the registered observers on each scrape. The labels are routes and statuses, both of which are
//! bounded.

mod latency_histogram;
mod load;
mod requests;
mod space;
mod sync_times;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::{Metric, Registry};

use super::security::SecurityStatus;
use crate::traffic::Traffic;
pub(super) use load::register_load;
pub use requests::RequestMetrics;
pub(super) use space::register_space;
pub use sync_times::SyncTimes;

/// Gauges that are also exported under the name that an earlier release gave them.
const DEPRECATED_NAMES: &[(&str, &str)] = &[
    ("damaged_logs", "damaged_logs_kept"),
    ("heartbeat_successful", "heartbeat_answered"),
    (
        "log_dir_replicas_failed_to_open",
        "log_dir_replicas_not_made",
    ),
    (
        "log_dir_replicas_out_of_space",
        "log_dir_replicas_lacking_room",
    ),
    ("replicas_rebuilt", "replicas_begun_anew"),
    ("stray_logs", "stray_logs_kept"),
];

/// Registers a gauge under its name and, if it has one, under its deprecated name.
fn register_gauge(registry: &mut Registry, name: &str, help: &str, gauge: impl Metric + Clone) {
    if let Some((_, deprecated)) = DEPRECATED_NAMES
        .iter()
        .find(|(current, _)| *current == name)
    {
        let help = format!("Deprecated name of trimaran_broker_{name}");
        registry.register(*deprecated, help, gauge.clone());
    }
    registry.register(name, help, gauge);
}

/// A gauge sample of the broker's state, as `(name, help, value)`.
pub type Observation = (&'static str, &'static str, u64);

type Observer = Box<dyn Fn() -> Vec<Observation> + Send + Sync>;

/// A gauge sample of a log directory, as `(name, help, directory path, value)`.
pub type DirObservation = (&'static str, &'static str, String, u64);

type DirObserver = Box<dyn Fn() -> Vec<DirObservation> + Send + Sync>;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DirLabels {
    dir: String,
}

/// When the broker started.
struct StartTime(Instant);

impl Default for StartTime {
    fn default() -> Self {
        Self(Instant::now())
    }
}

/// The broker's counters and metric observers.
#[derive(Default)]
pub struct Metrics {
    start_time: StartTime,
    pub requests: RequestMetrics,
    pub traffic: Arc<Traffic>,
    sync_times: SyncTimes,
    observer: OnceLock<Observer>,
    dir_observer: OnceLock<DirObserver>,
    security: OnceLock<Arc<SecurityStatus>>,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Metrics {
    /// Returns the histograms of sync durations.
    pub const fn sync_times(&self) -> &SyncTimes {
        &self.sync_times
    }

    /// Sets the observer that reports the broker's state on each scrape. Only the first call has an
    /// effect.
    pub fn observe(&self, observer: impl Fn() -> Vec<Observation> + Send + Sync + 'static) {
        if self.observer.set(Box::new(observer)).is_err() {
            tracing::error!("a metrics observer is already registered; ignoring the new one");
        }
    }

    /// Sets the observer that reports the state of the log directories on each scrape. Only the
    /// first call has an effect.
    pub fn observe_dirs(&self, observer: impl Fn() -> Vec<DirObservation> + Send + Sync + 'static) {
        if self.dir_observer.set(Box::new(observer)).is_err() {
            tracing::error!("a log directory observer is already registered; ignoring the new one");
        }
    }

    /// Sets the source of the security metrics. Only the first call has an effect.
    pub(super) fn observe_security(&self, status: Arc<SecurityStatus>) {
        if self.security.set(status).is_err() {
            tracing::error!("a security observer is already registered; ignoring the new one");
        }
    }

    fn register_dirs(&self, registry: &mut Registry) {
        let observed = self.dir_observer.get().map(|observe| observe());
        let mut families: BTreeMap<_, Family<DirLabels, Gauge<u64, AtomicU64>>> = BTreeMap::new();
        for (name, help, dir, value) in observed.unwrap_or_default() {
            let family = families.entry((name, help)).or_default();
            family.get_or_create(&DirLabels { dir }).set(value);
        }
        for ((name, help), family) in families {
            register_gauge(registry, name, help, family);
        }
    }

    /// Renders the current metrics as OpenMetrics text. `register_extra` adds metrics that the
    /// caller has collected, under their full names.
    pub fn text(&self, register_extra: impl FnOnce(&mut Registry)) -> String {
        let mut root_registry = Registry::default();
        register_extra(&mut root_registry);
        root_registry.register(
            "trimaran_uptime_seconds",
            "Time since this node started",
            ConstGauge::new(self.start_time.0.elapsed().as_secs_f64()),
        );
        if let Some(security) = self.security.get() {
            security.register_metrics(&mut root_registry);
        }
        let registry = root_registry.sub_registry_with_prefix("trimaran_broker");
        self.requests.register(registry);
        self.traffic.register(registry);
        self.sync_times.register(registry);
        let observed = self.observer.get().map(|observe| observe());
        for (name, help, value) in observed.unwrap_or_default() {
            let gauge: Gauge<u64, AtomicU64> = Gauge::default();
            gauge.set(value);
            register_gauge(registry, name, help, gauge);
        }
        self.register_dirs(registry);
        let mut text = String::new();
        if let Err(error) = encode(&mut text, &root_registry) {
            tracing::error!(%error, "cannot encode the metrics");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_commit_log::SyncEvent;

    use super::*;

    #[test]
    fn counters_and_observations_appear_in_the_output() {
        let metrics = Metrics::default();
        metrics
            .requests
            .record_http("/topics/{topic}", http::StatusCode::OK, Duration::ZERO);
        metrics
            .requests
            .record_http("/topics/{topic}", http::StatusCode::OK, Duration::ZERO);
        metrics.traffic.produced(
            &crate::RequestContext::internal(Duration::ZERO),
            trimaran_test_replicas::partition(1, 0),
            3,
            100,
        );
        let synced = |ms| SyncEvent {
            kind: "journal",
            duration: Duration::from_millis(ms),
            waiting_partitions: 3,
        };
        metrics.sync_times().observe("/a", synced(3));
        metrics.sync_times().observe("/a", synced(1500));
        metrics.observe(|| vec![("fenced", "1 while fenced", 1)]);
        metrics.observe_dirs(|| {
            let dir_observation = |dir: &str, value| {
                (
                    "log_dir_failed",
                    "1 once it has failed",
                    dir.to_owned(),
                    value,
                )
            };
            vec![dir_observation("/a", 0), dir_observation("/b", 1)]
        });
        let text = metrics.text(|_| ());
        for line in [
            r#"trimaran_broker_http_requests_total{route="/topics/{topic}",status="200"} 2"#,
            "trimaran_broker_produced_records_total 3",
            "trimaran_broker_produced_bytes_total 100",
            "trimaran_broker_fenced 1",
            r#"trimaran_broker_log_dir_sync_seconds_bucket{le="0.005",dir="/a",what="journal"} 1"#,
            r#"trimaran_broker_log_dir_sync_seconds_count{dir="/a",what="journal"} 2"#,
            r#"trimaran_broker_log_dir_failed{dir="/b"} 1"#,
        ] {
            assert!(text.contains(line), "{text}");
        }
    }
}
