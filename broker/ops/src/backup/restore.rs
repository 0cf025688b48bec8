//! Restores a backup into this cluster, which takes the prefix over.
//!
//! The order is the prefix, the users and ACLs, the topics, and the offsets. Each part skips what is done,
//! so a request does a bounded amount of work, and repeating it continues even on another broker.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;
use tokio::time::Instant;
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, RemoteChange, RemoteChanged};
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupTopic, BackupTopicState, BackupTransaction, Restoration, RestoreRequest,
};
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::{MetadataImage, MetadataRecord, portable_records};
use trimaran_remote_log::store::{StoreUrl, Version};
use trimaran_remote_log::{
    Bucket, ClusterIdentity, Manifest, ManifestKind, ManifestWriter, Owner, Restore, RestoreStage,
    Stored,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, LeaderEpoch, TopicId, TopicIdPartition};

use super::document::{Backup, SavedTopic};
use super::settings::restored_settings;
use super::status::{describe_manifest, describe_topic, load_backup, usable_manifest};
use super::{BackupOps, MANIFESTS_AT_ONCE, conflict};
use crate::{OpResult, RequestContext};

/// After this time, a request begins no further topic or group.
const STEP: Duration = Duration::from_secs(5);

/// The most records, and roughly the most bytes, in one request to the controllers.
const RECORDS_MAX: usize = 500;
const RECORDS_BYTES: usize = 256 << 10;

impl BackupOps {
    /// Performs the next step of a restore. It needs Alter on the cluster.
    ///
    /// # Errors
    /// Fails before changing anything if the backup conflicts with the cluster, or its cluster seems to be
    /// running. Fails if the store or the controllers do, and can then be repeated.
    pub async fn restore(
        &self,
        context: &RequestContext,
        request: RestoreRequest,
    ) -> OpResult<Restoration> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = Box::pin(self.restore_step(context, &request)).await;
        let details = json!({ "topics": request.topics, "force": request.force });
        self.authorizer.audit_change(
            context,
            "restore_backup",
            Resource::CLUSTER,
            details,
            &result,
        );
        result
    }

    async fn restore_step(
        &self,
        context: &RequestContext,
        request: &RestoreRequest,
    ) -> OpResult<Restoration> {
        let (bucket, deadline) = (self.bucket()?, Instant::now() + STEP);
        check_location(bucket, &request.from)?;
        let Some(Stored {
            value: owner,
            version,
        }) = bucket.owner().await?
        else {
            return Err(conflict(format!("{} has no backup", bucket.location())));
        };
        let source = source_of(bucket, &owner, request)?;
        let backup = load_backup(bucket, &source).await?;
        if owner.cluster != *bucket.cluster() && source == owner.cluster && !request.force {
            check_source_has_stopped(&backup, &source)?;
        }
        let image = self.metadata.image();
        let selected = select_topics(&backup, request, &image)?;
        let is_whole = request.topics.is_empty();
        if is_whole {
            check_registry(&backup, &image)?;
        }
        let version = take_prefix(bucket, (&owner, version), &source, is_whole).await?;
        let mut result = Restoration {
            contents: backup.contents(&source),
            topics: Vec::new(),
            remaining_topics: 0,
            restored_groups: 0,
            lowered_offsets: 0,
            warnings: Vec::new(),
            is_complete: false,
        };
        let ids = selected.iter().map(|it| it.topic_id);
        if is_whole {
            result
                .warnings
                .extend(partial_backup_warning(&owner, &source));
            self.restore_records(context, &backup.records).await?;
        }
        if source != *bucket.cluster() {
            let skipped = backup.skipped_schema_ids(&self.metadata.image());
            self.restore_records(context, &skipped).await?;
        }
        for topic in selected
            .iter()
            .filter(|it| image.live_or_deleted_topic(it.topic_id).is_none())
        {
            match result.topics.is_empty() || Instant::now() < deadline {
                true => result
                    .topics
                    .push(self.restore_topic(context, &backup, topic).await?),
                false => result.remaining_topics += 1,
            }
        }
        if !result.topics.is_empty() {
            return Ok(result);
        }
        self.restore_groups(&backup, &ids.collect(), deadline, &mut result)
            .await?;
        if let Some(version) = version.filter(|_| result.is_complete) {
            finish(bucket, &source, version, is_whole).await?;
        }
        Ok(result)
    }

    async fn change(&self, context: &RequestContext, change: RemoteChange) -> OpResult<()> {
        let changed = self
            .controllers
            .post_change(context, paths::REMOTE_CHANGES, &change);
        let RemoteChanged { index } = Box::pin(changed).await?;
        self.metadata
            .wait_until(|image| image.position.index >= index)
            .await;
        Ok(())
    }

    async fn restore_records(
        &self,
        context: &RequestContext,
        records: &[MetadataRecord],
    ) -> OpResult<()> {
        let encode = |record: &MetadataRecord| serde_json::to_vec(record).unwrap_or_default();
        let existing = portable_records(&self.metadata.image());
        let existing: BTreeSet<Vec<u8>> = existing.iter().map(encode).collect();
        let mut records = records.to_vec();
        records.retain(|record| !existing.contains(&encode(record)));
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (index, record) in records.iter().enumerate() {
            bytes += encode(record).len();
            batch.push(record.clone());
            if batch.len() == RECORDS_MAX || bytes >= RECORDS_BYTES || index + 1 == records.len() {
                let change = RemoteChange::RestoreRecords(std::mem::take(&mut batch));
                self.change(context, change).await?;
                bytes = 0;
            }
        }
        Ok(())
    }

    /// Takes the topic's manifests over, and creates it with its old id and later leader epochs.
    async fn restore_topic(
        &self,
        context: &RequestContext,
        backup: &Backup,
        topic: &SavedTopic,
    ) -> OpResult<BackupTopic> {
        let bucket = self.bucket()?;
        let adopted = stream::iter(topic.partition_ids()).map(|id| adopt(bucket, topic, id));
        let manifests: Vec<_> = adopted.buffered(MANIFESTS_AT_ONCE).try_collect().await?;
        let partitions = manifests.iter().map(|manifest| match manifest {
            None => (LeaderEpoch(0), None),
            Some(it) => (
                LeaderEpoch(it.leader_epoch.0.saturating_add(1)),
                Some(match it.kind {
                    ManifestKind::Copy if !it.segments.is_empty() => {
                        RemoteState::LoadingUntil(it.end)
                    }
                    _ => RemoteState::RestoredAt(it.end),
                }),
            ),
        });
        let change = RemoteChange::RestoreTopic {
            topic: creation(backup, topic, &self.metadata.image()),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        };
        self.change(context, change).await?;
        let described = topic.partition_ids().zip(&manifests).map(|(id, manifest)| {
            let mut partition = describe_manifest(id.partition, manifest.as_ref());
            partition.open_transactions = manifest.iter().flat_map(aborted_by_adoption).collect();
            partition
        });
        Ok(describe_topic(topic, described.collect()))
    }

    async fn restore_groups(
        &self,
        backup: &Backup,
        topics: &BTreeSet<TopicId>,
        deadline: Instant,
        result: &mut Restoration,
    ) -> OpResult<()> {
        for group in backup.offsets.iter().flat_map(|it| &it.groups) {
            if result.restored_groups > 0 && Instant::now() > deadline {
                return Ok(());
            }
            match Box::pin(self.restore_group(group, topics)).await {
                Ok(None) => {}
                Ok(Some(lowered)) => {
                    result.restored_groups += 1;
                    result.lowered_offsets += lowered;
                }
                Err(error)
                    if error.code.is_retriable() && error.code != KafkaError::GroupIdNotFound =>
                {
                    return Err(error);
                }
                Err(error) => {
                    let id = &group.id;
                    result.warnings.push(format!(
                        "the offsets of group '{id}' were not restored: {error}"
                    ));
                }
            }
        }
        result.is_complete = true;
        Ok(())
    }
}

/// Records that this cluster owns the prefix and is restoring. Returns the version of that record, or
/// `None` for a single topic, which does not interrupt the backups of a cluster that has finished a restore.
async fn take_prefix(
    bucket: &Bucket,
    (owner, version): (&Owner, Version),
    source: &ClusterIdentity,
    is_whole: bool,
) -> OpResult<Option<Version>> {
    let is_own = owner.cluster == *bucket.cluster();
    let stage = owner.restore.as_ref().map(|it| it.stage);
    if is_own && stage == Some(RestoreStage::Running) {
        return Ok(Some(version));
    }
    if is_own && !is_whole {
        return Ok(None);
    }
    let owner = restoring_owner(bucket, source, RestoreStage::Running);
    Ok(Some(bucket.save_owner(&owner, Some(version)).await?))
}

fn restoring_owner(bucket: &Bucket, source: &ClusterIdentity, stage: RestoreStage) -> Owner {
    Owner {
        cluster: bucket.cluster().clone(),
        restore: Some(Restore {
            from: source.clone(),
            stage,
        }),
    }
}

fn check_location(bucket: &Bucket, from: &str) -> OpResult<()> {
    let invalid = |expected| conflict(format!("the backup's URL is invalid; expected {expected}"));
    let from = from.parse::<StoreUrl>().map_err(invalid)?.to_string();
    if from == bucket.location() {
        return Ok(());
    }
    Err(conflict(format!(
        "this cluster uses {}, and can restore only from there, because it takes the objects over; \
         start its brokers with remote.log.storage.url={from}",
        bucket.location()
    )))
}

/// Returns the cluster whose backup the request means.
fn source_of(
    bucket: &Bucket,
    owner: &Owner,
    request: &RestoreRequest,
) -> OpResult<ClusterIdentity> {
    let is_own = owner.cluster == *bucket.cluster();
    let stage = owner.restore.as_ref().map(|it| it.stage);
    if is_own && request.topics.is_empty() && stage.is_none_or(|it| it == RestoreStage::Complete) {
        return Err(conflict(
            "the prefix belongs to this cluster, and there is nothing left to restore; a whole \
             restore needs a new cluster",
        ));
    }
    Ok(match (&request.cluster, &owner.restore) {
        (Some(cluster), _) => ClusterIdentity(cluster.clone()),
        (None, Some(restore)) if is_own || restore.stage == RestoreStage::Running => {
            restore.from.clone()
        }
        (None, _) => owner.cluster.clone(),
    })
}

/// Returns a warning if the backup's cluster had itself restored only some topics, as in a trial.
fn partial_backup_warning(owner: &Owner, source: &ClusterIdentity) -> Option<String> {
    let Restore { from, stage } = owner.restore.as_ref()?;
    (owner.cluster == *source && *stage == RestoreStage::Partial).then(|| {
        format!(
            "cluster {source} had restored only some topics of cluster {from}, and none of its schemas, users \
             and ACLs; to get everything, restore into an empty cluster with --cluster {from}"
        )
    })
}

/// Records the end of the restore that has written `version` of the prefix's owner.
async fn finish(
    bucket: &Bucket,
    source: &ClusterIdentity,
    version: Version,
    is_whole: bool,
) -> OpResult<()> {
    let stage = if is_whole {
        RestoreStage::Complete
    } else {
        RestoreStage::Partial
    };
    let owner = restoring_owner(bucket, source, stage);
    bucket.save_owner(&owner, Some(version)).await?;
    Ok(())
}

fn check_source_has_stopped(backup: &Backup, source: &ClusterIdentity) -> OpResult<()> {
    let age_ms = wall_clock::now()
        .0
        .saturating_sub(backup.taken_at.0)
        .max(0)
        .unsigned_abs();
    let quiet_ms = backup.interval_ms.saturating_mul(2).saturating_add(5_000);
    if age_ms >= quiet_ms {
        return Ok(());
    }
    Err(conflict(format!(
        "cluster {source} wrote its backup {} s ago and may still be running, but a restore takes its \
         records away; stop it and try again in {} s, or use --force",
        age_ms / 1_000,
        (quiet_ms - age_ms).div_ceil(1_000)
    )))
}

/// Returns the topics to restore, if none collides with a topic of the cluster.
fn select_topics<'a>(
    backup: &'a Backup,
    request: &RestoreRequest,
    image: &MetadataImage,
) -> OpResult<Vec<&'a SavedTopic>> {
    let is_live = |topic: &&SavedTopic| topic.state == BackupTopicState::Live;
    let mut selected: Vec<_> = backup.topics.iter().filter(is_live).collect();
    if !request.topics.is_empty() {
        let names: BTreeSet<&String> = request.topics.iter().collect();
        let find = |name: &String| {
            let mut named = backup.topics.iter().filter(|it| it.name.as_str() == name);
            let found = named.clone().find(is_live).or_else(|| named.next_back());
            found.ok_or_else(|| conflict(format!("the backup has no topic '{name:.300}'")))
        };
        selected = names.into_iter().map(find).collect::<OpResult<_>>()?;
    }
    for topic in &selected {
        let name = &topic.name;
        if image
            .topics
            .by_name(name)
            .is_some_and(|it| it.topic_id != topic.topic_id)
        {
            return Err(conflict(format!(
                "this cluster has another topic named '{name}'; delete it, and stop the clients that create it"
            )));
        }
        if image.deleted_topics.get(topic.topic_id).is_some() {
            return Err(conflict(format!(
                "topic '{name}' is deleted in this cluster; run: trimaran topic undelete {name}"
            )));
        }
    }
    Ok(selected)
}

/// Records name their schemas by id, so the backup's schemas cannot join others.
fn check_registry(backup: &Backup, image: &MetadataImage) -> OpResult<()> {
    let mut existing = portable_records(image).into_iter();
    let is_foreign = |it: &MetadataRecord| {
        matches!(it, MetadataRecord::Schema(_)) && !backup.records.contains(it)
    };
    match existing.any(|it| is_foreign(&it)) {
        true => Err(conflict(
            "this cluster has schemas of its own; restore into an empty cluster",
        )),
        false => Ok(()),
    }
}

async fn adopt(
    bucket: &Bucket,
    topic: &SavedTopic,
    id: TopicIdPartition,
) -> OpResult<Option<Manifest>> {
    let Some(stored) = usable_manifest(bucket, topic, id).await? else {
        return Ok(None);
    };
    if stored.value.cluster == *bucket.cluster() && stored.value.open_transactions.is_empty() {
        return Ok(Some(stored.value));
    }
    let writer = ManifestWriter::adopt(bucket, id, &stored, wall_clock::now()).await?;
    Ok(Some(Manifest::clone(writer.manifest())))
}

/// Returns the transactions whose abort markers the adoption has appended.
fn aborted_by_adoption(manifest: &Manifest) -> impl Iterator<Item = BackupTransaction> {
    let markers = manifest
        .segments
        .last()
        .filter(|it| it.leader_epoch == manifest.leader_epoch);
    let aborted = manifest.aborted.iter();
    aborted
        .filter(move |it| markers.is_some_and(|markers| it.last >= markers.base))
        .map(|it| BackupTransaction {
            producer_id: it.producer,
            first_offset: it.first,
        })
}

/// Returns the request that creates the topic in a cluster that may be smaller and have other defaults.
fn creation(backup: &Backup, topic: &SavedTopic, image: &MetadataImage) -> CreateTopicRequest {
    let settings = restored_settings(topic, &backup.records, image).into_iter();
    let configs = settings.map(|(name, value)| ConfigEntry {
        name,
        value: Some(value),
    });
    let brokers = image.brokers.iter().filter(|it| it.is_active()).count();
    CreateTopicRequest {
        name: topic.name.to_string(),
        partitions: Some(topic.partitions.into()),
        replication_factor: i64::try_from(topic.replication_factor.min(brokers)).ok(),
        assignments: None,
        configs: configs.collect(),
        validate_only: false,
    }
}
