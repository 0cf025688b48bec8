//! Parks the logs of deleted topics, returns them when a topic is restored, and removes them when
//! it is purged (ADR 0051).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_commit_log::{
    DiscoveredLog, LogDirError, RetireReason, parked_name, parse_partition_dir,
};
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{BrokerId, DirectoryId, TopicId, TopicIdPartition, TopicPartition};

use super::startup_scan::has_moved;
use super::table::Replica;
use super::{DataDir, Replicas};
use crate::partition::{CloseMode, PartitionHandle};

const CONCURRENT_CLOSES_MAX: usize = 16;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A log's own name, and its partition.
type NamedLog = (TopicPartition, TopicIdPartition);

/// What deleted topics occupy in a nearly full directory.
#[derive(Debug)]
pub struct ReclaimableSpace {
    /// The free space, including that of the logs whose files are being removed.
    pub free_bytes: u64,
    /// The free space at which the directory is no longer nearly full.
    pub required_bytes: u64,
    /// The size of each deleted topic's logs.
    pub topic_bytes: BTreeMap<TopicId, u64>,
    /// The deleted topics that have a log which is not parked yet.
    pub unparked: BTreeSet<TopicId>,
}

/// Returns the state of a partition that has a replica on `broker`, even if its topic is deleted.
fn hosted_state(
    image: &MetadataImage,
    id: TopicIdPartition,
    broker: BrokerId,
) -> Option<&PartitionState> {
    let state = image
        .live_or_deleted_topic(id.topic_id)?
        .partition(id.partition)?;
    state.replicas.contains(&broker).then_some(state)
}

/// Returns the partition whose parked log has this name. An earlier release let topics have such
/// names.
pub(super) fn parked_id(image: &MetadataImage, name: &TopicPartition) -> Option<TopicIdPartition> {
    let topic_id = name
        .topic
        .parked_id()
        .filter(|_| image.topics.by_name(&name.topic).is_none())?;
    Some(TopicIdPartition {
        topic_id,
        partition: name.partition,
    })
}

impl Replicas {
    /// Stops the replicas of deleted topics and parks their logs, which frees the names for new
    /// topics.
    pub(crate) async fn park(self: &Arc<Self>, partitions: &[TopicIdPartition]) {
        let image = self.context.current_image();
        let mut logs: BTreeMap<DirectoryId, Vec<NamedLog>> = BTreeMap::new();
        let mut handles = Vec::new();
        for &id in partitions {
            let assigned = hosted_state(&image, id, self.context.broker_id)
                .and_then(|state| self.assigned_directory(&image, id, state));
            let (directory, name) = match self.table.state(id) {
                Some(Replica::Open { handle, .. }) => {
                    handles.push(handle.clone());
                    (Some(handle.directory_id()), handle.topic().clone())
                }
                Some(Replica::Opening {
                    failure,
                    on_disk: Some((directory, _)),
                }) => (Some(directory), failure.name),
                // A corrupt log is set aside. Parking its name makes the restored replica count as
                // lost instead of empty.
                Some(Replica::Damaged { damage, .. }) => {
                    self.delete(&[id]).await;
                    (assigned, damage.name)
                }
                Some(Replica::Opening { failure, .. }) => {
                    let holder = self
                        .dirs
                        .working()
                        .find(|it| {
                            it.dir.is_registered(&failure.name)
                                || it.dir.is_registered(&parked_name(id))
                        })
                        .map(DataDir::id);
                    if holder.is_none() {
                        self.delete(&[id]).await;
                    }
                    (holder, failure.name)
                }
                None => continue,
            };
            self.table.remove(id);
            if let Some(directory) = directory {
                logs.entry(directory).or_default().push((name, id));
            }
        }
        for handles in handles.chunks(CONCURRENT_CLOSES_MAX) {
            join_all(handles.iter().map(|it| self.close_for_parking(it))).await;
        }
        for (directory, logs) in logs {
            self.park_in(directory, logs).await;
            self.purge_parked_in(directory);
        }
    }

    /// Closes a replica that has left the table.
    pub(super) async fn close_for_parking(&self, handle: &PartitionHandle) {
        if let Err(cause) = handle.close(CloseMode::Clean).await {
            tracing::warn!(partition = %handle.topic(), cause, "a log was not closed cleanly, and is verified when it opens again");
        }
        handle.reader().retire();
        self.closed_high_watermarks
            .lock()
            .insert(handle.id(), handle.status().high_watermark);
    }

    /// Retries until the logs are parked, or deleted because their topics were purged, or the
    /// directory has failed.
    async fn park_in(self: &Arc<Self>, directory: DirectoryId, logs: Vec<NamedLog>) {
        loop {
            let (replicas, logs) = (Arc::clone(self), logs.clone());
            let parked = trimaran_runtime::spawn_blocking(move || {
                let Some(dir) = replicas.dirs.get(directory).filter(|it| !it.has_failed()) else {
                    return Ok(());
                };
                let image = replicas.context.current_image();
                let (kept, purged): (Vec<_>, Vec<_>) = logs
                    .into_iter()
                    .partition(|(_, id)| image.live_or_deleted_topic(id.topic_id).is_some());
                let purged: Vec<_> = purged.into_iter().map(|(name, _)| name).collect();
                replicas.delete_logs(dir, &purged)?;
                let parked = dir.dir.park_logs(&kept);
                parked.inspect(|()| replicas.write_high_watermarks(dir))
            });
            let Ok(Err(error)) = parked.await else { return };
            tracing::error!(%error, "cannot park the logs of a deleted topic; trying again");
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Durably deletes closed logs, whose files are then removed in the background. Blocks.
    pub(super) fn delete_logs(
        self: &Arc<Self>,
        dir: &DataDir,
        names: &[TopicPartition],
    ) -> Result<(), LogDirError> {
        if !names.is_empty() {
            dir.dir.retire_logs(names, RetireReason::Delete)?;
            self.remove_deleted_in(dir.id());
        }
        Ok(())
    }

    /// Returns whether a directory has a parked log of a topic that can still be restored.
    pub(super) fn has_restorable_logs(&self, dir: &DataDir) -> bool {
        let image = self.context.current_image();
        image.deleted_topics.iter().any(|deleted| {
            let topic_id = deleted.topic.topic_id;
            let mut partitions = deleted.topic.partitions();
            partitions.any(|(partition, _)| {
                dir.dir.is_registered(&parked_name(TopicIdPartition {
                    topic_id,
                    partition,
                }))
            })
        })
    }

    /// Measures what purging each deleted topic would free in a directory. Returns `None` unless the
    /// directory is nearly full and can be read. Blocks.
    pub fn deleted_logs(&self, data_dir: &DataDir) -> Option<ReclaimableSpace> {
        let image = self.context.current_image();
        let space = self
            .space_of(data_dir)
            .filter(|space| space.level == SpaceLevel::Critical)?;
        let dir = &data_dir.dir;
        let disk = &dir.context().disk;
        // A log that is renamed meanwhile fails the measurement, because it would be missing from it.
        let bytes_in = |path: &Path| {
            Some(
                disk.list(path)
                    .ok()?
                    .iter()
                    .map(|file| file.bytes)
                    .sum::<u64>(),
            )
        };
        let mut topic_bytes: BTreeMap<TopicId, u64> = BTreeMap::new();
        let mut unparked = BTreeSet::new();
        let mut removed_bytes = 0;
        for entry in disk
            .list(dir.logs_dir())
            .ok()?
            .iter()
            .filter(|entry| entry.is_dir)
        {
            let path = dir.logs_dir().join(&entry.name);
            if entry.name.ends_with(RetireReason::Delete.suffix()) {
                removed_bytes += bytes_in(&path)?;
            }
            let Some(log) = parse_partition_dir(&entry.name) else {
                continue;
            };
            let parked_id = parked_id(&image, &log).map(|id| id.topic_id);
            let unparked_id = image
                .deleted_topics
                .named(&log.topic)
                .map(|deleted| deleted.topic.topic_id)
                .find(|id| dir.stored_topic_id(&log) == Some(*id));
            unparked.extend(unparked_id);
            if let Some(id) = parked_id.or(unparked_id) {
                *topic_bytes.entry(id).or_default() += bytes_in(&path)?;
            }
        }
        // The free space is read last, so a concurrent removal can only make it appear too large.
        let (total_bytes, free_bytes) = disk.usable_space(dir.data_dir())?;
        Some(ReclaimableSpace {
            free_bytes: free_bytes + removed_bytes,
            required_bytes: (space.target_bytes / 2).max(total_bytes / 100),
            topic_bytes,
            unparked,
        })
    }

    /// Deletes, in the background, the parked logs whose topics have been purged.
    pub(crate) fn purge_parked(self: &Arc<Self>) {
        for directory in self.dirs.ids() {
            self.purge_parked_in(directory);
        }
    }

    /// Sets aside the parked logs of the topics that a recovery of the quorum has just lost.
    pub(crate) fn set_aside_parked(self: &Arc<Self>) {
        let replicas = Arc::clone(self);
        trimaran_runtime::spawn_blocking(move || {
            let image = replicas.context.current_image();
            for dir in replicas.dirs.working() {
                if let Err(error) = set_aside_forgotten(dir, &image, &BTreeSet::new()) {
                    tracing::error!(%error, "cannot set aside the logs of a deleted topic that the quorum has lost");
                }
            }
            replicas.dirs.count_strays();
        });
    }

    fn purge_parked_in(self: &Arc<Self>, directory: DirectoryId) {
        let replicas = Arc::clone(self);
        trimaran_runtime::spawn_blocking(move || {
            let Some(dir) = replicas.dirs.get(directory).filter(|it| !it.has_failed()) else {
                return;
            };
            // The image is read second, so it knows the topic of every listed log unless that was
            // purged.
            let (mut names, image) = (dir.dir.registered_logs(), replicas.context.current_image());
            let is_purged =
                |id: TopicIdPartition| image.live_or_deleted_topic(id.topic_id).is_none();
            names.retain(|name| parked_id(&image, name).is_some_and(is_purged));
            replicas
                .closed_high_watermarks
                .lock()
                .retain(|id, _| !is_purged(*id));
            if let Err(error) = replicas.delete_logs(dir, &names) {
                tracing::warn!(%error, "cannot delete the logs of a purged topic; trying again with the next deletion or start");
            }
        });
    }

    /// Returns the directory in which to open a replica: the one that has its log, or else
    /// `assigned`. If a move has left a parked log in two directories, the one outside `assigned`
    /// is deleted. Blocks.
    pub(super) fn locate<'a>(
        self: &'a Arc<Self>,
        id: TopicIdPartition,
        name: &TopicPartition,
        assigned: &'a DataDir,
    ) -> Result<&'a DataDir, LogDirError> {
        let mut chosen = assigned;
        for other in self.dirs.working().filter(|it| it.id() != assigned.id()) {
            if !other.dir.holds(id, name)? {
                continue;
            }
            if chosen.dir.holds(id, name)? {
                self.delete_logs(other, &[parked_name(id)])?;
            } else {
                chosen = other;
            }
        }
        Ok(chosen)
    }

    /// At start-up, parks the logs of the topics that were deleted meanwhile, and those whose
    /// renaming was interrupted. Deletes the parked logs that are obsolete. Blocks.
    pub(super) fn reconcile_parked(
        &self,
        image: &MetadataImage,
        removed: &BTreeSet<TopicId>,
    ) -> Result<(), LogDirError> {
        let mut found = Vec::new();
        for dir in self.dirs.working() {
            match self
                .unpark_moved(dir, image)
                .and_then(|()| set_aside_forgotten(dir, image, removed))
                .and_then(|()| dir.dir.partitions())
            {
                Ok(logs) => found.push((dir, logs)),
                Err(error) => self.fail_directory(dir, error)?,
            }
        }
        let in_use: BTreeMap<TopicIdPartition, DirectoryId> = found
            .iter()
            .flat_map(|(dir, logs)| {
                logs.iter()
                    .filter_map(|log| Some((own_id(image, log)?, dir.id())))
            })
            .collect();
        for (dir, logs) in &found {
            match self.reconcile_parked_in(dir, logs, &in_use, image) {
                Ok(()) => self.load_parked_high_watermarks(dir, logs, image),
                Err(error) => self.fail_directory(dir, error)?,
            }
        }
        Ok(())
    }

    /// Returns their names to the parked logs whose replicas have moved to other brokers, so that the scan
    /// requires the same evidence as for any moved log. A log whose name is taken is set aside, and compared later.
    fn unpark_moved(&self, dir: &DataDir, image: &MetadataImage) -> Result<(), LogDirError> {
        let local_id = self.context.broker_id;
        for parked in dir.dir.registered_logs() {
            let moved =
                parked_id(image, &parked).filter(|id| hosted_state(image, *id, local_id).is_none());
            let Some((id, topic)) =
                moved.and_then(|id| Some((id, image.live_or_deleted_topic(id.topic_id)?)))
            else {
                continue;
            };
            let name = TopicPartition {
                topic: topic.name.clone(),
                partition: id.partition,
            };
            let is_deleted = image.topics.get(id.topic_id).is_none();
            if (is_deleted && has_moved(image, id.topic_id, &name, local_id))
                || !dir.dir.has_segments(&parked)?
            {
                continue;
            }
            if dir.dir.is_registered(&name) || dir.dir.has_segments(&name)? {
                let reason = match self.read_moved_log(image, dir, &parked) {
                    Some((_, records)) => RetireReason::UncomparedStray(records),
                    None => RetireReason::Stray,
                };
                dir.dir.retire_logs(&[parked], reason)?;
            } else {
                // The checkpoint entries of the parked name end with it.
                self.load_high_watermark(dir, &parked, id);
                dir.dir.unpark_log(id, &name)?;
            }
        }
        Ok(())
    }

    /// Reads the checkpointed high watermarks of those `logs` that are parked now. Without them, a
    /// restored replica would not know which of its records are committed.
    fn load_parked_high_watermarks(
        &self,
        dir: &DataDir,
        logs: &[DiscoveredLog],
        image: &MetadataImage,
    ) {
        for log in logs {
            if let Some(id) = parked_id(image, &log.partition).or_else(|| own_id(image, log))
                && dir.dir.is_registered(&parked_name(id))
            {
                self.load_high_watermark(dir, &log.partition, id);
            }
        }
    }

    fn reconcile_parked_in(
        &self,
        dir: &DataDir,
        logs: &[DiscoveredLog],
        in_use: &BTreeMap<TopicIdPartition, DirectoryId>,
        image: &MetadataImage,
    ) -> Result<(), LogDirError> {
        let local_id = self.context.broker_id;
        let existing: BTreeSet<&TopicPartition> = logs.iter().map(|log| &log.partition).collect();
        let parked: Vec<_> = existing
            .iter()
            .copied()
            .filter(|name| parked_id(image, name).is_some())
            .cloned()
            .collect();
        if !parked.is_empty() {
            dir.dir.register_logs(&parked)?;
        }
        let (mut to_park, mut obsolete) = (Vec::new(), Vec::new());
        for name in dir.dir.registered_logs() {
            if let Some(id) = parked_id(image, &name) {
                let recorded =
                    hosted_state(image, id, local_id).and_then(|it| it.directory_of(local_id));
                // The recorded directory keeps its log, because another one may have returned with an
                // old copy. It also keeps an entry without a log, because the other one may fail.
                let is_superseded =
                    in_use
                        .get(&id)
                        .is_some_and(|holder| match *holder == dir.id() {
                            true => existing.contains(&name),
                            false => recorded != Some(dir.id()),
                        });
                obsolete.extend((recorded.is_none() || is_superseded).then_some(name));
            } else if !existing.contains(&name) {
                let lost = image
                    .deleted_topics
                    .named(&name.topic)
                    .map(|it| it.topic.topic_id)
                    .find(|it| dir.dir.was_created_for(*it, &name));
                to_park.extend(lost.map(|topic_id| {
                    (
                        name.clone(),
                        TopicIdPartition {
                            topic_id,
                            partition: name.partition,
                        },
                    )
                }));
            }
        }
        if !obsolete.is_empty() {
            dir.dir.retire_logs(&obsolete, RetireReason::Delete)?;
        }
        to_park.extend(logs.iter().filter_map(|log| {
            let id =
                own_id(image, log).filter(|id| hosted_state(image, *id, local_id).is_some())?;
            (image.topics.get(id.topic_id).is_none() || dir.dir.is_registered(&parked_name(id)))
                .then(|| (log.partition.clone(), id))
        }));
        if to_park.is_empty() {
            return Ok(());
        }
        dir.dir.park_logs(&to_park)
    }
}

/// Sets aside the parked logs of unknown topics, if a recovery of the quorum may have lost those. The purges of the
/// `removed` topics were replayed. Blocks.
fn set_aside_forgotten(
    dir: &DataDir,
    image: &MetadataImage,
    removed: &BTreeSet<TopicId>,
) -> Result<(), LogDirError> {
    let is_forgotten = |id: TopicIdPartition| {
        image.live_or_deleted_topic(id.topic_id).is_none() && !removed.contains(&id.topic_id)
    };
    let mut names = dir.dir.registered_logs();
    names.retain(|name| parked_id(image, name).is_some_and(is_forgotten));
    if !names.is_empty() && image.may_be_recovered_since(&MetadataImage::default()) {
        dir.dir.retire_logs(&names, RetireReason::Stray)?;
    }
    Ok(())
}

/// Returns the partition of a log that has the id and the name of a live or deleted topic.
fn own_id(image: &MetadataImage, log: &DiscoveredLog) -> Option<TopicIdPartition> {
    let topic = image
        .live_or_deleted_topic(log.topic_id?)
        .filter(|it| it.name == log.partition.topic)?;
    Some(TopicIdPartition {
        topic_id: topic.topic_id,
        partition: log.partition.partition,
    })
}
