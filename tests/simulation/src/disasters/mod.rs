//! The disaster mode: rounds of faults that the design does not tolerate, mixed with ordinary ones.
//!
//! | check | what must hold |
//! |---|---|
//! | `P-KEEP last-copy` | After each tick, every retained record that no disaster has destroyed has a copy. |
//! | `P-LOUD readable-records` | A healthy cluster serves every retained record that a disk or the bucket has. |
//! | `P-LOUD one-record-per-offset` | In a healthy cluster, no replica has another record at an offset that clients can read. |
//! | `P-LOUD evident-loss` | The cluster is not healthy after a lost segment has left a gap in the last copy of a log. |
//! | `health-agrees` | A healthy cluster accepts writes. |
//! | `cluster-recovers` | A partition recovers by itself from ordinary faults, and from a disaster on one follower. |
//! | `quorum-recovers` | After the operator's steps, every controller is a voter and every broker follows them. |
//! | `copy-is-rejected` | A copy of a running node exits, and the original stays in service. |
//!
//! With `--mirrors`, a [`standby`] follows the cluster, and has checks of its own.
//!
//! A record is retained from its acknowledgement until DeleteRecords or retention in true time permits its removal.

mod controllers;
mod copies;
mod damage;
mod kind;
mod ledger;
mod operations;
mod outage;
mod quorum_repair;
mod settle;
mod standby;
mod topics;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use clap::ValueEnum as _;
use futures_util::FutureExt as _;
use futures_util::future::{try_join, try_join_all};
use tokio::task::spawn_local;
use tokio::time::sleep;
use trimaran_controller::MemoryDisk;
use trimaran_sim_disk::VolumeSnapshot;

use crate::checks::{check_in_sync, hygiene, wait_for};
use crate::cluster::{Cluster, Node, Settings};
use crate::options::Scenario;
use crate::runtime::{self, Violation, random};
use crate::scenario::{START_LIMIT, draw_subset, plan};
use crate::seed::Results;
use crate::workloads::{NumberedClient, Workloads};
pub(crate) use kind::Disaster;
use ledger::{Ledger, Step};
use settle::Expectations;
use standby::Standby;
use topics::Topic;

const ROUNDS: u32 = 4;
const DAY_MS: i64 = 86_400_000;

type Outcome<T = ()> = Result<T, Violation>;

/// The state of one seed.
struct Search<'a> {
    cluster: Rc<Cluster>,
    workloads: Workloads,
    results: &'a Results,
    enabled: Vec<Disaster>,
    topics: Vec<Rc<Topic>>,
    ledger: Rc<RefCell<Ledger>>,
    /// Earlier states of each broker's volume.
    snapshots: RefCell<BTreeMap<u32, Vec<VolumeSnapshot>>>,
    /// Earlier states of each controller's volume, all of which have the topics.
    controller_snapshots: RefCell<BTreeMap<u32, Vec<MemoryDisk>>>,
    /// Whether a disaster has struck the controllers, so that the quorum may need an operator.
    is_quorum_affected: Cell<bool>,
    /// The names of the nodes that a running outage has reserved.
    reserved: RefCell<BTreeSet<&'static str>>,
    expectations: RefCell<Expectations>,
    /// Whether all damage so far was the loss of segments that have a successor. The gap is then
    /// evidence of the loss, and no other disaster can have removed that evidence.
    is_damage_evident: Cell<bool>,
    standby: Option<Standby>,
}

/// Runs the rounds on the operator's machine.
pub(crate) async fn run(
    seed: u64,
    scenario: &Scenario,
    mut settings: Settings,
    results: &Results,
) -> Outcome {
    let drawn = draw_subset(Disaster::value_variants());
    let requested = scenario.disasters.clone().filter(|it| !it.is_empty());
    let enabled = requested.unwrap_or(drawn);
    tracing::info!(target: "simulation", disasters = ?enabled, ?settings, "seed {seed}");

    let mut standby = None;
    if scenario.mirrors {
        settings.fix_cluster_id();
        standby = Some(Standby::start(seed, settings.draw_standby()));
    }
    let cluster = Cluster::start(settings);
    spawn_local(hygiene::watch(cluster.nodes().cloned().collect()));
    wait_for("cluster-starts", START_LIMIT, async || {
        check_in_sync(&cluster)
    })
    .await?;
    let workloads = Workloads::new(plan(seed, &cluster, Vec::new()), results.recorder.clone());
    results.workloads.borrow_mut().push(workloads.clone());
    let mut search = Search {
        cluster,
        workloads,
        results,
        enabled,
        topics: Vec::new(),
        ledger: Rc::default(),
        snapshots: RefCell::default(),
        controller_snapshots: RefCell::default(),
        is_quorum_affected: Cell::new(false),
        reserved: RefCell::default(),
        expectations: RefCell::default(),
        is_damage_evident: Cell::new(true),
        standby,
    };
    search.save_snapshots();
    search.start_producers().await?;
    tokio::select! {
        biased;
        violation = search.audit_each_tick() => Err(violation),
        outcome = Box::pin(search.run_rounds()) => outcome,
    }
}

impl Search<'_> {
    async fn start_producers(&mut self) -> Outcome {
        for number in 1..=random::between(1, 3) {
            // A standby that rejoins after a drill copies a compacted topic again.
            let is_compacted =
                self.standby.is_some() && !self.cluster.settings.is_tiered && random::one_in(2);
            let topic =
                Topic::create(&self.cluster, format!("topic{number}"), is_compacted).await?;
            let (client, ledger) = (self.client(&topic), Rc::clone(&self.ledger));
            spawn_local(Rc::clone(&topic).produce(client, ledger));
            self.topics.push(topic);
        }
        Ok(())
    }

    async fn run_rounds(&self) -> Outcome {
        sleep(random::seconds(3, 8)).await;
        let mut health = Box::pin(self.settle()).await?;
        if let Some(standby) = &self.standby {
            Box::pin(standby.follow(self)).await?;
        }
        for round in 1..=ROUNDS {
            tracing::info!(target: "simulation", "round {round}");
            self.save_snapshots();
            self.save_controller_snapshots();
            if self.enabled.contains(&Disaster::CopiedNode) && health == settle::HEALTHY {
                Box::pin(self.copy_node(round)).await?;
            }
            if let Some(standby) = &self.standby {
                try_join(self.inject_round(), Box::pin(standby.disturb(self))).await?;
            } else {
                self.inject_round().await?;
            }
            if self.is_quorum_affected.get() {
                Box::pin(self.repair_quorum()).await?;
            }
            health = Box::pin(self.settle()).await?;
            self.count_outcome(format!("rounds that ended {health}"), 1);
            if let Some(standby) = &self.standby {
                Box::pin(standby.settle(self)).await?;
            }
        }
        if let Some(standby) = &self.standby {
            Box::pin(standby.outlive_source(self)).await?;
        }
        self.count_outcome(format!("seeds that ended {health}"), 1);
        let ledger = self.ledger.borrow();
        let records = self.topics.iter().flat_map(|it| ledger.records_of(it));
        for record in records.filter(|it| it.offset.is_some()) {
            self.count_outcome("acknowledged records".to_owned(), 1);
            let name = "records that disasters destroyed".to_owned();
            self.count_outcome(name, u64::from(record.is_destroyed));
        }
        Ok(())
    }

    /// Draws overlapping events, and returns when all have ended.
    async fn inject_round(&self) -> Outcome {
        let percent_if = |disaster, percent| percent * u64::from(self.enabled.contains(&disaster));
        let events = [
            (85, self.stop_and_damage().boxed_local()),
            (20, self.stop_and_damage().boxed_local()),
            (
                percent_if(Disaster::WrongClock, 50),
                self.set_wrong_clock().boxed_local(),
            ),
            (
                percent_if(Disaster::ChangedSettings, 50),
                self.change_settings().boxed_local(),
            ),
            (
                percent_if(Disaster::RestoredController, 25),
                self.stop_and_damage_controllers().boxed_local(),
            ),
            (
                percent_if(Disaster::LostMajority, 30),
                self.lose_majority().boxed_local(),
            ),
            (
                percent_if(Disaster::MovedController, 30),
                self.move_controller().boxed_local(),
            ),
            (40, self.change_leader().boxed_local()),
            (25, self.reassign().boxed_local()),
            (20, self.delete_records().boxed_local()),
        ];
        let drawn = events
            .into_iter()
            .filter(|(percent, _)| random::between(1, 100) <= *percent);
        let delayed = drawn.map(async |(_, event)| {
            sleep(random::seconds(0, 6)).await;
            event.await
        });
        try_join_all(delayed).await.map(drop)
    }

    async fn audit_each_tick(&self) -> Violation {
        loop {
            if let Err(violation) = self.audit(Step::Product) {
                return violation;
            }
            sleep(self.cluster.settings.tick).await;
        }
    }

    fn audit(&self, step: Step) -> Outcome {
        self.ledger.borrow_mut().audit(&self.cluster, step)?;
        let mut standby = self.standby.iter();
        standby.try_for_each(|it| it.audit(&self.ledger.borrow()))
    }

    /// Runs `change`, and attributes the copies that it removes to `step`.
    fn apply<T>(&self, step: Step, change: impl FnOnce() -> T) -> Outcome<T> {
        self.audit(Step::Product)?;
        let result = change();
        self.audit(step).map(|()| result)
    }

    fn save_snapshots(&self) {
        self.cluster
            .brokers
            .iter()
            .for_each(|it| self.save_snapshot(it));
    }

    fn save_snapshot(&self, node: &Node) {
        if let Some(disk) = node.log_disk() {
            let mut snapshots = self.snapshots.borrow_mut();
            snapshots.entry(node.id).or_default().push(disk.snapshot());
        }
    }

    fn client(&self, topic: &Topic) -> NumberedClient {
        NumberedClient::new(&self.workloads, &topic.name)
    }

    /// Counts, logs and traces a disaster or an ordinary event.
    fn record(&self, kind: impl std::fmt::Display, subject: &str) {
        let kind = kind.to_string();
        tracing::info!(target: "simulation", subject, "fault: {kind}");
        runtime::trace((&kind, subject));
        *self.results.disasters.borrow_mut().entry(kind).or_default() += 1;
    }

    fn count_outcome(&self, outcome: String, count: u64) {
        *self
            .results
            .outcomes
            .borrow_mut()
            .entry(outcome)
            .or_default() += count;
    }
}
