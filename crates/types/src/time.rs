//! [`MonotonicTime`]: the time for deadlines. Wall-clock time is a [`Timestamp`](crate::Timestamp).

/// Milliseconds since an origin that the process chooses. It never decreases.
///
/// Pure cores take it as an argument, so that a simulation can control time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct MonotonicTime(pub u64);

impl MonotonicTime {
    /// Adds `ms` milliseconds, saturating at `u64::MAX`.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`, or 0 if `earlier` is in fact later.
    #[must_use]
    pub const fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}
