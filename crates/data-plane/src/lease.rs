//! [`LeaderLease`]: the period in which no newer leader can expose records that this broker's leaders do not know about.
//!
//! A paused or partitioned broker still considers itself the leader, and its high watermark may be
//! lower than that of a newer leader. The lease rules this out without a request to the
//! controllers:
//! - a newer leader exposes a record only when its whole ISR has it. While this broker is in the
//!   ISR, it must have fetched from that leader and so knows of it;
//! - the controllers remove an unresponsive broker from an ISR no earlier than one session timeout
//!   after its last heartbeat, or after the election of a controller that has received none. A
//!   shorter wait, for a silent leader, still exceeds the longest lease;
//! - the lease becomes valid only once this broker's image includes all changes made before the
//!   heartbeat;
//! - a leader removes a member that does not fetch no earlier than the lag time, or the longest lease,
//!   after its epoch began;
//! - a reassignment removes a broker only once that broker knows the current leader, and a leader
//!   that is being reassigned does not use the lease.
//!
//! The lease runs from before the heartbeat was sent, on a clock that continues while the process
//! is paused, so a pause cannot extend it.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_types::MetadataOffset;
use trimaran_types::heartbeat::SessionLease;

/// The lease is shortened by `1 / CLOCK_DRIFT_DIVISOR` of its length to allow for clock drift.
const CLOCK_DRIFT_DIVISOR: u32 = 10;

/// The lease that the latest heartbeat response granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderLease {
    expires_at: Instant,
    metadata_end: MetadataOffset,
}

impl LeaderLease {
    /// Creates the lease for a heartbeat sent at `sent`. It is capped at `lag_time_max`, after
    /// which a leader may remove this broker from an ISR.
    pub fn new(sent: Instant, granted: SessionLease, lag_time_max: Duration) -> Self {
        let length = Duration::from_millis(granted.session_ms).min(lag_time_max);
        let length = length - length / CLOCK_DRIFT_DIVISOR;
        let length = length.saturating_sub(Duration::from_millis(granted.quorum_age_ms));
        Self {
            expires_at: sent + length,
            metadata_end: granted.metadata_end,
        }
    }

    /// Returns whether the lease is valid at `now` on a broker that has applied the metadata log up
    /// to `applied_end`.
    pub fn is_valid(&self, now: Instant, applied_end: MetadataOffset) -> bool {
        now < self.expires_at && applied_end >= self.metadata_end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lease_runs_from_send_time_minus_quorum_age() {
        let sent = Instant::now();
        let granted = SessionLease {
            session_ms: 1_500,
            quorum_age_ms: 350,
            metadata_end: MetadataOffset(7),
        };
        let lease = LeaderLease::new(sent, granted, Duration::from_secs(10));
        let at = |ms| sent + Duration::from_millis(ms);
        assert!(lease.is_valid(at(999), MetadataOffset(7)));
        assert!(
            !lease.is_valid(at(1_000), MetadataOffset(7)),
            "the lease has expired"
        );
        assert!(
            !lease.is_valid(at(0), MetadataOffset(6)),
            "the image is behind"
        );
        let lagging = LeaderLease::new(sent, granted, Duration::from_millis(500));
        assert!(lagging.is_valid(at(99), MetadataOffset(8)));
        assert!(!lagging.is_valid(at(100), MetadataOffset(8)));
        let old = SessionLease {
            quorum_age_ms: 9_000,
            ..granted
        };
        assert!(
            !LeaderLease::new(sent, old, Duration::from_secs(10)).is_valid(sent, MetadataOffset(7))
        );
    }
}
