//! [`DamageReport`]: the per-replica state that heartbeats report to the controllers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use trimaran_metadata::{MetadataImage, MetadataVersion, PartitionState};
use trimaran_types::heartbeat::{DamageCause, DamagedReplica, PeerReachability, SalvagedReplica};
use trimaran_types::heartbeat::{DirectoryReport, StragglingLeaders};
use trimaran_types::limits::REPLICAS_REPORTED_MAX;
use trimaran_types::{DirectoryId, LeaderEpoch, PartitionIndex, TopicId, TopicIdPartition};

use super::Replicas;
use super::damage::is_marked_lost;

/// The interval between updates of the recently written partitions.
const WRITE_REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A newly written partition is reported after this delay, which batches it with others.
const NEW_WRITE_DELAY: Duration = Duration::from_millis(50);

/// The per-replica part of a heartbeat. Each list is capped at what one heartbeat can carry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamageReport {
    /// Replicas that are corrupt or missing.
    pub damaged: Vec<DamagedReplica>,
    /// Replicas that exist although the metadata marks them as lost.
    pub restored: Vec<TopicIdPartition>,
    /// Replicas that keep committed records, with the epoch of the leader that lacks them, until the metadata
    /// shows that.
    pub holding: Vec<(TopicIdPartition, LeaderEpoch)>,
    /// Replicas whose salvage has lost records, until the metadata shows those offsets.
    pub salvaged: Vec<SalvagedReplica>,
    /// Replicas that have been out of space for several seconds, leaders first.
    pub lacking_space: Vec<TopicIdPartition>,
    /// Local leaders with recent client writes, by topic.
    pub written: BTreeMap<TopicId, Vec<PartitionIndex>>,
    /// The other brokers that this one can and cannot reach.
    pub peers: PeerReachability,
    /// The leaders that are silent.
    pub stragglers: StragglingLeaders,
    /// Whether `damaged` or `restored` was truncated. If so, a fenced broker must not request
    /// unfencing.
    pub has_more: bool,
    /// The log directories, and the replicas that move between them.
    pub log_dirs: DirectoryReport,
}

/// The current report, and the replicas that the next one lists as out of space.
#[derive(Debug, Default)]
pub(super) struct Reports {
    current: watch::Sender<Arc<DamageReport>>,
    /// Replicas that have been out of disk space for a long time.
    lacking_space: Mutex<Vec<TopicIdPartition>>,
}

impl Replicas {
    /// Returns a receiver for the current report.
    #[must_use]
    pub fn reports(&self) -> watch::Receiver<Arc<DamageReport>> {
        self.reports.current.subscribe()
    }

    /// Whether the report names replicas that are damaged, restored, salvaged or holding records.
    pub(crate) fn has_reported(&self) -> bool {
        let current = self.reports.current.borrow();
        !(current.damaged.is_empty()
            && current.restored.is_empty()
            && current.holding.is_empty()
            && current.salvaged.is_empty())
    }

    /// Rebuilds the report against `image`. Failed directories are reported separately.
    pub fn update_report(&self, image: &MetadataImage) {
        // Build it under the channel's lock, so that the later of two concurrent updates wins.
        self.reports.current.send_if_modified(|current| {
            let report = if self.dirs.have_all_failed() {
                DamageReport::default()
            } else {
                self.report(image, current)
            };
            let differs = **current != report;
            if differs {
                *current = Arc::new(report);
            }
            differs
        });
    }

    fn report(&self, image: &MetadataImage, previous: &DamageReport) -> DamageReport {
        let local_id = self.context.broker_id;
        let mut damaged = Vec::new();
        for (partition, damage) in self.table.damaged() {
            let state = image.partition(partition);
            if state.is_some_and(|state| damage.must_be_reported(state, local_id)) {
                damaged.push(DamagedReplica {
                    partition,
                    cause: damage.cause,
                    served_up_to: damage.served_up_to(),
                });
            }
        }
        // An automatic unclean election must not choose a replica that still waits for its new log.
        for (partition, failure) in self.table.open_failures() {
            let seems_intact = |state: &PartitionState| {
                self.has_recorded_directory(state)
                    && !state.adding_replicas.contains(&local_id)
                    && !state.history.never_in_sync.contains(&local_id)
            };
            // Without a leader, the change of the setting causes the election at once.
            let may_be_elected = |state: &&PartitionState| {
                state.leader.is_none() || image.unclean_leader_election_enabled(&failure.name.topic)
            };
            if failure.obstacle.is_some()
                && image
                    .partition(partition)
                    .filter(may_be_elected)
                    .is_some_and(seems_intact)
            {
                damaged.push(DamagedReplica {
                    partition,
                    cause: DamageCause::Missing,
                    served_up_to: None,
                });
            }
        }
        damaged.sort_by_key(|replica| replica.partition);
        damaged.dedup_by_key(|replica| replica.partition);
        let mut restored = self.table.existing_at_startup();
        restored.retain(|partition| {
            image.partition(*partition).is_some_and(|state| {
                is_marked_lost(state, local_id)
                    && state.leader.is_none()
                    && state.last_known_eligible.contains(&local_id)
            })
        });
        let has_more =
            damaged.len() > REPLICAS_REPORTED_MAX || restored.len() > REPLICAS_REPORTED_MAX;
        damaged.truncate(REPLICAS_REPORTED_MAX);
        restored.truncate(REPLICAS_REPORTED_MAX);
        DamageReport {
            damaged,
            restored,
            holding: self.unrecorded_holders(image),
            salvaged: self.unrecorded_salvages(image),
            has_more,
            lacking_space: self.reports.lacking_space.lock().clone(),
            written: previous.written.clone(),
            peers: previous.peers.clone(),
            log_dirs: previous.log_dirs.clone(),
            stragglers: previous.stragglers.clone(),
        }
    }

    /// Returns the replicas that keep committed records in their current leader epochs, unless `image` shows that.
    fn unrecorded_holders(&self, image: &MetadataImage) -> Vec<(TopicIdPartition, LeaderEpoch)> {
        let mut holding = self.shared.alarms.holding.lock();
        holding.retain(|id, epoch| {
            image
                .partition(*id)
                .is_some_and(|state| state.leader_epoch <= *epoch)
        });
        if image.metadata_version() < MetadataVersion::V12 {
            return Vec::new();
        }
        let is_recorded =
            |state: &PartitionState| state.history.holders().contains(&self.context.broker_id);
        let entries = holding.iter().map(|(id, epoch)| (*id, *epoch));
        entries
            .filter(|(id, _)| !image.partition(*id).is_some_and(is_recorded))
            .take(REPLICAS_REPORTED_MAX)
            .collect()
    }

    /// Keeps the report's recently written partitions up to date, until dropped.
    pub async fn watch_writes(self: Arc<Self>) {
        let mut interval = tokio::time::interval(WRITE_REPORT_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = interval.tick() => {}
                () = self.shared.written.wait_for_new_partition() => tokio::time::sleep(NEW_WRITE_DELAY).await,
            }
            let written = self.shared.written.snapshot(self.shared.clock.now());
            self.reports.current.send_if_modified(|current| {
                let differs = current.written != written;
                if differs {
                    Arc::make_mut(current).written = written;
                }
                differs
            });
        }
    }

    /// Adds the result of a round of probes to the next heartbeats.
    pub(crate) fn report_peers(&self, peers: PeerReachability) {
        self.reports.current.send_if_modified(|report| {
            if report.peers == peers {
                return false;
            }
            let unreachable: Vec<u32> = peers.unreachable.iter().map(|(id, _)| id.0).collect();
            if unreachable.is_empty() {
                tracing::info!("no active broker is unreachable any more");
            } else if report.peers.unreachable != peers.unreachable {
                tracing::warn!(
                    ?unreachable,
                    "cannot reach brokers that the controllers can reach; check the network between the brokers"
                );
            }
            Arc::make_mut(report).peers = peers;
            true
        });
    }

    pub(super) fn report_log_dirs(&self, change: impl FnOnce(&mut DirectoryReport)) {
        self.reports.current.send_if_modified(|report| {
            let mut changed = report.log_dirs.clone();
            change(&mut changed);
            let differs = report.log_dirs != changed;
            if differs {
                Arc::make_mut(report).log_dirs = changed;
            }
            differs
        });
    }

    /// Returns whether a replica in the directory has been out of space for several seconds.
    pub(super) fn is_out_of_space(&self, directory: DirectoryId) -> bool {
        self.reports
            .lacking_space
            .lock()
            .iter()
            .any(|id| self.table.directory_of(*id) == Some(directory))
    }

    pub(super) fn report_stragglers(&self, stragglers: StragglingLeaders) {
        self.reports.current.send_if_modified(|report| {
            let differs = report.stragglers != stragglers;
            if differs {
                Arc::make_mut(report).stragglers = stragglers;
            }
            differs
        });
    }

    /// Sets the replicas to report as persistently out of space.
    pub(super) fn report_out_of_space(&self, lacking: Vec<TopicIdPartition>) {
        let mut current = self.reports.lacking_space.lock();
        let differs = *current != lacking;
        *current = lacking;
        drop(current);
        if differs {
            self.update_report(&self.context.current_image());
        }
    }
}
