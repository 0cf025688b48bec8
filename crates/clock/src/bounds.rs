//! [`TimeBounds`]: the range that contains the median of the nodes' clocks.

use serde::{Deserialize, Serialize};
use trimaran_types::Timestamp;

use crate::TOLERANCE_MS;

/// The range that contains the true time if most clocks are right. It is wide if no majority agrees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeBounds {
    /// A majority of the clocks has reached this time.
    pub earliest: Timestamp,
    /// A majority of the clocks has not passed this time.
    pub latest: Timestamp,
}

impl TimeBounds {
    /// Returns the range between two times, in either order.
    pub fn between(one: Timestamp, other: Timestamp) -> Self {
        Self {
            earliest: one.min(other),
            latest: one.max(other),
        }
    }

    pub(crate) fn plus_ms(self, ms: u64) -> Self {
        Self {
            earliest: Timestamp(self.earliest.0.saturating_add_unsigned(ms)),
            latest: Timestamp(self.latest.0.saturating_add_unsigned(ms)),
        }
    }

    /// Returns the time within the bounds that is nearest to `time`.
    pub(crate) fn nearest(self, time: Timestamp) -> Timestamp {
        time.min(self.latest).max(self.earliest)
    }

    /// Returns the time to store instead of `time`, if that is further than the tolerance from the upper bound.
    /// Where the clocks disagree, a later time only delays an expiry, while an earlier one could lose data.
    pub(crate) fn correction(self, time: Timestamp) -> Option<Timestamp> {
        Some(self.latest).filter(|it| it.0.abs_diff(time.0) > TOLERANCE_MS.unsigned_abs())
    }
}
