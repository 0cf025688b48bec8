//! Describes and verifies a backup. Both read only the bucket, so they show what a restore would get.

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::Instant;
use trimaran_api::rest::backup::{
    BackupPartition, BackupQuery, BackupRecords, BackupStatus, BackupTopic, BackupTransaction,
    BackupVerification, VerifyBackupRequest,
};
use trimaran_remote_log::{
    Bucket, ClusterIdentity, Manifest, ManifestKind, RemoteError, RestoreStage, Stored,
};
use trimaran_security::acl::Operation;
use trimaran_types::{Offset, PartitionIndex, TopicIdPartition};

use super::document::{Backup, SavedTopic, backup_key};
use super::{BackupOps, MANIFESTS_AT_ONCE, conflict};
use crate::security::is_topic_visible;
use crate::{OpResult, RequestContext};

/// After this time, a verification begins no further segment.
const VERIFY_STEP: Duration = Duration::from_secs(2);

impl BackupOps {
    /// Describes the backup in this broker's bucket, whichever cluster wrote it. It needs Describe on
    /// the cluster, and leaves out the topics that the caller may not describe.
    ///
    /// # Errors
    /// Fails if the broker has no bucket, the store fails, or there is no backup.
    pub async fn backup_status(
        &self,
        context: &RequestContext,
        query: BackupQuery,
    ) -> OpResult<BackupStatus> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let bucket = self.bucket()?;
        let owner = bucket.owner().await?;
        let restore = owner.as_ref().and_then(|it| it.value.restore.as_ref());
        let restored_from = restore.map(|it| it.from.to_string());
        let cluster = match (query.cluster, owner) {
            (Some(cluster), _) => ClusterIdentity(cluster),
            (None, Some(Stored { value: owner, .. })) => match owner.restore {
                Some(restore) if restore.stage == RestoreStage::Running => restore.from,
                _ => owner.cluster,
            },
            (None, None) => bucket.cluster().clone(),
        };
        let mut backup = load_backup(bucket, &cluster).await?;
        let access = self.authorizer.access(context);
        backup.topics.retain(|it| {
            is_topic_visible(&access, &it.name)
                && query
                    .topic
                    .as_ref()
                    .is_none_or(|name| name == it.name.as_str())
        });
        if let Some(name) = query.topic.filter(|_| backup.topics.is_empty()) {
            return Err(conflict(format!("the backup has no topic '{name:.300}'")));
        }
        let ids = backup.topics.iter().enumerate();
        let ids: Vec<_> = ids
            .flat_map(|(index, topic)| topic.partition_ids().map(move |id| (index, id)))
            .collect();
        let saved = &backup.topics;
        let described =
            stream::iter(ids).map(|(index, id)| describe_partition(bucket, &saved[index], id));
        let partitions: Vec<_> = described.buffered(MANIFESTS_AT_ONCE).try_collect().await?;
        let mut partitions = partitions.into_iter();
        let describe = |it: &SavedTopic| {
            describe_topic(
                it,
                partitions.by_ref().take(it.partitions as usize).collect(),
            )
        };
        Ok(BackupStatus {
            url: bucket.location().to_owned(),
            is_own: cluster == *bucket.cluster(),
            restored_from,
            contents: backup.contents(&cluster),
            topics: saved.iter().map(describe).collect(),
        })
    }

    /// Reads some segments of a partition and checks their checksums. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails if the broker has no bucket, or the store fails.
    pub async fn verify_backup(
        &self,
        context: &RequestContext,
        request: VerifyBackupRequest,
    ) -> OpResult<BackupVerification> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let (bucket, deadline) = (self.bucket()?, Instant::now() + VERIFY_STEP);
        let id = TopicIdPartition {
            topic_id: request.topic_id,
            partition: request.partition,
        };
        let Some(Stored {
            value: manifest, ..
        }) = bucket.manifest(id).await?
        else {
            let object = bucket.manifest_url(id);
            return Err(RemoteError::Missing { object }.into());
        };
        let mut result = BackupVerification::default();
        for segment in manifest.segments_from(request.from_offset.unwrap_or(Offset::ZERO)) {
            if result.segments > 0 && Instant::now() > deadline {
                result.next_offset = Some(segment.base);
                break;
            }
            match bucket.verify(id, segment).await {
                Ok(()) => {}
                Err(error) if error.is_damage() => {
                    let current = bucket.manifest(id).await?;
                    if !current.is_some_and(|it| it.value.segments.contains(segment)) {
                        // The leader has replaced or deleted the segment meanwhile.
                        result.next_offset = Some(segment.base);
                        break;
                    }
                    result.errors.push(error.to_string());
                }
                Err(error) => return Err(error.into()),
            }
            result.segments += 1;
            result.bytes += segment.bytes;
        }
        Ok(result)
    }
}

pub(super) fn load_backup<'a>(
    bucket: &'a Bucket,
    cluster: &'a ClusterIdentity,
) -> BoxFuture<'a, OpResult<Backup>> {
    Box::pin(async move {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
        if !cluster.0.chars().all(is_plain) || !(3..100).contains(&cluster.0.len()) {
            return Err(conflict(
                "a cluster is named as 'trimaran backup status' shows it",
            ));
        }
        let key = backup_key(cluster);
        let stored = bucket.load(&key).await?.ok_or_else(|| {
            conflict(format!(
                "there is no backup at {}; a cluster writes its first one a few seconds after it starts",
                bucket.url(&key)
            ))
        })?;
        Ok(stored.value)
    })
}

/// Returns the manifest that a restore of the partition uses, or `None` if it has no records.
pub(super) async fn usable_manifest(
    bucket: &Bucket,
    topic: &SavedTopic,
    id: TopicIdPartition,
) -> Result<Option<Stored<Manifest>>, RemoteError> {
    let kind = match topic.records {
        BackupRecords::Tiered => ManifestKind::Tiered,
        BackupRecords::Copied => ManifestKind::Copy,
        BackupRecords::None => return Ok(None),
    };
    let stored = bucket.manifest(id).await?;
    if stored.is_none() && topic.uploaded.contains(&id.partition) {
        let object = bucket.manifest_url(id);
        return Err(RemoteError::Missing { object });
    }
    Ok(stored.filter(|it| it.value.kind == kind))
}

async fn describe_partition(
    bucket: &Bucket,
    topic: &SavedTopic,
    id: TopicIdPartition,
) -> OpResult<BackupPartition> {
    let (manifest, error) = match usable_manifest(bucket, topic, id).await {
        Ok(Some(Stored { value, .. })) => {
            let gap = bucket.check_gaps(id, &value, value.end).err();
            (Some(value), gap)
        }
        Ok(None) => (None, None),
        Err(error) if error.is_damage() => (None, Some(error)),
        Err(error) => return Err(error.into()),
    };
    Ok(BackupPartition {
        error: error.map(|it| it.to_string()),
        ..describe_manifest(id.partition, manifest.as_ref())
    })
}

pub(super) fn describe_manifest(
    partition: PartitionIndex,
    manifest: Option<&Manifest>,
) -> BackupPartition {
    let open = manifest.iter().flat_map(|it| &it.open_transactions);
    let open = open.map(|it| BackupTransaction {
        producer_id: it.producer,
        first_offset: it.first,
    });
    BackupPartition {
        partition,
        start_offset: manifest.map_or(Offset::ZERO, |it| it.start),
        end_offset: manifest.map_or(Offset::ZERO, |it| it.end),
        bytes: manifest.map_or(0, Manifest::bytes),
        segments: manifest.map_or(0, |it| it.segments.len()),
        complete_at: manifest.and_then(|it| it.complete_at),
        open_transactions: open.collect(),
        error: None,
    }
}

pub(super) fn describe_topic(topic: &SavedTopic, partitions: Vec<BackupPartition>) -> BackupTopic {
    BackupTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        state: topic.state,
        records: topic.records,
        partitions,
    }
}
