//! [`LogRetention`]: the task that deletes expired segments.
//!
//! Each round gets the new log start offset from every replica, persists the offsets with one write
//! per directory, and only then detaches the segments. Their files are removed after a delay,
//! outside the owners' tasks. Files left by a shutdown are removed when the log is next opened.
//!
//! Replicas can also trigger work between rounds: segments emptied by DeleteRecords are deleted
//! immediately, and on a full disk files are removed without the delay. The delay exists only so
//! that operators can recover a file. Readers keep their open handles.
//!
//! Each directory has reserved space so that log start offsets can be written on a full disk. It is
//! allocated at start-up and refilled after files are removed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use trimaran_commit_log::{DeletedSegments, RESERVE_BYTES_DEFAULT, Remover, RetentionOutcome};
use trimaran_types::DirectoryId;

use crate::partition::{PartitionHandle, RetentionRequests, RetentionTrigger};
use crate::replicas::{DataDir, Replicas};

/// The maximum number of replicas that are checked concurrently.
const CONCURRENT_CHECKS_MAX: usize = 32;

/// Enforces retention in all log directories.
#[derive(Debug)]
pub struct LogRetention {
    replicas: Arc<Replicas>,
    initial_delay: Duration,
    interval: Duration,
}

/// Enforces retention in one directory, so that a hung disk does not delay the others.
#[derive(Debug)]
struct DirRetention {
    replicas: Arc<Replicas>,
    dir: DirectoryId,
    triggers: RetentionTrigger,
    removals: Removals,
}

/// A replica that has segments to delete.
struct Deletable {
    handle: PartitionHandle,
    retained: RetentionOutcome,
}

impl LogRetention {
    /// Creates a task that runs its first round after `initial_delay`, and then one every
    /// `interval`.
    pub fn new(replicas: Arc<Replicas>, initial_delay: Duration, interval: Duration) -> Self {
        Self {
            replicas,
            initial_delay,
            interval,
        }
    }

    /// Runs until dropped.
    pub async fn run(self) {
        let dirs = self.replicas.dirs().iter();
        let retentions: Vec<_> = dirs
            .map(|dir| DirRetention {
                replicas: Arc::clone(&self.replicas),
                dir: dir.id(),
                triggers: dir.retention().clone(),
                removals: Removals::new(Arc::clone(&dir.dir().context().remover)),
            })
            .map(|retention| retention.run(self.initial_delay, self.interval))
            .collect();
        futures_util::future::join_all(retentions).await;
    }
}

impl DirRetention {
    async fn run(mut self, initial_delay: Duration, interval: Duration) {
        let mut next_round = Instant::now() + initial_delay;
        let mut recount = None;
        loop {
            self.fill_reserve().await;
            let wake_at = self
                .removals
                .next_due()
                .map_or(next_round, |at| at.min(next_round));
            let triggered = tokio::select! {
                triggered = self.triggers.next() => triggered,
                () = self.removals.wait_for_removal() => RetentionRequests::default(),
                () = tokio::time::sleep_until(wake_at) => RetentionRequests::default(),
            };
            self.removals.remove_due(Instant::now());
            let mut handles = self.replicas.table().all();
            handles.retain(|handle| handle.directory_id() == self.dir);
            if Instant::now() >= next_round {
                self.apply_retention(handles).await;
                next_round = Instant::now() + interval;
                // The count covers all directories, so a hung one must not be waited for.
                if recount.as_ref().is_none_or(JoinHandle::is_finished) {
                    let replicas = Arc::clone(&self.replicas);
                    recount = Some(trimaran_runtime::spawn_blocking(move || {
                        replicas.dirs().recount_set_aside()
                    }));
                }
            } else if !triggered.records_deleted.is_empty() {
                handles.retain(|handle| triggered.records_deleted.contains(&handle.id()));
                self.apply_retention(handles).await;
            }
            self.remove_pending_if_disk_full().await;
        }
    }

    /// Removes all pending files without their delay if the disk is full.
    async fn remove_pending_if_disk_full(&mut self) {
        if self.removals.is_empty() {
            return;
        }
        let (replicas, dir) = (Arc::clone(&self.replicas), self.dir);
        let has_space = trimaran_runtime::spawn_blocking(move || replicas.has_free_space(dir));
        match has_space.await {
            Ok(true) => {}
            Ok(false) => self.removals.remove_all(),
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot check free space: a task has panicked, please report it"
                )
            }
        }
    }

    /// Grows the directory's reserved space as much as free space allows.
    async fn fill_reserve(&self) {
        let (replicas, dir) = (Arc::clone(&self.replicas), self.dir);
        let filled = trimaran_runtime::spawn_blocking(move || {
            let log_dir = replicas.dirs().get(dir);
            log_dir
                .filter(|log_dir| !log_dir.has_failed())
                .map(fill_reserve)
        });
        if let Err(error) = filled.await {
            tracing::error!(%error, "cannot reserve space: a task has panicked, please report it");
        }
    }

    /// Deletes the expired segments of these replicas.
    async fn apply_retention(&mut self, handles: Vec<PartitionHandle>) {
        let deletable: Vec<Deletable> = futures_util::stream::iter(handles)
            .map(|handle| async move {
                let retained = handle.retain().await?;
                crate::replicas::checkpoint_before_deletion(&handle).await;
                Some(Deletable { handle, retained })
            })
            .buffer_unordered(CONCURRENT_CHECKS_MAX)
            .filter_map(std::future::ready)
            .collect()
            .await;
        if deletable.is_empty() {
            return;
        }
        let (replicas, dir) = (Arc::clone(&self.replicas), self.dir);
        let written = trimaran_runtime::spawn_blocking(move || {
            let log_dir = replicas.dirs().get(dir);
            log_dir.map_or_else(Vec::new, |log_dir| persist_log_starts(log_dir, deletable))
        });
        match written.await {
            Ok(deletable_replicas) => {
                for replica in deletable_replicas {
                    self.delete(replica).await;
                }
            }
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot check for old segments: a task has panicked, please report it"
                )
            }
        }
    }

    /// Deletes a replica's expired segments in batches.
    async fn delete(&mut self, replica: Deletable) {
        let Deletable { handle, retained } = replica;
        while let Some(deleted) = handle.delete_segments(retained.log_start).await {
            tracing::info!(
                partition = %handle.topic(), log_start = %retained.log_start,
                segments = deleted.segments(), bytes = deleted.bytes(), "segments deleted"
            );
            let is_last_round = deleted.is_last_round();
            let synced = trimaran_runtime::spawn_blocking(move || {
                // A failed sync takes the directory offline, which is reported elsewhere.
                let synced = deleted.sync().is_ok();
                synced.then_some(deleted)
            });
            match synced.await {
                Ok(Some(deleted)) => self.removals.add(deleted).await,
                Ok(None) => return,
                Err(error) => {
                    tracing::error!(
                        %error,
                        "cannot delete segments: a task has panicked, please report it"
                    )
                }
            }
            if is_last_round {
                return;
            }
        }
    }
}

fn fill_reserve(log_dir: &DataDir) {
    let path = log_dir.dir().data_dir().display();
    let filled = log_dir.dir().fill_reserve(RESERVE_BYTES_DEFAULT);
    log_dir.has_reserve.store(true, Ordering::Release);
    match filled {
        Ok(reserved) if reserved < RESERVE_BYTES_DEFAULT => tracing::warn!(
            %path,
            reserved,
            wanted = RESERVE_BYTES_DEFAULT,
            "not enough free space for the reserve that retention needs on a full disk: free up \
             disk space"
        ),
        Ok(_) => {}
        Err(error) => tracing::error!(
            %path,
            %error,
            "cannot write the reserve that retention needs on a full disk"
        ),
    }
}

/// Persists the state that must be on disk before an expired segment's files are renamed, and
/// returns the replicas for which that succeeded. Blocks.
fn persist_log_starts(log_dir: &DataDir, mut deletable_replicas: Vec<Deletable>) -> Vec<Deletable> {
    if log_dir.has_failed() {
        return Vec::new();
    }
    let path = log_dir.dir().data_dir().display();
    // A failure in one log must not affect the others.
    deletable_replicas.retain(|replica| {
        let partition = replica.handle.topic();
        let synced = match replica.retained.rolled {
            true => log_dir.dir().sync_log(partition),
            false => Ok(()),
        };
        if let Err(error) = &synced {
            tracing::error!(
                %path,
                %partition,
                %error,
                "cannot delete old segments now; trying again at the next check"
            );
        }
        synced.is_ok()
    });
    if let Err(error) = log_dir.dir().write_log_starts() {
        tracing::error!(
            %path,
            %error,
            "cannot delete old segments now; trying again at the next check"
        );
        deletable_replicas.clear();
    }
    deletable_replicas
}

/// The maximum number of delayed removals. Beyond it, the earliest one runs immediately.
const PENDING_MAX: usize = 4_096;

/// The cap on a topic's removal delay.
const DELAY_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

/// The deleted segments of one directory, ordered by removal time.
///
/// Large files are removed incrementally, which takes seconds, so removal runs concurrently with
/// retention checks.
#[derive(Debug)]
struct Removals {
    remover: Arc<Remover>,
    pending: BTreeMap<(Instant, u64), DeletedSegments>,
    sequence: u64,
    /// Segments whose delay has expired.
    due: Vec<DeletedSegments>,
    /// The removal task in progress.
    running: Option<JoinHandle<()>>,
}

impl Removals {
    /// Creates an empty schedule for the directory of `remover`.
    const fn new(remover: Arc<Remover>) -> Self {
        Self {
            remover,
            pending: BTreeMap::new(),
            sequence: 0,
            due: Vec::new(),
            running: None,
        }
    }

    /// Returns whether no removal is waiting for its delay.
    fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns when the next removal is due.
    fn next_due(&self) -> Option<Instant> {
        self.pending.first_key_value().map(|((due, _), _)| *due)
    }

    /// Schedules the removal of segments whose files are already renamed.
    async fn add(&mut self, deleted: DeletedSegments) {
        let delay = Duration::from_millis(deleted.delay_ms()).min(DELAY_MAX);
        self.sequence += 1;
        self.pending
            .insert((Instant::now() + delay, self.sequence), deleted);
        if self.pending.len() > PENDING_MAX
            && let Some((_, first)) = self.pending.pop_first()
        {
            self.due.push(first);
        }
        while self.due.len() > PENDING_MAX {
            self.start_removal();
            self.wait_for_removal().await;
        }
    }

    /// Starts removing the files that are due and any leftover files of logs, unless a removal is
    /// in progress.
    fn remove_due(&mut self, now: Instant) {
        let later = self.pending.split_off(&(now, u64::MAX));
        let due = std::mem::replace(&mut self.pending, later);
        self.due.extend(due.into_values());
        self.start_removal();
    }

    /// Starts removing all pending files, ignoring their delay.
    fn remove_all(&mut self) {
        let all = std::mem::take(&mut self.pending);
        self.due.extend(all.into_values());
        self.start_removal();
    }

    /// Waits for the removal in progress. Never completes if there is none.
    async fn wait_for_removal(&mut self) {
        let Some(running) = &mut self.running else {
            return std::future::pending().await;
        };
        if let Err(error) = running.await {
            tracing::error!(%error, "cannot remove files: a task has panicked, please report it");
        }
        self.running = None;
    }

    fn start_removal(&mut self) {
        if self.running.is_some() || (self.due.is_empty() && !self.remover.has_pending()) {
            return;
        }
        let (due, remover) = (std::mem::take(&mut self.due), Arc::clone(&self.remover));
        self.running = Some(trimaran_runtime::spawn_blocking(move || {
            for deleted in due {
                if let Err(error) = deleted.remove() {
                    tracing::warn!(
                        %error,
                        "cannot remove the files of deleted segments, which take space until the \
                         next start"
                    );
                }
            }
            remover.remove_pending();
        }));
    }
}
