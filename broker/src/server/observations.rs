//! The metrics of the broker's state, which are read on each scrape.

use std::sync::Arc;

use tokio::sync::watch;
use trimaran_broker_cluster::metadata_follower::FeedStatus;
use trimaran_broker_cluster::session::SessionState;
use trimaran_broker_ops::status::metrics::{DirObservation, Observation, SyncTimes};
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_data_plane::log_cleaner::LogCleaner;
use trimaran_data_plane::log_scrub::LogScrub;
use trimaran_data_plane::partition::PartitionRole;
use trimaran_data_plane::replicas::{DataDir, Replicas};
use trimaran_metadata::MetadataImage;
use trimaran_types::BrokerId;

/// The components that the metric values are read from.
#[derive(Debug)]
pub(super) struct MetricSources {
    pub(super) broker_id: BrokerId,
    pub(super) image: watch::Receiver<Arc<MetadataImage>>,
    pub(super) feed: watch::Receiver<FeedStatus>,
    pub(super) state: watch::Receiver<SessionState>,
    pub(super) replicas: Arc<Replicas>,
    pub(super) log_cleaner: Arc<LogCleaner>,
    pub(super) log_scrub: Arc<LogScrub>,
    pub(super) body_budget: Arc<ByteBudget>,
    pub(super) response_budget: Arc<ByteBudget>,
    /// `producer.id.expiration.ms` in the configuration file.
    pub(super) producer_expiration_ms: u64,
}

/// Records the duration of every sync in the log directories in `times`.
pub(super) fn watch_syncs(replicas: &Replicas, times: &SyncTimes) {
    for dir in replicas.dirs().iter() {
        let (path, times) = (path_of(dir), times.clone());
        times.add_directory(&path);
        dir.flusher()
            .set_observer(move |synced| times.observe(&path, synced));
    }
}

fn path_of(dir: &DataDir) -> String {
    dir.dir().data_dir().display().to_string()
}

/// Returns the metrics of each log directory.
pub(super) fn dir_observations(replicas: &Replicas) -> Vec<DirObservation> {
    let waiting = replicas.dirs().iter().map(|dir| {
        let help = "Partitions waiting for a sync in the log directory";
        let waiting = dir.flusher().pending_requests() as u64;
        ("log_dir_flushes_waiting", help, path_of(dir), waiting)
    });
    let dirs = replicas.dir_statuses().into_iter();
    let statuses = dirs.flat_map(|dir| {
        let path = dir.path.display().to_string();
        let values = [
            (
                "log_dir_failed",
                "1 once the log directory is offline after a failed write or sync: check the disk, \
                 then restart the broker",
                usize::from(dir.failure.is_some()),
            ),
            (
                "log_dir_replicas",
                "Replicas in the log directory",
                dir.replicas,
            ),
            (
                "log_dir_replicas_out_of_space",
                "Replicas in the log directory that reject appends because the disk is full",
                dir.lacking_space,
            ),
            (
                "log_dir_replicas_failed_to_open",
                "Replicas in the log directory that could not be opened: raise the limit on open \
                 files above the partitions in use plus max.connections",
                dir.unopened,
            ),
        ];
        values.map(|(name, help, value)| (name, help, path.clone(), value as u64))
    });
    waiting.chain(statuses).collect()
}

impl MetricSources {
    /// Returns the current metric values.
    pub(super) fn read(&self) -> Vec<Observation> {
        let image = Arc::clone(&self.image.borrow());
        let state = *self.state.borrow();
        let applied_end = self.feed.borrow().applied_end;
        let position = image.position;
        let mut values = vec![
            (
                "fenced",
                "1 while the controllers have fenced this broker",
                u64::from(state.is_fenced),
            ),
            (
                "heartbeat_successful",
                "1 if the last heartbeat succeeded",
                u64::from(state.is_connected),
            ),
            (
                "broker_epoch",
                "Epoch of this broker's registration",
                state.broker_epoch.0,
            ),
            (
                "metadata_index",
                "Index of the last metadata entry replayed",
                position.index,
            ),
            (
                "metadata_next_offset",
                "Metadata records replayed",
                position.next_offset.0,
            ),
            (
                "metadata_lag_entries",
                "Metadata entries that this broker has yet to replay, according to the last \
                 controller response",
                applied_end.saturating_sub(position.index.saturating_add(1)),
            ),
            (
                "append_bytes_waiting",
                "Bytes of appends that are not acknowledged yet",
                self.replicas.waiting_append_bytes() as u64,
            ),
            (
                "log_unsynced_bytes",
                "Bytes appended to logs that are not on disk yet",
                self.unsynced_bytes(),
            ),
            (
                "request_body_bytes",
                "Bytes of request bodies in memory",
                self.body_budget.used_bytes() as u64,
            ),
            (
                "response_body_bytes",
                "Bytes of fetched records in memory, waiting to be sent",
                self.response_budget.used_bytes() as u64,
            ),
        ];
        values.extend(self.partition_metrics(&image));
        values.extend(self.corruption_metrics());
        values.extend(self.producer_metrics(&image));
        let cleaner = &self.log_cleaner;
        values.extend(cleaner.stats().observations(cleaner.uncleanable_count()));
        values.extend(self.log_scrub.stats().observations());
        values
    }

    /// Returns the bytes not yet synced to disk. All log directories share one counter, so the
    /// first directory gives the total.
    fn unsynced_bytes(&self) -> u64 {
        let first = self.replicas.dirs().iter().next();
        first.map_or(0, |dir| dir.dir().context().unsynced.bytes())
    }

    fn producer_metrics(&self, image: &MetadataImage) -> [Observation; 3] {
        let budget = self.replicas.producer_budget();
        let configured = image.broker_config(self.broker_id, "producer.id.expiration.ms");
        let expiration_ms = configured.and_then(|text| text.parse().ok());
        let expiration_ms = expiration_ms.unwrap_or(self.producer_expiration_ms);
        let shortest = budget
            .shortest_window()
            .map(|window| window.length.as_secs());
        [
            (
                "producer_state_bytes",
                "Estimated memory of the producer ids and idempotency keys in all partitions",
                budget.used_bytes() as u64,
            ),
            (
                "producers_evicted",
                "Producer ids and idempotency keys that were forgotten before they expired, since start-up",
                budget.evicted_count(),
            ),
            (
                "deduplication_window_seconds",
                "How long a retry is recognised: the lowest age at which a producer id or idempotency key was \
                 evicted in the last ten minutes, or else producer.id.expiration.ms",
                shortest.unwrap_or(u64::MAX).min(expiration_ms / 1_000),
            ),
        ]
    }

    fn corruption_metrics(&self) -> [Observation; 4] {
        [
            (
                "stray_logs",
                "Directories that end in -stray: logs that match no partition assigned in the \
                 committed metadata",
                self.replicas.dirs().strays_kept(),
            ),
            (
                "replicas_damaged",
                "Replicas out of service because their log is corrupt or missing",
                self.replicas.damaged_replicas() as u64,
            ),
            (
                "replicas_rebuilt",
                "Corrupt replicas that were rebuilt from their leaders since start-up",
                self.replicas.recreated_replicas(),
            ),
            (
                "damaged_logs",
                "Directories that end in -damaged, to be deleted when their partitions are in \
                 sync",
                self.replicas.dirs().damaged_logs_kept(),
            ),
        ]
    }

    fn partition_metrics(&self, image: &MetadataImage) -> [Observation; 7] {
        let (mut led, mut followed, mut idle, mut failed) = (0, 0, 0, 0);
        let (mut lag_records, mut lag_records_max) = (0_u64, 0_u64);
        for handle in self.replicas.table().all() {
            let status = handle.status();
            match status.role {
                PartitionRole::Leader => {
                    led += 1;
                    let lag = status.log_end.distance_from(status.high_watermark);
                    lag_records = lag_records.saturating_add(lag.unsigned_abs());
                    lag_records_max = lag_records_max.max(lag.unsigned_abs());
                }
                PartitionRole::Follower => followed += 1,
                PartitionRole::Idle | PartitionRole::Stopped => idle += 1,
                PartitionRole::Failed => failed += 1,
            }
        }
        let under_replicated = image
            .partitions_led_by(self.broker_id)
            .filter(|partition| partition.state.is_under_replicated())
            .count();
        [
            ("partitions_led", "Partitions that this broker leads", led),
            (
                "partitions_followed",
                "Partitions that this broker replicates from a leader",
                followed,
            ),
            (
                "partitions_idle",
                "Replicas that neither lead nor follow",
                idle,
            ),
            ("partitions_failed", "Replicas out of service", failed),
            (
                "partitions_under_replicated",
                "Partitions led by this broker with a replica outside the ISR, excluding \
                 replicas that a reassignment adds",
                under_replicated as u64,
            ),
            (
                "high_watermark_lag_records",
                "Records written but not yet committed, across the partitions that this broker \
                 leads",
                lag_records,
            ),
            (
                "high_watermark_lag_records_max",
                "Largest number of records written but not yet committed in one partition that \
                 this broker leads",
                lag_records_max,
            ),
        ]
    }
}
