//! What the broker knows about its own state: readiness, problems and metrics.

pub mod metrics;
pub mod problems;
pub mod readiness;
