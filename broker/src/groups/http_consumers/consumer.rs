//! [`HttpConsumer`]: one consumer that a client reaches by requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::{Mutex, watch};
use trimaran_coordinator::{MemberEpoch, Subscription};
use trimaran_types::{MonotonicTime, Offset, Timestamp, TopicIdPartition};

use super::position::HeldPosition;
use super::settings::ConsumerSettings;

/// What a consumer wants to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Interest {
    /// Nothing yet.
    Nothing,
    /// Its share of these topics, as a member of the group.
    Topics(Subscription),
    /// These partitions, whoever else reads them.
    Partitions(BTreeSet<TopicIdPartition>),
}

/// Identifies the stream, or the sequence of polls, that may read for a consumer. Each new id differs from all
/// others, so a superseded request cannot move a position, even after the coordinator has reloaded its state.
#[derive(Debug, Clone)]
pub struct ReaderId(Arc<ReaderKind>);

/// How a client receives records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReaderKind {
    /// Each poll acknowledges the records of the previous one.
    Polls,
    /// Only a commit acknowledges records.
    Stream,
}

impl ReaderId {
    pub(super) fn new(kind: ReaderKind) -> Self {
        Self(Arc::new(kind))
    }

    pub(super) fn kind(&self) -> ReaderKind {
        *self.0
    }
}

impl PartialEq for ReaderId {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The contents of a checkpoint, between its replay and the consumer's first assignment.
#[derive(Debug)]
pub(super) struct Checkpoint {
    pub(super) written_at: Timestamp,
    pub(super) processed: BTreeMap<TopicIdPartition, Offset>,
    /// The positions of partitions with uncommitted records; `None` if deliveries were not recorded.
    pub(super) delivered: Option<BTreeMap<TopicIdPartition, Offset>>,
}

/// One consumer.
#[derive(Debug)]
pub(super) struct HttpConsumer {
    pub(super) settings: ConsumerSettings,
    pub(super) interest: Interest,
    /// Its epoch as a member of the group.
    pub(super) epoch: Option<MemberEpoch>,
    /// Whether it has all partitions that it will get for now.
    pub(super) is_settled: bool,
    /// The partitions that it may read.
    pub(super) held: BTreeMap<TopicIdPartition, HeldPosition>,
    /// Partitions that a rebalance revoked while the client had uncommitted records of them, with the end of
    /// those records. The next commit without a body reports them.
    pub(super) revoked: BTreeMap<TopicIdPartition, Offset>,
    /// The checkpoint from which the first assignment after a load restores the positions.
    pub(super) restored: Option<Checkpoint>,
    /// Whether the client commits by itself: automatic commits are off, or it has sent a commit without a body.
    pub(super) commits_manually: bool,
    /// The last request.
    pub(super) used_at: MonotonicTime,
    /// The last heartbeat.
    pub(super) beat_at: MonotonicTime,
    /// When the periodic automatic commit and checkpoint last ran.
    pub(super) persisted_at: MonotonicTime,
    /// One client reads at a time.
    pub(super) turn: Arc<Mutex<()>>,
    /// The current reader; `None` between a load and the first read after it.
    pub(super) reader: Option<ReaderId>,
    /// The number that the last request for records had, if its client counts them.
    pub(super) read: Option<u64>,
    /// Grows when its partitions or positions change while somebody reads.
    pub(super) changes: watch::Sender<u64>,
}

impl HttpConsumer {
    pub(super) fn new(settings: ConsumerSettings, now: MonotonicTime) -> Self {
        Self {
            commits_manually: !settings.auto_commit,
            settings,
            interest: Interest::Nothing,
            epoch: None,
            is_settled: true,
            held: BTreeMap::new(),
            revoked: BTreeMap::new(),
            restored: None,
            used_at: now,
            beat_at: now,
            persisted_at: now,
            turn: Arc::default(),
            reader: Some(ReaderId::new(ReaderKind::Polls)),
            read: None,
            changes: watch::Sender::new(0),
        }
    }

    pub(super) const fn expires_at(&self) -> MonotonicTime {
        self.used_at.plus_ms(self.settings.instance_timeout_ms)
    }

    /// The group takes it for alive for longer than its own time: the coordinator knows better when
    /// it was used, and removes it itself.
    pub(super) fn session_timeout_ms(&self) -> u32 {
        let twice = self.settings.instance_timeout_ms.saturating_mul(2);
        u32::try_from(twice).unwrap_or(u32::MAX)
    }

    pub(super) fn reader_kind(&self) -> Option<ReaderKind> {
        self.reader.as_ref().map(ReaderId::kind)
    }

    /// Whether each delivery is checkpointed before the client receives it, so that the next coordinator can
    /// commit it. Streams and consumers that only commit automatically are spared this write.
    pub(super) fn checkpoints_deliveries(&self) -> bool {
        self.commits_manually && self.reader_kind() != Some(ReaderKind::Stream)
    }

    pub(super) fn has_changed(&self) {
        self.changes.send_modify(|version| *version += 1);
    }
}
