//! [`Transfer`]: a restore's pass over one partition's objects, in the order of their offsets.
//!
//! It can stop after any object, and continues without reading the earlier ones or their pages again.

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use trimaran_recovery::lost_markers::{OpenTransaction, Transactions};
use trimaran_types::replica::AbortedRange;
use trimaran_types::{Offset, TopicIdPartition};

use crate::segment::{SegmentIndex, batches, filler, transaction_of};
use crate::{Bucket, Manifest, ManifestKind, RemoteError, RemoteSegment};

/// The partition from which a restore reads, and the one that gets its records.
#[derive(Debug, Clone, Copy)]
pub struct Route<'a> {
    /// The backup's prefix.
    pub source: &'a Bucket,
    /// The partition there.
    pub from: TopicIdPartition,
    /// This cluster's prefix.
    pub target: &'a Bucket,
    /// The partition here.
    pub to: TopicIdPartition,
}

/// A segment or a page, and what is known of it.
#[derive(Debug)]
pub struct Entry {
    /// The object.
    pub object: RemoteSegment,
    /// Why the object cannot be restored.
    pub damage: Option<RemoteError>,
    /// The transactional batches and the aborted transactions of a segment that was read.
    content: (Vec<(OpenTransaction, bool)>, Vec<AbortedRange>),
}

impl Entry {
    /// Describes an object that was not read.
    pub fn new(object: RemoteSegment, damage: Option<RemoteError>) -> Self {
        Self {
            object,
            damage,
            content: Default::default(),
        }
    }
}

impl<'a> Route<'a> {
    /// Returns whether the restored partition uses the backup's own objects.
    pub fn is_in_place(&self) -> bool {
        self.from == self.to && !self.source.is_read_only()
    }

    /// Lists the objects that `transfer` has not passed. A page is read when its turn comes, and precedes its entries.
    pub fn remaining(self, transfer: &Transfer) -> BoxStream<'a, Result<Entry, RemoteError>> {
        let next = transfer.next;
        let entries = transfer.manifest.segments_from(next).iter().rev();
        let stack: Vec<RemoteSegment> = entries.copied().collect();
        let walk = stream::try_unfold(stack, move |mut stack| async move {
            let Some(object) = stack.pop() else {
                return Ok(None);
            };
            let mut damage = None;
            if object.page.is_some() {
                match self.source.read_page(self.from, object, next).await {
                    Ok(entries) => stack.extend(entries.into_iter().rev()),
                    Err(error) if error.is_damage() => damage = Some(error),
                    Err(error) => return Err(error),
                }
            }
            Ok(Some((Entry::new(object, damage), stack)))
        });
        walk.boxed()
    }

    /// Reads and verifies an object. Unless it stays in place, this also copies it and verifies the copy.
    ///
    /// # Errors
    /// Fails if a store does. Damage of the original is part of the result.
    pub async fn fetch(self, mut entry: Entry) -> Result<Entry, RemoteError> {
        let object = entry.object;
        if entry.damage.is_some() {
            return Ok(entry);
        }
        let bytes = match self.source.download(self.from, &object).await {
            Err(error) if error.is_damage() => return Ok(Entry::new(object, Some(error))),
            result => result?,
        };
        if object.page.is_none() {
            // The download has verified the sizes and the index.
            let mut records = bytes.clone();
            let index = records.split_off(usize::try_from(object.bytes).unwrap_or(0));
            let index = SegmentIndex::decode(&object, &index).unwrap_or_default();
            let transactions = batches(&records).filter_map(|(header, _)| transaction_of(&header));
            entry.content = (transactions.collect(), index.aborted);
        }
        if !self.is_in_place() {
            let copy = self.target.put_verified(self.to, &object, vec![bytes]);
            copy.await?;
        }
        Ok(entry)
    }
}

/// How far a restore has come with a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    manifest: Manifest,
    /// The first offset whose object has not been passed.
    next: Offset,
    transactions: Transactions,
    /// The segments that take the places of lost objects.
    fillers: Vec<RemoteSegment>,
}

impl Transfer {
    /// Begins before the first object of `manifest`.
    pub fn new(manifest: Manifest) -> Self {
        Self {
            next: manifest.start,
            transactions: Transactions::new(manifest.aborted.clone()),
            manifest,
            fillers: Vec::new(),
        }
    }

    /// Returns the manifest that is being restored.
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Describes the offsets before `entry` that no object has, as if one with them were lost.
    pub fn gap_before(&self, route: Route<'_>, entry: &Entry) -> Option<Entry> {
        let (start, end) = (self.next, entry.object.base);
        (start < end).then(|| {
            let object = route.source.manifest_url(route.from);
            let gap = RemoteSegment {
                base: start,
                end,
                ..entry.object
            };
            Entry::new(gap, Some(RemoteError::Gap { object, start, end }))
        })
    }

    /// Passes the next entry, and replaces it if it is damaged.
    ///
    /// # Errors
    /// Fails if the store does. Nothing has changed then.
    ///
    /// # Panics
    /// Panics if the entry skips an offset.
    pub async fn pass(&mut self, route: Route<'_>, entry: &Entry) -> Result<(), RemoteError> {
        let object = entry.object;
        assert!(object.base <= self.next, "{object:?} follows a gap");
        if entry.damage.is_some() {
            let mut transactions = self.transactions.clone();
            let mut upload = filler(&self.manifest, &object, &mut transactions);
            route.target.upload(route.to, &mut upload).await?;
            self.transactions = transactions;
            self.fillers.retain(|filler| filler.base < object.base);
            self.fillers.push(upload.segment);
        } else if object.page.is_some() {
            return Ok(());
        } else {
            let (batches, aborted) = &entry.content;
            self.transactions.pass(batches, aborted, object.end);
        }
        self.next = object.end;
        Ok(())
    }

    /// Returns the manifest of the restored partition, after the last entry has been passed.
    ///
    /// # Errors
    /// Fails if the store does.
    pub async fn finish(&self, route: Route<'_>) -> Result<Manifest, RemoteError> {
        let mut manifest = self.manifest.clone();
        if self.fillers.is_empty() {
            return Ok(manifest);
        }
        let entries = std::mem::take(&mut manifest.segments);
        let inventory = route.source.expand(route.from, entries, manifest.start);
        let mut segments = inventory.await?.leaves;
        let is_lost = |leaf: &RemoteSegment| {
            let later = self.fillers.partition_point(|it| it.end <= leaf.base);
            self.fillers.get(later).is_some_and(|it| it.base < leaf.end)
        };
        segments.retain(|leaf| !is_lost(leaf));
        segments.extend(&self.fillers);
        segments.sort_by_key(|segment| segment.base);
        manifest.segments = segments;
        if manifest.kind == ManifestKind::Copy {
            // A transaction for whose marker no offset was free must not stay open for ever.
            for transaction in self.transactions.open() {
                transaction.apply_to(&mut manifest.open_transactions, false);
            }
        }
        Ok(manifest)
    }
}
