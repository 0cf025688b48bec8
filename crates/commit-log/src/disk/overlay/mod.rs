//! [`OverlayDisk`]: a copy-on-write disk for dry runs of recovery. Changes are kept in memory as pages; the base disk is only read.
//!
//! The number of pages is limited, and beyond that limit the overlay behaves like a full disk. Only
//! file operations are supported: it cannot create, rename or remove directories, or take locks.

mod content;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use content::{Content, PageBudget};
use parking_lot::Mutex;

use crate::disk::{Disk, DiskDir, DiskEntry, DiskFile, OpenMode};

/// File contents by path. `None` marks a removed file.
type Files = BTreeMap<PathBuf, Option<Arc<Content>>>;

/// An in-memory overlay on another disk.
#[derive(Debug)]
pub(crate) struct OverlayDisk {
    base: Arc<dyn Disk>,
    /// Every file that was opened or changed.
    files: Mutex<Files>,
    pages: Arc<PageBudget>,
}

impl OverlayDisk {
    /// Creates an overlay on `base` that holds at most `bytes_max` of written data.
    pub(crate) fn new(base: Arc<dyn Disk>, bytes_max: u64) -> Self {
        Self {
            base,
            files: Mutex::default(),
            pages: Arc::new(PageBudget::new(bytes_max)),
        }
    }

    /// Drops the cached state of unmodified files, because a running broker may extend or delete
    /// them.
    pub(crate) fn forget_unchanged(&self) {
        self.files.lock().retain(|path, content| {
            content
                .as_ref()
                .is_none_or(|content| content.base() != Some(path) || content.is_changed())
        });
    }

    /// Returns the bytes written to the files in `dir` whose names match `name_filter`.
    pub(crate) fn written_bytes_in(&self, dir: &Path, name_filter: fn(&str) -> bool) -> u64 {
        let files = self.files.lock();
        let files_in_dir = files.iter().filter(|(path, _)| {
            let name = path.file_name().and_then(|name| name.to_str());
            path.parent() == Some(dir) && name.is_some_and(name_filter)
        });
        let contents = files_in_dir.filter_map(|(_, content)| content.as_ref());
        contents.map(|content| content.written_bytes()).sum()
    }

    /// Returns the file's content, or an error if the file does not exist.
    fn existing(&self, files: &mut Files, path: &Path) -> io::Result<Arc<Content>> {
        match files.get(path) {
            Some(Some(content)) => return Ok(Arc::clone(content)),
            Some(None) => return Err(io::ErrorKind::NotFound.into()),
            None => {}
        }
        let bytes = self.base.open(path, OpenMode::Existing)?.bytes()?;
        let content = Arc::new(Content::from_base(path, bytes, Arc::clone(&self.pages)));
        files.insert(path.to_owned(), Some(Arc::clone(&content)));
        Ok(content)
    }
}

fn unsupported() -> io::Error {
    io::Error::new(
        io::ErrorKind::Unsupported,
        "the overlay disk supports only file operations",
    )
}

impl Disk for OverlayDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut files = self.files.lock();
        let content = match self.existing(&mut files, path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && mode != OpenMode::Existing => {
                let content = Arc::new(Content::empty(Arc::clone(&self.pages)));
                files.insert(path.to_owned(), Some(Arc::clone(&content)));
                content
            }
            result => result?,
        };
        drop(files);
        if mode == OpenMode::Empty {
            content.truncate(0);
        }
        let base = content.base().map(|path| {
            // The base file still exists, because renames and removals affect only the overlay.
            self.base.open(path, OpenMode::Existing)
        });
        Ok(Arc::new(OverlayFile {
            base: base.transpose()?,
            content,
        }))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.base.list(path).map_err(|_| unsupported()).map(drop)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        let entries = self.base.list(dir)?;
        let mut entries: BTreeMap<String, DiskEntry> = entries
            .into_iter()
            .map(|entry| (entry.name.clone(), entry))
            .collect();
        for (path, content) in self.files.lock().iter() {
            let name = path.file_name().and_then(|name| name.to_str());
            let Some(name) = name.filter(|_| path.parent() == Some(dir)) else {
                continue;
            };
            match content {
                None => drop(entries.remove(name)),
                Some(content) => {
                    let entry = DiskEntry {
                        name: name.to_owned(),
                        is_dir: false,
                        bytes: content.bytes(),
                    };
                    entries.insert(entry.name.clone(), entry);
                }
            }
        }
        Ok(entries.into_values().collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut files = self.files.lock();
        let content = self.existing(&mut files, from)?;
        files.insert(from.to_owned(), None);
        files.insert(to.to_owned(), Some(content));
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut files = self.files.lock();
        self.existing(&mut files, path)?;
        files.insert(path.to_owned(), None);
        Ok(())
    }

    fn remove_dir(&self, _: &Path) -> io::Result<()> {
        Err(unsupported())
    }

    fn open_dir(&self, _: &Path) -> io::Result<Box<dyn DiskDir>> {
        Ok(Box::new(OverlayDir))
    }

    fn lock(&self, _: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        Err(unsupported())
    }
}

#[derive(Debug)]
struct OverlayDir;

impl DiskDir for OverlayDir {
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// An open overlay file. Its content outlives the handle, but the base file is closed with it,
/// because a log may have more files than can be open at once.
#[derive(Debug)]
struct OverlayFile {
    content: Arc<Content>,
    base: Option<Arc<dyn DiskFile>>,
}

impl DiskFile for OverlayFile {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        self.content
            .read_at(self.base.as_deref(), position, bytes_max, into)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.content
            .write_all_at(self.base.as_deref(), position, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.content.truncate(bytes);
        Ok(())
    }

    fn bytes(&self) -> io::Result<u64> {
        Ok(self.content.bytes())
    }

    fn drop_page_cache(&self) {}
}

#[cfg(test)]
mod overlay_test;
