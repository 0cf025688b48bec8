//! [`BrokerParts`] and [`DirParts`]: what replicas have in common.

use std::sync::Arc;

use trimaran_commit_log::Flusher;
use trimaran_types::{BrokerId, DirectoryId};

use super::{Alarms, Clock, DiskReads, FullDiskGate, LogStartWriter, RetentionCalls, Written};
use crate::byte_budget::ByteBudget;
use crate::codec_work::CodecWork;
use crate::config::ReplicationConfig;
use crate::failures::Failures;
use crate::isr_changes::IsrChanges;

/// What all replicas of a broker share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BrokerParts {
    /// The broker.
    pub broker_id: BrokerId,
    /// `replica.lag.time.max.ms`.
    pub lag_time_max_ms: u64,
    /// `replica.lag.bytes.max`.
    pub lag_bytes_max: u64,
    /// Bounds the appends that wait for an acknowledgement, of all partitions together.
    pub append_budget: Arc<ByteBudget>,
    /// The same of one partition, which may not use up what all of them share.
    pub partition_append_bytes_max: usize,
    /// Where leaders open batches that they must look into.
    pub codecs: CodecWork,
    /// Where ISR changes go.
    pub isr_changes: IsrChanges,
    /// The broker's clock.
    pub clock: Clock,
    /// Raised by replicas in trouble.
    pub alarms: Arc<Alarms>,
    /// Which partitions are written to.
    pub written: Arc<Written>,
    /// Where replicas record failures that persist.
    pub failures: Arc<Failures>,
}

impl BrokerParts {
    /// Of a broker that copies partitions as `config` says.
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

/// What the replicas in one log directory share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DirParts {
    /// The directory.
    pub directory_id: DirectoryId,
    /// What makes its logs durable.
    pub flusher: Arc<Flusher>,
    /// How many reads may wait for it.
    pub disk_reads: DiskReads,
    /// Who writes its log starts.
    pub log_starts: LogStartWriter,
    /// What keeps appends off it while its disk is full.
    pub full_disk_gate: FullDiskGate,
    /// Where replicas ask for the retention of their logs.
    pub retention: RetentionCalls,
}
