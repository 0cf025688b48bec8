//! [`NodeDisk`]: the in-memory disk of one node in a simulated cluster.
//!
//! Unlike [`crate::SimDisk`], it keeps no history, so the cost of a call and the memory in use do not
//! grow with the length of a run. A power cut follows the model of [`crate::PowerCut`].

mod content;
mod directory;
mod file;
mod mount;
#[cfg(test)]
mod node_disk_test;
mod snapshot;

use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::io::Errno;
use trimaran_commit_log::Disk;

use crate::{CrashOutcome, Seeded};
use content::PAGE_BYTES;
use directory::{Entry, SharedDirectory, SharedFile};
use mount::Mount;
pub use snapshot::VolumeSnapshot;

/// The capacity without a limit, which is 1 TiB.
const PAGES_DEFAULT: usize = (1 << 40) / PAGE_BYTES;

/// The calls that [`NodeDisk::fail`] affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailingCalls {
    /// Reads, listings and opens of existing files.
    Reads,
    /// Changes to files and directories.
    Writes,
    /// Syncs of files and directories.
    Syncs,
    All,
}

/// A disk that outlives the processes of its node. Clones refer to the same disk.
#[derive(Clone)]
pub struct NodeDisk(Arc<Mutex<Device>>);

impl std::fmt::Debug for NodeDisk {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("NodeDisk").finish_non_exhaustive()
    }
}

struct Device {
    root: SharedDirectory,
    /// The number of processes that have ended. Handles of an earlier generation fail.
    generation: u64,
    /// Increases with every change of a file or a directory.
    revision: u64,
    random: Seeded,
    used_pages: usize,
    pages_max: usize,
    /// The calls that fail, and the inverse of their probability to fail.
    failing: Option<(FailingCalls, usize)>,
    /// The number of steps that the process has left. Each rename has one step before and one after
    /// it.
    steps_left: Option<u64>,
}

impl Device {
    /// Counts a step, and returns whether the process has ended at it.
    fn ends_at_step(&mut self) -> bool {
        let is_last = self.steps_left == Some(0);
        self.steps_left = self.steps_left.and_then(|it| it.checked_sub(1));
        self.generation += u64::from(is_last);
        is_last
    }

    fn find(&self, path: &Path) -> io::Result<Entry> {
        Entry::Directory(Arc::clone(&self.root)).find(path)
    }

    fn find_directory(&self, path: &Path) -> io::Result<SharedDirectory> {
        match self.find(path)? {
            Entry::Directory(directory) => Ok(directory),
            Entry::File(_) => Err(Errno::NOTDIR.into()),
        }
    }

    fn files(&self) -> Vec<(PathBuf, SharedFile)> {
        Entry::Directory(Arc::clone(&self.root)).files(Path::new("/"))
    }

    /// Accounts for a change that may have affected any file.
    fn recount(&mut self) {
        self.revision += 1;
        self.used_pages = 0;
        for (_, file) in self.files() {
            let mut file = file.lock();
            file.revision = self.revision;
            self.used_pages += file.pages();
        }
    }

    const fn free_pages(&self) -> usize {
        self.pages_max.saturating_sub(self.used_pages)
    }

    /// Returns `EIO` if this call is chosen to fail.
    fn inject_error(&mut self, call: FailingCalls) -> io::Result<()> {
        if let Some((calls, one_in)) = self.failing
            && (calls == call || calls == FailingCalls::All)
            && self.random.one_in(one_in)
        {
            return Err(Errno::IO.into());
        }
        Ok(())
    }
}

/// Returns the names in `path`. A relative path starts at the root too.
fn names(path: &Path) -> impl Iterator<Item = &str> {
    path.components().filter_map(|component| match component {
        Component::Normal(name) => name.to_str(),
        _ => None,
    })
}

const fn pages_to_bytes(pages: usize) -> u64 {
    (pages * PAGE_BYTES) as u64
}

impl NodeDisk {
    /// Creates an empty disk, whose power cuts and errors follow from `seed`.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Device {
            root: SharedDirectory::default(),
            generation: 0,
            revision: 0,
            random: Seeded(seed),
            used_pages: 0,
            pages_max: PAGES_DEFAULT,
            failing: None,
            steps_left: None,
        })))
    }

    /// Returns the file system for one process. It and its handles fail with `EIO` after the next
    /// [`Self::kill`], [`Self::cut_power`] or [`Self::wipe`].
    pub fn mount(&self) -> Arc<dyn Disk> {
        Arc::new(Mount {
            disk: self.clone(),
            generation: self.0.lock().generation,
        })
    }

    /// Ends the current process. Its unsynced changes stay in the page cache.
    pub fn kill(&self) {
        self.0.lock().generation += 1;
    }

    /// Acts like [`Self::kill`] at a later moment: step 0 is just before the next rename, step 1
    /// just after it, and so on. Renames commit all changes of directories and checkpoints. `None`
    /// cancels.
    pub fn kill_at_step(&self, step: Option<u64>) {
        self.0.lock().steps_left = step;
    }

    /// Returns whether the step given to [`Self::kill_at_step`] is still ahead.
    pub fn awaits_step(&self) -> bool {
        self.0.lock().steps_left.is_some()
    }

    /// Ends the current process, and keeps none, all or a random part of the unsynced changes.
    pub fn cut_power(&self) {
        let mut device = self.0.lock();
        device.generation += 1;
        let mut random = Seeded(device.random.next());
        let (names_choice, data_choice) = (random.below(4), random.below(8));
        device.root.lock().cut_power(&mut || match names_choice {
            0 => false,
            1 => true,
            _ => random.one_in(2),
        });
        for (_, file) in device.files() {
            let mut file = file.lock();
            file.cut_power(match data_choice {
                0 | 1 => CrashOutcome::Nothing,
                2 => CrashOutcome::Everything,
                3 => CrashOutcome::LengthsOnly,
                4 => CrashOutcome::PagesOnly,
                _ => CrashOutcome::Random(random.next()),
            });
            // The cut may have undone a removal.
            file.is_unlinked = false;
        }
        device.recount();
    }

    /// Ends the current process, and replaces the disk with an empty one that has no faults.
    pub fn wipe(&self) {
        self.heal();
        let mut device = self.0.lock();
        device.generation += 1;
        device.root = SharedDirectory::default();
        device.recount();
    }

    /// Reduces the capacity so that `bytes`, rounded down to whole pages, remain free.
    pub fn limit_free_bytes(&self, bytes: u64) {
        let mut device = self.0.lock();
        device.pages_max = device.used_pages + usize::try_from(bytes).unwrap() / PAGE_BYTES;
    }

    /// Makes one in `one_in` of `calls` fail with `EIO`. A failed sync of a file loses its unsynced
    /// changes.
    pub fn fail(&self, calls: FailingCalls, one_in: usize) {
        assert!(one_in > 0, "one_in must be at least 1");
        self.0.lock().failing = Some((calls, one_in));
    }

    /// Ends the effects of [`Self::fail`] and [`Self::limit_free_bytes`].
    pub fn heal(&self) {
        let mut device = self.0.lock();
        device.failing = None;
        device.pages_max = PAGES_DEFAULT;
    }

    /// Persists a file's content and inverts bit `bit % 8` of byte `bit / 8`. Returns whether the file
    /// and the byte exist.
    pub fn flip_bit(&self, path: &Path, bit: u64) -> bool {
        let file = self.file(path);
        let exists = file.is_some_and(|file| file.lock().flip_bit(bit));
        self.0.lock().recount();
        exists
    }

    /// Returns the absolute path and the length of every file, ordered by path.
    pub fn files(&self) -> Vec<(PathBuf, u64)> {
        let files = self.0.lock().files().into_iter();
        files
            .map(|(path, file)| (path, file.lock().cached.len() as u64))
            .collect()
    }

    /// Returns a number that increases whenever a file or a directory changes.
    pub fn revision(&self) -> u64 {
        self.0.lock().revision
    }

    /// Returns the absolute path of every file, with a number that changes whenever its content does.
    pub fn file_revisions(&self) -> Vec<(PathBuf, u64)> {
        let files = self.0.lock().files().into_iter();
        files
            .map(|(path, file)| (path, file.lock().revision))
            .collect()
    }

    /// Returns the content of a file, regardless of injected errors.
    pub fn read(&self, path: &Path) -> Option<Vec<u8>> {
        self.file(path).map(|file| file.lock().cached.to_vec())
    }

    /// Returns the space that all files occupy, in whole pages of 4 KiB.
    pub fn used_bytes(&self) -> u64 {
        pages_to_bytes(self.0.lock().used_pages)
    }

    fn file(&self, path: &Path) -> Option<SharedFile> {
        match self.0.lock().find(path) {
            Ok(Entry::File(file)) => Some(file),
            _ => None,
        }
    }
}
