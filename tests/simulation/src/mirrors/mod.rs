//! The mirror mode: an application moves from cluster A to cluster B and back, during faults in and
//! between both.
//!
//! The first move is a promotion or a failover, and the second is a promotion. After each, the
//! former source becomes a mirror, and a new [`Generation`] of clients runs on the other cluster.
//!
//! | check of P-MIRROR | what must hold |
//! |---|---|
//! | `equal-records` | Every in-sync replica of a mirror has the source's batches at their offsets. |
//! | `complete-promotion` | A promotion omits no acknowledged record. |
//! | `aborted-transactions` | A failover lists exactly the transactions that were open in its copy. |
//! | `diverged-records` | A reversal saves every committed record that the other cluster lacks. |
//! | `no-second-copy` | A reversal keeps the batches that both clusters have. |
//! | `group-offsets` | A copied offset is never ahead of the group's commits, nor behind after a promotion. |
//! | `read-only` | A mirrored topic rejects writes. |
//! | `never-stopped`, `steps-end` | No partition stops, and each step ends in a bounded time. |
//!
//! The history checker then judges all generations as if they had used one cluster.

mod generation;
mod history;
mod logs;
mod offsets;
mod site;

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
use generation::Generation;
use logs::Cutover;
use site::Site;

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

struct Run<'a> {
    a: Site,
    b: Site,
    has_faults: bool,
    /// Whether promotions write markers that reset the source's producers.
    has_low_ids: bool,
    results: &'a Results,
}

/// Runs the scenario on the operator's machine. In odd seeds both clusters have the same producer
/// ids, and of every four seeds two fail over.
pub(crate) async fn run(
    seed: u64,
    scenario: &Scenario,
    mut settings: Settings,
    results: &Results,
) -> Outcome {
    // The recorders are created together, so that they have the same clock.
    let recorders = [(); 3].map(|()| Recorder::default());
    let faults = scenario.faults.clone().unwrap_or(draw_subset(&FAULTS));
    let (enabled, fails_over) = (draw_workloads(), seed % 4 < 2);
    if seed % 2 == 1 {
        settings.first_producer_id = LOW_PRODUCER_ID;
    }
    tracing::info!(target: "simulation", fails_over, ?faults, workloads = ?enabled, ?settings, "seed {seed}");
    let [a, b] = ["a-", "b-"].map(|host_prefix| {
        settings.host_prefix = host_prefix;
        Cluster::start(settings.clone())
    });
    spawn_local(hygiene::watch(
        a.nodes().chain(b.nodes()).cloned().collect(),
    ));
    let start = |cluster| Site::start(cluster, seed, &enabled, &faults, results);
    let (a, b) = try_join(start(a), start(b)).await?;
    let run = Run {
        a,
        b,
        has_faults: !faults.is_empty(),
        has_low_ids: settings.first_producer_id == LOW_PRODUCER_ID,
        results,
    };
    Box::pin(run.move_and_return(recorders, fails_over)).await?;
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
    async fn move_and_return(&self, recorders: [Recorder; 3], fails_over: bool) -> Outcome {
        let (a, b) = (&self.a, &self.b);
        let [first, second, third] = recorders;
        let first = Generation::start(a, first, self.results).await?;
        self.stage("create", b.create_mirror(a)).await?;
        b.expect_rejected_writes().await?;

        let move_to_b = async {
            let cutover = if fails_over {
                self.fail_over().await?
            } else {
                self.promote(b, a, &first).await?
            };
            offsets::check_not_ahead(b, || vec![first.history()], None).await?;
            Ok((cutover, Generation::start(b, second, self.results).await?))
        };
        let (mut cutover, second) = self.stage("move to B", move_to_b).await?;
        cutover.check_copy(a, b)?;

        // Otherwise the clients of a failed cluster still run when its topics become read-only.
        let is_first_gone = !fails_over || random::one_in(2);
        if is_first_gone {
            first.kill();
        }
        first.workloads.allow_failures();
        self.reverse(a, b, &cutover, &first).await?;
        expect_progress(&second.workloads).await?;

        let mut merged = first.history();
        let move_to_a = async {
            let returned = self.promote(a, b, &second).await?;
            // A consumer that outlives the reversal may keep its position in the removed records.
            let has_valid_commits = !fails_over || !is_first_gone;
            let histories = || {
                let first = has_valid_commits.then(|| first.history());
                first.into_iter().chain([second.history()]).collect()
            };
            offsets::check_not_ahead(a, histories, fails_over.then_some(&cutover)).await?;
            Ok((returned, Generation::start(a, third, self.results).await?))
        };
        let (mut returned, third) = self.stage("move to A", move_to_a).await?;
        returned.check_copy(b, a)?;
        self.reverse(b, a, &returned, &second).await?;
        self.read_back(&third).await?;

        if fails_over {
            merged = history::surviving_failover(merged, &cutover);
        }
        let histories = [merged, second.history(), third.history()];
        let mut merged: History = history::merge(histories, fails_over);
        (merged.topics.iter_mut()).for_each(|it| it.has_markers = self.has_low_ids);
        merged
            .events()
            .for_each(|it| self.results.recorder.record(it));
        Ok(())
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
    async fn fail_over(&self) -> Outcome<Cutover> {
        let (a, b) = (&self.a, &self.b);
        let brokers = b.cluster.brokers.len();
        let _blocked = (!random::one_in(4)).then(|| b.faults.cut_off(brokers, &a.cluster));
        sleep(random::seconds(0, 8)).await;
        Cutover::new(b.fail_over().await?)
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
        cutover.check_saved(former, &former.topics().await?, &clients.history())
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
        clients.read_mirror(b).await
    }
}
