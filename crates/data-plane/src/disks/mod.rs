//! [`LogDisks`]: the measurements of this broker's log directories, and the controller's verdict on
//! those of all brokers (ADR 0050).
//!
//! The heartbeat thread runs the measurements and exchanges them for the verdict, because a sick disk
//! can block every other thread.

mod timed;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use trimaran_clock::ClusterClock;
use trimaran_commit_log::{DirHealth, Disk, LogDir, OpenMode};
use trimaran_disk_health::{DiskFault, DiskMonitor, DiskStatus, MonitorThread, PROBE_CONTENT};
use trimaran_types::DirectoryId;

use timed::TimedDisk;

/// The most blocking threads that the writes to one slow directory occupy.
const SLOW_WRITES_MAX: usize = 16;

#[derive(Debug)]
struct LogDisk {
    id: DirectoryId,
    disk: Arc<dyn Disk>,
    health: Arc<DirHealth>,
    monitor: Arc<DiskMonitor>,
    slow_writes: Arc<Semaphore>,
}

/// The timed log directories of a broker.
#[derive(Debug, Default)]
pub struct LogDisks {
    disks: Vec<LogDisk>,
    bypassed: Mutex<BTreeMap<DirectoryId, u32>>,
    clock: ClusterClock,
}

impl LogDisks {
    /// Creates an empty set, whose files get their modification times from `clock`.
    pub fn new(clock: ClusterClock) -> Self {
        Self {
            clock,
            ..Self::default()
        }
    }

    /// Lets `open` open the directory at `path` on a file system that times its calls.
    ///
    /// # Errors
    /// Returns the error of `open`.
    pub fn add<E>(
        &mut self,
        disk: &Arc<dyn Disk>,
        path: &Path,
        open: impl FnOnce(Arc<dyn Disk>) -> Result<LogDir, E>,
    ) -> Result<LogDir, E> {
        let monitor = DiskMonitor::new(path);
        let disk: Arc<dyn Disk> = Arc::new(TimedDisk {
            inner: Arc::clone(disk),
            monitor: Arc::clone(&monitor),
            clock: self.clock.clone(),
        });
        let dir = open(Arc::clone(&disk))?;
        self.disks.push(LogDisk {
            id: dir.directory_id(),
            disk,
            health: Arc::clone(&dir.context().health),
            monitor,
            slow_writes: Arc::new(Semaphore::new(SLOW_WRITES_MAX)),
        });
        Ok(dir)
    }

    /// Measures the directories until the future is dropped.
    pub async fn watch(&self) {
        let watches = self.disks.iter().map(|log_disk| {
            let disk = Arc::clone(&log_disk.disk);
            let health = Arc::clone(&log_disk.health);
            let monitor = Arc::clone(&log_disk.monitor);
            let run_probe = move |path: &Path| {
                let space = path.parent().and_then(|directory| disk.space(directory));
                monitor.set_free_bytes(space.map(|(_, free)| free));
                probe(disk.as_ref(), &health, path)
            };
            log_disk.monitor.watch(MonitorThread::Dedicated, run_probe)
        });
        join_all(watches).await;
        std::future::pending().await
    }

    /// Returns the state of each directory that is in service. Once all have failed, it returns the causes
    /// instead, because the broker is about to exit and only the controller can then report them.
    pub fn statuses(&self) -> Vec<(DirectoryId, DiskStatus)> {
        let mut working = Vec::new();
        let mut failed = Vec::new();
        for log_disk in &self.disks {
            let mut status = log_disk.monitor.status();
            if let Some(failure) = log_disk.health.failure() {
                status.fault = Some(DiskFault::failing(failure.cause.to_string()));
                failed.push((log_disk.id, status));
            } else {
                working.push((log_disk.id, status));
            }
        }
        if working.is_empty() { failed } else { working }
    }

    /// Returns the bypassed directories of all brokers, with their severity.
    pub fn bypassed(&self) -> BTreeMap<DirectoryId, u32> {
        self.bypassed.lock().clone()
    }

    /// Stores the controller's verdict. An incomplete one only adds to the previous verdict.
    pub fn set_bypassed(&self, directories: &BTreeMap<DirectoryId, u32>, is_incomplete: bool) {
        let mut bypassed = self.bypassed.lock();
        if !is_incomplete {
            bypassed.clear();
        }
        bypassed.extend(directories);
    }

    /// Returns whether calls to the directory currently take a second or more.
    pub(crate) fn is_stalled(&self, id: DirectoryId) -> bool {
        let log_disk = self.disks.iter().find(|log_disk| log_disk.id == id);
        log_disk.is_some_and(|log_disk| log_disk.monitor.status().latency_ms >= 1_000)
    }

    /// Returns the permits for blocking threads, if writes to the directory would hold up other tasks.
    pub(crate) fn slow_write_permits(&self, id: DirectoryId) -> Option<Arc<Semaphore>> {
        let log_disk = self.disks.iter().find(|log_disk| log_disk.id == id)?;
        let may_block = log_disk.monitor.may_block_writes();
        may_block.then(|| Arc::clone(&log_disk.slow_writes))
    }
}

fn probe(disk: &dyn Disk, health: &DirHealth, path: &Path) -> io::Result<()> {
    if health.failure().is_some() {
        return Ok(());
    }
    let file = disk.open(path, OpenMode::OrCreate)?;
    file.write_all_at(0, PROBE_CONTENT)?;
    file.sync_data()?;
    file.drop_page_cache();
    file.read_at(0, PROBE_CONTENT.len(), &mut Vec::new())
        .map(drop)
}
