//! Runs producers and consumers on a topic during faults, then checks the history.

mod plan;
mod running;

pub use plan::WorkloadPlan;
pub use running::Workload;
