//! [`Target`]: the new data directory, which no node accepts until the import has finished.
//!
//! A marker file is synced before anything else is written, and removed after everything else is synced.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use trimaran_config::{IMPORT_MARKER, directory_advice, sync_parents};

use crate::entry_names;
use crate::error::{ImportError, Result};
use crate::source::{METADATA_LOG, SourceLog, Volume, read_quorum_state};

/// The copy of Kafka's election state at the time of the import.
const QUORUM_STATE_COPY: &str = "kafka-quorum-state";
/// The directories and the files that an import creates, apart from the marker.
const OWN_DIRECTORIES: [&str; 3] = ["logs", "metadata", "controller"];
const OWN_FILES: [&str; 3] = ["meta.properties", "LOCK", QUORUM_STATE_COPY];
/// The space for each log's directory and small files, and for the metadata and the node's first start.
const BYTES_PER_LOG: u64 = 32 * 1024;
const BYTES_PER_NODE: u64 = 16 * 1024 * 1024;
const MEBIBYTE: u64 = 1024 * 1024;

/// Returns where the new data can lie within Kafka's own directory. Kafka refuses to start if it finds an
/// unknown directory next to its logs, but ignores those inside its metadata log.
pub fn nested_directory(kafka_directory: &Path) -> PathBuf {
    kafka_directory.join(METADATA_LOG).join("trimaran")
}

/// Returns whether `target` holds a node's data, rather than nothing or an interrupted import.
pub fn is_finished(target: &Path) -> bool {
    target.join("meta.properties").exists() && !target.join(IMPORT_MARKER).exists()
}

/// Returns a file in `target` if it shows that Kafka has started on `kafka_directory` since the import.
pub fn has_kafka_run_since(kafka_directory: &Path, target: &Path) -> Option<PathBuf> {
    let copy = target.join(QUORUM_STATE_COPY);
    let current = read_quorum_state(kafka_directory).ok()??;
    (fs::read_to_string(&copy).ok()? != current).then_some(copy)
}

/// A directory with a locked marker. Dropping it before [`Self::finish`] removes what the import wrote.
#[derive(Debug)]
pub(crate) struct Target {
    path: PathBuf,
    _marker: File,
    is_finished: bool,
}

impl Target {
    /// Checks that `logs` can be imported into `path`, marks it, and removes an interrupted import.
    pub(crate) fn claim(path: &Path, volume: &Volume, logs: &[SourceLog]) -> Result<Self> {
        let unusable = |reason: String| ImportError::UnusableTarget {
            path: path.to_owned(),
            reason,
        };
        let failed = |error: io::Error| match directory_advice(path, &error) {
            Some(advice) => unusable(format!("{error}: {advice}")),
            None => unusable(error.to_string()),
        };
        let resolved = resolve(path).map_err(failed)?;
        if resolved != nested_directory(&volume.metadata_directory)
            && let Some(source) = volume.paths().find(|it| resolved.starts_with(it))
        {
            let source = source.display();
            return Err(unusable(format!(
                "Kafka needs {source} to itself; choose a directory outside it"
            )));
        }
        fs::create_dir_all(path).map_err(failed)?;
        let marker_path = path.join(IMPORT_MARKER);
        let is_used = |name: &String| {
            !name.starts_with('.') && name != "lost+found" && name != "bootstrap.properties"
        };
        let was_interrupted = marker_path.exists();
        if !was_interrupted && let Some(name) = entry_names(path)?.into_iter().find(is_used) {
            return Err(unusable(format!(
                "it is not empty (found {name}); choose a new directory"
            )));
        }
        // If another import finishes in the meantime, its marker must not be created again.
        let marker = File::options()
            .write(true)
            .create_new(!was_interrupted)
            .open(&marker_path);
        let marker = marker.map_err(failed)?;
        match marker.try_lock() {
            Ok(()) if marker_path.exists() => {}
            Err(TryLockError::Error(error)) => return Err(failed(error)),
            _ => return Err(unusable("another import is writing to it".to_owned())),
        }
        let target = Self {
            path: path.to_owned(),
            _marker: marker,
            is_finished: false,
        };
        sync_directory(path).map_err(failed)?;
        sync_parents(path, sync_directory).map_err(failed)?;
        target.remove_contents().map_err(failed)?;
        let space = rustix::fs::statvfs(path).map_err(|it| failed(it.into()))?;
        let (needed, free) = (
            needed_bytes(logs),
            space.f_bavail.saturating_mul(space.f_frsize),
        );
        if needed > free {
            let (needed, free) = (needed.div_ceil(MEBIBYTE), free / MEBIBYTE);
            return Err(unusable(format!(
                "the copy needs {needed} MiB, but only {free} MiB are free"
            )));
        }
        Ok(target)
    }

    /// Stores the metadata image, and removes the marker.
    ///
    /// The controller builds its log from its copy, as after `trimaran quorum recover`. The broker's copy
    /// makes it refuse any other metadata log, in which its logs would be unknown.
    pub(crate) fn finish(mut self, image: &[u8], volume: &Volume) -> Result<()> {
        let write = || {
            for (directory, name) in [
                ("controller", "recovery-image"),
                ("metadata", "image-checkpoint"),
            ] {
                let directory = self.path.join(directory);
                DirBuilder::new().mode(0o700).create(&directory)?;
                write_private(&directory.join(name), image)?;
                sync_directory(&directory)?;
            }
            let quorum_state = volume.quorum_state.as_deref().unwrap_or_default();
            write_private(&self.path.join(QUORUM_STATE_COPY), quorum_state.as_bytes())?;
            sync_directory(&self.path)?;
            fs::remove_file(self.path.join(IMPORT_MARKER))
        };
        write().map_err(ImportError::write(&self.path))?;
        self.is_finished = true;
        sync_directory(&self.path).map_err(ImportError::write(&self.path))
    }

    fn remove_contents(&self) -> io::Result<()> {
        let directories = OWN_DIRECTORIES.map(|it| fs::remove_dir_all(self.path.join(it)));
        let files = OWN_FILES.map(|it| fs::remove_file(self.path.join(it)));
        let mut errors = directories
            .into_iter()
            .chain(files)
            .filter_map(io::Result::err);
        match errors.find(|it| it.kind() != io::ErrorKind::NotFound) {
            Some(error) => Err(error),
            None => sync_directory(&self.path),
        }
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        // If anything remains, so does the marker.
        if !self.is_finished && self.remove_contents().is_ok() {
            drop(fs::remove_file(self.path.join(IMPORT_MARKER)));
        }
    }
}

/// Estimates the size of the copy. Indexes take less than one percent.
fn needed_bytes(logs: &[SourceLog]) -> u64 {
    let segments = logs.iter().flat_map(|it| &it.segments);
    let bytes: u64 = segments.map(|it| it.allocated_bytes).sum();
    bytes + bytes / 100 + BYTES_PER_LOG * logs.len() as u64 + BYTES_PER_NODE
}

/// Returns the canonical form of a path that need not exist.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    let existing = path.ancestors().find(|it| it.exists()).unwrap_or(&path);
    let missing = path.strip_prefix(existing).map_err(io::Error::other)?;
    Ok(existing.canonicalize()?.join(missing))
}

/// Writes a file that only its owner can read, because an image holds credentials.
fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
