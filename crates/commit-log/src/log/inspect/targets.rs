//! [`InspectTargets`]: the partitions under a path, which may be one partition, the `logs` directory or a broker's data directory.

use std::io;
use std::path::{Path, PathBuf};

use super::checkpoints::is_checkpoint;
use crate::dir::parse_partition_dir;
use crate::disk::Disk;
use crate::segment::names::SegmentFile;

const LOGS: &str = "logs";

/// The directories to inspect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InspectTargets {
    /// The partition directories sorted by name, including retired ones.
    pub partitions: Vec<PathBuf>,
    /// The directory that holds their checkpoints, if any.
    pub checkpoints: Option<PathBuf>,
}

/// Finds the partitions under `path`.
///
/// # Errors
/// Fails on an I/O error, or if `path` neither is nor contains a partition directory.
pub fn find_inspect_targets(disk: &dyn Disk, path: &Path) -> io::Result<InspectTargets> {
    let entries = disk.list(path)?;
    let is_partition = entries
        .iter()
        .any(|entry| !entry.is_dir && SegmentFile::parse(&entry.name).is_some());
    let has_logs = entries
        .iter()
        .any(|entry| entry.is_dir && entry.name == LOGS);
    // Check this first, because a data directory such as `broker-1` is named like a partition.
    if has_logs && !is_partition {
        return find_inspect_targets(disk, &path.join(LOGS));
    }
    let name = path.file_name().and_then(|name| name.to_str());
    if is_partition || name.is_some_and(|name| parse_partition_dir(name).is_some()) {
        return Ok(InspectTargets {
            partitions: vec![path.to_owned()],
            checkpoints: Some(parent_dir(path)),
        });
    }
    let mut partitions: Vec<PathBuf> = entries
        .iter()
        .filter(|entry| entry.is_dir)
        .filter(|entry| parse_partition_dir(original_name(&entry.name)).is_some())
        .map(|entry| path.join(&entry.name))
        .collect();
    // A broker without partitions still has checkpoints.
    let has_checkpoints = entries.iter().any(|entry| is_checkpoint(&entry.name));
    if partitions.is_empty() && !has_checkpoints {
        return Err(io::Error::new(
            io::ErrorKind::NotFound,
            "no partition directories found, expected names like topic-0",
        ));
    }
    partitions.sort();
    Ok(InspectTargets {
        partitions,
        checkpoints: Some(path.to_owned()),
    })
}

/// Returns the parent directory, even if `path` is a bare name or ends in `.` or `..`.
fn parent_dir(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() && path.file_name().is_some() => {
            parent.to_owned()
        }
        Some(_) if path.file_name().is_some() => PathBuf::from("."),
        _ => path.join(".."),
    }
}

/// Strips the retirement suffix, turning `topic-3.<id>-stray` into `topic-3`. Topic names may
/// contain dots; ids may contain hyphens but no dots.
fn original_name(name: &str) -> &str {
    const RETIRED_SUFFIXES: [&str; 7] = [
        "-delete",
        "-stray",
        "-tail",
        "-damaged",
        "-distrusted",
        "-corrupt",
        "-future",
    ];
    let has_suffix = RETIRED_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));
    match name.rsplit_once('.') {
        Some((before, _)) if has_suffix => before,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn original_name_strips_the_retirement_suffix() {
        let table = [
            ("t-0", "t-0"),
            ("a.b-7", "a.b-7"),
            ("t-0.rYY3nnFSTqSSPHTTP0qT-g-stray", "t-0"),
            ("a.b-7.rYY3nnFSTqSSPHTTP0qT-g-damaged", "a.b-7"),
            ("a.b-7.rYY3nnFSTqSSPHTTP0qT-g-distrusted", "a.b-7"),
            ("a.b-7.rYY3nnFSTqSSPHTTP0qT-g-delete", "a.b-7"),
            (
                "a.b-7.rYY3nnFSTqSSPHTTP0qT-g-other",
                "a.b-7.rYY3nnFSTqSSPHTTP0qT-g-other",
            ),
        ];
        for (name, expected) in table {
            assert_eq!(original_name(name), expected);
        }
    }

    #[test]
    fn directory_with_only_checkpoints_is_accepted() {
        let dir = tempfile::tempdir().unwrap();
        let find = || find_inspect_targets(&crate::disk::RealDisk, dir.path());
        assert_eq!(find().unwrap_err().kind(), io::ErrorKind::NotFound);
        let checkpoint = dir.path().join("recovery-point-offset-checkpoint");
        std::fs::write(checkpoint, "0\n0\n").unwrap();
        assert_eq!(find().unwrap().partitions, Vec::<PathBuf>::new());
    }

    #[test]
    fn parent_dir_handles_bare_names_and_dots() {
        for (path, dir) in [
            ("t-0", "."),
            ("logs/t-0", "logs"),
            ("/data/logs/t-0/", "/data/logs"),
            (".", "./.."),
            ("..", "../.."),
        ] {
            assert_eq!(parent_dir(Path::new(path)), Path::new(dir), "{path}");
        }
    }
}
