//! [`MetadataDirectory`]: the controller's directory, its lock and its identity.
//!
//! `meta.properties` identifies the owner of the directory. It is replaced atomically: write a
//! temporary file, sync it, rename it, and sync the directory. A directory of another
//! product, role, node or cluster is rejected before anything is written. So is one that lost its
//! metadata log after Raft was initialised, because the node could then vote twice in one term.

use std::fs::{File, TryLockError};
use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use trimaran_config::{
    DirectoryRole, UnusableDirectory, check_data_directory, directory_advice, sync_parents,
};
use trimaran_raft_store::MemoryDisk;
use trimaran_types::{ClusterId, ControllerId};

use super::meta_properties::{InvalidMetaProperties, MetaProperties};

const META_PROPERTIES: &str = "meta.properties";
const LOCK: &str = "LOCK";
const RAFT: &str = "raft";

/// Why a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// The directory is not writable, or holds the data of another product or role.
    #[error(transparent)]
    Unusable(#[from] UnusableDirectory),
    /// A file system operation failed.
    #[error(
        "cannot {operation} {path}: {cause}{}",
        directory_advice(Path::new(.path), .cause).map(|advice| format!(": {advice}")).unwrap_or_default()
    )]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The path of the file or directory.
        path: String,
        /// The operating system's error.
        cause: io::Error,
    },
    /// Another process holds the directory lock.
    #[error(
        "{path} is in use by another process: check whether this controller is already running"
    )]
    InUse {
        /// The directory.
        path: String,
    },
    /// `meta.properties` cannot be parsed.
    #[error("{path} is damaged: {cause}")]
    Damaged {
        /// The file.
        path: String,
        /// The parse error.
        cause: InvalidMetaProperties,
    },
    /// The directory belongs to another controller.
    #[error(
        "{path} belongs to controller {found}, but this is controller {expected}: correct \
         node.id or metadata.log.dir"
    )]
    OtherNode {
        /// The directory.
        path: String,
        /// The controller id stored in the directory.
        found: ControllerId,
        /// The configured controller id.
        expected: ControllerId,
    },
    /// The directory belongs to another cluster.
    #[error(
        "{path} belongs to cluster {found}, but the configuration specifies {expected}: correct \
         cluster.id or metadata.log.dir"
    )]
    OtherCluster {
        /// The directory.
        path: String,
        /// The cluster id stored in the directory.
        found: ClusterId,
        /// The configured cluster id.
        expected: ClusterId,
    },
    /// The metadata log is missing although Raft was initialised, so the node may have voted.
    #[error(
        "{path} has lost its metadata log, including the votes and acknowledgements of \
         controller {node}: leave it stopped; the quorum continues while the other controllers \
         form a majority; never restore a backup here, because an older log rolls back \
         acknowledged changes"
    )]
    LogMissing {
        /// The directory.
        path: String,
        /// This controller's id.
        node: ControllerId,
    },
}

impl DirectoryError {
    /// Returns whether the error recurs at every start until an operator intervenes. A held lock or
    /// a full disk may clear by itself.
    pub fn needs_operator(&self) -> bool {
        match self {
            Self::Io { path, cause, .. } => directory_advice(Path::new(path), cause).is_some(),
            Self::InUse { .. } => false,
            Self::Unusable(_)
            | Self::Damaged { .. }
            | Self::OtherNode { .. }
            | Self::OtherCluster { .. }
            | Self::LogMissing { .. } => true,
        }
    }
}

/// Where a controller keeps `meta.properties` and the metadata log.
#[derive(Debug, Clone)]
pub enum Storage {
    /// The directory `metadata.log.dir`.
    FileSystem,
    /// A disk in memory, for simulation. `metadata.log.dir` is then used only in messages.
    Memory(MemoryDisk),
}

impl Storage {
    /// Returns the text of a file in the controller's `directory`, if it can be read. Blocks.
    pub(crate) fn read_file(&self, directory: &Path, name: &str) -> Option<String> {
        match self {
            Self::FileSystem => fs::read_to_string(directory.join(name)).ok(),
            Self::Memory(disk) => disk.read_file(name),
        }
    }

    /// Atomically and durably replaces a file in the controller's `directory`. Blocks.
    pub(crate) fn replace_file(
        &self,
        directory: &Path,
        name: &str,
        text: String,
    ) -> Result<(), DirectoryError> {
        match self {
            Self::FileSystem => replace_file(directory, name, &text),
            Self::Memory(disk) => disk
                .replace_file(name, text)
                .map_err(io_error("write", &directory.join(name))),
        }
    }
}

/// A locked metadata directory and its identity.
#[derive(Debug)]
pub(crate) struct MetadataDirectory {
    path: PathBuf,
    properties: MetaProperties,
    storage: Storage,
    /// The directory lock, held for as long as the process may access the directory. A disk in
    /// memory has none.
    _lock: Option<File>,
}

impl MetadataDirectory {
    /// Checks that [`Self::open`] may use `path`, without locking or writing anything. Blocks.
    ///
    /// # Errors
    /// Fails if the directory is not writable, or holds data that is not this node's.
    pub(crate) fn check(
        path: &Path,
        node_id: ControllerId,
        cluster_id: Option<ClusterId>,
    ) -> Result<(), DirectoryError> {
        check_data_directory(path, DirectoryRole::Controller)?;
        match read_properties(path) {
            Err(DirectoryError::Io { cause, .. }) if cause.kind() == io::ErrorKind::NotFound => {
                Ok(())
            }
            properties => {
                let has_log = path.join(RAFT).exists();
                check_identity(path, &properties?, has_log, node_id, cluster_id)
            }
        }
    }

    /// Locks the directory at `path`, creating it if necessary, and reads its identity. An empty
    /// directory gets a new directory id. Blocks.
    ///
    /// # Errors
    /// Fails if this node of this cluster cannot use the directory.
    pub(crate) fn open(
        path: &Path,
        node_id: ControllerId,
        cluster_id: Option<ClusterId>,
    ) -> Result<Self, DirectoryError> {
        Self::check(path, node_id, cluster_id)?;
        create_private_directory(path).map_err(io_error("create", path))?;
        let lock = lock(path)?;
        let properties = match read_properties(path) {
            Err(DirectoryError::Io { cause, .. }) if cause.kind() == io::ErrorKind::NotFound => {
                sync_parents(path, |parent| File::open(parent)?.sync_all())
                    .map_err(io_error("sync the parents of", path))?;
                let generated = MetaProperties::generated(node_id);
                replace_properties(path, &generated)?;
                generated
            }
            properties => properties?,
        };
        // Another process may have changed the directory before it was locked.
        let has_log = path.join(RAFT).exists();
        check_identity(path, &properties, has_log, node_id, cluster_id)?;
        Ok(Self {
            path: path.to_owned(),
            properties,
            storage: Storage::FileSystem,
            _lock: Some(lock),
        })
    }

    /// Reads the identity of a disk in memory. An empty disk gets a new directory id. `path` is
    /// used only in messages.
    ///
    /// # Errors
    /// Fails if this node of this cluster cannot use the disk.
    pub(crate) fn open_in_memory(
        disk: MemoryDisk,
        path: &Path,
        node_id: ControllerId,
        cluster_id: Option<ClusterId>,
    ) -> Result<Self, DirectoryError> {
        let properties = match disk.read_file(META_PROPERTIES) {
            Some(text) => parse_properties(&text, &path.join(META_PROPERTIES))?,
            None => {
                let generated = MetaProperties::generated(node_id);
                replace_properties_in_memory(&disk, path, &generated)?;
                generated
            }
        };
        check_identity(path, &properties, disk.has_store(), node_id, cluster_id)?;
        Ok(Self {
            path: path.to_owned(),
            properties,
            storage: Storage::Memory(disk),
            _lock: None,
        })
    }

    /// Locks an existing controller directory, regardless of its node id. Blocks.
    ///
    /// # Errors
    /// Fails if `path` is not a controller directory, or if its controller is running.
    pub(crate) fn open_existing(path: &Path) -> Result<Self, DirectoryError> {
        // Read first, so that no lock file is created in an unrelated directory.
        let node_id = read_properties(path)?.node_id;
        Self::open(path, node_id, None)
    }

    /// Locks a directory that need not exist or have an identity yet. Blocks.
    ///
    /// # Errors
    /// Fails if it holds the data of another product or role, or if its controller is running.
    pub(crate) fn create_and_lock(path: &Path) -> Result<File, DirectoryError> {
        check_data_directory(path, DirectoryRole::Controller)?;
        create_private_directory(path).map_err(io_error("create", path))?;
        sync_parents(path, |parent| File::open(parent)?.sync_all())
            .map_err(io_error("sync the parents of", path))?;
        lock(path)
    }

    /// Gives the directory a new identity in `cluster_id`, and deletes its log. Blocks.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn reset(&mut self, cluster_id: ClusterId) -> Result<(), DirectoryError> {
        self.store(MetaProperties {
            cluster_id: Some(cluster_id),
            ..MetaProperties::generated(self.properties.node_id)
        })?;
        let log = self.raft_path();
        for removed in [
            fs::remove_file(log.with_extension("synced-end")),
            fs::remove_dir_all(&log),
        ] {
            if let Err(cause) = removed
                && cause.kind() != io::ErrorKind::NotFound
            {
                return Err(io_error("delete", &log)(cause));
            }
        }
        Ok(())
    }

    /// Returns the identity of the directory.
    pub(crate) fn properties(&self) -> &MetaProperties {
        &self.properties
    }

    pub(crate) fn storage(&self) -> &Storage {
        &self.storage
    }

    /// Returns the path of the Raft store.
    pub(crate) fn raft_path(&self) -> PathBuf {
        self.path.join(RAFT)
    }

    /// Durably replaces the identity. Blocks.
    ///
    /// # Errors
    /// Fails on an I/O error, in which case the old identity remains.
    pub(crate) fn store(&mut self, properties: MetaProperties) -> Result<(), DirectoryError> {
        match &self.storage {
            Storage::FileSystem => replace_properties(&self.path, &properties)?,
            Storage::Memory(disk) => replace_properties_in_memory(disk, &self.path, &properties)?,
        }
        self.properties = properties;
        Ok(())
    }
}

fn check_identity(
    directory: &Path,
    properties: &MetaProperties,
    has_log: bool,
    node_id: ControllerId,
    cluster_id: Option<ClusterId>,
) -> Result<(), DirectoryError> {
    let path = directory.display().to_string();
    let found = properties.node_id;
    if found != node_id {
        return Err(DirectoryError::OtherNode {
            path,
            found,
            expected: node_id,
        });
    }
    if let Some(expected) = cluster_id
        && let Some(found) = properties.cluster_id
        && found != expected
    {
        return Err(DirectoryError::OtherCluster {
            path,
            found,
            expected,
        });
    }
    if properties.is_raft_initialized && !has_log {
        return Err(DirectoryError::LogMissing {
            path,
            node: node_id,
        });
    }
    Ok(())
}

/// Creates `path` for its owner only. A directory that exists keeps its permissions, because it may
/// be a mount point.
fn create_private_directory(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
}

fn lock(directory: &Path) -> Result<File, DirectoryError> {
    let path = directory.join(LOCK);
    let lock = File::create(&path).map_err(io_error("create", &path))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(DirectoryError::InUse {
            path: directory.display().to_string(),
        }),
        Err(TryLockError::Error(cause)) => Err(io_error("lock", &path)(cause)),
    }
}

fn read_properties(directory: &Path) -> Result<MetaProperties, DirectoryError> {
    let file = directory.join(META_PROPERTIES);
    let text = fs::read_to_string(&file).map_err(io_error("read", &file))?;
    parse_properties(&text, &file)
}

fn parse_properties(text: &str, file: &Path) -> Result<MetaProperties, DirectoryError> {
    MetaProperties::parse(text).map_err(|cause| DirectoryError::Damaged {
        path: file.display().to_string(),
        cause,
    })
}

fn replace_properties(directory: &Path, properties: &MetaProperties) -> Result<(), DirectoryError> {
    replace_file(directory, META_PROPERTIES, &properties.to_string())
}

fn replace_file(directory: &Path, name: &str, text: &str) -> Result<(), DirectoryError> {
    let temp_path = directory.join(format!("{name}.new"));
    let target = directory.join(name);
    let mut file = File::create(&temp_path).map_err(io_error("create", &temp_path))?;
    file.write_all(text.as_bytes())
        .map_err(io_error("write", &temp_path))?;
    file.sync_all().map_err(io_error("sync", &temp_path))?;
    fs::rename(&temp_path, &target).map_err(io_error("rename", &temp_path))?;
    let directory_file = File::open(directory).map_err(io_error("open", directory))?;
    directory_file
        .sync_all()
        .map_err(io_error("sync", directory))
}

fn replace_properties_in_memory(
    disk: &MemoryDisk,
    directory: &Path,
    properties: &MetaProperties,
) -> Result<(), DirectoryError> {
    let file = directory.join(META_PROPERTIES);
    disk.replace_file(META_PROPERTIES, properties.to_string())
        .map_err(io_error("write", &file))
}

fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DirectoryError {
    let path = path.display().to_string();
    move |cause| DirectoryError::Io {
        operation,
        path,
        cause,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    const NODE: ControllerId = ControllerId(1);

    #[test]
    fn empty_directory_gets_a_persistent_id() {
        let temp_dir = tempfile::tempdir().unwrap();
        let path = temp_dir.path().join("deep/er");
        let first = MetadataDirectory::open(&path, NODE, None).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o700);
        let id = first.properties().directory_id;
        let busy = MetadataDirectory::open(&path, NODE, None).unwrap_err();
        assert!(matches!(busy, DirectoryError::InUse { .. }), "{busy}");
        drop(first);
        let reopened = MetadataDirectory::open(&path, NODE, None).unwrap();
        assert_eq!(reopened.properties().directory_id, id);
        drop(reopened);
        let other = MetadataDirectory::open(&path, ControllerId(2), None).unwrap_err();
        assert!(
            other.to_string().contains("belongs to controller 1"),
            "{other}"
        );
    }

    #[test]
    fn disk_in_memory_keeps_its_identity_and_rejects_a_missing_log() {
        let disk = MemoryDisk::default();
        let open =
            |node| MetadataDirectory::open_in_memory(disk.clone(), Path::new("data"), node, None);
        let mut properties = open(NODE).unwrap().properties().clone();
        assert_eq!(*open(NODE).unwrap().properties(), properties);
        let error = open(ControllerId(2)).unwrap_err();
        assert!(matches!(error, DirectoryError::OtherNode { .. }), "{error}");
        properties.is_raft_initialized = true;
        open(NODE).unwrap().store(properties).unwrap();
        let error = open(NODE).unwrap_err();
        assert!(
            matches!(error, DirectoryError::LogMissing { .. }),
            "{error}"
        );
    }

    #[test]
    fn open_rejects_another_cluster_and_a_missing_log() {
        let temp_dir = tempfile::tempdir().unwrap();
        let cluster = ClusterId::from_uuid(uuid::Uuid::from_u128(7));
        let mut directory = MetadataDirectory::open(temp_dir.path(), NODE, None).unwrap();
        let mut properties = directory.properties().clone();
        properties.cluster_id = Some(cluster);
        directory.store(properties.clone()).unwrap();
        drop(directory);
        let other = ClusterId::from_uuid(uuid::Uuid::from_u128(8));
        let error = MetadataDirectory::open(temp_dir.path(), NODE, Some(other)).unwrap_err();
        assert!(
            matches!(error, DirectoryError::OtherCluster { .. }),
            "{error}"
        );
        let mut directory = MetadataDirectory::open(temp_dir.path(), NODE, Some(cluster)).unwrap();
        properties.is_raft_initialized = true;
        directory.store(properties).unwrap();
        drop(directory);
        let error = MetadataDirectory::open(temp_dir.path(), NODE, None).unwrap_err();
        assert!(
            matches!(error, DirectoryError::LogMissing { .. }),
            "{error}"
        );
    }
}
