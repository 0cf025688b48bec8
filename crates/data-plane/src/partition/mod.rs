//! One partition replica: the `Owner` of its log and role, which runs as a task while it has work,
//! and the [`PartitionHandle`] to it.
//!
//! The owner drains its mailbox, writes all queued appends in one call, passes the events to the
//! replication state machine and executes the resulting actions. It never blocks on a flush:
//! completion arrives as an event while further writes accumulate. Reads bypass the owner.
//!
//! Pending append bytes are limited per partition and per broker. At most a few flushes and one write
//! of the log start offset are in flight, and each stream has at most one parked fetch.
//!
//! `owner` has the event loop and the handlers. The state that they act on is in `role`, `status`,
//! `pending`, `delayed_appends`, `flushes` and `following`.

mod append_request;
mod broker_shared;
mod delayed_appends;
mod dir_shared;
mod error;
mod flushes;
mod following;
mod handle;
mod high_watermarks;
mod hold;
mod mailbox;
mod owner;
mod parked_fetches;
mod pending;
mod read;
mod remote;
mod role;
mod status;
mod topic_settings;

pub use append_request::{AppendOrder, AppendOrigin, AppendsQueued, VerificationGuard};
pub use broker_shared::{Alarms, AppendObserver, AppendTimes, BrokerShared, Clock, RecentWrites};
pub use dir_shared::{DirShared, FullDiskGate, LogStartWriter, RetentionTrigger};
pub use error::{PartitionError, not_serving};
pub use handle::{PartitionHandle, PartitionStart};
pub use high_watermarks::HighWatermarkCheckpoint;
pub use mailbox::{CloseMode, EpochEnd, NextFetch};
pub use read::{DiskReads, PartitionRecords, last_batch};
pub use remote::{RemoteSettings, RemoteShared, RemoteStorage};
pub use role::{AssignedRole, Assignment};
pub use status::{LocalReplicaStatus, PartitionRole};
pub use topic_settings::{LogDefaults, TopicSettings, batch_bytes_max, honoured_value};

pub(crate) use dir_shared::RetentionRequests;
pub(crate) use hold::CutHold;
pub(crate) use mailbox::{Event, FetchReply, Fetched, FollowerRequest, IsrResponded};
pub(crate) use parked_fetches::{FetchWaiter, PushedAppend, RESEND_BOUNDS_AFTER};
pub(crate) use read::{describe_end, to_ranges};
pub(crate) use remote::{Deposed, RemoteEvent, remote_error};

#[cfg(test)]
mod partition_test;
