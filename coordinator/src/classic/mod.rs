//! Groups whose leader computes who reads what: the older protocol, which most clients speak.
//!
//! Each change of members makes everybody join again. Once all have joined, or the slowest had its
//! time, a *generation* begins: the leader is told who is in, computes the assignment in words that only
//! the members understand, and hands it in with its sync. Whatever comes from another generation is
//! refused.

mod convert;
mod group;
mod join;
mod leave;
mod messages;
mod rebalance;
mod sender;
mod step;
mod sync;

#[cfg(test)]
mod classic_test;

pub(crate) use convert::{from_computed, names, to_computed};
pub(crate) use group::ClassicGroup;
pub(crate) use join::{check_timeout, join};
pub(crate) use leave::remove;
pub use messages::{
    ClassicAnswer, ClassicJoin, ClassicLeave, ClassicSender, ClassicSync, Joined, Synced, WaiterId,
    Woken,
};
pub(crate) use rebalance::{begin_anew, joins_are_due, syncs_are_due};
pub(crate) use sender::{check_committer, heartbeat};
pub(crate) use step::Step;
pub(crate) use sync::sync;
