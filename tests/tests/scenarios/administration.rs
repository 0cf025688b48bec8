//! Adds partitions and changes cluster-wide settings on a running cluster.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

const TOPIC: &str = "growing";

/// Maximum time for a change to reach the other brokers.
const TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn added_partitions_accept_records() {
    scenario(&ClusterSpec::new(1, 2), grow);
}

async fn grow(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 2, &[]).await?;
    let path = format!("/v3/clusters/{}/topics/{TOPIC}", admin.cluster_id().await?);
    let checked = json!({ "partitions_count": 4, "validate_only": true });
    let checked = rest.patch(&path, &checked).await?;
    ensure!(
        checked.status == 200 && checked.body["partitions_count"] == 4,
        "{checked}"
    );
    ensure!(admin.topic(TOPIC).await?.partitions.len() == 1, "dry run");

    let grown = rest.patch(&path, &json!({ "partitions_count": 4 })).await?;
    ensure!(
        grown.status == 200 && grown.body["partitions_count"] == 4,
        "{grown}"
    );
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    for partition in 0..4 {
        let path = format!("/topics/{TOPIC}/partitions/{partition}");
        let record = json!({ "records": [{ "value": "AAAA" }] });
        let what = format!("partition {partition} to accept a record");
        let produced = trimaran_tests::until(&what, TIMEOUT, async || {
            let response = rest.post(&path, &record).await?;
            Ok((response.status == 200).then_some(response))
        })
        .await?;
        ensure!(produced.body["offsets"][0]["offset"] == 0, "{produced}");
    }
    for fewer in [4, 3, 0] {
        let rejected = rest
            .patch(&path, &json!({ "partitions_count": fewer }))
            .await?;
        ensure!(rejected.error_code() == Some(40002), "{fewer}: {rejected}");
    }
    Ok(())
}

#[test]
fn cluster_settings_apply_to_every_broker() {
    scenario(&ClusterSpec::new(1, 2), configure);
}

async fn configure(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 2, &[]).await?;
    let base = format!("/v3/clusters/{}", admin.cluster_id().await?);
    let old = json!({ "records": [{ "value": "AAAA", "timestamp": 1 }] });
    let produce = format!("/topics/{TOPIC}");
    let accepted = rest.post(&produce, &old).await?;
    ensure!(accepted.status == 200, "{accepted}");

    let alter = format!("{base}/broker-configs:alter");
    let set = |name: &str, value: Value| json!({ "data": [{ "name": name, "value": value }] });
    let bound = "log.message.timestamp.before.max.ms";
    for (name, value, code) in [
        (bound, json!("soon"), 40002),
        ("log.dirs", json!("/d"), 40002),
        ("retention.ms", json!(5), 404),
    ] {
        let rejected = rest.post(&alter, &set(name, value)).await?;
        ensure!(rejected.error_code() == Some(code), "{name}: {rejected}");
    }
    let altered = rest.post(&alter, &set(bound, json!(60_000))).await?;
    ensure!(altered.status == 204, "{altered}");
    for broker in rest.brokers() {
        wait_for_setting(&rest, broker, &base).await?;
        assert_rejects_old_records(&rest, broker, &produce, &old).await?;
    }

    let of_one = format!("{base}/brokers/2/configs:alter");
    let altered = rest
        .post(&of_one, &set("log.retention.bytes", json!(7)))
        .await?;
    ensure!(altered.status == 204, "{altered}");
    let shared = rest
        .post(&of_one, &set("min.insync.replicas", json!(1)))
        .await?;
    ensure!(shared.error_code() == Some(40002), "{shared}");

    let reset = rest
        .delete(&format!("{base}/broker-configs/{bound}"))
        .await?;
    ensure!(reset.status == 204, "{reset}");
    trimaran_tests::until("old records to be accepted", TIMEOUT, async || {
        Ok((rest.post(&produce, &old).await?.status == 200).then_some(()))
    })
    .await
}

/// Waits until `broker` reports the new setting, since changes propagate asynchronously.
async fn wait_for_setting(rest: &Rest, broker: &str, base: &str) -> Result<()> {
    let path = format!("{base}/topics/{TOPIC}/configs/message.timestamp.before.max.ms");
    trimaran_tests::until("the cluster default to apply", TIMEOUT, async || {
        let response = rest.get_at(broker, &path).await?;
        let holds = response.body["value"] == "60000"
            && response.body["source"] == "DYNAMIC_DEFAULT_BROKER_CONFIG"
            && response.body["synonyms"][1]["source"] == "DEFAULT_CONFIG";
        Ok(holds.then_some(()))
    })
    .await
}

async fn assert_rejects_old_records(
    rest: &Rest,
    broker: &str,
    path: &str,
    old: &Value,
) -> Result<()> {
    let url = format!("http://{broker}{path}");
    let response = rest.http().post(url).json(old).send().await?;
    let body: Value = response.json().await?;
    ensure!(body["error_code"] == 40002, "{body}");
    Ok(())
}
