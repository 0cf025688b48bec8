//! A follower's fetch request and the leader's decision on it.

use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, Offset};

/// A follower's fetch request, which reports its position (KIP-595).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerFetch {
    /// The follower.
    pub replica: BrokerId,
    /// The follower's broker epoch.
    pub broker_epoch: BrokerEpoch,
    /// The follower's current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The follower's log end offset.
    pub fetch_offset: Offset,
    /// The follower's flushed end offset.
    pub flushed_end: Offset,
    /// The leader epoch of the follower's last batch, or `None` if its log is empty.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The follower's log start offset (KIP-107).
    pub log_start: Offset,
}

/// How the leader responds to a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchDecision {
    /// Send the records from `from` up to the log end offset, if there are any.
    Read {
        /// First offset to send.
        from: Offset,
        /// The exclusive upper bound, which is the log end offset.
        before: Offset,
    },
    /// The logs diverge. The follower must truncate and fetch again.
    Diverging {
        /// The latest epoch that the two logs may have in common.
        epoch: LeaderEpoch,
        /// The end offset of that epoch in the leader's log.
        end: Offset,
    },
    /// The fetch is rejected, and the follower's position was not recorded.
    Rejected(KafkaError),
}
