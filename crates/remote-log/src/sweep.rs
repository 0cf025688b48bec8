//! [`Sweep`]: decides which of a partition's objects the bucket keeps. Performs no I/O.
//!
//! An object stays while the manifest or a retained snapshot names it. A manifest may be an old version that
//! an operator or the store has put back. Its omission of an object is therefore evidence only while its own
//! objects and the local log together have every record.

use std::collections::BTreeSet;
use std::ops::Range;

use trimaran_types::Offset;

use crate::{DatedId, Horizon, Manifest, ManifestKind, RemoteError, RemoteSegment};

/// The result of comparing a manifest with the objects that exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sweep {
    /// The manifest and the local log have every record.
    Intact {
        /// Whether any checkpoint may still have records of the partition.
        has_snapshots: bool,
    },
    /// The listed objects lack some records. Any other object may have them, so none may be deleted.
    Incomplete(RemoteError),
    /// Only objects that the manifest omits can have these offsets, so the manifest is an old version.
    StaleManifest(Range<Offset>),
}

/// What a leader has read about its partition's folder. Objects are given by name.
#[derive(Debug)]
pub(crate) struct Folder<'a> {
    pub manifest: &'a Manifest,
    /// The objects that the manifest and its pages list.
    pub listed: BTreeSet<String>,
    pub existing: BTreeSet<String>,
    pub local_start: Offset,
}

impl Folder<'_> {
    /// Returns the offsets that prove the manifest to be an old version.
    pub(crate) fn omitted_offsets(&self) -> Option<Range<Offset>> {
        let manifest = self.manifest;
        // An upload replaces a small last segment with a longer one of the same base.
        let successors = manifest
            .segments
            .last()
            .map_or(manifest.end, |last| last.base)..self.local_start;
        let unlisted = self.existing.difference(&self.listed);
        let mut unlisted = unlisted.filter_map(|name| RemoteSegment::parse_name(name));
        let is_stale = manifest.kind == ManifestKind::Tiered
            && manifest.end < self.local_start
            && unlisted.any(|(base, ..)| successors.contains(&base));
        is_stale.then_some(manifest.end..self.local_start)
    }

    /// Returns the snapshots that a checkpoint may need.
    pub(crate) fn retained_snapshots(&self, horizon: Option<Horizon>) -> Vec<DatedId> {
        let snapshots = self
            .existing
            .iter()
            .filter_map(|name| DatedId::of_snapshot(name));
        snapshots
            .filter(|snapshot| Horizon::retains(horizon, *snapshot))
            .collect()
    }

    /// Returns the objects to delete. `needed` are those of the retained snapshots and of unfinished uploads,
    /// or `None` if damage hides some of them.
    pub(crate) fn garbage(
        &self,
        horizon: Option<Horizon>,
        needed: Option<&BTreeSet<String>>,
    ) -> Vec<String> {
        assert!(
            self.listed.is_subset(&self.existing),
            "another object may have the missing records"
        );
        assert!(self.omitted_offsets().is_none(), "the manifest is stale");
        let is_garbage = |name: &&String| {
            if let Some(snapshot) = DatedId::of_snapshot(name) {
                return !Horizon::retains(horizon, snapshot);
            }
            // A later leader may still list its own uploads.
            let is_settled = RemoteSegment::parse_name(name)
                .is_some_and(|(_, uploader, _)| uploader <= self.manifest.leader_epoch);
            is_settled && needed.is_some_and(|needed| !needed.contains(*name))
        };
        self.existing
            .difference(&self.listed)
            .filter(is_garbage)
            .cloned()
            .collect()
    }
}
