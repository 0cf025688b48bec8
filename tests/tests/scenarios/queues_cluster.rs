//! HTTP queues on three brokers: workers share a partition through any broker, waiting workers are woken,
//! and leases and acknowledgements survive the coordinator's death.
//!
//! The long form has 10,000 waiting workers, and limits the memory that the brokers use for them.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Resource, getrlimit, setrlimit};
use serde_json::json;
use tokio::task::JoinSet;
use trimaran_api::rest::queues::LeasedRecord;
use trimaran_tests::client::{Admin, QueueWorker, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_long_run, scenario};
use trimaran_tests::until;

use super::queues::{TIMEOUT, ensure_deliveries, numbers, produce, receive, start_coordinator};

/// Shorter than the coordinator's periodic check of a partition, which would hide a lost wake-up.
const WAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// The most memory that a waiting worker may cost, including its connection.
const KIB_PER_WORKER_MAX: usize = 100;

#[test]
fn http_workers_share_a_queue_across_brokers_and_a_failover() {
    let spec = ClusterSpec::new(1, 3)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("max.connections", 8_192);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        start_coordinator(&admin, 3).await?;
        Box::pin(records_of_a_stopped_worker_are_redelivered(&admin)).await?;
        Box::pin(produce_and_release_wake_waiting_workers(&admin)).await?;
        Box::pin(each_waiting_worker_receives_one_record(cluster, &admin)).await?;
        Box::pin(receipts_survive_the_coordinator(cluster, &admin)).await
    });
}

/// Returns one worker at each broker, in the order of the broker ids.
fn workers(rest: &Rest, name: &str) -> Vec<QueueWorker> {
    let brokers = rest.brokers().iter();
    brokers
        .map(|broker| QueueWorker::new(rest, broker, name, name))
        .collect()
}

async fn records_of_a_stopped_worker_are_redelivered(admin: &Admin) -> Result<()> {
    admin.create_topic("shared", 1, 3, &[]).await?;
    produce(admin, "shared", &numbers(6)).await?;
    let workers = workers(admin.rest(), "shared");
    let (stopping, running, other) = (&workers[0], &workers[1], &workers[2]);
    let mut records = receive(running, &[(0, 1), (1, 1)]).await?;
    let lease = json!({ "lease_ms": 1_000 });
    let abandoned = stopping.receive_exactly(2, lease).await?;
    ensure_deliveries(&abandoned, &[(2, 1), (3, 1)])?;
    records.extend(running.receive_exactly(4, json!({})).await?);
    records.sort_by_key(|it| it.offset);
    ensure_deliveries(&records, &[(0, 1), (1, 1), (2, 2), (3, 2), (4, 1), (5, 1)])?;
    for record in &records {
        ensure!(record.value == Some(json!(record.offset)), "{record:?}");
    }
    other.acknowledge(&records).await?;
    let totals = stopping.describe().await?.totals;
    let counts = (totals.backlog, totals.acknowledged, totals.redelivered);
    ensure!(counts == (Some(0), 6, 2), "{totals:?}");
    Ok(())
}

/// Waits until `count` or more workers wait at the coordinator. Only a rejected deletion reports their
/// number, so the queue must not have leased a record yet.
async fn wait_for_waiters(worker: &QueueWorker, count: usize) -> Result<()> {
    until(&format!("{count} waiting workers"), TIMEOUT, async || {
        let response = worker.try_delete().await?;
        ensure!(response.status == 409, "{response}");
        let number = response.message().split(['(', ')']).nth(1);
        let waiting: usize = number.with_context(|| response.to_string())?.parse()?;
        Ok((waiting >= count).then_some(()))
    })
    .await
}

async fn next_woken(waiting: &mut JoinSet<Result<Vec<LeasedRecord>>>) -> Result<Vec<LeasedRecord>> {
    let next = tokio::time::timeout(WAKE_TIMEOUT, waiting.join_next()).await;
    let next = next.context("no waiting worker was woken")?;
    next.context("no worker is waiting")??
}

async fn produce_and_release_wake_waiting_workers(admin: &Admin) -> Result<()> {
    admin.create_topic("woken", 1, 3, &[]).await?;
    let workers = workers(admin.rest(), "woken");
    let mut waiting = JoinSet::new();
    for worker in &workers {
        let (worker, fields) = (worker.clone(), json!({ "wait_ms": 60_000 }));
        waiting.spawn(async move { worker.receive(fields).await });
    }
    wait_for_waiters(&workers[0], 3).await?;
    produce(admin, "woken", &numbers(1)).await?;
    for count in 1..=3 {
        let records = next_woken(&mut waiting).await?;
        ensure_deliveries(&records, &[(0, count)])?;
        workers[0].apply("release", &records, json!({})).await?;
    }
    Ok(())
}

/// Returns the open files and the resident KiB of all brokers together.
fn broker_resources(cluster: &Cluster) -> Result<(usize, usize)> {
    let (mut files, mut kib) = (0, 0);
    for id in 1..=3 {
        let process = cluster.node(NodeName::Broker(id))?.process_id();
        let process = process.context("a broker is not running")?;
        files += std::fs::read_dir(format!("/proc/{process}/fd"))?.count();
        let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
        let resident = status.lines().find_map(|it| it.strip_prefix("VmRSS:"));
        let resident = resident.and_then(|it| it.split_whitespace().next());
        kib += resident.context("no VmRSS")?.parse::<usize>()?;
    }
    Ok((files, kib))
}

/// Receives and acknowledges one record, and returns its offset.
async fn process_one(worker: QueueWorker) -> Result<i64> {
    loop {
        let fields = json!({ "wait_ms": 60_000, "lease_ms": 600_000 });
        let records = worker.receive(fields).await?;
        if let Some(record) = records.first() {
            ensure_deliveries(&records, &[(record.offset.0, 1)])?;
            worker.acknowledge(&records).await?;
            return Ok(record.offset.0);
        }
    }
}

async fn each_waiting_worker_receives_one_record(cluster: &Cluster, admin: &Admin) -> Result<()> {
    let count: usize = if is_long_run() { 10_000 } else { 300 };
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit)?;
    admin.create_topic("crowd", 1, 3, &[]).await?;
    // A full listen backlog delays connections for longer than the harness's client waits.
    let http = trimaran_api::client::http_client(TIMEOUT)?;
    let workers = workers(&Rest::new(http, cluster.broker_addresses(), 1)?, "crowd");
    let (_, idle_kib) = broker_resources(cluster)?;
    let mut waiting = JoinSet::new();
    for worker in workers.iter().cycle().take(count) {
        waiting.spawn(process_one(worker.clone()));
    }
    until("the workers' connections", TIMEOUT, async || {
        Ok((broker_resources(cluster)?.0 >= count).then_some(()))
    })
    .await?;
    wait_for_waiters(&workers[0], 64).await?;
    let added_kib = broker_resources(cluster)?.1.saturating_sub(idle_kib);
    ensure!(
        !is_long_run() || added_kib < count * KIB_PER_WORKER_MAX,
        "{count} waiting workers use {added_kib} KiB"
    );

    produce(admin, "crowd", &numbers(count)).await?;
    let mut offsets = BTreeSet::new();
    // A lost wake-up would hold a worker for its whole long poll.
    let timeout = if is_long_run() { TIMEOUT } else { TIMEOUT / 2 };
    while let Some(result) = tokio::time::timeout(timeout, waiting.join_next())
        .await
        .with_context(|| format!("only {} workers have finished", offsets.len()))?
    {
        let offset = result??;
        ensure!(offsets.insert(offset), "two workers received {offset}");
    }
    let totals = workers[0].describe().await?.totals;
    let counts = (totals.backlog, usize::try_from(totals.acknowledged)?);
    ensure!(counts == (Some(0), count), "{totals:?}");
    Ok(())
}

async fn receipts_survive_the_coordinator(cluster: &mut Cluster, admin: &Admin) -> Result<()> {
    admin.create_topic("durable", 1, 3, &[]).await?;
    produce(admin, "durable", &numbers(4)).await?;
    for topic in ["durable", "__consumer_offsets"] {
        admin.wait_for_full_isr(topic, TIMEOUT).await?;
    }
    let workers = workers(admin.rest(), "durable");
    let lease = json!({ "lease_ms": 600_000 });
    let records = workers[0].receive_exactly(3, lease).await?;
    let coordinator = workers[0].describe().await?.coordinator;
    let survivor = &workers[usize::from(coordinator.0 == 1)];
    survivor.apply("release", &records[2..], json!({})).await?;
    survivor.acknowledge(&records[..1]).await?;
    cluster.kill(NodeName::Broker(coordinator.0))?;

    let queue = survivor.wait_for("another coordinator", |it| it.coordinator != coordinator);
    let totals = queue.await?.totals;
    let counts = (totals.acknowledged, totals.in_flight);
    ensure!(counts == (1, 1), "{totals:?}");
    receive(survivor, &[(2, 2), (3, 1)]).await?;
    survivor.acknowledge(&records[1..2]).await?;
    let repeated = survivor.try_apply("acknowledge", &records[..1], json!({}));
    let repeated = repeated.await?;
    ensure!(repeated.body["applied"] == 1, "{repeated}");
    Ok(())
}
