//! `trimaran log`: the files of partitions, read offline. No broker is asked, nothing is written.

mod dump;
mod journal;
mod seen_json;
mod seen_text;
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
    OnInspectEvent, PartitionSummary, RealDisk, Severity, find_inspect_targets,
    inspect_checkpoints, inspect_journal, inspect_partition, lost_partitions, parse_partition_dir,
};

use crate::failure::{Failure, Result};
use crate::output::Printer;
use dump::DumpArguments;

/// How often files are looked at again that a running broker deletes meanwhile.
const LOOKS_MAX: usize = 5;

/// What to do with the files.
#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// Show batches, records, indexes and checkpoints, in the order of the files.
    Dump(DumpArguments),
    /// Check every byte and say what is wrong; exit code 1 when records are damaged, but for folders that
    /// were set aside.
    Verify {
        /// A partition's directory, the `logs` folder, or a broker's log directory.
        path: PathBuf,
    },
}

impl LogCommand {
    pub(crate) fn run(self, mut printer: Printer) -> Result {
        match self {
            Self::Dump(dump) => dump.run(&mut printer),
            Self::Verify { path } => verify::run(&path, &mut printer),
        }
    }
}

/// A path that was asked for, and what its directory says of it.
///
/// A broker may run beside: what it deletes meanwhile is no damage, and no failure.
struct Asked {
    disk: Arc<dyn Disk>,
    places: InspectTargets,
    /// Each partition's folder, to know it from one that was made anew under its name.
    folders: BTreeMap<PathBuf, Folder>,
    notes: DirState,
    journal: Option<JournalSummary>,
    is_one_partition: bool,
}

impl Asked {
    fn find(path: &Path) -> Result<Self> {
        let places = find_inspect_targets(&RealDisk, path).map_err(|error| {
            unreadable(path, &error).try_next(
                "trimaran log verify DIR   (a broker's log.dirs, its logs folder, or one topic-0 in it)",
            )
        })?;
        let logs_dir = places.checkpoints.as_deref().unwrap_or(path).to_owned();
        Self::read(path, places, &logs_dir).map_err(|error| unreadable(&logs_dir, &error))
    }

    fn read(path: &Path, places: InspectTargets, logs_dir: &Path) -> io::Result<Self> {
        let real: Arc<dyn Disk> = Arc::new(RealDisk);
        let files = JournalFiles::in_dir(logs_dir);
        let mut go_on = |_: &JournalGroup| ControlFlow::Continue(());
        let folders = places.partitions.iter();
        let folders = folders.filter_map(|dir| Some((dir.clone(), folder(dir)?)));
        let folders = folders.collect();
        let journal = look_again(|| inspect_journal(real.as_ref(), &files, &mut go_on))?;
        let notes = look_again(|| DirState::read(Arc::clone(&real), logs_dir))?;
        Ok(Self {
            disk: notes.disk(),
            is_one_partition: places.partitions == [path],
            places,
            folders,
            notes,
            journal,
        })
    }

    /// Looks at a partition; `None` when it was deleted meanwhile, and what was told of it is worth
    /// nothing.
    ///
    /// # Errors
    /// The system refused; [`ErrorKind::NotFound`] when old files of it were deleted meanwhile, and what is
    /// wrong may be no more than that.
    fn inspect(
        &self,
        dir: &Path,
        on_seen: &mut OnInspectEvent<'_>,
    ) -> io::Result<Option<PartitionSummary>> {
        let known = self.notes.checkpointed(dir);
        let files = files(dir);
        let inspected = inspect_partition(&self.disk, dir, &known, on_seen);
        if folder(dir).is_none_or(|folder| self.folders.get(dir) != Some(&folder)) {
            return Ok(None);
        }
        let is_good = |summary: &PartitionSummary| summary.worst < Some(Severity::Damage);
        if !inspected.as_ref().is_ok_and(is_good) && files.iter().any(|file| !file.exists()) {
            return Err(ErrorKind::NotFound.into());
        }
        inspected.map(Some)
    }

    /// The partitions that the checkpoints know and whose folders are gone; only where more was asked
    /// for than one partition.
    fn lost(&self) -> Vec<(PartitionSummary, Finding)> {
        let Some(dir) = self.places.checkpoints.as_deref() else {
            return Vec::new();
        };
        if self.is_one_partition {
            return Vec::new();
        }
        let mut lost = lost_partitions(&self.notes.checkpoints, dir, &self.places.partitions);
        // One that is being deleted is forgotten before its folder goes, one that is new has a folder.
        if !lost.is_empty()
            && let Ok(checkpoints) = inspect_checkpoints(&RealDisk, dir)
        {
            let still = lost_partitions(&checkpoints, dir, &[]);
            lost.retain(|(summary, _)| {
                folder(&summary.dir).is_none()
                    && still.iter().any(|(still, _)| still.dir == summary.dir)
            });
        }
        lost
    }

    /// Whether the folder was set aside: no broker looks at it, and people keep it for what it holds.
    fn is_set_aside(dir: &Path) -> bool {
        let name = dir.file_name().and_then(|name| name.to_str());
        name.and_then(parse_partition_dir).is_none()
    }
}

/// Tells a folder from another one of its name: the system gives the number of one that is gone to the next.
type Folder = (u64, Option<SystemTime>);

/// `None` when there is none.
fn folder(dir: &Path) -> Option<Folder> {
    let folder = std::fs::metadata(dir).ok()?;
    Some((folder.ino(), folder.created().ok()))
}

/// What is in a folder now.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// Looks again where a file was deleted between two looks.
fn look_again<T>(mut look: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..LOOKS_MAX {
        match look() {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            looked => return looked,
        }
    }
    look()
}

fn unreadable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("cannot read {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_deleted_meanwhile_is_no_damage() {
        let logs = tempfile::tempdir().unwrap();
        let dirs = ["t-0", "t-1", "t-2"].map(|name| logs.path().join(name));
        for dir in &dirs {
            std::fs::create_dir(dir).unwrap();
            std::fs::write(dir.join("00000000000000000000.log"), b"").unwrap();
        }
        let points = logs.path().join("recovery-point-offset-checkpoint");
        std::fs::write(&points, "0\n2\nt 0 5\nt 9 5\n").unwrap();
        let asked = Asked::find(logs.path()).unwrap();
        let [gone, anew, kept] = &dirs;
        std::fs::remove_dir_all(gone).unwrap();
        // Beside the old one, as a broker renames it first: so it is another folder.
        std::fs::rename(anew, logs.path().join("t-1.x-delete")).unwrap();
        std::fs::create_dir(anew).unwrap();
        let mut on_seen = |_: &trimaran_commit_log::InspectEvent<'_>| ControlFlow::Continue(());
        assert_eq!(asked.inspect(gone, &mut on_seen).unwrap(), None);
        assert_eq!(asked.inspect(anew, &mut on_seen).unwrap(), None);
        assert!(asked.inspect(kept, &mut on_seen).unwrap().is_some());
        let lost = |asked: &Asked| asked.lost().len();
        assert_eq!(lost(&asked), 1, "t-9 has no folder");
        std::fs::write(&points, "0\n0\n").unwrap();
        assert_eq!(lost(&asked), 0, "it was forgotten since");
    }

    #[test]
    fn damage_counts_only_while_no_file_goes() {
        let logs = tempfile::tempdir().unwrap();
        let dir = logs.path().join("t-0");
        std::fs::create_dir(&dir).unwrap();
        let segment = dir.join("00000000000000000000.log");
        std::fs::write(&segment, "no batch").unwrap();
        let asked = Asked::find(logs.path()).unwrap();
        let mut keep = |_: &trimaran_commit_log::InspectEvent<'_>| ControlFlow::Continue(());
        let damaged = asked.inspect(&dir, &mut keep).unwrap().unwrap();
        assert_eq!(damaged.worst, Some(Severity::Damage));
        let mut delete = |_: &trimaran_commit_log::InspectEvent<'_>| {
            let _ = std::fs::remove_file(&segment);
            ControlFlow::Continue(())
        };
        let refused = asked.inspect(&dir, &mut delete).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::NotFound);
    }

    #[test]
    fn a_file_that_vanished_is_looked_for_again() {
        let mut looks = 0;
        let found = look_again(|| {
            looks += 1;
            if looks < 3 {
                Err(ErrorKind::NotFound.into())
            } else {
                Ok(looks)
            }
        });
        assert_eq!(found.unwrap(), 3);
        let never: io::Result<()> = look_again(|| Err(ErrorKind::NotFound.into()));
        assert_eq!(never.unwrap_err().kind(), ErrorKind::NotFound);
    }
}
