//! The messages of the routes that describe, verify and restore the backup in a cluster's bucket.

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex, ProducerId, Timestamp, TopicId, TopicName};

use super::mirrors::{SourceConfig, VerifyCursor};

/// Query of `GET /v1/backup`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct BackupQuery {
    /// Describes only the topics of this name.
    pub topic: Option<String>,
    /// The cluster whose backup is meant, as `cluster` names it. By default, the prefix's owner.
    pub cluster: Option<String>,
    /// Describes the last checkpoint that was complete at this time. By default, the newest one.
    pub at: Option<Timestamp>,
    /// Describes everything that is uploaded, instead of a checkpoint.
    pub latest: bool,
}

/// The points in time to which a backup can be restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckpointList {
    /// The prefix in the store.
    pub url: String,
    /// The cluster that wrote the backup.
    pub cluster: String,
    /// The retained checkpoints, oldest first. An idle cluster adds none.
    pub checkpoints: Vec<BackupCheckpoint>,
    /// The verdict on the newest one. It covers only the damage that a verification has found. Earlier releases give none.
    #[serde(default)]
    pub verdict: Option<Restorability>,
}

/// Whether a restore accepts a checkpoint without `partial`, and how old the state is that it can get.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Restorability {
    /// Whether it accepts the checkpoint.
    pub is_restorable: bool,
    /// Why it does not.
    pub cause: Option<String>,
    /// The `at` of this checkpoint or the last earlier one that is consistent for the topics.
    pub consistent_at: Option<Timestamp>,
    /// The time for which a restore of that checkpoint would lose the changes.
    pub age_ms: Option<u64>,
}

/// A cut through all records, offsets and metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupCheckpoint {
    /// When it was written. It reflects no later change, and a restore selects it by this time.
    pub at: Timestamp,
    /// It has everything that was committed before this time, which advances while the cluster is idle.
    pub complete_at: Timestamp,
    /// The number of topics.
    pub topics: usize,
    /// The number of offsets between the starts and the ends of all partitions.
    pub offsets: u64,
    /// The size of the records.
    pub bytes: u64,
    /// Why some parts are older than the rest, so that transactions may be torn.
    pub inconsistency: Option<String>,
    /// Which topics it cannot cut consistently, because a mirror writes them. A restore warns about those.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caveat: Option<String>,
    /// On a standby that has later records, the time of its source's cut, at which the mirrored topics end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_cut_at: Option<Timestamp>,
}

/// Response of `POST /v1/backup/checkpoints`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestedCheckpoint {
    /// The request is fulfilled once the newest checkpoint's `complete_at` is later than this.
    pub requested_at: Timestamp,
}

/// What a restore would get.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupStatus {
    /// The prefix in the store.
    pub url: String,
    /// Whether the backup is that of the cluster that responds.
    pub is_own: bool,
    /// The cluster from whose backup the prefix's owner was restored, if it was. Further restores use that
    /// backup by default.
    pub restored_from: Option<String>,
    /// The metadata and the offsets.
    pub contents: BackupContents,
    /// The topics that the caller may describe, sorted by name.
    pub topics: Vec<BackupTopic>,
    /// The topics that were created after the checkpoint.
    #[serde(default)]
    pub later_topics: Vec<TopicName>,
    /// Whether a query for all topics leaves out some that the caller may not describe.
    #[serde(default)]
    pub has_hidden_topics: bool,
    /// The verdict on a restore of these topics. Earlier releases give none.
    #[serde(default)]
    pub verdict: Option<Restorability>,
    /// Whether the store may keep earlier versions of deleted objects.
    #[serde(default)]
    pub keeps_versions: bool,
}

/// The parts of a backup other than its topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupContents {
    /// The cluster that wrote the backup: its id, a dot, and the time of its creation.
    pub cluster: String,
    /// The checkpoint. Without one, the parts of the backup are from different times.
    #[serde(default)]
    pub checkpoint: Option<BackupCheckpoint>,
    /// When the list of topics, the settings, users, ACLs, quotas and schemas were saved.
    pub metadata_at: Timestamp,
    /// When the offsets of groups and queues were saved, if ever.
    pub offsets_at: Option<Timestamp>,
    /// The number of users.
    pub users: usize,
    /// The number of ACLs.
    pub acls: usize,
    /// The number of quota values.
    pub quotas: usize,
    /// The number of schemas.
    pub schemas: usize,
    /// The number of consumer groups with offsets.
    pub groups: usize,
    /// The number of queues with offsets.
    pub queues: usize,
}

/// What the bucket has of a topic's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BackupRecords {
    /// The topic uses tiered storage, and a restore serves its records from the bucket.
    Tiered,
    /// The brokers have the whole topic, and a restore downloads its copy.
    Copied,
    /// None. A restore creates the topic empty.
    None,
}

/// Whether a topic existed when the backup was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BackupTopicState {
    /// It existed.
    Live,
    /// It was deleted, and its objects have not expired. Only a restore that names it brings it back.
    Deleted,
    /// It vanished without a known deletion, as in a recovery of the controllers. Its objects are kept,
    /// and only a restore that names it brings it back.
    SetAside,
}

/// A topic in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id, which a restore keeps.
    pub topic_id: TopicId,
    /// Whether it existed.
    pub state: BackupTopicState,
    /// What the bucket has of its records.
    pub records: BackupRecords,
    /// Whether `remote.log.copy.disable` keeps its newer records out of the backup.
    #[serde(default)]
    pub is_frozen: bool,
    /// All its partitions.
    pub partitions: Vec<BackupPartition>,
}

/// A partition in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupPartition {
    /// Its index.
    pub partition: PartitionIndex,
    /// The first offset in the bucket.
    pub start_offset: Offset,
    /// The first offset after those that a restore gets.
    pub end_offset: Offset,
    /// The first offset that is not uploaded, if that is beyond the checkpoint.
    #[serde(default)]
    pub uploaded_end_offset: Option<Offset>,
    /// The object in which the checkpoint lists the partition's segments.
    #[serde(default)]
    pub snapshot: Option<String>,
    /// The size of its segments.
    pub bytes: u64,
    /// The number of its segments.
    pub segments: usize,
    /// The last time at which an upload left no committed record behind. Later records may be missing.
    pub complete_at: Option<Timestamp>,
    /// The transactions that a restore aborts, or has aborted, because the bucket lacks their end.
    pub open_transactions: Vec<BackupTransaction>,
    /// Why the partition cannot be restored, with the name of the object.
    pub error: Option<String>,
}

/// A transaction whose end is not in the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupTransaction {
    /// Its producer.
    pub producer_id: ProducerId,
    /// The offset of its first record in the partition.
    pub first_offset: Offset,
}

/// Body of `POST /v1/backup/verify`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct VerifyBackupRequest {
    /// The topic, by the id that `GET /v1/backup` reports.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// Where to continue: `next_offset` of the previous response.
    #[serde(default)]
    pub from_offset: Option<Offset>,
    /// The partition's `snapshot`, whose segments are verified too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
}

/// Body of `POST /v1/backup/repair`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RepairBackupRequest {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The `damaged_offsets` of a verification. Without them, a repair finds only missing objects.
    #[serde(default)]
    pub damaged_offsets: Vec<Offset>,
}

/// The result of a partition's repair.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupRepair {
    /// The damage that remains, because neither the leader nor another object has the records.
    pub errors: Vec<String>,
}

/// The result of one step of a verification, which takes some seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupVerification {
    /// The number of segments that were read.
    pub segments: usize,
    /// Their size.
    pub bytes: u64,
    /// What is missing or corrupt, with the names of the objects.
    pub errors: Vec<String>,
    /// The first offsets of the damaged objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_offsets: Vec<Offset>,
    /// Where the next step continues, unless the partition is finished.
    pub next_offset: Option<Offset>,
    /// The verdict, which only the sum of all steps has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Restorability>,
}

/// Body of `POST /v1/backup/purge`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PurgeBackupRequest {
    /// The name of the topics. One that exists or can be undeleted is not affected.
    pub topic: TopicName,
}

/// The topics that have left the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PurgedBackups {
    /// Their ids.
    pub topic_ids: Vec<TopicId>,
}

/// Response of `GET /v1/backup/purge`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PurgeRemains {
    /// Whatever may still have records of the purged topic.
    pub remains: Vec<String>,
}

/// Response of `DELETE /v1/restore`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EndedRestores {
    /// The number of unfinished restores.
    pub restores: usize,
    /// The topics that were closed. Groups may lack their offsets there.
    pub opened_topics: Vec<TopicName>,
    /// What needs attention in those topics.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// Body of `POST /v1/restore/compare`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CompareRestoreRequest {
    /// The Kafka bootstrap servers of the cluster that was backed up, as `host:port` with commas.
    pub source: String,
    /// How to connect to it.
    #[serde(default)]
    pub source_config: SourceConfig,
    /// The restored topics to compare; all by default.
    #[serde(default)]
    pub topics: Vec<TopicName>,
    /// The `next` of the previous response.
    #[serde(default)]
    pub from: Option<VerifyCursor>,
}

/// Body of `POST /v1/restore`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RestoreRequest {
    /// The URL of the backup. The cluster takes its own prefix over, and only reads any other.
    pub from: String,
    /// Restores only these topics and the offsets in them. By default, everything is restored.
    #[serde(default)]
    pub topics: Vec<String>,
    /// The cluster whose backup is meant. By default, the prefix's previous owner.
    #[serde(default)]
    pub cluster: Option<String>,
    /// Takes the prefix over even though its owner has written a backup moments ago.
    #[serde(default)]
    pub force: bool,
    /// Restores the last checkpoint that was complete at this time. By default, the newest one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
    /// Restores everything that is uploaded, instead of a checkpoint. Transactions may be torn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub latest: bool,
    /// Restores a single topic under this name, without the offsets of groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_name: Option<TopicName>,
    /// Restores the intact rest of a damaged backup, and accepts an inconsistent checkpoint.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Also restores the users, passwords, tokens and ACLs that were revoked after the checkpoint.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undo_revocations: bool,
    /// Checks the restore and returns its `preview`, without any change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// What a restore would do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RestorePreview {
    /// The selected part of the backup.
    pub backup: BackupStatus,
    /// The cluster that would lose the prefix.
    pub displaced_cluster: Option<String>,
}

/// The result of one step of a restore. Repeat the request until `is_complete` is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Restoration {
    /// The backup that is restored. With a list of topics, only its offsets apply.
    pub contents: BackupContents,
    /// The topics that this step has created.
    pub topics: Vec<BackupTopic>,
    /// The number of topics that are still to be created.
    pub remaining_topics: usize,
    /// The number of groups and queues whose offsets this step has set.
    pub restored_groups: usize,
    /// The number of those offsets that lay beyond the restored records, and were moved to their end.
    pub lowered_offsets: usize,
    /// The size of the objects that this step has copied.
    #[serde(default)]
    pub copied_bytes: u64,
    /// Whether the cluster only takes its own prefix back from another cluster.
    #[serde(default)]
    pub is_reclaim: bool,
    /// The result of a dry run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<RestorePreview>,
    /// How the restored topics, groups and metadata differ from the checkpoint.
    #[serde(default)]
    pub differences: Vec<String>,
    /// How the restore changes what the cluster already has.
    #[serde(default)]
    pub effects: Vec<String>,
    /// The number of partitions whose records the brokers are still downloading.
    #[serde(default)]
    pub loading_partitions: usize,
    /// What was not restored, and why.
    pub warnings: Vec<String>,
    /// Whether the restore has ended. Its topics serve no clients before that.
    pub is_complete: bool,
}
