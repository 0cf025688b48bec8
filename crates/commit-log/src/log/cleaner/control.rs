//! [`CleanControl`]: the interface between a cleaner pass and its caller.

use std::time::Duration;

use trimaran_types::Offset;

use super::CleanedSegment;
use crate::log::{ReplaceError, ReplacedFiles};

/// Implemented by the caller of a pass, to throttle it, stop it and connect it to the log's owner.
pub trait CleanControl {
    /// Reports that `bytes` were read or written. Returns how long the pass must pause to stay
    /// within its rate, or `None` to stop it. Must not sleep itself, because closing the log has to
    /// interrupt the pause.
    fn throttle(&mut self, bytes: u64) -> Option<Duration>;

    /// Returns the offset at and above which expired tombstones and transaction markers must be
    /// retained, because another replica is still copying them. The pass calls this before each group
    /// of segments.
    fn purge_limit(&mut self) -> Option<Offset> {
        None
    }

    /// Makes the log's owner call [`crate::Log::replace_segments`].
    ///
    /// # Errors
    /// Returns the error of that call, or [`ReplaceError::Changed`] if the owner no longer exists.
    fn replace(&mut self, cleaned: CleanedSegment) -> Result<ReplacedFiles, ReplaceError>;
}
