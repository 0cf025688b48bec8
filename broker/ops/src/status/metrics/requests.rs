//! [`RequestMetrics`]: the counts, errors and durations of requests. All label values come from
//! fixed sets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use parking_lot::RwLock;
use prometheus_client::metrics::{counter::Counter, family::Family};
use prometheus_client::registry::Registry;
use trimaran_data_plane::partition::{AppendObserver, AppendTimes};

use super::latency_histogram::LatencyHistogram;
use crate::traffic::Traffic;
use crate::traffic::notable::SLOW;

type Histograms = Family<[(&'static str, String); 1], LatencyHistogram>;

/// The series of an API or a route.
#[derive(Debug)]
struct Series {
    durations: LatencyHistogram,
    by_status: Vec<(u16, Counter)>,
}

/// The series of one protocol. A request finds its series in `by_name` without allocating.
#[derive(Debug)]
struct Protocol {
    label: &'static str,
    by_name: RwLock<BTreeMap<String, Series>>,
    counts: Family<Vec<(&'static str, String)>, Counter>,
    durations: Histograms,
}

impl Protocol {
    fn new(label: &'static str) -> Self {
        Self {
            label,
            by_name: RwLock::default(),
            counts: Family::default(),
            durations: Family::default(),
        }
    }

    /// Records a request. `status` is 0 in a protocol without statuses.
    fn record(&self, name: &str, status: u16, duration: Duration) {
        if let Some(series) = self.by_name.read().get(name)
            && let Some((_, count)) = series.by_status.iter().find(|it| it.0 == status)
        {
            count.inc();
            series.durations.observe(duration);
            return;
        }
        let label = [(self.label, name.to_owned())];
        let durations = self.durations.get_or_create_owned(&label);
        let labels = label
            .into_iter()
            .chain((status > 0).then(|| ("status", status.to_string())));
        let count = self.counts.get_or_create_owned(&labels.collect());
        self.by_name
            .write()
            .entry(name.to_owned())
            .or_insert(Series {
                durations,
                by_status: Vec::new(),
            })
            .by_status
            .push((status, count));
        self.record(name, status, duration);
    }
}

/// The metrics of the requests in both protocols.
#[derive(Debug)]
pub struct RequestMetrics {
    http: Protocol,
    kafka: Protocol,
    errors: Family<[(&'static str, String); 3], Counter>,
    stages: Histograms,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        Self {
            http: Protocol::new("route"),
            kafka: Protocol::new("api"),
            errors: Family::default(),
            stages: Family::default(),
        }
    }
}

impl RequestMetrics {
    /// Records an HTTP request. `route` must be a template, never a path.
    pub fn record_http(&self, route: &str, status: StatusCode, duration: Duration) {
        self.http.record(route, status.as_u16(), duration);
    }

    /// Records a Kafka request.
    pub fn record_kafka(&self, api: &'static str, duration: Duration) {
        self.kafka.record(api, 0, duration);
    }

    /// Counts a response of an API or a route that has the named error.
    pub fn count_error(&self, protocol: &str, request: &str, error: &str) {
        self.errors
            .get_or_create(
                &[
                    ("protocol", protocol),
                    ("request", request),
                    ("error", error),
                ]
                .map(|(label, value)| (label, value.to_owned())),
            )
            .inc();
    }

    pub(crate) fn append_observer(&self, traffic: Arc<Traffic>) -> Arc<dyn AppendObserver> {
        let stages = ["queueing", "local_sync", "replication"]
            .map(|it| self.stages.get_or_create_owned(&[("stage", it.to_owned())]));
        Arc::new(AppendMetrics { stages, traffic })
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "http_requests",
            "Completed requests, by route and status",
            self.http.counts.clone(),
        );
        registry.register(
            "kafka_requests",
            "Completed Kafka requests, by API",
            self.kafka.counts.clone(),
        );
        registry.register(
            "http_request_seconds",
            "Time until an HTTP response begins, including any long poll",
            self.http.durations.clone(),
        );
        registry.register(
            "kafka_request_seconds",
            "Time until a Kafka response is ready, including any long poll",
            self.kafka.durations.clone(),
        );
        registry.register(
            "request_errors",
            "Responses that have an error, as a whole or for any partition",
            self.errors.clone(),
        );
        registry.register(
            "produce_stage_seconds",
            "Time that the appends of this leader spend queueing, in its own sync, and then \
             waiting for followers",
            self.stages.clone(),
        );
    }
}

#[derive(Debug)]
struct AppendMetrics {
    stages: [LatencyHistogram; 3],
    traffic: Arc<Traffic>,
}

impl AppendObserver for AppendMetrics {
    fn observe(&self, partition: &str, times: AppendTimes) {
        let times = [times.queueing, times.local_sync, times.replication];
        for (stage, time) in self.stages.iter().zip(times) {
            stage.observe(time);
        }
        if times.iter().sum::<Duration>() >= SLOW {
            let [queueing, sync, replication] = times.map(|it| it.as_millis());
            let cause = format!(
                "queueing {queueing} ms, local sync {sync} ms, replication {replication} ms"
            );
            self.traffic
                .notable
                .record(None, "Append", partition, None, &cause);
        }
    }
}
