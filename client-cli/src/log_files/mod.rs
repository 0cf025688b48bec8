//! `trimaran log`: inspects partition files. Only `compare` contacts a broker or changes anything.

mod compare;
mod dump;
mod event_json;
mod event_text;
mod journal;
mod verify;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use clap::Subcommand;
use trimaran_commit_log::{
    DirState, Disk, Finding, InspectTargets, JournalFiles, JournalGroup, JournalSummary,
    OnInspectEvent, PartitionSummary, ReadOnlyDisk, RealDisk, Severity, find_inspect_targets,
    inspect_checkpoints, inspect_journal, inspect_partition, lost_partitions, parse_partition_dir,
};

use crate::connection::ConnectionOptions;
use crate::failure::{Failure, Result};
use crate::output::Printer;
use compare::CompareArguments;
use dump::DumpArguments;

/// Maximum number of attempts to read files that a running broker deletes concurrently.
const READ_ATTEMPTS_MAX: usize = 5;

/// The `log` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Show batches, records, indexes and checkpoints, in file order. Reports damage, and continues
    /// after it.
    Dump(DumpArguments),
    /// Check every byte and report problems. Exits with code 1 if records are damaged, except in
    /// directories that were set aside.
    Verify {
        /// A partition directory, the `logs` directory, or a broker's log directory.
        path: PathBuf,
    },
    /// Compare a stray or saved log with its partition, restore the missing records, or discard the log.
    Compare(CompareArguments),
}

impl LogCommand {
    pub(crate) async fn run(self, options: &ConnectionOptions, mut printer: Printer) -> Result {
        match self {
            Self::Dump(dump) => dump.run(&mut printer),
            Self::Verify { path } => verify::run(&path, &mut printer),
            Self::Compare(compare) => compare.run(&options.connect()?, &mut printer).await,
        }
    }
}

/// The partitions under the requested path, and the state that their logs directory stores about
/// them.
///
/// A broker may be running at the same time. Files that it deletes during the inspection count as
/// neither corruption nor a failure.
struct Inspection {
    disk: Arc<dyn Disk>,
    targets: InspectTargets,
    /// The identity of each partition directory, used to detect one that was recreated under the
    /// same name.
    dir_identities: BTreeMap<PathBuf, DirIdentity>,
    dir_state: DirState,
    journal: Option<JournalSummary>,
    is_one_partition: bool,
}

impl Inspection {
    fn find(path: &Path) -> Result<Self> {
        let targets = find_inspect_targets(&RealDisk, path).map_err(|error| {
            read_error(path, &error).try_next(
                "trimaran log verify DIR   (a broker's log.dirs, its logs directory, or one \
                 partition directory such as topic-0)",
            )
        })?;
        let logs_dir = targets.checkpoints.as_deref().unwrap_or(path).to_owned();
        Self::read(path, targets, &logs_dir).map_err(|error| read_error(&logs_dir, &error))
    }

    fn read(path: &Path, targets: InspectTargets, logs_dir: &Path) -> io::Result<Self> {
        let real = read_only_disk();
        let files = JournalFiles::in_dir(logs_dir);
        let mut skip_group = |_: &JournalGroup| ControlFlow::Continue(());
        let dir_identities = targets.partitions.iter();
        let dir_identities = dir_identities.filter_map(|dir| Some((dir.clone(), identity(dir)?)));
        let dir_identities = dir_identities.collect();
        let journal =
            retry_on_not_found(|| inspect_journal(real.as_ref(), &files, &mut skip_group))?;
        let dir_state = retry_on_not_found(|| DirState::read(Arc::clone(&real), logs_dir))?;
        Ok(Self {
            disk: dir_state.disk(),
            is_one_partition: targets.partitions == [path],
            targets,
            dir_identities,
            dir_state,
            journal,
        })
    }

    /// Inspects a partition. Returns `None` if it was deleted during the inspection, in which case
    /// the reported events must be discarded.
    ///
    /// # Errors
    /// Returns any I/O error. Returns [`ErrorKind::NotFound`] if old files of the partition were
    /// deleted during the inspection, because that alone may explain the problems that were found.
    fn inspect(
        &self,
        dir: &Path,
        on_event: &mut OnInspectEvent<'_>,
    ) -> io::Result<Option<PartitionSummary>> {
        let checkpointed = self.dir_state.checkpointed(dir);
        let files = list_files(dir);
        let inspected = inspect_partition(&self.disk, dir, &checkpointed, on_event);
        if identity(dir).is_none_or(|identity| self.dir_identities.get(dir) != Some(&identity)) {
            return Ok(None);
        }
        let is_good = |summary: &PartitionSummary| summary.worst < Some(Severity::Damage);
        if !inspected.as_ref().is_ok_and(is_good) && files.iter().any(|file| !file.exists()) {
            return Err(ErrorKind::NotFound.into());
        }
        inspected.map(Some)
    }

    /// Returns the partitions that are listed in the checkpoints but have no directory. The list is
    /// empty if only one partition was requested.
    fn find_lost_partitions(&self) -> Vec<(PartitionSummary, Finding)> {
        let Some(dir) = self.targets.checkpoints.as_deref() else {
            return Vec::new();
        };
        if self.is_one_partition {
            return Vec::new();
        }
        let mut lost = lost_partitions(&self.dir_state.checkpoints, dir, &self.targets.partitions);
        // Check again to rule out races: a deleted partition leaves the checkpoints before its
        // directory is removed, and a new partition has a directory by now.
        if !lost.is_empty()
            && let Ok(checkpoints) = inspect_checkpoints(read_only_disk().as_ref(), dir)
        {
            let other = lost_partitions(&checkpoints, dir, &[]);
            lost.retain(|(summary, _)| {
                identity(&summary.dir).is_none()
                    && other.iter().any(|(other, _)| other.dir == summary.dir)
            });
        }
        lost
    }

    /// Returns whether the directory was set aside: brokers ignore it, and operators keep it for
    /// its data.
    fn is_set_aside(dir: &Path) -> bool {
        let name = dir.file_name().and_then(|name| name.to_str());
        name.and_then(parse_partition_dir).is_none()
    }
}

/// Returns the file system, in a view that needs no write access.
fn read_only_disk() -> Arc<dyn Disk> {
    ReadOnlyDisk::wrap(Arc::new(RealDisk))
}

/// A directory's inode number and creation time. Both are needed to distinguish directories of the
/// same name, because the file system reuses inode numbers.
type DirIdentity = (u64, Option<SystemTime>);

/// Returns the identity of `dir`, or `None` if it does not exist.
fn identity(dir: &Path) -> Option<DirIdentity> {
    let metadata = std::fs::metadata(dir).ok()?;
    Some((metadata.ino(), metadata.created().ok()))
}

/// Returns the current entries of a directory.
fn list_files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// Runs `operation`, and retries it if a file was deleted while it ran.
fn retry_on_not_found<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..READ_ATTEMPTS_MAX {
        match operation() {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            result => return result,
        }
    }
    operation()
}

fn read_error(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("cannot read {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrently_deleted_partition_is_not_reported_as_damaged() {
        let logs = tempfile::tempdir().unwrap();
        let dirs = ["t-0", "t-1", "t-2"].map(|name| logs.path().join(name));
        for dir in &dirs {
            std::fs::create_dir(dir).unwrap();
            std::fs::write(dir.join("00000000000000000000.log"), b"").unwrap();
        }
        let points = logs.path().join("recovery-point-offset-checkpoint");
        std::fs::write(&points, "0\n2\nt 0 5\nt 9 5\n").unwrap();
        let inspection = Inspection::find(logs.path()).unwrap();
        let [deleted, recreated, unchanged] = &dirs;
        std::fs::remove_dir_all(deleted).unwrap();
        // Rename the old directory first, as a broker does, so that the new one gets a different
        // inode.
        std::fs::rename(recreated, logs.path().join("t-1.x-delete")).unwrap();
        std::fs::create_dir(recreated).unwrap();
        let mut on_event = |_: &trimaran_commit_log::InspectEvent<'_>| ControlFlow::Continue(());
        assert_eq!(inspection.inspect(deleted, &mut on_event).unwrap(), None);
        assert_eq!(inspection.inspect(recreated, &mut on_event).unwrap(), None);
        assert!(
            inspection
                .inspect(unchanged, &mut on_event)
                .unwrap()
                .is_some()
        );
        let lost = |inspection: &Inspection| inspection.find_lost_partitions().len();
        assert_eq!(lost(&inspection), 1, "t-9 has no directory");
        std::fs::write(&points, "0\n0\n").unwrap();
        assert_eq!(lost(&inspection), 0, "t-9 is no longer in the checkpoint");
    }

    #[test]
    fn damage_is_not_reported_if_a_file_is_deleted_during_inspection() {
        let logs = tempfile::tempdir().unwrap();
        let dir = logs.path().join("t-0");
        std::fs::create_dir(&dir).unwrap();
        let segment = dir.join("00000000000000000000.log");
        std::fs::write(&segment, "no batch").unwrap();
        let inspection = Inspection::find(logs.path()).unwrap();
        let mut keep = |_: &trimaran_commit_log::InspectEvent<'_>| ControlFlow::Continue(());
        let damaged = inspection.inspect(&dir, &mut keep).unwrap().unwrap();
        assert_eq!(damaged.worst, Some(Severity::Damage));
        let mut delete = |_: &trimaran_commit_log::InspectEvent<'_>| {
            let _ = std::fs::remove_file(&segment);
            ControlFlow::Continue(())
        };
        let error = inspection.inspect(&dir, &mut delete).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
    }

    #[test]
    fn not_found_errors_are_retried_up_to_the_limit() {
        let mut attempts = 0;
        let result = retry_on_not_found(|| {
            attempts += 1;
            if attempts < 3 {
                Err(ErrorKind::NotFound.into())
            } else {
                Ok(attempts)
            }
        });
        assert_eq!(result.unwrap(), 3);
        let never: io::Result<()> = retry_on_not_found(|| Err(ErrorKind::NotFound.into()));
        assert_eq!(never.unwrap_err().kind(), ErrorKind::NotFound);
    }
}
