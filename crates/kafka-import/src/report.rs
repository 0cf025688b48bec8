//! [`ImportReport`]: what an import has copied, and what it has not.

use serde::Serialize;
use trimaran_types::{BrokerId, ClusterId, TopicId, TopicName};

use crate::copy::CopiedLog;
use crate::source::{SourceLog, Volume};

/// The result of an import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ImportReport {
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The `node.id` with which the node must start.
    pub node_id: BrokerId,
    /// Whether Kafka had closed its logs.
    pub clean_shutdown: bool,
    /// The topics in order of name, including those of the coordinators.
    pub topics: Vec<ImportedTopic>,
    /// The number of consumer groups.
    pub groups: usize,
    /// The number of transactional ids.
    pub transactional_ids: usize,
    /// The number of topic, broker and group settings.
    pub settings: usize,
    /// The number of SCRAM users.
    pub users: usize,
    /// The number of ACLs.
    pub acls: usize,
    /// The number of quotas.
    pub quotas: usize,
    /// What the volume holds, but the new directory does not.
    pub skipped: Vec<String>,
    /// What else the operator should know.
    pub warnings: Vec<String>,
}

/// An imported topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ImportedTopic {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id, which is Kafka's.
    pub topic_id: TopicId,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of records in the copied batches, including those of aborted transactions.
    pub records: u64,
    /// The size of the copied batches.
    pub bytes: u64,
}

impl ImportReport {
    pub(crate) fn new(volume: &Volume, node_id: BrokerId) -> Self {
        let mut warnings = Vec::new();
        let (text, cluster_id) = (&volume.cluster_id_text, volume.cluster_id);
        if *text != cluster_id.to_string() {
            warnings.push(format!(
                "clients see the cluster id {cluster_id} instead of {text:?}, which is not a \
                 canonical UUID; both are valid as cluster.id"
            ));
        }
        Self {
            cluster_id,
            node_id,
            clean_shutdown: volume.is_clean(),
            topics: Vec::new(),
            groups: 0,
            transactional_ids: 0,
            settings: 0,
            users: 0,
            acls: 0,
            quotas: 0,
            skipped: Vec::new(),
            warnings,
        }
    }

    /// Adds a partition. The partitions of a topic must be added one after another.
    pub(crate) fn add_partition(&mut self, source: &SourceLog, copied: &CopiedLog) {
        let partition = &source.partition;
        let topic = self.topics.pop_if(|it| it.topic_id == source.topic_id);
        let mut topic = topic.unwrap_or_else(|| ImportedTopic {
            name: partition.topic.clone(),
            topic_id: source.topic_id,
            partitions: 0,
            records: 0,
            bytes: 0,
        });
        topic.partitions += 1;
        topic.records += copied.records;
        topic.bytes += copied.bytes;
        self.topics.push(topic);
        if copied.torn_bytes > 0 {
            self.skipped.push(format!(
                "{} bytes after offset {} of {partition}: a torn tail, which Kafka would truncate too",
                copied.torn_bytes, copied.end
            ));
        }
        if let Some(offset) = copied.first_unstable_offset {
            self.warnings.push(format!(
                "{partition} has an open transaction at offset {offset}; read_committed consumers \
                 wait there until it ends or times out"
            ));
        }
    }
}
