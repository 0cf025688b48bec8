//! The file `adopted-losses`: the offsets at which a log is known to equal the salvaged logs of its partition (ADR 0073).
//!
//! A log from before a salvage agrees with the salvaged one in its offsets and epochs, but has other records and
//! markers. Only this file distinguishes it from a log that has copied those offsets since.

use std::ops::Range;
use std::path::Path;

use trimaran_types::Offset;
use trimaran_types::offset_ranges::{covers, merged};

use crate::dir::LogDir;
use crate::disk::change_error::ChangeError;
use crate::disk::{Disk, atomic_file};
use crate::log::{CloseError, Log};
use crate::segment::loss_report::LossReport;
use crate::segment::names::ADOPTED_LOSSES;

/// Returns the offsets in the file of the log in `dir`. An unreadable file only causes the log to be copied again.
fn read(disk: &dyn Disk, dir: &Path) -> Vec<Range<Offset>> {
    let text = atomic_file::read_text(disk, &dir.join(ADOPTED_LOSSES));
    let report = text.ok().flatten().as_deref().and_then(LossReport::parse);
    report.unwrap_or_default().lost
}

/// Durably adds offsets to the file of the log in `dir`.
pub(super) fn add(
    disk: &dyn Disk,
    dir: &Path,
    lost: impl Iterator<Item = Range<Offset>>,
) -> Result<(), ChangeError> {
    let report = LossReport {
        lost: merged(read(disk, dir).into_iter().chain(lost), usize::MAX),
        ..LossReport::default()
    };
    atomic_file::replace(disk, &dir.join(ADOPTED_LOSSES), report.format().as_bytes())
}

impl LogDir {
    /// Returns whether the log in the directory `name` is known to equal the salvaged logs at the `lost` offsets. Blocks.
    pub fn has_adopted(&self, name: &str, lost: &[Range<Offset>]) -> bool {
        if lost.is_empty() {
            return true;
        }
        let adopted = read(self.context().disk.as_ref(), &self.logs_dir().join(name));
        lost.iter().all(|offsets| covers(&adopted, offsets))
    }
}

impl Log {
    /// Records that this log will copy the `lost` offsets from a salvaged one. Returns `false`, and changes nothing,
    /// if it already has batches of its own there. Blocks.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn adopt_losses(&self, lost: &[Range<Offset>]) -> Result<bool, CloseError> {
        let disk = self.context().disk.as_ref();
        let adopted = read(disk, self.dir());
        let mut new = lost.iter().filter(|it| !covers(&adopted, it)).peekable();
        if new.peek().is_none() {
            return Ok(true);
        }
        if new.any(|it| it.start.max(self.log_start()) < it.end.min(self.log_end())) {
            return Ok(false);
        }
        let added = add(disk, self.dir(), lost.iter().cloned());
        added
            .map(|()| true)
            .map_err(|error| self.close_error(error))
    }
}
