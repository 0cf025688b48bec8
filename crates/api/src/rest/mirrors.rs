//! The messages of the routes for mirrors, which copy topics from another cluster with their offsets.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};
use trimaran_metadata::record::MirrorScope;
use trimaran_types::{BrokerId, Offset, PartitionIndex, Timestamp, TopicId, TopicName};

/// The settings of Kafka's Java client for the source, such as `security.protocol` and
/// `sasl.jaas.config`. Certificates and keys are PEM text, as in `ssl.truststore.certificates`, because
/// brokers read no files for a mirror. No response repeats these settings.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct SourceConfig(pub BTreeMap<String, String>);

impl fmt::Debug for SourceConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[redacted]")
    }
}

impl<'de> Deserialize<'de> for SourceConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The original error would quote the value.
        let settings = BTreeMap::deserialize(deserializer);
        let error = |_| serde::de::Error::custom("expected an object whose values are strings");
        settings.map(Self).map_err(error)
    }
}

/// What a mirror copies, and how. Patterns are regular expressions that must match a whole name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct MirrorOptions {
    /// The patterns of the topics. Without any, all topics but the internal ones are copied.
    pub topics: Vec<String>,
    /// The patterns of the topics that are left out.
    pub exclude_topics: Vec<String>,
    /// The patterns of the groups whose offsets are copied. Without any, all groups are copied.
    pub groups: Vec<String>,
    /// The limit on what each broker fetches.
    pub throttle_bytes_per_second: Option<u64>,
    /// Whether the source's ACLs are copied.
    pub copy_acls: bool,
    /// Whether the source's client quotas are copied.
    pub copy_quotas: bool,
    /// Whether records stay here after the source has deleted them. The retention of new topics is
    /// then unlimited, and does not follow the source's.
    pub keep_deleted_records: bool,
    /// The URL of the source's schema registry, whose schemas are copied with their ids.
    pub schema_registry: Option<String>,
    /// Whether schemas, users, ACLs, quotas and queues are kept equal to those of a Trimaran source, and the topics
    /// can fail over at a consistent cut.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

/// Converts between the form in the API and the stored one, which has the same fields.
macro_rules! convert_options {
    ($from:ident => $to:ident) => {
        impl From<$from> for $to {
            fn from(options: $from) -> Self {
                Self {
                    topics: options.topics,
                    exclude_topics: options.exclude_topics,
                    groups: options.groups,
                    throttle_bytes_per_second: options.throttle_bytes_per_second,
                    copy_acls: options.copy_acls,
                    copy_quotas: options.copy_quotas,
                    keep_deleted_records: options.keep_deleted_records,
                    schema_registry: options.schema_registry,
                    standby: options.standby,
                }
            }
        }
    };
}
convert_options!(MirrorOptions => MirrorScope);
convert_options!(MirrorScope => MirrorOptions);

/// Body of `POST /v1/mirror-check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CheckMirrorRequest {
    /// The source's bootstrap servers, as `host:port` with commas.
    pub source: String,
    /// How to connect to the source.
    #[serde(default)]
    pub source_config: SourceConfig,
    /// What the mirror would copy.
    #[serde(default)]
    pub options: MirrorOptions,
}

/// What a mirror of a cluster would copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MirrorCheck {
    /// The source's cluster id.
    pub source_cluster_id: String,
    /// The number of the source's brokers.
    pub source_brokers: usize,
    /// The topics that would be copied, by name.
    pub topics: Vec<CheckedTopic>,
    /// The topics that would not be copied, by name.
    pub skipped_topics: Vec<SkippedTopic>,
    /// The groups whose offsets would be copied.
    pub groups: Vec<String>,
    /// The number of the source's ACLs; null if it has no authoriser or does not reveal them.
    pub acls: Option<usize>,
    /// The number of the source's client quotas; null if it does not reveal them.
    pub quotas: Option<usize>,
    /// The number of subjects in the source's schema registry; null if none is given, or it cannot be read.
    pub schema_subjects: Option<usize>,
    /// The source's SCRAM users that this cluster lacks. Kafka does not reveal their credentials.
    pub missing_users: Vec<String>,
    /// The number of replicas that each partition would have here.
    pub replication_factor: usize,
    /// The space that all replicas would need; null if the source does not reveal its sizes.
    pub required_bytes: Option<u64>,
    /// The free space of this cluster's brokers; null if one of them does not report it.
    pub free_bytes: Option<u64>,
    /// What else the source may have that would not be copied, as in the status of the mirror.
    #[serde(default)]
    pub omissions: Vec<String>,
    /// Whatever else would not move, or needs attention.
    pub warnings: Vec<String>,
}

/// A topic that a mirror would copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckedTopic {
    /// The topic's name.
    pub name: String,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of offsets. Compaction and transactions make the number of records smaller.
    pub offsets: u64,
    /// The size of one replica of each partition; null if the source does not reveal it.
    pub bytes: Option<u64>,
    /// The settings that would be copied.
    pub settings: BTreeMap<String, String>,
    /// The settings that would not be copied, each with the reason.
    pub skipped_settings: BTreeMap<String, String>,
}

/// A topic of the source that is not copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SkippedTopic {
    /// The topic's name.
    pub name: String,
    /// Why it is not copied.
    pub reason: String,
}

/// Body of `POST /v1/mirrors`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateMirrorRequest {
    /// The mirror's name, which follows the rules for a topic's name.
    pub name: String,
    /// The source's bootstrap servers, as `host:port` with commas.
    pub source: String,
    /// How to connect to the source.
    #[serde(default)]
    pub source_config: SourceConfig,
    /// What to copy.
    #[serde(default)]
    pub options: MirrorOptions,
}

/// Body of `PATCH /v1/mirrors/{mirror}`. An absent field stays unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct UpdateMirrorRequest {
    /// Other bootstrap servers of the same cluster. Stored credentials are never sent to a new address,
    /// so a mirror that has any needs `source_config` too. The same holds for a new schema registry.
    pub source: Option<String>,
    /// Replaces all settings for the connection.
    pub source_config: Option<SourceConfig>,
    /// Replaces all options. Topics that are already mirrored stay so.
    pub options: Option<MirrorOptions>,
}

/// Body of `POST /v1/mirrors/{mirror}/resume`, which also retries the stopped partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct ResumeMirrorRequest {
    /// The patterns of the topics whose stopped partitions are retried; all by default.
    pub topics: Vec<String>,
    /// Whether those partitions continue after records that cannot be copied any more.
    pub accept_loss: bool,
    /// Whether a standby follows its source although that has another metadata log, and deletes whatever the source lacks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accept_history: bool,
    /// Whether the topics that were promoted or failed over follow the source again. Their newer records are saved in other topics.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rejoin: bool,
}

/// Response to `GET /v1/mirrors`. The topics have no partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MirrorList {
    /// The mirrors, by name.
    pub mirrors: Vec<MirrorStatus>,
}

/// The state of a mirror, a topic or a partition. That of a mirror or a topic is the first in this
/// list that one of its parts has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MirrorState {
    /// Copying has stopped until an operator decides how to continue.
    Stopped,
    /// An operator has paused the mirror.
    Paused,
    /// The records that the new source lacks are being saved and removed.
    Reversing,
    /// Copying has ended, and the topic is about to become writable.
    Promoting,
    /// The copy makes no progress, and is retried.
    Retrying,
    /// Records are copied as they arrive.
    Mirroring,
    /// The topic is writable, and may lack records of the source.
    FailedOver,
    /// The topic is writable, and had all records of the source.
    Promoted,
}

impl MirrorState {
    /// Returns the name that JSON uses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Paused => "paused",
            Self::Reversing => "reversing",
            Self::Promoting => "promoting",
            Self::Retrying => "retrying",
            Self::Mirroring => "mirroring",
            Self::FailedOver => "failed-over",
            Self::Promoted => "promoted",
        }
    }

    /// Returns whether clients can write.
    pub const fn is_writable(self) -> bool {
        matches!(self, Self::FailedOver | Self::Promoted)
    }
}

/// A mirror with its topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MirrorStatus {
    /// The mirror's name.
    pub name: String,
    /// The source's bootstrap servers.
    pub source: String,
    /// The source's cluster id.
    pub source_cluster_id: String,
    /// What the mirror copies.
    pub options: MirrorOptions,
    /// The state.
    pub state: MirrorState,
    /// The sum of the lags of the topics that are not writable; null if one of them is unknown.
    pub lag_records: Option<u64>,
    /// The largest of their lags in time; null if one of them is unknown.
    pub lag_ms: Option<u64>,
    /// When topics, settings and group offsets were last copied; null if that is unknown.
    pub synced_at: Option<Timestamp>,
    /// What failed in the latest attempt to copy them.
    pub errors: Vec<String>,
    /// The topics that the caller may describe, by name.
    pub topics: Vec<MirroredTopicStatus>,
    /// The selected topics that cannot be copied.
    pub skipped_topics: Vec<SkippedTopic>,
    /// What else the source may have that is not copied.
    #[serde(default)]
    pub omissions: Vec<String>,
    /// The positions that differ from the source's, because their groups have consumed in this cluster.
    #[serde(default)]
    pub conflicts: Vec<OffsetConflict>,
    /// What a failover would lose now; null once all topics are writable.
    pub failover: Option<FailoverReadiness>,
}

/// A group's position that differs from its position in the source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OffsetConflict {
    /// The group id.
    pub group: String,
    /// Whether the group is a queue.
    pub is_queue: bool,
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The group's offset in this cluster.
    pub local_offset: Offset,
    /// Its offset in the source.
    pub source_offset: Offset,
    /// Whether it has members in this cluster, so that its offsets cannot be replaced.
    pub has_members: bool,
}

impl fmt::Display for OffsetConflict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            group,
            topic,
            partition,
            local_offset,
            source_offset,
            ..
        } = self;
        let kind = if self.is_queue { "queue" } else { "group" };
        write!(
            formatter,
            "{kind} {group} in {topic}-{partition}: offset {local_offset} here, and {source_offset} in the source"
        )
    }
}

/// Whether a mirror can fail over now, and what that would lose.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailoverReadiness {
    /// The verdict.
    pub verdict: FailoverVerdict,
    /// Why the verdict is not `ready`.
    pub causes: Vec<String>,
    /// The number of offsets that the source had beyond the copies when it was last seen; null if that is unknown.
    pub missing_records: Option<u64>,
    /// The time up to which the mirrored topics have all records; null if that is unknown.
    pub complete_until: Option<Timestamp>,
    /// The time of the cut that a consistent failover would use; null if there is none.
    pub consistent_at: Option<Timestamp>,
}

/// Whether a mirror can fail over now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum FailoverVerdict {
    /// At most the changes of the last minute would be lost.
    Ready,
    /// A failover is possible, but may lose more.
    Lossy,
    /// Some topics cannot become writable now.
    Blocked,
}

/// A topic of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MirroredTopicStatus {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id in this cluster.
    pub topic_id: TopicId,
    /// The topic's id in the source, unless the source has no topic ids.
    pub source_topic_id: Option<TopicId>,
    /// The state.
    pub state: MirrorState,
    /// The number of partitions.
    pub partition_count: usize,
    /// The sum of the partitions' lags; null if one of them is unknown.
    pub lag_records: Option<u64>,
    /// The largest of their lags in time; null if one of them is unknown.
    pub lag_ms: Option<u64>,
    /// The number of records that a reversal or a consistent failover removed from this topic.
    pub diverged_records: u64,
    /// The topic that holds those records.
    pub diverged_topic: Option<String>,
    /// The sum of the partitions' `purged_records`.
    #[serde(default)]
    pub purged_records: u64,
    /// The operations for which a promotion has created ACLs in the source; null if that was not recorded.
    pub fence: Option<Vec<String>>,
    /// The partitions, by index.
    pub partitions: Vec<MirroredPartitionStatus>,
}

/// A partition of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MirroredPartitionStatus {
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The broker that copies it.
    pub leader: Option<BrokerId>,
    /// The state.
    pub state: MirrorState,
    /// The offset after the last record that is copied and committed; null if that is unknown.
    pub mirrored_end: Option<Offset>,
    /// The log start offset of the copy at its failover.
    pub mirrored_start: Option<Offset>,
    /// The checksum of the last copied batch, once the copy has ended. A reversal recognises its own log by it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirrored_crc: Option<u32>,
    /// Where this partition has followed its source again after a drill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoin: Option<RejoinStatus>,
    /// The number of offsets that were skipped, because the source purged them after all its groups had read them.
    #[serde(default)]
    pub purged_records: u64,
    /// The end of the source's partition when it was last seen; null if that is unknown.
    pub source_end: Option<Offset>,
    /// When the source's partition was last seen.
    pub source_seen_at: Option<Timestamp>,
    /// The number of the source's offsets that are not here; null unless the source was seen just now.
    /// In a writable topic, they are records that were never copied, such as a forgotten producer's.
    pub lag_records: Option<u64>,
    /// The time since this partition last had everything of the source; null if that is unknown.
    pub lag_ms: Option<u64>,
    /// Whether a second copy is about to replace the partition's records. The lag is that of the second copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copied_again: bool,
    /// Why the partition is stopped or retrying, and the remedy.
    pub problem: Option<String>,
    /// The transactions that were open at the failover, and were aborted.
    pub aborted_transactions: Vec<OpenTransaction>,
    /// What a consistent failover has saved, so that a reversal does not save it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_tail: Option<SavedTailStatus>,
}

/// The records of drills that a partition has removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RejoinStatus {
    /// The first leader epoch after the latest drill.
    pub leader_epoch: i32,
    /// The lowest offset at which a drill began.
    pub offset: Offset,
}

/// The log of a copy before a consistent failover truncated it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SavedTailStatus {
    /// Its end.
    pub end_offset: Offset,
    /// The checksum of its last batch.
    pub last_crc: u32,
    /// The transactions that were open there.
    pub open_transactions: Vec<OpenTransaction>,
}

/// A transaction that was open at the end of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OpenTransaction {
    /// The id of its producer.
    pub producer_id: i64,
    /// Its first offset in the partition.
    pub first_offset: Offset,
}

/// Body of `POST /v1/mirrors/{mirror}/verify`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct VerifyMirrorRequest {
    /// The patterns of the topics; all by default.
    pub topics: Vec<String>,
    /// The `next` of the previous response.
    pub from: Option<VerifyCursor>,
}

/// The position at which a verification continues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct VerifyCursor {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The next offset to compare.
    pub offset: Offset,
    /// The offset at which the comparison of this partition ends; null before it has begun.
    pub end: Option<Offset>,
}

/// The result of a few seconds of verification. The counts cover only this response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Verification {
    /// The number of partitions in the selected topics.
    pub partitions_total: usize,
    /// The number of partitions whose comparison ended.
    pub partitions: usize,
    /// The number of records that are equal on both sides, including transaction markers.
    pub equal_records: u64,
    /// The number of records of compacted topics that only one side still has.
    pub compacted_records: u64,
    /// The number of the source's offsets after the end of the copy.
    pub uncopied_offsets: u64,
    /// The first difference of each partition that has one.
    pub differences: Vec<Difference>,
    /// Whatever differs besides records.
    #[serde(default)]
    pub mismatches: Vec<Mismatch>,
    /// What could not be compared, each with the reason.
    #[serde(default)]
    pub not_compared: Vec<String>,
    /// Where to continue; null at the end.
    pub next: Option<VerifyCursor>,
}

/// A topic, setting, offset, schema or access rule in which the two sides differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Mismatch {
    /// The item, such as `topic orders`.
    pub subject: String,
    /// How it differs.
    pub cause: String,
}

/// An offset at which the two sides differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Difference {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
    /// What differs. It quotes no record.
    pub cause: String,
}

/// Body of `POST /v1/mirrors/{mirror}/promote`. A promotion that is rejected changes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct PromoteMirrorRequest {
    /// The patterns of the topics. By default all are promoted, and the mirror adds no more topics.
    pub topics: Vec<String>,
    /// Whether to create ACLs in the source that deny writing to the topics.
    pub fence_source: bool,
    /// How long the source's topics must stay unchanged: 2,000 by default.
    pub quiet_ms: Option<u32>,
    /// How long to wait for missing records and open transactions: 60,000 by default, at most 600,000.
    pub timeout_ms: Option<u32>,
    /// Whether groups that have consumed further here keep their offsets, instead of getting the source's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_local_offsets: bool,
    /// Whether to only check that the promotion is possible now.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// Body of `POST /v1/mirrors/{mirror}/failover`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct FailOverMirrorRequest {
    /// The patterns of the topics. By default all fail over, and the mirror adds no more topics.
    pub topics: Vec<String>,
    /// Whether a standby's topics and groups return to the source's last complete cut. Later records are saved in other topics.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub consistent: bool,
    /// Whether to accept a cut that is more than a minute older than the last copied record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accept_old_cut: bool,
    /// Whether groups that have consumed further here keep their offsets, instead of getting the source's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_local_offsets: bool,
    /// Whether to only check the failover, and report what it would lose.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The result of a promotion or a failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Promotion {
    /// The selected topics. One that is still `promoting` waits for its replicas, and then becomes
    /// writable without another request.
    pub topics: Vec<MirroredTopicStatus>,
    /// The groups whose final offsets were copied. A failover copies none.
    pub groups: Vec<String>,
    /// When group offsets were last copied; null if that is unknown.
    pub offsets_copied_at: Option<Timestamp>,
    /// The time of the cut to which a consistent failover has returned.
    pub consistent_at: Option<Timestamp>,
    /// What needs attention, such as groups that still have members in the source.
    pub warnings: Vec<String>,
}

/// Body of `POST /v1/mirrors/{mirror}/reverse`, which is sent to the former source. Its topics become
/// mirrors of the topics that were promoted or failed over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReverseMirrorRequest {
    /// The bootstrap servers of the cluster that is writable now.
    pub source: String,
    /// How to connect to that cluster.
    #[serde(default)]
    pub source_config: SourceConfig,
    /// What to copy from now on.
    #[serde(default)]
    pub options: MirrorOptions,
    /// The `topics` of that cluster's `GET /v1/mirrors/{mirror}`. Those that are not writable are ignored.
    pub topics: Vec<MirroredTopicStatus>,
    /// Whether to reverse the topics although clients are writing to them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// Whether to only check the reversal. Each topic's `diverged_records` is then the most that it would save.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}
