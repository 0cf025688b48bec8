//! The replication protocol for one replica of a partition, as two state machines:
//! [`leader::Leader`] and [`follower::Follower`].
//!
//! The crate is pure: it reads no clock, log or socket. The task that owns a replica reports each
//! event (a fetch, an append, a completed flush, a committed ISR change) along with the current
//! time, and executes the actions that the state machine returns.
//!
//! On a leader that acknowledges only synced records,
//! `log_start ≤ high_watermark ≤ flushed_end ≤ log_end`.
//!
//! Start with `committed_state` and `peers` (the metadata that the controllers committed), then
//! read `leader` (acknowledgements and the ISR) and `follower` (appends and truncation).

mod committed_state;
mod durability;
pub mod follower;
mod follower_pace;
pub mod leader;
mod peers;
mod positions;

pub use committed_state::CommittedState;
pub use durability::Durability;
pub use follower_pace::FollowerPace;
pub use peers::{Bypass, ReplicaBroker, ReplicaBrokers};
pub use positions::LogPositions;

/// The diverging epoch that a leader sends to make a follower discard its log and replicate it from
/// the start (ADR 0030). No log has this epoch, so a follower of an earlier release also truncates
/// to the accompanying end offset, which is 0.
const RESYNC_EPOCH: trimaran_types::LeaderEpoch = trimaran_types::LeaderEpoch(i32::MAX);

#[cfg(test)]
mod simulation_test;
