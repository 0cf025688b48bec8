//! [`Owner`]: the task that owns a partition's state while this broker leads the partition.
//!
//! The task loads the state from the log and then works in rounds. Each round runs the queued jobs,
//! appends all their records together, and replies once they are committed. New jobs queue up
//! during the append. After a failed write the content of the log is unknown, so the task discards
//! the state and reloads it. The state therefore always derives from the log alone.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use trimaran_data_plane::partition::Clock;
use trimaran_metadata::MetadataImage;
use trimaran_types::Backoff;

use super::error::CoordinationError;
use super::handle::{Handle, Job, MAILBOX_JOBS_MAX, Reply};
use super::held_jobs::HeldJobs;
use super::internal_topic::batch_bytes_max;
use super::partition_log::{PartitionLog, PendingWrite, SLOW_LOAD_THRESHOLD};
use super::state::{CoordinatedState, ShardContext};

/// Maximum number of jobs received at once to start a round.
const ROUND_JOBS_MAX: usize = 512;
/// Delays between loads that fail. The maximum is short, because a failover waits for the load.
const LOAD_BACKOFF: Backoff = Backoff::from_millis(10, 250);
/// Delays before the state is reloaded after a failed round. While the partition rejects writes, an expired
/// timer triggers another failing write right after each load.
const RELOAD_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// The reload backoff is reset once a coordinator has served for this long.
const RELOAD_BACKOFF_RESET: Duration = Duration::from_secs(5);
/// The operation that failed (`WRITE` or `CONFIRM`, for the log message) and its error.
type Failure = (&'static str, CoordinationError);
const WRITE: &str = "write to";
const CONFIRM: &str = "confirm that this broker still leads its partition of";

/// Owns the state of one partition.
pub(super) struct Owner<S: CoordinatedState> {
    pub(super) log: PartitionLog,
    pub(super) images: watch::Receiver<Arc<MetadataImage>>,
    pub(super) shared: S::Shared,
    pub(super) clock: Clock,
    pub(super) jobs: mpsc::Receiver<Job<S>>,
    pub(super) handle: Handle<S>,
    pub(super) loading: LoadingGauge,
}

impl<S: CoordinatedState> Owner<S> {
    /// Serves requests until the task is aborted, which happens when the broker loses the
    /// leadership.
    pub(super) async fn run(mut self) {
        let partition = self.log.id.partition;
        let mut backoff = RELOAD_BACKOFF;
        loop {
            let mut shard = self.load().await;
            let loaded_at = Instant::now();
            let (failed, error) = self.serve(&mut shard).await;
            // Dropping the state fails its pending requests now rather than after the backoff.
            drop(shard);
            tracing::warn!(
                %partition,
                %error,
                "cannot {failed} {}; reloading its {}",
                S::topic(&self.shared).name,
                S::STATE_NAME
            );
            if loaded_at.elapsed() >= RELOAD_BACKOFF_RESET {
                backoff.reset();
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn load(&mut self) -> S {
        let partition = self.log.id.partition;
        let _loading_guard = self.loading.begin();
        let (started_at, mut has_warned) = (Instant::now(), false);
        let mut backoff = LOAD_BACKOFF;
        loop {
            let image = Arc::clone(&self.images.borrow_and_update());
            let mut shard = S::new(ShardContext {
                shared: &self.shared,
                image,
                partition: self.log.id,
                epoch: self.log.epoch,
                handle: &self.handle,
            });
            let loaded = self.log.replay(&mut shard).await;
            match loaded {
                Ok(records) => {
                    tracing::debug!(%partition, records, "{} loaded", S::STATE_NAME);
                    shard.set_time(self.clock.now(), self.log.clock().now());
                    shard.start();
                    return shard;
                }
                Err(error) => {
                    if !has_warned && should_warn(&error, started_at.elapsed()) {
                        has_warned = true;
                        tracing::warn!(
                            %partition,
                            %error,
                            "cannot load the {} of {}, so they are unavailable; retrying",
                            S::STATE_NAME,
                            S::topic(&self.shared).name
                        );
                    } else {
                        tracing::debug!(%partition, %error, "cannot load {} yet; trying again", S::STATE_NAME);
                    }
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Runs rounds until one fails, and returns the failure.
    async fn serve(&mut self, shard: &mut S) -> Failure {
        let mut jobs = Vec::new();
        let mut held = HeldJobs::new();
        loop {
            let committed = self.round(shard, &mut jobs, &mut held).await;
            if let Err(failure) = committed {
                return failure;
            }
            let deadline = shard
                .next_deadline()
                .map(|instant| self.clock.instant(instant));
            let deadline = deadline.into_iter().chain(held.next_deadline()).min();
            let timer = async move {
                match deadline {
                    Some(instant) => tokio::time::sleep_until(instant).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                count = self.jobs.recv_many(&mut jobs, ROUND_JOBS_MAX) => if count == 0 {
                    // All handles are dropped, so the task is about to be aborted.
                    std::future::pending::<()>().await;
                },
                changed = self.images.changed() => if changed.is_err() {
                    std::future::pending::<()>().await;
                },
                () = timer => {}
            }
        }
    }

    /// Runs the queued jobs and expired timers, and replies once their records are committed.
    async fn round(
        &mut self,
        shard: &mut S,
        jobs: &mut Vec<Job<S>>,
        held: &mut HeldJobs<S>,
    ) -> Result<(), Failure> {
        shard.set_time(self.clock.now(), self.log.clock().now());
        shard.limit_expiry(self.log.clock().expiry_time());
        let image = Arc::clone(&self.images.borrow_and_update());
        let bytes_max = batch_bytes_max(&image, S::topic(&self.shared).name);
        shard.apply_image(&image);
        // Run the requests that arrived during the last append before any session can expire.
        while jobs.len() < MAILBOX_JOBS_MAX
            && let Ok(job) = self.jobs.try_recv()
        {
            jobs.push(job);
        }
        let mut writes = shard.take_pending_writes();
        let mut replies: Vec<Reply> = Vec::with_capacity(jobs.len());
        let mut run = |job: Job<S>, shard: &mut S| {
            let reply = (job.run)(shard);
            let job_writes = shard.take_pending_writes();
            let bytes = job_writes.iter().map(PendingWrite::batch_bytes).max();
            if let Some(bytes) = bytes.filter(|bytes| *bytes > bytes_max) {
                // The state already includes the change and cannot roll it back, so it has to be
                // reloaded. The other callers retry.
                reply(Err(CoordinationError::TooLarge { bytes }));
                return Err((WRITE, CoordinationError::TooLarge { bytes }));
            }
            writes.extend(job_writes);
            replies.push(reply);
            Ok(())
        };
        for job in jobs.drain(..) {
            if let Some(job) = held.hold_if_blocked(job, shard) {
                run(job, shard)?;
            }
        }
        for job in held.release(shard) {
            run(job, shard)?;
        }
        shard.tick();
        writes.extend(shard.take_pending_writes());
        let started_at = Instant::now();
        let committed = if !writes.is_empty() {
            let now = self.log.clock().now();
            self.log.append(&writes, bytes_max, now).await
        } else if !replies.is_empty() || shard.has_pending_responses() {
            // Confirm the leadership before replying, because a new leader may have written since.
            self.log.confirm().await
        } else {
            Ok(())
        };
        shard.set_time(self.clock.now(), self.log.clock().now());
        shard.on_round_finished(
            &committed,
            (!writes.is_empty()).then(|| started_at.elapsed()),
        );
        for reply in replies {
            reply(committed.clone());
        }
        let operation = if writes.is_empty() { CONFIRM } else { WRITE };
        committed.map_err(|error| (operation, error))
    }
}

/// Returns whether a failed load deserves a warning. Most failures are transient, while the
/// partition's leader starts up, but corruption is permanent.
fn should_warn(error: &CoordinationError, waited: Duration) -> bool {
    matches!(error, CoordinationError::Damaged { .. }) || waited >= SLOW_LOAD_THRESHOLD
}

/// The start times of the loads in progress. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LoadingGauge(Arc<Mutex<Vec<Instant>>>);

/// One load, which counts until this guard is dropped.
#[derive(Debug)]
struct LoadGuard {
    loading: LoadingGauge,
    started: Instant,
}

impl LoadingGauge {
    fn begin(&self) -> LoadGuard {
        let (loading, started) = (self.clone(), Instant::now());
        self.0.lock().push(started);
        LoadGuard { loading, started }
    }

    /// The number of coordinators that are loading.
    pub fn count(&self) -> i64 {
        i64::try_from(self.0.lock().len()).unwrap_or(i64::MAX)
    }

    /// The number of coordinators that have been loading for longer than `duration`.
    pub fn count_longer_than(&self, duration: Duration) -> usize {
        let starts = self.0.lock();
        starts.iter().filter(|it| it.elapsed() > duration).count()
    }
}

impl Drop for LoadGuard {
    fn drop(&mut self) {
        let mut starts = self.loading.0.lock();
        if let Some(index) = starts.iter().position(|it| *it == self.started) {
            starts.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {

    use trimaran_coordinator::EncodedRecord;
    use trimaran_test_replicas::{TestReplicas, image, partition};
    use trimaran_types::limits::BATCH_BYTES_DEFAULT;
    use trimaran_types::{KafkaError, LeaderEpoch, MonotonicTime, Timestamp};

    use super::*;
    use crate::runtime::{InternalTopicConfig, LogRecord, Obstacle, Request};

    /// A state that counts the records of its log.
    #[derive(Default)]
    struct RecordCounter {
        records: usize,
        appends: usize,
        pending_writes: Vec<PendingWrite>,
    }

    impl CoordinatedState for RecordCounter {
        type Shared = InternalTopicConfig;

        const STATE_NAME: &'static str = "records";

        fn topic(shared: &InternalTopicConfig) -> &InternalTopicConfig {
            shared
        }

        fn new(_: ShardContext<'_, Self>) -> Self {
            Self::default()
        }

        fn replay(&mut self, _: &LogRecord<'_>) {
            self.records += 1;
        }

        fn start(&mut self) {}

        fn set_time(&mut self, _: MonotonicTime, _: Timestamp) {}
        fn limit_expiry(&mut self, _: Timestamp) {}

        fn apply_image(&mut self, _: &Arc<MetadataImage>) {}

        fn tick(&mut self) {}

        fn next_deadline(&self) -> Option<MonotonicTime> {
            None
        }

        fn take_pending_writes(&mut self) -> Vec<PendingWrite> {
            std::mem::take(&mut self.pending_writes)
        }

        fn has_pending_responses(&self) -> bool {
            false
        }

        fn on_round_finished(
            &mut self,
            _: &Result<(), CoordinationError>,
            append: Option<Duration>,
        ) {
            self.appends += usize::from(append.is_some());
        }
    }

    /// Writes a record whose value has this many bytes.
    struct WriteRecord(usize);

    impl Request<RecordCounter> for WriteRecord {
        type Response = ();

        fn apply(self, state: &mut RecordCounter) -> Result<(), CoordinationError> {
            let record = EncodedRecord {
                key: b"key".to_vec(),
                value: Some(vec![0; self.0]),
            };
            state.records += 1;
            state
                .pending_writes
                .push(PendingWrite::Records(vec![record]));
            Ok(())
        }
    }

    struct CountRecords;

    impl Request<RecordCounter> for CountRecords {
        type Response = usize;

        fn apply(self, state: &mut RecordCounter) -> Result<usize, CoordinationError> {
            Ok(state.records)
        }
    }

    /// Waits for a first record. Returns the numbers of records and of finished rounds with records.
    struct AfterFirstRecord;

    impl Request<RecordCounter> for AfterFirstRecord {
        type Response = (usize, usize);

        fn obstacle(&self) -> Option<Obstacle<RecordCounter>> {
            Some(Box::new(|state| state.records == 0))
        }

        fn apply(self, state: &mut RecordCounter) -> Result<(usize, usize), CoordinationError> {
            Ok((state.records, state.appends))
        }
    }

    /// Starts the owner of partition `t-0`.
    fn start_owner(partitions: &TestReplicas) -> Handle<RecordCounter> {
        let (image_sender, images) = watch::channel(Arc::new(image("t", &[Some(1)])));
        let (sender, jobs) = mpsc::channel(MAILBOX_JOBS_MAX);
        let handle = Handle::new(sender);
        let owner = Owner {
            log: PartitionLog::new(partition(1, 0), LeaderEpoch(0), partitions.replicas()),
            images,
            shared: InternalTopicConfig::new("t"),
            clock: Clock::start(),
            jobs,
            handle: handle.clone(),
            loading: LoadingGauge::default(),
        };
        tokio::spawn(async move {
            // The owner stops serving when the image channel closes.
            let _image_sender = image_sender;
            owner.run().await;
        });
        handle
    }

    #[test]
    fn load_failure_warns_only_if_corrupt_or_persistent() {
        let damaged = CoordinationError::Damaged {
            cause: "checksum".to_owned(),
        };
        let (transient, short) = (CoordinationError::NotCoordinator, Duration::from_secs(9));
        assert!(should_warn(&damaged, Duration::ZERO));
        assert!(!should_warn(&transient, short));
        assert!(should_warn(&transient, SLOW_LOAD_THRESHOLD));
    }

    #[tokio::test(start_paused = true)]
    async fn each_load_counts_from_its_own_start_until_it_ends() {
        let loading = LoadingGauge::default();
        let slow = loading.begin();
        tokio::time::advance(SLOW_LOAD_THRESHOLD * 2).await;
        let _recent = loading.begin();
        let counts = || {
            (
                loading.count(),
                loading.count_longer_than(SLOW_LOAD_THRESHOLD),
            )
        };
        assert_eq!(counts(), (2, 1));
        drop(slow);
        assert_eq!(counts(), (1, 0));
    }

    #[tokio::test]
    async fn oversized_write_fails_only_its_own_request_permanently() {
        let handle = start_owner(&TestReplicas::new().await);
        let (large, small) = tokio::join!(
            handle.send(WriteRecord(BATCH_BYTES_DEFAULT)),
            handle.send(WriteRecord(1))
        );
        assert_eq!(
            large.unwrap_err().kafka_error(),
            KafkaError::MessageTooLarge
        );
        // The other request fails with a retriable error, and its retry succeeds.
        assert_eq!(small.unwrap_err().kafka_error(), KafkaError::NotCoordinator);
        assert_eq!(handle.send(WriteRecord(1)).await, Ok(()));
    }

    #[tokio::test]
    async fn blocked_request_runs_after_a_while_or_in_the_round_that_unblocks_it() {
        let partitions = TestReplicas::new().await;
        let handle = start_owner(&partitions);
        let started_at = Instant::now();
        assert_eq!(handle.send(AfterFirstRecord).await, Ok((0, 0)));
        assert!(started_at.elapsed() >= super::super::held_jobs::HOLD_TIME_MAX);
        let (blocked, written) = tokio::join!(
            biased;
            handle.send(AfterFirstRecord),
            handle.send(WriteRecord(1))
        );
        assert_eq!((blocked, written), (Ok((1, 0)), Ok(())));
    }

    #[tokio::test]
    async fn state_is_served_and_loaded_without_the_controllers() {
        let partitions = TestReplicas::new().await;
        let handle = start_owner(&partitions);
        assert_eq!(handle.send(WriteRecord(1)).await, Ok(()));
        partitions.set_controllers_unreachable(true);
        assert_eq!(handle.send(CountRecords).await, Ok(1));
        // An oversized write forces a reload of the state.
        let large = handle.send(WriteRecord(BATCH_BYTES_DEFAULT)).await;
        assert_eq!(
            large.unwrap_err().kafka_error(),
            KafkaError::MessageTooLarge
        );
        assert_eq!(handle.send(CountRecords).await, Ok(1));
    }
}
