//! Classifies the logs on disk at start-up as assigned, stray, deleted or lost. Opens none of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use trimaran_commit_log::{LogDirError, RetireReason, SalvageParams, parked_name};
use trimaran_metadata::{MetadataImage, MetadataVersion, PartitionState};
use trimaran_types::{BrokerId, DirectoryId, TopicId, TopicIdPartition, TopicName, TopicPartition};

use super::create::LogOrigin;
use super::damage::is_marked_lost;
use super::lost_start::LostStartRule;
use super::parking::parked_id;
use super::{DataDir, OpenAllError, Replicas};
use crate::partition::TopicSettings;

/// An existing log that the metadata assigns to this broker.
pub(super) struct LogToOpen {
    pub(super) topic: TopicPartition,
    pub(super) id: TopicIdPartition,
    pub(super) settings: TopicSettings,
    /// Whether other replicas have all its records, so that it may be recreated.
    pub(super) is_spare: bool,
    pub(super) lost_start: LostStartRule,
    pub(super) origin: LogOrigin,
}

/// The classified logs of all directories.
#[derive(Default)]
pub(super) struct ScanResult {
    pub(super) to_open: BTreeMap<DirectoryId, Vec<LogToOpen>>,
    /// Logs that the metadata does not assign to their directory.
    pub(super) strays: BTreeMap<DirectoryId, Vec<TopicPartition>>,
    /// Logs whose purge was committed while this broker was down, and moved logs of deleted topics.
    pub(super) deleted: BTreeMap<DirectoryId, Vec<TopicPartition>>,
    /// Logs whose stored topic id is corrupt.
    pub(super) misnamed: Vec<(TopicIdPartition, TopicPartition)>,
    /// Logs that are missing although the partition relies on them.
    pub(super) lost: Vec<LostLog>,
    /// Logs that the partition relies on, but that this disk has never had. The broker stopped before
    /// it had created them, or the disk is an old copy.
    pub(super) uncreated: Vec<TopicPartition>,
}

/// A log that once existed and is missing, although the partition relies on it.
pub(super) struct LostLog {
    pub(super) id: TopicIdPartition,
    pub(super) topic: TopicPartition,
    /// Its assigned directory.
    pub(super) log_dir: DirectoryId,
}

impl ScanResult {
    /// Adds a log that will not be opened to the list for `kind`.
    fn add(&mut self, kind: Unassigned, log_dir: DirectoryId, topic: TopicPartition) {
        match kind {
            Unassigned::Deleted => self.deleted.entry(log_dir).or_default().push(topic),
            Unassigned::Stray => self.strays.entry(log_dir).or_default().push(topic),
            Unassigned::Misnamed(id) => self.misnamed.push((id, topic)),
        }
    }
}

impl Replicas {
    /// Classifies the logs in all directories against the metadata.
    pub(super) fn scan_dirs(
        &self,
        image: &MetadataImage,
        removed: &BTreeSet<TopicId>,
    ) -> Result<ScanResult, OpenAllError> {
        let local_id = self.context.broker_id;
        let assigned: BTreeMap<_, _> = image
            .partitions_hosted_on(local_id)
            .map(|hosted| (hosted.id(), (hosted.topic.name.clone(), hosted.state)))
            .collect();
        let mut scan = ScanResult::default();
        let mut seen: BTreeMap<TopicIdPartition, PathBuf> = BTreeMap::new();
        for log_dir in self.dirs.iter() {
            let mut logs = match log_dir.dir.partitions() {
                Ok(found) => found,
                Err(error) => {
                    self.fail_directory(log_dir, error)?;
                    continue;
                }
            };
            logs.retain(|log| parked_id(image, &log.partition).is_none());
            for log in logs {
                let (topic, topic_id, dir) = (log.partition, log.topic_id, log.dir);
                // A directory without a readable id is looked up by name and checked on opening.
                let id_by_name = || Some(image.topics.by_name(&topic.topic)?.topic_id);
                let known_id = topic_id.or_else(id_by_name);
                let id = known_id.map(|topic_id| TopicIdPartition {
                    topic_id,
                    partition: topic.partition,
                });
                let state = id.and_then(|id| Some((id, assigned.get(&id)?)));
                let Some((id, (_, state))) = state.filter(|(_, (name, _))| *name == topic.topic)
                else {
                    let kind =
                        classify_unassigned(log_dir, &topic, topic_id, removed, image, local_id);
                    if let Unassigned::Misnamed(id) = kind {
                        seen.insert(id, dir);
                    }
                    scan.add(kind, log_dir.id(), topic);
                    continue;
                };
                let best_leftover = self.best_leftover(image, id, &topic, state);
                let is_surplus = self.is_superseded(log_dir.id(), id, &topic, state)
                    || (seen.contains_key(&id) && !is_relied_on(state, local_id));
                if best_leftover.map_or(is_surplus, |best| best != log_dir.id()) {
                    scan.add(Unassigned::Stray, log_dir.id(), topic);
                    continue;
                }
                if let Some(first) = seen.insert(id, dir.clone()) {
                    let (partition, second) = (topic, dir);
                    return Err(OpenAllError::DuplicateLog {
                        partition,
                        first,
                        second,
                    });
                }
                // A log outside its assigned directory is a leftover from a directory replacement.
                // If the partition may rely on it, serve it where it is.
                if self.assigned_directory(image, id, state) != Some(log_dir.id()) {
                    let is_needed = is_relied_on(state, local_id)
                        || self.has_parked_entry(id)
                        || best_leftover.is_some();
                    if !is_needed && !is_marked_lost(state, local_id) {
                        scan.add(Unassigned::Stray, log_dir.id(), topic);
                        continue;
                    }
                    tracing::warn!(partition = %topic, path = %dir.display(), "a log is not in the log directory recorded in the metadata; serving it from its current location");
                }
                self.load_high_watermark(log_dir, &topic, id);
                let log = self.log_to_open(image, log_dir, id, topic, state)?;
                scan.to_open.entry(log_dir.id()).or_default().push(log);
            }
        }
        self.find_missing(image, assigned, &seen, &mut scan)?;
        Ok(scan)
    }

    fn log_to_open(
        &self,
        image: &MetadataImage,
        log_dir: &DataDir,
        id: TopicIdPartition,
        topic: TopicPartition,
        state: &PartitionState,
    ) -> Result<LogToOpen, LogDirError> {
        let (local_id, defaults) = (self.context.broker_id, &self.context.log_defaults);
        let is_spare = is_spare(state, local_id);
        let is_lost = is_marked_lost(state, local_id);
        let mut candidates = state.isr.iter().chain(&state.eligible_leader_replicas);
        let has_substitute = candidates.any(|replica| *replica != local_id);
        let settings = TopicSettings::from_image(image, &topic.topic, state, defaults);
        let has_marker = log_dir.dir.has_loss_marker(&topic);
        // A salvaged replica never fetches its lost records, so a leader must replace it instead.
        let has_leader = state.isr.iter().any(|replica| *replica != local_id);
        let is_salvaged = has_marker && (!has_substitute || (is_lost && !has_leader));
        if has_marker
            && !is_salvaged
            && let Err(error) = remove_loss_marker(log_dir, &topic)
        {
            self.fail_directory(log_dir, error)?;
        }
        let origin = if is_salvaged {
            LogOrigin::LossAccepted(SalvageParams {
                topic_id: id.topic_id,
                leader_epoch: state.leader_epoch,
                is_compacted: settings.log.compacted,
                shares_losses: image.metadata_version() >= MetadataVersion::V12,
            })
        } else if is_lost && (is_spare || has_marker) {
            LogOrigin::Suspect
        } else {
            LogOrigin::FromLastRun
        };
        Ok(LogToOpen {
            settings,
            is_spare,
            lost_start: LostStartRule::of(state),
            origin,
            topic,
            id,
        })
    }

    /// Returns the directory of a log that has more committed records than the one in the assigned directory,
    /// if no leader could send them again. A repaired disk has such a log while its replacement is incomplete.
    fn best_leftover(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        name: &TopicPartition,
        state: &PartitionState,
    ) -> Option<DirectoryId> {
        if state.leader.is_some() || is_relied_on(state, self.context.broker_id) {
            return None;
        }
        let assigned = self.assigned_directory(image, id, state);
        let holders = self
            .dirs
            .working()
            .filter(|dir| dir.dir.holds(id, name).unwrap_or(false));
        let best =
            holders.max_by_key(|dir| (dir.dir.high_watermark(name), Some(dir.id()) == assigned))?;
        Some(best.id()).filter(|best| Some(*best) != assigned)
    }

    /// Returns whether the log in `holder` is left from a failure of that directory, because the
    /// one in which the replica was last in sync has it too. Metadata that still has this broker
    /// in the ISR may be outdated, and decides nothing.
    fn is_superseded(
        &self,
        holder: DirectoryId,
        id: TopicIdPartition,
        name: &TopicPartition,
        state: &PartitionState,
    ) -> bool {
        let local_id = self.context.broker_id;
        let recorded = state.directory_of(local_id).filter(|it| *it != holder);
        !state.isr.contains(&local_id)
            && self
                .dirs
                .working()
                .any(|it| Some(it.id()) == recorded && it.dir.holds(id, name).unwrap_or(false))
    }

    /// Returns whether the replica's log is parked, or was moving to another directory.
    fn has_parked_entry(&self, id: TopicIdPartition) -> bool {
        self.dirs
            .working()
            .any(|it| it.dir.is_registered(&parked_name(id)))
    }

    /// Adds the missing logs that their partitions rely on to `scan`.
    fn find_missing(
        &self,
        image: &MetadataImage,
        assigned: BTreeMap<TopicIdPartition, (TopicName, &PartitionState)>,
        found: &BTreeMap<TopicIdPartition, PathBuf>,
        scan: &mut ScanResult,
    ) -> Result<(), OpenAllError> {
        for (id, (topic, state)) in assigned {
            if found.contains_key(&id) || self.has_parked_entry(id) {
                continue;
            }
            let partition = id.partition;
            let topic = TopicPartition { topic, partition };
            let log_dir = self.assigned_directory(image, id, state);
            let Some(dir) = log_dir.and_then(|log_dir| self.dirs.get(log_dir)) else {
                continue;
            };
            // A failed directory is reported as a whole.
            if dir.has_failed() {
                continue;
            }
            let is_lost = match dir.dir.is_lost(&topic) {
                Ok(is_lost) => is_lost,
                Err(error) => {
                    self.fail_directory(dir, error)?;
                    continue;
                }
            };
            if !is_relied_on(state, self.context.broker_id) {
                continue;
            }
            if is_lost || !dir.dir.has_checkpoints() {
                let log_dir = dir.id();
                scan.lost.push(LostLog { id, topic, log_dir });
            } else if !self.must_have_log(state) && !self.must_copy_log(state) {
                scan.uncreated.push(topic);
            }
        }
        Ok(())
    }

    /// Removes the creation records of logs that neither exist nor are assigned, so that a later
    /// partition of the same name does not appear lost.
    ///
    /// # Errors
    /// Fails if the last working directory fails.
    pub(super) fn drop_stale_creation_records(
        &self,
        image: &MetadataImage,
    ) -> Result<(), LogDirError> {
        for dir in self.dirs.working() {
            if let Err(error) = self.drop_stale_creation_records_in(dir, image) {
                self.fail_directory(dir, error)?;
            }
        }
        Ok(())
    }

    fn drop_stale_creation_records_in(
        &self,
        dir: &DataDir,
        image: &MetadataImage,
    ) -> Result<(), LogDirError> {
        let belongs = |topic: &TopicPartition| {
            let topic_image = image.topics.by_name(&topic.topic)?;
            let state = topic_image.partition(topic.partition)?;
            let id = TopicIdPartition {
                topic_id: topic_image.topic_id,
                partition: topic.partition,
            };
            let is_hosted = state.replicas.contains(&self.context.broker_id);
            (is_hosted && self.assigned_directory(image, id, state) == Some(dir.id())).then_some(())
        };
        let mut unknown = Vec::new();
        for topic in dir.dir.registered_logs() {
            if belongs(&topic).is_none()
                && parked_id(image, &topic).is_none()
                && !dir.dir.has_segments(&topic)?
            {
                unknown.push(topic);
            }
        }
        if !unknown.is_empty() {
            dir.dir.retire_logs(&unknown, RetireReason::Stray)?;
        }
        Ok(())
    }
}

/// Removes the file `accept-data-loss` of a replica that needs no salvage, so that it does not apply later.
fn remove_loss_marker(log_dir: &DataDir, topic: &TopicPartition) -> Result<(), LogDirError> {
    tracing::warn!(
        partition = %topic,
        "removing the file accept-data-loss without salvaging the log, because another replica has \
         all committed records"
    );
    log_dir.dir.remove_loss_marker(topic)
}

/// Returns whether the replica may be discarded: the partition does not rely on it, and another
/// replica is in sync.
pub(super) fn is_spare(state: &PartitionState, local_id: BrokerId) -> bool {
    !is_relied_on(state, local_id) && !state.isr.is_empty()
}

/// Whether the replica is in sync, eligible to lead, or led last.
pub(super) fn is_relied_on(state: &PartitionState, local_id: BrokerId) -> bool {
    state.isr.contains(&local_id)
        || state.eligible_leader_replicas.contains(&local_id)
        || state.last_known_eligible.contains(&local_id)
}

/// The category of a log whose topic id matches no local replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unassigned {
    /// Its topic was purged while the broker was down, or deleted after the log's move to another broker.
    Deleted,
    /// Its stored topic id is corrupt: the creation record shows that it belongs to this partition.
    Misnamed(TopicIdPartition),
    /// The metadata does not account for this log.
    Stray,
}

/// Classifies the log `name`, whose stored topic id is `stored_id`.
///
/// `removed` has the topics whose deletion was replayed at this start-up, which is the only proof
/// of deletion. Absence from `image` proves nothing, because the controller quorum may have been
/// recreated (P-TOMBSTONE).
pub(super) fn classify_unassigned(
    dir: &DataDir,
    name: &TopicPartition,
    stored_id: Option<TopicId>,
    removed: &BTreeSet<TopicId>,
    image: &MetadataImage,
    local_id: BrokerId,
) -> Unassigned {
    let partition = name.partition;
    let is_removed = |id: TopicId| removed.contains(&id) && image.topics.get(id).is_none();
    // A live partition's leader must confirm the move, because the metadata may not show yet that it has failed.
    let is_obsolete =
        |id: TopicId| image.topics.get(id).is_none() && has_moved(image, id, name, local_id);
    if stored_id.is_some_and(|id| is_removed(id) || is_obsolete(id)) {
        return Unassigned::Deleted;
    }
    let by_name = image.topics.by_name(&name.topic).filter(|topic| {
        let state = topic.partition(partition);
        state.is_some_and(|state| state.replicas.contains(&local_id))
            && dir.dir().was_created_for(topic.topic_id, name)
    });
    by_name.map_or(Unassigned::Stray, |topic| {
        Unassigned::Misnamed(TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        })
    })
}

/// Returns whether a reassignment has removed this broker's replica, and enough other replicas are
/// in sync now. Absence from the replicas proves nothing, because a recovered quorum may have lost
/// the move that added this one. After a salvage, the other replicas may lack records of this one.
pub(super) fn has_moved(
    image: &MetadataImage,
    topic_id: TopicId,
    name: &TopicPartition,
    local_id: BrokerId,
) -> bool {
    let topic = image.live_or_deleted_topic(topic_id);
    let topic = topic.filter(|topic| topic.name == name.topic);
    let state = topic.and_then(|topic| topic.partition(name.partition));
    state.is_some_and(|state| {
        state.history.removed.contains(&local_id)
            && state.history.lost_offsets.is_empty()
            && (state.leader.is_some() || image.deleted_topics.get(topic_id).is_some())
            && state.isr.len() >= image.min_insync_replicas(&name.topic, state)
    })
}
