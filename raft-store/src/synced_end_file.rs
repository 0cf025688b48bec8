//! [`SyncedEndFile`]: a small file next to the database that records how far it was synced.
//!
//! RocksDB cannot distinguish a truncated write-ahead log from one torn by a crash, and opens it
//! without an error. The missing entries may have been acknowledged and counted towards a majority.
//! The writer therefore updates this file after each sync, and a database that is behind the file
//! fails to open.
//!
//! The file is never ahead of the durable state of the database:
//! - It is advanced after the sync and before callers are notified. It is not synced every time, so
//!   it may be stale after a power failure.
//! - It is lowered and synced before entries are removed from the log.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::database::DatabaseError;
use crate::format::{self, SyncedEnd};
use crate::memory_disk::MemoryDatabase;
use crate::open_error::OpenError;

const KEY: &[u8] = b"synced-end";
const SUFFIX: &str = ".synced-end";

pub(crate) struct SyncedEndFile {
    location: Location,
    recorded: SyncedEnd,
}

enum Location {
    File(File),
    Memory(MemoryDatabase),
}

impl SyncedEndFile {
    /// Opens the file for the database in `path` and checks that `recovered` is not behind it.
    /// Creates the file if it is missing, because earlier releases did not write one.
    pub(crate) fn open(path: &Path, recovered: SyncedEnd) -> Result<Self, OpenError> {
        let file_path = synced_end_path(path);
        let Some(recorded) = Self::read(path)? else {
            let file = create(&file_path, recovered).map_err(io_error(&file_path))?;
            return Ok(Self {
                location: Location::File(file),
                recorded: recovered,
            });
        };
        check_not_behind(recovered, recorded)?;
        let file = File::options().write(true).open(&file_path);
        let file = file.map_err(io_error(&file_path))?;
        let location = Location::File(file);
        Ok(Self { location, recorded })
    }

    /// Opens the file of a database in memory and checks that `recovered` is not behind it.
    pub(crate) fn open_in_memory(
        database: MemoryDatabase,
        recovered: SyncedEnd,
    ) -> Result<Self, OpenError> {
        let recorded = database.synced_end().map_err(DatabaseError::Memory)?;
        check_not_behind(recovered, recorded)?;
        let location = Location::Memory(database);
        Ok(Self { location, recorded })
    }

    /// Creates the file before a new database, so that recovery can identify torn initial records
    /// as unsynced.
    pub(crate) fn create_if_new(path: &Path) -> Result<(), OpenError> {
        let file_path = synced_end_path(path);
        if !path.exists() && !file_path.exists() {
            if let Some(directory) = file_path.parent() {
                fs::create_dir_all(directory).map_err(io_error(&file_path))?;
            }
            create(&file_path, SyncedEnd::default()).map_err(io_error(&file_path))?;
        }
        Ok(())
    }

    /// Reads the recorded synced end of the database in `path`.
    pub(crate) fn read(path: &Path) -> Result<Option<SyncedEnd>, OpenError> {
        let file_path = synced_end_path(path);
        let value = match fs::read(&file_path) {
            Ok(value) => value,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io_error(&file_path)(error)),
        };
        let recorded = format::open(KEY, &value).and_then(SyncedEnd::decode);
        let what = format!("the synced-end file {}", file_path.display());
        recorded.map(Some).map_err(OpenError::format(what))
    }

    /// Durably lowers the recorded end. Must be called before entries are removed from the log.
    pub(crate) fn lower(&mut self, end: SyncedEnd) -> io::Result<()> {
        if end.last >= self.recorded.last {
            return Ok(());
        }
        self.write(end)?;
        self.sync()
    }

    /// Records the new synced end without syncing the file. The update survives a process kill, but
    /// may be lost in a power failure.
    pub(crate) fn raise(&mut self, end: SyncedEnd) -> io::Result<()> {
        if end == self.recorded {
            return Ok(());
        }
        self.write(end)
    }

    /// Syncs the file.
    pub(crate) fn sync(&self) -> io::Result<()> {
        match &self.location {
            Location::File(file) => file.sync_data(),
            Location::Memory(_) => Ok(()),
        }
    }

    /// Overwrites the value in place. This is atomic because the value has a fixed length and fits
    /// in one sector.
    fn write(&mut self, end: SyncedEnd) -> io::Result<()> {
        match &self.location {
            Location::File(file) => file.write_all_at(&format::seal(KEY, &end.encode()), 0)?,
            Location::Memory(database) => database.set_synced_end(end)?,
        }
        self.recorded = end;
        Ok(())
    }
}

fn check_not_behind(recovered: SyncedEnd, recorded: SyncedEnd) -> Result<(), OpenError> {
    if recovered.is_behind(&recorded) {
        return Err(OpenError::LostTail {
            recorded: recorded.to_string(),
            found: recovered.to_string(),
        });
    }
    Ok(())
}

fn io_error(file_path: &Path) -> impl FnOnce(io::Error) -> OpenError {
    let path = file_path.display().to_string();
    move |cause| OpenError::SyncedEndFile { path, cause }
}

fn synced_end_path(database: &Path) -> PathBuf {
    let mut name = database.as_os_str().to_owned();
    name.push(SUFFIX);
    PathBuf::from(name)
}

/// Creates the file atomically by writing, syncing and renaming a temporary file.
fn create(file_path: &Path, end: SyncedEnd) -> io::Result<File> {
    let temporary_path = file_path.with_extension("synced-end-new");
    let file = File::create(&temporary_path)?;
    file.write_all_at(&format::seal(KEY, &end.encode()), 0)?;
    file.sync_all()?;
    fs::rename(&temporary_path, file_path)?;
    let directory = file_path
        .parent()
        .filter(|path| !path.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
    Ok(file)
}
