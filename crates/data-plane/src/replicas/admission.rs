//! Runs the placement check before this broker creates a log that it must copy from a leader.
//!
//! A replica that does not fit gets no log, and is retried like any that failed to open. If only
//! another directory can take it, the controllers record that directory first. Otherwise they would
//! not notice the loss of the log when that directory fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_metadata::placement::{Margin, Measurements, Obstacle, Placement};
use trimaran_metadata::{MetadataImage, MetadataVersion, PartitionRef};
use trimaran_types::heartbeat::DirectoryAssignment;
use trimaran_types::limits::REPLICAS_REPORTED_MAX;
use trimaran_types::{BrokerId, DirectoryId, PartitionEpoch, TopicIdPartition, TopicPartition};

use super::{CreateError, Replicas};

/// The replicas that are created within this time share one survey.
const SURVEY_LIFETIME: Duration = Duration::from_millis(900);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of the check.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// Locked for a whole decision, so that two replicas never get the same space.
    survey: tokio::sync::Mutex<Option<Survey>>,
    /// The admitted replicas that were not in sync at the last survey.
    reservations: Mutex<BTreeMap<TopicIdPartition, Reservation>>,
}

/// The sizes at the leaders, and the local space that running copies leave.
#[derive(Debug)]
pub(super) struct Survey {
    pub(super) placement: Placement,
    measured: Measurements,
    /// The replicas that the survey is for, each with the leader that was queried. Any other replica
    /// was assigned later, and its partition may have grown in between.
    sources: BTreeMap<TopicIdPartition, BrokerId>,
    completed_at: Instant,
}

#[derive(Debug, Clone, Copy)]
struct Reservation {
    directory: DirectoryId,
    bytes: u64,
    partition_epoch: PartitionEpoch,
    /// Whether the controllers have yet to record `directory`.
    is_requested: bool,
}

/// A replica that has no log because of the placement check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingReplica {
    /// The partition's id.
    pub id: TopicIdPartition,
    /// The partition's name.
    pub name: TopicPartition,
    /// Why this broker cannot take it.
    pub obstacle: Obstacle,
}

impl Replicas {
    /// Returns the replicas that wait for space or for the end of a cordon, ordered by name.
    pub fn waiting_replicas(&self) -> Vec<WaitingReplica> {
        let failures = self.table.open_failures().into_iter();
        let mut waiting: Vec<_> = failures
            .filter_map(|(id, failure)| {
                Some(WaitingReplica {
                    id,
                    name: failure.name,
                    obstacle: failure.obstacle?,
                })
            })
            .filter(|replica| {
                matches!(
                    replica.obstacle,
                    Obstacle::NoSpace { .. } | Obstacle::Cordoned
                )
            })
            .collect();
        waiting.sort_by(|left, right| left.name.cmp(&right.name));
        waiting
    }

    /// Reserves space for a copy of the partition in its `assigned` directory. A copy that has begun stays there.
    pub(super) async fn admit(
        &self,
        image: &MetadataImage,
        partition: PartitionRef<'_>,
        assigned: DirectoryId,
        copied_bytes: Option<u64>,
    ) -> Result<(), CreateError> {
        let name = || TopicPartition {
            topic: partition.topic.name.clone(),
            partition: partition.partition,
        };
        let waiting = |obstacle| CreateError::Placement {
            partition: name(),
            obstacle,
        };
        let partition_epoch = partition.state.partition_epoch;
        let reservations = &self.admission.reservations;
        let mut cached = self.admission.survey.lock().await;
        let earlier = reservations.lock().get(&partition.id()).copied();
        // The controllers may grant a request until the epoch ends, so it cannot be revised earlier.
        let earlier = earlier.filter(|reserved| {
            if reserved.is_requested {
                reserved.partition_epoch == partition_epoch || reserved.directory == assigned
            } else {
                reserved.partition_epoch == partition_epoch && reserved.directory == assigned
            }
        });
        let (directory, bytes) =
            match earlier.filter(|reserved| is_online(image, self.context.broker_id, reserved)) {
                Some(reserved) => (reserved.directory, reserved.bytes),
                None => {
                    reservations.lock().remove(&partition.id());
                    let leader = partition
                        .state
                        .leader
                        .ok_or_else(|| waiting(Obstacle::UnknownSize))?;
                    let current = cached.take().filter(|survey| {
                        survey.completed_at.elapsed() < SURVEY_LIFETIME
                            && survey.sources.get(&partition.id()) == Some(&leader)
                    });
                    let survey = cached.insert(match current {
                        Some(survey) => survey,
                        None => self.survey_with_dir_moves(image).await,
                    });
                    self.reserve(survey, image, partition, assigned, copied_bytes)
                        .map_err(waiting)?
                }
            };
        let is_requested = directory != assigned;
        let reservation = Reservation {
            directory,
            bytes,
            partition_epoch,
            is_requested,
        };
        reservations.lock().insert(partition.id(), reservation);
        if !is_requested {
            return Ok(());
        }
        let request = reservation.request(partition.id());
        self.report_log_dirs(|report| {
            let requests = &mut report.assignments;
            if requests.len() < REPLICAS_REPORTED_MAX && !requests.contains(&request) {
                requests.push(request);
            }
        });
        Err(CreateError::DirectoryRequested { partition: name() })
    }

    /// Returns the directory that takes the replica, preferably `assigned`, and the reserved bytes.
    fn reserve(
        &self,
        survey: &mut Survey,
        image: &MetadataImage,
        partition: PartitionRef<'_>,
        assigned: DirectoryId,
        copied_bytes: Option<u64>,
    ) -> Result<(DirectoryId, u64), Obstacle> {
        let local_id = self.context.broker_id;
        if !survey.measured.is_measured_by_leader(partition) {
            return Err(Obstacle::UnknownSize);
        }
        let bytes = survey
            .measured
            .needed_bytes(partition)?
            .saturating_sub(copied_bytes.unwrap_or(0));
        let placement = &mut survey.placement;
        // A cordon keeps new replicas out, but does not prevent the repair of one that was there.
        let is_allowed = self.dirs.iter().len() + self.dirs.unusable().len() == 1
            || partition.state.directory_of(local_id) == Some(assigned)
            || image
                .open_directories(local_id)
                .any(|open| open == assigned);
        let checked = if is_allowed {
            placement.check_space(local_id, assigned, bytes, Margin::Narrow)
        } else {
            Err(Obstacle::Cordoned)
        };
        let directory = match checked {
            Ok(()) => assigned,
            Err(obstacle)
                if copied_bytes.is_some() || image.metadata_version() < MetadataVersion::V8 =>
            {
                return Err(obstacle);
            }
            Err(obstacle) => placement
                .choose_directory(local_id, bytes, Margin::Narrow)
                .map_err(|other| if is_allowed { obstacle } else { other })?,
        };
        placement.reserve(local_id, directory, bytes);
        Ok((directory, bytes))
    }

    /// Returns the directories that the controllers have yet to record for replicas without a log.
    pub(super) fn requested_directories(&self, image: &MetadataImage) -> Vec<DirectoryAssignment> {
        let reservations = self.admission.reservations.lock();
        let pending = reservations.iter().filter(|(id, reserved)| {
            let epoch = image.partition(**id).map(|state| state.partition_epoch);
            reserved.is_requested && epoch == Some(reserved.partition_epoch)
        });
        pending
            .map(|(id, reserved)| reserved.request(*id))
            .collect()
    }

    async fn survey_with_dir_moves(&self, image: &MetadataImage) -> Survey {
        let local_id = self.context.broker_id;
        self.admission.reservations.lock().retain(|id, _| {
            image.partition(*id).is_some_and(|state| {
                state.replicas.contains(&local_id) && !state.isr.contains(&local_id)
            })
        });
        let moving = self.dir_move_bytes_left();
        let mut survey = self.survey(image).await;
        for (directory, bytes) in moving {
            survey.placement.reserve(local_id, directory, bytes);
        }
        survey
    }

    /// Measures the directories and the copies from other brokers, but not the moves between
    /// directories.
    pub(super) async fn survey(&self, image: &MetadataImage) -> Survey {
        let local_id = self.context.broker_id;
        let sources: BTreeMap<TopicIdPartition, BrokerId> = image
            .partitions_hosted_on(local_id)
            .filter(|partition| !partition.state.isr.contains(&local_id))
            .filter_map(|partition| Some((partition.id(), partition.state.leader?)))
            .collect();
        let leaders: BTreeSet<BrokerId> = sources.values().copied().collect();
        let mut queries = Vec::new();
        for &leader in &leaders {
            queries.push(async move {
                let address = &image.brokers.get(leader)?.inter_node_address;
                let sizes = self
                    .context
                    .network
                    .largest_replicas(leader, address, QUERY_TIMEOUT);
                Some((leader, sizes.await?))
            });
        }
        let mut measured = Measurements::default();
        for (leader, sizes) in join_all(queries).await.into_iter().flatten() {
            measured.add_replicas(leader, &sizes);
        }
        measured.add_replicas(local_id, &self.replica_sizes());
        for (directory, headroom) in self.measure_headroom().await {
            measured.add_directory(local_id, directory, headroom);
        }
        let reservations = self.admission.reservations.lock().clone();
        for (id, reserved) in &reservations {
            // A copy keeps its space while its leader does not respond.
            measured.add_partition(*id, reserved.bytes);
        }
        let placement = Placement::with_copies(image, &measured, |partition, broker| {
            if broker != local_id {
                return None;
            }
            let reserved = || Some(reservations.get(&partition.id())?.directory);
            self.table.directory_of(partition.id()).or_else(reserved)
        });
        Survey {
            placement,
            measured,
            sources,
            completed_at: Instant::now(),
        }
    }

    /// Returns the bytes of each open replica, in arbitrary order.
    pub(super) fn replica_sizes(&self) -> Vec<(TopicIdPartition, u64)> {
        let replicas = self.table.all().into_iter();
        replicas
            .map(|replica| (replica.id(), replica.size().bytes))
            .collect()
    }
}

impl Reservation {
    const fn request(self, partition: TopicIdPartition) -> DirectoryAssignment {
        DirectoryAssignment {
            partition,
            partition_epoch: self.partition_epoch,
            directory: self.directory,
        }
    }
}

fn is_online(image: &MetadataImage, broker: BrokerId, reserved: &Reservation) -> bool {
    let registration = image.brokers.get(broker);
    registration.is_some_and(|registered| registered.directories.contains(&reserved.directory))
}

#[cfg(test)]
impl Replicas {
    /// Returns the space that is reserved for the copy of a partition.
    pub(super) fn reserved_bytes(&self, id: TopicIdPartition) -> Option<u64> {
        let reservations = self.admission.reservations.lock();
        reservations.get(&id).map(|reserved| reserved.bytes)
    }
}
