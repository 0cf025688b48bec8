//! Creates a restored topic once its partitions have their manifests, and records where it comes from.

use std::sync::atomic::{AtomicBool, AtomicU64};

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, RemoteChange};
use trimaran_api::rest::backup::{
    BackupRecords, BackupTopic, BackupTransaction, Restoration, RestoreRequest,
};
use trimaran_broker_ops::security::AuthorizerMode;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::{PartitionPoint, RemoteState};
use trimaran_metadata::settings::ORIGIN_TOPICS;
use trimaran_metadata::{MetadataImage, MetadataVersion, origins_for_copy};
use trimaran_remote_log::{
    ClusterIdentity, DatedId, Manifest, ManifestKind, RemoteError, topic_folder,
};
use trimaran_types::{LeaderEpoch, Offset, TopicId, TopicIdPartition, TopicName};

use super::differences::replication_factor;
use super::partition::{COPIES_AT_ONCE, TopicRestore};
use super::plan::Job;
use super::revocations::keep_later_origins;
use crate::document::SavedTopic;
use crate::settings::{restored_settings, suspend_retention};
use crate::source::Source;
use crate::status::describe_topic;
use crate::{BackupOps, conflict, list_names};

/// Where a restored topic comes from. The object is in the topic's folder, and is deleted with it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The cluster that has restored the topic.
    cluster: ClusterIdentity,
    /// The topic's name in the backup.
    pub name: TopicName,
    /// The offsets of each partition in the backup.
    pub partitions: Vec<PartitionPoint>,
    /// The first offset of each partition after the restore's abort markers.
    pub(crate) ends: Vec<Offset>,
    /// The checkpoint, unless the restore has used the latest uploads.
    #[serde(default)]
    checkpoint: Option<DatedId>,
}

fn provenance_key(topic: TopicId) -> String {
    format!("{}/provenance", topic_folder(topic))
}

impl BackupOps {
    /// Returns where a topic comes from, if this cluster has restored its records.
    ///
    /// # Errors
    /// Fails if the broker has no bucket, or the store fails.
    pub async fn provenance(&self, topic: TopicId) -> OpResult<Option<Provenance>> {
        let bucket = self.bucket()?;
        let (stored, _) = bucket
            .load_if_intact::<Provenance>(&provenance_key(topic))
            .await?;
        Ok(stored.filter(|provenance| provenance.cluster == *bucket.cluster()))
    }

    /// Rejects a new plan that counts the topics of a restore from another checkpoint as its own, unless the request accepts that.
    pub(super) async fn check_earlier_topics(
        &self,
        job: &mut Job,
        request: &RestoreRequest,
    ) -> OpResult<()> {
        let (image, mut names) = (self.metadata.image(), Vec::new());
        let ids: Vec<TopicId> = job
            .plan
            .topics
            .values()
            .copied()
            .filter(|_| !job.source.is_own())
            .collect();
        for id in ids {
            if let Some(topic) = image.topics.get(id)
                && let Some(provenance) = self.provenance(id).await?
                && provenance.checkpoint != job.checkpoint_id()
            {
                names.push(topic.name.clone());
            }
        }
        let mixture = format!(
            "these topics were restored from another point in time, so transactions with them may be torn: {}",
            list_names(&names)
        );
        match (names.is_empty(), request.partial) {
            (true, _) => {}
            (false, true) => job.plan.warnings.push(mixture),
            (false, false) => {
                return Err(conflict(format!(
                    "{mixture}; select their checkpoint with --at, or delete them with --purge, or mix both points with --partial"
                )));
            }
        }
        Ok(())
    }

    async fn save_provenance(
        &self,
        (topic, id): (&SavedTopic, TopicId),
        manifests: &[Option<Manifest>],
        checkpoint: Option<DatedId>,
    ) -> OpResult<()> {
        let (bucket, key) = (self.bucket()?, provenance_key(id));
        let ends = manifests
            .iter()
            .map(|manifest| manifest.as_ref().map_or(Offset::ZERO, |it| it.end));
        let points = manifests.iter().map(|manifest| {
            manifest
                .as_ref()
                .map_or(PartitionPoint::EMPTY, backed_up_offsets)
        });
        let provenance = Provenance {
            cluster: bucket.cluster().clone(),
            name: topic.name.clone(),
            partitions: points.collect(),
            ends: ends.collect(),
            checkpoint,
        };
        let (_, version) = bucket.load_if_intact::<IgnoredAny>(&key).await?;
        bucket.save(&key, &provenance, version).await?;
        Ok(())
    }

    /// Adds the topic to the `result` as restored, or as remaining if the deadline passes first.
    pub(super) async fn restore_topic(
        &self,
        context: &RequestContext,
        job: &mut Job,
        topic: &SavedTopic,
        request: &RestoreRequest,
        deadline: Instant,
        result: &mut Restoration,
    ) -> OpResult<()> {
        let (own, topic_id) = (self.bucket()?, job.plan.topics[&topic.topic_id]);
        let memory = Semaphore::new(self.tiering()?.config().uploads_max.min(COPIES_AT_ONCE));
        let progress = job.plan.progress.remove(&topic_id).unwrap_or_default();
        let restore = TopicRestore {
            job,
            topic,
            own,
            target: topic_id,
            accepts_damage: request.partial,
            deadline,
            memory,
            progress: Mutex::new(progress),
            copied_bytes: AtomicU64::new(0),
            has_progress: AtomicBool::new(false),
        };
        let manifests = restore.prepare_all().await;
        result.copied_bytes += restore.copied_bytes.into_inner();
        let progress = restore.progress.into_inner();
        job.plan.progress.insert(topic_id, progress);
        let Some(manifests) = manifests? else {
            result.remaining_topics += 1;
            return Ok(());
        };
        if topic.records != BackupRecords::None {
            self.save_provenance((topic, topic_id), &manifests, job.checkpoint_id())
                .await?;
        }
        let (renamed, creation, warnings) = self.creation(
            &job.source,
            topic,
            request,
            &manifests,
            &self.metadata.image(),
        );
        if !warnings.is_empty() {
            job.record_warnings(own, warnings).await?;
        }
        let change = RemoteChange::RestoreTopic {
            topic: creation,
            topic_id,
            partitions: manifests
                .iter()
                .map(|manifest| initial_state(topic, manifest.as_ref()))
                .collect(),
            is_closed: true,
        };
        self.change(context, change).await?;
        job.plan.progress.remove(&topic_id);
        let described = topic.partition_ids().zip(&manifests).map(|(id, manifest)| {
            let mut partition = job.source.describe_selected(topic, id, manifest.as_ref());
            partition.open_transactions = manifest.iter().flat_map(aborted_by_adoption).collect();
            partition
        });
        result.topics.push(BackupTopic {
            topic_id,
            ..describe_topic(&renamed, described.collect())
        });
        Ok(())
    }

    /// Returns the warnings that the creation of the remaining topics in the cluster of `image` would give now.
    pub(super) async fn preview_topics(
        &self,
        job: &Job,
        request: &RestoreRequest,
        image: &MetadataImage,
    ) -> OpResult<Vec<String>> {
        let preview = async |topic: &SavedTopic| {
            let manifests = stream::iter(topic.partition_ids())
                .map(|id| unfolded(&job.source, topic, id).boxed());
            let manifests: Vec<_> = manifests
                .buffered(COPIES_AT_ONCE)
                .boxed()
                .try_collect()
                .await?;
            OpResult::Ok(
                self.creation(&job.source, topic, request, &manifests, image)
                    .2,
            )
        };
        let previews: Vec<_> = job
            .missing_topics(image)
            .into_iter()
            .map(|(topic, _)| preview(topic).boxed())
            .collect();
        stream::iter(previews)
            .buffered(COPIES_AT_ONCE)
            .boxed()
            .try_concat()
            .await
    }

    /// Closes a copy under another name to those who may not read `source`. Returns what the operator must
    /// know about that, if this cluster has ACLs.
    fn attach_to_origin(&self, copy: &mut SavedTopic, source: &TopicName) -> Option<String> {
        let name = &copy.name;
        let inherited = copy.configs.get(ORIGIN_TOPICS).map(String::as_str);
        let origins = origins_for_copy(name.as_str(), source.as_str(), inherited);
        let warning = if name == source {
            return None;
        } else if self.metadata.image().metadata_version() < MetadataVersion::V12 {
            format!(
                "the ACLs of '{source}' do not cover '{name}', because that needs metadata.version 12; \
                 add ACLs for the new name"
            )
        } else {
            copy.configs.remove(ORIGIN_TOPICS);
            copy.configs
                .extend(origins.map(|origins| (ORIGIN_TOPICS.to_owned(), origins)));
            format!(
                "a reader of '{name}' needs an ACL for it, and must also be allowed to read '{source}'; to \
                 detach the copy: trimaran topic alter {name} --set {ORIGIN_TOPICS}="
            )
        };
        (self.authorizer.security.mode() != AuthorizerMode::Off).then_some(warning)
    }

    /// Returns the topic as it is restored, the request that creates it in a cluster that may be smaller and have other
    /// defaults, and the warnings about that.
    fn creation(
        &self,
        source: &Source,
        saved: &SavedTopic,
        request: &RestoreRequest,
        manifests: &[Option<Manifest>],
        image: &MetadataImage,
    ) -> (SavedTopic, CreateTopicRequest, Vec<String>) {
        let (mut topic, mut warnings) = (saved.clone(), Vec::new());
        if image.metadata_version() >= MetadataVersion::V12 && source.has_newer_metadata() {
            warnings.extend(keep_later_origins(
                &mut topic,
                &source.latest,
                request.undo_revocations,
            ));
        }
        topic.name = request.new_name.as_ref().unwrap_or(&saved.name).clone();
        warnings.extend(self.attach_to_origin(&mut topic, &saved.name));
        let mut settings = restored_settings(&topic, &source.backup().records, image);
        warnings.extend(suspend_retention(
            (&topic.name, !request.topics.is_empty()),
            &mut settings,
            image,
            manifests,
            self.metadata.now(),
        ));
        let configs = settings.into_iter().map(|(name, value)| ConfigEntry {
            name,
            value: Some(value),
        });
        let creation = CreateTopicRequest {
            name: topic.name.to_string(),
            partitions: Some(topic.partitions.into()),
            replication_factor: i64::try_from(replication_factor(&topic, image)).ok(),
            assignments: None,
            configs: configs.collect(),
            validate_only: false,
        };
        (topic, creation, warnings)
    }
}

/// Returns a partition's intact manifest in the backup, with its segments in place of their pages.
async fn unfolded(
    source: &Source,
    topic: &SavedTopic,
    id: TopicIdPartition,
) -> Result<Option<Manifest>, RemoteError> {
    let mut manifest = match source.manifest(topic, id).await {
        Err(error) if error.is_damage() => None,
        result => result?,
    };
    if let Some(manifest) = &mut manifest {
        let entries = std::mem::take(&mut manifest.segments);
        manifest.segments = source
            .bucket
            .expand(id, entries, manifest.start)
            .await?
            .leaves;
    }
    Ok(manifest)
}

/// Returns the offsets that an adopted manifest had in the backup.
fn backed_up_offsets(manifest: &Manifest) -> PartitionPoint {
    let firsts: Vec<Offset> = aborted_by_adoption(manifest)
        .map(|it| it.first_offset)
        .collect();
    let end = Offset(manifest.end.0.saturating_sub_unsigned(firsts.len() as u64));
    PartitionPoint {
        start: manifest.start,
        stable_end: firsts.into_iter().fold(end, Offset::min),
        end,
    }
}

/// Returns a partition's first leader epoch, which follows all that the bucket knows, and where its records are.
fn initial_state(
    topic: &SavedTopic,
    manifest: Option<&Manifest>,
) -> (LeaderEpoch, Option<RemoteState>) {
    let Some(manifest) = manifest else {
        return (LeaderEpoch(0), None);
    };
    let is_tiered = manifest.kind == ManifestKind::Tiered && topic.records == BackupRecords::Tiered;
    let state = match is_tiered || manifest.segments.is_empty() {
        true => RemoteState::RestoredAt(manifest.end),
        false => RemoteState::LoadingUntil(manifest.end),
    };
    (
        LeaderEpoch(manifest.leader_epoch.0.saturating_add(1)),
        Some(state),
    )
}

/// Returns the transactions whose abort markers the adoption has appended.
fn aborted_by_adoption(manifest: &Manifest) -> impl Iterator<Item = BackupTransaction> {
    let markers = manifest
        .segments
        .last()
        .filter(|segment| segment.leader_epoch == manifest.leader_epoch);
    let aborted = manifest.aborted.iter();
    aborted
        .filter(move |transaction| markers.is_some_and(|markers| transaction.last >= markers.base))
        .map(|transaction| BackupTransaction {
            producer_id: transaction.producer,
            first_offset: transaction.first,
        })
}
