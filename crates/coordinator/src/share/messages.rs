//! The requests, results and descriptions of share groups.

use serde::{Deserialize, Serialize};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, Timestamp, TopicIdPartition};

use super::ShareMember;
use crate::GroupId;

/// The most records of a partition that may be leased, released, or waiting for their dead letter. It
/// bounds the state, however far apart their offsets are.
pub const UNFINISHED_RECORDS_MAX: u64 = 20_000;
/// The most delayed records of a partition that do not count towards [`UNFINISHED_RECORDS_MAX`].
pub(super) const DELAYED_RECORDS_MAX: u64 = 100_000;
/// The longest delay of a released record, in milliseconds.
pub const DELAY_MS_MAX: u32 = 24 * 60 * 60 * 1_000;

/// The random number under which a worker holds leases: one for each HTTP request that receives
/// records, and one for each share session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder(pub u64);

/// Consecutive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OffsetRange {
    /// The first offset.
    pub first: Offset,
    /// The offset after the last one.
    pub end: Offset,
}

impl OffsetRange {
    /// Creates the range from `first` up to, but not including, `end`.
    pub const fn new(first: Offset, end: Offset) -> Self {
        Self { first, end }
    }

    /// Creates the range of one offset.
    pub const fn single(offset: Offset) -> Self {
        Self::new(offset, offset.next())
    }

    /// Returns the number of offsets.
    pub const fn count(self) -> u64 {
        self.end.distance_from(self.first).unsigned_abs()
    }

    /// Iterates over the offsets.
    pub fn offsets(self) -> impl Iterator<Item = Offset> {
        (self.first.0..self.end.0).map(Offset)
    }
}

/// A request for leases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquire {
    /// The holder of the new leases.
    pub holder: Holder,
    /// The partitions to lease from, sorted.
    pub partitions: Vec<TopicIdPartition>,
    /// The most records to lease.
    pub records_max: u32,
    /// The duration of the leases, in milliseconds.
    pub lease_ms: u32,
}

/// Records that one worker holds until it acknowledges them or the lease expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The offsets. The log need not have a record at each of them.
    pub range: OffsetRange,
    /// The number of deliveries, including this one.
    pub delivery_count: u16,
}

/// What happens to leased records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Disposition {
    /// They were processed.
    Accept,
    /// They are delivered again, unless they have reached the delivery limit.
    Release {
        /// The delay in milliseconds, or `None` for the group's backoff.
        delay_ms: Option<u32>,
    },
    /// They cannot be processed, and become dead letters.
    Reject,
    /// Their lease starts again.
    Renew {
        /// The new duration in milliseconds, or `None` for the previous one.
        lease_ms: Option<u32>,
    },
    /// The worker found no record at these offsets.
    Gap,
    /// The broker did not send them, so the delivery does not count. Offsets that the holder no
    /// longer has are ignored.
    Unsent,
    /// The broker found no deliverable record at these offsets. The range may extend beyond the
    /// holder's leases; those of other holders are not affected.
    Missing,
    /// Like `Missing`, for offsets that retention has deleted.
    Expired,
}

/// Dispositions for records of one partition. They are applied together or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The holder of the leases.
    pub holder: Holder,
    /// The ranges, which must not overlap.
    pub ranges: Vec<(OffsetRange, Disposition)>,
    /// Whether offsets before the first unfinished one are ignored, as in Kafka, or are an error.
    pub ignores_finished_prefix: bool,
    /// Whether accepting a single record again succeeds, and the error for any other finished record says
    /// how it ended. Earlier releases neither set it nor know those errors.
    #[serde(default)]
    pub is_repeatable: bool,
}

/// The reason why an acknowledgement was rejected. The state is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AcknowledgeError {
    /// The record will not be delivered again.
    #[error("the record at offset {0} was already acknowledged or given up")]
    Finished(Offset),
    /// The record was accepted, but not by a request like this one.
    #[error("the record at offset {0} was already acknowledged")]
    Accepted(Offset),
    /// The record was finished without being accepted.
    #[error("the record at offset {0} was already given up, and no worker has acknowledged it")]
    GivenUp(Offset),
    /// The record is unfinished, but the holder has no lease on it.
    #[error(
        "the lease on the record at offset {0} has expired or was released, so the record is \
         delivered again"
    )]
    NotLeased(Offset),
    /// The group has not reached the record.
    #[error("the group has not delivered a record at offset {0}")]
    NotDelivered(Offset),
    /// The group does not allow leases to be renewed.
    #[error(
        "leases cannot be extended, because the group sets share.renew.acknowledge.enable=false"
    )]
    RenewDisabled,
}

impl AcknowledgeError {
    /// Returns the corresponding Kafka error.
    pub const fn kafka_error(self) -> KafkaError {
        match self {
            Self::NotDelivered(_) => KafkaError::InvalidRequest,
            Self::Finished(_)
            | Self::Accepted(_)
            | Self::GivenUp(_)
            | Self::NotLeased(_)
            | Self::RenewDisabled => KafkaError::InvalidRecordState,
        }
    }
}

/// Why a record is given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeadLetterCause {
    /// A worker rejected it.
    Rejected,
    /// Its last permitted delivery failed.
    DeliveryLimit,
}

/// Records that are given up as soon as the dead-letter topic has stored them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadLetter {
    /// The offsets.
    pub range: OffsetRange,
    /// How often the records were delivered.
    pub delivery_count: u16,
    /// Why they are given up.
    pub cause: DeadLetterCause,
}

/// The offsets that a partition's leader has reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogBounds {
    /// The log start offset.
    pub log_start: Offset,
    /// The high watermark or the last stable offset, depending on the group's isolation level.
    pub readable_end: Offset,
    /// The log end offset, if a confirmed leader reported it.
    pub log_end: Option<Offset>,
    /// The log's leader epochs. Until a report has new ones, the last epoch continues to `readable_end`.
    pub epochs: Option<LogEpochs>,
}

/// The leader epochs that a partition's confirmed leader has reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEpochs {
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The log end offset.
    pub log_end: Offset,
    /// Each epoch with its first offset, oldest first.
    pub starts: Vec<(LeaderEpoch, Offset)>,
    /// Whether the topic is compacted.
    pub is_compacted: bool,
}

/// The numbers of records in a partition since the group began to read it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShareTotals {
    /// Records that a worker accepted.
    pub accepted: u64,
    /// Leases on records that had been delivered before.
    pub redelivered: u64,
    /// Records that were stored in the dead-letter topic.
    pub dead_lettered: u64,
    /// Records that were given up while the group had no dead-letter topic.
    pub discarded: u64,
    /// Unfinished offsets that retention or an unclean election deleted.
    pub expired: u64,
    /// Offsets without a record to deliver: compacted and aborted records, and transaction markers.
    pub skipped: u64,
    /// Unfinished offsets that an operator moved past.
    pub purged: u64,
    /// Finished offsets that a redrive or a seek made unfinished again.
    pub requeued: u64,
}

/// What a partition has lost since an operator last moved the group in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Losses {
    /// The lowest and the highest offset that were discarded.
    pub discarded: Option<OffsetRange>,
    /// When a record was last discarded.
    pub discarded_at: Option<Timestamp>,
    /// When an unfinished record last expired.
    pub expired_at: Option<Timestamp>,
}

/// A snapshot of a group's progress in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharePartitionDescription {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The first unfinished offset, which Kafka calls the share-partition start offset.
    pub start_offset: Offset,
    /// The first offset that was never leased.
    pub next_offset: Offset,
    /// The records before `next_offset` that can be leased now.
    pub available: u64,
    /// The leased records.
    pub leased: u64,
    /// The records whose next delivery is delayed.
    pub delayed: u64,
    /// The records that wait for their dead letter to be stored.
    pub dead: u64,
    /// The counters.
    pub totals: ShareTotals,
    /// The recent losses.
    pub losses: Losses,
    /// Whether so many records are unfinished that no new one can be leased.
    pub is_full: bool,
}

impl SharePartitionDescription {
    /// Returns the number of offsets that retention has deleted, but that `totals` does not include yet,
    /// because the coordinator follows a log only while workers request it.
    pub const fn unnoticed_expired(&self, log_start: Offset) -> u64 {
        OffsetRange::new(self.next_offset, log_start).count()
    }

    /// Returns the number of unfinished offsets in a log with these bounds.
    pub fn backlog(&self, log_start: Offset, high_watermark: Offset) -> u64 {
        let never_leased = OffsetRange::new(self.next_offset.max(log_start), high_watermark);
        never_leased.count() + self.available + self.leased + self.delayed + self.dead
    }
}

/// A snapshot of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareGroupDescription {
    /// The group id.
    pub group: GroupId,
    /// The group epoch, which every change of the members or their assignments increases.
    pub epoch: i32,
    /// The members, sorted by id. HTTP workers are not members.
    pub members: Vec<ShareMember>,
    /// The partitions that the group has begun to read, sorted.
    pub partitions: Vec<SharePartitionDescription>,
}
