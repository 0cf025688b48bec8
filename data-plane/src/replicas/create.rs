//! Opening one log and starting its owner.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::sync::Arc;

use trimaran_commit_log::{
    Aside, Log, LogDir, LogDirError, OpenError, RecoveryReport, is_exhausted,
};
use trimaran_metadata::{MetadataImage, PartitionState, directory_for};
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::{DirectoryId, Offset, TopicIdPartition, TopicPartition};

use super::damage::Damage;
use super::found_logs::is_spare;
use super::open_one::damage_of;
use super::table::{Refusal, Replica};
use super::{DataDir, Replicas};
use crate::error_chain::error_chain;
use crate::partition::{PartitionHandle, PartitionStart, TopicSettings};

/// Why a replica is not in service.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// Its log cannot be opened.
    #[error("cannot open the log of {partition}")]
    Open {
        /// The partition.
        partition: TopicPartition,
        /// Why.
        #[source]
        cause: OpenError,
    },
    /// Whether it was ever begun cannot be found out, or not be noted.
    #[error("cannot read or write whether the log of {partition} was begun")]
    Note {
        /// The partition.
        partition: TopicPartition,
        /// Why.
        #[source]
        cause: LogDirError,
    },
    /// What lies in its place cannot be set aside.
    #[error("cannot set {partition} aside")]
    SetAside {
        /// The partition.
        partition: TopicPartition,
        /// Why.
        #[source]
        cause: LogDirError,
    },
    /// Its log is damaged or gone, and the metadata still counts on it. What changes that comes as
    /// a change of the metadata.
    #[error("the log of {partition} is damaged and other replicas count on it")]
    Damaged {
        /// The partition.
        partition: TopicPartition,
    },
    /// The directory that it belongs in is not in service here; the metadata will say where else it
    /// goes, or the directory comes back with the next start.
    #[error("the log directory of {partition} is out of service")]
    DirectoryOut {
        /// The partition.
        partition: TopicPartition,
    },
    /// Its log is damaged, and no more damaged logs are kept.
    #[error(
        "the log of {partition} is damaged, and {kept} damaged logs are kept already: delete folders \
         that end in -damaged when nobody needs them"
    )]
    TooManyDamaged {
        /// The partition.
        partition: TopicPartition,
        /// Damaged logs that are kept.
        kept: usize,
    },
    /// The thread that opened it panicked.
    #[error("a task panicked while it opened the log of {partition}, please report it")]
    BrokeOff {
        /// The partition.
        partition: TopicPartition,
    },
}

/// What is known about a log before it is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Known {
    /// It was there when this process started.
    FromLastRun,
    /// It begins now, as far as the directory tells. How the last run ended says nothing about it;
    /// but where something of it was synced once, its absence is damage.
    New,
    /// It was there when this process started, and the metadata has it as lost: it may be what was
    /// given up, so all of it is checked. Nobody counts on it.
    Doubtful,
}

impl Replicas {
    /// Makes sure that this broker's replica of a partition is open; `None` when it cannot be now. Then it is
    /// listed among those out of service until it is.
    pub async fn ensure(
        self: &Arc<Self>,
        image: &MetadataImage,
        topic: TopicPartition,
        id: TopicIdPartition,
        state: &PartitionState,
    ) -> Option<PartitionHandle> {
        let error = match self.find_or_make(image, topic.clone(), id, state).await {
            Ok(handle) => return Some(handle),
            Err(error) => error,
        };
        // What makes it possible to go on is a change of the metadata.
        if matches!(error, CreateError::Damaged { .. }) {
            tracing::warn!(%error, "replica is not in service");
            self.table.await_others(id);
            return None;
        }
        let refusal = Refusal::of(&error, topic, self.place_of(image, id, state));
        let reason = refusal.reason.clone();
        if self.table.refuse(id, refusal) {
            tracing::error!(
                error = reason,
                "a replica cannot be opened; trying again every second"
            );
        }
        None
    }

    /// The replicas to try again.
    pub(crate) fn refused(&self) -> BTreeSet<TopicIdPartition> {
        self.table
            .refusals()
            .into_iter()
            .map(|(id, _)| id)
            .collect()
    }

    async fn find_or_make(
        self: &Arc<Self>,
        image: &MetadataImage,
        topic: TopicPartition,
        id: TopicIdPartition,
        state: &PartitionState,
    ) -> Result<PartitionHandle, CreateError> {
        let own = self.context.broker_id;
        let (damage, found) = match self.table.state(id) {
            Some(Replica::Open { handle, .. }) => return Ok(handle),
            Some(Replica::Damaged { damage, .. }) => (Some(damage), None),
            Some(Replica::Opening { found, .. }) => (None, found),
            None => (None, None),
        };
        if damage
            .as_ref()
            .is_some_and(|it| !it.may_begin_anew(state, own))
        {
            return Err(CreateError::Damaged { partition: topic });
        }
        let (directory_id, known) = match found {
            Some((place, known)) => (Some(place), known),
            None => (self.place_of(image, id, state), Known::New),
        };
        if directory_id.is_none_or(|place| self.dirs.get(place).is_none_or(DataDir::has_failed)) {
            return Err(CreateError::DirectoryOut { partition: topic });
        }
        let is_spare = is_spare(state, own);
        let settings = TopicSettings::of(image, &topic.topic, state, &self.context.log_defaults);
        let replicas = Arc::clone(self);
        let (name, is_damaged) = (topic.clone(), damage.is_some());
        let opened = tokio::task::spawn_blocking(move || {
            let gone = || CreateError::DirectoryOut {
                partition: name.clone(),
            };
            let place = directory_id.and_then(|place| replicas.dirs.get(place));
            let place = place.ok_or_else(gone)?;
            if is_damaged {
                // It may lie in another directory than the one where it begins anew.
                for dir in replicas.dirs.working() {
                    replicas.quarantine(dir, (id.topic_id, &name))?;
                }
                // Once: what a try that fails leaves in its place is no damaged log.
                replicas.table.remove(id);
            }
            if clear_place(&place.dir, &name, id)? {
                replicas.dirs.count_strays();
            }
            let log = replicas.open_anew(place, (&name, id), &settings, (known, is_spare))?;
            Ok((log, settings))
        });
        let opened = opened.await.map_err(|_| CreateError::BrokeOff {
            partition: topic.clone(),
        })?;
        let cause = match &opened {
            Err(CreateError::Open { cause, .. }) => damage_of(cause),
            Err(CreateError::TooManyDamaged { .. }) => Some(DamageCause::Corrupt),
            _ => None,
        };
        if let (Some(cause), None) = (cause, damage) {
            // An empty log here would say that nothing was ever acknowledged.
            let damage = Damage::at_opening(topic.clone(), cause);
            let refusal = None;
            self.table.set(id, Replica::Damaged { damage, refusal });
        }
        let (log, settings) = opened?;
        let place = directory_id.and_then(|place| self.dirs.get(place));
        let dir = place.ok_or_else(|| CreateError::DirectoryOut {
            partition: topic.clone(),
        })?;
        Ok(self.start(dir, (topic, id), log, settings, false))
    }

    /// The directory that the replica belongs in, as the controllers see it, too.
    pub(crate) fn place_of(
        &self,
        image: &MetadataImage,
        id: TopicIdPartition,
        state: &PartitionState,
    ) -> Option<DirectoryId> {
        let own = self.context.broker_id;
        let recorded = state.directory_of(own);
        match image.brokers.get(own) {
            Some(registration) => directory_for(&registration.directories, id, recorded),
            None => directory_for(&self.dirs.ids(), id, recorded),
        }
    }

    /// Opens a log that was not open in this run, and notes that it was begun. What is left of a
    /// damaged one is given up only if it `is_spare`: others have all that it had.
    fn open_anew(
        &self,
        place: &DataDir,
        (topic, id): (&TopicPartition, TopicIdPartition),
        settings: &TopicSettings,
        (known, is_spare): (Known, bool),
    ) -> Result<Log, CreateError> {
        let dir = &place.dir;
        let opened = match open_log(dir, topic, id, settings, known) {
            Err(CreateError::Open { cause, .. }) if is_spare && damage_of(&cause).is_some() => {
                tracing::warn!(partition = %topic, %cause, "a log is damaged");
                self.quarantine(place, (id.topic_id, topic))?;
                open_log(dir, topic, id, settings, Known::New)
            }
            opened => opened,
        };
        let (log, _) = opened?;
        // Before the first record can be acknowledged: from now on its absence is a loss.
        let noted = dir.note_logs(std::slice::from_ref(topic));
        noted.map_err(|cause| CreateError::Note {
            partition: topic.clone(),
            cause,
        })?;
        Ok(log)
    }

    /// Starts the owner of an open log and makes the replica known; whether it `is_found` in an earlier run's
    /// log.
    pub(super) fn start(
        &self,
        dir: &DataDir,
        (topic, id): (TopicPartition, TopicIdPartition),
        log: Log,
        settings: TopicSettings,
        is_found: bool,
    ) -> PartitionHandle {
        let owner_threads = dir.enter_owner_threads();
        let handle = PartitionHandle::start(PartitionStart {
            id,
            high_watermark: dir.dir.high_watermark(&topic).unwrap_or(Offset::ZERO),
            topic,
            log,
            settings,
            dir: Arc::clone(&dir.parts),
            broker: Arc::clone(&self.parts),
        });
        drop(owner_threads);
        let replica = Replica::Open {
            handle: handle.clone(),
            is_found,
            is_suspect: false,
        };
        self.table.set(id, replica);
        handle
    }
}

impl Refusal {
    pub(super) fn of(
        error: &CreateError,
        name: TopicPartition,
        place: Option<DirectoryId>,
    ) -> Self {
        Self {
            name,
            place,
            reason: error_chain(error),
            lacks_space: lacks_space(error),
        }
    }
}

/// Whether the system refused for want of free space or file descriptors.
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

/// Opens a log; blocks.
pub(super) fn open_log(
    dir: &LogDir,
    topic: &TopicPartition,
    id: TopicIdPartition,
    settings: &TopicSettings,
    known: Known,
) -> Result<(Log, RecoveryReport), CreateError> {
    let failed = |cause| CreateError::Open {
        partition: topic.clone(),
        cause,
    };
    let log_dir = dir.partition_dir(topic);
    let mut open_as = dir.open_as(topic, id.topic_id);
    let is_lost = dir.is_lost(topic).map_err(|cause| match cause {
        // It is this log's folder that cannot be looked into.
        LogDirError::Io { path, source } => failed(OpenError::Io { path, source }),
        cause => CreateError::Note {
            partition: topic.clone(),
            cause,
        },
    })?;
    if is_lost {
        let recovery_point = open_as.recovery_point;
        return Err(failed(OpenError::Missing {
            dir: log_dir,
            recovery_point,
        }));
    }
    match known {
        Known::FromLastRun => {}
        Known::New => {
            open_as.log_start = None;
            open_as.clean_shutdown = false;
        }
        Known::Doubtful => {
            open_as.recovery_point = Offset::ZERO;
            open_as.clean_shutdown = false;
        }
    }
    Log::open(dir.context(), &log_dir, settings.log.clone(), open_as).map_err(failed)
}

/// Sets a directory aside that has the partition's name and is of another topic; whether there was
/// one.
fn clear_place(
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
    let found = dir.partitions().map_err(failed)?;
    let other = found.iter().any(|log| {
        let is_other = log.topic_id.is_some_and(|found| found != id.topic_id);
        log.partition == *topic && is_other
    });
    if other {
        tracing::warn!(
            partition = %topic,
            "set aside a log that another topic of the same name has left"
        );
        dir.set_aside(std::slice::from_ref(topic), Aside::Stray)
            .map_err(failed)?;
    }
    Ok(other)
}

#[cfg(test)]
mod create_test;
