//! The classic group protocol, which most clients use and in which the group leader computes the
//! assignment.
//!
//! Every membership change makes all members rejoin. Once all have joined, or the rebalance timeout
//! has expired, a new *generation* starts. The leader receives the member list, computes an
//! assignment that is opaque to the coordinator, and submits it with SyncGroup. Requests from any
//! other generation are rejected.

mod convert;
mod group;
mod join;
mod leave;
mod messages;
mod operation;
mod rebalance;
mod sender;
mod sync;

#[cfg(test)]
mod classic_test;

pub(crate) use convert::{downgrade_to_classic, to_topic_partitions, upgrade_to_consumer};
pub(crate) use group::ClassicGroup;
pub(crate) use join::{check_session_timeout, join};
pub(crate) use leave::remove;
pub use messages::{
    ClassicJoin, ClassicLeave, ClassicResponse, ClassicSender, ClassicSync, Completion, Join, Sync,
    WaiterId,
};
pub(crate) use operation::ClassicOperation;
pub(crate) use rebalance::{on_join_timeout, on_sync_timeout, rebalance_after_downgrade};
pub(crate) use sender::{check_committer, heartbeat};
pub(crate) use sync::sync;
