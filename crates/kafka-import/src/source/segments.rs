//! [`list_segments`]: the segments that Kafka's `LogLoader` would load from a directory.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use trimaran_types::Offset;

use super::{BatchReader, TailRule};
use crate::entry_names;
use crate::error::{ImportError, Result};

const OFFSET_DIGITS: usize = 20;

/// A file of batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) base: Offset,
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    /// The bytes that occupy the disk. With `preallocate`, the active segment is a sparse file.
    pub(crate) allocated_bytes: u64,
}

impl Segment {
    pub(crate) fn open(path: PathBuf, base: Offset) -> Result<Self> {
        let metadata = path.metadata().map_err(ImportError::read(&path))?;
        Ok(Self {
            base,
            path,
            bytes: metadata.len(),
            allocated_bytes: metadata.len().min(metadata.blocks().saturating_mul(512)),
        })
    }
}

/// Returns the segments in order, as they would be once Kafka has completed an interrupted compaction.
///
/// A `.swap` file replaces the segments that start within its range. It does not count if a `.cleaned`
/// file at or below its base offset shows that the compaction had not renamed all of its files.
pub(crate) fn list_segments(directory: &Path) -> Result<Vec<Segment>> {
    let (mut segments, mut swaps) = (BTreeMap::new(), Vec::new());
    let mut first_cleaned = Offset(i64::MAX);
    for name in entry_names(directory)? {
        let Some((digits, suffix)) = name.split_at_checked(OFFSET_DIGITS) else {
            continue;
        };
        let Ok(base) = digits.parse().map(Offset) else {
            continue;
        };
        let open = || Segment::open(directory.join(&name), base);
        match suffix {
            ".log" => drop(segments.insert(base, open()?)),
            ".log.swap" => swaps.push(open()?),
            _ if suffix.ends_with(".cleaned") => first_cleaned = first_cleaned.min(base),
            _ => {}
        }
    }
    swaps.retain(|it| it.base < first_cleaned);
    if let (Some(first), Some(last)) = (swaps.first(), swaps.last()) {
        let mut reader =
            BatchReader::new(std::slice::from_ref(last), last.base, TailRule::Complete);
        while reader.next_batch()?.is_some() {}
        segments.retain(|base, _| !(first.base..reader.end()).contains(base));
    }
    segments.extend(swaps.into_iter().map(|it| (it.base, it)));
    Ok(segments.into_values().collect())
}
