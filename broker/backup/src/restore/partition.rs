//! [`TopicRestore`]: gives a topic's partitions their objects and manifests.
//!
//! A topic that keeps its id and its prefix uses the backup's objects. Any other gets verified copies first, so
//! it never depends on its source. The plan has each partition's progress, so no step repeats an earlier one's reads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_api::rest::backup::BackupRecords;
use trimaran_broker_ops::OpResult;
use trimaran_remote_log::{Bucket, Entry, Manifest, ManifestKind, RemoteError, Route, Transfer};
use trimaran_types::{Offset, PartitionIndex, TopicId, TopicIdPartition};

use super::plan::{Job, damage_error};
use crate::document::SavedTopic;
use crate::{MANIFESTS_AT_ONCE, conflict};

/// The most objects that a step copies at once.
pub(super) const COPIES_AT_ONCE: usize = 8;

/// How far a restore has come with each partition of a topic that does not exist yet.
pub(super) type TopicProgress = BTreeMap<PartitionIndex, Progress>;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Progress {
    Running(Box<Running>),
    /// The partition has its manifest in this cluster.
    Adopted,
    /// The partition has no records.
    Empty,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Running {
    transfer: Transfer,
    /// The warnings about the lost objects so far.
    losses: Vec<String>,
}

/// One step's work on a topic.
pub(super) struct TopicRestore<'a> {
    pub job: &'a Job,
    pub topic: &'a SavedTopic,
    pub own: &'a Bucket,
    pub target: TopicId,
    pub accepts_damage: bool,
    pub deadline: Instant,
    pub memory: Semaphore,
    pub progress: Mutex<TopicProgress>,
    pub copied_bytes: AtomicU64,
    pub has_progress: AtomicBool,
}

impl<'a> TopicRestore<'a> {
    fn route(&self, from: TopicIdPartition) -> Route<'a> {
        Route {
            source: &self.job.source.bucket,
            from,
            target: self.own,
            to: TopicIdPartition {
                topic_id: self.target,
                ..from
            },
        }
    }

    /// Returns whether the rest must wait for the next step. Every step passes at least one object.
    fn is_out_of_time(&self) -> bool {
        self.has_progress.load(Ordering::Relaxed) && Instant::now() > self.deadline
    }

    /// Returns the manifests of all partitions with their segments unfolded, or `None` if the time has run out.
    pub(super) async fn prepare_all(&self) -> OpResult<Option<Vec<Option<Manifest>>>> {
        let routes = || self.topic.partition_ids().map(|id| self.route(id));
        // Each partition that has begun to copy costs the next step some reads.
        let at_once = match routes().all(|route| self.needs_reads(route)) {
            true => 2 * COPIES_AT_ONCE,
            false => MANIFESTS_AT_ONCE,
        };
        let prepared = stream::iter(routes()).map(|route| self.prepare(route).boxed());
        let are_complete: Vec<bool> = prepared
            .buffer_unordered(at_once)
            .boxed()
            .try_collect()
            .await?;
        if are_complete.contains(&false) {
            return Ok(None);
        }
        let manifests = stream::iter(routes()).map(|route| self.adopted_manifest(route).boxed());
        manifests
            .buffered(MANIFESTS_AT_ONCE)
            .boxed()
            .try_collect()
            .await
            .map(Some)
    }

    /// A copy that stays in place is read too, because its leader could not load it past a corrupt object.
    fn needs_reads(&self, route: Route<'_>) -> bool {
        !route.is_in_place() || self.topic.records == BackupRecords::Copied
    }

    fn set_progress(&self, route: Route<'_>, progress: Progress) {
        self.has_progress.store(true, Ordering::Relaxed);
        self.progress.lock().insert(route.to.partition, progress);
    }

    /// Works on a partition, and returns whether it is complete.
    async fn prepare(&self, route: Route<'_>) -> OpResult<bool> {
        let progress = self.progress.lock().get(&route.to.partition).cloned();
        let running = match progress {
            Some(Progress::Adopted | Progress::Empty) => return Ok(true),
            _ if self.topic.records == BackupRecords::None => return Ok(true),
            _ if self.is_out_of_time() => return Ok(false),
            Some(Progress::Running(running)) => Some(running),
            None => self.begin(route).await?,
        };
        let Some(mut running) = running else {
            return Ok(true);
        };
        let is_passed = match self.needs_reads(route) {
            true => self.transfer_objects(route, &mut running).await?,
            false => self
                .check_objects(route, &mut running)
                .await
                .map(|()| true)?,
        };
        if is_passed {
            if !running.losses.is_empty() {
                self.job
                    .record_warnings(self.own, running.losses.clone())
                    .await?;
            }
            let manifest = running.transfer.finish(route).await?;
            self.own.adopt(route.to, manifest, self.job.plan.id).await?;
            self.set_progress(route, Progress::Adopted);
        }
        Ok(is_passed)
    }

    /// Begins a partition's transfer, unless it needs none.
    async fn begin(&self, route: Route<'_>) -> OpResult<Option<Box<Running>>> {
        let is_occupied = match self.own.manifest(route.to).await {
            Ok(Some(stored)) if stored.value.lineage.restore == Some(self.job.plan.id) => {
                self.set_progress(route, Progress::Adopted);
                return Ok(None);
            }
            Err(error) if error.is_damage() => true,
            result => result?.is_some(),
        };
        let empty =
            || Manifest::empty(self.own.cluster().clone(), ManifestKind::Copy, Offset::ZERO);
        let manifest = self.source_manifest(route.from).await?;
        let Some(manifest) = manifest.or_else(|| is_occupied.then(empty)) else {
            self.set_progress(route, Progress::Empty);
            return Ok(None);
        };
        Ok(Some(Box::new(Running {
            transfer: Transfer::new(manifest),
            losses: Vec::new(),
        })))
    }

    /// Reads and copies objects until the time has run out. Returns whether none remains.
    async fn transfer_objects(&self, route: Route<'_>, running: &mut Running) -> OpResult<bool> {
        let fetch = move |entry| async move {
            let _memory = self.memory.acquire().await;
            match self.is_out_of_time() {
                true => Ok(None),
                false => route.fetch(entry).await.map(Some),
            }
        };
        let entries = route
            .remaining(&running.transfer)
            .map_ok(|entry| fetch(entry).boxed());
        let mut entries = entries.try_buffered(COPIES_AT_ONCE).boxed();
        while let Some(entry) = entries.try_next().await? {
            let Some(entry) = entry else { return Ok(false) };
            if entry.damage.is_some() && self.has_moved_on(route, running).await? {
                self.progress.lock().remove(&route.to.partition);
                return Ok(false);
            }
            self.pass(route, running, &entry).await?;
            let object = entry.object;
            if entry.damage.is_none() && !route.is_in_place() {
                let bytes = object.page.map_or(object.bytes, |_| object.index_bytes);
                self.copied_bytes.fetch_add(bytes, Ordering::Relaxed);
            }
            if object.page.is_none() || entry.damage.is_some() {
                self.set_progress(route, Progress::Running(Box::new(running.clone())));
            }
        }
        Ok(true)
    }

    /// Returns whether the source has replaced the manifest being restored, and an object of it that is now gone.
    /// Only a checkpoint's manifests never change.
    async fn has_moved_on(&self, route: Route<'_>, running: &Running) -> OpResult<bool> {
        if self.job.source.checkpoint_of(self.topic).is_some() {
            return Ok(false);
        }
        let Some(current) = self.source_manifest(route.from).await? else {
            return Ok(false);
        };
        if current == *running.transfer.manifest() {
            return Ok(false);
        }
        let existing = route.source.object_names(route.from).await?;
        let [before, now] = [running.transfer.manifest(), &current]
            .map(|it| route.source.examine(route.from, it, &existing));
        Ok(now.await?.damage.len() < before.await?.damage.len())
    }

    /// Checks that the objects of a tiered partition exist, which stay in place.
    async fn check_objects(&self, route: Route<'_>, running: &mut Running) -> OpResult<()> {
        let existing = route.source.object_names(route.from).await?;
        let inventory = route
            .source
            .examine(route.from, running.transfer.manifest(), &existing)
            .await?;
        let mut leaves = inventory.leaves.iter().peekable();
        while let Some(leaf) = leaves.next() {
            let damage = inventory.damage.iter().find(|(damaged, _)| damaged == leaf);
            let mut entry = Entry::new(*leaf, damage.map(|(_, error)| error.clone()));
            // The segment before a loss tells which transactions are open there.
            if leaves
                .peek()
                .is_some_and(|next| inventory.is_damaged(next) || next.base > leaf.end)
            {
                let _memory = self.memory.acquire().await;
                entry = route.fetch(entry).await?;
            }
            self.pass(route, running, &entry).await?;
        }
        Ok(())
    }

    async fn pass(&self, route: Route<'_>, running: &mut Running, entry: &Entry) -> OpResult<()> {
        let gap = running.transfer.gap_before(route, entry);
        for entry in gap.iter().chain([entry]) {
            if let Some(error) = &entry.damage {
                let effect = format!(
                    "the offsets {} to {} are lost",
                    entry.object.base,
                    entry.object.end.0 - 1
                );
                running
                    .losses
                    .push(self.accept_damage(route.from, error, &effect)?);
            }
            running.transfer.pass(route, entry).await?;
        }
        Ok(())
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

    /// Returns a partition's manifest in this cluster, if all its objects still exist. It lists the segments in place of
    /// their pages, whose summaries would hide what retention deletes.
    async fn adopted_manifest(&self, route: Route<'_>) -> OpResult<Option<Manifest>> {
        if !matches!(
            self.progress.lock().get(&route.to.partition),
            Some(Progress::Adopted)
        ) {
            return Ok(None);
        }
        let lost = |cause: String| {
            conflict(format!(
                "{cause}, although this restore has written it; start again after: trimaran restore --give-up"
            ))
        };
        let stored = self.own.manifest(route.to).await?;
        let mut manifest = stored
            .ok_or_else(|| lost(format!("{} is missing", self.own.manifest_url(route.to))))?
            .value;
        let existing = self.own.object_names(route.to).await?;
        let inventory = self.own.examine(route.to, &manifest, &existing).await?;
        if let Some((_, error)) = inventory.damage.first() {
            return Err(lost(error.to_string()));
        }
        manifest.segments = inventory.leaves;
        Ok(Some(manifest))
    }
}
