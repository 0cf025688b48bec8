//! Measures offset commits per second. Each commit is flushed on all in-sync replicas before it is
//! acknowledged.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::task::JoinSet;
use tokio::time::Instant;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::Cluster;

use super::Figure;
use crate::baseline::Baseline;
use crate::connection::Connection;
use crate::options::Options;
use crate::statistics::median;

const TOPIC: &str = "few";

pub(super) async fn measure(options: &Options, cluster: &Cluster) -> Result<Vec<Figure>> {
    let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), 1)?;
    let cluster_id = Admin::new(rest).cluster_id().await?;
    let baseline = Baseline::start().await?;
    let mut figures = Vec::new();
    for groups in [1, 100] {
        let (mut rates, mut ratios) = (Vec::new(), Vec::new());
        for _ in 0..options.rounds() {
            let baseline_clients: Vec<Client> =
                (0..groups).map(|_| baseline_client(&baseline)).collect();
            let brokers = cluster.broker_addresses();
            let commits = brokers.iter().cycle().zip(0..groups);
            let commits = commits.map(|(broker, group)| commit_client(broker, &cluster_id, group));
            let rate = measure_rate(options.row_duration(), commits.collect()).await?;
            rates.push(rate);
            ratios.push(
                rate / self::measure_rate(options.row_duration(), baseline_clients).await? * 100.0,
            );
        }
        let label = format!("sequential commits in {groups} group(s)");
        figures.push((label.clone(), median(&rates), "/s"));
        figures.push((
            format!("{label}: relative to baseline requests"),
            median(&ratios),
            "%",
        ));
    }
    Ok(figures)
}

/// A client that repeats one request.
struct Client {
    address: String,
    request: Vec<u8>,
}

fn request(method: &str, path: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\n");
    format!("{head}content-length: {length}\r\n\r\n{body}").into_bytes()
}

fn commit_client(broker: &str, cluster_id: &str, group: usize) -> Client {
    let path = format!("/v3/clusters/{cluster_id}/consumer-groups/commits-{group}/offsets");
    let body =
        format!(r#"{{"data":[{{"topic_name":"{TOPIC}","partition_id":0,"next_offset":1}}]}}"#);
    Client {
        address: broker.to_owned(),
        request: request("PUT", &path, &body),
    }
}

fn baseline_client(baseline: &Baseline) -> Client {
    Client {
        address: baseline.address.clone(),
        request: request("POST", "/topics/x", r#"{"records":[{"value":1}]}"#),
    }
}

/// Returns the total responses per second across all clients.
async fn measure_rate(duration: Duration, clients: Vec<Client>) -> Result<f64> {
    let mut tasks = JoinSet::new();
    for client in clients {
        tasks.spawn(async move {
            let mut connection = Connection::open(&client.address).await?;
            // The first request is not measured, because it may have to create the offsets topic.
            connection.exchange(&client.request).await?;
            let (start, mut count) = (Instant::now(), 0_u32);
            while start.elapsed() < duration {
                connection.exchange(&client.request).await?;
                count += 1;
            }
            Ok::<_, anyhow::Error>(f64::from(count) / start.elapsed().as_secs_f64())
        });
    }
    let mut total_rate = 0.0;
    while let Some(result) = tasks.join_next().await {
        total_rate += result.context("a client panicked")??;
    }
    Ok(total_rate)
}
