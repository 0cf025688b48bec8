//! Decisions about partition ISRs and leaders.
//!
//! - `alter` validates the ISR changes that leaders request.
//! - `broker_changes` updates the partitions affected when a broker joins or leaves.
//! - `damage` handles replicas that a broker reports as corrupt or missing.
//! - `free_space` moves leadership away from replicas on full disks.
//! - `isolation` replaces leaders that the other replicas cannot reach.
//! - `reassign` starts and cancels reassignments.
//! - `preferred` returns leadership to the preferred replicas.
//! - `unclean` runs unclean leader elections on an operator's request.
//!
//! All of them use `change_builder`, the only module that turns a target ISR into a record. It
//! calls `election` to choose the leader.

mod alter;
mod broker_changes;
mod change_builder;
mod damage;
mod election;
mod free_space;
mod isolation;
mod leaderless;
mod min_isr;
mod preferred;
mod reassign;
mod unclean;

pub use alter::alter_partitions;
pub(super) use broker_changes::{
    RestartLoss, departure_changes, unfence_changes, urgent_departure_changes,
};
pub(super) use damage::replica_report_changes;
pub use free_space::FullReplicas;
pub(super) use free_space::full_disk_changes;
pub use isolation::Connectivity;
pub(super) use isolation::changes_for_isolation;
pub use leaderless::elect_leaderless;
pub(super) use min_isr::min_isr_changes;
pub use preferred::elect_preferred;
pub use reassign::reassign;
pub use unclean::{ReplicaEnds, UncleanElectionOutcome, elect_unclean, select_leaderless};
