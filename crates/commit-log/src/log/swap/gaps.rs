//! The `gaps-allowed` marker, which permanently allows offset gaps in a log and is durable before
//! the first gap appears.
//!
//! Without the marker, a missing batch or segment counts as corruption. The marker outlives the
//! setting, because a topic that is no longer compacted still has its gaps.

use std::path::Path;

use trimaran_types::Offset;

use super::purged_end;
use crate::dir::context::LogContext;
use crate::disk::change_error::ChangeError;
use crate::disk::{OpenMode, atomic_file, ignore_not_found};
use crate::log::Log;
use crate::log::sync::checkpoint::CloseError;
use crate::log::write::append::AppendError;
use crate::segment::names::GAPS_ALLOWED;

/// Writes the marker to a log's directory, unless it exists.
pub(crate) fn mark_gaps(context: &LogContext, dir: &Path) -> Result<(), ChangeError> {
    let path = dir.join(GAPS_ALLOWED);
    match ignore_not_found(context.disk.open(&path, OpenMode::Existing))? {
        Some(_) => Ok(()),
        None => {
            let content = purged_end::format(Offset::ZERO);
            atomic_file::replace(context.disk.as_ref(), &path, content.as_bytes())
        }
    }
}

impl Log {
    /// Allows offset gaps, because the log's topic is now compacted. Blocks.
    ///
    /// # Errors
    /// Fails if the marker cannot be made durable. Gaps then remain forbidden.
    pub fn allow_gaps(&mut self) -> Result<(), CloseError> {
        self.context().health.check()?;
        if !self.config.compacted {
            mark_gaps(self.context(), self.dir()).map_err(|source| self.close_error(source))?;
            self.config.compacted = true;
            self.shared.allow_gaps();
        }
        Ok(())
    }

    /// Allows offset gaps because the leader's log has them, regardless of the current settings.
    pub(crate) fn allow_leader_gaps(&mut self) -> Result<(), AppendError> {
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
