//! [`LogCopy`]: copies a log to another log directory while it is in use (ADR 0053).
//!
//! The published bytes of a segment change only through a truncation, or through compaction, which
//! gives the segment a new id. The copy checks both before each step, and once more after the log
//! is closed. A copy is never used before it is complete, so it starts again after a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};

use super::reader::LogReader;
use crate::dir::{LogDir, parked_name};
use crate::disk::{Disk, DiskFile, OpenMode, ignore_not_found};
use crate::log::shared::SegmentView;
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;

const FUTURE_SUFFIX: &str = ".future";
const CHUNK_BYTES: usize = 1 << 20;

/// The most bytes of records that are copied while the log is closed.
const REMAINDER_BYTES_MAX: u64 = 256 << 20;

/// The length and the modification time of a file.
type FileVersion = (u64, Option<Timestamp>);

#[derive(Debug)]
struct CopiedSegment {
    id: SegmentId,
    bytes: u64,
    /// The versions of the indexes, once they have been copied.
    indexes: Option<BTreeMap<PathBuf, FileVersion>>,
}

/// An incomplete copy of a log. All methods block.
#[derive(Debug)]
pub struct LogCopy {
    id: TopicIdPartition,
    source: LogReader,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    truncations: u64,
    segments: BTreeMap<Offset, CopiedSegment>,
}

impl LogCopy {
    /// Durably creates the directory of a copy, by which a restarted broker knows of the move.
    pub fn create(target: &LogDir, id: TopicIdPartition) -> io::Result<()> {
        target.context().disk.create_dir(&future_dir(target, id))?;
        target.context().disk.sync_dir(target.logs_dir())
    }

    /// Durably removes the directory of a copy, if it exists.
    pub fn remove(target: &LogDir, id: TopicIdPartition) -> io::Result<()> {
        ignore_not_found(target.context().remover.remove_dir(&future_dir(target, id)))?;
        target.context().disk.sync_dir(target.logs_dir())
    }

    /// Lists the partitions that have an incomplete copy in `target`.
    pub fn list(target: &LogDir) -> io::Result<Vec<TopicIdPartition>> {
        let entries = target.context().disk.list(target.logs_dir())?;
        Ok(entries
            .iter()
            .filter_map(|entry| {
                let (topic, partition) = entry.name.strip_suffix(FUTURE_SUFFIX)?.split_once('-')?;
                Some(TopicIdPartition {
                    topic_id: TopicId::from_uuid(topic.parse().ok()?),
                    partition: PartitionIndex(partition.parse().ok()?),
                })
            })
            .collect())
    }

    /// Starts to copy `source`, and overwrites what an earlier attempt has left.
    pub fn begin(id: TopicIdPartition, source: LogReader, target: &LogDir) -> io::Result<Self> {
        Self::create(target, id)?;
        Ok(Self {
            id,
            source,
            disk: Arc::clone(&target.context().disk),
            dir: future_dir(target, id),
            truncations: 0,
            segments: BTreeMap::new(),
        })
    }

    /// Returns the bytes of records that the copy has.
    pub fn copied_bytes(&self) -> u64 {
        self.segments.values().map(|it| it.bytes).sum()
    }

    /// Copies up to `bytes_max` bytes of records, and returns their number. Fewer mean that the
    /// copy has caught up.
    pub fn advance(&mut self, bytes_max: u64) -> io::Result<u64> {
        let shared = Arc::clone(&self.source.shared);
        loop {
            let generation = shared.read().generation;
            match self.copy_segments(&shared.dir, bytes_max) {
                // A segment was removed or shortened during the step.
                Err(_) if shared.read().generation != generation => {}
                result => return result,
            }
        }
    }

    /// Copies the rest of the log, which must be parked in `source`, and makes the copy a parked
    /// log of `target`.
    pub fn finish(mut self, source: &LogDir, target: &LogDir) -> io::Result<()> {
        let parked = parked_name(self.id);
        let from = source.partition_dir(&parked);
        if self.copy_segments(&from, REMAINDER_BYTES_MAX)? == REMAINDER_BYTES_MAX {
            return Err(io::Error::other("the copy has fallen behind the log"));
        }
        let mut names = BTreeSet::new();
        for entry in source.context().disk.list(&from)? {
            let (path, to) = (from.join(&entry.name), self.dir.join(&entry.name));
            let is_copied = match SegmentFile::parse(&entry.name)
                .map(|(kind, base)| (kind, self.segments.get(&base)))
            {
                Some((SegmentFile::Log, Some(_))) => true,
                Some((
                    _,
                    Some(CopiedSegment {
                        indexes: Some(indexes),
                        ..
                    }),
                )) => indexes.get(&to) == Some(&self.version_of(&path)?),
                _ if entry.is_dir
                    || [".deleted", ".cleaned"]
                        .iter()
                        .any(|it| entry.name.ends_with(it)) =>
                {
                    continue;
                }
                _ => false,
            };
            if !is_copied {
                self.copy_file(&path, &to, 0..entry.bytes)?;
            }
            names.insert(entry.name);
        }
        for entry in self
            .disk
            .list(&self.dir)?
            .iter()
            .filter(|it| !names.contains(&it.name))
        {
            self.disk.remove_file(&self.dir.join(&entry.name))?;
        }
        self.disk.sync_dir(&self.dir)?;
        target
            .copy_checkpoints(source, &[(parked.clone(), parked.clone())])
            .and_then(|()| target.rename_logs([(self.dir.clone(), &parked)].into_iter()))
            .map_err(io::Error::other)
    }

    /// Returns the log's segments, and forgets the copies of those that have changed.
    fn current_segments(&mut self) -> Vec<SegmentView> {
        let state = self.source.shared.read();
        if std::mem::replace(&mut self.truncations, state.truncations) != state.truncations {
            self.segments.clear();
        }
        let views = state.segments.clone();
        self.segments.retain(|base, copied| {
            views
                .binary_search_by_key(base, |it| it.base)
                .is_ok_and(|index| views[index].id == copied.id)
        });
        views
    }

    fn copy_segments(&mut self, from: &Path, bytes_max: u64) -> io::Result<u64> {
        let (views, mut total) = (self.current_segments(), 0);
        for (index, view) in views.iter().enumerate() {
            let earlier = self.segments.remove(&view.base);
            let is_new = earlier.is_none();
            let mut copied = earlier.unwrap_or(CopiedSegment {
                id: view.id,
                bytes: 0,
                indexes: None,
            });
            let end = view.bytes.min(copied.bytes + (bytes_max - total));
            if is_new || end > copied.bytes {
                let [path, to] = [from, &self.dir].map(|dir| SegmentFile::Log.path(dir, view.base));
                self.copy_file(&path, &to, copied.bytes..end)?;
                total += end - std::mem::replace(&mut copied.bytes, end);
            }
            let is_sealed = index + 1 < views.len();
            if is_sealed && end == view.bytes && copied.indexes.is_none() {
                copied.indexes = Some(self.copy_indexes(from, view.base)?);
            }
            self.segments.insert(view.base, copied);
            if total == bytes_max {
                break;
            }
        }
        Ok(total)
    }

    fn copy_indexes(
        &self,
        from: &Path,
        base: Offset,
    ) -> io::Result<BTreeMap<PathBuf, FileVersion>> {
        let mut versions = BTreeMap::new();
        for kind in [
            SegmentFile::OffsetIndex,
            SegmentFile::TimeIndex,
            SegmentFile::TxnIndex,
            SegmentFile::Snapshot,
        ] {
            let (path, to) = (kind.path(from, base), kind.path(&self.dir, base));
            if let Some(version) = ignore_not_found(self.version_of(&path))?
                && ignore_not_found(self.copy_file(&path, &to, 0..version.0))?.is_some()
            {
                versions.insert(to, version);
            }
        }
        Ok(versions)
    }

    fn open_source(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.source
            .shared
            .context
            .disk
            .open(path, OpenMode::Existing)
    }

    fn version_of(&self, path: &Path) -> io::Result<FileVersion> {
        let file = self.open_source(path)?;
        Ok((file.bytes()?, file.modified_at()?))
    }

    /// Durably copies a range of a file. Retention may depend on the modification time, so that is
    /// copied too.
    fn copy_file(&self, from: &Path, to: &Path, range: Range<u64>) -> io::Result<()> {
        let source = self.open_source(from)?;
        let copy = self.disk.open(
            to,
            if range.start == 0 {
                OpenMode::Empty
            } else {
                OpenMode::Existing
            },
        )?;
        let mut chunk = Vec::new();
        for position in range.clone().step_by(CHUNK_BYTES) {
            let bytes = usize::try_from(range.end - position)
                .map_or(CHUNK_BYTES, |rest| rest.min(CHUNK_BYTES));
            chunk.clear();
            if source.read_at(position, bytes, &mut chunk)? < bytes {
                return Err(io::Error::other(format!("{} ends early", from.display())));
            }
            copy.write_all_at(position, &chunk)?;
        }
        if let Some(time) = source.modified_at()? {
            copy.set_modified_at(time)?;
        }
        copy.sync_data()?;
        copy.evict(range);
        Ok(())
    }
}

fn future_dir(target: &LogDir, id: TopicIdPartition) -> PathBuf {
    target.logs_dir().join(format!(
        "{}-{}{FUTURE_SUFFIX}",
        id.topic_id.as_uuid().simple(),
        id.partition
    ))
}
