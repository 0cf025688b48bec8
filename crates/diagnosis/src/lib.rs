//! The rules that derive a cluster's health, and the explanations of its problems, from facts.
//!
//! The crate performs no I/O. A broker gathers [`ClusterFacts`] for its diagnosis routes, and the
//! `trimaran` command gathers them itself if the broker cannot. Both then call
//! [`Verdict::from_facts`] or [`explain`], so they report the same diagnosis. Start reading at
//! `verdict.rs`.

mod broker;
pub mod can_stop;
mod certificates;
mod clocks;
mod explanation;
mod facts;
mod features;
mod lag;
mod losses;
mod partition;
mod problems;
mod quorum;
mod racks;
mod reassignment;
pub mod text;
mod verdict;

pub use certificates::certificate_problems;
pub use explanation::{Diagnosis, Explanation, Subject, UnknownSubject, explain};
pub use facts::{ClusterFacts, ProcessManager};
pub use lag::{LagFilter, LagReport, is_lag_incomplete};
pub use losses::add_possible_losses;
pub use problems::{DiskReport, LogDirReport};
pub use quorum::QuorumHealth;
pub use reassignment::CopyProgress;
pub use verdict::{HealthState, PartitionCounts, Verdict};

#[cfg(test)]
mod explain_test;
#[cfg(test)]
mod test_facts;
#[cfg(test)]
mod verdict_test;
