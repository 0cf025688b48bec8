//! Reaches limits on real nodes, and checks what `trimaran health` reports.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use kafka_protocol::protocol::StrBytes;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use trimaran_api::controller::FeaturesStatus;
use trimaran_api::limits::Limit;
use trimaran_api::paths;
use trimaran_tests::client::{KafkaConnection, exchange, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::request::{JSON_V2, Request};
use super::table::TOPIC;
use crate::scenarios::support_bundle::Bundle;

const BROKER: NodeName = NodeName::Broker(1);
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

async fn send(cluster: &Cluster, request: Request) -> Result<Option<u16>> {
    let pieces: Vec<&[u8]> = request.pieces.iter().map(Vec::as_slice).collect();
    Ok(exchange(cluster.node(BROKER)?.address(), &pieces)
        .await?
        .status)
}

async fn get(cluster: &Cluster, path: &str) -> Result<String> {
    let url = cluster.url(cluster.node(BROKER)?.address(), path);
    let response = cluster.http().get(url).send().await?;
    Ok(response.error_for_status()?.text().await?)
}

fn post(path: &str, body: &Value) -> Request {
    Request::post(path, "application/json", body.to_string())
}

fn produce(records: usize) -> Request {
    let body = json!({ "records": vec![json!({ "value": 1 }); records] });
    Request::produce(JSON_V2, body.to_string())
}

/// Exceeds `limit`, and returns the node that must report it; `None` if that takes too much time or memory.
async fn exceed(cluster: &Cluster, limit: Limit) -> Result<Option<&'static str>> {
    let kafka = cluster.node(BROKER)?.kafka_address();
    let (_, admin) = cluster.clients()?;
    let topics = format!("/v3/clusters/{}/topics", admin.cluster_id().await?);
    match limit {
        Limit::AddressConnections => {
            KafkaConnection::open_from(Ipv4Addr::new(127, 0, 0, 2), kafka).await?;
        }
        Limit::RequestHead => {
            let head = format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(101));
            send(cluster, Request::raw(head)).await?;
        }
        Limit::RequestSize => TcpStream::connect(kafka).await?.write_i32(i32::MAX).await?,
        Limit::RequestItems => ensure!(send(cluster, produce(10_001)).await? == Some(422)),
        Limit::RecordSize => {
            let mut connection = KafkaConnection::open(kafka).await?;
            ensure!(connection.produce(TOPIC, &[0; 2_000]).await.is_err());
        }
        Limit::ValueSize => {
            let body = json!({ "topic": TOPIC, "lease_ms": 3_600_001 });
            send(cluster, post("/v1/queues/jobs/receive", &body)).await?;
        }
        Limit::Quota => {
            let servers = [cluster.node(BROKER)?.address().to_owned()];
            let command = ["quota", "set", "--for-user", "ANONYMOUS", "--produce", "1"];
            ensure!(cluster.run(&servers, &command).await?.status.success());
            send(cluster, produce(10)).await?;
        }
        Limit::GroupMembers => {
            let (_, mut connection) = KafkaConnection::to_coordinator(kafka, "full").await?;
            let join = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(StrBytes::from_static_str("full").into())
                .with_rebalance_timeout_ms(60_000)
                .with_subscribed_topic_names(Some(vec![StrBytes::from_static_str(TOPIC).into()]))
                .with_topic_partitions(Some(Vec::new()));
            connection.call(0, &join).await?;
        }
        Limit::SchemaSize => {
            let body =
                json!({ "schema": format!("{}\"int\"{}", "[".repeat(200), "]".repeat(200)) });
            send(cluster, post("/subjects/deep/versions", &body)).await?;
        }
        Limit::TopicSize => {
            let body = json!({ "topic_name": "wide", "partitions_count": 10_001 });
            send(cluster, post(&topics, &body)).await?;
            return Ok(Some("controller 1"));
        }
        _ => return Ok(None),
    }
    Ok(Some("broker 1"))
}

#[test]
fn limits_that_one_client_exceeds_are_notes_of_a_healthy_cluster() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("group.max.size", 1)
        .broker_setting("max.connections.per.ip.overrides", "127.0.0.2:0");
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 1, &[("max.message.bytes", "1000")])
            .await?;
        let mut notes = Vec::new();
        for limit in Limit::ALL {
            let name = format!("the limit `{}`", limit.name());
            let before = get(cluster, paths::HEALTH).await?;
            ensure!(!before.contains(&name), "{before}");
            let node = until(&name, TIMEOUT, async || {
                let node = exceed(cluster, *limit).await?;
                let is_done = node.is_none() || get(cluster, paths::HEALTH).await?.contains(&name);
                Ok(is_done.then_some(node))
            });
            if let Some(node) = node.await? {
                notes.extend([format!("note: {node}: {name}"), limit.remedy().to_owned()]);
            }
        }
        let mut parts: Vec<&str> = notes.iter().map(String::as_str).collect();
        parts.extend(["max.message.bytes is 1000", "why: 10001 partitions"]);
        cluster.wait_for_health(1, "HEALTHY", &parts).await?;
        Ok(())
    });
}

#[test]
fn full_listener_serves_health_and_degrades_it_until_connections_close() {
    let spec = ClusterSpec::new(1, 1).broker_setting("max.connections", 20);
    scenario(&spec, async |cluster| {
        let address = cluster.node(BROKER)?.address();
        let mut held = Vec::new();
        for _ in 0..20 {
            held.push(TcpStream::connect(address).await?);
        }
        // The harness may close connections that it has used, which the test then replaces.
        until("a full listener to degrade health", TIMEOUT, async || {
            if send(cluster, Request::get(paths::TOPICS)).await? != Some(503) {
                held.push(TcpStream::connect(address).await?);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let output = cluster.run(&[address.to_owned()], &["health"]).await?;
            let text = String::from_utf8(output.stdout)?;
            ensure!(text.starts_with("DEGRADED"), "{text}");
            ensure!(text.contains("max.connections, which is 20"), "{text}");
            Ok(Some(()))
        })
        .await?;
        for (command, part) in [
            (&["clients"][..], "127.0.0.1"),
            (&["broker", "can-stop", "1", "--wait"], "can stop"),
        ] {
            let output = cluster.run(&[address.to_owned()], command).await?;
            let text = String::from_utf8_lossy(&output.stdout);
            ensure!(output.status.success() && text.contains(part), "{output:?}");
        }
        let bundle = Bundle::collect(cluster, BROKER).await?;
        bundle.expect("health.txt", "`connections`")?;
        for file in ["metadata.json", "brokers.json", "broker-1/metrics.txt"] {
            bundle.expect(file, "")?;
        }
        drop(held);
        cluster
            .wait_for_health(1, "HEALTHY", &["note: broker 1: the limit `connections`"])
            .await?;
        Ok(())
    });
}

#[test]
fn groups_beyond_the_limit_on_series_keep_their_total_lag() {
    const GROUPS: usize = 8;
    const PARTITIONS: u32 = 25;
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, PARTITIONS, 1, &[]).await?;
        write_one(&rest, TOPIC, 0).await?;
        write_one(&rest, TOPIC, 1).await?;
        let groups = format!("/v3/clusters/{}/consumer-groups", admin.cluster_id().await?);
        let offset =
            |index| json!({ "topic_name": TOPIC, "partition_id": index, "next_offset": 0 });
        let body = json!({ "data": Vec::from_iter((0..PARTITIONS).map(offset)) });
        for number in 0..GROUPS {
            // With such a name, a partition counts 63 times, so six groups fit.
            let path = format!("{groups}/{number:x<16000}/offsets");
            let request = rest.http().put(rest.url(rest.any_broker(), &path));
            request.json(&body).send().await?.error_for_status()?;
        }
        until("the lag of every group", TIMEOUT, async || {
            let page = get(cluster, paths::METRICS).await?;
            let values = |name: &str| -> Vec<f64> {
                let prefix = format!("kafka_consumergroup_{name}{{");
                let series = page.lines().filter(|line| line.starts_with(&prefix));
                series
                    .filter_map(|line| line.rsplit(' ').next()?.parse().ok())
                    .collect()
            };
            ensure!(values("lag").len() == 6 * PARTITIONS as usize);
            ensure!(values("lag_sum") == [2.0; GROUPS]);
            let ages = values("max_lag_seconds");
            ensure!(ages.iter().filter(|age| **age > 0.0).count() == GROUPS);
            Ok(Some(()))
        })
        .await?;
        cluster
            .wait_for_health(1, "HEALTHY", &["`metric-series`", "2 of 8 groups"])
            .await?;
        Ok(())
    });
}

#[test]
fn nodes_in_containers_compare_their_clocks_and_suggest_commands_for_containers() {
    let spec = ClusterSpec::new(3, 1)
        .environment("TRIMARAN_CONTAINER", "true")
        .environment("KUBERNETES_SERVICE_HOST", "unused");
    scenario(&spec, async |cluster| {
        until("the clocks of all nodes", TIMEOUT, async || {
            let status: FeaturesStatus =
                serde_json::from_str(&get(cluster, paths::FEATURES).await?)?;
            for node in &status.nodes {
                let offset = node.clock_offset.context("no clock")?;
                ensure!((offset.min_ms..=offset.max_ms).contains(&0), "{node:?}");
            }
            Ok((status.nodes.len() == 4).then_some(()))
        })
        .await?;
        cluster.node_mut(NodeName::Controller(3))?.kill()?;
        cluster
            .wait_for_health(1, "DEGRADED", &["try: kubectl describe pod"])
            .await?;
        Ok(())
    });
}
