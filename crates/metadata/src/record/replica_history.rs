//! [`ReplicaHistory`]: the past events of a partition that a broker needs as evidence (ADR 0060).

use std::ops::Range;

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, LeaderEpoch, Offset, Timestamp};

/// What a broker must know about a partition's past before it discards records or starts an empty
/// log. Replay derives it from the partition's changes. It is empty below `metadata.version` 11.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplicaHistory {
    /// The last leader epoch that was allowed to begin without all committed records: by an unclean
    /// election, or by the reversal of a mirror. It is cleared when every replica has rejoined,
    /// unless the partition has a manifest, which may still need to be cut.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unclean_epoch: Option<LeaderEpoch>,
    /// The replicas for which `unclean_epoch` is no evidence: those that have been in sync since, and those
    /// that were down when an operator discarded the records of others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt: Vec<BrokerId>,
    /// The replicas that a leader has added to the ISR. Unlike the first members, each of them has
    /// certainly created its log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub joined: Vec<BrokerId>,
    /// The replicas that were out of service when the partition was created, and have not joined the ISR
    /// since. They may have no log at all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_in_sync: Vec<BrokerId>,
    /// Whether an operator has elected a replica to recover its records, and not every other
    /// replica has rejoined since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// The leader epoch in which the latest such recovery began. It outlasts the recovery, which can end
    /// before a coordinator has loaded the partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_epoch: Option<LeaderEpoch>,
    /// The replicas that have not rejoined since a leader was elected for what its disk should
    /// hold, instead of taking over from a running ISR. They may have records that it lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncompared: Vec<BrokerId>,
    /// The brokers that the latest reassignments have removed, oldest first, unless they were
    /// `uncompared`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<BrokerId>,
    /// The eligible leader replicas that have restarted without a clean shutdown. Their disks may be
    /// outdated, so they lead only after a comparison of the logs (ADR 0070). From `metadata.version` 12.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restarted: Vec<BrokerId>,
    /// The last leader epoch whose leader did not take over from a running ISR. A replica saves the
    /// records of earlier epochs before it truncates them. From `metadata.version` 12.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty_isr_epoch: Option<LeaderEpoch>,
    /// The replicas that keep committed records which the leader lacks. The leader rejects writes while
    /// there are any. From `metadata.version` 12.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holders: Option<Box<Holders>>,
    /// The offsets that salvages have lost. A follower with its own batches at them is set aside (ADR 0073). From
    /// `metadata.version` 12.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub lost_offsets: Box<[Range<Offset>]>,
    /// Whether this partition of `__consumer_offsets` has ever had an unclean election. A standby then keeps the offsets
    /// that it lacks. From `metadata.version` 12.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lack_commits: bool,
    /// Present in the last of the partitions that were added to the topic together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub growth: Option<Box<TopicGrowth>>,
}

/// The replicas that have reported committed records which the leader lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Holders {
    /// Their brokers. Never empty.
    pub brokers: Vec<BrokerId>,
    /// The leader epoch of the latest report.
    pub epoch: LeaderEpoch,
    /// Those of the `brokers` whose replicas have since been emptied, or were removed while they were down.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former: Vec<BrokerId>,
}

/// An addition of partitions, after which the retry of a request would select other partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicGrowth {
    /// The number of partitions before it.
    pub from: u32,
    /// When it was committed. Replay sets it, so only images and snapshots have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

impl ReplicaHistory {
    /// Returns whether the history has no event.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the brokers that have reported committed records which the leader lacks.
    pub fn holders(&self) -> &[BrokerId] {
        self.holders.as_ref().map_or(&[], |it| &it.brokers)
    }

    /// Returns the [holders](Self::holders()) whose replicas no longer have those records.
    pub fn former_holders(&self) -> &[BrokerId] {
        self.holders.as_ref().map_or(&[], |it| &it.former)
    }

    /// Returns whether the history has a field that needs `metadata.version` 12.
    pub const fn needs_version_12(&self) -> bool {
        !self.restarted.is_empty()
            || self.empty_isr_epoch.is_some()
            || self.holders.is_some()
            || !self.lost_offsets.is_empty()
            || self.may_lack_commits
    }
}
