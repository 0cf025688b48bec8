//! `POST /v1/transactions` writes records and commits a poll atomically, and at most once.

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::TIMEOUT;
use super::client::{
    Api, check_status, column, create_topic, expect, expect_replay, header, leader,
    send_with_retries, wait_for_status, with_gzip,
};

fn spec(brokers: u32) -> ClusterSpec {
    ClusterSpec::new(1, brokers)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("group.initial.rebalance.delay.ms", 0)
}

async fn commit(request: RequestBuilder) -> Result<Value> {
    check_status(send_with_retries(request).await?, 200).await
}

/// Returns a transaction that commits `poll` and writes `value` to the topic `out`.
fn process(api: &Api, poll: &Value, value: &str) -> RequestBuilder {
    let body = json!({ "records": [{ "topic": "out", "value": value }], "consumer": poll });
    api.post_json(paths::TRANSACTIONS, &body)
}

/// Creates a consumer of the topic `in` in the group `g`.
async fn join(api: &Api, instance: &str) -> Result<()> {
    let settings = json!({
        "name": instance, "format": "json", "auto.offset.reset": "earliest",
        "auto.commit.enable": false, "isolation.level": "read_committed",
    });
    wait_for_status(api.post_json("/consumers/g", &settings), 200).await?;
    let path = format!("/consumers/g/instances/{instance}/subscription");
    expect(api.post_json(&path, &json!({ "topics": ["in"] })), 204)
        .await
        .map(drop)
}

/// Polls until the `expected` values arrive, and returns the `consumer` member of a transaction.
async fn poll(
    api: &Api,
    instance: &str,
    previous: Option<&Value>,
    expected: Value,
) -> Result<Value> {
    let mut token = previous
        .and_then(|poll| poll["token"].as_str())
        .unwrap_or("start")
        .to_owned();
    let records = until("a poll with records", TIMEOUT, async || {
        let path = format!("/consumers/g/instances/{instance}/records?timeout=500&token={token}");
        let response = api.request(Method::GET, &path).send().await?;
        let next_token = header(&response, "consumer-token").to_owned();
        let records = check_status(response, 200).await?;
        token = next_token;
        Ok((records != json!([])).then_some(records))
    })
    .await?;
    ensure!(column(&records, "value") == expected);
    Ok(json!({ "group": "g", "instance": instance, "token": token }))
}

async fn wait_for_committed_offset(api: &Api, instance: &str, offset: i64) -> Result<()> {
    let path = format!("/consumers/g/instances/{instance}/offsets");
    until("the committed offset", TIMEOUT, async || {
        let committed = expect(api.request(Method::GET, &path), 200).await?;
        ensure!(committed["offsets"][0]["offset"] == offset);
        Ok(Some(()))
    })
    .await
}

#[test]
fn transaction_is_replayed_at_another_broker_after_its_coordinators_were_killed() {
    scenario(&spec(3), async |cluster| {
        for topic in ["in", "out", "other"] {
            create_topic(cluster, topic, 1, &[]).await?;
        }
        let apis = [
            Api::new(cluster, 1)?,
            Api::new(cluster, 2)?,
            Api::new(cluster, 3)?,
        ];
        let keyed = |api: &Api, value: &str| {
            let records =
                ["out", "other", "out"].map(|topic| json!({ "topic": topic, "value": value }));
            api.post_json(paths::TRANSACTIONS, &json!({ "records": records }))
                .header("idempotency-key", "1")
        };
        let receipts = try_join_all(apis.iter().map(|api| commit(keyed(api, "a")))).await?;
        ensure!(
            receipts.iter().all(|receipt| *receipt == receipts[0]),
            "{receipts:?}"
        );
        let written = json!({ "topic": "out", "partition": 0, "offset": 0, "count": 2 });
        let partitions = receipts[0]["partitions"].as_array();
        ensure!(
            partitions.is_some_and(|partitions| partitions.contains(&written)),
            "{receipts:?}"
        );

        join(&apis[0], "worker").await?;
        let mut previous = None;
        for (round, topic) in ["__transaction_state", "__consumer_offsets"]
            .into_iter()
            .enumerate()
        {
            for topic in [
                "in",
                "out",
                "other",
                "__transaction_state",
                "__consumer_offsets",
            ] {
                cluster
                    .clients()?
                    .1
                    .wait_for_full_isr(topic, TIMEOUT)
                    .await?;
            }
            let coordinator = leader(cluster, topic).await?;
            let api = Api::new(cluster, coordinator)?;
            api.write("in", json!([round])).await?;
            let polled = poll(&api, "worker", previous.as_ref(), json!([round])).await?;
            let receipt = commit(process(&api, &polled, "b")).await?;
            cluster.kill(NodeName::Broker(coordinator))?;
            let survivor = Api::new(cluster, coordinator % 3 + 1)?;
            expect_replay(process(&survivor, &polled, "b"), &receipt).await?;
            expect_replay(keyed(&survivor, "a"), &receipts[0]).await?;
            expect(keyed(&survivor, "another body"), 422).await?;
            cluster.restart(NodeName::Broker(coordinator)).await?;
            previous = Some(polled);
        }
        wait_for_committed_offset(&apis[0], "worker", 2).await?;
        apis[0]
            .wait_for_values("out", json!(["a", "a", "b", "b"]))
            .await?;
        apis[0].wait_for_values("other", json!(["a"])).await
    });
}

#[test]
fn rejected_transaction_writes_and_commits_nothing() {
    scenario(&spec(1), async |cluster| {
        let api = Api::new(cluster, 1)?;
        for topic in ["in", "out"] {
            create_topic(cluster, topic, 1, &[]).await?;
        }
        api.write("in", json!([0, 1])).await?;
        join(&api, "first").await?;
        let polled = poll(&api, "first", None, json!([0, 1])).await?;
        check_invalid_records(cluster, &api, &polled).await?;
        // The failures have used neither the key nor the poll.
        commit(process(&api, &polled, "a").header("idempotency-key", "1")).await?;
        wait_for_committed_offset(&api, "first", 2).await?;
        expect(process(&api, &polled, "reused token"), 409).await?;

        api.write("in", json!([2])).await?;
        let stale = poll(&api, "first", None, json!([2])).await?;
        let subscription = "/consumers/g/instances/first/subscription";
        expect(api.request(Method::DELETE, subscription), 204).await?;
        join(&api, "second").await?;
        let polled = poll(&api, "second", None, json!([2])).await?;
        expect(process(&api, &stale, "lost partition"), 409).await?;
        expect(
            api.request(Method::DELETE, "/consumers/g/instances/first"),
            204,
        )
        .await?;
        expect(process(&api, &stale, "deleted consumer"), 404).await?;
        commit(api.post_json(paths::TRANSACTIONS, &json!({ "consumer": polled }))).await?;
        wait_for_committed_offset(&api, "second", 3).await?;

        let last = br#"{"records": [{"topic": "out", "value": "last"}]}"#;
        commit(with_gzip(
            api.request(Method::POST, paths::TRANSACTIONS),
            last,
        )?)
        .await?;
        api.wait_for_values("out", json!(["a", "last"])).await
    });
}

async fn check_invalid_records(cluster: &Cluster, api: &Api, poll: &Value) -> Result<()> {
    let settings = [
        ("cleanup.policy", "compact"),
        ("max.message.bytes", "1000"),
        ("message.timestamp.before.max.ms", "3600000"),
    ];
    create_topic(cluster, "strict", 1, &settings).await?;
    for invalid in [
        json!({ "value": "no topic" }),
        json!({ "topic": "missing", "value": 1 }),
        json!({ "topic": "__consumer_offsets", "key": 1, "value": 1 }),
        json!({ "topic": "strict", "value": "no key" }),
        json!({ "topic": "strict", "key": 1, "value": "too old", "timestamp": 1 }),
        json!({ "topic": "strict", "key": 1, "value": "x".repeat(2000) }),
    ] {
        let valid = json!({ "topic": "out", "value": "rejected" });
        let body = json!({ "records": [valid, invalid], "consumer": poll });
        let response = send_with_retries(
            api.post_json(paths::TRANSACTIONS, &body)
                .header("idempotency-key", "1"),
        )
        .await?;
        ensure!(
            response.status().is_client_error(),
            "{invalid}: {response:?}"
        );
    }
    let oversized = vec![b' '; (8 << 20) + 1];
    expect(
        with_gzip(api.request(Method::POST, paths::TRANSACTIONS), &oversized)?,
        413,
    )
    .await?;
    expect(process(api, poll, "rejected").query(&[("acks", "1")]), 400)
        .await
        .map(drop)
}
