//! Creates the topics that a mirror keeps beside its own: for diverged records, and for a second copy.

use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, MirrorChange, SideTopic};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::settings::{DELETION_PROTECTION, ORIGIN_TOPICS, REMOTE_STORAGE_ENABLE};
use trimaran_metadata::{
    MetadataImage, MetadataVersion, MirroredTopic, TopicImage, origins_for_copy,
};
use trimaran_mirror::rules::ending::{diverged_topic, replacement_topic};
use trimaran_types::KafkaError;
use trimaran_types::limits::BATCH_BYTES_MAX;

use super::{INTERNAL_TIMEOUT, MirrorOps, conflict};

/// The settings with which a second copy needs no more space on the disks than the first.
const STORAGE_SETTINGS: [&str; 4] = [
    REMOTE_STORAGE_ENABLE,
    "local.retention.ms",
    "local.retention.bytes",
    "segment.bytes",
];

fn settings(
    image: &MetadataImage,
    original: &TopicImage,
    name: &str,
    purpose: SideTopic,
) -> Vec<ConfigEntry> {
    let mut settings = vec![
        ("cleanup.policy", "delete".to_owned()),
        ("retention.ms", "-1".to_owned()),
        ("retention.bytes", "-1".to_owned()),
        ("flush.messages", "1".to_owned()),
        ("message.timestamp.type", "CreateTime".to_owned()),
    ];
    match purpose {
        SideTopic::Diverged => settings.extend(
            ["max.message.bytes", "segment.bytes"].map(|key| (key, BATCH_BYTES_MAX.to_string())),
        ),
        SideTopic::Replacement => {
            let own = image
                .configs
                .topic(&original.name)
                .filter(|(key, _)| STORAGE_SETTINGS.contains(key));
            settings.extend(own.map(|(key, value)| (key, value.to_owned())));
            settings.push((DELETION_PROTECTION, "true".to_owned()));
        }
    }
    if image.metadata_version() >= MetadataVersion::V12 {
        let inherited = image.effective_config(&original.name, ORIGIN_TOPICS);
        let origins = origins_for_copy(name, original.name.as_str(), inherited);
        settings.extend(origins.map(|origins| (ORIGIN_TOPICS, origins)));
    }
    let entries = settings.into_iter().map(|(name, value)| ConfigEntry {
        name: name.to_owned(),
        value: Some(value),
    });
    entries.collect()
}

impl MirrorOps {
    /// Creates a side topic with the partitions of `topic`, on the same brokers if they are all in service.
    pub(super) async fn create_side_topic(
        &self,
        image: &MetadataImage,
        topic: &MirroredTopic,
        purpose: SideTopic,
    ) -> OpResult<()> {
        let link = &topic.link;
        let original = image
            .topics
            .get(link.topic_id)
            .ok_or_else(|| conflict("the topic is deleted"))?;
        let name = match purpose {
            SideTopic::Diverged => diverged_topic(link),
            SideTopic::Replacement => replacement_topic(link, self.metadata.now()),
        };
        let assignments = original
            .partitions()
            .map(|(index, state)| (index, state.target_replicas().collect()));
        let request = CreateTopicRequest {
            configs: settings(image, original, &name, purpose),
            name,
            partitions: None,
            replication_factor: None,
            assignments: Some(assignments.collect()),
            validate_only: false,
        };
        let anywhere = CreateTopicRequest {
            partitions: i64::try_from(original.partition_count()).ok(),
            assignments: None,
            ..request.clone()
        };
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        let create = async |request| match image.metadata_version() >= MetadataVersion::V12 {
            true => {
                self.change(
                    &context,
                    &link.mirror,
                    MirrorChange::AddSideTopic(link.topic_id, purpose, request),
                )
                .await
            }
            false => self.topics.create_topic(&context, request).await.map(drop),
        };
        match Box::pin(create(request)).await {
            Err(error) if error.code == KafkaError::InvalidReplicaAssignment => {
                Box::pin(create(anywhere)).await
            }
            created => created,
        }
    }
}
