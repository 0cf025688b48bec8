//! A cursor continues at any broker, and reports every gap that is not due to compaction or an
//! aborted transaction.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::TIMEOUT;
use super::client::{
    Api, EVENTS, NDJSON, create_topic, expect, leader, open_stream, values, wait_for_status,
};
use crate::scenarios::mirrors::run;
use crate::scenarios::transactions::{TOPIC, TransactionalProducer};

#[test]
fn cursor_returns_each_committed_record_once_at_any_broker() {
    let spec = ClusterSpec::new(1, 2)
        .broker_setting("log.cleaner.backoff.ms", 100)
        .broker_setting("transaction.state.log.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let apis = [Api::new(cluster, 1)?, Api::new(cluster, 2)?];
        create_topic(cluster, "t", 3, &[]).await?;
        let end = read_at_alternating_brokers(&apis).await?;
        check_added_partition(cluster, &apis[0], &end).await?;
        check_compaction(cluster, &apis[0]).await?;
        check_transactions(cluster).await?;
        expect(apis[0].resume(TOPIC, &end), 400).await?;
        check_damaged_cursors(&apis[1], &end).await
    });
}

async fn read_at_alternating_brokers(apis: &[Api; 2]) -> Result<Value> {
    let numbers: Vec<u32> = (0..15).collect();
    for (partition, batch) in numbers.chunks(5).enumerate() {
        apis[0]
            .write(&format!("t?partition={partition}"), json!(batch))
            .await?;
    }
    let mut page = json!({ "cursor": "" });
    let mut records = Vec::new();
    for api in apis.iter().cycle().take(numbers.len()) {
        page = expect(api.resume("t?max_records=2", &page), 200).await?;
        let received = page["records"].as_array().context("no records")?;
        ensure!(received.len() <= 2);
        records.extend_from_slice(received);
    }
    ensure!(values(&json!({ "records": records })) == json!(numbers));
    Ok(page)
}

async fn check_added_partition(cluster: &Cluster, api: &Api, end: &Value) -> Result<()> {
    let stream = open_stream(api.get("t?from=latest&max_records=1"), NDJSON).await?;
    run(cluster, "topic alter t -p 4").await?;
    api.read("t?partition=3").await?;
    api.write("t?partition=3", json!(["added"])).await?;
    ensure!(values(&api.read_after("t?from=latest", end).await?) == json!(["added"]));
    let lines = stream.text().await?;
    ensure!(lines.contains("\"added\""), "{lines}");
    Ok(())
}

async fn check_damaged_cursors(api: &Api, page: &Value) -> Result<()> {
    let cursor = page["cursor"].as_str().context("no cursor")?;
    for index in 1..cursor.len() {
        let (head, tail) = cursor.split_at(index);
        let other = if tail.starts_with('A') { 'w' } else { 'A' };
        expect(api.get(&format!("t?cursor={head}")), 400).await?;
        expect(
            api.get(&format!("t?cursor={head}{other}{}", &tail[1..])),
            400,
        )
        .await?;
    }
    Ok(())
}

async fn check_compaction(cluster: &Cluster, api: &Api) -> Result<()> {
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "4096"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    create_topic(cluster, "latest", 1, &settings).await?;
    api.write("latest?key=a", json!([0, 1, 2])).await?;
    let first = expect(api.get("latest?key=a&max_records=1"), 200).await?;
    api.write("latest?key=a", json!([3])).await?;
    for _ in 0..4 {
        api.write("latest?key=filler", json!(["x".repeat(3000)]))
            .await?;
    }
    api.wait_for_values("latest?key=a", json!([3])).await?;
    ensure!(values(&api.read_after("latest?key=a", &first).await?) == json!([3]));
    Ok(())
}

/// Aborts one transaction and commits another, each read at another broker.
async fn check_transactions(cluster: &Cluster) -> Result<()> {
    // The producer's records have old timestamps.
    create_topic(cluster, TOPIC, 1, &[("retention.ms", "-1")]).await?;
    for (broker, name, expected) in [
        (1, "aborted", json!(["plain"])),
        (2, "committed", json!(["committed 1", "plain"])),
    ] {
        let api = Api::new(cluster, broker)?;
        let before = api.read(TOPIC).await?;
        let mut producer = TransactionalProducer::new(cluster, name, true);
        let identity = until("a producer id", TIMEOUT, async || {
            producer.init_producer_id().await.map(Some)
        })
        .await?;
        producer.write(identity, 0, vec![1]).await?;
        api.write(TOPIC, json!(["plain"])).await?;
        let blocked = api.read_after(TOPIC, &before).await?;
        ensure!(values(&blocked) == json!([]));
        let latest = api.read(&format!("{TOPIC}?from=latest")).await?;
        producer.end(identity, name == "committed").await?;
        for previous in [blocked, latest] {
            let page = expect(
                api.resume(&format!("{TOPIC}?wait_ms=30000"), &previous),
                200,
            )
            .await?;
            ensure!(values(&page) == expected);
        }
    }
    Ok(())
}

#[test]
fn cursor_reports_deleted_and_truncated_records_and_a_recreated_topic() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let api = Api::new(cluster, 1)?;
        create_topic(cluster, "t", 2, &[]).await?;
        let start = api.read("t").await?;
        api.write("t?partition=0", json!([0, 1, 2])).await?;
        api.write("t?partition=1", json!([3])).await?;
        run(cluster, "topic delete-records t -p 0 --before 2").await?;
        let gap = expect_gap(&api, &start, "deleted").await?;
        let deleted = json!({ "partition": 0, "cause": "deleted", "offset": 0, "next_offset": 2 });
        ensure!(gap["partitions"] == json!([deleted]));
        let end = api.read_after("t", &gap).await?;
        ensure!(values(&end) == json!([2, 3]));

        let stream = open_stream(api.resume("t", &end), NDJSON).await?;
        let (_, admin) = cluster.clients()?;
        admin
            .try_delete(&admin.cluster_id().await?, "t")
            .await?
            .success::<Value>()?;
        let lines = stream.text().await?;
        ensure!(lines.contains(r#"{"error":"#), "{lines}");
        let settings = [
            ("min.insync.replicas", "1"),
            ("unclean.leader.election.enable", "true"),
        ];
        create_topic(cluster, "t", 1, &settings).await?;
        api.write("t", json!([4, 5, 6, 7])).await?;
        let gap = expect_gap(&api, &end, "recreated").await?;
        let end = api.read_after("t", &gap).await?;
        ensure!(values(&end) == json!([4, 5, 6, 7]));
        check_unclean_election(cluster, &end).await
    });
}

/// Checks that the cursor of `page` is rejected, and returns the error's details.
async fn expect_gap(api: &Api, page: &Value, cause: &str) -> Result<Value> {
    let details = expect(api.resume("t", page), 410).await?["details"].take();
    ensure!(details["cause"] == cause, "{details}");
    let events = open_stream(api.resume("t", page), EVENTS)
        .await?
        .text()
        .await?;
    ensure!(
        events.contains("event: error") && events.contains(cause),
        "{events}"
    );
    Ok(details)
}

/// Loses the records after offset 4, at which the cursor of `replicated` stands.
async fn check_unclean_election(cluster: &mut Cluster, replicated: &Value) -> Result<()> {
    let old_leader = leader(cluster, "t").await?;
    let new_leader = 3 - old_leader;
    cluster.kill(NodeName::Broker(new_leader))?;
    let api = Api::new(cluster, old_leader)?;
    api.write("t", json!(["lost", "lost"])).await?;
    let diverged = api.read_after("t", replicated).await?;
    ensure!(values(&diverged) == json!(["lost", "lost"]));
    cluster.kill(NodeName::Broker(old_leader))?;
    cluster.restart(NodeName::Broker(new_leader)).await?;

    let api = Api::new(cluster, new_leader)?;
    wait_for_status(api.resume("t", &diverged), 410).await?;
    // The log grows past the cursor, so that only the leader epoch shows the loss.
    api.write("t", json!([8, 9, 10])).await?;
    let gap = expect_gap(&api, &diverged, "truncated").await?;
    let truncated = json!({ "partition": 0, "cause": "truncated", "offset": 6, "next_offset": 4 });
    ensure!(gap["partitions"] == json!([truncated]));
    for previous in [&gap, replicated] {
        ensure!(values(&api.read_after("t", previous).await?) == json!([8, 9, 10]));
    }
    Ok(())
}
