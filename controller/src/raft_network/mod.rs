//! The Raft transport: HTTP requests with MessagePack bodies on the controller listener.
//!
//! Every request identifies its cluster, its sender, and the target node and directory. A mismatch
//! is rejected and logged on both sides, so nodes of different clusters, or a voter with a replaced
//! disk, never exchange votes.

mod bounds;
mod client;
mod envelope;
mod heartbeat;
mod routes;
mod snapshot_frame;

pub(crate) use bounds::MessageBounds;
pub(crate) use client::Peers;
pub(crate) use envelope::Identity;
pub(crate) use routes::router;

/// The route for appends and heartbeats.
pub(crate) const APPEND: &str = "/raft/append";
/// The route for vote requests.
pub(crate) const VOTE: &str = "/raft/vote";
/// The route for pre-vote requests (KIP-996).
pub(crate) const PRE_VOTE: &str = "/raft/pre-vote";
/// The route for transferring a full snapshot.
pub(crate) const SNAPSHOT: &str = "/raft/snapshot";
/// The route for leadership transfers.
pub(crate) const TRANSFER_LEADER: &str = "/raft/transfer-leader";
/// The route whose streaming response stays open while the node runs.
pub(crate) const PRESENCE: &str = "/raft/presence";
