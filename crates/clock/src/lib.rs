//! The cluster's time, which a minority of wrong clocks cannot move (ADR 0071).
//!
//! The active controller collects the clocks of all nodes in a [`ClockCensus`], and returns their median
//! in heartbeat responses. Each node advances that median in its [`ClusterClock`], from which it takes the
//! times that it stores and the time by which data expires.

mod bounds;
mod census;
mod cluster_clock;

pub use bounds::TimeBounds;
pub use census::ClockCensus;
pub use cluster_clock::{ClusterClock, local_time};

/// Clocks that differ by at most this many milliseconds agree. Synchronised clocks differ by far less.
pub const TOLERANCE_MS: i64 = 2_000;
