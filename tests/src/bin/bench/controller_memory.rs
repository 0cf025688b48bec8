//! Measures controller memory with 100,000 partitions. Three fake brokers only send heartbeats, so
//! no logs are created.

use anyhow::{Context as _, Result};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::fake_broker::{ControllerClient, FakeBroker};
use super::options::Options;
use super::report::Report;
use super::resources::resident_mib;
use super::statistics::largest;

const PART: &str = "controller-memory";
const PARTITIONS_PER_TOPIC: u32 = 1_000;

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 0).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let figures = fill(options, &cluster).await;
    let (empty, full) = figures.with_context(|| cluster.report())?;
    let partitions = options.controller_memory_topics() * PARTITIONS_PER_TOPIC;
    let what = "largest controller without topics".to_owned();
    report.add(PART, what, empty, "MiB");
    let what = format!("the same with {partitions} partitions, RF 3");
    report.add(PART, what, full, "MiB");
    Ok(())
}

async fn fill(options: &Options, cluster: &Cluster) -> Result<(f64, f64)> {
    let controller = ControllerClient::find(cluster).await?;
    let mut brokers = JoinSet::new();
    for id in 1..=3 {
        let broker = FakeBroker::join(controller.clone(), id, 1).await?;
        brokers.spawn(broker.run());
    }
    let empty = memory(cluster)?;
    for number in 0..options.controller_memory_topics() {
        let topic = json!({
            "name": format!("known-{number}"), "partitions": PARTITIONS_PER_TOPIC,
            "replication_factor": 3,
        });
        controller.post("/v1/topics", &topic).await?;
    }
    // Wait for the followers to apply the last entries and for snapshots to be written.
    sleep(options.row_duration()).await;
    if let Some(ended) = brokers.try_join_next() {
        ended.context("a broker panicked")??;
    }
    Ok((empty, memory(cluster)?))
}

fn memory(cluster: &Cluster) -> Result<f64> {
    let sizes: Result<Vec<f64>> = (1..=3)
        .map(|id| resident_mib(cluster, NodeName::Controller(id)))
        .collect();
    Ok(largest(&sizes?))
}
