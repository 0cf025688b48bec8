//! [`ManifestWriter`]: one leader's changes to a partition's objects.
//!
//! Every write of the manifest is conditional on the version that the writer last saw, so a leader's claim
//! makes all writes of its predecessors fail. Only a sweep deletes objects: those that neither the current
//! manifest nor a retained snapshot lists, and that no later leader has uploaded. No later manifest can list them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicIdPartition};

use crate::bucket::partition_folder;
use crate::inventory::READS_AT_ONCE;
use crate::store::Version;
use crate::sweep::Folder;
use crate::{
    Bucket, DatedId, Horizon, Manifest, ManifestKind, RemoteError, RemoteSegment, SnapshotSummary,
    Stored, Sweep, page,
};

/// The most pages that one write adds. A long manifest of an earlier release shrinks gradually.
const FOLDS_MAX: usize = 16;

/// A leader's claim on a manifest. After a failed write, the leader must drop it and claim again.
#[derive(Debug)]
pub struct ManifestWriter {
    bucket: Bucket,
    id: TopicIdPartition,
    manifest: Arc<Manifest>,
    version: Version,
}

impl ManifestWriter {
    /// Replaces `stored` with `manifest` as the leader in `leader_epoch`.
    ///
    /// # Errors
    /// Fails if the manifest belongs to another cluster or a later leader, or has changed.
    pub async fn claim(
        bucket: &Bucket,
        (id, leader_epoch): (TopicIdPartition, LeaderEpoch),
        stored: Option<&Stored<Manifest>>,
        mut manifest: Manifest,
    ) -> Result<Self, RemoteError> {
        if let Some(Stored { value, .. }) = stored {
            let object = bucket.manifest_url(id);
            if value.cluster != *bucket.cluster() {
                let owner = value.cluster.clone();
                return Err(RemoteError::Foreign { object, owner });
            }
            if value.leader_epoch > leader_epoch {
                let epoch = value.leader_epoch;
                return Err(RemoteError::Fenced { object, epoch });
            }
            manifest.lineage = value.lineage;
        }
        manifest.cluster = bucket.cluster().clone();
        manifest.leader_epoch = leader_epoch;
        manifest.revision = stored.map_or(0, |stored| stored.value.revision + 1);
        let replaces = stored.map(|stored| stored.version.clone());
        let version = bucket.save_manifest(id, &manifest, replaces).await?;
        Ok(Self {
            bucket: bucket.clone(),
            id,
            manifest: Arc::new(manifest),
            version,
        })
    }

    /// Aborts the transactions that are open at the end of the manifest.
    ///
    /// # Errors
    /// Fails like [`Self::commit`].
    pub async fn abort_open_transactions(&mut self, now: Timestamp) -> Result<(), RemoteError> {
        if self.manifest.open_transactions.is_empty() {
            return Ok(());
        }
        let mut next = Manifest::clone(&self.manifest);
        self.bucket
            .abort_open_transactions(self.id, &mut next, now)
            .await?;
        self.commit(next).await
    }

    /// Returns the manifest as it was last written.
    pub const fn manifest(&self) -> &Arc<Manifest> {
        &self.manifest
    }

    /// Moves older entries of `next` into pages, and lists its first segment directly.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn paginate(&self, next: &mut Manifest) -> Result<(), RemoteError> {
        while let Some(first) = next
            .segments
            .first()
            .copied()
            .filter(|first| first.page.is_some())
        {
            match self.bucket.read_page(self.id, first, next.start).await {
                Ok(entries) => drop(next.segments.splice(..1, entries)),
                // A sweep reports the page, and uploads continue.
                Err(error) if error.is_damage() => break,
                Err(error) => return Err(error),
            }
        }
        for _ in 0..FOLDS_MAX {
            let Some(run) = page::foldable(&next.segments) else {
                break;
            };
            let (entry, content) =
                page::fold(&next.segments[run.clone()], self.manifest.leader_epoch);
            self.bucket
                .put_verified(self.id, &entry, vec![content])
                .await?;
            next.segments.splice(run, [entry]);
        }
        Ok(())
    }

    /// Replaces the manifest.
    ///
    /// # Errors
    /// Fails if another leader has claimed it, or the store fails. The write may have taken effect.
    ///
    /// # Panics
    /// Panics if `next` names another cluster, whose leaders could then overwrite it.
    pub async fn commit(&mut self, mut next: Manifest) -> Result<(), RemoteError> {
        assert_eq!(
            next.cluster, self.manifest.cluster,
            "only a claim changes a manifest's owner"
        );
        next.leader_epoch = self.manifest.leader_epoch;
        next.revision = self.manifest.revision + 1;
        next.lineage = self.manifest.lineage;
        self.version = self
            .bucket
            .save_manifest(self.id, &next, Some(self.version.clone()))
            .await?;
        self.manifest = Arc::new(next);
        Ok(())
    }

    /// Saves `manifest`, which is or extends the current one, for the checkpoint of the time `at`.
    ///
    /// # Errors
    /// Fails like [`Self::commit`].
    pub async fn save_snapshot(
        &self,
        manifest: &Manifest,
        at: Timestamp,
    ) -> Result<SnapshotSummary, RemoteError> {
        let id = self.bucket.save_snapshot(self.id, manifest, at).await?;
        // A successor that has claimed the manifest earlier may have swept without seeing the snapshot.
        self.confirm().await?;
        Ok(SnapshotSummary {
            id,
            start: manifest.start,
            end: manifest.end,
            bytes: manifest.bytes(),
        })
    }

    /// Fails unless the bucket still has this writer's manifest.
    async fn confirm(&self) -> Result<(), RemoteError> {
        let stored = self.bucket.manifest(self.id).await?;
        if stored.is_some_and(|stored| stored.value == *self.manifest) {
            return Ok(());
        }
        Err(RemoteError::Conflict {
            object: self.bucket.manifest_url(self.id),
        })
    }

    /// Compares the manifest with the objects that exist, and with a log that begins at `local_start`.
    ///
    /// # Errors
    /// Fails if the store does, or the manifest has changed.
    pub async fn check(&self, local_start: Offset) -> Result<Sweep, RemoteError> {
        Ok(self.read_folder(local_start).await?.0)
    }

    /// Checks the manifest, and if it is intact deletes what neither it, nor a checkpoint since `horizon`,
    /// nor the `pending` uploads need.
    ///
    /// # Errors
    /// Fails like [`Self::check`].
    pub async fn sweep(
        &self,
        pending: &[RemoteSegment],
        local_start: Offset,
        horizon: Option<Horizon>,
    ) -> Result<Sweep, RemoteError> {
        let (result, folder) = self.read_folder(local_start).await?;
        if !matches!(result, Sweep::Intact { .. }) {
            return Ok(result);
        }
        let snapshots = folder.retained_snapshots(horizon);
        let has_snapshots = !snapshots.is_empty();
        let mut needed = self.objects_of(snapshots).await?;
        if let Some(needed) = &mut needed {
            needed.extend(pending.iter().map(RemoteSegment::name));
        }
        let garbage = folder.garbage(horizon, needed.as_ref());
        let prefix = partition_folder(self.id);
        self.bucket
            .delete(
                garbage
                    .iter()
                    .map(|name| format!("{prefix}/{name}"))
                    .collect(),
            )
            .await?;
        self.bucket.delete_leftovers(&prefix).await?;
        Ok(Sweep::Intact { has_snapshots })
    }

    async fn read_folder(&self, local_start: Offset) -> Result<(Sweep, Folder<'_>), RemoteError> {
        let manifest = &*self.manifest;
        let mut existing = self.bucket.object_names(self.id).await?;
        let inventory = self.bucket.examine(self.id, manifest, &existing).await?;
        existing.extend(inventory.pages.iter().map(RemoteSegment::name));
        self.confirm().await?;
        let listed = inventory.objects().map(RemoteSegment::name).collect();
        let folder = Folder {
            manifest,
            listed,
            existing,
            local_start,
        };
        let gap = self
            .bucket
            .check_gaps(self.id, manifest, local_start)
            .err()
            .filter(|_| manifest.kind == ManifestKind::Tiered);
        let damage = inventory.damage.into_iter().next().map(|(_, error)| error);
        let result = match (folder.omitted_offsets(), damage.or(gap)) {
            (Some(offsets), _) => Sweep::StaleManifest(offsets),
            (None, Some(error)) => Sweep::Incomplete(error),
            (None, None) => Sweep::Intact {
                has_snapshots: !folder.retained_snapshots(None).is_empty(),
            },
        };
        Ok((result, folder))
    }

    /// Returns the names of the objects that the snapshots list, or `None` if damage hides some.
    async fn objects_of(
        &self,
        snapshots: Vec<DatedId>,
    ) -> Result<Option<BTreeSet<String>>, RemoteError> {
        let reads = stream::iter(snapshots).map(|snapshot| self.bucket.snapshot(self.id, snapshot));
        let mut reads = reads.buffered(READS_AT_ONCE).boxed();
        let mut entries = BTreeMap::new();
        let mut start = Offset(i64::MAX);
        while let Some(result) = reads.next().await {
            let manifest = match result {
                Err(error) if error.is_damage() => return Ok(None),
                result => result?,
            };
            start = start.min(manifest.start);
            entries.extend(
                manifest
                    .segments
                    .into_iter()
                    .map(|entry| ((entry.base, entry.nonce, entry.end), entry)),
            );
        }
        let inventory = self
            .bucket
            .expand(self.id, entries.into_values().collect(), start)
            .await?;
        Ok(inventory
            .damage
            .is_empty()
            .then(|| inventory.objects().map(RemoteSegment::name).collect()))
    }
}
