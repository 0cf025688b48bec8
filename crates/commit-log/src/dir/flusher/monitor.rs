//! [`SyncEvent`] reports the duration of each sync, for metrics and slow-disk warnings.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use super::SyncTarget;

/// A sync that takes this long is logged, because producers or consumers will have noticed it.
const SLOW_SYNC_THRESHOLD: Duration = Duration::from_secs(1);

/// A finished sync, whether it succeeded or failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncEvent {
    /// What was synced: one of [`Self::KINDS`].
    pub kind: &'static str,
    /// The duration of the sync.
    pub duration: Duration,
    /// The number of partitions that waited for the sync.
    pub waiting_partitions: usize,
}

impl SyncEvent {
    /// The kinds of sync: the flush journal, a segment file and a directory.
    pub const KINDS: [&'static str; 3] = ["journal", "segment", "folder"];
}

type Observer = Box<dyn Fn(SyncEvent) + Send + Sync>;

/// Reports finished syncs to an observer.
#[derive(Default)]
pub(super) struct SyncMonitor {
    observer: OnceLock<Observer>,
}

/// Times a running sync.
pub(super) struct SyncTimer {
    kind: &'static str,
    log_dir: Option<Arc<Path>>,
    waiting_requests: usize,
    started_at: Instant,
}

impl SyncTimer {
    /// Starts timing a sync of `target`.
    pub(super) fn start(target: &SyncTarget, waiting_requests: usize) -> Self {
        let (kind, log_dir) = match target {
            SyncTarget::File { log_dir, .. } => ("segment", Some(log_dir)),
            SyncTarget::Directory(_, dir) => ("folder", Some(dir)),
            SyncTarget::Journal(..) => ("journal", None),
            SyncTarget::JournalReclaim(_) => ("segment", None),
        };
        Self {
            kind,
            log_dir: log_dir.cloned(),
            waiting_requests,
            started_at: Instant::now(),
        }
    }
}

impl SyncMonitor {
    /// Sets the observer. Only the first call takes effect.
    pub(super) fn set(&self, observer: Observer) {
        if self.observer.set(observer).is_err() {
            tracing::error!("a sync observer is already set; ignoring the new one");
        }
    }

    /// Reports a finished sync, and logs a warning if it was slow.
    pub(super) fn record(&self, timer: &SyncTimer) {
        let (what, waited, took) = (
            timer.kind,
            timer.waiting_requests,
            timer.started_at.elapsed(),
        );
        if took >= SLOW_SYNC_THRESHOLD {
            let log = timer.log_dir.as_deref().and_then(Path::file_name);
            tracing::warn!(
                what,
                ?log,
                ?took,
                waited,
                "slow sync: the disk is slow or busy"
            );
        }
        if let Some(observer) = self.observer.get() {
            observer(SyncEvent {
                kind: what,
                duration: took,
                waiting_partitions: waited,
            });
        }
    }
}
