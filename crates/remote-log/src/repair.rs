//! [`Repair`]: rebuilds a tiered partition's manifest from its newest snapshot and the objects that exist.

use std::collections::BTreeSet;

use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicIdPartition};

use crate::bucket::{ManifestSlot, partition_folder};
use crate::manifest::SEGMENT_SUFFIX;
use crate::segment::{Origin, SegmentUpload, recover};
use crate::{Bucket, Manifest, ManifestKind, RemoteError, RemoteSegment};

/// A leader's repair of one partition. It changes nothing until [`Self::finish`].
#[derive(Debug)]
pub struct Repair {
    bucket: Bucket,
    id: TopicIdPartition,
    leader_epoch: LeaderEpoch,
    now: Timestamp,
    slot: ManifestSlot,
    existing: BTreeSet<String>,
    /// The manifest so far.
    pub manifest: Manifest,
}

impl Repair {
    /// Starts from the current manifest, or from a snapshot if that is lost, foreign or older.
    ///
    /// # Errors
    /// Fails if the store does, or the partition belongs to another cluster or a later leader.
    pub async fn begin(
        bucket: &Bucket,
        id: TopicIdPartition,
        leader_epoch: LeaderEpoch,
        kind: ManifestKind,
        now: Timestamp,
    ) -> Result<Self, RemoteError> {
        let slot = bucket.manifest_slot(id).await?;
        bucket.check_owner().await?;
        let existing = bucket.object_names(id).await?;
        let mut candidates = Vec::from_iter(bucket.newest_snapshot(id, bucket.cluster()).await?);
        candidates.extend(
            slot.manifest
                .clone()
                .filter(|current| current.cluster == *bucket.cluster()),
        );
        if let Some(later) = candidates
            .iter()
            .find(|manifest| manifest.leader_epoch > leader_epoch)
        {
            return Err(RemoteError::Fenced {
                object: bucket.manifest_url(id),
                epoch: later.leader_epoch,
            });
        }
        candidates.retain(|manifest| manifest.kind == kind);
        let newest = candidates
            .into_iter()
            .max_by_key(|manifest| manifest.revision);
        let mut manifest =
            newest.unwrap_or_else(|| Manifest::empty(bucket.cluster().clone(), kind, Offset::ZERO));
        if let Some(unstable) = manifest.unstable_from {
            manifest.truncate(unstable);
        }
        Ok(Self {
            bucket: bucket.clone(),
            id,
            leader_epoch,
            now,
            slot,
            existing,
            manifest,
        })
    }

    /// Lists the objects that continue the manifest up to `local_start`. Those before `restored_end` may be another
    /// cluster's. An object that cannot be used leaves a gap.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn extend(
        &mut self,
        local_start: Offset,
        restored_end: Offset,
    ) -> Result<(), RemoteError> {
        let last = self
            .manifest
            .segments
            .last()
            .filter(|last| last.page.is_none());
        let first = last.map_or(self.manifest.end, |last| last.base);
        let names = self
            .existing
            .iter()
            .filter_map(|name| RemoteSegment::parse_name(name));
        let bases: BTreeSet<Offset> = names.map(|(base, ..)| base).collect();
        let start = match bases.range(first..).next() {
            Some(lowest) if self.manifest.segments.is_empty() => *lowest,
            _ => self.manifest.start,
        };
        for base in bases {
            if self.manifest.end >= local_start || base >= local_start {
                break;
            }
            if (base == first || base >= self.manifest.end)
                && let Some(upload) = self.find_segment(base, None, restored_end).await?
                && upload.segment.end > self.manifest.end
            {
                self.manifest.append(&upload);
                self.manifest.start = start;
                self.manifest.leader_epoch =
                    self.manifest.leader_epoch.max(upload.segment.leader_epoch);
            }
        }
        Ok(())
    }

    /// Returns the missing objects, and those at the `suspect` offsets that are corrupt.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn find_damage(
        &mut self,
        suspect: &[Offset],
    ) -> Result<Vec<(RemoteSegment, RemoteError)>, RemoteError> {
        let mut inventory = self
            .bucket
            .examine(self.id, &self.manifest, &self.existing)
            .await?;
        for leaf in inventory.leaves.clone() {
            if suspect.contains(&leaf.base) && !inventory.is_damaged(&leaf) {
                inventory.record(leaf, self.bucket.verify(self.id, &leaf).await)?;
            }
        }
        if !inventory.damage.is_empty() {
            self.manifest.segments = inventory.leaves;
        }
        Ok(inventory.damage)
    }

    /// Returns other objects with the first records of `damaged`, such as the segments of a lost page.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn find_substitutes(
        &self,
        damaged: &RemoteSegment,
    ) -> Result<Vec<RemoteSegment>, RemoteError> {
        let mut substitutes = Vec::new();
        let mut next = damaged.base;
        while next < damaged.end
            && let Some(upload) = self
                .find_segment(next, Some(damaged), Offset(i64::MAX))
                .await?
        {
            next = upload.segment.end.min(damaged.end);
            substitutes.push(RemoteSegment {
                end: next,
                ..upload.segment
            });
        }
        Ok(substitutes)
    }

    /// Lists `substitutes` in place of `damaged`.
    pub fn replace(&mut self, damaged: &RemoteSegment, substitutes: Vec<RemoteSegment>) {
        let segments = &mut self.manifest.segments;
        if let Some(position) = segments.iter().position(|entry| entry == damaged) {
            segments.splice(position..=position, substitutes);
        }
    }

    /// Writes the manifest, which the leader must then claim and compare with its log as usual.
    ///
    /// # Errors
    /// Fails if the store does, or the manifest has changed.
    pub async fn finish(self) -> Result<Manifest, RemoteError> {
        self.bucket
            .overwrite(self.id, self.slot, self.manifest, self.now)
            .await
    }

    /// Returns the latest intact upload that begins at `base`, and has the same history as the manifest.
    async fn find_segment(
        &self,
        base: Offset,
        within: Option<&RemoteSegment>,
        restored_end: Offset,
    ) -> Result<Option<SegmentUpload>, RemoteError> {
        let epoch_max = within.map_or(self.leader_epoch, |damaged| damaged.leader_epoch);
        let known = self.manifest.start..within.map_or(self.manifest.end, |damaged| damaged.end);
        let mut candidates = Vec::new();
        for name in self
            .existing
            .range(format!("{:020}-", base.0)..format!("{:020}.", base.0))
        {
            if !name.ends_with(SEGMENT_SUFFIX) {
                continue;
            }
            let object = self
                .bucket
                .get(&format!("{}/{name}", partition_folder(self.id)))
                .await?;
            let Some((upload, origin)) =
                object.and_then(|object| recover(name, &object.value, self.now))
            else {
                continue;
            };
            let is_of_this_log = match origin {
                Origin::Log(cluster) => {
                    upload.segment.end <= restored_end || cluster == *self.bucket.cluster()
                }
                Origin::Unknown => true,
                Origin::Derived => false,
            };
            let mut epochs = upload
                .epochs
                .iter()
                .filter(|entry| known.contains(&entry.start));
            if is_of_this_log
                && upload.segment.leader_epoch <= epoch_max
                && upload.segment.end > base
                && epochs.all(|entry| self.manifest.epoch_at(entry.start) == Some(entry.epoch))
            {
                candidates.push(upload);
            }
        }
        Ok(candidates
            .into_iter()
            .max_by_key(|upload| (upload.segment.leader_epoch, upload.segment.end)))
    }
}
