//! Decisions about partition ISRs and leaders.
//!
//! - `alter` validates the ISR changes that leaders request.
//! - `broker_changes` updates the partitions affected when a broker joins or leaves.
//! - `damage` handles replicas that a broker reports as corrupt or missing.
//! - `free_space` moves leadership away from replicas on full disks.
//! - `isolation` replaces leaders that the other replicas cannot reach.
//! - `reassign` starts and cancels reassignments.
//! - `elect_leaders` runs the elections for leaderless partitions, and the preferred and unclean
//!   elections.
//! - `comparison` elects the best log when no disk is known to be current.
//! - `kept_records` lets an operator choose between two logs with different committed records.
//!
//! All but the last use `change_builder` to turn a target ISR into a record. It
//! calls `election` to choose the leader.

mod alter;
mod broker_changes;
mod change_builder;
mod comparison;
mod damage;
mod elect_leaders;
mod election;
mod free_space;
mod isolation;
mod kept_records;
mod reassign;
mod stragglers;

pub(crate) use alter::alter_partitions;
pub(super) use broker_changes::{
    RestartLoss, departure_changes, restoration_change, unfence_changes, urgent_departure_changes,
};
pub(super) use change_builder::min_isr_changes;
pub(crate) use comparison::{ComparedLogs, Comparisons, elect_by_comparison};
pub(super) use damage::replica_report_changes;
pub(crate) use elect_leaders::{
    ReplicaEnds, UncleanElectionOutcome, elect_leaderless, elect_preferred, elect_unclean,
    select_leaderless,
};
pub(crate) use free_space::FullReplicas;
pub(super) use free_space::full_disk_changes;
pub(crate) use isolation::Connectivity;
pub(super) use isolation::changes_for_isolation;
pub(crate) use kept_records::{ReportedLogs, discard_kept_records, recover_kept_records};
pub(crate) use reassign::reassign;
pub(crate) use stragglers::SilentBrokers;
pub(super) use stragglers::{bypassed_disk_changes, silent_leader_changes};
