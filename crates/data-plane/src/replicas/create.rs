//! Opens a replica's log and starts its owner.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::sync::Arc;

use trimaran_commit_log::{
    Log, LogDir, LogDirError, OpenError, RecoveryReport, RetireReason, SalvageParams, is_exhausted,
    parked_name, salvage_log,
};
use trimaran_metadata::placement::Obstacle;
use trimaran_metadata::{MetadataImage, PartitionState, directory_for};
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::{DirectoryId, Offset, TopicIdPartition, TopicPartition};

use super::damage::Damage;
use super::lost_start::LostStartRule;
use super::open_all::damage_of;
use super::startup_scan::{is_relied_on, is_spare};
use super::table::{OpenFailure, Replica};
use super::{DataDir, Replicas};
use crate::error_chain::error_chain;
use crate::partition::{PartitionHandle, PartitionStart, TopicSettings};

/// The reason why a replica could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// The log cannot be opened.
    #[error("cannot open the log of {partition}")]
    Open {
        /// The partition.
        partition: TopicPartition,
        /// The underlying error.
        #[source]
        cause: OpenError,
    },
    /// The record of the log's creation cannot be read or written.
    #[error("cannot read or write the creation record of the log of {partition}")]
    CreationRecord {
        /// The partition.
        partition: TopicPartition,
        /// The underlying error.
        #[source]
        cause: LogDirError,
    },
    /// An existing directory of the same name cannot be set aside.
    #[error("cannot set {partition} aside")]
    SetAside {
        /// The partition.
        partition: TopicPartition,
        /// The underlying error.
        #[source]
        cause: LogDirError,
    },
    /// The log is corrupt or missing, and the metadata still depends on it. Only a metadata change
    /// resolves this.
    #[error("the log of {partition} is damaged and other replicas depend on it")]
    Damaged {
        /// The partition.
        partition: TopicPartition,
    },
    /// The replica's log directory is offline until the metadata assigns another or the broker
    /// restarts.
    #[error("the log directory of {partition} is out of service")]
    DirectoryOffline {
        /// The partition.
        partition: TopicPartition,
    },
    /// The log would have to be copied from the leader, and the placement check objects.
    #[error("{partition} is not copied yet, because this broker {obstacle}")]
    Placement {
        /// The partition.
        partition: TopicPartition,
        /// The objection.
        obstacle: Obstacle,
    },
    /// Only a directory other than the assigned one can take the log.
    #[error(
        "{partition} waits until the controllers assign it to a log directory that can take it"
    )]
    DirectoryRequested {
        /// The partition.
        partition: TopicPartition,
    },
    /// The log is corrupt, and the limit on quarantined logs is reached.
    #[error(
        "the log of {partition} is damaged, and {kept} damaged logs are kept already: delete the \
         directories ending in -damaged that you no longer need"
    )]
    TooManyDamaged {
        /// The partition.
        partition: TopicPartition,
        /// The number of logs already in quarantine.
        kept: usize,
    },
    /// The log is damaged, and the bucket that may have its lost records cannot be read.
    #[error(
        "the salvage of {partition} waits for the bucket, which may have the lost records: {cause}; \
         to salvage it without them, start this broker without remote.log.storage.url"
    )]
    Bucket {
        /// The partition.
        partition: TopicPartition,
        /// The store's error.
        cause: String,
    },
    /// The task that was opening the log panicked.
    #[error("a task panicked while it opened the log of {partition}, please report it")]
    Panicked {
        /// The partition.
        partition: TopicPartition,
    },
    /// The replica's owner has panicked, and it is too early to open the log again.
    #[error("the log of {partition} waits to be opened again after a panic")]
    AwaitsReopening {
        /// The partition.
        partition: TopicPartition,
    },
    /// The parked log cannot be returned to its name.
    #[error("cannot rename the parked log of {partition}")]
    Unpark {
        /// The partition.
        partition: TopicPartition,
        /// The underlying error.
        #[source]
        cause: LogDirError,
    },
}

/// The history of a log, which determines how it is recovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogOrigin {
    /// The log existed when this process started.
    FromLastRun,
    /// The log is being created or was parked, so the last shutdown is irrelevant. If this log was
    /// synced earlier and is now missing, that counts as corruption.
    New,
    /// The log existed at start-up, but the metadata or an operator reports it as damaged, so it is
    /// verified in full.
    Suspect,
    /// An operator has accepted the loss of the log's damaged records, so it is salvaged.
    LossAccepted(SalvageParams),
    /// The log's owner has panicked, so it is verified in full.
    Abandoned,
}

/// Where a replica's log is opened, and the damage of the log that it replaces.
struct LogSource {
    directory_id: Option<DirectoryId>,
    origin: LogOrigin,
    damage: Option<Damage>,
}

impl Replicas {
    /// Opens this broker's replica if necessary. Returns `None` and lists it as offline if it
    /// cannot be opened now.
    pub async fn ensure_open(
        self: &Arc<Self>,
        image: &MetadataImage,
        topic: TopicPartition,
        id: TopicIdPartition,
        state: &PartitionState,
    ) -> Option<PartitionHandle> {
        let error = match self.get_or_open(image, topic.clone(), id, state).await {
            Ok(handle) => return Some(handle),
            Err(CreateError::AwaitsReopening { .. }) => return None,
            Err(error) => error,
        };
        // Retrying is useless until the metadata changes.
        if matches!(error, CreateError::Damaged { .. }) {
            tracing::warn!(%error, "replica is not in service");
            self.table.clear_open_failure(id);
            return None;
        }
        let failure =
            OpenFailure::from_error(&error, topic, self.assigned_directory(image, id, state));
        let reason = failure.reason.clone();
        if self.table.record_open_failure(id, failure) {
            tracing::error!(
                error = reason,
                "a replica cannot be opened; trying again every second"
            );
        }
        None
    }

    /// Returns the replicas whose open should be retried.
    pub(crate) fn failed_to_open(&self) -> BTreeSet<TopicIdPartition> {
        self.table
            .open_failures()
            .into_iter()
            .map(|(id, _)| id)
            .chain(self.abandoned_replicas())
            .collect()
    }

    async fn get_or_open(
        self: &Arc<Self>,
        image: &MetadataImage,
        topic: TopicPartition,
        id: TopicIdPartition,
        state: &PartitionState,
    ) -> Result<PartitionHandle, CreateError> {
        let local_id = self.context.broker_id;
        let (damage, on_disk) = match self.table.state(id) {
            Some(Replica::Open { handle, .. }) => return Ok(handle),
            Some(Replica::Damaged { damage, .. }) => match self.abandoned_log(&damage) {
                Some(log) if self.may_reopen(&damage, state) => {
                    (None, Some((log.directory, LogOrigin::Abandoned)))
                }
                Some(_) => return Err(CreateError::AwaitsReopening { partition: topic }),
                None => (Some(damage), None),
            },
            Some(Replica::Opening { on_disk, .. }) => (None, on_disk),
            None => (None, None),
        };
        if damage
            .as_ref()
            .is_some_and(|damaged| !damaged.may_recreate(state, local_id))
        {
            return Err(CreateError::Damaged { partition: topic });
        }
        let (directory_id, origin) = match on_disk {
            Some((log_dir, origin)) => (Some(log_dir), origin),
            None => (self.assigned_directory(image, id, state), LogOrigin::New),
        };
        let source = LogSource {
            directory_id,
            origin,
            damage,
        };
        self.open_and_start(image, topic, id, state, source).await
    }

    async fn open_and_start(
        self: &Arc<Self>,
        image: &MetadataImage,
        topic: TopicPartition,
        id: TopicIdPartition,
        state: &PartitionState,
        LogSource {
            directory_id,
            origin,
            damage,
        }: LogSource,
    ) -> Result<PartitionHandle, CreateError> {
        let local_id = self.context.broker_id;
        let assigned = self
            .dirs
            .working()
            .map(DataDir::id)
            .find(|working| Some(*working) == directory_id);
        let Some(assigned) = assigned else {
            return Err(CreateError::DirectoryOffline { partition: topic });
        };
        if origin == LogOrigin::New && self.must_copy_log(state) {
            Box::pin(self.prepare_copy(image, &topic, id, assigned, damage.is_some())).await?;
        }
        // Such a log counts as restored once it is open, so an empty one must not take its place.
        let is_restored = matches!(origin, LogOrigin::Abandoned | LogOrigin::LossAccepted(_));
        if is_restored {
            Box::pin(self.patch_from_bucket(assigned, &topic, id, origin)).await?;
        }
        let is_spare = is_spare(state, local_id) && !is_restored;
        let (must_exist, lost_start) = (self.must_have_log(state), LostStartRule::of(state));
        let settings =
            TopicSettings::from_image(image, &topic.topic, state, &self.context.log_defaults);
        let replicas = Arc::clone(self);
        let name = topic.clone();
        let opened = trimaran_runtime::spawn_blocking(move || {
            let offline = || CreateError::DirectoryOffline {
                partition: name.clone(),
            };
            let log_dir = replicas.dirs.get(assigned).ok_or_else(offline)?;
            let log_dir = replicas.prepare_log(log_dir, &name, id)?;
            if must_exist {
                require_log(&log_dir.dir, &name)?;
            }
            let log = replicas.open_and_record(log_dir, &name, id, &settings, origin, is_spare)?;
            lost_start
                .apply(&name, &log)
                .map_err(|cause| CreateError::Open {
                    partition: name.clone(),
                    cause,
                })?;
            if is_restored {
                replicas.dirs.count_damaged();
            }
            Ok((log, settings, log_dir.id()))
        });
        let opened = opened.await.map_err(|_| CreateError::Panicked {
            partition: topic.clone(),
        })?;
        let cause = match &opened {
            Err(CreateError::Open { cause, .. }) => damage_of(cause),
            Err(CreateError::TooManyDamaged { .. }) => Some(DamageCause::Corrupt),
            _ => None,
        };
        if let (Some(cause), None) = (cause, damage) {
            // Do not create an empty log, which would imply that nothing was ever acknowledged.
            let damage = Damage::at_opening(topic.clone(), cause);
            let failure = None;
            self.table.set(id, Replica::Damaged { damage, failure });
        }
        let (log, settings, directory_id) = opened?;
        let log_dir = self.dirs.get(directory_id);
        let dir = log_dir.ok_or_else(|| CreateError::DirectoryOffline {
            partition: topic.clone(),
        })?;
        let handle = self.start_replica(dir, topic, id, log, settings, is_restored);
        if is_restored {
            self.update_report(&self.context.current_image());
        }
        Ok(handle)
    }

    /// Returns whether the partition relies on a log that this broker is known to have created. The
    /// directory's own creation record cannot show that if the log was in another directory.
    pub(super) fn must_have_log(&self, state: &PartitionState) -> bool {
        let local_id = self.context.broker_id;
        // The controllers already know that a replaced directory has no logs.
        let has_directory = state
            .directory_of(local_id)
            .is_some_and(|recorded| self.dirs.get(recorded).is_some());
        has_directory && is_relied_on(state, local_id) && state.history.joined.contains(&local_id)
    }

    /// Returns whether a new log could only be a copy from a leader. That includes the last leader of a
    /// partition if its directory is gone, because the next start would take an empty log for the lost one.
    pub(super) fn must_copy_log(&self, state: &PartitionState) -> bool {
        let local_id = self.context.broker_id;
        let is_electable =
            state.isr.contains(&local_id) || state.eligible_leader_replicas.contains(&local_id);
        !is_relied_on(state, local_id) || !(is_electable || self.has_recorded_directory(state))
    }

    pub(super) fn has_recorded_directory(&self, state: &PartitionState) -> bool {
        let recorded = state.directory_of(self.context.broker_id);
        self.dirs.working().any(|dir| Some(dir.id()) == recorded)
    }

    /// Prepares a replica that must be copied: quarantines a damaged log, and runs
    /// the placement check unless a log remains. A move that the restoration of its topic resumes is checked too.
    async fn prepare_copy(
        self: &Arc<Self>,
        image: &MetadataImage,
        topic: &TopicPartition,
        id: TopicIdPartition,
        assigned: DirectoryId,
        is_damaged: bool,
    ) -> Result<(), CreateError> {
        let has_live_leader = is_damaged && self.has_live_leader(image, id).await;
        let replicas = Arc::clone(self);
        let name = topic.clone();
        let found = trimaran_runtime::spawn_blocking(move || {
            if is_damaged {
                // The corrupt log may be in a different directory from its replacement.
                for dir in replicas.dirs.working() {
                    replicas.quarantine(dir, id, &name, has_live_leader)?;
                }
                // Remove the entry now, so that a retry does not quarantine the remains of a failed
                // attempt.
                replicas.table.remove(id);
            }
            // If a directory cannot be read, the attempt to open the log reports that.
            let holds_log = |dir: &DataDir| dir.dir.holds(id, &name).unwrap_or(true);
            let holder = replicas.dirs.working().find(|dir| holds_log(dir));
            Ok(holder.map(|dir| (dir.id(), parked_bytes(&dir.dir, id))))
        });
        let found = found.await.map_err(|_| CreateError::Panicked {
            partition: topic.clone(),
        })??;
        let Some(partition) = image.partition_ref(id) else {
            return Ok(());
        };
        let state = partition.state;
        let is_moving =
            state.leader.is_some() && state.adding_replicas.contains(&self.context.broker_id);
        match found {
            None => self.admit(image, partition, assigned, None).await,
            Some((holder, copied @ Some(_))) if is_moving => {
                self.admit(image, partition, holder, copied).await
            }
            _ => Ok(()),
        }
    }

    /// Frees the replica's name, returns its log to that name if it is parked, and returns the
    /// directory. Blocks.
    fn prepare_log<'a>(
        self: &'a Arc<Self>,
        assigned: &'a DataDir,
        name: &TopicPartition,
        id: TopicIdPartition,
    ) -> Result<&'a DataDir, CreateError> {
        let failed = |cause| CreateError::Unpark {
            partition: name.clone(),
            cause,
        };
        let dir = self.locate(id, name, assigned).map_err(failed)?;
        if set_aside_stale_log(&dir.dir, name, id)? {
            self.dirs.count_strays();
        }
        if dir.dir.is_registered(&parked_name(id)) {
            dir.dir.unpark_log(id, name).map_err(failed)?;
        }
        Ok(dir)
    }

    /// Returns the replica's log directory, computed as the controllers do.
    pub(crate) fn assigned_directory(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        state: &PartitionState,
    ) -> Option<DirectoryId> {
        let local_id = self.context.broker_id;
        let recorded = state.directory_of(local_id);
        match image.brokers.get(local_id) {
            Some(registration) => directory_for(&registration.directories, id, recorded),
            None => directory_for(&self.dirs.ids(), id, recorded),
        }
    }

    /// Opens a log and records its creation. A missing log is replaced only if `is_spare`, meaning
    /// that other replicas have all its records. A corrupt one must pass the placement check first.
    fn open_and_record(
        &self,
        log_dir: &DataDir,
        topic: &TopicPartition,
        id: TopicIdPartition,
        settings: &TopicSettings,
        origin: LogOrigin,
        is_spare: bool,
    ) -> Result<Log, CreateError> {
        let dir = &log_dir.dir;
        let opened = match open_log(dir, topic, id, settings, origin) {
            Err(CreateError::Open { cause, .. })
                if is_spare && damage_of(&cause) == Some(DamageCause::Missing) =>
            {
                tracing::warn!(partition = %topic, %cause, "a log is missing");
                self.quarantine(log_dir, id, topic, false)?;
                open_log(dir, topic, id, settings, LogOrigin::New)
            }
            opened => opened,
        };
        if matches!(origin, LogOrigin::LossAccepted(_)) {
            self.remember_salvage(id);
            self.dirs.count_damaged();
        }
        let (log, _) = opened?;
        let checkpoint = &log_dir.shared.high_watermarks;
        if log.log_end() == Offset::ZERO {
            // These entries belong to an earlier log of the partition.
            self.closed_high_watermarks.lock().remove(&id);
            checkpoint.lower(&[topic, &parked_name(id)], Offset::ZERO);
        } else if origin == LogOrigin::New {
            // The entry of this name may belong to another topic.
            checkpoint.lower(&[topic], Offset::ZERO);
        }
        // Record the log before any acknowledgement, so that its later absence is detected as data
        // loss.
        let recorded = dir.register_logs(std::slice::from_ref(topic));
        recorded.map_err(|cause| CreateError::CreationRecord {
            partition: topic.clone(),
            cause,
        })?;
        Ok(log)
    }

    /// Starts the owner of an open log and adds the replica to the table.
    pub(super) fn start_replica(
        &self,
        dir: &DataDir,
        topic: TopicPartition,
        id: TopicIdPartition,
        log: Log,
        settings: TopicSettings,
        existed_at_startup: bool,
    ) -> PartitionHandle {
        let high_watermark = self.closed_high_watermarks.lock().get(&id).copied();
        let owner_threads = dir.enter_owner_threads();
        let handle = PartitionHandle::start(PartitionStart {
            id,
            high_watermark: high_watermark.unwrap_or(Offset::ZERO),
            topic,
            log,
            settings,
            dir: Arc::clone(&dir.shared),
            broker: Arc::clone(&self.shared),
        });
        drop(owner_threads);
        let replica = Replica::Open {
            handle: handle.clone(),
            existed_at_startup,
            is_suspect: false,
        };
        self.table.set(id, replica);
        self.closed_high_watermarks.lock().remove(&id);
        handle
    }
}

impl OpenFailure {
    pub(super) fn from_error(
        error: &CreateError,
        name: TopicPartition,
        log_dir: Option<DirectoryId>,
    ) -> Self {
        Self {
            name,
            log_dir,
            reason: error_chain(error),
            lacks_space: lacks_space(error),
            obstacle: match error {
                CreateError::Placement { obstacle, .. } => Some(*obstacle),
                _ => None,
            },
        }
    }
}

/// Returns whether the error was caused by a lack of disk space or file descriptors.
pub(super) fn lacks_space(error: &CreateError) -> bool {
    let mut cause: Option<&(dyn Error + 'static)> = Some(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return is_exhausted(error);
        }
        cause = error.source();
    }
    false
}

/// Returns the size of a partition's parked log, if it has one. Blocks.
fn parked_bytes(dir: &LogDir, id: TopicIdPartition) -> Option<u64> {
    let path = dir.partition_dir(&parked_name(id));
    let files = dir.context().disk.list(&path).ok()?;
    Some(files.iter().map(|file| file.bytes).sum())
}

/// Reports the log as missing unless it has segments. Blocks.
fn require_log(dir: &LogDir, name: &TopicPartition) -> Result<(), CreateError> {
    let partition = name.clone();
    match dir.has_segments(name) {
        Ok(true) => Ok(()),
        Ok(false) => {
            let cause = OpenError::Missing {
                dir: dir.partition_dir(name),
                recovery_point: Offset::ZERO,
            };
            Err(CreateError::Open { partition, cause })
        }
        Err(cause) => Err(CreateError::CreationRecord { partition, cause }),
    }
}

/// Opens and recovers a log. Blocks on disk I/O.
pub(super) fn open_log(
    dir: &LogDir,
    topic: &TopicPartition,
    id: TopicIdPartition,
    settings: &TopicSettings,
    origin: LogOrigin,
) -> Result<(Log, RecoveryReport), CreateError> {
    let failed = |cause| CreateError::Open {
        partition: topic.clone(),
        cause,
    };
    let log_dir = dir.partition_dir(topic);
    let directory_failed = |cause| match cause {
        // The failure concerns this log's own directory.
        LogDirError::Io { path, source } => failed(OpenError::Io { path, source }),
        cause => CreateError::CreationRecord {
            partition: topic.clone(),
            cause,
        },
    };
    // An earlier attempt to open the log may have completed the salvage.
    if let LogOrigin::LossAccepted(salvage) = origin
        && dir.has_loss_marker(topic)
    {
        let loss = salvage_log(dir, topic, salvage).map_err(failed)?;
        dir.accept_loss(id.topic_id, topic)
            .map_err(directory_failed)?;
        match loss.is_empty() {
            true => tracing::info!(partition = %topic, "salvaged a log, which has lost no record"),
            false => tracing::warn!(partition = %topic, %loss, "salvaged a damaged log"),
        }
    }
    let mut params = dir.open_params(topic, id.topic_id);
    if dir.is_lost(topic).map_err(directory_failed)? {
        let recovery_point = params.recovery_point;
        return Err(failed(OpenError::Missing {
            dir: log_dir,
            recovery_point,
        }));
    }
    match origin {
        LogOrigin::FromLastRun => {}
        LogOrigin::New => {
            params.log_start = params.log_start.filter(|_| dir.is_registered(topic));
            params.clean_shutdown = false;
        }
        LogOrigin::Suspect | LogOrigin::LossAccepted(_) | LogOrigin::Abandoned => {
            params.recovery_point = Offset::ZERO;
            params.clean_shutdown = false;
        }
    }
    Log::open(dir.context(), &log_dir, settings.log.clone(), params).map_err(failed)
}

/// Sets aside a log with this partition's name but another topic id. Returns whether there was one.
fn set_aside_stale_log(
    dir: &LogDir,
    topic: &TopicPartition,
    id: TopicIdPartition,
) -> Result<bool, CreateError> {
    let failed = |cause| CreateError::SetAside {
        partition: topic.clone(),
        cause,
    };
    let log_dir = dir.partition_dir(topic);
    if dir.context().disk.list(&log_dir).is_err() {
        return Ok(false);
    }
    let logs = dir.partitions().map_err(failed)?;
    let is_stale = logs.iter().any(|log| {
        let has_other_topic_id = log.topic_id.is_some_and(|topic_id| topic_id != id.topic_id);
        log.partition == *topic && has_other_topic_id
    });
    if is_stale {
        tracing::warn!(
            partition = %topic,
            "set aside a log left by an earlier topic of the same name"
        );
        dir.retire_logs(std::slice::from_ref(topic), RetireReason::Stray)
            .map_err(failed)?;
    }
    Ok(is_stale)
}

#[cfg(test)]
mod create_test;
