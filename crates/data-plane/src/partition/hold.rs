//! [`CutHold`]: keeps what a checkpoint's cut needs of a partition, until its snapshot is saved (ADR 0078).
//!
//! Whatever destroys records gets its limit from [`RemoteLink::destruction_limit`]. The cleaner and the uploads read the
//! replica's status first and the hold second, so a later hold cannot lie below what they use.

use tokio::time::Instant;
use trimaran_commit_log::LogReader;
use trimaran_recovery::hold::{self, Destruction, PartitionHold};
use trimaran_remote_log::DatedId;
use trimaran_types::Offset;

use super::handle::PartitionHandle;
use super::remote::RemoteLink;

/// A partition's part of a cut. It belongs to one leadership.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CutHold {
    /// The cut.
    pub(crate) owner: DatedId,
    pub(crate) needs: PartitionHold,
    /// The snapshot in the previous checkpoint.
    pub(crate) previous: Option<DatedId>,
    /// Whether the snapshot ends at the cut of a standby's source, which the uploads may have passed.
    pub(crate) is_source_cut: bool,
    pub(crate) since: Instant,
    /// Each request of the backup's writer moves this on.
    pub(crate) deadline: Instant,
}

impl RemoteLink {
    /// Returns the hold, unless its deadline has passed.
    pub(crate) fn hold(&self) -> Option<CutHold> {
        let hold = &mut self.state.lock().hold;
        hold.take_if(|hold| Instant::now() > hold.deadline);
        *hold
    }

    /// Returns the offset below which `destruction` may affect records.
    pub(crate) fn destruction_limit(&self, destruction: Destruction) -> Offset {
        hold::limit(self.hold().map(|hold| hold.needs), destruction)
    }
}

impl PartitionHandle {
    /// Returns a reader that also sees the hidden records that the hold keeps.
    pub(crate) fn held_reader(&self) -> LogReader {
        let start = self.remote().destruction_limit(Destruction::SegmentRemoval);
        self.reader().including_hidden(start)
    }
}
