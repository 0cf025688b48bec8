//! [`Replicas`]: the partition replicas of this broker.
//!
//! Opens them at the start, finds them for every request, serves followers, keeps the directory's
//! checkpoints, and ends them in order. What to do with each is for the metadata to say; that is
//! carried here by `assignments`.
//!
//! A log that is damaged or gone is reported to the controllers and begun anew once nobody counts
//! on it; what is left of it is kept (P-CORRUPT). A log that nobody asks for is set aside, never deleted (P-TOMBSTONE); one whose deletion is
//! committed is renamed at once and removed in the background.

mod by_time;
mod checkpoints;
mod client;
mod create;
mod damage;
mod damaged;
mod data_dirs;
mod delete;
mod failure_watch;
mod fetch;
mod follower_reads;
mod follower_session;
mod found_logs;
mod leader_proof;
mod marker_keeper;
mod open_all;
mod open_one;
mod overview;
mod quarantine;
mod report;
mod shutdown;
mod single_flight;
mod space_watch;
mod table;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use tokio_util::task::TaskTracker;
use trimaran_types::DirectoryId;

use crate::context::BrokerContext;
use crate::isr_changes::IsrChanges;
use crate::partition::BrokerParts;

pub use create::CreateError;
pub(crate) use damaged::Suspected;
pub use data_dirs::{DataDir, DataDirs};
pub use follower_reads::ReplicaState;
pub use follower_session::{FollowerSession, Hurry};
pub use marker_keeper::{MarkerKeeper, marker_in};
pub use open_all::{OpenAllError, OpenProgress, OpenReport};
pub use overview::{DataDirStatus, LogDirContent, ReplicaInDir};
pub use report::DamageReport;
pub use table::ReplicaTable;

/// The replicas of this broker, and what they share.
#[derive(Debug)]
pub struct Replicas {
    context: BrokerContext,
    dirs: DataDirs,
    table: Arc<ReplicaTable>,
    /// What the owners share.
    parts: Arc<BrokerParts>,
    /// One token for each append that is not answered yet; closed when this broker resigns.
    appends: TaskTracker,
    leader_proof: leader_proof::LeaderProof,
    searches: by_time::Searches,
    reports: report::Reports,
    /// Damaged replicas that were begun anew in this run.
    begun_anew: AtomicU64,
    marker_keeper: OnceLock<Arc<dyn MarkerKeeper>>,
}

impl Replicas {
    /// Over the directories `dirs`; no replica is open yet.
    #[must_use]
    pub fn new(context: BrokerContext, dirs: DataDirs) -> Arc<Self> {
        Arc::new(Self {
            dirs,
            table: Arc::default(),
            parts: Arc::new(BrokerParts {
                failures: Arc::clone(&context.failures),
                ..BrokerParts::new(context.broker_id, &context.replication)
            }),
            appends: TaskTracker::new(),
            leader_proof: leader_proof::LeaderProof::new(context.clone()),
            searches: by_time::Searches::default(),
            reports: report::Reports::default(),
            begun_anew: AtomicU64::new(0),
            marker_keeper: OnceLock::new(),
            context,
        })
    }

    /// The open replicas.
    #[must_use]
    pub const fn table(&self) -> &Arc<ReplicaTable> {
        &self.table
    }

    /// The log directories.
    #[must_use]
    pub const fn dirs(&self) -> &DataDirs {
        &self.dirs
    }

    /// Where the leaders' ISR changes gather.
    #[must_use]
    pub fn isr_changes(&self) -> &IsrChanges {
        &self.parts.isr_changes
    }

    /// What the replicas share with the rest of the broker.
    #[must_use]
    pub const fn context(&self) -> &BrokerContext {
        &self.context
    }

    /// The log directories that have failed, for good: heartbeats report them. Those that failed before this call
    /// are news, too.
    #[must_use]
    pub fn failed_dirs(&self) -> watch::Receiver<Vec<DirectoryId>> {
        let mut failed = self.dirs.failed.subscribe();
        if !failed.borrow().is_empty() {
            failed.mark_changed();
        }
        failed
    }

    /// Bytes of appends that wait for their acknowledgement.
    #[must_use]
    pub fn waiting_append_bytes(&self) -> usize {
        self.parts.append_budget.used_bytes()
    }
}

#[cfg(test)]
mod replicas_test;
