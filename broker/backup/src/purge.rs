//! Deletes the objects of a topic that has already left the metadata, before its checkpoints expire.

use serde_json::json;
use trimaran_api::rest::backup::{BackupTopicState, PurgedBackups};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{TopicId, TopicName};

use super::document::backup_key;
use super::source::read_backup;
use super::{BackupOps, conflict, unavailable};

impl BackupOps {
    /// Purges the topics of this name that only the backup has. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails if there is none, or the store fails.
    pub async fn purge_backup(
        &self,
        context: &RequestContext,
        name: &TopicName,
    ) -> OpResult<PurgedBackups> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = self.purge_named(name).await;
        self.authorizer.audit_change(
            context,
            "purge_backup",
            Resource::CLUSTER,
            json!({ "topic": name }),
            &result,
        );
        result
    }

    async fn purge_named(&self, name: &TopicName) -> OpResult<PurgedBackups> {
        let bucket = self.bucket()?;
        bucket.check_owner().await?;
        let (backup, version) = read_backup(bucket, bucket.cluster()).await?;
        let mut backup = backup.ok_or_else(|| conflict("this cluster has no backup yet"))?;
        let image = self.metadata.image();
        let gone = backup.topics.extract_if(.., |topic| {
            topic.name == *name && image.live_or_deleted_topic(topic.topic_id).is_none()
        });
        let gone: Vec<_> = gone.collect();
        if backup.metadata_end > image.position.next_offset
            || gone
                .iter()
                .any(|topic| topic.state == BackupTopicState::Live)
        {
            return Err(unavailable(
                "the backup and this broker's metadata differ; try again",
            ));
        }
        let topic_ids: Vec<TopicId> = gone.iter().map(|topic| topic.topic_id).collect();
        if topic_ids.is_empty() {
            return Err(conflict(format!(
                "no topic '{name}' is only in the backup; for one that exists or can be undeleted, run: trimaran topic delete {name} --purge"
            )));
        }
        backup
            .purges
            .extend(topic_ids.iter().map(|id| (*id, self.metadata.now())));
        bucket
            .save(&backup_key(bucket.cluster()), &backup, version)
            .await?;
        for id in &topic_ids {
            bucket.delete_topic(*id).await?;
        }
        Ok(PurgedBackups { topic_ids })
    }
}
