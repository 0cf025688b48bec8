//! The purged end: the offset below which compaction may have removed tombstones or transaction markers.
//!
//! A replica whose log ends below it cannot continue from this log, because it may hold records whose tombstone or
//! marker it would never receive (ADR 0030). The offset is stored in the `gaps-allowed` file, and is
//! durable before any data from which tombstones or markers were removed enters the log.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use trimaran_types::Offset;

use crate::disk::{Disk, atomic_file, checksum_line};
use crate::log::Log;
use crate::log::reader::LogReader;
use crate::log::sync::checkpoint::CloseError;
use crate::segment::names::GAPS_ALLOWED;

const PREFIX: &str = "version: 1\npurged-end: ";

/// A log's purged end offset and purge count. Only the log's owner changes them.
#[derive(Debug)]
pub(crate) struct Purges {
    end: AtomicI64,
    /// The number of segment swaps that purged tombstones or markers since the log was opened.
    swaps: AtomicU64,
    /// Whether `gaps-allowed` has no valid offset. `end` is then the log end offset at the time of
    /// opening.
    is_estimated: AtomicBool,
}

impl Purges {
    /// The state of a log from which nothing was purged.
    pub(crate) const fn none() -> Self {
        Self {
            end: AtomicI64::new(0),
            swaps: AtomicU64::new(0),
            is_estimated: AtomicBool::new(false),
        }
    }

    fn end(&self) -> Offset {
        Offset(self.end.load(Ordering::SeqCst))
    }
}

/// Formats the content of `gaps-allowed`.
pub(crate) fn format(purged_end: Offset) -> String {
    checksum_line::append_checksum(format!("{PREFIX}{}\n", purged_end.0))
}

fn parse(text: &str) -> Option<Offset> {
    let number = checksum_line::verify_and_strip(text)?.strip_prefix(PREFIX)?;
    number.trim_end().parse().ok().map(Offset)
}

/// Returns the purged end of the log in `dir`, or `None` if it has no valid one.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Offset>> {
    let text = atomic_file::read_text(disk, &dir.join(GAPS_ALLOWED))?;
    Ok(text.as_deref().and_then(parse))
}

impl Log {
    /// The offset below which tombstones or transaction markers may be missing from this log. It can lie beyond the
    /// log end.
    pub fn purged_end(&self) -> Offset {
        self.shared.purges.end()
    }

    /// The current value of [`LogReader::purge_count`].
    pub fn purge_count(&self) -> u64 {
        self.shared.purges.swaps.load(Ordering::SeqCst)
    }

    /// Raises the purged end durably. A follower calls this before it appends batches that its leader has compacted.
    /// Blocks for two syncs, unless the offset is already recorded.
    ///
    /// # Errors
    /// Fails if the offset cannot be made durable. The purged end is then unchanged.
    pub fn raise_purged_end(&mut self, to: Offset) -> Result<(), CloseError> {
        let known = self.purged_end();
        if to <= known && !self.shared.purges.is_estimated.load(Ordering::SeqCst) {
            return Ok(());
        }
        self.allow_gaps()?;
        let (path, end) = (self.dir().join(GAPS_ALLOWED), to.max(known));
        atomic_file::replace(self.context().disk.as_ref(), &path, format(end).as_bytes())
            .map_err(|source| self.close_error(source))?;
        let purges = &self.shared.purges;
        purges.end.store(end.0, Ordering::SeqCst);
        purges.is_estimated.store(false, Ordering::SeqCst);
        Ok(())
    }

    /// Records the purged end of a cleaned segment that is about to be swapped in. `purged_end` is
    /// `None` if the cleaner removed no expired tombstones or markers from the segment.
    pub(super) fn record_purge(&mut self, purged_end: Option<Offset>) -> Result<(), CloseError> {
        self.raise_purged_end(purged_end.unwrap_or(Offset::ZERO))?;
        if purged_end.is_some() {
            self.shared.purges.swaps.fetch_add(1, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Reads the purged end while the log is opened. If the file is damaged or was written by an earlier release,
    /// anything up to the log end may have been purged.
    pub(crate) fn load_purged_end(&self) -> io::Result<()> {
        if !self.config.compacted {
            return Ok(());
        }
        let stored = read(self.context().disk.as_ref(), self.dir())?;
        let (purges, end) = (&self.shared.purges, stored.unwrap_or(self.log_end));
        purges.end.store(end.0, Ordering::SeqCst);
        purges
            .is_estimated
            .store(stored.is_none(), Ordering::SeqCst);
        Ok(())
    }
}

impl LogReader {
    /// Returns the number of segment swaps that purged tombstones or markers. The count rises before a
    /// swap is visible, so a read saw no new purge if the count is the same before and after it.
    pub fn purge_count(&self) -> u64 {
        self.shared.purges.swaps.load(Ordering::SeqCst)
    }

    /// The current value of [`Log::purged_end`].
    pub fn purged_end(&self) -> Offset {
        self.shared.purges.end()
    }
}
