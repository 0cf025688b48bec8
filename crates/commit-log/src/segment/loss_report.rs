//! [`LossReport`]: what the salvage of a log has lost, and the file `lost-offsets` that records it.

use std::fmt;
use std::ops::Range;
use std::path::Path;

use trimaran_types::Offset;

use crate::disk::{Disk, atomic_file, checksum_line};
use crate::segment::names::LOST_OFFSETS;

const VERSION_LINE: &str = "version: 1\n";
/// The number of ranges that a description lists.
const LISTED_RANGES_MAX: usize = 10;

/// What the salvage of a log has lost. Each list is in offset order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LossReport {
    /// The offsets whose records are lost. They are never used again.
    pub lost: Vec<Range<Offset>>,
    /// The transactions that were aborted because their outcome is lost, from their first to their
    /// last intact record.
    pub aborted: Vec<Range<Offset>>,
}

impl LossReport {
    /// Reads the report in a directory that was set aside. Returns `None` if it has no valid one.
    pub fn read(disk: &dyn Disk, dir: &Path) -> Option<Self> {
        Self::parse(&atomic_file::read_text(disk, &dir.join(LOST_OFFSETS)).ok()??)
    }

    /// Returns whether nothing was lost.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the offsets at which another replica may have records that this log does not serve.
    pub fn unreadable(&self) -> impl Iterator<Item = Range<Offset>> {
        self.lost.iter().chain(&self.aborted).cloned()
    }

    pub(crate) fn format(&self) -> String {
        let lists = [("lost", &self.lost), ("aborted", &self.aborted)];
        let mut text = VERSION_LINE.to_owned();
        for (name, ranges) in lists {
            for range in ranges {
                text.push_str(&format!("{name} {} {}\n", range.start, range.end.plus(-1)));
            }
        }
        checksum_line::append_checksum(text)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = checksum_line::verify_and_strip(text)?;
        let mut report = Self::default();
        for line in text.strip_prefix(VERSION_LINE)?.lines() {
            let mut fields = line.split(' ');
            let ranges = match fields.next()? {
                "lost" => &mut report.lost,
                "aborted" => &mut report.aborted,
                _ => return None,
            };
            let mut offset = || fields.next()?.parse().ok().map(Offset);
            ranges.push(offset()?..offset()?.next());
        }
        Some(report)
    }
}

/// Formats ranges as in `5, 10-19`, with their last offsets. Only the first few are listed.
pub fn describe_offsets(ranges: &[Range<Offset>]) -> String {
    let describe = |range: &Range<Offset>| match range.end.plus(-1) {
        last if last == range.start => last.to_string(),
        last => format!("{}-{last}", range.start),
    };
    let listed = ranges.iter().take(LISTED_RANGES_MAX).map(describe);
    let listed = listed.collect::<Vec<_>>().join(", ");
    match ranges.len().saturating_sub(LISTED_RANGES_MAX) {
        0 => listed,
        more => format!("{listed} and {more} more ranges"),
    }
}

impl fmt::Display for LossReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lists = [
            ("lost offsets", &self.lost),
            (
                "transactions that were aborted because their outcome is lost",
                &self.aborted,
            ),
        ];
        let parts = lists.into_iter().filter(|(_, ranges)| !ranges.is_empty());
        let parts = parts.map(|(name, ranges)| format!("{name}: {}", describe_offsets(ranges)));
        f.write_str(&parts.collect::<Vec<_>>().join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_is_stored_with_inclusive_ranges() {
        let report = LossReport {
            lost: vec![Offset(5)..Offset(6), Offset(10)..Offset(20)],
            aborted: vec![Offset(7)..Offset(9)],
        };
        let text = report.format();
        assert!(text.starts_with("version: 1\nlost 5 5\nlost 10 19\naborted 7 8\n#crc32c "));
        assert!(report.to_string().starts_with("lost offsets: 5, 10-19; "));
        assert_eq!(LossReport::parse(&text), Some(report));
        assert_eq!(LossReport::parse(&text.replace("19", "18")), None);
    }
}
