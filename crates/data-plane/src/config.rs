//! Configuration of replication, compaction and scrubbing. Settings that Kafka also has use Kafka's
//! names.

use std::time::Duration;

use trimaran_commit_log::CleanerSettings;

/// Configuration of replication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationConfig {
    /// `replica.lag.time.max.ms`: a follower that has not caught up for this long leaves the ISR.
    /// The default is 20,000, because a follower whose syncs take three seconds can lag by up to
    /// fifteen.
    pub lag_time_max: Duration,
    /// `replica.lag.bytes.max`: appends that do not wait for the ISR are throttled while an ISR
    /// member lags by this many bytes; default 16 MiB.
    pub lag_bytes_max: u64,
    /// `replica.fetch.wait.max.ms`: how long a follower's fetch waits for data; default 500.
    pub fetch_wait_max: Duration,
    /// `replica.fetch.shards`: among how many shards the partitions that follow one leader are divided.
    pub fetch_shards: usize,
    /// `queued.append.max.bytes`: the memory limit for unacknowledged appends; default 64 MiB.
    pub append_bytes_max: usize,
    /// `producer.state.max.bytes`: the memory limit for producer ids and idempotency keys; default 128 MiB.
    pub producer_bytes_max: usize,
    /// `replica.straggler.detection.enable`: whether slow and silent replicas are bypassed before their
    /// lag time or session expires; default true.
    pub detects_stragglers: bool,
}

/// Configuration of log compaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogCleanerConfig {
    /// `log.cleaner.enable`: default true. If false, compacted topics grow without bound.
    pub is_enabled: bool,
    /// `log.cleaner.threads`: default 1.
    pub threads: usize,
    /// `log.cleaner.dedupe.buffer.size`: the memory limit for the offset maps of all threads;
    /// default 128 MiB. Memory is allocated only as needed, and only during compaction.
    pub dedupe_bytes_max: usize,
    /// `log.cleaner.io.buffer.size`: bytes read or written at once by each thread; default 512 KiB.
    pub io_bytes: usize,
    /// `log.cleaner.io.max.bytes.per.second`: the limit on reads and writes across all threads;
    /// default unlimited.
    pub io_bytes_per_second_max: Option<u64>,
    /// `log.cleaner.backoff.ms`: how long a thread waits when no log is due; default 15,000.
    pub backoff: Duration,
}

impl LogCleanerConfig {
    /// Returns the limits for one cleaner thread.
    pub fn per_thread_settings(&self) -> CleanerSettings {
        CleanerSettings {
            map_bytes_max: self.dedupe_bytes_max / self.threads.max(1),
            io_bytes: self.io_bytes,
        }
    }
}

/// Configuration of the background check for corruption. Kafka has no equivalent settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogScrubConfig {
    /// `log.scrub.io.max.bytes.per.second`: the read limit across all directories; default 8 MiB,
    /// which is 4.6 TiB a week. 0 disables scrubbing.
    pub bytes_per_second_max: u64,
    /// `log.scrub.interval.ms`: each closed segment is read once per interval, with the reads
    /// spread evenly and subject to the rate limit; default 604,800,000 (a week).
    pub interval: Duration,
}
