//! [`CopyIndex`]: the files and objects that contain each record.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;
use trimaran_records::RecordBatch;
use trimaran_sim_disk::NodeDisk;
use trimaran_types::Offset;

use crate::store::Objects;
use crate::workloads::RecordId;

/// The position of the format version in a batch.
const MAGIC_POSITION: usize = 16;
const MAGIC: u8 = 2;
const JOURNAL_BLOCK_BYTES: usize = 4096;
/// The length of the marker at the start of each used block of a journal.
const JOURNAL_MARKER_BYTES: usize = 8;

/// A broker's disk or the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Volume {
    Broker(u32),
    Bucket,
}

impl fmt::Display for Volume {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker(id) => write!(formatter, "broker-{id}"),
            Self::Bucket => formatter.write_str("the bucket"),
        }
    }
}

/// The purpose of a file that contains records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileKind {
    /// A segment of a replica, or one that a manifest lists.
    Log,
    /// A segment of a saved tail.
    SavedTail,
    /// A segment of a stray, damaged or otherwise renamed log.
    SetAside,
    /// A journal, or an object that no manifest lists. Such a file may be discarded as soon as its
    /// records have reached a log, so its copy cannot make up for a later disaster.
    Transient,
}

impl FileKind {
    /// Classifies a broker's file. Files that await their removal do not count.
    pub(super) fn of(path: &str) -> Option<Self> {
        let (parent, name) = path.rsplit_once('/')?;
        if name.starts_with("flush-journal.") {
            return Some(Self::Transient);
        }
        let (_, directory) = parent.rsplit_once('/')?;
        let is_internal = directory.starts_with("__");
        if !name.ends_with(".log") || directory.ends_with("-delete") || is_internal {
            None
        } else if directory.ends_with("-tail") {
            Some(Self::SavedTail)
        } else if directory.contains('.') {
            Some(Self::SetAside)
        } else {
            Some(Self::Log)
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    pub(super) volume: Volume,
    pub(super) path: Rc<str>,
    pub(super) kind: FileKind,
}

/// An intact batch with a record.
#[derive(Debug, Clone)]
pub(super) struct RecordCopy {
    pub(super) file: FileId,
    pub(super) offset: Offset,
}

/// The records that a changed file no longer contains.
#[derive(Debug)]
pub(super) struct Removal {
    pub(super) file: FileId,
    /// Whether the file still exists under its name.
    pub(super) is_truncation: bool,
    pub(super) records: Vec<RecordId>,
}

type Records = Vec<(RecordId, Offset)>;

/// The state of a volume at its last scan.
#[derive(Default)]
struct Scan {
    revision: u64,
    /// The revision and the records of each file.
    files: BTreeMap<FileId, (u64, Records)>,
}

#[derive(Default)]
pub(super) struct CopyIndex {
    scans: BTreeMap<Volume, Scan>,
    copies: BTreeMap<RecordId, Vec<RecordCopy>>,
}

impl CopyIndex {
    pub(super) fn copies_of(&self, id: RecordId) -> &[RecordCopy] {
        self.copies.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Reads the changed files of a broker, and returns what they have lost since the last call.
    pub(super) fn scan_disk(&mut self, broker: u32, disk: &NodeDisk) -> Vec<Removal> {
        let volume = Volume::Broker(broker);
        if !self.advance(volume, disk.revision()) {
            return Vec::new();
        }
        let files = disk.file_revisions();
        let files = files.iter().filter_map(|(path, revision)| {
            let path = path.to_str()?;
            let (kind, path) = (FileKind::of(path)?, path.into());
            Some((FileId { volume, path, kind }, *revision))
        });
        self.update(volume, files, |file| {
            let bytes = disk.read(Path::new(&*file.path)).unwrap_or_default();
            match file.kind {
                FileKind::Transient => journal_payload(&bytes).into(),
                _ => bytes.into(),
            }
        })
    }

    /// Reads the new segments of the bucket, and returns what it has lost since the last call.
    pub(super) fn scan_bucket(&mut self, objects: &Objects) -> Vec<Removal> {
        let volume = Volume::Bucket;
        if !self.advance(volume, objects.revision) {
            return Vec::new();
        }
        let segments = objects.segments().map(|(key, bytes, is_listed)| {
            let kind = if is_listed {
                FileKind::Log
            } else {
                FileKind::Transient
            };
            let path = key.into();
            (FileId { volume, path, kind }, bytes)
        });
        let segments: BTreeMap<FileId, &Bytes> = segments.collect();
        // Objects never change, so one revision serves for all.
        let files = segments.keys().map(|file| (file.clone(), 1));
        self.update(volume, files, |file| segments[file].clone())
    }

    /// Stores the volume's revision, and returns whether it has changed.
    fn advance(&mut self, volume: Volume, revision: u64) -> bool {
        let scan = self.scans.entry(volume).or_default();
        std::mem::replace(&mut scan.revision, revision) != revision
    }

    fn update(
        &mut self,
        volume: Volume,
        files: impl Iterator<Item = (FileId, u64)>,
        read: impl Fn(&FileId) -> Bytes,
    ) -> Vec<Removal> {
        let mut scan = self.scans.remove(&volume).unwrap_or_default();
        let mut previous = std::mem::take(&mut scan.files);
        let mut removals = Vec::new();
        for (file, revision) in files {
            let (known_revision, mut records) = previous.remove(&file).unwrap_or_default();
            if revision != known_revision {
                let old = std::mem::replace(&mut records, find_records(&read(&file)));
                removals.push(Removal {
                    records: self.replace_copies(&file, &old, &records),
                    file: file.clone(),
                    is_truncation: true,
                });
            }
            scan.files.insert(file, (revision, records));
        }
        for (file, (_, old)) in previous {
            removals.push(Removal {
                records: self.replace_copies(&file, &old, &[]),
                file,
                is_truncation: false,
            });
        }
        self.scans.insert(volume, scan);
        removals
    }

    /// Updates the copies in one file, and returns the records that it has lost.
    fn replace_copies(
        &mut self,
        file: &FileId,
        old: &[(RecordId, Offset)],
        new: &[(RecordId, Offset)],
    ) -> Vec<RecordId> {
        let (added, removed) = new.strip_prefix(old).map_or((new, old), |it| (it, &[]));
        for (id, _) in removed {
            self.copies
                .entry(*id)
                .or_default()
                .retain(|it| it.file != *file);
        }
        for &(id, offset) in added {
            let file = file.clone();
            self.copies
                .entry(id)
                .or_default()
                .push(RecordCopy { file, offset });
        }
        let kept: BTreeSet<RecordId> = added.iter().map(|(id, _)| *id).collect();
        let removed = removed.iter().map(|(id, _)| *id);
        removed.filter(|id| !kept.contains(id)).collect()
    }
}

/// Joins the used blocks of a journal without their markers, which may interrupt a batch.
fn journal_payload(journal: &[u8]) -> Vec<u8> {
    let blocks = journal.chunks(JOURNAL_BLOCK_BYTES).filter(|it| it[0] != 0);
    let payloads = blocks.filter_map(|it| it.get(JOURNAL_MARKER_BYTES..));
    payloads.collect::<Vec<_>>().concat()
}

/// Returns the records of all intact batches, wherever they start.
fn find_records(bytes: &Bytes) -> Records {
    let (mut records, mut start) = (Records::new(), 0);
    while let Some(rest) = bytes.get(start + MAGIC_POSITION..)
        && let Some(skipped) = rest.iter().position(|byte| *byte == MAGIC)
    {
        start += skipped;
        let Some(Ok(batch)) = trimaran_records::split(bytes.slice(start..)).next() else {
            start += 1;
            continue;
        };
        records.extend(numbered_records(&batch));
        start += batch.header().total_bytes();
    }
    records
}

fn numbered_records(batch: &RecordBatch) -> Records {
    let records = batch.records().into_iter().flatten().flatten();
    let numbered = records.filter_map(|record| {
        let id = str::from_utf8(record.key.as_deref()?).ok()?.parse().ok()?;
        Some((id, record.offset))
    });
    numbered.collect()
}

#[cfg(test)]
mod tests {
    use trimaran_records::{BatchBuilder, TimestampType};
    use trimaran_types::{LeaderEpoch, Timestamp};

    use super::*;

    fn batch(id: RecordId, offset: i64) -> Vec<u8> {
        let (mut builder, key) = (BatchBuilder::new(TimestampType::CreateTime), id.to_string());
        builder
            .push(Timestamp(1), Some(key.as_bytes()), Some(b"value"), &[])
            .unwrap();
        let batch = builder
            .build()
            .unwrap()
            .stamped(Offset(offset), LeaderEpoch(2));
        batch.into_bytes().to_vec()
    }

    #[test]
    fn only_intact_batches_count_and_damage_hides_no_later_batch() {
        let torn = batch(8, 1)[..66].to_vec();
        let bytes = [batch(7, 0), torn, vec![0; 100], batch(9, 2), vec![0; 100]].concat();
        assert_eq!(
            find_records(&bytes.into()),
            [(7, Offset(0)), (9, Offset(2))]
        );
    }

    #[test]
    fn batch_is_found_across_two_journal_blocks() {
        let batch = batch(7, 5);
        let (head, tail) = batch.split_at(20);
        let padding = vec![0; JOURNAL_BLOCK_BYTES - JOURNAL_MARKER_BYTES - head.len()];
        let journal = [b"TRIMJNL1", &padding[..], head, b"trimjnl1", tail].concat();
        assert_eq!(
            find_records(&journal_payload(&journal).into()),
            [(7, Offset(5))]
        );
    }

    #[test]
    fn files_are_classified_by_their_directories() {
        for (path, kind) in [
            ("a-0/0.log", Some(FileKind::Log)),
            ("a-0.ff-tail/0.log", Some(FileKind::SavedTail)),
            ("a-0.ff-damaged/0.log", Some(FileKind::SetAside)),
            ("flush-journal.1", Some(FileKind::Transient)),
            ("a-0.ff-delete/0.log", None),
            ("a-0/0.log.deleted", None),
            ("a-0/0.index", None),
        ] {
            assert_eq!(FileKind::of(&format!("/data/logs/{path}")), kind, "{path}");
        }
    }
}
