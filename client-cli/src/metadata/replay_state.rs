//! [`ReplayState`]: the state replayed from the metadata log so far, so that a change can be shown as old → new.

use std::collections::HashMap;

use trimaran_api::controller::TopicsResponse;
use trimaran_api::paths;
use trimaran_metadata::MetadataRecord;
use trimaran_types::{BrokerId, PartitionIndex, TopicId};

use crate::connection::Connection;

/// Topic names, and the leader and ISR of each partition. Its size is bounded by that of the
/// cluster's metadata.
#[derive(Debug, Default)]
pub(super) struct ReplayState {
    topics: HashMap<TopicId, String>,
    partitions: HashMap<(TopicId, PartitionIndex), PartitionLeadership>,
}

/// The leader and ISR of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PartitionLeadership {
    pub(super) leader: Option<BrokerId>,
    pub(super) isr: Vec<BrokerId>,
}

impl ReplayState {
    /// Loads the names of the existing topics, because a snapshot may have replaced their records
    /// in the log.
    ///
    /// If the request fails, topic ids are shown instead.
    pub(super) async fn load_topic_names(&mut self, connection: &Connection) {
        let query = [("partitions", false.to_string())];
        if let Ok(topics) = connection
            .get::<TopicsResponse>(paths::TOPICS, &query)
            .await
        {
            let names = topics.topics.into_iter();
            self.topics
                .extend(names.map(|topic| (topic.topic_id, topic.name.to_string())));
        }
    }

    /// Returns the topic's name, or its id if the name is unknown.
    pub(super) fn topic_name(&self, id: TopicId) -> String {
        self.topics
            .get(&id)
            .cloned()
            .unwrap_or_else(|| id.to_string())
    }

    /// Returns the partition's state before the current record.
    pub(super) fn partition(
        &self,
        topic: TopicId,
        partition: PartitionIndex,
    ) -> Option<&PartitionLeadership> {
        self.partitions.get(&(topic, partition))
    }

    /// Applies a record. Call it after the record has been formatted.
    pub(super) fn apply(&mut self, record: &MetadataRecord) {
        match record {
            MetadataRecord::Topic(topic) => {
                self.topics.insert(topic.topic_id, topic.name.to_string());
            }
            MetadataRecord::RemoveTopic(removed) => {
                self.topics.remove(&removed.topic_id);
                self.partitions
                    .retain(|(topic, _), _| *topic != removed.topic_id);
            }
            MetadataRecord::Partition(created) => {
                let leadership = PartitionLeadership {
                    leader: created.leader,
                    isr: created.isr.clone(),
                };
                self.partitions
                    .insert((created.topic_id, created.partition), leadership);
            }
            MetadataRecord::PartitionChange(change) => {
                let leadership = self
                    .partitions
                    .entry((change.topic_id, change.partition))
                    .or_default();
                if let Some(leader) = change.leader {
                    leadership.leader = leader;
                }
                if let Some(isr) = &change.isr {
                    leadership.isr.clone_from(isr);
                }
            }
            MetadataRecord::RegisterBroker(_)
            | MetadataRecord::UnregisterBroker(_)
            | MetadataRecord::BrokerRegistrationChange(_)
            | MetadataRecord::Config(_)
            | MetadataRecord::ProducerIds(_)
            | MetadataRecord::FeatureLevel(_)
            | MetadataRecord::NoOp(_)
            | MetadataRecord::SoftDeleteTopic(_)
            | MetadataRecord::RestoreTopic(_)
            | MetadataRecord::DeferredMarker(_)
            | MetadataRecord::LogDirectories(_)
            | MetadataRecord::Annotation(_)
            | MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::RemoveAccessControlEntry(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::RemoveUserScramCredential(_)
            | MetadataRecord::ClientQuota(_)
            | MetadataRecord::ScopedToken(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::DeleteSubjectVersions(_)
            | MetadataRecord::RetiredSchemaId(_)
            | MetadataRecord::Schema(_)
            | MetadataRecord::SchemaCompatibility(_)
            | MetadataRecord::SchemaMode(_)
            | MetadataRecord::SchemaOptions(_)
            | MetadataRecord::ReservedSchemaIds(_)
            | MetadataRecord::SubjectVersion(_)
            | MetadataRecord::RemotePartition(_)
            | MetadataRecord::PurgeBackup(_)
            | MetadataRecord::TopicClosure(_)
            | MetadataRecord::TopicOrigin(_)
            | MetadataRecord::FileDefaults(_)
            | MetadataRecord::Mirror(_)
            | MetadataRecord::RemoveMirror(_)
            | MetadataRecord::MirrorTopic(_)
            | MetadataRecord::MirrorPartition(_)
            | MetadataRecord::FailoverPoint(_)
            | MetadataRecord::MirrorAcl(_) => {}
        }
    }
}
