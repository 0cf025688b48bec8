//! A minority of wrong clocks expires no record early, and `health` names their nodes.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, WrongClocks, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const LEADER: NodeName = NodeName::Broker(1);
/// A topic with the default retention of seven days.
const KEPT: &str = "kept";
/// A topic whose records expire at once, which shows that retention runs.
const EXPIRING: &str = "expiring";

/// Runs `body` on a controller and `brokers` brokers, of which the first has both topics.
fn run(brokers: u32, body: impl AsyncFnOnce(&mut Cluster, &WrongClocks, &Rest) -> Result<()>) {
    let Some(clocks) = WrongClocks::build().expect("the clock library must build") else {
        return;
    };
    let spec = ClusterSpec::new(1, brokers)
        .broker_setting("log.initial.task.delay.ms", 0)
        .broker_setting("log.retention.check.interval.ms", 50);
    scenario(&clocks.apply_to(spec), async |cluster: &mut Cluster| {
        let (rest, admin) = cluster.clients()?;
        for (topic, configs) in [(KEPT, &[][..]), (EXPIRING, &[("retention.ms", "1")])] {
            admin.create_topic(topic, 1, 1, configs).await?;
            admin.reassign(topic, 0, &[1]).await?;
            admin.wait_for_replicas(topic, 0, &[1], TIMEOUT).await?;
        }
        body(cluster, &clocks, &rest).await
    });
}

/// Writes a record to which the leader gives its timestamp.
async fn produce(cluster: &Cluster, topic: &str) -> Result<()> {
    let url = format!("http://{}/topics/{topic}", cluster.node(LEADER)?.address());
    until("a record to be written", TIMEOUT, async || {
        let request = cluster.http().post(&url);
        let request = request.json(&json!({ "records": [{ "value": "AAAA" }] }));
        request.send().await?.error_for_status()?;
        Ok(Some(()))
    })
    .await
}

async fn bounds(rest: &Rest, topic: &str) -> Result<(i64, i64)> {
    let response = rest
        .get(&format!("/topics/{topic}/partitions/0/offsets"))
        .await?;
    let number = |name: &str| response.body[name].as_i64();
    let bounds = number("beginning_offset").zip(number("end_offset"));
    bounds.with_context(|| response.to_string())
}

/// Waits for two rounds of retention, and checks that they have left the topic [`KEPT`] whole.
async fn assert_retention_keeps_records(cluster: &Cluster, rest: &Rest) -> Result<()> {
    for _ in 0..2 {
        produce(cluster, EXPIRING).await?;
        until("the record to expire", TIMEOUT, async || {
            let (start, end) = bounds(rest, EXPIRING).await?;
            Ok((start == end).then_some(()))
        })
        .await?;
    }
    let (start, end) = bounds(rest, KEPT).await?;
    ensure!(start == 0 && end > 0, "the offsets {start} to {end} remain");
    Ok(())
}

#[test]
fn leader_whose_clock_is_ahead_deletes_nothing_early() {
    run(2, async |cluster, clocks, rest| {
        produce(cluster, KEPT).await?;
        clocks.set(cluster.node(LEADER)?, 8)?;
        let named = ["broker 1", "ahead of"];
        let health = cluster.wait_for_health(2, "DEGRADED", &named).await?;
        ensure!(health.matches("its clock").count() == 1, "{health}");
        assert_retention_keeps_records(cluster, rest).await?;

        let node = cluster.node_mut(LEADER)?;
        node.terminate(TIMEOUT).await?;
        node.start()?;
        clocks.set(node, 400)?;
        cluster.wait_until_node_ready(LEADER, TIMEOUT).await?;
        assert_retention_keeps_records(cluster, rest).await
    });
}

#[test]
fn records_that_a_slow_clock_has_dated_survive_its_correction() {
    run(2, async |cluster, clocks, rest| {
        clocks.set(cluster.node(LEADER)?, -30)?;
        produce(cluster, KEPT).await?;
        clocks.set(cluster.node(LEADER)?, 0)?;
        assert_retention_keeps_records(cluster, rest).await
    });
}

#[test]
fn either_of_two_clocks_may_jump() {
    run(1, async |cluster, clocks, rest| {
        for (name, days) in [(NodeName::Controller(1), -30), (LEADER, 8)] {
            clocks.set(cluster.node(name)?, days)?;
            cluster.wait_for_health(1, "DEGRADED", &["clock"]).await?;
            produce(cluster, KEPT).await?;
            assert_retention_keeps_records(cluster, rest).await?;
            clocks.set(cluster.node(name)?, 0)?;
        }
        Ok(())
    });
}

#[test]
fn records_expire_once_most_clocks_have_advanced() {
    run(2, async |cluster, clocks, rest| {
        produce(cluster, KEPT).await?;
        for broker in [LEADER, NodeName::Broker(2)] {
            clocks.set(cluster.node(broker)?, 8)?;
        }
        until("the record to expire", TIMEOUT, async || {
            Ok((bounds(rest, KEPT).await?.0 > 0).then_some(()))
        })
        .await
    });
}
