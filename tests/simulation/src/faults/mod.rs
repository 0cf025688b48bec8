//! [`Injector`]: injects faults in rounds.
//!
//! A round is of one of two types:
//!
//! - A lasting fault affects at most one broker and one controller of a recovered cluster. It ends
//!   only after writes have succeeded in spite of it.
//! - A storm overlaps several faults on any nodes. Only the safety checks apply while it lasts.
//!
//! A fault that destroys data starts only in a recovered cluster, where every acknowledged write has
//! three copies, and the cluster recovers again before the next one.

mod disk;
mod kind;
mod links;
mod lost_directory;
mod maintenance;
mod membership;
mod process;
mod store;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, try_join_all};
use tokio::time::sleep;

use crate::checks::replicas::{self, Writes};
use crate::checks::{MetadataModel, Probe, WRITE_LIMIT, wait_for};
use crate::cluster::{Cluster, Node};
use crate::runtime::{self, Violation, elapsed, random};
use crate::workloads::{HTTP_TOPIC, KAFKA_TOPIC, PARTITIONS, Workloads};
pub(crate) use kind::FaultKind;

/// The number of injected faults of each kind.
pub(crate) type FaultCounts = Rc<RefCell<BTreeMap<FaultKind, u64>>>;

/// The result of a fault or a round.
type Outcome = Result<(), Violation>;

/// Decides when a fault ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// The fault ends after a random time.
    Storm,
    /// The fault affects a minority, and ends when writes have succeeded in spite of it.
    Lasting,
}

/// The ranges from which a storm is drawn.
struct StormShape {
    /// The most faults after the first one.
    further_faults_max: u64,
    /// The choices for the longest time until a further fault starts, in seconds.
    spreads: &'static [u64],
    /// The choices for the longest duration of a fault, in seconds.
    durations: &'static [u64],
}

const FULL_STORMS: StormShape = StormShape {
    further_faults_max: 8,
    spreads: &[1, 10, 30],
    durations: &[1, 10, 10, 40],
};

const BRIEF_STORMS: StormShape = StormShape {
    further_faults_max: 3,
    spreads: &[1, 5, 10],
    durations: &[1, 5, 15],
};

/// Which nodes a fault can affect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Any,
    Broker,
    Controller,
}

/// A node that is reserved for one fault. Faults of the network need no reservation.
struct Target<'a> {
    node: Rc<Node>,
    reserved: &'a RefCell<BTreeSet<&'static str>>,
}

impl Drop for Target<'_> {
    fn drop(&mut self) {
        self.reserved.borrow_mut().remove(self.node.name());
    }
}

pub(crate) struct Injector {
    cluster: Rc<Cluster>,
    probe: Rc<Probe>,
    workloads: Workloads,
    enabled: Vec<FaultKind>,
    counts: FaultCounts,
    /// The names of the nodes that faults have reserved.
    reserved: RefCell<BTreeSet<&'static str>>,
    /// The id of the controller that was active when the operator last asked.
    active_controller: Cell<u32>,
    storms: &'static StormShape,
    deferred_violation: Cell<Option<Violation>>,
}

impl Injector {
    pub(crate) fn new(
        cluster: Rc<Cluster>,
        probe: Rc<Probe>,
        workloads: Workloads,
        enabled: Vec<FaultKind>,
        counts: FaultCounts,
    ) -> Self {
        Self {
            cluster,
            probe,
            workloads,
            enabled,
            counts,
            reserved: RefCell::default(),
            active_controller: Cell::new(1),
            storms: &FULL_STORMS,
            deferred_violation: Cell::new(None),
        }
    }

    /// Makes every storm have fewer and shorter faults.
    pub(crate) const fn with_brief_storms(mut self) -> Self {
        self.storms = &BRIEF_STORMS;
        self
    }

    /// Starts rounds for `duration`, and returns when the cluster has recovered from the last one.
    pub(crate) async fn run(&self, duration: Duration) -> Outcome {
        let end = elapsed() + duration;
        self.expect_recovery().await?;
        let background = self.start_background_store_faults();
        while elapsed() < end {
            if !self.enabled.is_empty() {
                if random::one_in(3) {
                    self.lasting_round().await?;
                } else {
                    self.storm_round().await?;
                }
                self.expect_recovery().await?;
            }
            // In a longer pause, sessions expire, segments roll and leaders move back.
            sleep(random::seconds(0, random::pick(&[5, 5, 90]))).await;
        }
        drop(background);
        self.expect_recovery().await
    }

    /// Waits until the cluster has recovered, and compares its nodes.
    pub(crate) async fn expect_recovery(&self) -> Outcome {
        self.probe.expect_recovery().await?;
        MetadataModel::compare_images(&self.cluster).await?;
        replicas::compare(&self.cluster, Writes::Ongoing)?;
        self.find_active_controller().await;
        Ok(())
    }

    async fn find_active_controller(&self) {
        if let Ok((controller, _)) = self.cluster.active_controller().await {
            self.active_controller.set(controller.id);
        }
    }

    async fn lasting_round(&self) -> Outcome {
        use FaultKind::{Crash, FailingDisk, Pause, PowerCut, SlowDisk};
        let kind = random::pick(&self.enabled);
        if matches!(kind, Crash | PowerCut | Pause | SlowDisk | FailingDisk) && random::one_in(3) {
            let roles = [Role::Broker, Role::Controller];
            let faults = roles.map(|role| self.inject(kind, role, Mode::Lasting));
            return try_join_all(faults).await.map(drop);
        }
        self.inject(kind, Role::Any, Mode::Lasting).await
    }

    /// Injects one storm into a recovered cluster, and returns when all its faults have ended.
    pub(crate) async fn storm_round(&self) -> Outcome {
        let first = random::pick(&self.enabled);
        // Corruption is latent. A second fault could leave the corrupt replica as the only one in
        // sync, and only an operator can recover from that. A lost directory involves all brokers.
        if matches!(first, FaultKind::Corruption | FaultKind::LostDirectory) {
            return self.inject(first, Role::Any, Mode::Lasting).await;
        }
        let mut others = self.enabled.clone();
        others.retain(|kind| !kind.is_destructive() && *kind != FaultKind::LongAbsence);
        // A replica on a failed disk cannot be elected cleanly either, so the two faults together
        // can disqualify the whole ISR.
        if matches!(first, FaultKind::WipedBroker | FaultKind::DestroyedBroker) {
            others.retain(|kind| {
                !matches!(
                    kind,
                    FaultKind::FailingDisk | FaultKind::CrashAtStep | FaultKind::DirectoryMove
                )
            });
        }
        let mut faults = vec![self.inject(first, Role::Any, Mode::Storm)];
        let count = random::between(1, self.storms.further_faults_max);
        let spread = random::pick(self.storms.spreads);
        for _ in (0..count).filter(|_| !others.is_empty()) {
            let (kind, delay) = (random::pick(&others), random::seconds(0, spread));
            let fault = async move {
                sleep(delay).await;
                self.find_active_controller().await;
                self.inject(kind, Role::Any, Mode::Storm).await
            };
            faults.push(fault.boxed_local());
        }
        try_join_all(faults).await.map(drop)
    }

    /// Injects one fault and ends it. It does nothing if the fault has no suitable target.
    fn inject(&self, kind: FaultKind, role: Role, mode: Mode) -> LocalBoxFuture<'_, Outcome> {
        match kind {
            FaultKind::Crash | FaultKind::PowerCut | FaultKind::LongAbsence => {
                self.stop_node(kind, role, mode).boxed_local()
            }
            FaultKind::TotalPowerCut => self.cut_all_power().boxed_local(),
            FaultKind::Pause => self.pause(role, mode).boxed_local(),
            FaultKind::RollingRestart => self.restart_all().boxed_local(),
            FaultKind::ClockJump => self.jump_clock(mode).boxed_local(),
            FaultKind::Delay => self.delay_packets(mode).boxed_local(),
            FaultKind::DroppedConnections => self.drop_connections().boxed_local(),
            FaultKind::Partition => self.partition(mode).boxed_local(),
            FaultKind::OneWayPartition => self.partition_one_way(mode).boxed_local(),
            FaultKind::PartialPartition => self.partition_partially(mode).boxed_local(),
            FaultKind::SlowDisk => self.slow_down_disk(role, mode).boxed_local(),
            FaultKind::FullDisk => self.fill_disk(mode).boxed_local(),
            FaultKind::FailingDisk => self.fail_disk(role, mode).boxed_local(),
            FaultKind::Corruption => self.corrupt_segment().boxed_local(),
            FaultKind::LostDirectory => self.lose_directory().boxed_local(),
            FaultKind::WipedBroker => self.wipe_broker(mode).boxed_local(),
            FaultKind::WipedController | FaultKind::QuorumChange => {
                self.replace_controller(kind, mode).boxed_local()
            }
            FaultKind::CrashAtStep => self.crash_broker_at_step().boxed_local(),
            FaultKind::DirectoryMove => self.move_between_directories().boxed_local(),
            FaultKind::DestroyedBroker => self.destroy_broker(mode).boxed_local(),
            FaultKind::QuorumTransfer => self.transfer_leadership().boxed_local(),
            FaultKind::Reassignment | FaultKind::CancelledReassignment => {
                self.reassign(kind).boxed_local()
            }
            FaultKind::StoreOutage
            | FaultKind::SlowStore
            | FaultKind::StoreErrors
            | FaultKind::LateStoreWrites
            | FaultKind::StoreThrottling
            | FaultKind::CorruptUploads => self.impair_store(kind, mode).boxed_local(),
        }
    }

    /// Counts, logs and traces a fault that has taken effect.
    fn record(&self, kind: FaultKind, subject: &str) {
        tracing::info!(target: "simulation", subject, "fault: {kind}");
        runtime::trace((kind, subject));
        *self.counts.borrow_mut().entry(kind).or_default() += 1;
    }

    /// Records a fault that has taken effect, and returns when it must end.
    async fn hold(&self, kind: FaultKind, subject: &str, mode: Mode) -> Outcome {
        self.record(kind, subject);
        let duration = match (kind, mode) {
            (FaultKind::LongAbsence, _) => random::seconds(90, 300),
            (_, Mode::Lasting) => random::seconds(1, 30),
            (_, Mode::Storm) => random::seconds(0, random::pick(self.storms.durations)),
        };
        sleep(duration).await;
        if mode == Mode::Lasting {
            self.expect_writes().await.map_err(|violation| Violation {
                detail: format!("during {kind} of {subject}, {}", violation.detail),
                ..violation
            })?;
        }
        tracing::info!(target: "simulation", subject, "end of fault: {kind}");
        Ok(())
    }

    /// Returns whether a fault of `node` is the only fault, and affects a broker.
    fn affects_one_broker(node: &Node, role: Role, mode: Mode) -> bool {
        mode == Mode::Lasting && role == Role::Any && node.is_broker()
    }

    /// Waits for successful writes of the probe, and of the producers of both front ends.
    async fn expect_writes(&self) -> Outcome {
        let (check, since) = ("writes-during-fault", elapsed());
        self.probe.expect_writes(check).await?;
        wait_for(check, WRITE_LIMIT, async || {
            let last_writes = self.workloads.progress().last_write;
            for topic in [KAFKA_TOPIC, HTTP_TOPIC] {
                for partition in 0..PARTITIONS {
                    let last_write = last_writes.get(&(topic.to_owned(), partition));
                    if last_write.is_some_and(|acknowledged| *acknowledged < since) {
                        return Err(format!("{topic}-{partition} accepts no write"));
                    }
                }
            }
            Ok(())
        })
        .await
    }

    /// Returns the nodes of a role in a random order, in which the active controller is often first.
    fn candidates(&self, role: Role) -> Vec<Rc<Node>> {
        let mut nodes = random::shuffled(self.cluster.nodes().cloned());
        nodes.retain(|node| role == Role::Any || node.is_broker() == (role == Role::Broker));
        if random::one_in(4) {
            nodes.sort_by_key(|node| node.is_broker() || node.id != self.active_controller.get());
        }
        nodes
    }

    /// Reserves a random node that no other fault has reserved.
    fn choose(&self, role: Role) -> Option<Target<'_>> {
        let nodes = self.candidates(role);
        nodes.iter().find_map(|node| self.reserve(node))
    }

    fn reserve(&self, node: &Rc<Node>) -> Option<Target<'_>> {
        let is_free = self.reserved.borrow_mut().insert(node.name());
        is_free.then(|| Target {
            node: Rc::clone(node),
            reserved: &self.reserved,
        })
    }
}
