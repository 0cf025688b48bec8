//! [`Replicas`]: the partition replicas of this broker.
//!
//! It opens them at start-up, looks them up for requests, serves follower fetches, writes the
//! directory checkpoints and shuts the replicas down. `assignments` applies the metadata to them.
//!
//! A corrupt or missing log is reported to the controllers and recreated once the partition no
//! longer depends on it. Its remains are preserved (P-CORRUPT). A log that the metadata does not
//! explain is set aside, never deleted (P-TOMBSTONE). A log whose deletion is committed is renamed
//! immediately and removed in the background.

mod checkpoints;
mod client;
mod create;
mod damage;
mod data_dirs;
mod delete;
mod failure_watch;
mod fetch;
mod follower_session;
mod leader_proof;
mod open_all;
mod overview;
mod read_delegation;
mod report;
mod send_window;
mod shutdown;
mod space_watch;
mod startup_scan;
mod straggler_watch;
mod table;
mod timestamp_search;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use tokio_util::task::TaskTracker;
use trimaran_types::DirectoryId;

use crate::context::BrokerContext;
use crate::isr_changes::IsrChanges;
use crate::partition::BrokerShared;

pub use client::{MarkerWriter, ReplicaState, marker_in};
pub use create::CreateError;
pub(crate) use damage::CorruptionOutcome;
pub use data_dirs::{DataDir, DataDirs};
pub use follower_session::{FetchInterrupt, FollowerSession, PipelinedSession};
pub use open_all::{OpenAllError, OpenProgress, OpenReport};
pub use overview::{DataDirStatus, LogDirContent, ReplicaInDir};
pub use report::DamageReport;
pub use straggler_watch::SlowDir;
pub use table::ReplicaTable;

/// The replicas of this broker and their shared state.
#[derive(Debug)]
pub struct Replicas {
    context: BrokerContext,
    dirs: DataDirs,
    table: Arc<ReplicaTable>,
    /// The state shared by the partition owners.
    shared: Arc<BrokerShared>,
    /// Tracks the appends in flight. Closed when this broker resigns.
    appends: TaskTracker,
    leader_proof: leader_proof::LeaderProof,
    searches: timestamp_search::SearchLimiter,
    reports: report::Reports,
    /// The number of corrupt replicas recreated since start-up.
    recreated_count: AtomicU64,
    read_count: AtomicU64,
    marker_writer: OnceLock<Arc<dyn MarkerWriter>>,
}

impl Replicas {
    /// Creates the replica set for `dirs`, with no replica open yet.
    #[must_use]
    pub fn new(context: BrokerContext, dirs: DataDirs) -> Arc<Self> {
        Arc::new(Self {
            dirs,
            table: Arc::default(),
            shared: Arc::new(BrokerShared {
                failures: Arc::clone(&context.failures),
                ..BrokerShared::new(context.broker_id, &context.replication)
            }),
            appends: TaskTracker::new(),
            leader_proof: leader_proof::LeaderProof::new(context.clone()),
            searches: timestamp_search::SearchLimiter::default(),
            reports: report::Reports::default(),
            recreated_count: AtomicU64::new(0),
            read_count: AtomicU64::new(0),
            marker_writer: OnceLock::new(),
            context,
        })
    }

    /// Returns the table of replicas.
    #[must_use]
    pub const fn table(&self) -> &Arc<ReplicaTable> {
        &self.table
    }

    /// Returns the log directories.
    #[must_use]
    pub const fn dirs(&self) -> &DataDirs {
        &self.dirs
    }

    /// Returns the queue of ISR proposals.
    #[must_use]
    pub fn isr_changes(&self) -> &IsrChanges {
        &self.shared.isr_changes
    }

    /// Returns the context that the replicas share with the rest of the broker.
    #[must_use]
    pub const fn context(&self) -> &BrokerContext {
        &self.context
    }

    /// Returns a receiver for the failed log directories, which heartbeats report. Earlier failures
    /// are marked as changed too.
    #[must_use]
    pub fn failed_dirs(&self) -> watch::Receiver<Vec<DirectoryId>> {
        let mut failed = self.dirs.failed.subscribe();
        if !failed.borrow().is_empty() {
            failed.mark_changed();
        }
        failed
    }

    /// Returns the total bytes of the appends that are waiting for acknowledgement.
    #[must_use]
    pub fn waiting_append_bytes(&self) -> usize {
        self.shared.append_budget.used_bytes()
    }
}

#[cfg(test)]
mod replicas_test;
