//! [`HttpConsumer`]: the state of one consumer that a client uses over HTTP.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use tokio::sync::watch;
use trimaran_coordinator::{
    ConsumerProgress, DeliveryId, DeliveryRanges, DeliveryVerdict, MemberEpoch, Subscription,
    TopicPattern,
};
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::{MonotonicTime, Offset, TopicIdPartition};

use super::hand_over::HandOver;
use super::leases::Lease;
use super::settings::ConsumerSettings;
use crate::groups::ClientIdentity;

/// The default of `max.poll.interval.ms`: how long a hand-over waits for the consumer.
const HAND_OVER_MS_DEFAULT: u64 = 30_000;
/// How long a vacant member keeps its partitions for the next request.
const VACANCY_MS_MAX: u64 = 3_000;

/// How a consumer selects its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConsumerSubscription {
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
    pub(super) progress: ConsumerProgress,
    pub(super) hand_over: Option<HandOver>,
    /// Set for a member of `/v1/groups`.
    pub(super) lease: Option<Lease>,
    /// The offsets that the logs had when the positions in these partitions were found to be out of range.
    pub(super) valid_offsets: BTreeMap<TopicIdPartition, RangeInclusive<Offset>>,
    /// The partitions in which the client has set a position since its last read.
    pub(super) sought: BTreeSet<TopicIdPartition>,
    /// The polls and streams since a client last requested the consumer's creation.
    pub(super) reads_since_creation: u64,
    /// The last partition of the latest delivery. The next read begins after it.
    pub(super) last_served: Option<TopicIdPartition>,
    /// The last delivery whose verdict a request has waited for, and when the first one began to wait.
    pub(super) awaited: Option<(DeliveryId, MonotonicTime)>,
    /// The deadline of a checkpoint that was put off.
    pub(super) checkpoint_at: Option<MonotonicTime>,
    /// The time of the last request.
    pub(super) used_at: MonotonicTime,
    /// The time of the last heartbeat.
    pub(super) last_heartbeat_at: MonotonicTime,
    /// When the periodic automatic commit and checkpoint last ran.
    pub(super) persisted_at: MonotonicTime,
    /// When the automatic commits of idle partitions were last repeated.
    pub(super) renewed_at: MonotonicTime,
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
            progress: ConsumerProgress::new(!settings.auto_commit),
            hand_over: None,
            lease: None,
            valid_offsets: BTreeMap::new(),
            sought: BTreeSet::new(),
            // A loaded consumer may have been read under another coordinator.
            reads_since_creation: 1,
            last_served: None,
            awaited: None,
            checkpoint_at: None,
            settings,
            subscription: ConsumerSubscription::Unsubscribed,
            epoch: None,
            is_settled: true,
            used_at: now,
            last_heartbeat_at: now,
            persisted_at: now,
            renewed_at: now,
            changes: watch::Sender::new(0),
        }
    }

    /// Returns whether the consumer gets its partitions from its group.
    pub(super) const fn is_member(&self) -> bool {
        matches!(self.subscription, ConsumerSubscription::Topics(_))
    }

    /// Returns whether this is a member without a name that has neither records nor a waiting request.
    pub(super) fn is_vacant(&self) -> bool {
        self.lease
            .as_ref()
            .is_some_and(|lease| lease.worker.is_some())
            && self.changes.is_closed()
            && !self.progress.has_unfinished_records()
    }

    pub(super) fn expires_at(&self) -> MonotonicTime {
        let timeout_ms = self.settings.instance_timeout_ms;
        self.used_at.plus_ms(if self.is_vacant() {
            timeout_ms.min(VACANCY_MS_MAX)
        } else {
            timeout_ms
        })
    }

    /// Returns when the consumer expires or its hand-over times out, whichever is earlier.
    pub(super) fn next_timeout(&self) -> MonotonicTime {
        let deadline = self.hand_over.as_ref().map(|hand_over| hand_over.deadline);
        deadline.map_or(self.expires_at(), |deadline| {
            deadline.min(self.expires_at())
        })
    }

    /// Returns whether the consumer keeps a partition only to finish the records that it already has.
    pub(super) fn is_handing_over(&self, id: TopicIdPartition) -> bool {
        let hand_over = self.hand_over.as_ref();
        hand_over.is_some_and(|hand_over| hand_over.partitions.binary_search(&id).is_ok())
    }

    /// Returns the group session timeout, which is twice the longest time between two requests. The shard
    /// tracks the consumer's last use and removes it before its session can expire.
    pub(super) fn session_timeout_ms(&self) -> u32 {
        // A lease can be much shorter than a wait for records.
        let wait_ms = if self.lease.is_some() {
            LONG_POLL_MS_MAX
        } else {
            0
        };
        let twice = self
            .settings
            .instance_timeout_ms
            .saturating_add(wait_ms)
            .saturating_mul(2);
        u32::try_from(twice).unwrap_or(u32::MAX)
    }

    /// Returns how long the consumer may keep a partition that must move. Under a lease, that is as long as
    /// it extends the lease.
    pub(super) fn hand_over_timeout_ms(&self) -> u64 {
        let settings = &self.settings;
        match self.lease {
            Some(_) => i32::MAX.unsigned_abs().into(),
            None => settings
                .hand_over_timeout_ms
                .unwrap_or(HAND_OVER_MS_DEFAULT)
                .min(settings.instance_timeout_ms),
        }
    }

    /// Returns the time after which the group removes a member that has not released a partition.
    pub(super) fn rebalance_timeout_ms(&self) -> u32 {
        let hand_over_ms = u32::try_from(self.hand_over_timeout_ms()).unwrap_or(u32::MAX);
        self.session_timeout_ms().max(hand_over_ms)
    }

    /// Records that a response has records of the partitions in `ranges`, which ends their turns.
    pub(super) fn end_turns(&mut self, ranges: &DeliveryRanges) {
        let previous = self.last_served;
        let served = ranges.keys().copied();
        let last = served.max_by_key(|id| (Some(*id) <= previous, *id));
        self.last_served = last.or(previous);
    }

    /// Prepares for a new process of the worker, which can still resume a stream after its last event.
    pub(super) fn restart(&mut self) {
        if self.progress.is_streaming() && self.settings.auto_commit {
            return;
        }
        // A script that requests the creation before every poll would never pass a repeated response.
        let has_poll_loop = std::mem::take(&mut self.reads_since_creation) > 1;
        if (has_poll_loop || !self.settings.auto_commit)
            && let Some(id) = self.progress.pending_verdict()
        {
            self.progress.judge(id, DeliveryVerdict::Lost);
        }
        self.progress.end_poll();
        self.progress.restart();
        if has_poll_loop && self.settings.auto_commit {
            self.progress.rewind();
        }
        self.notify_changed();
    }

    pub(super) fn notify_changed(&self) {
        self.changes.send_modify(|version| *version += 1);
    }
}
