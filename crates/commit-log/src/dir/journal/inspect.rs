//! [`inspect_journal`] lists the groups of a journal for the CLI, without modifying anything.

use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use trimaran_types::Offset;

use super::format::{BLOCK, DecodedEntry, Group};
use super::scan::{GroupLocation, HALVES, JournalScan};
use crate::dir::is_marked_clean;
use crate::disk::Disk;

/// The file suffix of a corrupt journal that was renamed out of use.
const DAMAGED_SUFFIX: &str = ".damaged";

/// Selects a journal, and optionally one of its two files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalFiles {
    logs_dir: PathBuf,
    is_retired: bool,
    half: Option<usize>,
}

impl JournalFiles {
    /// Selects both files of the active journal in `logs_dir`.
    pub fn in_dir(logs_dir: &Path) -> Self {
        Self {
            logs_dir: logs_dir.to_owned(),
            is_retired: false,
            half: None,
        }
    }

    /// Selects one file, of either the active or a retired journal. Returns `None` if `path` is not
    /// named like a journal file.
    pub fn from_file(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let (name, is_retired) = match name.strip_suffix(DAMAGED_SUFFIX) {
            Some(name) => (name, true),
            None => (name, false),
        };
        let half = HALVES.iter().position(|half| *half == name)?;
        Some(Self {
            logs_dir: path.parent()?.to_owned(),
            is_retired,
            half: Some(half),
        })
    }

    fn paths(&self) -> [PathBuf; 2] {
        let suffix = if self.is_retired { DAMAGED_SUFFIX } else { "" };
        HALVES.map(|name| self.logs_dir.join(format!("{name}{suffix}")))
    }
}

/// One entry of a journal group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JournalEntry {
    /// Bytes of a segment.
    Bytes {
        /// The log's directory name.
        log: String,
        /// The segment's base offset.
        base: Offset,
        /// The position of the bytes in the segment file.
        position: u64,
        /// The number of bytes.
        bytes: usize,
        /// Whether a later forget entry invalidates this entry.
        is_invalidated: bool,
    },
    /// Invalidates all earlier entries of the log.
    Forget {
        /// The log's directory name.
        log: String,
    },
}

/// A valid journal group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalGroup {
    /// The journal file that contains the group.
    pub file: PathBuf,
    /// The group's position in that file.
    pub position: u64,
    /// The group's size in bytes.
    pub bytes: u64,
    /// The group's sequence number, which is consecutive across both files.
    pub number: u64,
    /// In journals of earlier releases, groups below this number were obsolete. The current release
    /// writes 0.
    pub low_water: u64,
    /// Whether the next start replays the group's entries, except invalidated ones.
    pub is_live: bool,
    /// The entries, in order.
    pub entries: Vec<JournalEntry>,
}

/// A summary of a journal's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalSummary {
    /// The journal files that exist.
    pub files: Vec<PathBuf>,
    /// The number of valid groups, including obsolete ones.
    pub groups: usize,
    /// The number of groups that the next start replays.
    pub live_groups: usize,
    /// The sequence number of the newest group.
    pub newest: Option<u64>,
    /// The locations of up to 100 incomplete groups, which are either a torn last write or corrupt.
    pub torn: Vec<(PathBuf, u64)>,
    /// A description of a missing group in an earlier release's journal, if there is one.
    pub gap: Option<String>,
    /// Whether the last shutdown was clean, in which case nothing is replayed.
    pub was_clean: bool,
}

/// Calls `on_group` for each group in sequence order, reading one at a time. Returns a summary, or
/// `None` if there is no journal.
pub fn inspect_journal(
    disk: &dyn Disk,
    files: &JournalFiles,
    on_group: &mut dyn FnMut(&JournalGroup) -> ControlFlow<()>,
) -> io::Result<Option<JournalSummary>> {
    let paths = files.paths();
    let scanned = JournalScan::read_files(disk, &paths)?;
    if !(0..paths.len()).any(|half| scanned.half_exists(half)) {
        return Ok(None);
    }
    let was_clean = !files.is_retired && is_marked_clean(disk, &files.logs_dir)?;
    let is_live = !files.is_retired && !was_clean;
    let converter = GroupConverter {
        scanned: &scanned,
        is_live,
        paths: &paths,
    };
    for (number, location) in scanned.locations() {
        if files.half.is_some_and(|half| half != location.half) {
            continue;
        }
        // A running broker may have overwritten the group since the scan.
        if let Some(group) = scanned.group(number, location)?
            && on_group(&converter.group(location, &group)).is_break()
        {
            break;
        }
    }
    let torn = scanned.torn().iter();
    Ok(Some(JournalSummary {
        groups: scanned.locations().count(),
        live_groups: scanned
            .locations()
            .filter(|(number, _)| is_live && scanned.is_group_live(*number))
            .count(),
        newest: scanned.newest().map(|(number, _)| number),
        torn: torn
            .map(|(half, position)| (paths[*half].clone(), *position))
            .collect(),
        gap: scanned
            .missing_group()
            .map(|group| format!("group {group} is damaged or missing; earlier ones are ignored")),
        was_clean,
        files: (0..paths.len())
            .filter(|half| scanned.half_exists(*half))
            .map(|half| paths[half].clone())
            .collect(),
    }))
}

struct GroupConverter<'a> {
    scanned: &'a JournalScan,
    /// Whether the next start replays this journal.
    is_live: bool,
    paths: &'a [PathBuf; 2],
}

impl GroupConverter<'_> {
    fn group(&self, location: GroupLocation, group: &Group) -> JournalGroup {
        let is_live = self.is_live && self.scanned.is_group_live(group.sequence);
        let entry = |(number, (log, decoded)): (usize, (&str, DecodedEntry<'_>))| match decoded {
            DecodedEntry::Bytes {
                base,
                position,
                bytes,
            } => JournalEntry::Bytes {
                is_invalidated: is_live
                    && !self.scanned.is_entry_live(log, (group.sequence, number)),
                log: log.to_owned(),
                base,
                position,
                bytes: bytes.len(),
            },
            DecodedEntry::Forget => JournalEntry::Forget {
                log: log.to_owned(),
            },
        };
        JournalGroup {
            file: self.paths[location.half].clone(),
            position: location.position,
            bytes: location.blocks as u64 * BLOCK,
            number: group.sequence,
            low_water: group.low_water,
            is_live,
            entries: group.entries().enumerate().map(entry).collect(),
        }
    }
}
