//! Consumer groups whose assignment the coordinator computes (KIP-848).
//!
//! A change reaches the members through three epochs. The *group epoch* increases when members,
//! subscriptions or topics change. The *target assignment* for that epoch is computed immediately,
//! except that a large group handles the joins and leaves of one second together (KIP-1263).
//! Each *member* then converges through its heartbeats, and advances to the target's epoch once it
//! has released the partitions that move to other members.

mod group;
mod heartbeat;
mod leave;
mod member;
mod messages;
mod target;

#[cfg(test)]
mod consumer_test;

pub(crate) use group::ConsumerGroup;
pub(crate) use heartbeat::heartbeat;
pub(crate) use leave::{leave, remove_members};
pub(crate) use member::MemberMetadata;
pub use messages::{Heartbeat, HeartbeatReply, Leave};
pub(crate) use target::{AssignmentTiming, is_large, preferred_assignor, refresh_target};
