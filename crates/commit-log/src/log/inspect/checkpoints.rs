//! Reads the checkpoint files of a log directory for inspection.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use trimaran_types::{Offset, TopicPartition};

use super::Checkpointed;
use crate::dir::{
    CLEAN_SHUTDOWN, CleanShutdown, LOG_STARTS, RECOVERY_POINTS, StoredFlushedEnds,
    parse_checkpoint, parse_clean_shutdown,
};
use crate::disk::{Disk, atomic_file};
use crate::segment::partition_metadata;

/// The suffix of all offset checkpoint files.
const SUFFIX: &str = "-offset-checkpoint";

/// Returns whether `name` is that of an offset checkpoint file.
pub(super) fn is_checkpoint(name: &str) -> bool {
    name.ends_with(SUFFIX)
}

/// One checkpoint file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckpointFile {
    /// The file.
    pub path: PathBuf,
    /// The offsets, or `None` if the file is corrupt. The next start treats a corrupt file as
    /// empty.
    pub offsets: Option<BTreeMap<TopicPartition, Offset>>,
}

impl CheckpointFile {
    /// Returns the registered logs and their recovery points, if this is the recovery point
    /// checkpoint.
    pub(super) fn recovery_points(&self) -> Option<&BTreeMap<TopicPartition, Offset>> {
        self.offsets
            .as_ref()
            .filter(|_| self.has_name(RECOVERY_POINTS))
    }

    fn has_name(&self, name: &str) -> bool {
        self.path
            .file_name()
            .is_some_and(|file_name| file_name == name)
    }
}

impl Checkpointed {
    /// Extracts a partition's entries from a directory's checkpoint files.
    pub fn from_files(files: &[CheckpointFile], partition: &TopicPartition) -> Self {
        let offset = |name: &str| {
            let file = files.iter().find(|file| file.has_name(name))?;
            file.offsets.as_ref()?.get(partition).copied()
        };
        Self {
            recovery_point: offset(RECOVERY_POINTS),
            log_start: offset(LOG_STARTS),
            has_log_registry: files.iter().any(|file| file.recovery_points().is_some()),
            ..Self::default()
        }
    }
}

/// The clean shutdown marker file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CleanShutdownFile {
    /// The file.
    pub path: PathBuf,
    /// The content, or `None` if it is corrupt. The next start treats a corrupt marker as absent.
    pub marker: Option<CleanShutdown>,
}

/// Reads the clean shutdown marker in `dir`, if there is one.
pub fn inspect_clean_shutdown(
    disk: &dyn Disk,
    dir: &Path,
) -> io::Result<Option<CleanShutdownFile>> {
    let path = dir.join(CLEAN_SHUTDOWN);
    Ok(atomic_file::read_text(disk, &path)?.map(|text| {
        let marker = parse_clean_shutdown(&text);
        CleanShutdownFile { path, marker }
    }))
}

/// Reads the stored flushed end offsets of the logs in `dir` (ADR 0011).
pub fn inspect_flushed_ends(disk: &dyn Disk, dir: &Path) -> io::Result<StoredFlushedEnds> {
    StoredFlushedEnds::read(disk, dir)
}

/// Returns the stored flushed end offset of `partition`, whose log is in `dir`. Returns `None` if
/// there is none, or the topic id cannot be read.
pub fn stored_flushed_end(
    disk: &dyn Disk,
    dir: &Path,
    partition: &TopicPartition,
    ends: &StoredFlushedEnds,
) -> Option<Offset> {
    ends.get(partition_metadata::read(disk, dir)?, partition.partition)
}

/// Reads every checkpoint in `dir`, sorted by name.
pub fn inspect_checkpoints(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<CheckpointFile>> {
    let mut names: Vec<String> = disk
        .list(dir)?
        .into_iter()
        .filter(|entry| !entry.is_dir && is_checkpoint(&entry.name))
        .map(|entry| entry.name)
        .collect();
    names.sort();
    let mut files = Vec::new();
    for name in names {
        let path = dir.join(name);
        let text = atomic_file::read_text(disk, &path)?;
        let offsets = text.as_deref().and_then(parse_checkpoint);
        files.push(CheckpointFile { path, offsets });
    }
    Ok(files)
}
