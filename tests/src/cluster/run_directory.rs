//! [`RunDirectory`]: a cluster's temporary directory, which is kept if the test fails.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tempfile::TempDir;
use trimaran_test_support::disk_tmp_dir;

use super::Storage;

/// The tmpfs mount that nearly every Linux machine has.
const TMPFS_DIR: &str = "/dev/shm";

/// A temporary directory that is deleted on drop unless `keep` was called.
#[derive(Debug)]
pub(super) struct RunDirectory {
    temp_dir: Option<TempDir>,
    path: PathBuf,
}

impl RunDirectory {
    pub(super) fn create(storage: Storage) -> Result<Self> {
        let memory = Path::new(TMPFS_DIR);
        let parent = match storage {
            Storage::Memory if memory.is_dir() => memory.to_owned(),
            Storage::Memory | Storage::Disk => disk_tmp_dir()?,
        };
        std::fs::create_dir_all(&parent)
            .with_context(|| format!("cannot create {}", parent.display()))?;
        let temp_dir = tempfile::Builder::new()
            .prefix("trimaran-test-")
            .tempdir_in(&parent)
            .with_context(|| format!("cannot create a directory in {}", parent.display()))?;
        let path = temp_dir.path().to_owned();
        Ok(Self {
            temp_dir: Some(temp_dir),
            path,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Prevents the directory from being deleted on drop.
    pub(super) fn keep(&mut self) {
        if let Some(temp_dir) = self.temp_dir.take() {
            self.path = temp_dir.keep();
        }
    }
}
