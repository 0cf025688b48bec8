//! The status of replicas and log directories, for operators and metrics.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use trimaran_metadata::MetadataVersion;
use trimaran_types::replica::{ReplicaEnd, ReplicaSize};
use trimaran_types::{DirectoryId, TopicIdPartition};

use super::table::OpenFailure;
use super::{DirMove, Replicas};
use crate::partition::{PartitionHandle, PartitionRole};

/// The maximum number of reasons returned per category.
const REASONS_MAX: usize = 100;

/// The status of a log directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataDirStatus {
    /// The directory's path.
    pub path: PathBuf,
    /// The directory id, or `None` if it could not be opened at start-up.
    pub id: Option<DirectoryId>,
    /// The reason why the directory is offline, or `None` if it is working.
    pub failure: Option<String>,
    /// The number of open replicas in the directory.
    pub replicas: usize,
    /// The number of open replicas whose last append failed because the disk was full.
    pub lacking_space: usize,
    /// Replicas assigned to it that failed to open and are being retried.
    pub unopened: usize,
    /// Those of `unopened` that failed for lack of space or file descriptors.
    pub unopened_for_space: usize,
}

impl DataDirStatus {
    /// Returns whether the directory has failed because of a bug, and not because of its disk.
    pub fn has_panicked(&self) -> bool {
        self.failure
            .as_ref()
            .is_some_and(|failure| failure.contains(trimaran_commit_log::FLUSH_PANICKED))
    }

    /// Returns the state as `ok`, `lacks-room` or `failed`. Programs parse these values.
    pub const fn state(&self) -> &'static str {
        if self.failure.is_some() {
            "failed"
        } else if self.lacks_space() {
            "lacks-room"
        } else {
            "ok"
        }
    }

    /// Returns whether appends or log creation failed for lack of space.
    pub const fn lacks_space(&self) -> bool {
        self.lacking_space > 0 || self.unopened_for_space > 0
    }

    /// Returns a warning about a working directory, or `None` if it is healthy or has failed.
    pub fn warning(&self) -> Option<String> {
        if self.failure.is_some() || (!self.lacks_space() && self.unopened == 0) {
            return None;
        }
        let summary = format!(
            "{} of {} replicas reject appends, {} could not be created",
            self.lacking_space, self.replicas, self.unopened
        );
        let path = self.path.display();
        Some(if self.lacks_space() {
            format!(
                "{path} is full, or the process has no file descriptor left: {summary}; shorten retention, delete records or raise the limit on open files"
            )
        } else {
            format!("{path}: {summary}")
        })
    }
}

/// A log directory of this broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogDirContent {
    /// The directory's path.
    pub path: PathBuf,
    /// Whether the directory is offline.
    pub has_failed: bool,
    /// The total and free bytes of its file system, if available.
    pub space: Option<(u64, u64)>,
    /// The replicas in it that are in service.
    pub replicas: Vec<ReplicaInDir>,
    /// The incomplete copies of the replicas that are moving here.
    pub future_replicas: Vec<ReplicaInDir>,
    /// The directory id, or `None` if it could not be opened at start-up.
    pub id: Option<DirectoryId>,
}

/// A replica in a log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaInDir {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The size of the replica's log in bytes.
    pub bytes: u64,
    /// How far the replica is behind the leader's high watermark.
    pub lag: u64,
}

impl Replicas {
    /// Returns the sorted names of the replicas that are corrupt, lost, failed or could not be
    /// opened.
    pub fn out_of_service(&self) -> Vec<String> {
        let (damaged, failures) = (self.table.damaged(), self.table.open_failures());
        let failed = self.table.all();
        let failed = failed
            .iter()
            .filter(|handle| handle.status().role == PartitionRole::Failed)
            .map(|handle| handle.topic());
        let mut names: Vec<String> = damaged
            .iter()
            .map(|(_, damage)| &damage.name)
            .chain(failed)
            .map(ToString::to_string)
            .chain(failures.iter().map(|(_, entry)| entry.name.to_string()))
            .collect();
        names.sort_unstable();
        // A corrupt replica that cannot be recreated appears in two lists.
        names.dedup();
        names
    }

    /// Returns the names of the replicas that were in sync at start-up although the disks had never
    /// had their logs, and that therefore started empty.
    pub fn started_empty(&self) -> Vec<String> {
        let names = self.uncreated_at_startup.lock();
        names.iter().map(ToString::to_string).collect()
    }

    /// Returns the sorted names of the replicas that reject appends for lack of space.
    pub fn lacking_space(&self) -> Vec<String> {
        let mut names: Vec<String> = self
            .table
            .all()
            .iter()
            .filter(|handle| handle.status().lacks_space)
            .map(|handle| handle.topic().to_string())
            .collect();
        names.sort_unstable();
        names
    }

    /// Returns the cause and remedy for the first hundred corrupt and the first hundred unopened
    /// replicas.
    pub fn out_of_service_reasons(&self) -> Vec<String> {
        let local_id = self.context.broker_id;
        let image = self.context.current_image();
        let mut damaged = self.table.damaged();
        damaged.sort_by(|(_, a), (_, b)| a.name.cmp(&b.name));
        let reason = |(id, damage): &(_, super::damage::Damage)| {
            damage.reason(image.partition(*id), local_id)
        };
        let damaged = damaged.iter().take(REASONS_MAX).map(reason);
        let failures = self.table.open_failures().into_iter();
        let mut unopened: Vec<OpenFailure> = failures.map(|(_, failure)| failure).collect();
        unopened.sort_by(|a, b| a.name.cmp(&b.name));
        let unopened = unopened
            .into_iter()
            .take(REASONS_MAX)
            .map(|entry| format!("{}: {}; retrying every second", entry.name, entry.reason));
        damaged.chain(unopened).collect()
    }

    /// Returns the number of replicas that are out of service because their log is corrupt or
    /// missing.
    pub fn damaged_replicas(&self) -> usize {
        self.table.damaged().len()
    }

    /// Returns the number of corrupt replicas recreated since start-up.
    pub fn recreated_replicas(&self) -> u64 {
        self.recreated_count.load(Ordering::Relaxed)
    }

    /// Returns the size of the local replica's log.
    pub fn log_bytes(&self, partition: TopicIdPartition) -> Option<u64> {
        Some(self.get(partition)?.size().bytes)
    }

    /// Returns the sizes of the local replicas of partitions that are being reassigned.
    pub fn reassigning_replicas(&self) -> Vec<ReplicaSize> {
        let image = self.context.current_image();
        let reassigning = image.partitions().filter(|it| it.state.is_reassigning());
        let local = reassigning.filter_map(|it| self.get(it.id()));
        local.map(|replica| replica.size()).collect()
    }

    /// Returns the replicas that keep committed records which their leaders lack.
    pub fn keeping_committed_records(&self) -> Vec<PartitionHandle> {
        self.table
            .open_where(|handle| handle.status().kept_from.is_some())
    }

    /// Returns the only replicas of their partitions that serve although they have lost their oldest segments. A
    /// tiered one is left out if the bucket has those records.
    pub fn serving_without_start(&self) -> Vec<PartitionHandle> {
        self.table
            .open_where(|handle| handle.status().lacks_start())
    }

    /// Returns the end positions of the local replicas of these partitions. A replica that has no log
    /// because there is no leader to copy from counts as empty, and one that has failed is left out.
    pub async fn replica_ends(&self, partitions: Vec<TopicIdPartition>) -> Vec<ReplicaEnd> {
        let image = self.context.current_image();
        let failures = self.table.open_failures().into_iter();
        let waiting: BTreeSet<_> = failures
            .filter(|(_, failure)| failure.obstacle.is_some())
            .map(|(id, _)| id)
            .collect();
        let is_empty = |id: &&TopicIdPartition| {
            waiting.contains(id)
                && image
                    .partition(**id)
                    .is_some_and(|state| state.leader.is_none())
        };
        let empty = partitions
            .iter()
            .filter(is_empty)
            .copied()
            .map(ReplicaEnd::empty);
        let open = partitions.iter().filter_map(|id| self.get(*id));
        let replicas: Vec<_> = open.filter(PartitionHandle::is_in_service).collect();
        // Each replica's last batch may have to be read from disk.
        let read = move || replicas.iter().map(PartitionHandle::end).collect();
        let mut ends: Vec<ReplicaEnd> = trimaran_runtime::spawn_blocking(read)
            .await
            .unwrap_or_default();
        ends.extend(empty);
        let damaged = self.table.damaged().into_iter();
        let incomplete =
            damaged.filter_map(|(id, damage)| damage.end.filter(|_| partitions.contains(&id)));
        // An earlier release would take such a report for that of a log which can serve.
        ends.extend(
            incomplete
                .map(|end| *end)
                .filter(|_| image.metadata_version() >= MetadataVersion::V12),
        );
        ends
    }

    /// Returns the status of every log directory.
    pub fn dir_statuses(&self) -> Vec<DataDirStatus> {
        let handles = self.table.all();
        let failures = self.table.open_failures();
        let status_of = |id: DirectoryId| {
            let open = handles.iter().filter(|entry| entry.directory_id() == id);
            let failed_opens = failures.iter().map(|(_, entry)| entry);
            let failed_opens =
                failed_opens.filter(|entry| entry.log_dir == Some(id) && entry.obstacle.is_none());
            DataDirStatus {
                id: Some(id),
                replicas: open.clone().count(),
                lacking_space: open.filter(|entry| entry.status().lacks_space).count(),
                unopened: failed_opens.clone().count(),
                unopened_for_space: failed_opens.filter(|entry| entry.lacks_space).count(),
                ..DataDirStatus::default()
            }
        };
        let usable = self.dirs.iter().map(|dir| DataDirStatus {
            path: dir.dir.data_dir().to_owned(),
            failure: dir.dir.context().health.failure().map(ToString::to_string),
            ..status_of(dir.id())
        });
        let unusable = self
            .dirs
            .unusable()
            .iter()
            .map(|(path, cause)| DataDirStatus {
                path: path.clone(),
                failure: Some(cause.clone()),
                ..DataDirStatus::default()
            });
        usable.chain(unusable).collect()
    }

    /// Returns every log directory with its replicas.
    pub fn log_dirs(&self) -> Vec<LogDirContent> {
        // The lock keeps a switch from beginning or ending while the table is read.
        let guard = self.moves.switching.lock();
        let handles = self.table.all();
        let switching =
            guard.filter(|(_, closed)| handles.iter().all(|open| open.id() != closed.partition));
        drop(guard);
        let usable = self.dirs.iter().map(|dir| {
            let dir_replicas = handles
                .iter()
                .filter(|entry| entry.directory_id() == dir.id());
            let closed = switching
                .filter(|(id, _)| *id == dir.id())
                .map(|(_, replica)| replica);
            let path = dir.dir.data_dir();
            LogDirContent {
                path: path.to_owned(),
                has_failed: dir.has_failed(),
                space: dir.dir.context().disk.space(path),
                replicas: dir_replicas.map(describe_replica).chain(closed).collect(),
                id: Some(dir.id()),
                future_replicas: self
                    .dir_moves()
                    .iter()
                    .filter(|it| it.target == dir.id())
                    .map(|it| self.describe_copy(it))
                    .collect(),
            }
        });
        let unusable = self.dirs.unusable().iter().map(|(path, _)| LogDirContent {
            path: path.clone(),
            has_failed: true,
            ..LogDirContent::default()
        });
        usable.chain(unusable).collect()
    }

    /// Files are copied without reading their offsets, so the lag is estimated from the missing
    /// bytes.
    fn describe_copy(&self, copy: &DirMove) -> ReplicaInDir {
        let lag = self.get(copy.partition).map_or(0, |replica| {
            let (bytes, status) = (replica.size().bytes, replica.status());
            let missing = bytes.saturating_sub(copy.copied_bytes) as f64 / bytes as f64;
            (status.log_end.distance_from(status.local_start) as f64 * missing).ceil() as u64
        });
        ReplicaInDir {
            partition: copy.partition,
            bytes: copy.copied_bytes,
            lag,
        }
    }
}

pub(super) fn describe_replica(replica: &PartitionHandle) -> ReplicaInDir {
    let (size, status) = (replica.size(), replica.status());
    ReplicaInDir {
        partition: size.partition,
        bytes: size.bytes,
        lag: status.lag,
    }
}
