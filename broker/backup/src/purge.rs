//! Deletes the objects of a topic that has already left the metadata, before its checkpoints expire, and reports
//! what a purge leaves.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, sleep};
use trimaran_api::rest::backup::{BackupTopicState, PurgeRemains, PurgedBackups};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_remote_log::Bucket;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{Backoff, TopicId, TopicName};

use super::claims::Claims;
use super::document::{Backup, backup_key};
use super::source::read_backup;
use super::{BackupOps, conflict, unavailable};

/// How long the backup's writer may take to delete the objects of a purged topic before they are reported.
const DELETION_WAIT: Duration = Duration::from_secs(20);
const DELETION_BACKOFF: Backoff = Backoff::from_millis(200, 2_000);

impl BackupOps {
    /// Waits until the bucket has no objects of purged topics, and names whatever may still have records of a topic of
    /// this name. It needs the permission to delete that topic.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn purge_remains(
        &self,
        context: &RequestContext,
        name: &TopicName,
    ) -> OpResult<PurgeRemains> {
        self.topics.require_deletion(context, name)?;
        let mut remains = Vec::new();
        let Ok(bucket) = self.bucket() else {
            return Ok(PurgeRemains { remains });
        };
        let (deadline, mut backoff) = (Instant::now() + DELETION_WAIT, DELETION_BACKOFF);
        let (backup, _) = read_backup(bucket, bucket.cluster()).await?;
        let claims = Claims::load(bucket).await?;
        while let count @ 1.. = self
            .count_purged_folders(bucket, backup.as_ref(), &claims)
            .await?
        {
            if Instant::now() >= deadline {
                remains.push(format!(
                    "the bucket still has the objects of purged topics: {count}; the brokers keep trying to delete them, \
                     and 'trimaran health' names any cause"
                ));
                break;
            }
            sleep(backoff.next_delay()).await;
        }
        let image = self.metadata.image();
        let mut listed = backup.iter().flat_map(|backup| &backup.topics);
        if listed.any(|topic| {
            topic.name == *name
                && topic.state != BackupTopicState::Live
                && image.live_or_deleted_topic(topic.topic_id).is_none()
                && !image.purged_backups.contains(&topic.topic_id)
        }) {
            remains.push(format!("the backup has an earlier topic of this name; to erase it too: trimaran backup purge {name}"));
        }
        if image
            .deleted_topics
            .iter()
            .any(|deleted| deleted.topic.name == *name)
        {
            remains.push(format!("an earlier topic of this name can still be undeleted; to erase it too: trimaran topic delete {name} --purge"));
        }
        let claimed = claims.running().flat_map(|claim| &claim.topics);
        let copies = claimed.filter(|topic| {
            image.purged_backups.contains(&topic.origin)
                || backup.as_ref().is_some_and(|it| {
                    it.topic(topic.origin).is_none()
                        && it.purges.iter().any(|(id, _)| *id == topic.origin)
                })
        });
        remains.extend(copies.filter_map(|topic| image.topics.get(topic.copy?)).map(|copy| {
            format!("an unfinished restore has copied a purged topic to '{0}'; to erase that too: trimaran topic delete {0} --purge", copy.name)
        }));
        if bucket.keeps_versions() {
            remains.push(
                "the bucket has versioning, so the store may keep earlier versions of the deleted objects; \
                 only its own tools or a lifecycle rule for noncurrent versions erase them"
                    .to_owned(),
            );
        }
        Ok(PurgeRemains { remains })
    }

    async fn count_purged_folders(
        &self,
        bucket: &Bucket,
        backup: Option<&Backup>,
        claims: &Claims,
    ) -> OpResult<usize> {
        let folders = bucket.topic_folders().await?;
        let image = self.metadata.image();
        let mut purged: BTreeSet<TopicId> = claims.abandoned_copies(&image, backup);
        purged.extend(&image.purged_backups);
        Ok(purged
            .iter()
            .filter(|id| folders.contains(&id.to_string()))
            .count())
    }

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
        let copies = Claims::load(bucket)
            .await?
            .abandoned_copies(&image, Some(&backup));
        for id in topic_ids.iter().chain(&copies) {
            bucket.delete_topic(*id).await?;
        }
        Ok(PurgedBackups { topic_ids })
    }
}
