//! Checks that a group reads every acknowledged record when its coordinator is killed and when a
//! member expires.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "shared";
const PARTITIONS: u32 = 6;

#[test]
fn a_group_survives_the_death_of_its_coordinator_and_of_a_member() {
    scenario(&ClusterSpec::three_and_three(), run);
}

/// A client of one consumer instance, which sends requests to any broker.
struct Consumer<'a> {
    rest: &'a Rest,
    path: String,
    read: &'a RefCell<BTreeSet<u64>>,
    /// Number of successful reads.
    reads: Cell<u64>,
}

impl<'a> Consumer<'a> {
    async fn join(rest: &'a Rest, name: &str, read: &'a RefCell<BTreeSet<u64>>) -> Result<Self> {
        let body = json!({
            "name": name, "format": "json", "auto.offset.reset": "earliest",
            "consumer.instance.timeout.ms": 3_000,
        });
        rest.post("/consumers/readers", &body)
            .await?
            .success::<Value>()?;
        let path = format!("/consumers/readers/instances/{name}");
        let topics = json!({ "topics": [TOPIC] });
        let joined = rest.post(&format!("{path}/subscription"), &topics).await?;
        ensure!(joined.status == 204, "{joined}");
        Ok(Self {
            rest,
            path,
            read,
            reads: Cell::new(0),
        })
    }

    /// Reads until `enough` returns true, retrying failed requests.
    async fn read_until(&self, enough: impl Fn(&BTreeSet<u64>) -> bool) -> Result<()> {
        until("the group's records", TIMEOUT, async || {
            if enough(&self.read.borrow()) {
                return Ok(Some(()));
            }
            let (path, number) = (&self.path, self.reads.get() + 1);
            let path = format!("{path}/records?timeout=200&read={number}");
            let records: Vec<Value> = self.rest.get(&path).await?.success()?;
            self.reads.set(number);
            let values = records.iter().filter_map(|record| record["value"].as_u64());
            self.read.borrow_mut().extend(values);
            Ok(None)
        })
        .await
    }
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, PARTITIONS, 3, &[]).await?;
    let read = RefCell::default();
    let (a, b) = (
        Consumer::join(&rest, "a", &read).await?,
        Consumer::join(&rest, "b", &read).await?,
    );
    let all = |end| move |read: &BTreeSet<u64>| (0..end).all(|value| read.contains(&value));
    // Consumers expire unless they are polled, so they read while the records are produced.
    tokio::try_join!(
        produce(&rest, 0..100),
        a.read_until(all(100)),
        b.read_until(all(100))
    )?;

    let coordinator = coordinator(&admin, &rest).await?;
    cluster.kill(coordinator)?;
    tokio::try_join!(
        produce(&rest, 100..200),
        a.read_until(all(200)),
        b.read_until(all(200))
    )?;
    let is_back = Cell::new(false);
    let restarting = async {
        cluster.restart(coordinator).await?;
        is_back.set(true);
        Ok::<_, anyhow::Error>(())
    };
    tokio::try_join!(restarting, a.read_until(|_| is_back.get()))?;

    // Stop polling `b`, so that it expires and its partitions move to `a`.
    tokio::try_join!(produce(&rest, 200..300), a.read_until(all(300)))?;
    let partitions: Value = rest
        .get(&format!("{}/assignments", a.path))
        .await?
        .success()?;
    let count = partitions["partitions"].as_array().map(Vec::len);
    ensure!(count == Some(PARTITIONS as usize), "{partitions}");
    Ok(())
}

/// The broker that coordinates the group.
async fn coordinator(admin: &Admin, rest: &Rest) -> Result<NodeName> {
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/consumer-groups/readers");
    let group: Value = rest.get(&path).await?.success()?;
    let link = group["coordinator"]["related"]
        .as_str()
        .context("no coordinator")?;
    let (_, broker) = link.rsplit_once('/').context("no broker")?;
    Ok(NodeName::Broker(broker.parse()?))
}

/// Produces the values round-robin across the partitions, retrying until each is acknowledged.
async fn produce(rest: &Rest, values: std::ops::Range<u64>) -> Result<()> {
    for value in values {
        let path = format!(
            "/topics/{TOPIC}/partitions/{}",
            value % u64::from(PARTITIONS)
        );
        let body = json!({ "records": [{ "value": value }] });
        until("an acknowledgement", TIMEOUT, async || {
            let request = rest
                .http()
                .post(format!("http://{}{path}", rest.any_broker()))
                .header("content-type", "application/vnd.kafka.json.v2+json")
                .body(body.to_string());
            let response: Value = request.send().await?.error_for_status()?.json().await?;
            Ok(response["offsets"][0]["offset"].as_i64().map(drop))
        })
        .await?;
    }
    Ok(())
}
