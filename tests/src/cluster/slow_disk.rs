//! [`SlowDisk`]: all nodes on one disk whose syncs take as long as a test says, and on which a folder can hang.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use super::ClusterSpec;

const SOURCE: &str = include_str!("slow-disk.c");

/// A preloaded library that delays every node's syncs. The delay is initially zero.
#[derive(Debug)]
pub struct SlowDisk {
    folder: TempDir,
}

impl SlowDisk {
    /// Compiles the library; `None`, and why, where there is no C compiler.
    pub fn build() -> Result<Option<Self>> {
        let folder = tempfile::tempdir().context("no folder for the slow disk")?;
        let disk = Self { folder };
        let source = disk.folder.path().join("slow-disk.c");
        std::fs::write(&source, SOURCE)?;
        let mut compiler = Command::new("cc");
        compiler.args(["-O2", "-shared", "-fPIC", "-o"]);
        let compiled = compiler
            .arg(disk.library())
            .arg(source)
            .arg("-ldl")
            .output();
        match compiled {
            Ok(output) => {
                let reason = String::from_utf8_lossy(&output.stderr).into_owned();
                ensure!(output.status.success(), "the slow disk: {reason}");
                Ok(Some(disk))
            }
            Err(error) => {
                println!("skipped: no C compiler here: {error}");
                Ok(None)
            }
        }
    }

    /// `spec` with all of its nodes on this disk.
    pub fn apply_to(&self, spec: ClusterSpec) -> ClusterSpec {
        spec.environment("LD_PRELOAD", self.library())
            .environment("SLOW_DISK", self.control_file())
            .environment("HUNG_FOLDER", self.hung_link())
            .environment("HUNG_CALLS", self.hung_calls())
    }

    /// Blocks every open, write and sync of a file below `folder` until [`SlowDisk::release`].
    pub fn hang(&self, folder: &Path) -> Result<()> {
        std::os::unix::fs::symlink(folder, self.hung_link()).context("cannot hang the folder")
    }

    /// Lets the blocked calls continue.
    pub fn release(&self) -> Result<()> {
        std::fs::remove_file(self.hung_link()).context("no folder hangs")
    }

    /// How many calls were blocked whose kind is `call` (`open`, `write` or `sync`) and whose path contains `part`.
    pub fn blocked_calls(&self, call: &str, part: &str) -> usize {
        let calls = std::fs::read_to_string(self.hung_calls()).unwrap_or_default();
        let matches = |line: &&str| line.starts_with(call) && line.contains(part);
        calls.lines().filter(matches).count()
    }

    fn hung_link(&self) -> PathBuf {
        self.folder.path().join("hung-folder")
    }

    fn hung_calls(&self) -> PathBuf {
        self.folder.path().join("hung-calls")
    }

    /// From now on each sync that begins takes so long.
    pub fn set_sync_time(&self, time: Duration) -> Result<()> {
        // Write and rename, so that no process reads a partial value.
        let temporary = self.control_file().with_extension("new");
        std::fs::write(&temporary, time.as_micros().to_string())?;
        std::fs::rename(temporary, self.control_file()).context("cannot update the sync delay")
    }

    fn library(&self) -> PathBuf {
        self.folder.path().join("slow-disk.so")
    }

    fn control_file(&self) -> PathBuf {
        self.folder.path().join("microseconds")
    }
}
