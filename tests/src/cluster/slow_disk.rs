//! [`SlowDisk`]: simulates a shared disk with configurable sync latency, on which I/O to a directory can be slow, hang or fail.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use super::ClusterSpec;
use super::preload::compile;

const SOURCE: &str = include_str!("slow-disk.c");

/// What happens to the affected calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskSymptom {
    /// Each takes 500 ms.
    Slow,
    /// None returns.
    Hung,
    /// Each fails with `EIO`.
    Failing,
}

/// A preloaded library that delays every node's syncs. The delay is initially zero.
#[derive(Debug)]
pub struct SlowDisk {
    dir: TempDir,
}

impl SlowDisk {
    /// Compiles the library. If there is no C compiler, prints the reason and returns `None`.
    pub fn build() -> Result<Option<Self>> {
        let dir = tempfile::tempdir().context("cannot create a directory for the slow disk")?;
        let disk = Self { dir };
        Ok(compile(SOURCE, &disk.library())?.then_some(disk))
    }

    /// Returns `spec` with the library preloaded into every node.
    pub fn apply_to(&self, spec: ClusterSpec) -> ClusterSpec {
        spec.environment("LD_PRELOAD", self.library())
            .environment("SLOW_DISK", self.control_file())
            .environment("DISK_FAULT", self.fault_link())
            .environment("HUNG_CALLS", self.hung_calls())
    }

    /// Blocks every open, write and sync of a file under `dir` until [`SlowDisk::release`].
    pub fn hang(&self, dir: &Path) -> Result<()> {
        self.inject(dir, &["open", "write", "sync"], DiskSymptom::Hung)
    }

    /// Like [`SlowDisk::apply_to`], but faults can also affect reads, each of which then costs a signal.
    pub fn apply_with_reads_to(&self, spec: ClusterSpec) -> ClusterSpec {
        self.apply_to(spec).environment("FAULTY_READS", "1")
    }

    /// Gives `symptom` to the `calls` (`open`, `read`, `write` or `sync`) under `dir` until [`SlowDisk::release`].
    pub fn inject(&self, dir: &Path, calls: &[&str], symptom: DiskSymptom) -> Result<()> {
        let (delay_ms, errno) = match symptom {
            DiskSymptom::Slow => (500, 0),
            DiskSymptom::Hung => (i32::MAX, 0),
            DiskSymptom::Failing => (0, rustix::io::Errno::IO.raw_os_error()),
        };
        let initials: String = calls.iter().map(|call| &call[..1]).collect();
        let fault = format!("{initials} {delay_ms} {errno} {}", dir.display());
        std::os::unix::fs::symlink(fault, self.fault_link()).context("cannot inject the fault")
    }

    /// Lets the blocked calls continue.
    pub fn release(&self) -> Result<()> {
        std::fs::remove_file(self.fault_link()).context("no directory is blocked")
    }

    /// Counts the blocked calls of kind `call` (`open`, `write` or `sync`) whose path contains
    /// `part`.
    pub fn blocked_calls(&self, call: &str, part: &str) -> usize {
        let calls = std::fs::read_to_string(self.hung_calls()).unwrap_or_default();
        let matches = |line: &&str| line.starts_with(call) && line.contains(part);
        calls.lines().filter(matches).count()
    }

    fn fault_link(&self) -> PathBuf {
        self.dir.path().join("fault")
    }

    fn hung_calls(&self) -> PathBuf {
        self.dir.path().join("hung-calls")
    }

    /// Sets the duration of every sync that starts after this call.
    pub fn set_sync_time(&self, time: Duration) -> Result<()> {
        // Write and rename, so that no process reads a partial value.
        let temporary = self.control_file().with_extension("new");
        std::fs::write(&temporary, time.as_micros().to_string())?;
        std::fs::rename(temporary, self.control_file()).context("cannot update the sync delay")
    }

    fn library(&self) -> PathBuf {
        self.dir.path().join("slow-disk.so")
    }

    fn control_file(&self) -> PathBuf {
        self.dir.path().join("microseconds")
    }
}
