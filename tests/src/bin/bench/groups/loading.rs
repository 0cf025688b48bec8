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
/// Offsets of each group.
const PARTITIONS: u32 = 1_000;

pub(super) async fn measure(options: &Options, cluster: &mut Cluster) -> Result<Vec<Figure>> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, PARTITIONS, 3, &[]).await?;
    let groups = format!("/v3/clusters/{}/consumer-groups", admin.cluster_id().await?);
    commit(cluster, &groups, 0, 1).await?;
    let with_few = failovers(options, cluster, &rest, &groups).await?;
    let count = options.loaded_groups();
    for group in 0..count {
        commit(cluster, &groups, group, PARTITIONS).await?;
    }
    let with_all = failovers(options, cluster, &rest, &groups).await?;
    let what =
        format!("a killed coordinator to the next one's answer, {count} x {PARTITIONS} offsets");
    Ok(vec![
        (what.clone(), with_all, "ms"),
        (format!("{what}: with one offset"), with_few, "ms"),
        (format!("{what}: ratio"), with_all / with_few, "x"),
    ])
}

async fn commit(cluster: &Cluster, groups: &str, group: u32, partitions: u32) -> Result<()> {
    let offset =
        |partition| json!({ "topic_name": TOPIC, "partition_id": partition, "next_offset": 0 });
    let data: Vec<Value> = (0..partitions).map(offset).collect();
    let body = json!({ "data": data });
    let broker = cluster.broker_addresses().into_iter().next();
    let broker = broker.context("no broker")?;
    let url = format!("http://{broker}{groups}/loaded-{group}/offsets");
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
async fn failovers(
    options: &Options,
    cluster: &mut Cluster,
    rest: &Rest,
    groups: &str,
) -> Result<f64> {
    let path = format!("{groups}/loaded-0");
    let mut times = Vec::new();
    for _ in 0..options.rounds() {
        let group: Value = rest.get(&path).await?.success()?;
        let link = group["coordinator"]["related"].as_str();
        let (_, id) = link
            .and_then(|link| link.rsplit_once('/'))
            .context("no coordinator")?;
        let coordinator = NodeName::Broker(id.parse()?);
        cluster.kill(coordinator)?;
        let began = Instant::now();
        until("the next coordinator", TIMEOUT, async || {
            let response: Value = rest.get(&format!("{path}/offsets")).await?.success()?;
            Ok(response["data"].get(0).map(|_| ()))
        })
        .await?;
        times.push(ms(began.elapsed()));
        cluster.restart(coordinator).await?;
    }
    Ok(median(&times))
}
