//! [`CatchUpWindow`]: limits the unflushed data of a follower that is catching up.
//!
//! No producer waits for an out-of-sync replica, so it continues to fetch while its syncs run. The
//! unflushed data must stay bounded, or the kernel would throttle all writers.

use std::collections::VecDeque;

use trimaran_types::Offset;

/// The maximum number of unflushed fetch responses, each about 1 MB.
const UNFLUSHED_RESPONSES_MAX: usize = 8;

/// The log end offsets after the most recent fetch responses.
#[derive(Debug, Default)]
pub(super) struct CatchUpWindow {
    ends: VecDeque<Offset>,
}

impl CatchUpWindow {
    /// Records a response that was appended up to `end`. Returns the offset that must be flushed
    /// before the next fetch, or `None` if the window is not full.
    pub(super) fn on_append(&mut self, end: Offset) -> Option<Offset> {
        self.ends.push_back(end);
        if self.ends.len() <= UNFLUSHED_RESPONSES_MAX {
            return None;
        }
        // Cap the offset, because truncated records will never be flushed.
        self.ends.pop_front().map(|due| due.min(end))
    }

    /// Clears the window when the replica has caught up or restarts its log.
    pub(super) fn reset(&mut self) {
        self.ends.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_is_required_after_eight_responses() {
        let mut window = CatchUpWindow::default();
        for response in 1..=8 {
            assert_eq!(window.on_append(Offset(10 * response)), None);
        }
        assert_eq!(window.on_append(Offset(90)), Some(Offset(10)));
        assert_eq!(
            window.on_append(Offset(5)),
            Some(Offset(5)),
            "truncated to 5"
        );
        window.reset();
        assert_eq!(window.on_append(Offset(100)), None);
    }
}
