//! Gaps between offsets: allowed once and for all, on disk before the first of them can appear.
//!
//! A log without the mark is dense, so that a batch or segment that is missing is seen as damage.
//! The mark outlives the setting: a topic that is compacted no more still has its gaps.

use std::path::Path;

use trimaran_types::Offset;

use super::purged_end;
use crate::dir::context::LogContext;
use crate::disk::change_error::ChangeError;
use crate::disk::{OpenHow, atomic_file, if_there};
use crate::log::Log;
use crate::log::sync::checkpoint::CloseError;
use crate::log::write::append::AppendError;
use crate::segment::names::GAPS_ALLOWED;

/// Leaves the mark in a log's directory, unless it is there.
pub(crate) fn mark_gaps(context: &LogContext, dir: &Path) -> Result<(), ChangeError> {
    let path = dir.join(GAPS_ALLOWED);
    match if_there(context.disk.open(&path, OpenHow::Existing))? {
        Some(_) => Ok(()),
        None => {
            let content = purged_end::format(Offset::ZERO);
            atomic_file::replace(context.disk.as_ref(), &path, content.as_bytes())
        }
    }
}

impl Log {
    /// Allows gaps in a log that was dense so far: its topic is compacted from now on. Blocks.
    ///
    /// # Errors
    /// The mark could not be made durable; the log is dense as before.
    pub fn allow_gaps(&mut self) -> Result<(), CloseError> {
        self.context().health.check()?;
        if !self.config.compacted {
            mark_gaps(self.context(), self.dir()).map_err(|source| self.close_error(source))?;
            self.config.compacted = true;
            self.shared.allow_gaps();
        }
        Ok(())
    }

    /// The same because the leader has them, whatever the settings say now.
    pub(crate) fn take_gaps_over(&mut self) -> Result<(), AppendError> {
        self.allow_gaps().map_err(|error| match error {
            CloseError::DirFailed(failed) => failed.into(),
            CloseError::Io { dir, source } => AppendError::NoSpace {
                dir,
                bytes: 0,
                disk_is_full: false,
                cause: source.to_string(),
            },
        })
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.shared.cleaning.close();
    }
}
