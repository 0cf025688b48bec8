//! One partition replica: the `Owner` of its log and role, which runs as a task while it has work,
//! and the [`PartitionHandle`] to it.
//!
//! The owner drains its mailbox, writes all queued appends in one call, passes the events to the
//! replication state machine and executes the resulting actions. It never blocks on a flush:
//! completion arrives as an event while further writes accumulate. Reads bypass the owner.
//!
//! Pending append bytes are limited per partition and per broker. At most one flush and one write
//! of the log start offset are in flight, and each follower has at most one parked fetch.

mod alarms;
mod append;
mod append_order;
mod append_origin;
mod assign;
mod assignment;
mod catch_up_window;
mod clock;
mod delayed_appends;
mod delete_records;
mod disk_work;
mod durable_start;
mod epoch_end;
mod error;
mod event;
mod fetch;
mod first_sequences;
mod flush;
mod follow;
mod free_space;
mod handle;
mod keys;
mod log_reads;
mod mailbox;
mod maximal_isr;
mod owner;
mod parked_fetches;
mod producers;
mod read;
mod recent_writes;
mod replace_segments;
mod reported_stall;
mod retain;
mod role;
mod shared;
mod status;
mod topic_settings;

pub use alarms::Alarms;
pub use append_order::{AppendOrder, AppendsQueued};
pub use append_origin::{AppendOrigin, VerificationGuard};
pub use assignment::{AssignedRole, Assignment};
pub use clock::Clock;
pub use durable_start::LogStartWriter;
pub use epoch_end::EpochEnd;
pub use error::{PartitionError, not_serving};
pub use event::{CloseMode, NextFetch};
pub use free_space::FullDiskGate;
pub use handle::{PartitionHandle, PartitionStart};
pub use log_reads::DiskReads;
pub use read::{Records, last_batch};
pub use recent_writes::RecentWrites;
pub use retain::RetentionTrigger;
pub use shared::{BrokerShared, DirShared};
pub use status::{PartitionRole, PartitionStatus};
pub use topic_settings::{LogDefaults, TopicSettings, batch_bytes_max, honoured_value};

pub(crate) use event::{Event, FetchReply, Fetched, FollowerRequest, IsrResponded};
pub(crate) use parked_fetches::{FetchWaiter, RESEND_BOUNDS_AFTER};
pub(crate) use retain::RetentionRequests;

#[cfg(test)]
mod partition_test;
