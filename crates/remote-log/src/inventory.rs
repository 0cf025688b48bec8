//! [`Inventory`]: the objects behind the entries of a manifest, and which of them are damaged.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, stream};
use trimaran_types::{Offset, TopicIdPartition};

use crate::bucket::{partition_folder, segment_key};
use crate::{Bucket, ClusterIdentity, DatedId, Manifest, RemoteError, RemoteSegment, page};

/// How many pages or snapshots of a partition are read at once.
pub(crate) const READS_AT_ONCE: usize = 16;

/// The objects that some entries name, directly or through pages.
#[derive(Debug, Default)]
pub struct Inventory {
    /// The pages that could be read.
    pub pages: Vec<RemoteSegment>,
    /// The segments, and the pages that could not be read, in the order of their offsets.
    pub leaves: Vec<RemoteSegment>,
    /// The leaves that are known to be missing or corrupt.
    pub damage: Vec<(RemoteSegment, RemoteError)>,
}

impl Inventory {
    /// Iterates over all objects.
    pub fn objects(&self) -> impl Iterator<Item = &RemoteSegment> {
        self.leaves.iter().chain(&self.pages)
    }

    /// Returns whether `leaf` is known to be damaged.
    pub fn is_damaged(&self, leaf: &RemoteSegment) -> bool {
        self.damage.iter().any(|(damaged, _)| damaged == leaf)
    }

    /// Records the result of reading `leaf`.
    ///
    /// # Errors
    /// Returns an error that is no evidence of damage.
    pub fn record(
        &mut self,
        leaf: RemoteSegment,
        result: Result<(), RemoteError>,
    ) -> Result<(), RemoteError> {
        match result {
            Err(error) if error.is_damage() => self.damage.push((leaf, error)),
            result => return result,
        }
        Ok(())
    }
}

impl Bucket {
    /// Returns the entries of `page` that end after `start`.
    pub(crate) async fn read_page(
        &self,
        id: TopicIdPartition,
        page: RemoteSegment,
        start: Offset,
    ) -> Result<Vec<RemoteSegment>, RemoteError> {
        let key = segment_key(id, &page);
        let content = self.get_range(&key, page.index_range()).await?;
        let entries = page::decode(&page, &content).map_err(|cause| self.corrupt(&key, cause))?;
        Ok(page::clip(&entries, start..page.end))
    }

    /// Reads the pages below `entries`, which may come from several manifests. Omits what ends before `start`.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn expand(
        &self,
        id: TopicIdPartition,
        mut entries: Vec<RemoteSegment>,
        start: Offset,
    ) -> Result<Inventory, RemoteError> {
        let mut inventory = Inventory::default();
        let mut seen = BTreeSet::new();
        while !entries.is_empty() {
            entries.retain(|entry| {
                entry.end > start && seen.insert((entry.base, entry.nonce, entry.end))
            });
            let (pages, segments): (Vec<_>, Vec<_>) = std::mem::take(&mut entries)
                .into_iter()
                .partition(|entry| entry.page.is_some());
            inventory.leaves.extend(segments);
            let reads = stream::iter(pages)
                .map(|page| async move { (page, self.read_page(id, page, start).await) });
            let mut reads = reads.buffered(READS_AT_ONCE).boxed();
            while let Some((page, result)) = reads.next().await {
                match result {
                    Ok(children) => {
                        inventory.pages.push(page);
                        entries.extend(children);
                    }
                    Err(error) => {
                        inventory.leaves.push(page);
                        inventory.record(page, Err(error))?;
                    }
                }
            }
        }
        inventory.leaves.sort_by_key(|leaf| leaf.base);
        Ok(inventory)
    }

    /// Returns the newest intact snapshot that `cluster` has of a partition.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn newest_snapshot(
        &self,
        id: TopicIdPartition,
        cluster: &ClusterIdentity,
    ) -> Result<Option<Manifest>, RemoteError> {
        for name in self.object_names(id).await?.into_iter().rev() {
            let Some(snapshot) = DatedId::of_snapshot(&name) else {
                continue;
            };
            match self.snapshot(id, snapshot).await {
                Ok(manifest) if manifest.cluster == *cluster => return Ok(Some(manifest)),
                Err(error) if !error.is_damage() => return Err(error),
                _ => {}
            }
        }
        Ok(None)
    }

    /// Returns the names of a partition's objects.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn object_names(
        &self,
        id: TopicIdPartition,
    ) -> Result<BTreeSet<String>, RemoteError> {
        self.names(&partition_folder(id)).await
    }

    /// Checks that the manifest's pages are intact, and that its segments are among `existing`.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn examine(
        &self,
        id: TopicIdPartition,
        manifest: &Manifest,
        existing: &BTreeSet<String>,
    ) -> Result<Inventory, RemoteError> {
        let mut inventory = self
            .expand(id, manifest.segments.clone(), manifest.start)
            .await?;
        for leaf in &inventory.leaves {
            if leaf.page.is_none() && !existing.contains(&leaf.name()) {
                let object = self.url(&segment_key(id, leaf));
                inventory
                    .damage
                    .push((*leaf, RemoteError::Missing { object }));
            }
        }
        Ok(inventory)
    }
}
