//! [`RemoteMode`]: what a topic keeps in the bucket, according to its settings.

use trimaran_types::TopicName;

use super::maintenance::BACKUP_ALL_TOPICS;
use crate::{MetadataImage, MetadataVersion};

/// The topic setting that turns tiered storage on.
pub const REMOTE_STORAGE_ENABLE: &str = "remote.storage.enable";

/// The topic setting that allows turning tiered storage off.
pub const REMOTE_DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// The topic setting that stops uploads.
pub const REMOTE_COPY_DISABLE: &str = "remote.log.copy.disable";

/// The topics in which coordinators keep their state. A backup has the groups' offsets instead.
pub const COORDINATOR_TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// What a topic keeps in the bucket, if the brokers have one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RemoteMode {
    /// No records.
    #[default]
    Local,
    /// All records, of which the brokers keep only the recent ones.
    Tiered,
    /// A copy of its log, as a backup.
    Copied,
}

impl RemoteMode {
    /// Returns the mode of `topic`.
    pub fn of(image: &MetadataImage, topic: &TopicName) -> Self {
        if image.effective_config(topic, REMOTE_STORAGE_ENABLE) == Some("true") {
            Self::Tiered
        } else if (is_compacted(image, topic) || backs_up_all_topics(image))
            && !COORDINATOR_TOPICS.contains(&topic.as_str())
            && !trimaran_types::is_replacement_name(topic.as_str())
        {
            Self::Copied
        } else {
            Self::Local
        }
    }
}

/// Returns whether the cleanup policy of `topic` includes compaction.
pub fn is_compacted(image: &MetadataImage, topic: &TopicName) -> bool {
    let policy = image.effective_config(topic, "cleanup.policy");
    policy.is_some_and(|policy| policy.split(',').any(|part| part.trim() == "compact"))
}

/// Returns whether all brokers understand checkpoints and paged manifests.
pub fn has_checkpoints(image: &MetadataImage) -> bool {
    image.metadata_version() >= MetadataVersion::V11
}

/// Returns whether `remote.log.backup.all.topics` is in effect.
pub fn backs_up_all_topics(image: &MetadataImage) -> bool {
    image.cluster_default(BACKUP_ALL_TOPICS.name).1 == Some("true") && has_checkpoints(image)
}
