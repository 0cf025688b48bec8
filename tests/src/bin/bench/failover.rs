//! Measures the produce gap after a partition leader receives SIGKILL, SIGSTOP or SIGTERM, in
//! clusters with few and many partitions. The producer uses another broker.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use tokio::time::sleep;
use trimaran_api::controller::{BrokerState, BrokerStatus};
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::options::Options;
use super::probe::Probe;
use super::report::Report;
use super::statistics::{largest, median, ms};
use super::steps::Steps;

const PART: &str = "failover";
const TOPIC: &str = "failover";
/// Allows time for thousands of replicas to reopen before the next kill.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Partition count of each filler topic.
const PARTITIONS_PER_TOPIC: u32 = 1_000;

/// Duration of steady producing before and after the fault.
const STEADY: Duration = Duration::from_millis(300);

/// The fault injected into a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// SIGKILL: the leader's connections break immediately.
    Killed,
    /// SIGSTOP: detected only by session expiry. The session timeout is set to 1.5 s.
    Paused,
    /// SIGTERM: the leader performs a controlled shutdown.
    Stopped,
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    for partitions in options.failover_sizes() {
        for fault in [Fault::Killed, Fault::Paused, Fault::Stopped] {
            let (gaps, steps) = run_scenario(options, partitions, fault).await?;
            let (count, fault) = (
                gaps.len(),
                match fault {
                    Fault::Killed => "kill -9",
                    Fault::Paused => "SIGSTOP (sessions of 1.5 s)",
                    Fault::Stopped => "SIGTERM",
                },
            );
            let label = format!(
                "produce gap after {fault} of the leader, {partitions} partitions, p50 of {count}"
            );
            report.add(PART, label, median(&gaps), "ms");
            report.add(PART, "longest produce gap".to_owned(), largest(&gaps), "ms");
            steps.add_to_report(PART, report);
        }
    }
    Ok(())
}

async fn run_scenario(
    options: &Options,
    partitions: u32,
    fault: Fault,
) -> Result<(Vec<f64>, Steps)> {
    let spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    let (spec, count) = match fault {
        Fault::Killed | Fault::Stopped => (spec, options.kills()),
        Fault::Paused => (spec.short_sessions(), options.pauses()),
    };
    let mut cluster = Cluster::start(&spec).await?;
    let gaps = async {
        let (_, admin) = cluster.clients()?;
        add_partitions(&admin, partitions.saturating_sub(1)).await?;
        measure_gaps(&mut cluster, fault, count).await
    };
    let gaps: Result<_> = gaps.await;
    gaps.with_context(|| cluster.report())
}

/// Adds `remaining` unused partitions with three replicas each.
pub(super) async fn add_partitions(admin: &Admin, mut remaining: u32) -> Result<()> {
    while remaining > 0 {
        let partitions = remaining.min(PARTITIONS_PER_TOPIC);
        let topic = format!("others-{remaining}");
        admin.create_topic(&topic, partitions, 3, &[]).await?;
        remaining -= partitions;
    }
    Ok(())
}

/// Injects `count` faults into the leader of a new partition, and returns each produce gap in
/// milliseconds.
pub(super) async fn measure_gaps(
    cluster: &mut Cluster,
    fault: Fault,
    count: usize,
) -> Result<(Vec<f64>, Steps)> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 3, &[]).await?;
    let (mut gaps, mut steps) = (Vec::new(), Steps::default());
    for _ in 0..count {
        gaps.push(ms(measure_gap(cluster, &admin, fault, &mut steps).await?));
    }
    Ok((gaps, steps))
}

async fn measure_gap(
    cluster: &mut Cluster,
    admin: &Admin,
    fault: Fault,
    steps: &mut Steps,
) -> Result<Duration> {
    wait_until_healthy(admin).await?;
    let partition = admin.partition(TOPIC, 0).await?;
    let leader = partition.leader.context("no leader")?;
    let name = NodeName::Broker(leader.0);
    let address = cluster.node(name)?.address().to_owned();
    let mut survivors = cluster.broker_addresses();
    survivors.retain(|broker| *broker != address);
    let probe = Probe::start(cluster.http(), survivors, TOPIC)?;
    probe.wait_for_ack_after(STEADY).await?;
    let (fault_time, fault_wall_time) = (probe.now(), SystemTime::now());
    match fault {
        Fault::Killed => cluster.kill(name)?,
        Fault::Paused => cluster.node_mut(name)?.pause()?,
        Fault::Stopped => {
            cluster.node_mut(name)?.terminate(TIMEOUT).await?;
        }
    }
    probe.wait_for_ack_after(fault_time).await?;
    sleep(STEADY).await;
    let gap = probe.finish().await?;
    steps.record_from_logs(cluster, fault_wall_time);
    match fault {
        Fault::Killed | Fault::Stopped => cluster.restart(name).await?,
        Fault::Paused => cluster.node_mut(name)?.resume()?,
    }
    Ok(gap.length())
}

/// Waits until every broker is active and every replica is in sync.
pub(super) async fn wait_until_healthy(admin: &Admin) -> Result<()> {
    trimaran_tests::until("all replicas to be in sync", TIMEOUT, async || {
        let brokers = admin.brokers().await?;
        let is_healthy = |broker: &BrokerStatus| {
            broker.state == BrokerState::Active && broker.in_sync == broker.replicas
        };
        ensure!(brokers.iter().all(is_healthy), "{brokers:?}");
        Ok(Some(()))
    })
    .await
}
