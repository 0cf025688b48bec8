//! Broker sessions: the active controller's view of which brokers are alive.
//!
//! Sessions are soft state and are never logged; a new active controller starts a fresh one for
//! every broker. A broker is fenced when its session expires, or when its session connection breaks
//! and its port refuses connections. Brokers are fenced one at a time, and the commit proves that
//! this controller still has a quorum.
//!
//! The monitor also runs elections that did not fit into a decision or that a failed predecessor
//! left unfinished, because the original caller may have disconnected.

mod copies;
mod disks;
mod fencing;
mod files;
mod monitor;
mod shared;
mod table;

pub(crate) use copies::BrokerCopies;
pub(crate) use disks::{disk_problem, log_disk_verdicts, space_problem};
pub(crate) use fencing::{DELAY_AFTER_URGENT, SessionGuard};
pub(crate) use files::ReportedFiles;
pub(crate) use monitor::{restore_leaders, watch_sessions};
pub(crate) use shared::BrokerSessions;
pub(crate) use table::SILENCE_MS_MIN;
