//! The run of an ordinary seed: start a cluster and its workloads, inject faults, let the cluster
//! recover, and check the clients' history and the nodes' state.

use std::rc::Rc;
use std::time::Duration;

use clap::ValueEnum as _;
use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::sleep;
use trimaran_tests::checker;

use crate::checks::replicas::{self, Writes};
use crate::checks::{
    MetadataModel, Probe, WRITE_LIMIT, check_in_sync, growth, hygiene, placement, restore, tiering,
    wait_for,
};
use crate::cluster::{Cluster, KAFKA_PORT, Settings};
use crate::faults::{FaultKind, Injector};
use crate::options::Scenario;
use crate::runtime::{Violation, elapsed, random, violation};
use crate::seed::Results;
use crate::workloads::{BrokerAddress, Plan, Workload, Workloads};

pub(crate) const START_LIMIT: Duration = Duration::from_secs(60);
/// The time after the last request in which sessions, transactions and long polls expire.
const QUIET_PERIOD: Duration = Duration::from_secs(30);

/// Runs the scenario on the operator's machine.
pub(crate) async fn run(
    seed: u64,
    scenario: &Scenario,
    settings: Settings,
    results: &Results,
) -> Result<(), Violation> {
    // The seed's subsets are drawn even if options replace them, so that later draws stay the same.
    let faults = scenario.faults.clone().unwrap_or(draw_faults(&settings));
    let enabled = scenario
        .workloads
        .clone()
        .unwrap_or(draw_workloads(seed, &settings));
    tracing::info!(target: "simulation", ?faults, workloads = ?enabled, ?settings, "seed {seed}");

    let cluster = Cluster::start(settings);
    spawn_local(hygiene::watch(cluster.nodes().cloned().collect()));
    tiering::watch(&cluster);
    wait_for("cluster-starts", START_LIMIT, async || {
        check_in_sync(&cluster)
    })
    .await?;
    if cluster.settings.has_racks {
        Box::pin(placement::lose_rack(&cluster)).await?;
    }
    if cluster.settings.is_tiered {
        restore::back_up_all_topics(&cluster).await?;
    }
    let probe = Probe::create(&cluster).await?;
    probe.start();
    let workloads = Workloads::new(
        plan(seed, &cluster, enabled.clone()),
        results.recorder.clone(),
    );
    results.workloads.borrow_mut().push(workloads.clone());
    let (has_topics, has_read_back) = start_clients(&cluster, workloads.clone());
    wait_for_clients(has_topics).await?;

    let injector = Injector::new(
        Rc::clone(&cluster),
        Rc::clone(&probe),
        workloads.clone(),
        faults,
        Rc::clone(&results.faults),
    );
    injector.run(Duration::from_secs(scenario.duration)).await?;
    expect_progress(&workloads).await?;
    if cluster.settings.has_racks {
        placement::expect_all_racks(&cluster).await?;
    }

    let successes = workloads.progress().successes;
    tracing::info!(target: "simulation", ?successes, "stopping the workloads");
    workloads.stop();
    probe.stop();
    wait_for_clients(has_read_back).await?;
    cluster.clients.kill();
    check_history(results)?;
    workloads.check_native()?;
    sleep(QUIET_PERIOD).await;
    if cluster.settings.is_tiered {
        tiering::check(&cluster).await?;
    }
    hygiene::check_idle(&cluster).await?;
    growth::check(&cluster).await?;
    MetadataModel::compare_images(&cluster).await?;
    // With tiered storage, all batches may have left the disks by now.
    if replicas::compare(&cluster, Writes::Finished)? == 0 && !cluster.settings.is_tiered {
        let detail = "the brokers' disks have no batches to compare".to_owned();
        return Err(Violation::new("P-ACKED equal-replicas", detail));
    }
    injector.check_admissions()?;
    if cluster.settings.is_tiered {
        Box::pin(restore::check(
            &cluster,
            &plan(seed, &cluster, enabled),
            results,
        ))
        .await?;
    }
    Ok(())
}

/// Draws the faults. A tiered cluster has at least one fault of the store.
fn draw_faults(settings: &Settings) -> Vec<FaultKind> {
    let mut kinds = FaultKind::value_variants().to_vec();
    kinds.retain(|it| !FaultKind::OF_STORE.contains(it));
    let mut faults = draw_subset(&kinds);
    if settings.is_tiered {
        faults.extend(draw_subset(&FaultKind::OF_STORE));
    }
    faults
}

/// Draws the workloads. The seed's remainders add some, which takes no random number.
fn draw_workloads(seed: u64, settings: &Settings) -> Vec<Workload> {
    let mut workloads = draw_subset(&Workload::DRAWN);
    workloads.extend(seed.is_multiple_of(2).then_some(Workload::Queues));
    workloads.extend((seed % 3 == 1).then_some(Workload::Accounting));
    workloads.extend((seed % 3 == 2).then_some(Workload::Undelete));
    for (workload, remainders) in Workload::NATIVE {
        workloads.extend(remainders.contains(&(seed % 7)).then_some(workload));
    }
    // Restores are judged by an exactly-once pipeline, and by an application that deletes its input.
    if settings.is_tiered {
        workloads.extend([Workload::Transactions, Workload::Purging]);
    }
    workloads
}

/// Draws at least one of the values. Each seed has its own density, because a few kinds interact
/// more often when the others are absent.
pub(crate) fn draw_subset<T: Clone>(all: &[T]) -> Vec<T> {
    let (percent, certain) = (
        random::pick(&[20, 50, 90]),
        random::between(1, all.len() as u64),
    );
    let numbered = (1..).zip(all);
    let drawn =
        numbered.filter(|(number, _)| random::between(1, 100) <= percent || *number == certain);
    drawn.map(|(_, value)| value.clone()).collect()
}

pub(crate) fn plan(seed: u64, cluster: &Cluster, enabled: Vec<Workload>) -> Plan {
    let brokers = cluster.brokers.iter().map(|broker| BrokerAddress {
        kafka: format!("{}:{KAFKA_PORT}", broker.name()),
        http: broker.http_address(),
    });
    Plan {
        seed,
        brokers: brokers.collect(),
        replication_factor: 3,
        topic_settings: cluster.settings.topic.clone(),
        enabled: enabled.into_iter().collect(),
        is_mirrored: false,
        is_tiered: cluster.settings.is_tiered,
        first_id: 0,
    }
}

/// Signals that the clients have completed a stage, or why they have not.
pub(crate) type Stage = oneshot::Receiver<Result<(), Violation>>;

/// Starts the clients' process. Its stages are the creation of the topics and the final reads.
fn start_clients(cluster: &Cluster, workloads: Workloads) -> (Stage, Stage) {
    let (topics_created, has_topics) = oneshot::channel();
    let (read_back, has_read_back) = oneshot::channel();
    let failure = |check: &str, error: anyhow::Error| Violation::new(check, format!("{error:#}"));
    cluster.clients.start(async move {
        let created = Box::pin(workloads.create_topics()).await;
        let _ = topics_created.send(created.map_err(|error| failure("cluster-starts", error)));
        if let Err(error) = Box::pin(workloads.run()).await {
            violation("valid-responses", format!("{error:#}"));
        }
        let read = Box::pin(workloads.read_back()).await;
        if read.is_ok()
            && let Err(error) = Box::pin(workloads.check_accounting()).await
        {
            violation("P-ACCOUNTED totals", format!("{error:#}"));
        }
        let _ = read_back.send(read.map_err(|error| failure("cluster-recovers", error)));
    });
    (has_topics, has_read_back)
}

pub(crate) async fn wait_for_clients(stage: Stage) -> Result<(), Violation> {
    let panicked = |_| {
        Err(Violation::new(
            "no-panic",
            "the clients panicked".to_owned(),
        ))
    };
    stage.await.unwrap_or_else(panicked)
}

/// Waits until every workload that has ever succeeded succeeds again.
pub(crate) async fn expect_progress(workloads: &Workloads) -> Result<(), Violation> {
    let since = elapsed();
    wait_for("cluster-recovers", WRITE_LIMIT, async || {
        let mut last_successes = workloads.progress().last_success.into_iter();
        match last_successes.find(|(_, time)| *time < since) {
            Some((workload, time)) => Err(format!("{workload} last succeeded at {time:?}")),
            None => Ok(()),
        }
    })
    .await
}

pub(crate) fn check_history(results: &Results) -> Result<(), Violation> {
    let verdict = checker::check(&results.recorder.history());
    let Some(first) = verdict.anomalies.first() else {
        return Ok(());
    };
    let check = format!("{} {}", first.check.promise(), first.check.name());
    let detail = format!(
        "{} anomalies; the first is {first}",
        verdict.anomalies.len()
    );
    Err(Violation::new(&check, detail))
}
