//! [`Removals`]: schedules the removal of deleted segments' files.
//!
//! Large files are removed incrementally, which takes seconds, so removal runs concurrently with
//! retention checks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;
use trimaran_commit_log::{DeletedSegments, Remover};

/// The maximum number of delayed removals. Beyond it, the earliest one runs immediately.
const PENDING_MAX: usize = 4_096;

/// The cap on a topic's removal delay.
const DELAY_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

/// The deleted segments of one directory, ordered by removal time.
#[derive(Debug)]
pub(super) struct Removals {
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
    pub(super) const fn new(remover: Arc<Remover>) -> Self {
        Self {
            remover,
            pending: BTreeMap::new(),
            sequence: 0,
            due: Vec::new(),
            running: None,
        }
    }

    /// Returns whether no removal is waiting for its delay.
    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns when the next removal is due.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.pending.first_key_value().map(|((due, _), _)| *due)
    }

    /// Schedules the removal of segments whose files are already renamed.
    pub(super) async fn add(&mut self, deleted: DeletedSegments) {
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
    pub(super) fn remove_due(&mut self, now: Instant) {
        let later = self.pending.split_off(&(now, u64::MAX));
        let due = std::mem::replace(&mut self.pending, later);
        self.due.extend(due.into_values());
        self.start_removal();
    }

    /// Starts removing all pending files, ignoring their delay.
    pub(super) fn remove_all(&mut self) {
        let all = std::mem::take(&mut self.pending);
        self.due.extend(all.into_values());
        self.start_removal();
    }

    /// Waits for the removal in progress. Never completes if there is none.
    pub(super) async fn wait_for_removal(&mut self) {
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
        self.running = Some(tokio::task::spawn_blocking(move || {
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
