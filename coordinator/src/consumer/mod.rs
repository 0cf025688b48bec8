//! Groups whose assignment is computed here (KIP-848).
//!
//! Three epochs lead from a change to what members read. The *group epoch* grows when members,
//! subscriptions or topics change; the *target assignment* is computed for it at once; each *member*
//! follows heartbeat by heartbeat, and takes the target's epoch once it has released what others are
//! to read.

mod group;
mod heartbeat;
mod leave;
mod member;
mod messages;
mod reconcile;
mod target;

#[cfg(test)]
mod consumer_test;

pub(crate) use group::ConsumerGroup;
pub(crate) use heartbeat::heartbeat;
pub(crate) use leave::{leave, remove_members};
pub(crate) use member::{AssignmentEpochs, Current, MemberMetadata, MemberState};
pub use messages::{Heartbeat, HeartbeatReply, Leave};
pub(crate) use target::{preferred_assignor, refresh};
