//! Compares coordinator failover time with 100,000 committed offsets and with one.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::time::Instant;
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_tests::until;

use super::Figure;
use crate::options::Options;
use crate::statistics::{median, ms};

const TIMEOUT: Duration = Duration::from_secs(120);
const TOPIC: &str = "wide";
/// Number of committed offsets in each group.
const PARTITIONS: u32 = 1_000;

pub(super) async fn measure(options: &Options, cluster: &mut Cluster) -> Result<Vec<Figure>> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, PARTITIONS, 3, &[]).await?;
    let groups_path = format!("/v3/clusters/{}/consumer-groups", admin.cluster_id().await?);
    commit(cluster, &groups_path, 0, 1).await?;
    let one_offset_ms = measure_failovers(options, cluster, &rest, &groups_path).await?;
    let count = options.loaded_groups();
    for group in 0..count {
        commit(cluster, &groups_path, group, PARTITIONS).await?;
    }
    let all_offsets_ms = measure_failovers(options, cluster, &rest, &groups_path).await?;
    let label = format!(
        "coordinator kill until offsets can be fetched again, {count} x {PARTITIONS} offsets"
    );
    Ok(vec![
        (label.clone(), all_offsets_ms, "ms"),
        (format!("{label}: with one offset"), one_offset_ms, "ms"),
        (
            format!("{label}: ratio"),
            all_offsets_ms / one_offset_ms,
            "x",
        ),
    ])
}

async fn commit(cluster: &Cluster, groups_path: &str, group: u32, partitions: u32) -> Result<()> {
    let offset =
        |partition| json!({ "topic_name": TOPIC, "partition_id": partition, "next_offset": 0 });
    let data: Vec<Value> = (0..partitions).map(offset).collect();
    let body = json!({ "data": data });
    let broker = cluster.broker_addresses().into_iter().next();
    let broker = broker.context("no broker")?;
    let url = format!("http://{broker}{groups_path}/loaded-{group}/offsets");
    until("a commit", TIMEOUT, async || {
        let put = cluster.http().put(&url).timeout(TIMEOUT).json(&body);
        let status = put.send().await?.status();
        ensure!(status.as_u16() == 204, "{status}");
        Ok(Some(()))
    })
    .await
}

/// Returns the median milliseconds from killing the coordinator until the offsets can be fetched
/// again.
async fn measure_failovers(
    options: &Options,
    cluster: &mut Cluster,
    rest: &Rest,
    groups_path: &str,
) -> Result<f64> {
    let path = format!("{groups_path}/loaded-0");
    let mut times = Vec::new();
    for _ in 0..options.rounds() {
        let group: Value = rest.get(&path).await?.success()?;
        let link = group["coordinator"]["related"].as_str();
        let (_, id) = link
            .and_then(|link| link.rsplit_once('/'))
            .context("no coordinator")?;
        let coordinator = NodeName::Broker(id.parse()?);
        cluster.kill(coordinator)?;
        let start = Instant::now();
        until("the next coordinator", TIMEOUT, async || {
            let response: Value = rest.get(&format!("{path}/offsets")).await?.success()?;
            Ok(response["data"].get(0).map(|_| ()))
        })
        .await?;
        times.push(ms(start.elapsed()));
        cluster.restart(coordinator).await?;
    }
    Ok(median(&times))
}
