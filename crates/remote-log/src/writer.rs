//! [`ManifestWriter`]: one leader's changes to a partition's objects.
//!
//! Every write of the manifest is conditional on the version that the writer last saw, so a leader's claim
//! makes all writes of its predecessors fail. An object is deleted only after a successful write, and only
//! if that manifest does not list it and no later leader has uploaded it. No later manifest can list it then.

use std::sync::Arc;

use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicIdPartition};

use crate::bucket::{manifest_key, partition_folder, segment_key};
use crate::segment::abort_markers;
use crate::store::Version;
use crate::{Bucket, Manifest, RemoteError, RemoteSegment, Stored, Sweep};

/// A leader's claim on a manifest. After a failed write, the leader must drop it and claim again.
#[derive(Debug)]
pub struct ManifestWriter {
    bucket: Bucket,
    id: TopicIdPartition,
    manifest: Arc<Manifest>,
    version: Version,
    /// The segments that a write has dropped from the manifest, and that are not deleted yet.
    dropped: Vec<RemoteSegment>,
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
        manifest: Manifest,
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
        }
        Self::replace(bucket, (id, leader_epoch), stored, manifest).await
    }

    /// Takes the manifest over from any cluster, which can then no longer change it. Aborts the
    /// transactions that are open at its end, in an epoch after all earlier ones.
    ///
    /// # Errors
    /// Fails if the store does, or the manifest has changed. The call can be repeated.
    pub async fn adopt(
        bucket: &Bucket,
        id: TopicIdPartition,
        stored: &Stored<Manifest>,
        now: Timestamp,
    ) -> Result<Self, RemoteError> {
        let epoch = LeaderEpoch(stored.value.leader_epoch.0.saturating_add(1));
        let manifest = stored.value.clone();
        let mut writer = Self::replace(bucket, (id, epoch), Some(stored), manifest).await?;
        writer.abort_open_transactions(now).await?;
        Ok(writer)
    }

    /// Appends an abort marker for each transaction that is open at the end of the manifest, because the
    /// log will continue there without its later records.
    ///
    /// # Errors
    /// Fails like [`Self::commit`].
    pub async fn abort_open_transactions(&mut self, now: Timestamp) -> Result<(), RemoteError> {
        if self.manifest.open_transactions.is_empty() {
            return Ok(());
        }
        let (mut upload, aborted) = abort_markers(&self.manifest, self.manifest.leader_epoch, now);
        self.bucket.upload(self.id, &mut upload).await?;
        let mut next = Manifest::clone(&self.manifest);
        next.append(&upload);
        next.aborted.extend(aborted);
        self.commit(next).await
    }

    async fn replace(
        bucket: &Bucket,
        (id, leader_epoch): (TopicIdPartition, LeaderEpoch),
        stored: Option<&Stored<Manifest>>,
        mut manifest: Manifest,
    ) -> Result<Self, RemoteError> {
        manifest.cluster = bucket.cluster().clone();
        manifest.leader_epoch = leader_epoch;
        manifest.revision = stored.map_or(0, |it| it.value.revision + 1);
        let replaces = stored.map(|it| it.version.clone());
        let version = bucket.save(&manifest_key(id), &manifest, replaces).await?;
        Ok(Self {
            bucket: bucket.clone(),
            id,
            manifest: Arc::new(manifest),
            version,
            dropped: Vec::new(),
        })
    }

    /// Returns the manifest as it was last written.
    pub const fn manifest(&self) -> &Arc<Manifest> {
        &self.manifest
    }

    /// Replaces the manifest.
    ///
    /// # Errors
    /// Fails if another leader has claimed it, or the store fails. The write may have taken effect.
    pub async fn commit(&mut self, mut next: Manifest) -> Result<(), RemoteError> {
        next.leader_epoch = self.manifest.leader_epoch;
        next.revision = self.manifest.revision + 1;
        let (key, replaces) = (manifest_key(self.id), Some(self.version.clone()));
        self.version = self.bucket.save(&key, &next, replaces).await?;
        let is_dropped = |old: &&RemoteSegment| {
            let new = next.segments_from(old.base).first();
            new.is_none_or(|new| (new.base, new.nonce) != (old.base, old.nonce))
        };
        self.dropped
            .extend(self.manifest.segments.iter().filter(is_dropped));
        self.manifest = Arc::new(next);
        Ok(())
    }

    /// Deletes the objects that [`Self::commit`] has dropped.
    ///
    /// # Errors
    /// Fails if the store does. A sweep then finds what remains.
    pub async fn delete_dropped(&mut self) -> Result<(), RemoteError> {
        let dropped = std::mem::take(&mut self.dropped);
        let keys = dropped.iter().map(|it| segment_key(self.id, it)).collect();
        self.bucket.delete(keys).await
    }

    /// Deletes the segments that failed uploads and earlier leaders have left, except for `pending`,
    /// which this leader will still list. Its log begins at `local_start`.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn sweep(
        &self,
        pending: &[RemoteSegment],
        local_start: Offset,
    ) -> Result<Sweep, RemoteError> {
        let keys = self.bucket.list(&partition_folder(self.id)).await?;
        let sweep = Sweep::decide(&self.manifest, pending, keys, local_start);
        if let Sweep::Orphans(orphans) = &sweep {
            self.bucket.delete(orphans.clone()).await?;
        }
        Ok(sweep)
    }
}
