//! Decides what an upload replaces.
//!
//! A copy of a compacted log keeps old values that the log has lost. It must therefore keep their tombstones too:
//! no upload may omit a tombstone, or replace a segment that has one with a segment that lacks it.

use trimaran_types::Offset;

/// A last segment below this size is uploaded again with the next records, so that a slow partition's
/// manifest stays short.
const SMALL_SEGMENT_BYTES: u64 = 1 << 20;

/// What the bucket has of a partition.
#[derive(Debug, Clone, Copy)]
pub struct Uploaded {
    /// The first offset that is not uploaded.
    pub end: Offset,
    /// The base offset and the size of the last segment, unless the manifest ends with a page.
    pub last_segment: Option<(Offset, u64)>,
    /// The log's purged end at the last upload.
    pub purged_end: Offset,
}

/// The leader's log before an upload reads it.
#[derive(Debug, Clone, Copy)]
pub struct LocalExtent {
    /// The first readable offset.
    pub start: Offset,
    /// The base offset of the local segment that has the first record to upload.
    pub segment_base: Offset,
    /// The offset below which compaction may have removed tombstones or markers.
    pub purged_end: Offset,
}

/// The next upload of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Upload {
    /// Its first offset. Below `first_new`, it replaces the last segment.
    pub base: Offset,
    first_new: Offset,
    /// The purged ends at the last upload, and before this one.
    purged_ends: [Offset; 2],
}

/// What becomes of the segments that were read for a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The manifest lists them.
    Append,
    /// They may lack a tombstone of the segment that they replace, so the next upload keeps that one.
    Discard,
    /// A tombstone may be gone before its upload, so the whole log must be uploaded again.
    NewGeneration,
}

impl Upload {
    /// Plans the upload that continues `uploaded`.
    pub fn plan(uploaded: Uploaded, log: LocalExtent) -> Self {
        let first_new = uploaded.end.max(log.start);
        let intact_from = log.start.max(log.segment_base).max(log.purged_end);
        let replaced = uploaded
            .last_segment
            .filter(|&(base, bytes)| bytes < SMALL_SEGMENT_BYTES && base >= intact_from);
        Self {
            base: replaced.map_or(first_new, |(base, _)| base),
            first_new,
            purged_ends: [uploaded.purged_end, log.purged_end],
        }
    }

    /// Judges the upload of a copy by the log's purged end after the last read.
    pub fn outcome(&self, purged_end: Offset) -> Outcome {
        if self.purged_ends == [purged_end; 2] || purged_end <= self.base {
            Outcome::Append
        } else if purged_end <= self.first_new {
            Outcome::Discard
        } else {
            Outcome::NewGeneration
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Append, Discard, NewGeneration};
    use super::*;

    /// The bucket ends at offset 20. `log` is the start, the segment's base and the purged end.
    fn plan(last_segment: Option<(i64, u64)>, uploaded_purged_end: i64, log: [i64; 3]) -> Upload {
        let [start, segment_base, purged_end] = log.map(Offset);
        let uploaded = Uploaded {
            end: Offset(20),
            last_segment: last_segment.map(|(base, bytes)| (Offset(base), bytes)),
            purged_end: Offset(uploaded_purged_end),
        };
        let log = LocalExtent {
            start,
            segment_base,
            purged_end,
        };
        Upload::plan(uploaded, log)
    }

    #[test]
    fn small_last_segment_is_replaced_only_while_the_log_has_all_of_it() {
        let small = Some((10, 1_048_575));
        for (last_segment, log, expected) in [
            (small, [0, 0, 0], 10),
            (small, [10, 10, 10], 10),
            (small, [11, 0, 0], 20),
            (small, [0, 11, 0], 20),
            (small, [0, 0, 11], 20),
            (small, [25, 25, 0], 25),
            (Some((10, 1_048_576)), [0, 0, 0], 20),
            (None, [0, 0, 0], 20),
        ] {
            let base = plan(last_segment, 0, log).base;
            assert_eq!(base.0, expected, "{last_segment:?} {log:?}");
        }
    }

    #[test]
    fn copy_never_loses_a_tombstone() {
        // The purged ends at the last upload, before this one's reads, and after them.
        for ([uploaded, before, after], expected) in [
            ([0, 0, 0], Append),
            ([0, 0, 10], Append),
            ([0, 0, 11], Discard),
            ([0, 0, 20], Discard),
            ([0, 0, 21], NewGeneration),
            ([0, 20, 20], Append),
            ([0, 21, 21], NewGeneration),
            // A new generation begins with a log from which those tombstones' values are gone too.
            ([30, 30, 30], Append),
            ([30, 30, 31], NewGeneration),
            ([31, 30, 31], NewGeneration),
        ] {
            let upload = plan(Some((10, 100)), uploaded, [0, 0, before]);
            let outcome = upload.outcome(Offset(after));
            assert_eq!(outcome, expected, "{uploaded} {before} {after}");
        }
    }
}
