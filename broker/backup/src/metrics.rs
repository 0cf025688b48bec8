//! The metrics of tiered storage. Each broker reports the partitions that it leads, summed by topic.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use trimaran_data_plane::log_tiering::UploadStatus;
use trimaran_metadata::settings::has_checkpoints;
use trimaran_types::Timestamp;

use super::BackupOps;

/// The names of topics need no escaping.
type Gauges = Family<[(&'static str, String); 1], Gauge<f64, AtomicU64>>;

/// A metric's name and help, a partition's value, and how the values of a topic combine.
type TopicMetric = (
    &'static str,
    &'static str,
    fn(&UploadStatus) -> f64,
    fn(f64, f64) -> f64,
);

const TOPIC_METRICS: [TopicMetric; 5] = [
    (
        "bytes",
        "Size of the segments in the bucket",
        |status| status.remote_bytes as f64,
        sum,
    ),
    (
        "upload_lag_records",
        "Committed offsets that are not uploaded",
        |status| status.lag as f64,
        sum,
    ),
    (
        "upload_lag_seconds",
        "Time for which the oldest committed record has awaited its upload",
        |status| status.lag_time.as_secs_f64(),
        f64::max,
    ),
    (
        "failing_partitions",
        "Partitions whose latest attempt to update the bucket failed",
        |status| f64::from(u8::from(status.failing.is_some())),
        sum,
    ),
    (
        "damaged_objects",
        "Objects that were found missing or corrupt",
        |status| status.damage.len() as f64,
        sum,
    ),
];

fn sum(a: f64, b: f64) -> f64 {
    a + b
}

impl BackupOps {
    /// Registers the current values. A broker without a bucket has none.
    pub(crate) fn register_backup_metrics(&self, registry: &mut Registry) {
        let Some(tiering) = &self.tiering else {
            return;
        };
        let registry = registry.sub_registry_with_prefix("remote");
        let statuses = tiering.statuses();
        for (name, help, value, combine) in TOPIC_METRICS {
            let family = Gauges::default();
            for status in &statuses {
                let gauge = family.get_or_create(&[("topic", status.partition.topic.to_string())]);
                gauge.set(combine(gauge.get(), value(status)));
            }
            registry.register(name, help, family);
        }
        let reader = tiering.storage().map(|storage| &storage.reader);
        for (name, help, value) in [
            (
                "uploaded_bytes",
                "Bytes of batches that were uploaded",
                tiering.uploaded_bytes(),
            ),
            (
                "downloaded_bytes",
                "Bytes that were downloaded for readers",
                reader.map_or(0, |reader| reader.downloaded_bytes()),
            ),
        ] {
            registry.register(name, help, ConstCounter::new(value));
        }
        let writer = self.writer.lock().clone();
        let written_at = writer.complete_at;
        let consistent = writer.verdict.consistent.map(|point| point.complete_at);
        let restorable_at = (writer.damage.as_ref().map(|damage| damage.found_at))
            .or(consistent)
            .or(writer.began_at)
            .filter(|_| has_checkpoints(&self.metadata.image()));
        let age_seconds = |at: Timestamp| self.metadata.now().0.saturating_sub(at.0) as f64 / 1e3;
        let gauges = [
            (
                "cache_bytes",
                "Memory of the cache for remote reads",
                reader.map(|reader| reader.cached_bytes() as f64),
            ),
            (
                "store_usable",
                "Whether the latest check of the bucket and its owner succeeded",
                Some(f64::from(u8::from(tiering.store_failure().is_none()))),
            ),
            (
                "upload_interval_seconds",
                "The value of remote.log.upload.interval.ms",
                Some(tiering.config().upload_interval.as_secs_f64()),
            ),
            (
                "backup_age_seconds",
                "Time since metadata and offsets were last saved; only on the broker that saves them",
                written_at.map(age_seconds),
            ),
            (
                "restorable_age_seconds",
                "Time since the newest consistent checkpoint was up to date; only on the broker that writes them",
                restorable_at.map(age_seconds),
            ),
        ];
        for (name, help, value) in gauges {
            if let Some(value) = value {
                registry.register(name, help, ConstGauge::new(value));
            }
        }
    }
}
