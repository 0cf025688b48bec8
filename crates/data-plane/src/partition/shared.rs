//! [`BrokerShared`] and [`DirShared`]: the state that replicas share.

use std::sync::Arc;

use trimaran_commit_log::Flusher;
use trimaran_types::{BrokerId, DirectoryId};

use super::{
    Alarms, Clock, DiskReads, FullDiskGate, LogStartWriter, RecentWrites, RetentionTrigger,
};
use crate::byte_budget::ByteBudget;
use crate::codec_work::CodecWork;
use crate::config::ReplicationConfig;
use crate::failures::Failures;
use crate::isr_changes::IsrChanges;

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
    /// Decompresses batches for validation.
    pub codecs: CodecWork,
    /// The queue of ISR proposals.
    pub isr_changes: IsrChanges,
    /// The broker's clock.
    pub clock: Clock,
    /// The alarms that replicas raise when they fail, stop or run out of disk space.
    pub alarms: Arc<Alarms>,
    /// Tracks which partitions clients have recently written to.
    pub written: Arc<RecentWrites>,
    /// The registry in which replicas record persistent failures.
    pub failures: Arc<Failures>,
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
            codecs: CodecWork::default(),
            isr_changes: IsrChanges::new(),
            clock: Clock::start(),
            alarms: Arc::default(),
            written: Arc::default(),
            failures: Arc::default(),
        }
    }
}

/// The state shared by the replicas in one log directory. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DirShared {
    /// The log directory's id.
    pub directory_id: DirectoryId,
    /// Syncs the directory's logs.
    pub flusher: Arc<Flusher>,
    /// Limits concurrent disk reads.
    pub disk_reads: DiskReads,
    /// Persists the log start offsets.
    pub log_starts: LogStartWriter,
    /// Rejects appends while the disk is full.
    pub full_disk_gate: FullDiskGate,
    /// Lets replicas trigger retention early.
    pub retention: RetentionTrigger,
}
