//! [`OpenFiles`]: a bounded cache of open files of inactive segments.
//!
//! Entries are keyed by a process-unique segment id rather than by name, so a slow reader cannot
//! confuse a removed segment with a new one of the same name.
//!
//! Eviction uses the clock algorithm: the hand skips files that were used since its last pass and
//! closes the first one that was not. A hit only sets a flag, and eviction takes amortised constant
//! time.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::disk::{Disk, DiskFile, OpenMode, is_out_of_descriptors};
use crate::segment::names::SegmentFile;

/// A process-unique id, assigned to every segment that is opened or created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SegmentId(u64);

type Key = (SegmentId, SegmentFile);

/// A bounded cache of open segment files.
#[derive(Debug)]
pub struct OpenFiles {
    files_max: usize,
    last_id: AtomicU64,
    cache: Mutex<FileCache>,
}

#[derive(Debug, Default)]
struct FileCache {
    files: HashMap<Key, CacheEntry>,
    /// Every key of `files` once, in clock order. May also contain stale keys of closed segments.
    clock: VecDeque<Key>,
    evictions: u64,
}

#[derive(Debug)]
struct CacheEntry {
    file: Arc<dyn DiskFile>,
    /// Whether the file was used since the last pass of the clock hand or of `close_idle`.
    was_used: bool,
}

impl OpenFiles {
    /// Keeps at most `files_max` files open.
    pub fn new(files_max: usize) -> Self {
        Self {
            files_max: files_max.max(1),
            last_id: AtomicU64::new(0),
            cache: Mutex::new(FileCache::default()),
        }
    }

    /// Returns the number of open files.
    pub fn open_count(&self) -> usize {
        self.cache.lock().files.len()
    }

    /// Returns how often the limit has caused an eviction.
    pub fn evictions(&self) -> u64 {
        self.cache.lock().evictions
    }

    /// Closes the files that were not used since the last call.
    pub fn close_idle(&self) {
        let mut cache = self.cache.lock();
        let FileCache { files, clock, .. } = &mut *cache;
        files.retain(|_, entry| std::mem::take(&mut entry.was_used));
        clock.retain(|key| files.contains_key(key));
    }

    /// Calls `open`. If file descriptors are exhausted, clears the cache and retries once. Files
    /// still in use elsewhere stay open.
    ///
    /// # Errors
    /// Returns the error of the last attempt.
    pub(crate) fn open_with_retry<T>(&self, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
        match open() {
            Err(error) if is_out_of_descriptors(&error) && self.close_all() => open(),
            opened => opened,
        }
    }

    /// Closes all cached files and returns whether there were any.
    fn close_all(&self) -> bool {
        let mut cache = self.cache.lock();
        cache.clock.clear();
        let closed = std::mem::take(&mut cache.files);
        drop(cache);
        !closed.is_empty()
    }

    /// Allocates a new segment id.
    pub(crate) fn next_id(&self) -> SegmentId {
        SegmentId(self.last_id.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns a segment's file, opening it if it is not cached.
    pub(crate) fn get(
        &self,
        disk: &dyn Disk,
        key: Key,
        path: &Path,
        mode: OpenMode,
    ) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(entry) = self.cache.lock().files.get_mut(&key) {
            entry.was_used = true;
            return Ok(Arc::clone(&entry.file));
        }
        // Open the file outside the lock, so that a slow disk delays only the callers that need
        // this file.
        let file = self.open_with_retry(|| disk.open(path, mode))?;
        self.cache
            .lock()
            .add(key, Arc::clone(&file), self.files_max);
        Ok(file)
    }

    /// Closes the files of a removed segment.
    pub(crate) fn close_segment(&self, id: SegmentId) {
        let mut cache = self.cache.lock();
        for kind in SegmentFile::ALL {
            cache.files.remove(&(id, kind));
        }
    }
}

impl FileCache {
    fn add(&mut self, key: Key, file: Arc<dyn DiskFile>, files_max: usize) {
        let entry = CacheEntry {
            file,
            was_used: true,
        };
        // Another thread may have opened the file in the meantime, or a stale key may still be in
        // `clock`.
        let is_new = self.files.insert(key, entry).is_none();
        while self.files.len() > files_max {
            self.evictions += 1;
            self.close_one();
        }
        if is_new {
            self.clock.push_back(key);
        }
        // Stale keys accumulate when nothing is evicted, so prune them.
        if self.clock.len() > 2 * files_max {
            let mut live_keys: HashMap<Key, ()> = self.files.keys().map(|key| (*key, ())).collect();
            self.clock.retain(|key| live_keys.remove(key).is_some());
        }
    }

    /// Advances the clock hand and closes the first file that was not used since the last pass.
    fn close_one(&mut self) {
        while let Some(key) = self.clock.pop_front() {
            match self.files.get_mut(&key) {
                Some(entry) if entry.was_used => {
                    entry.was_used = false;
                    self.clock.push_back(key);
                }
                Some(_) => {
                    self.files.remove(&key);
                    return;
                }
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    struct Fixture {
        dir: tempfile::TempDir,
        files: OpenFiles,
    }

    impl Fixture {
        fn new(files_max: usize) -> Self {
            Self {
                dir: tempfile::tempdir().unwrap(),
                files: OpenFiles::new(files_max),
            }
        }

        /// Opens the file and returns whether it was already cached.
        fn get(&self, number: u64) -> bool {
            let path = self.dir.path().join(number.to_string());
            let key = (SegmentId(number), SegmentFile::Log);
            let was_open = self.files.cache.lock().files.contains_key(&key);
            self.files
                .get(&RealDisk, key, &path, OpenMode::OrCreate)
                .unwrap();
            assert!(self.files.open_count() <= self.files.files_max);
            assert!(self.files.cache.lock().clock.len() <= 2 * self.files.files_max);
            was_open
        }
    }

    #[test]
    fn recently_used_files_survive_eviction() {
        let fixture = Fixture::new(4);
        assert!((0..4).all(|number| !fixture.get(number)));
        // A fifth file makes the hand clear all flags and close the first file.
        assert!(!fixture.get(4));
        assert!(fixture.get(1), "1 is used again");
        assert!(!fixture.get(5));
        assert!(fixture.get(1));
        assert!(!fixture.get(6));
        assert!(fixture.get(1), "eviction skips recently used files");
        assert!(
            !fixture.get(2) && !fixture.get(3),
            "the unused files were evicted"
        );
    }

    #[test]
    fn removed_and_idle_files_are_closed() {
        let fixture = Fixture::new(3);
        for number in 0..100 {
            fixture.get(number);
            fixture.files.close_segment(SegmentId(number));
            fixture.get(number);
        }
        assert_eq!(fixture.files.open_count(), 3);
        fixture.files.close_idle();
        assert_eq!(
            fixture.files.open_count(),
            3,
            "the files were used since the last sweep"
        );
        assert!(fixture.get(99));
        fixture.files.close_idle();
        assert_eq!(fixture.files.open_count(), 1);
        assert!(fixture.get(99) && !fixture.get(98));
        fixture.files.close_idle();
        fixture.files.close_idle();
        assert_eq!(
            (
                fixture.files.open_count(),
                fixture.files.cache.lock().clock.len()
            ),
            (0, 0)
        );
    }

    #[test]
    fn concurrent_opens_and_closes_stay_within_the_limit() {
        let fixture = &Fixture::new(4);
        std::thread::scope(|scope| {
            for thread in 0..8 {
                scope.spawn(move || {
                    for round in 0..2_000 {
                        fixture.get((thread + round) % 12);
                        fixture.files.close_segment(SegmentId(round * 5 % 12));
                        if round % 64 == 0 {
                            fixture.files.close_idle();
                        }
                    }
                });
            }
        });
        let cache = fixture.files.cache.lock();
        assert!(cache.files.keys().all(|key| cache.clock.contains(key)));
    }
}
