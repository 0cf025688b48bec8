//! [`DamageReport`]: what the controllers are to hear of single replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use trimaran_metadata::MetadataImage;
use trimaran_types::heartbeat::{DamagedReplica, PeerReachability};
use trimaran_types::limits::REPLICAS_REPORTED_MAX;
use trimaran_types::{PartitionIndex, TopicId, TopicIdPartition};

use super::Replicas;
use super::damage::is_marked_lost;

/// How often it is looked which partitions are written to.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// One that was not written to before is told sooner, with others that come in this time.
const GATHER_WRITES: Duration = Duration::from_millis(50);

/// What the next heartbeats say of single replicas, until the metadata shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamageReport {
    /// Replicas that are damaged or gone; no more than one heartbeat takes.
    pub damaged: Vec<DamagedReplica>,
    /// Replicas that are there although the metadata has them as lost; likewise.
    pub restored: Vec<TopicIdPartition>,
    /// Replicas that have lacked free space for some seconds, leaders first; likewise.
    pub lacking_space: Vec<TopicIdPartition>,
    /// Partitions that are led here and that clients write to, by topic; likewise.
    pub written: BTreeMap<TopicId, Vec<PartitionIndex>>,
    /// The other brokers that this one can and cannot reach.
    pub peers: PeerReachability,
    /// There is more of the damaged or restored than fits: a broker that is not in service yet must not ask for it.
    pub has_more: bool,
}

/// What was last told, and what goes into it that only time shows.
#[derive(Debug, Default)]
pub(super) struct Reports {
    told: watch::Sender<Arc<DamageReport>>,
    /// Replicas that have lacked free space for long.
    lacking_space: Mutex<Vec<TopicIdPartition>>,
}

impl Replicas {
    /// What the heartbeats are to say, as it was last made.
    #[must_use]
    pub fn reports(&self) -> watch::Receiver<Arc<DamageReport>> {
        self.reports.told.subscribe()
    }

    /// Whether the report names replicas that are damaged or restored.
    pub(crate) fn has_reported(&self) -> bool {
        let told = self.reports.told.borrow();
        !(told.damaged.is_empty() && told.restored.is_empty())
    }

    /// Makes the report anew against what the metadata shows. Nothing of a failed directory: that is
    /// reported as a whole.
    pub fn update_report(&self, image: &MetadataImage) {
        // Made in here, so that of two that are made at once the later one stays.
        self.reports.told.send_if_modified(|told| {
            let report = if self.dirs.have_all_failed() {
                DamageReport::default()
            } else {
                self.report(image, told)
            };
            let differs = **told != report;
            if differs {
                *told = Arc::new(report);
            }
            differs
        });
    }

    fn report(&self, image: &MetadataImage, previous: &DamageReport) -> DamageReport {
        let own = self.context.broker_id;
        let mut damaged = Vec::new();
        for (partition, damage) in self.table.damaged() {
            let state = image.partition(partition);
            if state.is_some_and(|state| damage.must_be_reported(state, own)) {
                damaged.push(DamagedReplica {
                    partition,
                    cause: damage.cause,
                    served_up_to: damage.served_up_to(),
                });
            }
        }
        damaged.sort_by_key(|replica| replica.partition);
        let mut restored = self.table.found_in_order();
        restored.retain(|partition| {
            image.partition(*partition).is_some_and(|state| {
                is_marked_lost(state, own)
                    && state.leader.is_none()
                    && state.last_known_eligible.contains(&own)
            })
        });
        let has_more =
            damaged.len() > REPLICAS_REPORTED_MAX || restored.len() > REPLICAS_REPORTED_MAX;
        damaged.truncate(REPLICAS_REPORTED_MAX);
        restored.truncate(REPLICAS_REPORTED_MAX);
        DamageReport {
            damaged,
            restored,
            has_more,
            lacking_space: self.reports.lacking_space.lock().clone(),
            written: previous.written.clone(),
            peers: previous.peers.clone(),
        }
    }

    /// Has the heartbeats tell which partitions are written to, until it is dropped.
    pub async fn watch_writes(self: Arc<Self>) {
        let mut interval = tokio::time::interval(LOOK_EVERY);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = interval.tick() => {}
                () = self.parts.written.news() => tokio::time::sleep(GATHER_WRITES).await,
            }
            let written = self.parts.written.look(self.parts.clock.now());
            self.reports.told.send_if_modified(|told| {
                let differs = told.written != written;
                if differs {
                    Arc::make_mut(told).written = written;
                }
                differs
            });
        }
    }

    /// Adds the result of a round of probes to the next heartbeats.
    pub(crate) fn report_peers(&self, peers: PeerReachability) {
        self.reports.told.send_if_modified(|report| {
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

    /// These replicas have lacked free space for so long that heartbeats tell of them.
    pub(super) fn tell_lacking(&self, lacking: Vec<TopicIdPartition>) {
        let mut told = self.reports.lacking_space.lock();
        let differs = *told != lacking;
        *told = lacking;
        drop(told);
        if differs {
            self.update_report(&self.context.current_image());
        }
    }
}
