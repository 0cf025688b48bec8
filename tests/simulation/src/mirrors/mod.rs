//! The mirror mode: an application moves from cluster A to cluster B and back, twice, during faults in and between both.
//!
//! A standby fails over, once at a consistent cut, and another mirror is promoted or fails over. The way back is a promotion.
//! After each move, the former source becomes a mirror, and a new [`Generation`] of clients runs on the other cluster.
//!
//! | check of P-MIRROR | what must hold |
//! |---|---|
//! | `equal-records` | Every in-sync replica of a mirror has the source's batches at their offsets. |
//! | `complete-promotion` | A promotion omits no acknowledged record. |
//! | `aborted-transactions` | A failover lists exactly the transactions that were open in its copy. |
//! | `diverged-records` | A reversal saves every committed record that the other cluster lacks. |
//! | `no-second-copy` | A reversal keeps the batches that both clusters have. |
//! | `group-offsets` | A copied offset is never ahead of the group's commits, nor behind after a promotion. |
//! | `whole-transactions` | A consistent failover keeps all records and offsets of a transaction, or none. |
//! | `equal-state` | Both clusters have the operator's records, keys, settings, ACLs, schemas and queue, and `verify` passes. |
//! | `read-only` | A mirrored topic rejects writes. |
//! | `never-stopped`, `steps-end` | No partition stops, and each step ends in a bounded time. |
//!
//! The history checker then judges all generations as if they had used one cluster.
//!
//! If cluster B has a bucket, the run checks its [`backup`] instead, and the application stays on A.

mod backup;
mod generation;
mod history;
mod logs;
mod offsets;
mod site;
mod state;

use std::time::Duration;

use futures_util::future::{try_join, try_join4};
use tokio::task::spawn_local;
use tokio::time::sleep;
use trimaran_tests::history::{History, Recorder};

use crate::checks::hygiene;
use crate::checks::replicas::{self, Writes};
use crate::cluster::{Cluster, Settings};
use crate::faults::FaultKind;
use crate::options::Scenario;
use crate::runtime::{Violation, random};
use crate::scenario::{check_history, draw_subset, expect_progress};
use crate::seed::Results;
use crate::workloads::Workload;
use generation::{Generation, unavailable};
use logs::Cutover;
use site::Site;
use state::OperatorState;

/// The faults of which a seed draws a subset. The others take long or need three controllers.
const FAULTS: [FaultKind; 13] = [
    FaultKind::Crash,
    FaultKind::PowerCut,
    FaultKind::TotalPowerCut,
    FaultKind::Pause,
    FaultKind::Delay,
    FaultKind::DroppedConnections,
    FaultKind::Partition,
    FaultKind::OneWayPartition,
    FaultKind::PartialPartition,
    FaultKind::SlowDisk,
    FaultKind::WipedBroker,
    FaultKind::ClockJump,
    FaultKind::Reassignment,
];

/// The first producer id of a cluster that counts from 0, after its first block.
const LOW_PRODUCER_ID: u64 = 1_000;

type Outcome<T = ()> = Result<T, Violation>;

/// How a mirror becomes writable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Move {
    Promotion,
    Failover,
    ConsistentFailover,
}

const fn is_standby(seed: u64) -> bool {
    seed % 10 < 8
}

/// Returns the two moves to cluster B. Only a run without a failover lets the history checker judge the groups.
const fn moves_of(seed: u64) -> [Move; 2] {
    match (is_standby(seed), seed % 4 < 2) {
        (true, true) => [Move::Failover, Move::ConsistentFailover],
        (true, false) => [Move::ConsistentFailover, Move::Failover],
        (false, true) => [Move::Promotion; 2],
        (false, false) => [Move::Failover; 2],
    }
}

/// The generations that have ended.
#[derive(Default)]
struct Past {
    /// Their histories, without what a failover has lost.
    surviving: Vec<History>,
    /// The histories whose commits may still be a group's offsets.
    with_valid_commits: Vec<History>,
    /// The latest failover.
    failover: Option<Cutover>,
}

impl Past {
    fn add(&mut self, history: History, failover: Option<Cutover>, were_gone: bool) {
        // A consumer that outlives the reversal may keep its position in the removed records.
        if failover.is_none() || !were_gone {
            self.with_valid_commits.push(history.clone());
        }
        self.surviving.push(match &failover {
            Some(cutover) => history::surviving_failover(history, cutover),
            None => history,
        });
        self.failover = failover.or(self.failover.take());
    }
}

struct Run<'a> {
    a: Site,
    b: Site,
    has_faults: bool,
    /// Whether promotions write markers that reset the source's producers.
    has_low_ids: bool,
    results: &'a Results,
}

/// Runs the scenario on the operator's machine. In odd seeds both clusters have the same producer
/// ids.
pub(crate) async fn run(
    seed: u64,
    scenario: &Scenario,
    mut settings: Settings,
    results: &Results,
) -> Outcome {
    // The recorders are created together, so that they have the same clock.
    let recorders = [(); 5].map(|()| Recorder::default());
    let faults = scenario.faults.clone().unwrap_or(draw_subset(&FAULTS));
    let enabled = draw_workloads();
    let moves = moves_of(seed);
    if seed % 2 == 1 {
        settings.first_producer_id = LOW_PRODUCER_ID;
    }
    tracing::info!(target: "simulation", ?moves, ?faults, workloads = ?enabled, ?settings, "seed {seed}");
    let has_backup = scenario.tiered || seed % 10 == 7;
    let [a, b] = ["a-", Settings::STANDBY_PREFIX].map(|host_prefix| {
        settings.host_prefix = host_prefix;
        if has_backup && host_prefix == Settings::STANDBY_PREFIX {
            settings.draw_bucket();
        }
        Cluster::start(settings.clone())
    });
    spawn_local(hygiene::watch(
        a.nodes().chain(b.nodes()).cloned().collect(),
    ));
    let start = |cluster| Site::start(cluster, seed, &enabled, &faults, results);
    let (mut a, mut b) = try_join(start(a), start(b)).await?;
    a.is_standby |= has_backup;
    b.is_standby |= has_backup;
    let run = Run {
        a,
        b,
        has_faults: !faults.is_empty(),
        has_low_ids: settings.first_producer_id == LOW_PRODUCER_ID,
        results,
    };
    if has_backup {
        return Box::pin(run.restore_standby()).await;
    }
    Box::pin(run.move_and_return_twice(recorders, moves)).await?;
    check_history(results)?;
    try_join(run.a.check_idle(), run.b.check_idle()).await?;
    for site in [&run.a, &run.b] {
        replicas::compare(&site.cluster, Writes::Finished)?;
    }
    Ok(())
}

fn draw_workloads() -> Vec<Workload> {
    let mut workloads = vec![
        Workload::KafkaProducers,
        random::pick(&[Workload::Transactions, Workload::LegacyTransactions]),
        random::pick(&[Workload::ClassicGroup, Workload::ConsumerGroup]),
    ];
    let optional = [
        Workload::Compaction,
        Workload::Readers,
        Workload::HttpProducers,
    ];
    workloads.extend(optional.into_iter().filter(|_| random::one_in(3)));
    workloads
}

impl Run<'_> {
    async fn move_and_return_twice(&self, recorders: [Recorder; 5], moves: [Move; 2]) -> Outcome {
        let [first, later @ ..] = recorders;
        let mut state = OperatorState::create(&self.a).await?;
        let mut clients = Generation::start(&self.a, first, self.results).await?;
        self.stage("create", self.b.create_mirror(&self.a)).await?;
        self.b.expect_rejected_writes().await?;
        let mut past = Past::default();
        let mut sites = (&self.a, &self.b);
        for (kind, recorder) in [moves[0], Move::Promotion, moves[1], Move::Promotion]
            .into_iter()
            .zip(later)
        {
            let (source, target) = sites;
            state.check(source, target).await?;
            let (cutover, next) =
                Box::pin(self.move_clients(sites, kind, &clients, recorder, &past)).await?;
            // Otherwise the clients of a failed cluster still run when its topics become read-only.
            let are_gone = kind == Move::Promotion || random::one_in(2);
            if are_gone {
                clients.kill();
            }
            clients.workloads.allow_failures();
            if kind != Move::Promotion {
                Box::pin(state.diverge(source, target)).await?;
            }
            Box::pin(self.reverse(source, target, &cutover, &clients)).await?;
            expect_progress(&next.workloads).await?;
            past.add(
                clients.history(),
                (kind != Move::Promotion).then_some(cutover),
                are_gone,
            );
            clients = next;
            sites = (target, source);
        }
        state.check(&self.a, &self.b).await?;
        self.read_back(&clients).await?;

        past.surviving.push(clients.history());
        let mut merged = history::merge(&past.surviving, past.failover.is_some());
        for topic in &mut merged.topics {
            topic.has_markers = self.has_low_ids;
        }
        merged
            .events()
            .for_each(|event| self.results.recorder.record(event));
        Ok(())
    }

    /// Makes `target` writable, and starts the next generation there.
    async fn move_clients(
        &self,
        (source, target): (&Site, &Site),
        kind: Move,
        clients: &Generation,
        recorder: Recorder,
        past: &Past,
    ) -> Outcome<(Cutover, Generation)> {
        // A failover must lose only writes of the current clients.
        if kind != Move::Promotion {
            target.wait_for_copy(&logs::read_ends(source)).await?;
        }
        if kind == Move::ConsistentFailover {
            target.wait_for_cut().await?;
        }
        let step = async {
            let cutover = match kind {
                Move::Promotion => self.promote(target, source, clients).await?,
                _ => self.fail_over(kind == Move::ConsistentFailover).await?,
            };
            let histories = || {
                past.with_valid_commits
                    .iter()
                    .cloned()
                    .chain([clients.history()])
                    .collect()
            };
            offsets::check_not_ahead(target, histories, past.failover.as_ref()).await?;
            let offsets = target
                .inspector
                .fetch_offsets()
                .await
                .map_err(unavailable)?;
            Ok((
                cutover,
                offsets,
                Generation::start(target, recorder, self.results).await?,
            ))
        };
        let (mut cutover, offsets, next) = self.stage(&format!("{kind:?}"), step).await?;
        cutover.check_copy(source, target)?;
        if kind == Move::ConsistentFailover {
            offsets::check_whole_transactions(&clients.history(), &cutover, &offsets)?;
        }
        Ok((cutover, next))
    }

    /// Runs `step` during faults in and between the clusters, and then lets both recover.
    async fn stage<T>(&self, name: &str, step: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        tracing::info!(target: "simulation", "stage: {name}");
        let (a, b) = (&self.a, &self.b);
        let step = async {
            sleep(random::seconds(0, 5)).await;
            let value = Box::pin(step).await?;
            tracing::info!(target: "simulation", "end of step: {name}");
            Ok(value)
        };
        let (value, ..) = try_join4(
            step,
            Box::pin(self.maybe_inject(a.faults.storm_round())),
            Box::pin(self.maybe_inject(b.faults.storm_round())),
            Box::pin(self.maybe_inject(a.faults.partition_from(&b.cluster))),
        )
        .await?;
        Box::pin(try_join(
            a.faults.expect_recovery(),
            b.faults.expect_recovery(),
        ))
        .await?;
        Ok(value)
    }

    async fn maybe_inject(&self, faults: impl Future<Output = Outcome>) -> Outcome {
        if !self.has_faults || random::one_in(3) {
            return Ok(());
        }
        sleep(random::seconds(0, 6)).await;
        faults.await
    }

    /// Makes B writable while the clients continue on A, which is usually cut off.
    async fn fail_over(&self, is_consistent: bool) -> Outcome<Cutover> {
        let (a, b) = (&self.a, &self.b);
        let brokers = b.cluster.brokers.len();
        let _blocked = (!random::one_in(4)).then(|| b.faults.cut_off(brokers, &a.cluster));
        sleep(random::seconds(0, 8)).await;
        Cutover::new(b.fail_over(is_consistent).await?)
    }

    /// Stops `clients` on `source`, and promotes `standby`, of which one broker often lags.
    async fn promote(
        &self,
        standby: &Site,
        source: &Site,
        clients: &Generation,
    ) -> Outcome<Cutover> {
        let lags = self.has_faults && !random::one_in(3);
        let blocked = lags.then(|| standby.faults.cut_off(1, &source.cluster));
        sleep(Duration::from_secs(2)).await;
        clients.stop().await?;
        // The lag must outlast the clients' open transactions, which delay a promotion anyway.
        let reconnect = async {
            sleep(random::seconds(20, 45)).await;
            drop(blocked);
            Ok(())
        };
        let (topics, ()) = try_join(Box::pin(standby.promote()), reconnect).await?;
        let cutover = Cutover::new(topics)?;
        cutover.check_complete(&clients.history())?;
        offsets::check_not_behind(standby, source, &clients.history()).await?;
        Ok(cutover)
    }

    /// Makes `former`, on which `clients` ran, a mirror of `source`.
    async fn reverse(
        &self,
        former: &Site,
        source: &Site,
        cutover: &Cutover,
        clients: &Generation,
    ) -> Outcome {
        let common = cutover.read_common_batches(former);
        let step = async {
            former.reverse(source, &cutover.topics).await?;
            source.delete_mirror().await
        };
        self.stage("reverse", step).await?;
        clients.stop().await?;
        former.expect_rejected_writes().await?;
        cutover.check_kept(former, &common)?;
        cutover.check_saved(
            (former, source),
            &former.topics().await?,
            &clients.history(),
        )
    }

    /// Stops the last `clients`, and records the final state of both clusters in their history.
    async fn read_back(&self, clients: &Generation) -> Outcome {
        let (a, b) = (&self.a, &self.b);
        expect_progress(&clients.workloads).await?;
        clients.stop().await?;
        clients.read_back().await?;
        let ends = logs::read_ends(a);
        b.wait_for_copy(&ends).await?;
        logs::compare(a, b, &ends)?;
        b.verify().await?;
        clients.read_mirror(b).await
    }
}
