//! [`BrokerShared`]: the state that all replicas of a broker share, including its clock, its alarms
//! and its record of recent writes.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use trimaran_clock::ClusterClock;
use trimaran_types::limits::WRITTEN_REPORTED_MAX;
use trimaran_types::{
    BrokerId, LeaderEpoch, MonotonicTime, PartitionIndex, TopicId, TopicIdPartition,
};

use super::remote::RemoteShared;
use crate::byte_budget::ByteBudget;
use crate::codec_work::CodecWork;
use crate::config::ReplicationConfig;
use crate::disks::LogDisks;
use crate::failures::Failures;
use crate::isr_changes::IsrChanges;
use crate::producer_budget::ProducerBudget;
use crate::stragglers::Stragglers;

/// The state shared by all replicas of a broker. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BrokerShared {
    /// This broker's id.
    pub broker_id: BrokerId,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max_ms: u64,
    /// `replica.lag.bytes.max`.
    pub lag_bytes_max: u64,
    /// The byte budget for unacknowledged appends across all partitions.
    pub append_budget: Arc<ByteBudget>,
    /// The limit for one partition, so that it cannot exhaust the shared budget.
    pub partition_append_bytes_max: usize,
    /// The budget for the producers of all logs.
    pub producer_budget: Arc<ProducerBudget>,
    /// Decompresses batches for validation.
    pub codecs: CodecWork,
    /// The queue of ISR proposals.
    pub isr_changes: IsrChanges,
    /// The broker's monotonic clock.
    pub clock: Clock,
    /// The cluster's time.
    pub cluster_clock: ClusterClock,
    /// The alarms that replicas raise when they fail, stop or run out of disk space.
    pub alarms: Arc<Alarms>,
    /// Tracks which partitions clients have recently written to.
    pub written: Arc<RecentWrites>,
    /// The measurements of the log directories.
    pub disks: Arc<LogDisks>,
    /// The registry in which replicas record persistent failures.
    pub failures: Arc<Failures>,
    /// `replica.straggler.detection.enable`.
    pub detects_stragglers: bool,
    /// The slow and silent replicas that leaders have found.
    pub stragglers: Arc<Stragglers>,
    /// The broker's access to the bucket.
    pub remote: Arc<RemoteShared>,
    /// Receives the times of acknowledged appends.
    pub append_observer: OnceLock<Arc<dyn AppendObserver>>,
}

impl BrokerShared {
    /// Creates the shared state from the replication settings.
    pub fn new(broker_id: BrokerId, config: &ReplicationConfig) -> Self {
        let lag_time_max = config.lag_time_max.as_millis();
        Self {
            broker_id,
            lag_time_max_ms: u64::try_from(lag_time_max).unwrap_or(u64::MAX),
            lag_bytes_max: config.lag_bytes_max,
            append_budget: ByteBudget::new(config.append_bytes_max),
            partition_append_bytes_max: config.append_bytes_max / 2,
            producer_budget: Arc::new(ProducerBudget::new(config.producer_bytes_max)),
            codecs: CodecWork::default(),
            isr_changes: IsrChanges::new(),
            clock: Clock::start(),
            cluster_clock: ClusterClock::default(),
            alarms: Arc::default(),
            written: Arc::default(),
            disks: Arc::default(),
            failures: Arc::default(),
            detects_stragglers: config.detects_stragglers,
            remote: Arc::default(),
            append_observer: OnceLock::new(),
            stragglers: Arc::default(),
        }
    }
}

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Provides monotonic milliseconds since its creation.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    origin: Instant,
}

impl Clock {
    /// Creates a clock that starts now.
    pub fn start() -> Self {
        Self {
            origin: Instant::now(),
        }
    }

    /// Returns the monotonic time, for deadlines.
    pub fn now(&self) -> MonotonicTime {
        let elapsed = self.origin.elapsed().as_millis();
        MonotonicTime(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// Converts `at` to a Tokio instant, capped at one year from now.
    pub fn instant(&self, at: MonotonicTime) -> Instant {
        let offset = Duration::from_millis(at.0).min(self.origin.elapsed() + YEAR);
        self.origin.checked_add(offset).unwrap_or(self.origin)
    }
}

/// A flag for one kind of problem. A replica raises it after updating its status, and the monitor
/// clears it before scanning the statuses, so no problem is missed.
#[derive(Debug, Default)]
pub(crate) struct Alarm(AtomicBool);

impl Alarm {
    /// Signals a new or continuing problem.
    pub(crate) fn raise(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Clears the flag and returns whether it was raised.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::AcqRel)
    }
}

/// Signals that some replica has a problem, so that the broker need not poll thousands of healthy
/// ones.
#[derive(Debug, Default)]
pub struct Alarms {
    /// A replica has failed, or its owner has exited.
    pub(crate) failed: Alarm,
    /// A replica is out of disk space.
    pub(crate) out_of_space: Alarm,
    /// The replicas that keep committed records, each with the epoch of the leader that lacks them.
    pub(crate) holding: Mutex<BTreeMap<TopicIdPartition, LeaderEpoch>>,
    /// Notified when `holding` gains an entry. Only `Replicas::watch_replicas` may wait for it.
    pub(crate) holding_changed: Notify,
    /// Notified when a replica has saved a tail. Only `Replicas::watch_saved_tails` may wait for it.
    pub(crate) tail_saved: Notify,
}

/// Raises the `failed` alarm when the owner exits, including by a panic.
#[derive(Debug)]
pub(super) struct AlarmOnDrop(pub(super) Arc<Alarms>);

impl Drop for AlarmOnDrop {
    fn drop(&mut self) {
        self.0.failed.raise();
    }
}

/// How long a partition counts as recently written after a write.
const EXPIRY_MS: u64 = 10_000;

/// The time of the last recorded write to each local leader. Partitions with active producers get
/// new leaders first if this broker fails.
#[derive(Debug, Default)]
pub struct RecentWrites {
    last_write: Mutex<HashMap<TopicIdPartition, MonotonicTime>>,
    notify: Notify,
}

impl RecentWrites {
    pub(super) fn record(&self, partition: TopicIdPartition, now: MonotonicTime) {
        let mut last_write = self.last_write.lock();
        if last_write.insert(partition, now).is_none() {
            self.notify.notify_one();
        }
    }

    /// Waits for a write to a partition that is not tracked yet.
    pub(crate) async fn wait_for_new_partition(&self) {
        self.notify.notified().await;
    }

    /// Returns the recently written partitions by topic, keeping the most recent if there are too
    /// many.
    pub(crate) fn snapshot(&self, now: MonotonicTime) -> BTreeMap<TopicId, Vec<PartitionIndex>> {
        let mut last_write = self.last_write.lock();
        last_write.retain(|_, at| now.ms_since(*at) < EXPIRY_MS);
        let mut newest: Vec<_> = last_write.iter().map(|(id, at)| (*at, *id)).collect();
        drop(last_write);
        if newest.len() > WRITTEN_REPORTED_MAX {
            newest.sort_unstable_by(|one, other| other.cmp(one));
            newest.truncate(WRITTEN_REPORTED_MAX);
        }
        let mut by_topic = BTreeMap::<_, Vec<_>>::new();
        for (_, id) in newest {
            by_topic.entry(id.topic_id).or_default().push(id.partition);
        }
        by_topic
            .values_mut()
            .for_each(|partitions| partitions.sort_unstable());
        by_topic
    }
}

/// The consecutive stages of an acknowledged append on its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendTimes {
    /// The wait for memory, for the partition's task and for back-pressure, and the write itself.
    pub queueing: Duration,
    /// The wait for the leader's disk. Followers replicate meanwhile.
    pub local_sync: Duration,
    /// The remaining wait for the in-sync followers.
    pub replication: Duration,
}

/// Receives the times of acknowledged appends, on the partition's task.
pub trait AppendObserver: std::fmt::Debug + Send + Sync {
    /// Records an append to the named partition.
    fn observe(&self, partition: &str, times: AppendTimes);
}

#[cfg(test)]
mod tests {

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn deadlines_stay_in_the_future_after_years_of_uptime() {
        let clock = Clock::start();
        tokio::time::advance(2 * YEAR).await;
        let deadline = clock.instant(MonotonicTime(clock.now().0 + 500));
        assert_eq!(deadline - Instant::now(), Duration::from_millis(500));
        assert_eq!(
            clock.instant(MonotonicTime(u64::MAX)) - Instant::now(),
            YEAR
        );
    }

    #[test]
    fn dropping_the_guard_raises_the_alarm_once() {
        let alarms = Arc::new(Alarms::default());
        assert!(!alarms.failed.take());
        drop(AlarmOnDrop(Arc::clone(&alarms)));
        assert_eq!([alarms.failed.take(), alarms.failed.take()], [true, false]);
        assert!(!alarms.out_of_space.take());
    }

    #[test]
    fn snapshot_lists_recent_writes_up_to_the_heartbeat_limit() {
        let written = RecentWrites::default();
        let topic_id = TopicId::from_uuid(uuid::Uuid::from_u128(7));
        let record = |number, at| {
            let partition = PartitionIndex(number);
            let id = TopicIdPartition {
                topic_id,
                partition,
            };
            written.record(id, MonotonicTime(at));
        };
        let snapshot = |at| {
            let reported = written.snapshot(MonotonicTime(at)).remove(&topic_id);
            let reported = reported.unwrap_or_default().into_iter();
            reported.map(|partition| partition.0).collect::<Vec<_>>()
        };
        record(1, 0);
        record(2, 5_000);
        assert_eq!(snapshot(9_999), [1, 2]);
        assert_eq!(snapshot(10_000), [2]);
        let many = u32::try_from(WRITTEN_REPORTED_MAX).unwrap();
        (10..10 + many).for_each(|number| record(number, 6_000));
        let reported = snapshot(10_000);
        assert_eq!((reported.len(), reported[0]), (WRITTEN_REPORTED_MAX, 10));
        assert_eq!(snapshot(20_000), [0; 0]);
    }
}
