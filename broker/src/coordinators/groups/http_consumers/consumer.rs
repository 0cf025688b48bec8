//! [`HttpConsumer`]: the state of one consumer that a client uses over HTTP.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::{Mutex, watch};
use trimaran_coordinator::{MemberEpoch, Subscription, TopicPattern};
use trimaran_types::{MonotonicTime, Offset, Timestamp, TopicIdPartition};

use super::offsets::ReportedRevocation;
use super::poll_numbers::PollNumbers;
use super::poll_responses::PollResponses;
use super::position::HeldPosition;
use super::settings::ConsumerSettings;
use crate::coordinators::groups::ClientIdentity;

/// How a consumer selects its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ConsumerSubscription {
    /// The consumer has no subscription or assignment.
    Unsubscribed,
    /// The consumer subscribes to topics as a group member.
    Topics(Subscription),
    /// The consumer has manually assigned partitions, regardless of other consumers.
    Partitions(BTreeSet<TopicIdPartition>),
}

impl ConsumerSubscription {
    pub(super) const fn pattern(&self) -> Option<&TopicPattern> {
        match self {
            Self::Topics(subscription) => subscription.pattern.as_ref(),
            Self::Unsubscribed | Self::Partitions(_) => None,
        }
    }
}

/// Identifies the stream, or the sequence of polls, that may read for a consumer. Each new id differs from all
/// others, so a superseded request cannot move a position, even after the coordinator has reloaded its state.
#[derive(Debug, Clone)]
pub(crate) struct ReaderId(Arc<ReaderKind>);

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

    /// Returns whether the reader is a sequence of polls rather than a stream.
    pub(crate) fn is_polling(&self) -> bool {
        self.kind() == ReaderKind::Polls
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

/// The state of one HTTP consumer.
#[derive(Debug)]
pub(super) struct HttpConsumer {
    /// The principal that created the consumer, with the address of its latest request.
    pub(super) owner: ClientIdentity,
    pub(super) settings: ConsumerSettings,
    pub(super) subscription: ConsumerSubscription,
    /// The member epoch, if the consumer has joined the group.
    pub(super) epoch: Option<MemberEpoch>,
    /// Whether the consumer has reached its target assignment.
    pub(super) is_settled: bool,
    /// The assigned partitions and the consumer's position in each.
    pub(super) positions: BTreeMap<TopicIdPartition, HeldPosition>,
    /// Partitions that a rebalance revoked, or a failover rewound, while they had delivered but uncommitted
    /// records, each with the end offset of those records. The next commit without a body reports them unless
    /// it covers those records.
    pub(super) revoked: BTreeMap<TopicIdPartition, Offset>,
    /// The last commit that failed for a revoked partition. A broker's retry of it fails too.
    pub(super) reported: Option<ReportedRevocation>,
    /// The checkpoint from which the first assignment after a load restores the positions.
    pub(super) restored: Option<Checkpoint>,
    /// Whether the client commits by itself: automatic commits are off, or it has sent a commit without a body.
    pub(super) commits_manually: bool,
    /// The time of the last request.
    pub(super) used_at: MonotonicTime,
    /// The time of the last heartbeat.
    pub(super) last_heartbeat_at: MonotonicTime,
    /// When the periodic automatic commit and checkpoint last ran.
    pub(super) persisted_at: MonotonicTime,
    /// Held during a poll, so that only one client reads at a time.
    pub(super) poll_lock: Arc<Mutex<()>>,
    /// The current reader; `None` between a load and the first read after it.
    pub(super) reader: Option<ReaderId>,
    pub(super) poll_numbers: PollNumbers,
    pub(super) poll_responses: PollResponses,
    /// Incremented when the assignment or the positions change, to notify a poll in progress.
    pub(super) changes: watch::Sender<u64>,
}

impl HttpConsumer {
    pub(super) fn new(
        settings: ConsumerSettings,
        owner: ClientIdentity,
        now: MonotonicTime,
    ) -> Self {
        Self {
            owner,
            commits_manually: !settings.auto_commit,
            settings,
            subscription: ConsumerSubscription::Unsubscribed,
            epoch: None,
            is_settled: true,
            positions: BTreeMap::new(),
            revoked: BTreeMap::new(),
            reported: None,
            restored: None,
            used_at: now,
            last_heartbeat_at: now,
            persisted_at: now,
            poll_lock: Arc::default(),
            reader: Some(ReaderId::new(ReaderKind::Polls)),
            poll_numbers: PollNumbers::default(),
            poll_responses: PollResponses::default(),
            changes: watch::Sender::new(0),
        }
    }

    pub(super) const fn expires_at(&self) -> MonotonicTime {
        self.used_at.plus_ms(self.settings.instance_timeout_ms)
    }

    /// Returns the group session timeout, which is twice the instance timeout. The shard tracks the
    /// consumer's last use and removes it before its session can expire.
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

    /// Records that the next commit without a body must cover the offsets below `end`.
    pub(super) fn require_commit_up_to(&mut self, id: TopicIdPartition, end: Offset) {
        let known = self.revoked.entry(id).or_insert(end);
        *known = end.max(*known);
    }

    /// Prepares for the rewind that follows a failover. The client cannot see that rewind, so it still expects
    /// its next commit to cover the records that it has received.
    pub(super) fn remember_rewound_records(&mut self) {
        let rewound = self.positions.iter().filter_map(|(id, held)| {
            let end = held.position.filter(|_| held.has_uncommitted_records)?;
            (Some(end) > held.processed_offset).then_some((*id, end))
        });
        for (id, end) in rewound.collect::<Vec<_>>() {
            self.require_commit_up_to(id, end);
        }
    }

    pub(super) fn notify_changed(&self) {
        self.changes.send_modify(|version| *version += 1);
    }
}
