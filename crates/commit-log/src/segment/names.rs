//! The file names in a partition directory, which follow Kafka's conventions.

use std::path::{Path, PathBuf};

use trimaran_types::Offset;

/// The file that lists leader epochs and their start offsets.
pub(crate) const LEADER_EPOCH_CHECKPOINT: &str = "leader-epoch-checkpoint";
/// The file that holds the topic id.
pub(crate) const PARTITION_METADATA: &str = "partition.metadata";
/// The suffix of a file that is waiting to be removed.
pub(crate) const DELETED_SUFFIX: &str = ".deleted";

/// The suffix of a file that the cleaner is writing. It is discarded after a restart.
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
/// The suffix of a complete cleaned file that replaces older segments.
pub(crate) const SWAP_SUFFIX: &str = ".swap";
/// A marker file whose presence allows offset gaps in the log.
pub(crate) const GAPS_ALLOWED: &str = "gaps-allowed";
/// The file that lists what a salvage has lost. It is never part of a log in use.
pub(crate) const LOST_OFFSETS: &str = "lost-offsets";
/// The file that lists the offsets at which the log equals the salvaged logs of its partition.
pub(crate) const ADOPTED_LOSSES: &str = "adopted-losses";
/// The file that holds the entry count and checksum of each transaction index.
pub(crate) const TXN_INDEX_CHECKSUMS: &str = "txnindex-checksums";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum SegmentFile {
    Log,
    OffsetIndex,
    TimeIndex,
    /// The index of aborted transactions. It exists only if the segment has any.
    TxnIndex,
    /// A snapshot of the producer state at the segment's base offset. One is also written at the
    /// log end offset when the log is closed.
    Snapshot,
}

impl SegmentFile {
    /// All kinds, in removal order. Derived files go first, because a segment is valid without them
    /// but they are not valid without the segment.
    pub(crate) const ALL: [Self; 5] = [
        Self::Snapshot,
        Self::TxnIndex,
        Self::TimeIndex,
        Self::OffsetIndex,
        Self::Log,
    ];

    const fn extension(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::OffsetIndex => "index",
            Self::TimeIndex => "timeindex",
            Self::TxnIndex => "txnindex",
            Self::Snapshot => "snapshot",
        }
    }

    /// Returns the path of this file for the segment at `base`.
    pub(crate) fn path(self, dir: &Path, base: Offset) -> PathBuf {
        dir.join(format!("{:020}.{}", base.0, self.extension()))
    }

    /// Returns the path that this file has while it waits to be removed.
    pub(crate) fn deleted_path(self, dir: &Path, base: Offset) -> PathBuf {
        let mut path = self.path(dir, base).into_os_string();
        path.push(DELETED_SUFFIX);
        path.into()
    }

    /// Parses a file name into its kind and the segment's base offset.
    pub(crate) fn parse(name: &str) -> Option<(Self, Offset)> {
        let (digits, extension) = name.split_once('.')?;
        let kind = Self::ALL
            .into_iter()
            .find(|kind| kind.extension() == extension)?;
        if digits.len() != 20 || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        Some((kind, Offset(digits.parse().ok()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_kafkas_and_parse_back() {
        let path = SegmentFile::TimeIndex.path(Path::new("/d/t-0"), Offset(1234));
        assert_eq!(path, Path::new("/d/t-0/00000000000000001234.timeindex"));
        let name = "00000000000000001234.log";
        assert_eq!(
            SegmentFile::parse(name),
            Some((SegmentFile::Log, Offset(1234)))
        );
        for other in [
            "1.log",
            "00000000000000001234.log.deleted",
            "00000000000000001234",
            "x",
            "+0000000000000001234.log",
            "99999999999999999999.log",
        ] {
            assert_eq!(SegmentFile::parse(other), None, "{other}");
        }
    }
}
