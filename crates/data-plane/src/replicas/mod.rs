//! [`Replicas`]: the partition replicas of this broker.
//!
//! It opens them at start-up, looks them up for requests, serves follower fetches, writes the
//! directory checkpoints and shuts the replicas down. `assignments` applies the metadata to them.
//!
//! A corrupt or missing log is reported to the controllers and recreated once the partition no
//! longer depends on it. Its remains are preserved (P-CORRUPT). A log that the metadata does not
//! explain is set aside, never deleted (P-TOMBSTONE). A log whose deletion is committed is renamed
//! immediately and removed in the background.

mod admission;
mod checkpoints;
mod client;
mod create;
mod damage;
mod data_dirs;
mod delete;
mod dir_moves;
mod dir_space;
mod failure_watch;
mod fetch;
mod follower_session;
mod leader_proof;
mod lost_start;
mod moved_logs;
mod open_all;
mod overview;
mod panics;
mod parking;
mod read_delegation;
mod report;
mod salvage;
mod saved_tails;
mod send_window;
mod set_aside_watch;
mod shutdown;
mod space_watch;
mod startup_scan;
mod straggler_watch;
mod table;
mod timestamp_search;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;
use trimaran_metadata::ImageDelta;
use trimaran_types::{DirectoryId, Offset, TopicIdPartition, TopicPartition};

use crate::byte_budget::ByteBudget;
use crate::context::BrokerContext;
use crate::isr_changes::IsrChanges;
use crate::partition::{AppendObserver, BrokerShared, RemoteShared};
use crate::producer_budget::ProducerBudget;

pub use admission::WaitingReplica;
pub(crate) use checkpoints::checkpoint_before_deletion;
pub use client::{MarkerWriter, ReplicaState, marker_in};
pub use create::CreateError;
pub(crate) use damage::CorruptionOutcome;
pub use data_dirs::{DataDir, DataDirs};
pub use dir_moves::DirMove;
pub(crate) use dir_moves::ReadyCopy;
pub use dir_space::DirSpace;
pub(crate) use fetch::leads_in;
pub use follower_session::{FetchInterrupt, FollowerSession, PipelinedSession};
pub use open_all::{OpenAllError, OpenProgress, OpenReport};
pub use overview::{DataDirStatus, LogDirContent, ReplicaInDir};
pub use report::DamageReport;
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
    /// The number of owners that have panicked since start-up.
    panic_count: AtomicU64,
    read_count: AtomicU64,
    marker_writer: OnceLock<Arc<dyn MarkerWriter>>,
    /// The high watermarks of the logs that are parked, moving or not open yet, or whose owners have
    /// panicked. The checkpoints list them under their parked names.
    closed_high_watermarks: Mutex<BTreeMap<TopicIdPartition, Offset>>,
    /// The in-sync replicas for which the disks had no log when this process started.
    uncreated_at_startup: Mutex<Vec<TopicPartition>>,
    /// The replicas that this process has salvaged, until the metadata reflects their losses.
    new_salvages: Mutex<BTreeSet<TopicIdPartition>>,
    saved_tails: saved_tails::SavedTails,
    moves: dir_moves::DirMoves,
    admission: admission::Admission,
    /// `log.dir.min.free.percent`.
    min_free_percent: AtomicU8,
    /// The last measurement of each directory.
    space: Mutex<BTreeMap<DirectoryId, DirSpace>>,
    isr_shrinks: AtomicU64,
    isr_expansions: AtomicU64,
}

impl Replicas {
    /// Creates the replica set for `dirs`, with no replica open yet.
    #[must_use]
    pub fn new(context: BrokerContext, dirs: DataDirs) -> Arc<Self> {
        Arc::new(Self {
            dirs,
            table: Arc::default(),
            shared: Arc::new(BrokerShared {
                disks: Arc::clone(&context.disks),
                failures: Arc::clone(&context.failures),
                cluster_clock: context.clock.clone(),
                ..BrokerShared::new(context.broker_id, &context.replication)
            }),
            appends: TaskTracker::new(),
            leader_proof: leader_proof::LeaderProof::new(context.clone()),
            searches: timestamp_search::SearchLimiter::default(),
            reports: report::Reports::default(),
            recreated_count: AtomicU64::new(0),
            panic_count: AtomicU64::new(0),
            read_count: AtomicU64::new(0),
            marker_writer: OnceLock::new(),
            closed_high_watermarks: Mutex::default(),
            uncreated_at_startup: Mutex::default(),
            new_salvages: Mutex::default(),
            saved_tails: Mutex::default(),
            moves: dir_moves::DirMoves::default(),
            admission: admission::Admission::default(),
            min_free_percent: AtomicU8::new(0),
            space: Mutex::default(),
            isr_shrinks: AtomicU64::new(0),
            isr_expansions: AtomicU64::new(0),
            context,
        })
    }

    /// Sets the function that receives the times of each acknowledged append. Only the first call
    /// has an effect.
    pub fn observe_append_times(&self, observer: Arc<dyn AppendObserver>) {
        self.shared.append_observer.get_or_init(|| observer);
    }

    /// Returns how many replicas have left and how many have joined the ISRs of the partitions that
    /// this broker leads.
    pub fn isr_change_counts(&self) -> [u64; 2] {
        [&self.isr_shrinks, &self.isr_expansions].map(|it| it.load(Ordering::Relaxed))
    }

    pub(crate) fn count_isr_changes(&self, delta: &ImageDelta) {
        for change in &delta.partitions {
            if let (Some(old), Some(new)) = (&change.old, &change.new)
                && new.leader == Some(self.context.broker_id)
            {
                for (counter, members, others) in [
                    (&self.isr_shrinks, &old.isr, &new.isr),
                    (&self.isr_expansions, &new.isr, &old.isr),
                ] {
                    counter.fetch_add(
                        members.iter().filter(|it| !others.contains(it)).count() as u64,
                        Ordering::Relaxed,
                    );
                }
            }
        }
    }

    /// Returns the budget of the appends that are waiting for acknowledgement.
    pub fn append_budget(&self) -> &ByteBudget {
        &self.shared.append_budget
    }

    /// Returns the budget for the producers of all logs.
    pub fn producer_budget(&self) -> &ProducerBudget {
        &self.shared.producer_budget
    }

    pub(crate) fn remote_shared(&self) -> &RemoteShared {
        &self.shared.remote
    }

    /// Returns the name of each cache of the logs, and how often its limit has caused an eviction.
    pub fn cache_evictions(&self) -> Vec<(&'static str, u64)> {
        let mut caches = Vec::new();
        // All directories share these caches.
        if let Some(dir) = self.dirs.iter().next() {
            let context = dir.dir.context();
            caches.push(("tails", context.tails.evictions()));
            caches.push(("open_files", context.files.evictions()));
            caches.push(("read_buffers", context.buffers.evictions()));
        }
        if let Some(storage) = self.shared.remote.storage.get() {
            caches.push(("remote", storage.reader.cache_evictions()));
        }
        caches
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
