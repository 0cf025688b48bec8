//! [`Sweep`]: decides which of a partition's objects the bucket keeps. Performs no I/O.
//!
//! A manifest may be an old version that an operator or the store has put back. Its omission of an object
//! is therefore evidence only while its own objects and the local log together have every record.

use std::collections::BTreeSet;
use std::ops::Range;

use trimaran_types::Offset;

use crate::{Manifest, ManifestKind, RemoteSegment};

/// The result of comparing a manifest with the objects that exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sweep {
    /// No record needs the objects with these keys.
    Orphans(Vec<String>),
    /// The listed objects lack some records. Any other object may have them, so none may be deleted.
    Incomplete,
    /// Only objects that the manifest omits can have these offsets, so the manifest is an old version.
    StaleManifest(Range<Offset>),
}

impl Sweep {
    /// Judges the objects with `keys`. The leader will still list the `pending` segments, and its log
    /// begins at `local_start`.
    pub(crate) fn decide(
        manifest: &Manifest,
        pending: &[RemoteSegment],
        keys: Vec<String>,
        local_start: Offset,
    ) -> Self {
        let mut missing: BTreeSet<String> =
            manifest.segments.iter().map(RemoteSegment::name).collect();
        let pending: BTreeSet<String> = pending.iter().map(RemoteSegment::name).collect();
        let mut unlisted = Vec::new();
        for key in keys {
            let name = key.rsplit('/').next().unwrap_or_default();
            if let Some((base, uploader)) = RemoteSegment::parse_name(name)
                && !missing.remove(name)
                && !pending.contains(name)
            {
                unlisted.push((key, base, uploader));
            }
        }
        let is_tiered = manifest.kind == ManifestKind::Tiered;
        // An upload replaces a small last segment with a longer one of the same base.
        let successors = manifest
            .segments
            .last()
            .map_or(manifest.end, |last| last.base)..local_start;
        if is_tiered
            && manifest.end < local_start
            && unlisted
                .iter()
                .any(|(_, base, _)| successors.contains(base))
        {
            return Self::StaleManifest(manifest.end..local_start);
        }
        if !missing.is_empty() || (is_tiered && manifest.gap(local_start).is_some()) {
            return Self::Incomplete;
        }
        // A later leader may still list its own uploads.
        unlisted.retain(|(_, _, uploader)| *uploader <= manifest.leader_epoch);
        Self::Orphans(unlisted.into_iter().map(|(key, ..)| key).collect())
    }
}
