//! [`LeaderContact`]: tracks when a follower last received a request from its leader.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use trimaran_types::MonotonicTime;

/// The time of the last request from the leader.
#[derive(Debug)]
pub(crate) struct LeaderContact {
    timeout_ms: u64,
    /// Milliseconds of the monotonic clock, plus one; 0 before the first contact.
    last: AtomicU64,
}

impl LeaderContact {
    /// Creates a tracker with no contact yet. A contact stays fresh for `timeout`.
    pub(crate) fn new(timeout: Duration) -> Self {
        let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        Self {
            timeout_ms,
            last: AtomicU64::new(0),
        }
    }

    pub(crate) fn record_contact(&self, now: MonotonicTime) {
        self.last
            .fetch_max(now.0.saturating_add(1), Ordering::Relaxed);
    }

    /// Returns whether the last contact is within the timeout.
    pub(crate) fn is_fresh(&self, now: MonotonicTime) -> bool {
        match self.last.load(Ordering::Relaxed).checked_sub(1) {
            Some(last) => now.ms_since(MonotonicTime(last)) <= self.timeout_ms,
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_expires_after_timeout() {
        let contact = LeaderContact::new(Duration::from_millis(100));
        assert!(!contact.is_fresh(MonotonicTime(0)));
        contact.record_contact(MonotonicTime(0));
        assert!(contact.is_fresh(MonotonicTime(100)));
        assert!(!contact.is_fresh(MonotonicTime(101)));
    }
}
