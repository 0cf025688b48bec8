//! A page is an immutable object that lists consecutive segments, or other pages. Performs no I/O.
//!
//! A manifest replaces a run of entries of one level with a page of the next, so its size grows with the
//! logarithm of its segments. It lists its first and last segments itself, for retention and for uploads.

use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use trimaran_types::{LeaderEpoch, Offset};

use crate::RemoteSegment;
use crate::document::{checksum, to_json};

/// The number of entries in a page.
pub(crate) const PAGE_ENTRIES: usize = 32;

/// What distinguishes the entry of a page from that of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageSummary {
    /// A page of level 1 lists segments.
    pub level: u8,
    /// The number of segments below it.
    pub segments: usize,
}

fn level(entry: &RemoteSegment) -> u8 {
    entry.page.map_or(0, |page| page.level)
}

fn is_run(left: &RemoteSegment, right: &RemoteSegment) -> bool {
    level(left) == level(right) && left.end == right.base
}

/// Returns the positions of the entries that should become a page.
pub(crate) fn foldable(entries: &[RemoteSegment]) -> Option<Range<usize>> {
    let mut position = 1;
    for run in entries.get(position..)?.chunk_by(is_run) {
        if run.len() > PAGE_ENTRIES {
            return Some(position..position + PAGE_ENTRIES);
        }
        position += run.len();
    }
    None
}

/// Returns the entry and the content of a page with `entries`.
pub(crate) fn fold(entries: &[RemoteSegment], leader_epoch: LeaderEpoch) -> (RemoteSegment, Bytes) {
    assert_eq!(
        entries.chunk_by(is_run).count(),
        1,
        "a page would hide a gap"
    );
    let content = to_json(&entries);
    let mut page = RemoteSegment {
        leader_epoch,
        nonce: rand::random(),
        index_bytes: content.len() as u64,
        index_crc: checksum(&content),
        page: Some(PageSummary {
            level: level(&entries[0]) + 1,
            segments: entries.iter().map(RemoteSegment::count).sum(),
        }),
        ..entries[0]
    };
    for entry in &entries[1..] {
        page.end = entry.end;
        page.bytes += entry.bytes;
        page.max_timestamp = page.max_timestamp.max(entry.max_timestamp);
        page.uploaded_at = page.uploaded_at.max(entry.uploaded_at);
    }
    (page, content.into())
}

/// Verifies the content of `page`, and returns all its entries.
pub(crate) fn decode(page: &RemoteSegment, content: &[u8]) -> Result<Vec<RemoteSegment>, String> {
    if checksum(content) != page.index_crc {
        return Err("its checksum does not match".to_owned());
    }
    serde_json::from_slice(content).map_err(|error| error.to_string())
}

/// Returns the entries that overlap `offsets`. A truncation may have lowered a page's end, which then
/// applies to its last entry.
pub(crate) fn clip(entries: &[RemoteSegment], offsets: Range<Offset>) -> Vec<RemoteSegment> {
    let overlapping = entries
        .iter()
        .filter(|entry| entry.end > offsets.start && entry.base < offsets.end);
    overlapping
        .map(|entry| RemoteSegment {
            end: entry.end.min(offsets.end),
            ..*entry
        })
        .collect()
}
