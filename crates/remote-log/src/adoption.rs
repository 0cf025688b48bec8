//! Moves a partition from one cluster to another, and back.
//!
//! The previous cluster's manifest is kept as a snapshot, so a takeover destroys nothing at once.

use trimaran_types::{LeaderEpoch, Timestamp, TopicIdPartition};

use crate::bucket::ManifestSlot;
use crate::segment::abort_markers;
use crate::{Bucket, ClusterIdentity, DatedId, Lineage, Manifest, RemoteError};

/// The most takeovers in a row that can be undone.
const TAKEOVERS_MAX: usize = 100;

impl Bucket {
    /// Makes `manifest` this cluster's, in an epoch after all earlier ones, and aborts its open transactions.
    /// If the restore has done that before, it returns the current manifest instead.
    ///
    /// # Errors
    /// Fails if the store does, or the manifest changes meanwhile. The call can be repeated.
    pub async fn adopt(
        &self,
        id: TopicIdPartition,
        mut manifest: Manifest,
        restore: DatedId,
    ) -> Result<Manifest, RemoteError> {
        let slot = self.manifest_slot(id).await?;
        if let Some(current) = &slot.manifest {
            if current.lineage.restore == Some(restore) {
                return Ok(current.clone());
            }
            manifest.leader_epoch = manifest.leader_epoch.max(current.leader_epoch);
        }
        manifest.leader_epoch = LeaderEpoch(manifest.leader_epoch.0.saturating_add(1));
        manifest.lineage = Lineage {
            restore: Some(restore),
            replaced: None,
        };
        self.abort_open_transactions(id, &mut manifest, restore.at)
            .await?;
        self.overwrite(id, slot, manifest, restore.at).await
    }

    /// Appends an abort marker for each transaction that is open at the end of the manifest, because the
    /// log will continue there without its later records.
    pub(crate) async fn abort_open_transactions(
        &self,
        id: TopicIdPartition,
        manifest: &mut Manifest,
        now: Timestamp,
    ) -> Result<(), RemoteError> {
        if !manifest.open_transactions.is_empty() {
            let (mut upload, aborted) = abort_markers(manifest, manifest.leader_epoch, now);
            self.upload(id, &mut upload).await?;
            manifest.append(&upload);
            manifest.aborted.extend(aborted);
        }
        Ok(())
    }

    /// Replaces another cluster's manifest with `manifest`, or else with this cluster's own from before the
    /// takeover. Returns whether the partition now belongs to no other cluster.
    ///
    /// # Errors
    /// Fails like [`Self::adopt`].
    pub async fn reclaim(
        &self,
        id: TopicIdPartition,
        manifest: Option<Manifest>,
        now: Timestamp,
    ) -> Result<bool, RemoteError> {
        let slot = self.manifest_slot(id).await?;
        let Some(foreign) = slot
            .manifest
            .as_ref()
            .filter(|current| current.cluster != *self.cluster())
        else {
            return Ok(true);
        };
        let own = match manifest {
            None => self.replaced_manifest(id, foreign, self.cluster()).await?,
            given => given,
        };
        match own {
            Some(own) => self.overwrite(id, slot, own, now).await.map(|_| true),
            None => Ok(false),
        }
    }

    /// Returns the manifest that `cluster` had when it lost the partition, unless that has expired.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn replaced_manifest(
        &self,
        id: TopicIdPartition,
        current: &Manifest,
        cluster: &ClusterIdentity,
    ) -> Result<Option<Manifest>, RemoteError> {
        let mut next = current
            .lineage
            .replaced
            .filter(|_| current.cluster != *cluster);
        for _ in 0..TAKEOVERS_MAX {
            let Some(snapshot) = next else { break };
            match self.snapshot(id, snapshot).await {
                Ok(manifest) if manifest.cluster == *cluster => return Ok(Some(manifest)),
                Ok(manifest) => next = manifest.lineage.replaced,
                Err(error) if error.is_damage() => break,
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Writes `manifest` as this cluster's, whatever the slot holds.
    pub(crate) async fn overwrite(
        &self,
        id: TopicIdPartition,
        slot: ManifestSlot,
        mut manifest: Manifest,
        now: Timestamp,
    ) -> Result<Manifest, RemoteError> {
        if let Some(current) = &slot.manifest {
            manifest.revision = manifest.revision.max(current.revision);
            manifest.lineage.replaced = match current.cluster == *self.cluster() {
                true => current.lineage.replaced,
                false => Some(self.save_snapshot(id, current, now).await?),
            };
        }
        manifest.cluster = self.cluster().clone();
        manifest.revision += 1;
        manifest.unstable_from = None;
        self.save_manifest(id, &manifest, slot.version).await?;
        Ok(manifest)
    }
}
