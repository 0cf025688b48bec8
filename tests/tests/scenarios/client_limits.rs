//! Clients that exhaust a broker's connections, descriptors or memory for producers harm only themselves.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use trimaran_api::paths;
use trimaran_tests::client::{Rest, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
const LEADER: NodeName = NodeName::Broker(1);
const FOLLOWER: NodeName = NodeName::Broker(2);

/// Opens connections and keeps those that are served, until the listener rejects a request for `path`.
async fn exhaust(address: &str, path: &str) -> Result<Vec<TcpStream>> {
    let mut held = Vec::new();
    loop {
        let mut connection = TcpStream::connect(address).await?;
        let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\n\r\n");
        connection.write_all(request.as_bytes()).await?;
        let mut status = [0; 12];
        if connection.read_exact(&mut status).await.is_err() || status.ends_with(b"503") {
            return Ok(held);
        }
        held.push(connection);
        ensure!(held.len() < 900, "the listener has no limit");
    }
}

/// Restarts the follower while `exhaust_leader` holds connections, and requires that it catches up.
async fn follower_catches_up_beside(
    cluster: &mut Cluster,
    exhaust_leader: impl AsyncFnOnce(&Cluster) -> Result<Vec<TcpStream>>,
) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin
        .create_topic(TOPIC, 1, 2, &[("min.insync.replicas", "1")])
        .await?;
    cluster.node_mut(FOLLOWER)?.terminate(TIMEOUT).await?;
    admin.wait_for_isr_without(TOPIC, 2, TIMEOUT).await?;
    write_one(&rest, TOPIC, 0).await?;
    let held = exhaust_leader(cluster).await?;
    ensure!(!held.is_empty(), "the leader accepted no connection");
    cluster.restart(FOLLOWER).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await
}

#[test]
fn follower_replicates_from_a_leader_whose_inter_node_listener_is_full() {
    let spec = ClusterSpec::new(1, 2).broker_setting("max.connections", 40);
    scenario(&spec, async |cluster| {
        follower_catches_up_beside(cluster, async |cluster| {
            exhaust(
                cluster.node(LEADER)?.inter_node_address(),
                paths::COORDINATOR,
            )
            .await
        })
        .await
    });
}

#[test]
fn follower_replicates_from_a_leader_whose_clients_want_all_descriptors() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        follower_catches_up_beside(cluster, async |cluster| {
            let leader = cluster.node(LEADER)?;
            let process = Pid::from_raw(leader.process_id().context("no process")?.try_into()?);
            let limit = Rlimit {
                current: Some(768),
                maximum: Some(768),
            };
            prlimit(process, Resource::Nofile, limit)?;
            let exhausting = exhaust(leader.address(), paths::HEALTHZ);
            tokio::time::timeout(TIMEOUT, exhausting)
                .await
                .context("the leader no longer accepts")?
        })
        .await
    });
}

/// Writes one record to each of `partitions` with an idempotency key, and returns whether it was a replay.
async fn produce_keyed(rest: &Rest, topic: &str, partitions: u32, key: &str) -> Result<bool> {
    let record = |partition| json!({ "partition": partition, "value": 1 });
    let body = json!({ "records": (0..partitions).map(record).collect::<Vec<Value>>() });
    let response = rest
        .http()
        .post(rest.url(rest.any_broker(), &format!("/topics/{topic}")))
        .header("content-type", "application/vnd.kafka.json.v2+json")
        .header("x-idempotency-key", key)
        .body(body.to_string())
        .send();
    let response = response.await?.error_for_status()?;
    Ok(response.headers().contains_key("idempotent-replayed"))
}

#[test]
fn keys_beyond_the_budget_evict_the_oldest_on_every_replica_and_health_reports_it() {
    const BUDGET_BYTES: u64 = 64 * 1024;
    let spec = ClusterSpec::new(1, 2).broker_setting("producer.state.max.bytes", BUDGET_BYTES);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 10, 2, &[]).await?;
        for number in 0..60 {
            produce_keyed(&rest, TOPIC, 10, &format!("key-{number}")).await?;
        }
        let parts = [
            "has forgotten a producer id or idempotency key",
            "producer.state.max.bytes",
        ];
        cluster.wait_for_health(1, "DEGRADED", &parts).await?;
        expect_short_windows(&rest, BUDGET_BYTES).await?;
        ensure!(
            produce_keyed(&rest, TOPIC, 10, "key-59").await?,
            "the newest key was evicted"
        );
        ensure!(
            !produce_keyed(&rest, TOPIC, 10, "key-0").await?,
            "the oldest key was kept"
        );
        cluster
            .node_mut(NodeName::Broker(2))?
            .terminate(TIMEOUT)
            .await?;
        cluster.restart(NodeName::Broker(2)).await?;
        expect_short_windows(&rest, BUDGET_BYTES).await
    });
}

async fn expect_short_windows(rest: &Rest, budget_bytes: u64) -> Result<()> {
    for broker in rest.brokers() {
        trimaran_tests::until("the producers to fit the budget", TIMEOUT, async || {
            let metrics = rest
                .http()
                .get(rest.url(broker, paths::METRICS))
                .send()
                .await?
                .text()
                .await?;
            let metric = |name: &str| -> Option<u64> {
                let mut lines = metrics.lines();
                lines.find_map(|line| {
                    line.strip_prefix("trimaran_broker_")?
                        .strip_prefix(name)?
                        .trim()
                        .parse()
                        .ok()
                })
            };
            let bytes = metric("producer_state_bytes").context("no size")?;
            let window = metric("deduplication_window_seconds").context("no window")?;
            Ok(((1..=budget_bytes).contains(&bytes) && window < 300).then_some(()))
        })
        .await?;
    }
    Ok(())
}
