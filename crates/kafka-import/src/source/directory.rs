//! [`KafkaDirectory`]: the identity, the lock and the checkpoints of one of Kafka's directories.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use trimaran_types::{BrokerId, DirectoryId, Offset, TopicId, TopicPartition};

use super::USE_A_MIRROR;
use crate::error::{ImportError, Result};

const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

/// Offsets by the name of a log, `<topic>-<partition>`.
type Checkpoint = BTreeMap<String, Offset>;

#[derive(Debug)]
pub(super) struct KafkaDirectory {
    pub(super) path: PathBuf,
    pub(super) cluster_id: String,
    pub(super) node_id: BrokerId,
    /// The id from KIP-858, which Kafka writes from 3.7 on.
    pub(super) id: Option<DirectoryId>,
    /// Whether a broker has used the directory. Otherwise it holds only the metadata log.
    pub(super) is_log_directory: bool,
    pub(super) is_clean: bool,
    recovery_points: Checkpoint,
    log_starts: Checkpoint,
    _lock: Option<File>,
}

impl KafkaDirectory {
    pub(super) fn open(path: PathBuf) -> Result<Self> {
        let file = path.join("meta.properties");
        if !file.try_exists().map_err(ImportError::read(&file))? {
            let reason = "it has no meta.properties; name the directory in Kafka's log.dirs";
            return Err(ImportError::unsupported(&path, reason));
        }
        let lock = lock(&path)?;
        let properties = trimaran_config::read_file(&file);
        let properties = properties.map_err(|error| ImportError::unsupported(&path, error))?;
        let property = |key: &str| properties.get(key).map(String::as_str);
        if property("version").unwrap_or("0") == "0" {
            let reason = format!("this Kafka keeps its metadata in ZooKeeper; {USE_A_MIRROR}");
            return Err(ImportError::unsupported(&path, reason));
        }
        let node_id = property("node.id").and_then(|it| it.parse().ok());
        let Some((node_id, cluster_id)) = node_id.zip(property("cluster.id")) else {
            return Err(ImportError::damaged(
                &file,
                "it lacks node.id or cluster.id",
            ));
        };
        Ok(Self {
            cluster_id: cluster_id.to_owned(),
            node_id: BrokerId(node_id),
            id: property("directory.id").and_then(|it| it.parse().ok()),
            is_log_directory: path.join(RECOVERY_POINTS).exists(),
            is_clean: path.join(".kafka_cleanshutdown").exists(),
            recovery_points: read_checkpoint(&path.join(RECOVERY_POINTS))?,
            log_starts: read_checkpoint(&path.join("log-start-offset-checkpoint"))?,
            _lock: lock,
            path,
        })
    }

    pub(super) fn recovery_point(&self, partition: &TopicPartition) -> Offset {
        offset_of(&self.recovery_points, partition)
    }

    pub(super) fn log_start(&self, partition: &TopicPartition) -> Offset {
        offset_of(&self.log_starts, partition)
    }
}

fn offset_of(checkpoint: &Checkpoint, partition: &TopicPartition) -> Offset {
    let offset = checkpoint.get(&partition.to_string());
    offset.copied().unwrap_or(Offset::ZERO)
}

/// Takes a shared lock on Kafka's lock file, if there is one. Java uses `fcntl` locks, which `flock`
/// does not see.
pub(super) fn lock(directory: &Path) -> Result<Option<File>> {
    let path = directory.join(".lock");
    let file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.map_err(ImportError::read(&path))?,
    };
    match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::AGAIN | Errno::ACCESS) => Err(ImportError::KafkaIsRunning(directory.to_owned())),
        Err(error) => Err(ImportError::read(&path)(error.into())),
    }
}

/// Reads a text file that need not exist.
pub(super) fn read_optional(path: &Path) -> Result<Option<String>> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ImportError::read(path)(error)),
    }
}

/// Reads the topic id of the log in `directory`.
pub(super) fn read_topic_id(directory: &Path) -> Result<Option<TopicId>> {
    let text = read_optional(&directory.join("partition.metadata"))?.unwrap_or_default();
    let id = text.lines().find_map(|it| it.strip_prefix("topic_id:"));
    Ok(id.and_then(|it| it.trim().parse().ok()))
}

/// Reads a file of a version, a count, and lines of `topic partition offset`. Kafka creates it empty.
fn read_checkpoint(path: &Path) -> Result<Checkpoint> {
    let text = read_optional(path)?.unwrap_or_default();
    if text.is_empty() {
        return Ok(Checkpoint::new());
    }
    let entry = |line: &str| {
        let (log, offset) = line.rsplit_once(' ')?;
        Some((log.replace(' ', "-"), Offset(offset.parse().ok()?)))
    };
    let mut lines = text.lines();
    let (version, count) = (lines.next(), lines.next().and_then(|it| it.parse().ok()));
    let entries: Option<Checkpoint> = lines.map(entry).collect();
    entries
        .filter(|it| version == Some("0") && count == Some(it.len()))
        .ok_or_else(|| ImportError::damaged(path, "it is not a checkpoint file"))
}
