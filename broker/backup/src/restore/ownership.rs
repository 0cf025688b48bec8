//! [`Ownership`]: takes this cluster's prefix over from another cluster, or back from one.

use futures_util::{StreamExt as _, stream};
use trimaran_api::rest::backup::{Restoration, RestorePreview, RestoreRequest};
use trimaran_broker_ops::OpResult;
use trimaran_metadata::MetadataImage;
use trimaran_remote_log::store::Version;
use trimaran_remote_log::{Bucket, ClusterIdentity, Owner, Restore, RestoreStage};
use trimaran_types::{Timestamp, TopicIdPartition};

use super::empty_result;
use super::plan::Job;
use crate::document::Backup;
use crate::source::{Source, is_empty, read_backup};
use crate::status::Depth;
use crate::{BackupOps, MANIFESTS_AT_ONCE, conflict};

/// The state of the prefix in `remote.log.storage.url`.
#[derive(Debug)]
pub(super) struct Ownership<'a> {
    bucket: &'a Bucket,
    pub owner: Owner,
    version: Version,
    /// The backup that this cluster has written there.
    pub own_backup: Option<Backup>,
}

impl<'a> Ownership<'a> {
    pub(super) async fn read(bucket: &'a Bucket) -> OpResult<Self> {
        let stored = bucket
            .owner()
            .await?
            .ok_or_else(|| conflict(format!("{} has no backup", bucket.location())))?;
        let (own_backup, _) = read_backup(bucket, bucket.cluster()).await?;
        Ok(Self {
            bucket,
            owner: stored.value,
            version: stored.version,
            own_backup,
        })
    }

    pub(super) fn is_own(&self) -> bool {
        self.owner.cluster == *self.bucket.cluster()
    }

    pub(super) fn other_owner(&self) -> Option<String> {
        (!self.is_own()).then(|| self.owner.cluster.to_string())
    }

    /// Returns whether another cluster has taken the prefix from this one, and it is not completely back.
    pub(super) fn has_lost_prefix(&self) -> bool {
        let is_reclaiming = self.owner.takeover().is_some_and(|restore| {
            restore.stage == RestoreStage::Running && restore.from == self.owner.cluster
        });
        self.own_backup.is_some() && (!self.is_own() || is_reclaiming)
    }

    /// Returns the cluster whose backup in this prefix a request means by default.
    pub(super) fn default_source(&self, request: &RestoreRequest) -> &ClusterIdentity {
        let has_topic = |name: &String| {
            self.own_backup
                .iter()
                .flat_map(|backup| &backup.topics)
                .any(|topic| topic.name.as_str() == name)
        };
        let means_own_topics = !request.topics.is_empty() && request.topics.iter().all(has_topic);
        match self.owner.takeover() {
            Some(restore) if self.is_own() && !means_own_topics => &restore.from,
            _ => self.owner.backed_up_cluster(),
        }
    }

    pub(super) async fn check_owner_has_stopped(
        &self,
        request: &RestoreRequest,
        now: Timestamp,
    ) -> OpResult<()> {
        if self.is_own() || request.force {
            return Ok(());
        }
        let cluster = &self.owner.cluster;
        let (Some(backup), _) = read_backup(self.bucket, cluster).await? else {
            return Ok(());
        };
        let age_ms = now
            .0
            .saturating_sub(backup.taken_at.0)
            .max(0)
            .unsigned_abs();
        let quiet_ms = backup.interval_ms.saturating_mul(2).saturating_add(5_000);
        if age_ms >= quiet_ms {
            return Ok(());
        }
        Err(conflict(format!(
            "cluster {cluster} wrote its backup {} s ago and may still be running, but this restore takes its \
             prefix away; stop it and try again in {} s, or use --force. For a drill, give the new cluster another prefix",
            age_ms / 1_000,
            (quiet_ms - age_ms).div_ceil(1_000)
        )))
    }

    /// Records that this cluster owns the prefix and is restoring. A few topics do not interrupt the backups of a
    /// cluster that is in use.
    pub(super) async fn begin(
        &mut self,
        job: &Job,
        request: &RestoreRequest,
        image: &MetadataImage,
        now: Timestamp,
    ) -> OpResult<()> {
        let source = &job.source;
        if source.is_own() || (self.is_own() && !job.is_new) {
            return Ok(());
        }
        let location = source
            .bucket
            .is_read_only()
            .then(|| source.bucket.location().to_owned());
        let earlier = self.owner.restore.clone().filter(|_| self.is_own());
        let adopted_at = match location {
            Some(_) => earlier.as_ref().and_then(|restore| restore.adopted_at),
            None => Some(now),
        };
        let is_in_use = self.is_own() && !is_empty(image) && !request.topics.is_empty();
        let stage = if is_in_use {
            RestoreStage::Partial
        } else {
            RestoreStage::Running
        };
        match earlier {
            Some(earlier) if is_in_use => {
                self.save(Restore {
                    adopted_at,
                    ..earlier
                })
                .await
            }
            None if is_in_use && location.is_some() => Ok(()),
            _ => {
                self.save(Restore {
                    from: source.cluster.clone(),
                    stage,
                    location,
                    adopted_at,
                })
                .await
            }
        }
    }

    pub(super) async fn finish(&mut self, stage: RestoreStage) -> OpResult<()> {
        let Some(restore) = self
            .owner
            .restore
            .clone()
            .filter(|restore| restore.stage == RestoreStage::Running)
        else {
            return Ok(());
        };

        self.save(Restore { stage, ..restore }).await
    }

    async fn save(&mut self, restore: Restore) -> OpResult<()> {
        self.owner = Owner {
            cluster: self.bucket.cluster().clone(),
            restore: Some(restore),
        };
        self.version = self
            .bucket
            .save_owner(&self.owner, Some(self.version.clone()))
            .await?;
        Ok(())
    }
}

impl BackupOps {
    /// Undoes another cluster's takeover of this cluster's prefix.
    pub(super) async fn reclaim(
        &self,
        mut ownership: Ownership<'_>,
        request: &RestoreRequest,
    ) -> OpResult<Restoration> {
        let bucket = ownership.bucket;
        let own = bucket.cluster();
        if !request.topics.is_empty()
            || request.at.is_some()
            || request
                .cluster
                .as_ref()
                .is_some_and(|named| *named != own.0)
        {
            return Err(conflict(format!(
                "another cluster has taken this cluster's prefix over; first take it back with: trimaran restore --from {}",
                bucket.location()
            )));
        }
        ownership
            .check_owner_has_stopped(request, self.metadata.expiry_time())
            .await?;
        let source = Source::open(bucket.clone(), own.clone()).await?;
        let mut result = Restoration {
            is_reclaim: true,
            ..empty_result(&source)
        };
        if request.dry_run {
            let backup = source
                .describe(&[], Depth::Manifests, self.metadata.now())
                .await?;
            result.preview = Some(RestorePreview {
                backup,
                displaced_cluster: ownership.other_owner(),
            });
            return Ok(result);
        }
        let now = self.metadata.now();
        ownership
            .save(Restore {
                from: own.clone(),
                stage: RestoreStage::Running,
                location: None,
                adopted_at: Some(now),
            })
            .await?;
        let reclaims = stream::iter(uploaded_partitions(&self.metadata.image())).map(
            |(id, name)| async move {
                let is_intact = bucket.reclaim(id, None, now).await?
                    && bucket
                        .manifest(id)
                        .await
                        .is_ok_and(|stored| stored.is_some());
                OpResult::Ok((!is_intact).then(|| {
                    format!(
                        "this cluster's manifest of {name} is gone; run: trimaran backup repair"
                    )
                }))
            },
        );
        let mut reclaims = reclaims.buffered(MANIFESTS_AT_ONCE).boxed();
        while let Some(warning) = reclaims.next().await {
            result.warnings.extend(warning?);
        }
        ownership.finish(RestoreStage::Complete).await?;
        result.is_complete = true;
        Ok(result)
    }
}

/// Returns the partitions that have a manifest, with their names.
fn uploaded_partitions(image: &MetadataImage) -> Vec<(TopicIdPartition, String)> {
    let mut partitions = Vec::new();
    for topic in image
        .topics
        .iter()
        .chain(image.deleted_topics.iter().map(|deleted| &deleted.topic))
    {
        for (partition, _) in topic
            .partitions()
            .filter(|(index, _)| topic.remote_state(*index).is_some())
        {
            partitions.push((
                TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition,
                },
                format!("{}-{partition}", topic.name),
            ));
        }
    }
    partitions
}
