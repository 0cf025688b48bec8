//! One partition replica: an owner of the log and the role, which has a task while there is something to do, and a
//! handle to it.
//!
//! The owner takes what waits in its mailbox, writes all appends among it in one write call, asks
//! the pure core what follows, and carries that out. It never waits for a flush: that comes back
//! as an event, while the next writes gather. Reads do not pass through it.
//!
//! Bounds: the bytes of appends that wait (per partition and per broker), one flush and one write of the log start in
//! flight, one parked fetch for each follower.

mod alarms;
mod append;
mod assign;
mod assignment;
mod author;
mod clock;
mod copy_window;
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
mod held;
mod keys;
mod log_reads;
mod mailbox;
mod maximal_isr;
mod owner;
mod parked_fetches;
mod parts;
mod producers;
mod read;
mod replace_segments;
mod reported_stall;
mod retain;
mod role;
mod status;
mod topic_settings;
mod turn;
mod written;

pub use alarms::Alarms;
pub use assignment::{AssignedRole, Assignment};
pub use author::{Author, ProducerMark};
pub use clock::Clock;
pub use durable_start::LogStartWriter;
pub use epoch_end::EpochEnd;
pub use error::{PartitionError, not_serving};
pub use event::{Closing, FollowerNext};
pub use free_space::FullDiskGate;
pub use handle::{PartitionHandle, PartitionStart};
pub use log_reads::DiskReads;
pub use parts::{BrokerParts, DirParts};
pub use read::{Records, last_batch};
pub use retain::RetentionCalls;
pub use status::{PartitionRole, PartitionStatus};
pub use topic_settings::{LogDefaults, TopicSettings, batch_bytes_max, honoured_value};
pub use turn::{Turn, TurnEnd};
pub use written::Written;

pub(crate) use event::{Event, FetchReply, Fetched, FollowerRequest, IsrAnswered};
pub(crate) use parked_fetches::{FetchWaiter, TELL_AGAIN_AFTER};
pub(crate) use retain::Called;

#[cfg(test)]
mod partition_test;
