//! [`DirState`]: the directory-wide state that recovery uses for every log.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{
    CheckpointFile, Checkpointed, CleanShutdownFile, inspect_checkpoints, inspect_clean_shutdown,
    inspect_flushed_ends, stored_flushed_end,
};
use crate::dir::journal::ReadThroughJournal;
use crate::dir::{StoredFlushedEnds, parse_partition_dir};
use crate::disk::Disk;

/// The checkpoints, flushed end offsets, shutdown marker and journal of a log directory.
#[derive(Debug)]
pub struct DirState {
    /// Its checkpoints, by name.
    pub checkpoints: Vec<CheckpointFile>,
    /// The stored flushed end offsets.
    pub flushed_ends: StoredFlushedEnds,
    /// The clean shutdown marker.
    pub clean_shutdown: Option<CleanShutdownFile>,
    journal: ReadThroughJournal,
}

impl DirState {
    /// Reads the state in `logs_dir`. Any of the files may be missing.
    pub fn read(disk: Arc<dyn Disk>, logs_dir: &Path) -> io::Result<Self> {
        Ok(Self {
            checkpoints: inspect_checkpoints(disk.as_ref(), logs_dir)?,
            flushed_ends: inspect_flushed_ends(disk.as_ref(), logs_dir)?,
            clean_shutdown: inspect_clean_shutdown(disk.as_ref(), logs_dir)?,
            journal: ReadThroughJournal::open(disk, logs_dir)?,
        })
    }

    /// Returns a view of the directory with its journal replayed.
    pub fn disk(&self) -> Arc<dyn Disk> {
        self.journal.disk()
    }

    /// Returns the checkpointed state of the log in `dir`. It is empty for a retired log.
    pub fn checkpointed(&self, dir: &Path) -> Checkpointed {
        let name = dir.file_name().and_then(|name| name.to_str());
        let Some(partition) = name.and_then(parse_partition_dir) else {
            return Checkpointed::default();
        };
        let disk = self.journal.disk();
        Checkpointed {
            flushed_end: stored_flushed_end(disk.as_ref(), dir, &partition, &self.flushed_ends)
                .map(|end| end.max(self.journal.flushed_end(&partition).unwrap_or(end))),
            journalled_bytes: self.journal.journal_only_bytes(dir),
            clean_shutdown: self
                .clean_shutdown
                .as_ref()
                .is_some_and(|file| file.marker.is_some()),
            ..Checkpointed::from_files(&self.checkpoints, &partition)
        }
    }
}
