//! Decisions about partitions: who is in the ISR, and who leads.
//!
//! `alter` judges what a leader asks for. `broker_changes` finds the partitions that a broker's coming or
//! going touches, `damage` those that it reports as damaged, `free_space` those that it cannot append to.
//! `isolation` replaces leaders that the other replicas cannot reach.
//! `reassign` begins to move replicas, and takes that back; `preferred` gives leaderships back.
//! `unclean` has partitions go on with what is left of them.
//! All leave the making of the change to `change_builder`, the one place that turns a wanted ISR into
//! a record, and that asks `election` for a leader.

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
