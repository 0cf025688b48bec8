//! Measures how the cost of producing and of creating topics grows with the number of brokers on
//! one machine.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use super::kafka;
use super::options::Options;
use super::report::Report;
use super::statistics::median;

const PART: &str = "brokers";
/// Number of concurrent topic creation requests.
const CREATE_CONCURRENCY: u32 = 16;

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    for brokers in options.broker_counts() {
        let spec = ClusterSpec::for_benchmark(3, *brokers).storage(Storage::Disk);
        let cluster = Cluster::start(&spec).await?;
        let figures = measure_cluster(options, &cluster).await;
        for (label, value, unit) in figures.with_context(|| cluster.report())? {
            report.add(PART, format!("{brokers} brokers: {label}"), value, unit);
        }
    }
    Ok(())
}

type Figure = (&'static str, f64, &'static str);

async fn measure_cluster(options: &Options, cluster: &Cluster) -> Result<[Figure; 4]> {
    let (mut rates, mut costs) = (Vec::new(), Vec::new());
    for _ in 0..options.rounds() {
        let written = kafka::write(options, cluster, "1").await?;
        rates.push(written.mb_per_second());
        costs.push(written.cpu_seconds_per_gb());
        kafka::delete(cluster).await?;
    }
    let count = options.created_topics();
    let sequential_rate = topic_creation_rate(cluster, "singly", count, 1).await?;
    let concurrent_rate =
        topic_creation_rate(cluster, "together", 8 * count, CREATE_CONCURRENCY).await?;
    Ok([
        (
            "batches of 128 KiB, acks=all, synced",
            median(&rates),
            "MB/s",
        ),
        ("processor time of all nodes", median(&costs), "s/GB"),
        ("topics created, one by one", sequential_rate, "/s"),
        ("topics created, 16 at a time", concurrent_rate, "/s"),
    ])
}

/// Creates `count` topics with one partition and three replicas, and returns the topics created per
/// second.
async fn topic_creation_rate(
    cluster: &Cluster,
    prefix: &str,
    count: u32,
    concurrency: u32,
) -> Result<f64> {
    let (_, admin) = cluster.clients()?;
    let cluster_id = admin.cluster_id().await?;
    let numbers = Arc::new(Mutex::new(0..count));
    let start = Instant::now();
    let mut callers = JoinSet::new();
    for _ in 0..concurrency {
        let (_, admin) = cluster.clients()?;
        let (numbers, prefix) = (Arc::clone(&numbers), prefix.to_owned());
        let cluster_id = cluster_id.clone();
        callers.spawn(async move {
            loop {
                let next = numbers.lock().next();
                let Some(number) = next else {
                    return anyhow::Ok(());
                };
                let name = format!("{prefix}-{number}");
                let response = admin.try_create(&cluster_id, &name, 1, 3, &[]).await?;
                ensure!(response.status == 201, "{response}");
            }
        });
    }
    while let Some(result) = callers.join_next().await {
        result.context("a caller panicked")??;
    }
    Ok(f64::from(count) / start.elapsed().as_secs_f64())
}
