//! A retry gets the first response, even if the topic has changed since.

use anyhow::{Result, ensure};
use reqwest::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

use super::TIMEOUT;
use super::client::{
    Api, NDJSON, check_status, create_topic, expect, expect_replay, send_with_retries, values,
    wait_for_status,
};
use crate::scenarios::mirrors::run;

#[test]
fn retries_are_recognised_after_changes_of_the_topic() {
    let spec = ClusterSpec::new(1, 1).broker_setting("transaction.state.log.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let api = Api::new(cluster, 1)?;
        check_added_partitions(cluster, &api).await?;
        check_changed_size_limit(cluster, &api).await?;
        check_deleted_topic(cluster, &api).await?;
        check_identities(cluster, &api).await
    });
}

async fn check_added_partitions(cluster: &mut Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "hooks", 1, &[]).await?;
    let delivery = |number: usize| {
        let request = match number % 3 {
            0 => api.post("hooks").json(&number),
            1 => api.post(&format!("hooks?key={number}")).json(&number),
            _ => api
                .post("hooks?batch=records")
                .json(&[number, number + 1].map(|key| json!({ "key": key, "value": 1 }))),
        };
        request.header("idempotency-key", number)
    };
    let mut responses = Vec::new();
    for count in [2, 3, 5] {
        for _ in 0..12 {
            let response = send_with_retries(delivery(responses.len())).await?;
            responses.push(check_status(response, 200).await?);
        }
        cluster
            .trimaran(&[
                "topic",
                "alter",
                "hooks",
                "--partitions",
                &count.to_string(),
            ])
            .await?;
        wait_for_status(api.get(&format!("hooks?partition={}", count - 1)), 200).await?;
    }
    cluster.kill(NodeName::Broker(1))?;
    cluster.restart(NodeName::Broker(1)).await?;
    for (number, first) in responses.iter().enumerate() {
        expect_replay(delivery(number), first).await?;
    }
    ensure!(api.read("hooks").await?["records"].as_array().map(Vec::len) == Some(48));
    Ok(())
}

/// The limit decides how a request is divided into batches.
async fn check_changed_size_limit(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "sized", 1, &[("max.message.bytes", "1000")]).await?;
    let post = |key: &str, first: usize| {
        let record = |number: usize| json!({ "key": number, "value": format!("{number:0200}") });
        let records: Vec<_> = (first..first + 30).map(record).collect();
        api.post("sized?batch=records")
            .header("idempotency-key", key)
            .json(&records)
    };
    let first = wait_for_status(post("load", 0), 200).await?;
    expect(post("load", 1), 422).await?;
    for (limit, partitions) in [
        (100_000, 1),
        (500, 1),
        (1_500, 1),
        (200, 1),
        (700, 2),
        (200, 2),
    ] {
        let settings =
            json!({ "partitions": partitions, "settings": { "max.message.bytes": limit } });
        expect(
            api.request(Method::PATCH, "/v1/topics/sized")
                .json(&settings),
            200,
        )
        .await?;
        expect_replay(post("load", 0), &first).await?;
    }
    let stored = api.read("sized?partition=0").await?;
    ensure!(
        stored["records"].as_array().map(Vec::len) == Some(30),
        "{stored}"
    );
    Ok(())
}

async fn check_deleted_topic(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "gone", 2, &[]).await?;
    let in_second_partition = || {
        api.post_json(
            paths::TRANSACTIONS,
            &json!({ "records": [{ "topic": "gone", "partition": 1, "value": 1 }] }),
        )
        .header("idempotency-key", "wide")
    };
    wait_for_status(in_second_partition(), 200).await?;
    let body = json!({ "records": [{ "topic": "hooks", "value": 1 }, { "topic": "gone", "partition": 0, "value": 2 }] });
    let transaction = |key: &str| {
        api.post_json(paths::TRANSACTIONS, &body)
            .header("idempotency-key", key)
    };
    let first = wait_for_status(transaction("first"), 200).await?;
    cluster
        .trimaran(&["topic", "delete", "gone", "--yes"])
        .await?;
    wait_for_status(api.get("gone"), 404).await?;
    expect_replay(transaction("first"), &first).await?;
    ensure!(expect(transaction("second"), 404).await?["details"]["outcome"] == "nothing-written");
    // The offset is first beyond the log's end, and then holds another record.
    create_topic(cluster, "gone", 1, &[]).await?;
    expect(transaction("first"), 410).await?;
    expect(in_second_partition(), 410).await?;
    wait_for_status(transaction("second"), 200).await?;
    expect(transaction("first"), 410).await?;
    Ok(())
}

async fn check_identities(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "t", 1, &[]).await?;
    for (offset, status) in [(0, 200), (1, 422)] {
        let request = api
            .post(&format!("t?expected_offset={offset}"))
            .header("idempotency-key", "k");
        expect(request.body("0"), status).await?;
    }
    for _ in 0..2 {
        let event = api
            .post("t")
            .header("ce-specversion", "1.0")
            .header("ce-source", "s")
            .header("ce-id", "1");
        expect(event.header("content-type", NDJSON).body("1\n2"), 200).await?;
    }
    let with_header = |value| json!([{ "value": 4, "headers": [{ "name": "h", "value": value }] }]);
    for (query, value, status) in [("", "1", 200), ("", "2", 422), ("&key=other", "1", 422)] {
        let request = api
            .post(&format!("t?batch=records{query}"))
            .header("idempotency-key", "headers");
        expect(request.json(&with_header(value)), status).await?;
    }
    expect(api.post("t").header("expected-offset", 0).body("3"), 400).await?;
    expect(api.post("t?batch=lines").body("a\0b\0\nc"), 400).await?;
    ensure!(values(&api.read("t").await?) == json!([0, "1\n2", 4]));
    Ok(())
}

#[test]
fn retries_are_recognised_after_the_upgrade_and_on_a_replica_that_never_had_the_records() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        let api = Api::new(cluster, 1)?;
        run(cluster, "features downgrade --metadata-version 11").await?;
        admin.create_topic("t", 1, 1, &[]).await?;
        let keyed = |key: usize| {
            api.post("t?keep_headers=x-a")
                .header("idempotency-key", key)
                .header("x-a", "1")
                .json(&key)
        };
        let event = || {
            api.post("t")
                .header("ce-specversion", "1.0")
                .header("ce-source", "s")
                .header("ce-id", "1")
                .json(&"event")
        };
        let mut stored = Vec::new();
        for request in [keyed(0), event()] {
            stored.push(wait_for_status(request, 200).await?);
        }
        run(cluster, "features upgrade").await?;
        stored.push(wait_for_status(keyed(2), 200).await?);
        let expect_replays = async || {
            for (request, first) in [keyed(0), event(), keyed(2)].into_iter().zip(&stored) {
                expect_replay(request, first).await?;
            }
            anyhow::Ok(())
        };
        expect_replays().await?;

        run(cluster, "topic delete-records t -p 0 --before 3").await?;
        let other = 3 - admin.partition("t", 0).await?.replicas[0].0;
        admin.reassign("t", 0, &[other]).await?;
        admin.wait_for_replicas("t", 0, &[other], TIMEOUT).await?;
        expect_replays().await?;
        ensure!(api.read("t").await?["next_offset"] == 3);
        Ok(())
    });
}
