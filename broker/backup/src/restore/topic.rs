//! Gives a topic's partitions their manifests, and creates it.
//!
//! A topic that keeps its id and its prefix uses the backup's objects. Any other gets verified copies first, so
//! it never depends on its source.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_api::controller::{ConfigEntry, CreateTopicRequest, RemoteChange};
use trimaran_api::rest::backup::{
    BackupRecords, BackupTopic, BackupTransaction, Restoration, RestoreRequest,
};
use trimaran_broker_ops::security::AuthorizerMode;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::RemoteState;
use trimaran_metadata::settings::ORIGIN_TOPICS;
use trimaran_metadata::{MetadataVersion, origins_for_copy};
use trimaran_remote_log::{Bucket, Inventory, Manifest, ManifestKind, RemoteError, RemoteSegment};
use trimaran_types::{LeaderEpoch, Offset, TopicId, TopicIdPartition, TopicName};

use super::plan::{Job, damage_error};
use super::revocations::keep_later_origins;
use crate::document::SavedTopic;
use crate::settings::{restored_settings, suspend_retention};
use crate::status::describe_topic;
use crate::{BackupOps, MANIFESTS_AT_ONCE};

/// The most objects that a step copies at once.
const COPIES_AT_ONCE: usize = 8;

/// One step's work on a topic.
struct TopicRestore<'a> {
    job: &'a Job,
    topic: &'a SavedTopic,
    own: &'a Bucket,
    target: TopicId,
    accepts_damage: bool,
    deadline: Instant,
    memory: Semaphore,
    copied_bytes: AtomicU64,
    has_progress: AtomicBool,
    is_unfinished: AtomicBool,
}

impl BackupOps {
    /// Adds the topic to the `result` as restored, or as remaining if the deadline passes first.
    pub(super) async fn restore_topic(
        &self,
        context: &RequestContext,
        job: &Job,
        topic: &SavedTopic,
        request: &RestoreRequest,
        deadline: Instant,
        result: &mut Restoration,
    ) -> OpResult<()> {
        let topic_id = job.plan.topics[&topic.topic_id];
        let restore = TopicRestore {
            job,
            topic,
            own: self.bucket()?,
            target: topic_id,
            accepts_damage: request.partial,
            deadline,
            memory: Semaphore::new(self.tiering()?.config().uploads_max.min(COPIES_AT_ONCE)),
            copied_bytes: AtomicU64::new(0),
            has_progress: AtomicBool::new(false),
            is_unfinished: AtomicBool::new(false),
        };
        let manifests = restore.prepare_all().await?;
        result.copied_bytes += restore.copied_bytes.load(Ordering::Relaxed);

        let Some(manifests) = manifests else {
            result.remaining_topics += 1;
            return Ok(());
        };
        let name = request.new_name.as_ref().unwrap_or(&topic.name);
        let mut renamed = topic.clone();
        let mut warnings = Vec::new();
        if self.metadata.image().metadata_version() >= MetadataVersion::V12
            && job.source.has_newer_metadata()
        {
            warnings.extend(keep_later_origins(
                &mut renamed,
                &job.source.latest,
                request.undo_revocations,
            ));
        }
        renamed.name = name.clone();
        warnings.extend(self.attach_to_origin(&mut renamed, &topic.name));
        let creation = self.creation(job, &renamed, &manifests, &mut warnings);
        if !warnings.is_empty() {
            job.record_warnings(restore.own, warnings).await?;
        }
        let change = RemoteChange::RestoreTopic {
            topic: creation,
            topic_id,
            partitions: manifests
                .iter()
                .map(|manifest| initial_state(topic, manifest.as_ref()))
                .collect(),
        };
        self.change(context, change).await?;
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

    /// Returns the request that creates the topic in a cluster that may be smaller and have other defaults.
    fn creation(
        &self,
        job: &Job,
        topic: &SavedTopic,
        manifests: &[Option<Manifest>],
        warnings: &mut Vec<String>,
    ) -> CreateTopicRequest {
        let image = self.metadata.image();
        let mut settings = restored_settings(topic, &job.source.backup().records, &image);
        warnings.extend(suspend_retention(
            &topic.name,
            &mut settings,
            &image,
            manifests,
            self.metadata.now(),
        ));
        let configs = settings.into_iter().map(|(name, value)| ConfigEntry {
            name,
            value: Some(value),
        });
        let brokers = image
            .brokers
            .iter()
            .filter(|broker| broker.is_active())
            .count();
        CreateTopicRequest {
            name: topic.name.to_string(),
            partitions: Some(topic.partitions.into()),
            replication_factor: i64::try_from(topic.replication_factor.min(brokers)).ok(),
            assignments: None,
            configs: configs.collect(),
            validate_only: false,
        }
    }
}

impl TopicRestore<'_> {
    /// Returns whether the rest must wait for the next step. Every step reads at least one object.
    fn is_out_of_time(&self) -> bool {
        let is_late = self.has_progress.load(Ordering::Relaxed) && Instant::now() > self.deadline;
        self.is_unfinished.fetch_or(is_late, Ordering::Relaxed) || is_late
    }

    /// Returns the partition's manifest in this cluster, unless it has no records or the time has run out.
    async fn prepare(&self, from: TopicIdPartition) -> OpResult<Option<Manifest>> {
        if self.topic.records == BackupRecords::None || self.is_out_of_time() {
            return Ok(None);
        }
        let id = TopicIdPartition {
            topic_id: self.target,
            ..from
        };
        let source = &self.job.source.bucket;
        let is_occupied = match self.own.manifest(id).await {
            Ok(Some(stored)) if stored.value.lineage.restore == Some(self.job.plan.id) => {
                return Ok(Some(stored.value));
            }
            Err(error) if error.is_damage() => true,
            result => result?.is_some(),
        };
        let empty =
            || Manifest::empty(self.own.cluster().clone(), ManifestKind::Copy, Offset::ZERO);
        let Some(mut manifest) = self
            .source_manifest(from)
            .await?
            .or_else(|| is_occupied.then(empty))
        else {
            return Ok(None);
        };
        let existing = self.own.object_names(id).await?;
        let mut inventory;
        if id == from && !source.is_read_only() {
            inventory = source.examine(id, &manifest, &existing).await?;
            if manifest.kind == ManifestKind::Copy
                && !self.verify_objects(id, &mut inventory).await?
            {
                return Ok(None);
            }
        } else {
            inventory = source
                .expand(from, manifest.segments.clone(), manifest.start)
                .await?;
            if !self.copy_objects(from, &mut inventory, &existing).await? {
                return Ok(None);
            }
        }
        source.add_gaps(from, manifest.start, &mut inventory);
        if !inventory.damage.is_empty() {
            let mut warnings = Vec::new();
            for (lost, error) in &inventory.damage {
                let effect = format!("the offsets {} to {} are lost", lost.base, lost.end.0 - 1);
                warnings.push(self.accept_damage(from, error, &effect)?);
            }
            self.job.record_warnings(self.own, warnings).await?;
            self.own.omit_damage(id, &mut manifest, &inventory).await?;
        }
        Ok(Some(self.own.adopt(id, manifest, self.job.plan.id).await?))
    }

    /// Returns the selected manifest. In place of a damaged one, it returns the nearest that is intact.
    async fn source_manifest(&self, id: TopicIdPartition) -> OpResult<Option<Manifest>> {
        let source = &self.job.source;
        let error = match source.manifest(self.topic, id).await {
            Err(error) if error.is_damage() => error,
            result => return Ok(result?),
        };
        let substitute = match source.latest_manifest(self.topic, id).await {
            Err(error) if error.is_damage() => {
                source.bucket.newest_snapshot(id, &source.cluster).await?
            }
            result => result?,
        };
        let effect = substitute.as_ref().map_or_else(
            || "the partition is empty".to_owned(),
            |manifest| {
                format!(
                    "the partition has the offsets from {} up to {}, from another point in time",
                    manifest.start, manifest.end
                )
            },
        );
        let warning = self.accept_damage(id, &error, &effect)?;
        self.job.record_warnings(self.own, vec![warning]).await?;
        Ok(substitute)
    }

    /// Returns the warning about some damage, or fails unless the request accepts that.
    fn accept_damage(
        &self,
        id: TopicIdPartition,
        error: &RemoteError,
        effect: &str,
    ) -> OpResult<String> {
        let damage = format!("{}-{}: {error}", self.topic.name, id.partition);
        if !self.accepts_damage {
            return Err(damage_error(&damage));
        }
        Ok(format!("{damage}, so {effect}"))
    }

    /// Reads a copy that is taken over, because its leader could not load it past a corrupt object. Returns
    /// whether no object remains. Otherwise it saves the offset at which to continue, and the damaged offsets.
    async fn verify_objects(
        &self,
        id: TopicIdPartition,
        inventory: &mut Inventory,
    ) -> OpResult<bool> {
        let key = format!(
            "restores/{}/{}-{}-{}",
            self.own.cluster(),
            self.job.plan.id,
            id.topic_id,
            id.partition
        );
        let (progress, version) = self
            .own
            .load_if_intact::<(Offset, Vec<Offset>)>(&key)
            .await?;
        let (next, mut damaged) = progress.unwrap_or((Offset::ZERO, Vec::new()));
        for leaf in inventory.leaves.clone() {
            let is_read = leaf.base < next;
            if inventory.is_damaged(&leaf) || (is_read && !damaged.contains(&leaf.base)) {
                continue;
            }
            let _memory = self.memory.acquire().await;
            if !is_read && self.is_out_of_time() {
                self.own.save(&key, &(leaf.base, damaged), version).await?;
                return Ok(false);
            }
            let result = self.own.verify(id, &leaf).await;
            damaged.extend((result.is_err() && !is_read).then_some(leaf.base));
            inventory.record(leaf, result)?;
            self.has_progress.fetch_or(!is_read, Ordering::Relaxed);
        }
        Ok(true)
    }

    /// Lists the segments in place of their pages, whose summaries would hide what retention deletes.
    async fn unfold(
        &self,
        from: TopicIdPartition,
        manifest: Option<Manifest>,
    ) -> OpResult<Option<Manifest>> {
        let Some(mut manifest) = manifest else {
            return Ok(None);
        };
        let id = TopicIdPartition {
            topic_id: self.target,
            ..from
        };
        manifest.segments = self
            .own
            .expand(id, manifest.segments.clone(), manifest.start)
            .await?
            .leaves;
        Ok(Some(manifest))
    }

    /// Returns the manifests of all partitions, or `None` if the time has run out.
    async fn prepare_all(&self) -> OpResult<Option<Vec<Option<Manifest>>>> {
        let prepared = stream::iter(self.topic.partition_ids()).map(|id| self.prepare(id).boxed());
        let manifests: Vec<_> = prepared
            .buffered(MANIFESTS_AT_ONCE)
            .boxed()
            .try_collect()
            .await?;
        if self.is_unfinished.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let unfolded = stream::iter(self.topic.partition_ids().zip(manifests))
            .map(|(id, manifest)| self.unfold(id, manifest).boxed());
        unfolded
            .buffered(MANIFESTS_AT_ONCE)
            .boxed()
            .try_collect()
            .await
            .map(Some)
    }

    /// Copies the objects that are not `existing` yet, and notes their damage. Returns whether none remains.
    async fn copy_objects(
        &self,
        from: TopicIdPartition,
        inventory: &mut Inventory,
        existing: &BTreeSet<String>,
    ) -> OpResult<bool> {
        let id = TopicIdPartition {
            topic_id: self.target,
            ..from
        };
        let remaining: Vec<RemoteSegment> = inventory
            .objects()
            .filter(|entry| !existing.contains(&entry.name()) && !inventory.is_damaged(entry))
            .copied()
            .collect();
        let copies = stream::iter(remaining).map(|entry| async move {
            let _memory = self.memory.acquire().await;
            if self.is_out_of_time() {
                return None;
            }
            let result = self
                .own
                .copy(id, &entry, &self.job.source.bucket, from)
                .await;
            if result.as_ref().is_err_and(|error| !error.is_damage()) {
                self.is_unfinished.store(true, Ordering::Relaxed);
            } else if result.is_ok() {
                self.has_progress.store(true, Ordering::Relaxed);
                self.copied_bytes.fetch_add(
                    entry.page.map_or(entry.bytes, |_| entry.index_bytes),
                    Ordering::Relaxed,
                );
            }
            Some((entry, result))
        });
        let results: Vec<_> = copies
            .buffer_unordered(COPIES_AT_ONCE)
            .boxed()
            .collect()
            .await;
        let is_complete = results.iter().all(Option::is_some);
        for (entry, result) in results.into_iter().flatten() {
            inventory.record(entry, result)?;
        }
        Ok(is_complete)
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
