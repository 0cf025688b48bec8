//! Checks whom the log directories belong to, and locks them.
//!
//! A directory with an I/O error is skipped as long as another one is usable. A directory of
//! another product, role, cluster or node aborts the start, because only the operator can correct
//! that mistake.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_clock::ClusterClock;
use trimaran_commit_log::{
    Disk, JournalLimits, LogDir, LogDirError, MetaProperties, RealDisk, UnsyncedLimits,
};
use trimaran_config::{DirectoryRole, UnusableDirectory, check_data_directory, sync_parents};
use trimaran_data_plane::disks::LogDisks;
use trimaran_types::{BrokerId, ClusterId, DirectoryId};
use uuid::Uuid;

use super::config::BrokerConfig;
use super::{Fatal, process};

/// The usable log directories, and the unusable ones with their errors.
#[derive(Debug, Default)]
pub(super) struct LogDirs {
    pub(super) dirs: Vec<LogDir>,
    pub(super) disks: Arc<LogDisks>,
    pub(super) unusable: Vec<(PathBuf, String)>,
}

/// Checks that this broker may use its log directories. Writes nothing, and blocks.
///
/// # Errors
/// Fails if any directory holds data that is not this broker's, or if none is writable.
pub fn check_log_directories(config: &BrokerConfig) -> Result<(), Fatal> {
    let log_dirs = &config.logs.dirs;
    let mut inaccessible = Vec::new();
    for log_dir in log_dirs {
        match check_data_directory(log_dir, DirectoryRole::Broker) {
            Err(error @ UnusableDirectory::Inaccessible { .. }) => inaccessible.push(error),
            checked => checked?,
        }
        check_owner(&RealDisk, log_dir, config.broker_id)?;
    }
    let is_any_usable = inaccessible.len() < log_dirs.len();
    match inaccessible.into_iter().next() {
        Some(error) if !is_any_usable => Err(error.into()),
        _ => Ok(()),
    }
}

/// Fails if the directory belongs to another broker. Writes nothing, and blocks.
pub(super) fn check_owner(
    disk: &dyn Disk,
    log_dir: &Path,
    broker_id: BrokerId,
) -> Result<(), Fatal> {
    match LogDir::check_owner(disk, log_dir, broker_id) {
        // Locking the directory reports this error, and skips the directory if it can.
        Err(LogDirError::Io { .. }) => Ok(()),
        checked => Ok(checked?),
    }
}

/// Returns the cluster that the directories belong to, or `None` if they are all new.
pub(super) fn stored_cluster_id(
    disk: &dyn Disk,
    log_dirs: &[PathBuf],
) -> Result<Option<ClusterId>, Fatal> {
    let mut first: Option<ClusterId> = None;
    let mut io_error = None;
    for log_dir in log_dirs {
        match read_cluster_id(disk, log_dir) {
            Ok(None) => {}
            Ok(Some(found)) => {
                let expected = *first.get_or_insert(found);
                if expected != found {
                    return Err(Fatal::from(LogDirError::OtherCluster {
                        data_dir: log_dir.clone(),
                        found,
                        expected,
                    }));
                }
            }
            // Locking the directory reports this error again.
            Err(error @ LogDirError::Io { .. }) => io_error = Some(error),
            Err(error) => return Err(error.into()),
        }
    }
    match (first, io_error) {
        (None, Some(error)) if log_dirs.len() == 1 => Err(error.into()),
        (first, _) => Ok(first),
    }
}

/// Returns the cluster of `log_dir`. If it has none yet, the directory is created durably.
fn read_cluster_id(disk: &dyn Disk, log_dir: &Path) -> Result<Option<ClusterId>, LogDirError> {
    let io_error = |source| LogDirError::Io {
        path: log_dir.to_owned(),
        source,
    };
    disk.create_dir(log_dir).map_err(io_error)?;
    let meta = MetaProperties::read(disk, log_dir)?;
    if meta.is_none() {
        sync_parents(log_dir, |parent| disk.sync_dir(parent)).map_err(io_error)?;
    }
    Ok(meta.map(|meta| meta.cluster_id))
}

/// Locks the directories for this broker, and initialises the empty ones.
pub(super) async fn lock_directories(
    disk: &Arc<dyn Disk>,
    log_dirs: &[PathBuf],
    cluster_id: ClusterId,
    broker_id: BrokerId,
    journal: Option<JournalLimits>,
    clock: ClusterClock,
) -> Result<LogDirs, Fatal> {
    let (disk, log_dirs) = (Arc::clone(disk), log_dirs.to_owned());
    let locking = trimaran_runtime::spawn_blocking(move || {
        lock_all(&disk, &log_dirs, cluster_id, broker_id, journal, clock)
    });
    let locked = locking.await.map_err(|_| Fatal::TaskEnded {
        task: "locking the log directories",
    })??;
    for dir in &locked.dirs {
        tracing::info!(
            %cluster_id,
            path = %dir.data_dir().display(),
            directory_id = %dir.directory_id(),
            was_stopped_cleanly = dir.clean_shutdown().is_some(),
            "locked a log directory"
        );
    }
    Ok(locked)
}

fn lock_all(
    disk: &Arc<dyn Disk>,
    log_dirs: &[PathBuf],
    cluster_id: ClusterId,
    broker_id: BrokerId,
    journal: Option<JournalLimits>,
    clock: ClusterClock,
) -> Result<LogDirs, Fatal> {
    let mut locked = LogDirs::default();
    let mut disks = LogDisks::new(clock);
    for log_dir in log_dirs {
        let directory_id = DirectoryId::from_uuid(Uuid::new_v4());
        let opened = disks.add(disk, log_dir, |disk| {
            // A directory whose owner cannot be read must not get a lock file.
            LogDir::check_owner(disk.as_ref(), log_dir, broker_id)?;
            let mut dir = LogDir::open(disk, log_dir, cluster_id, broker_id, directory_id)?;
            if let Some(bytes) = process::available_memory_bytes() {
                dir.limit_unsynced(UnsyncedLimits::for_memory(bytes));
            }
            if let Some(limits) = journal {
                dir.enable_journal(limits)?;
            }
            Ok::<_, LogDirError>(dir)
        });
        match opened {
            Ok(dir) => locked.dirs.push(dir),
            Err(error @ LogDirError::Io { .. }) if log_dirs.len() > 1 => {
                let is_last = locked.unusable.len() + 1 == log_dirs.len();
                let error = Fatal::from(error);
                let cause = std::error::Error::source(&error);
                let cause =
                    cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"));
                tracing::error!(
                    path = %log_dir.display(),
                    cause,
                    "a log directory cannot be used, and the broker starts without it: correct the \
                     cause, then restart"
                );
                if is_last {
                    return Err(error);
                }
                locked.unusable.push((log_dir.clone(), cause));
            }
            Err(error) => return Err(error.into()),
        }
    }
    locked.disks = Arc::new(disks);
    Ok(locked)
}

#[cfg(test)]
mod tests {
    use trimaran_sim_disk::NodeDisk;

    use super::*;

    #[test]
    fn new_log_directory_survives_a_power_cut() {
        let log_dirs = [PathBuf::from("/var/lib/data")];
        let cluster_id = ClusterId::from_uuid(Uuid::from_u128(7));
        for seed in 0..20 {
            let disk = NodeDisk::new(seed);
            let mounted = disk.mount();
            assert_eq!(
                stored_cluster_id(mounted.as_ref(), &log_dirs).unwrap(),
                None
            );
            let clock = ClusterClock::default();
            let _locked =
                lock_all(&mounted, &log_dirs, cluster_id, BrokerId(1), None, clock).unwrap();
            disk.cut_power();
            let stored = stored_cluster_id(disk.mount().as_ref(), &log_dirs).unwrap();
            assert_eq!(stored, Some(cluster_id), "seed {seed}");
        }
    }
}
