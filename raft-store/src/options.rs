//! [`StoreOptions`]: the store's memory limits and hooks.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use trimaran_disk_health::DiskMonitor;

/// A point in the writer's cycle at which a test can inject a failure or crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriterStep {
    /// A group of writes is ready but not yet written.
    BeforeWrite,
    /// The group is written to the database and readable, but not yet synced.
    Written,
    /// The group is synced, but its callers have not been notified.
    Synced,
    /// Superseded snapshots have been removed.
    Swept,
}

/// The store's memory limits, sync observer and crash-test hook.
#[derive(Clone)]
pub struct StoreOptions {
    /// The memory of the recent-entry cache; see [`crate::AppCodec::memory_bytes`]. Unwritten
    /// entries are retained even above this limit.
    pub recent_entries_bytes_max: usize,
    /// Maximum bytes of entries queued for the writer. `append` waits when the limit is reached.
    pub pending_bytes_max: usize,
    /// Maximum bytes that one read for replication returns. The first entry is always returned.
    pub read_bytes_max: usize,
    /// Times the reads, writes and syncs of the log.
    pub monitor: Arc<DiskMonitor>,
    /// Called with the duration of each sync.
    pub on_sync: Option<Arc<dyn Fn(Duration) + Send + Sync>>,
    /// Called by the writer between steps. An error is treated as a disk failure.
    pub on_step: Option<Arc<dyn Fn(WriterStep) -> io::Result<()> + Send + Sync>>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            recent_entries_bytes_max: 32 * 1024 * 1024,
            pending_bytes_max: 64 * 1024 * 1024,
            read_bytes_max: 4 * 1024 * 1024,
            monitor: DiskMonitor::new(Path::new("")),
            on_sync: None,
            on_step: None,
        }
    }
}

impl std::fmt::Debug for StoreOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoreOptions")
            .field("recent_entries_bytes_max", &self.recent_entries_bytes_max)
            .field("pending_bytes_max", &self.pending_bytes_max)
            .field("read_bytes_max", &self.read_bytes_max)
            .finish_non_exhaustive()
    }
}
