//! The replicated metadata log: this controller's part in the Raft group, built on openraft.
//!
//! - `node` starts Raft and reports the leader. [`RaftNode`] is the handle for the higher layers.
//! - `types` and `store` define the entries and their encoding on disk.
//! - `state_machine` applies committed entries, `published` exposes the result, and `feed` reads
//!   the committed log.
//! - `membership`, `handover` and `failover` change the voters and the leader.
//! - `addresses` finds the other members, and `candidates` rejects copies of them.
//! - `superseded` keeps a controller with outdated voters from leading a second history, and `entry_times`
//!   detects a leader that has one. `divergences` lets that leader know.
//! - `downgrade` purges entries that an earlier release cannot read.
//! - `client`, `envelope`, `bounds` and `snapshot_frame` send and validate the Raft `messages`. Their
//!   HTTP handlers are in the `http` layer.
//! - `clock` and `probe` provide the time and detect dead processes, for the higher layers too.

mod addresses;
mod bounds;
mod candidates;
mod client;
mod clock;
mod divergences;
mod downgrade;
mod entry_times;
mod envelope;
mod failover;
mod feed;
mod handover;
mod membership;
pub(crate) mod messages;
mod node;
mod probe;
mod published;
mod snapshot_frame;
mod state_machine;
mod store;
mod superseded;
mod types;

pub(crate) use addresses::{
    outdated_address, record_announcement, record_candidate_address, resolve_addresses,
};
pub(crate) use bounds::BoundsError;
pub(crate) use candidates::{
    COPY_REPORT_MS, Stranger, active_strangers, check_candidate, check_leader,
};
pub(crate) use clock::Clock;
pub(crate) use downgrade::follow_downgrades;
pub(crate) use entry_times::check_entry_times;
pub(crate) use envelope::{
    APPEND_PATH, Identity, PRE_VOTE_PATH, PRESENCE_PATH, SNAPSHOT_PATH, TRANSFER_LEADER_PATH,
    VOTE_PATH, is_heartbeat, source_node,
};
pub(crate) use failover::watch_leader;
pub(crate) use feed::{image_at, read_page, replay_to};
pub(crate) use handover::transfer_leadership;
pub(crate) use membership::{
    add_voter, campaign_once_member, complete_membership_changes, current_quorum,
    elect_if_sole_voter, initialize_membership, quorum_status, remove_voter,
};
pub(crate) use node::{Leadership, RaftNode, RaftStartError, VOTER_PROBE_TIMEOUT};
pub(crate) use probe::is_refused;
pub(crate) use published::Published;
pub(crate) use snapshot_frame::{TransferError, receive_snapshot};
pub(crate) use state_machine::{ImageSnapshot, Raft, read_image};
pub(crate) use store::{DiskTimes, Store};
pub(crate) use superseded::wait_until_superseded;
pub(crate) use types::{ControllerNode, EntryOutcome, LogData, TypeConfig};
