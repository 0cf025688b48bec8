//! [`Manifest`]: the list of a partition's segments, and the rules by which it changes. Performs no I/O.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use trimaran_recovery::lost_markers::OpenTransaction;
use trimaran_recovery::upload::Uploaded;
use trimaran_types::replica::AbortedRange;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use crate::segment::SegmentUpload;
use crate::{ClusterIdentity, DatedId, PageSummary};

pub(crate) const SEGMENT_SUFFIX: &str = ".segment";
const PAGE_SUFFIX: &str = ".page";

/// What a partition's objects are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ManifestKind {
    /// They are the older part of the log, and brokers delete their own copies.
    Tiered,
    /// They are a backup of a log that stays on the brokers.
    Copy,
}

/// One object with consecutive batches, or a page of such objects. A page's sizes and times summarise its
/// segments, and its whole content is its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteSegment {
    /// The first offset that the segment covers.
    pub base: Offset,
    /// The first offset after the segment. The object has more if an unclean election cut it.
    pub end: Offset,
    /// The epoch of the leader that uploaded it.
    pub leader_epoch: LeaderEpoch,
    /// Makes the name unique, so that a delayed request for an earlier attempt cannot affect the object.
    pub nonce: u32,
    /// The size of the batches.
    pub bytes: u64,
    /// The size of the index, which follows the batches.
    pub index_bytes: u64,
    /// The checksum of the index.
    pub index_crc: u32,
    /// The largest timestamp of a record.
    pub max_timestamp: Timestamp,
    /// When it was uploaded.
    pub uploaded_at: Timestamp,
    /// Set if the object is a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<PageSummary>,
}

impl RemoteSegment {
    /// Returns the last part of the object's key.
    pub fn name(&self) -> String {
        let (base, epoch, nonce) = (self.base.0, self.leader_epoch.0, self.nonce);
        let suffix = self.page.map_or(SEGMENT_SUFFIX, |_| PAGE_SUFFIX);
        format!("{base:020}-{epoch}-{nonce:08x}{suffix}")
    }

    /// Returns the number of segments that the entry stands for.
    pub fn count(&self) -> usize {
        self.page.map_or(1, |page| page.segments)
    }

    /// Returns the base offset, the uploader's epoch and the nonce if `name` is that of a segment or a page.
    pub(crate) fn parse_name(name: &str) -> Option<(Offset, LeaderEpoch, u32)> {
        let mut fields = name
            .strip_suffix(SEGMENT_SUFFIX)
            .or_else(|| name.strip_suffix(PAGE_SUFFIX))?
            .split('-');
        let base = Offset(fields.next()?.parse().ok()?);
        let epoch = LeaderEpoch(fields.next()?.parse().ok()?);
        Some((base, epoch, u32::from_str_radix(fields.next()?, 16).ok()?))
    }

    pub(crate) const fn index_range(&self) -> Range<u64> {
        let start = if self.page.is_some() { 0 } else { self.bytes };
        start..start.saturating_add(self.index_bytes)
    }

    /// As in a local log, a missing or future timestamp does not keep a segment for ever.
    pub fn is_older_than(&self, age_ms: u64, now: Timestamp) -> bool {
        let is_plausible = (0..=now.0).contains(&self.max_timestamp.0);
        let newest = match is_plausible {
            true => self.max_timestamp,
            false => self.uploaded_at,
        };
        u64::try_from(now.0.saturating_sub(newest.0)).is_ok_and(|age| age > age_ms)
    }
}

/// The first offset of a leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochStart {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// The offset.
    pub start: Offset,
}

/// The limits on a whole log, wherever its records are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retention {
    /// `retention.ms`.
    pub age_ms: Option<u64>,
    /// `retention.bytes`.
    pub bytes: Option<u64>,
}

/// What a leader knows about its local log.
#[derive(Debug, Clone)]
pub struct LocalLog {
    /// The offsets that it has.
    pub offsets: Range<Offset>,
    /// The epochs of its records, oldest first.
    pub epochs: Vec<EpochStart>,
}

/// How a manifest came to its cluster. Every later version keeps it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The restore that wrote it.
    pub restore: Option<DatedId>,
    /// The snapshot of the previous cluster's manifest, with which that cluster can take the partition back.
    pub replaced: Option<DatedId>,
}

/// The part of a partition that is in the bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The cluster that may change it.
    pub cluster: ClusterIdentity,
    /// The epoch of the latest leader that claimed it.
    pub leader_epoch: LeaderEpoch,
    /// Counts the writes, so that no two have the same content and hence the same entity tag.
    pub revision: u64,
    /// What the segments are for.
    pub kind: ManifestKind,
    /// The log start offset.
    pub start: Offset,
    /// The first offset that is not uploaded.
    pub end: Offset,
    /// The latest time at which every record below the last stable offset was uploaded.
    pub complete_at: Option<Timestamp>,
    /// The segments and pages, oldest first.
    pub segments: Vec<RemoteSegment>,
    /// The leader epochs of the records, oldest first.
    pub epochs: Vec<EpochStart>,
    /// The transactions that are open at `end`.
    pub open_transactions: Vec<OpenTransaction>,
    /// The transactions that a restore aborted, which the indexes of their segments do not list.
    pub aborted: Vec<AbortedRange>,
    /// For a copy, the local log's purged end offset at the last upload.
    pub purged_end: Offset,
    /// For a copy, that offset at the first upload of its generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_purged_end: Option<Offset>,
    /// For a snapshot, the offset from which its segments were uploaded before their transactions had ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unstable_from: Option<Offset>,
    /// How it came to its cluster.
    #[serde(default)]
    pub lineage: Lineage,
}

impl Manifest {
    /// Creates a manifest without records, at the offset `start`. A writer fills in the epoch and revision.
    pub const fn empty(cluster: ClusterIdentity, kind: ManifestKind, start: Offset) -> Self {
        Self {
            cluster,
            leader_epoch: LeaderEpoch(0),
            revision: 0,
            kind,
            start,
            end: start,
            complete_at: None,
            segments: Vec::new(),
            epochs: Vec::new(),
            open_transactions: Vec::new(),
            aborted: Vec::new(),
            purged_end: Offset::ZERO,
            first_purged_end: None,
            unstable_from: None,
            lineage: Lineage {
                restore: None,
                replaced: None,
            },
        }
    }

    /// Returns the size of all batches.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Returns whether this snapshot has later records than `manifest`, and no truncation has removed them since.
    pub fn continues(&self, manifest: &Self) -> bool {
        let last = Offset(manifest.end.0 - 1);
        let is_current = self.revision >= manifest.revision
            || self.unstable_from.is_some_and(|from| from <= manifest.end);
        self.kind == manifest.kind
            && self.end > manifest.end
            && is_current
            && manifest
                .epoch_at(last)
                .is_none_or(|epoch| self.epoch_at(last) == Some(epoch))
    }

    /// Returns the leader epoch of the record at `offset`.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let entry = self.epochs.iter().rfind(|entry| entry.start <= offset);
        entry.map(|entry| entry.epoch)
    }

    /// Returns the segments and pages that end after `offset`.
    pub fn segments_from(&self, offset: Offset) -> &[RemoteSegment] {
        &self.segments[self.segments.partition_point(|it| it.end <= offset)..]
    }

    /// Returns the first range below `local_start` that neither the bucket nor the local log has.
    pub(crate) fn gap(&self, local_start: Offset) -> Option<Range<Offset>> {
        let bases = self.segments.iter().skip(1).map(|it| it.base);
        let between = self.segments.iter().zip(bases.chain([local_start]));
        let leading = self.segments.first().map(|first| self.start..first.base);
        let mut gaps = leading
            .into_iter()
            .chain(between.map(|(segment, next)| segment.end..next));
        gaps.find(|gap| gap.start < gap.end)
    }

    /// Returns what decides the next upload.
    pub fn uploaded(&self) -> Uploaded {
        let last = self.segments.last().filter(|last| last.page.is_none());
        Uploaded {
            end: self.end,
            last_segment: last.map(|last| (last.base, last.bytes)),
            purged_end: self.purged_end,
        }
    }

    /// Adds an uploaded segment, in place of those that it covers.
    pub fn append(&mut self, upload: &SegmentUpload) {
        let segment = upload.segment;
        let is_first = self.segments.is_empty();
        self.segments.retain(|it| it.base < segment.base);
        if is_first {
            self.start = self.start.max(segment.base);
        }
        for entry in &upload.epochs {
            if self.epochs.last().is_none_or(|it| it.epoch < entry.epoch) {
                self.epochs.push(*entry);
            }
        }
        let unseen = upload.transactions.iter();
        for (batch, is_marker) in unseen.filter(|(batch, _)| batch.first >= self.end) {
            batch.apply_to(&mut self.open_transactions, *is_marker);
        }
        self.end = segment.end;
        self.segments.push(segment);
    }

    /// Raises the log start offset, and drops the segments below it.
    pub fn advance_start(&mut self, start: Offset) {
        self.start = self.start.max(start);
        self.end = self.end.max(start);
        self.segments.retain(|it| it.end > start);
        self.aborted.retain(|it| it.last >= start);
        let covered = self.epochs.partition_point(|it| it.start <= start);
        self.epochs.drain(..covered.saturating_sub(1));
        if self.segments.is_empty() {
            self.epochs.clear();
            self.open_transactions.clear();
        }
    }

    /// Returns the log start offset that retention allows. `local_bytes` are not uploaded yet.
    pub fn retained_start(&self, limits: Retention, local_bytes: u64, now: Timestamp) -> Offset {
        let total = self.bytes() + local_bytes;
        let mut excess = limits.bytes.map_or(0, |max| total.saturating_sub(max));
        let mut start = self.start;
        for segment in &self.segments {
            let is_old = (limits.age_ms).is_some_and(|age| segment.is_older_than(age, now));
            // The next write replaces a first page with its entries.
            if segment.page.is_some() || (!is_old && excess < segment.bytes) {
                break;
            }
            excess = excess.saturating_sub(segment.bytes);
            start = segment.end;
        }
        start
    }

    /// Returns the offset up to which the bucket has the same records as a leader with the log `local`.
    /// Only after an unclean election can that be below `end`.
    pub fn agreed_end(&self, local: &LocalLog) -> Offset {
        let epoch_at = |epochs: &[EpochStart], offset: Offset| {
            let entry = epochs.iter().rfind(|it| it.start <= offset);
            entry.map(|it| it.epoch)
        };
        let end = self.end.min(local.offsets.end);
        let common = self.start.max(local.offsets.start)..end;
        let changes = self.epochs.iter().chain(&local.epochs).map(|it| it.start);
        let differs = |offset: &Offset| {
            let remote = epoch_at(&self.epochs, *offset);
            let both = remote.zip(epoch_at(&local.epochs, *offset));
            common.contains(offset) && both.is_some_and(|(remote, local)| remote != local)
        };
        let first_difference = changes.chain([common.start]).filter(differs).min();
        first_difference.unwrap_or(end)
    }

    /// Returns whether `local` has records at uploaded offsets that are newer than all uploaded ones. Unlike an
    /// older tail, they may have been acknowledged.
    pub fn is_overwritten_by(&self, local: &LocalLog) -> bool {
        let end = self.end.min(local.offsets.end);
        self.epochs.last().is_some_and(|last| {
            local
                .epochs
                .iter()
                .any(|entry| entry.epoch > last.epoch && entry.start < end)
        })
    }

    /// Returns whether the unclean election in `unclean_epoch` can explain why the leader in `leader_epoch` lacks
    /// uploaded records.
    pub fn is_affected_by(&self, unclean_epoch: LeaderEpoch, leader_epoch: LeaderEpoch) -> bool {
        let has_later_records = self
            .epochs
            .last()
            .is_some_and(|last| last.epoch >= unclean_epoch);
        // A leader cuts a tiered manifest when it claims it, but replaces a copy only later.
        let was_cut = self.kind == ManifestKind::Tiered && self.leader_epoch >= unclean_epoch;
        unclean_epoch == leader_epoch || !(has_later_records || was_cut)
    }

    /// Drops the records from `end` on.
    pub fn truncate(&mut self, end: Offset) {
        self.start = self.start.min(end);
        self.end = self.end.min(end);
        let is_empty = self.start == self.end;
        self.segments.retain(|it| it.base < end && !is_empty);
        if let Some(last) = self.segments.last_mut() {
            last.end = last.end.min(end);
        }
        self.epochs.retain(|it| it.start < end);
        self.open_transactions.retain(|it| it.first < end);
    }
}
