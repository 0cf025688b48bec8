//! The records of mirrors, which copy topics from another cluster with their offsets (ADR 0057).
//!
//! A field that serialises only if it is set needs version 1 of its record, and `metadata.version` 11. The fields
//! `source_history`, `diverged`, `replaces`, `has_rejoined`, `saved_tail`, `replacement`, `replaced_losses` and the `last_crc` of an end
//! need version 2, and `metadata.version` 12.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use trimaran_security::acl::{Acl, Operation};
use trimaran_types::{
    LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, TopicIdPartition,
    TopicName,
};

/// A mirror was created or changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirror {
    /// The mirror's name.
    pub name: String,
    /// The source's bootstrap servers.
    pub source: String,
    /// The id that the source had when the mirror was created.
    pub source_cluster_id: String,
    /// How to connect to the source, or `None` in a copy for a reader that is not a node.
    pub credentials: Option<SourceCredentials>,
    /// What the mirror copies.
    pub scope: MirrorScope,
    /// Whether an operator has paused the mirror.
    pub is_paused: bool,
    /// Whether new topics of the source are added. That ends when all topics are promoted at once.
    pub adds_topics: bool,
    /// The selected topics that could not be copied when the source last responded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_topics: Vec<String>,
    /// The source's metadata log, once a standby has read its catalog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_history: Option<SourceHistory>,
}

/// A position in the metadata log of a standby's source. Only what continues it is evidence of a deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceHistory {
    /// The time of an early entry, which tells apart two logs with the same cluster id.
    pub began_at: Timestamp,
    /// The Raft term.
    pub term: u64,
    /// The index.
    pub index: u64,
    /// The time of the entry. A log that returns from a snapshot uses indexes and terms again, but at other times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry_time: Option<Timestamp>,
    /// Whether the source has since responded with another log. That log may grow beyond this position.
    pub is_replaced: bool,
}

impl SourceHistory {
    /// Returns whether this position is that of an entry with this `term` and `time`. An entry without records has no time.
    pub fn is_at_entry(&self, term: u64, time: Option<Timestamp>) -> bool {
        term == self.term
            && self
                .entry_time
                .is_none_or(|own| own == time.unwrap_or(Timestamp(0)))
    }

    /// Returns whether `later`, which the source has reported after this position, may be of the same log. Only the
    /// entry at this position proves that.
    pub const fn is_continued_by(&self, later: &Self) -> bool {
        !self.is_replaced
            && later.began_at.0 == self.began_at.0
            && later.index >= self.index
            && later.term >= self.term
            && !crate::is_recovered_term(later.term, self.term)
    }
}

/// The settings of a Kafka client. Their `Debug` output omits them.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SourceCredentials(pub BTreeMap<String, String>);

impl fmt::Debug for SourceCredentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[redacted]")
    }
}

impl Mirror {
    /// Returns whether this cluster's schemas, users, ACLs, quotas and group settings follow the source's.
    pub const fn is_active_standby(&self) -> bool {
        self.scope.standby && self.adds_topics
    }

    /// Returns whether the mirror exists only until it has failed over a restored copy.
    pub const fn is_temporary(&self) -> bool {
        self.source.is_empty()
    }

    /// Removes the credentials, if there are any.
    pub fn blank_credentials(&mut self) {
        self.credentials.take_if(|it| !it.0.is_empty());
    }
}

/// What a mirror copies. Patterns are regular expressions, and an empty list of them selects all names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorScope {
    /// The patterns of the topics.
    pub topics: Vec<String>,
    /// The patterns of the topics that are left out. An empty list leaves out none.
    pub exclude_topics: Vec<String>,
    /// The patterns of the groups.
    pub groups: Vec<String>,
    /// The limit on what each broker fetches.
    pub throttle_bytes_per_second: Option<u64>,
    /// Whether ACLs are copied.
    pub copy_acls: bool,
    /// Whether client quotas are copied.
    pub copy_quotas: bool,
    /// Whether the log start offsets and the retention are independent of the source's.
    pub keep_deleted_records: bool,
    /// The URL of the source's schema registry.
    pub schema_registry: Option<String>,
    /// Whether the cluster is a standby of its source (ADR 0065).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

/// A mirror was deleted. Its topics and ACLs remain as ordinary ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveMirror {
    /// The mirror's name.
    pub name: String,
}

/// A topic joined a mirror, or entered another phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorTopic {
    /// The mirror's name.
    pub mirror: String,
    /// The topic's id in this cluster.
    pub topic_id: TopicId,
    /// The topic's name in both clusters.
    pub name: TopicName,
    /// The topic's id in the source, unless the source has no topic ids.
    pub source_topic_id: Option<TopicId>,
    /// When the topic joined the mirror. A record with another time discards the states of the
    /// partitions.
    pub joined_at: Timestamp,
    /// The phase.
    pub phase: MirrorPhase,
    /// The partitions whose logs in the source began above offset 0 when the topic joined, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trimmed_partitions: Option<Vec<PartitionIndex>>,
    /// The operations for which a promotion has created an ACL in the source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fence: Vec<Operation>,
    /// Set if the topic fails over, or has failed over, at its failover point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewind: Option<TopicRewind>,
    /// The topic that receives the diverged records of the latest reversal or consistent failover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diverged: Option<(TopicId, TopicName)>,
    /// Set if this is a side topic that receives the second copy of that topic. `name` is then the name in the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<TopicId>,
    /// Whether the topic follows its source again after a drill, and so has never been that cluster's source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rejoined: bool,
}

/// The return of a topic to its failover point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicRewind {
    /// When it began.
    pub started_at: Timestamp,
    /// Whether the groups have their positions of that point.
    pub has_groups: bool,
}

impl MirrorTopic {
    /// Returns whether the groups must still return to the topic's failover point.
    pub fn awaits_groups(&self) -> bool {
        self.rewind.is_some_and(|rewind| !rewind.has_groups)
    }

    /// Returns the part that version 0 of the record can store.
    #[must_use]
    pub fn to_version_0(&self) -> Self {
        Self {
            trimmed_partitions: None,
            fence: Vec::new(),
            rewind: None,
            diverged: None,
            replaces: None,
            has_rejoined: false,
            ..self.clone()
        }
    }
}

/// What a mirror does with a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MirrorPhase {
    /// The topic was the source. Its leaders save the records that the new source lacks.
    Reversing,
    /// The leaders copy the source's records.
    Mirroring,
    /// The leaders end their logs after a promotion.
    Promoting,
    /// The leaders end their logs after a failover.
    FailingOver,
    /// The topic is writable after a promotion.
    Promoted,
    /// The topic is writable after a failover.
    FailedOver,
}

impl MirrorPhase {
    /// Returns whether clients can write.
    pub const fn is_writable(self) -> bool {
        matches!(self, Self::Promoted | Self::FailedOver)
    }

    /// Returns whether the topic is about to become writable.
    pub const fn is_ending(self) -> bool {
        matches!(self, Self::Promoting | Self::FailingOver)
    }
}

/// The state of a mirrored partition was replaced. Ordinary copying writes no such record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorPartition {
    /// The partition.
    pub partition: TopicIdPartition,
    /// Its state.
    pub state: MirrorPartitionState,
}

/// What the next leader of a mirrored partition must know.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorPartitionState {
    /// Why copying has stopped.
    pub stop: Option<MirrorStop>,
    /// The log end offset at which an operator has allowed the copy to continue despite a loss.
    pub accepts_loss_at: Option<Offset>,
    /// Where the copy ended, once the topic is being promoted. In a side topic, where it first reached the source.
    pub end: Option<CopyEnd>,
    /// Whether the log is ready for the writes of clients. In a side topic, whether it has served its purpose.
    pub is_sealed: bool,
    /// Where the other cluster's copy of this partition ended, if the mirror is a reversal.
    pub reversed_from: Option<CopyEnd>,
    /// The latest truncation: by a reversal, for a second copy, or to a failover point.
    pub cut: Option<MirrorCut>,
    /// Whether the reversal must discard the whole log, because only this cluster has compacted it. In a stopped partition,
    /// whether the stop has interrupted a second copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_new_copy: bool,
    /// Whether the log has yet to be truncated to its failover point.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rewinding: bool,
    /// The offset up to which `accepts_loss_at` applies, if the mirror has accepted the loss by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skips_until: Option<Offset>,
    /// The number of offsets that the mirror has skipped in that way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purged_records: Option<u64>,
    /// What a consistent failover has saved: here or, after a reversal, in the other cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_tail: Option<SavedTail>,
    /// How far a second copy has come.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<Replacement>,
    /// The offsets that salvages had lost when a second copy last replaced the log, or an operator did without one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced_losses: Vec<Range<Offset>>,
}

/// The stages in which a partition's log is replaced with a second copy. The cluster has a whole copy in both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replacement {
    /// A side topic copies the source's log, and the partition keeps its old one.
    Copying,
    /// The partition has been emptied, and gets the records of the side topic up to this offset.
    Filling(Offset),
}

/// The log of a copy before a consistent failover truncated it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedTail {
    /// Its end.
    pub end: CopyEnd,
    /// The checksum of its last batch, by which the source recognises that it has the same records.
    pub last_crc: u32,
}

impl MirrorPartitionState {
    /// Returns the part that version 0 of the record can store.
    #[must_use]
    pub fn to_version_0(&self) -> Self {
        let without_start = |end: CopyEnd| CopyEnd {
            start: None,
            last_crc: None,
            ..end
        };
        Self {
            stop: self.stop.clone(),
            accepts_loss_at: self.accepts_loss_at.filter(|_| self.skips_until.is_none()),
            end: self.end.clone().map(without_start),
            is_sealed: self.is_sealed,
            reversed_from: self.reversed_from.clone().map(without_start),
            cut: self.cut,
            ..Self::default()
        }
    }
}

/// The end of a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopyEnd {
    /// The offset after the last copied record.
    pub offset: Offset,
    /// The producer and the first offset of each transaction that was open there.
    pub open_transactions: Vec<(ProducerId, Offset)>,
    /// The log start offset of a copy that failed over. The source may have the only copy of earlier records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Offset>,
    /// The checksum of the last batch, by which the source recognises its own log after the copy has deleted that batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_crc: Option<u32>,
}

/// A truncation that every replica applies to its own log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorCut {
    /// The new log end offset.
    pub offset: Offset,
    /// The first leader epoch after the truncation. A log that has reached it is already truncated.
    pub leader_epoch: LeaderEpoch,
    /// The number of records that were saved in another topic.
    pub saved_records: u64,
}

/// Why a partition's copy has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorStop {
    /// The log end offset.
    pub at: Offset,
    /// Whether an operator can let the copy continue, without the records concerned.
    pub is_skippable: bool,
    /// What happened at the source.
    pub cause: String,
}

/// A mirror copied an ACL, or no longer follows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorAcl {
    /// The mirror's name.
    pub mirror: String,
    /// The ACL.
    pub acl: Acl,
    /// Whether the mirror deletes the ACL when the source does.
    pub is_followed: bool,
}
