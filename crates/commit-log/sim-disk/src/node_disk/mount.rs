//! [`Mount`]: the [`Disk`] through which one process uses a [`NodeDisk`].

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use parking_lot::MutexGuard;
use rustix::io::Errno;
use trimaran_commit_log::{
    Disk, DiskDir, DiskEntry, DiskFile, OpenMode, check_blocking_allowed, is_cache_only,
};
use trimaran_types::Timestamp;

use super::content::PAGE_BYTES;
use super::directory::{Entry, EntryChange, SharedDirectory, SharedFile};
use super::file::File;
use super::{Device, FailingCalls, NodeDisk, names, pages_to_bytes};

/// One in this many non-blocking reads misses the page cache, so that the blocking path runs too.
const CACHE_MISS_ONE_IN: usize = 16;

#[derive(Debug, Clone)]
pub(super) struct Mount {
    pub(super) disk: NodeDisk,
    pub(super) generation: u64,
}

/// An open file or directory.
struct Handle<T> {
    mount: Mount,
    target: T,
}

impl<T> std::fmt::Debug for Handle<T> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Handle").finish_non_exhaustive()
    }
}

impl Mount {
    /// Locks the device, unless this process has ended.
    fn device(&self) -> io::Result<MutexGuard<'_, Device>> {
        let device = self.disk.0.lock();
        if device.generation != self.generation {
            return Err(Errno::IO.into());
        }
        Ok(device)
    }

    /// Locks the device, unless this process has ended or the call is chosen to fail.
    fn begin(&self, call: FailingCalls) -> io::Result<MutexGuard<'_, Device>> {
        let mut device = self.device()?;
        device.inject_error(call)?;
        device.revision += u64::from(call == FailingCalls::Writes);
        Ok(device)
    }

    fn handle<T>(&self, target: T) -> Handle<T> {
        let mount = self.clone();
        Handle { mount, target }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut device = self.begin(FailingCalls::Writes)?;
        let entry = device.find(path)?;
        let (directory, name) = device.find_parent(path)?;
        device.release_space(&entry);
        directory.lock().change(EntryChange::Remove(name));
        Ok(())
    }
}

impl Device {
    /// Returns the directory that contains `path`, and the last name of `path`.
    pub(super) fn find_parent(&self, path: &Path) -> io::Result<(SharedDirectory, String)> {
        let (parent, name) = path.parent().zip(names(path).last()).ok_or(Errno::INVAL)?;
        Ok((self.find_directory(parent)?, name.to_owned()))
    }

    fn release_space(&mut self, entry: &Entry) {
        for (_, file) in entry.files(Path::new("")) {
            self.change_file(&file, |file| file.is_unlinked = true);
        }
    }

    /// Applies `change`, and accounts for the space that it takes or frees.
    fn change_file(&mut self, file: &SharedFile, change: impl FnOnce(&mut File)) {
        let mut file = file.lock();
        self.used_pages -= file.pages();
        change(&mut file);
        self.revision += 1;
        file.revision = self.revision;
        self.used_pages += file.pages();
    }

    fn set_len(&mut self, file: &SharedFile, bytes: usize) {
        self.change_file(file, |file| {
            file.set_len(bytes);
            file.modified_at = now();
        });
    }
}

fn now() -> Option<Timestamp> {
    let since_epoch = trimaran_runtime::wall_clock().duration_since(UNIX_EPOCH);
    let ms = i64::try_from(since_epoch.ok()?.as_millis());
    ms.ok().map(Timestamp)
}

impl Disk for Mount {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        check_blocking_allowed()?;
        let mut device = self.begin(match mode {
            OpenMode::Existing => FailingCalls::Reads,
            OpenMode::OrCreate | OpenMode::Empty => FailingCalls::Writes,
        })?;
        let (directory, name) = device.find_parent(path)?;
        let existing = directory.lock().cached.get(&name).cloned();
        let file = match existing {
            Some(Entry::Directory(_)) => return Err(Errno::ISDIR.into()),
            Some(Entry::File(file)) => {
                if mode == OpenMode::Empty {
                    device.set_len(&file, 0);
                }
                file
            }
            None if mode == OpenMode::Existing => return Err(Errno::NOENT.into()),
            None => {
                let file = SharedFile::default();
                file.lock().modified_at = now();
                let entry = Entry::File(Arc::clone(&file));
                directory.lock().change(EntryChange::Create(name, entry));
                file
            }
        };
        Ok(Arc::new(self.handle(file)))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let device = self.begin(FailingCalls::Writes)?;
        let mut directory = Arc::clone(&device.root);
        for name in names(path) {
            let existing = directory.lock().cached.get(name).cloned();
            let child = match existing {
                Some(Entry::File(_)) => return Err(Errno::NOTDIR.into()),
                Some(Entry::Directory(child)) => child,
                None => {
                    let child = SharedDirectory::default();
                    let entry = Entry::Directory(Arc::clone(&child));
                    let change = EntryChange::Create(name.to_owned(), entry);
                    directory.lock().change(change);
                    child
                }
            };
            directory = child;
        }
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        let directory = self.begin(FailingCalls::Reads)?.find_directory(dir)?;
        let directory = directory.lock();
        let entries = directory.cached.iter().map(|(name, entry)| DiskEntry {
            name: name.clone(),
            is_dir: matches!(entry, Entry::Directory(_)),
            bytes: match entry {
                Entry::File(file) => file.lock().cached.len() as u64,
                Entry::Directory(_) => 0,
            },
        });
        Ok(entries.collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut device = self.begin(FailingCalls::Writes)?;
        let entry = device.find(from)?;
        if device.ends_at_step() {
            return Err(Errno::IO.into());
        }
        let replaced = device.find(to).ok();
        let (directory, from) = device.find_parent(from)?;
        let (to_directory, to) = device.find_parent(to)?;
        // The model of a power cut covers only changes within one directory.
        if !Arc::ptr_eq(&directory, &to_directory) {
            return Err(Errno::XDEV.into());
        }
        match replaced {
            _ if from == to => return Ok(()),
            Some(Entry::Directory(replaced)) if !replaced.lock().cached.is_empty() => {
                return Err(Errno::NOTEMPTY.into());
            }
            Some(replaced) => device.release_space(&replaced),
            None => {}
        }
        let change = EntryChange::Rename { from, to, entry };
        directory.lock().change(change);
        device.ends_at_step();
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.remove(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.remove(path)
    }

    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>> {
        let directory = self.device()?.find_directory(dir)?;
        Ok(Box::new(self.handle(directory)))
    }

    /// Always succeeds in locking, because a node runs one process at a time.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        Ok(Some(Box::new(self.open(path, OpenMode::OrCreate)?)))
    }

    fn space(&self, _path: &Path) -> Option<(u64, u64)> {
        let device = self.device().ok()?;
        let (total, free) = (device.pages_max, device.free_pages());
        Some((pages_to_bytes(total), pages_to_bytes(free)))
    }
}

impl DiskDir for Handle<SharedDirectory> {
    fn sync(&self) -> io::Result<()> {
        let _device = self.mount.begin(FailingCalls::Syncs)?;
        self.target.lock().sync();
        Ok(())
    }
}

impl DiskFile for Handle<SharedFile> {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        let mut device = self.mount.begin(FailingCalls::Reads)?;
        if is_cache_only()? && device.random.one_in(CACHE_MISS_ONE_IN) {
            check_blocking_allowed()?;
        }
        let file = self.target.lock();
        let from = file.cached.len().min(usize::try_from(position).unwrap());
        let end = file.cached.len().min(from.saturating_add(bytes_max));
        file.cached.read(from..end, into);
        Ok(end - from)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        let mut device = self.mount.begin(FailingCalls::Writes)?;
        let at = usize::try_from(position).unwrap();
        let own_pages = self.target.lock().cached.len().div_ceil(PAGE_BYTES);
        let len_max = (own_pages + device.free_pages()) * PAGE_BYTES;
        let fitting = bytes.len().min(len_max.saturating_sub(at));
        device.change_file(&self.target, |file| {
            file.write(at, &bytes[..fitting]);
            file.modified_at = now();
        });
        if fitting < bytes.len() {
            return Err(Errno::NOSPC.into());
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        let result = self.mount.device()?.inject_error(FailingCalls::Syncs);
        let mut file = self.target.lock();
        if result.is_ok() {
            file.sync();
        } else {
            file.fail_sync();
        }
        result
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        let mut device = self.mount.begin(FailingCalls::Writes)?;
        device.set_len(&self.target, usize::try_from(bytes).unwrap());
        Ok(())
    }

    fn bytes(&self) -> io::Result<u64> {
        let _device = self.mount.device()?;
        Ok(self.target.lock().cached.len() as u64)
    }

    fn modified_at(&self) -> io::Result<Option<Timestamp>> {
        let _device = self.mount.device()?;
        Ok(self.target.lock().modified_at)
    }

    fn set_modified_at(&self, at: Timestamp) -> io::Result<()> {
        let _device = self.mount.device()?;
        self.target.lock().modified_at = Some(at);
        Ok(())
    }

    fn drop_page_cache(&self) {
        if let Ok(mut device) = self.mount.device() {
            device.change_file(&self.target, File::drop_lost_changes);
        }
    }
}
