//! Every route under `/v1` returns a record in the same form, and accepts it in that form.

use anyhow::{Context as _, Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};
use trimaran_tests::until;

use super::TIMEOUT;
use super::client::{
    Api, EVENTS, NDJSON, create_topic, expect, header, open_stream, values, wait_for_status,
};
use crate::scenarios::transactions::{TOPIC, TransactionalProducer};

#[test]
fn routes_agree_on_records_and_streams_suit_common_clients() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("transaction.state.log.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let api = Api::new(cluster, 1)?;
        check_round_trips(cluster, &api).await?;
        check_aborted_records(cluster, &api).await?;
        check_last_records(cluster, &api).await?;
        check_events(cluster, &api).await?;
        check_ndjson(cluster, &api).await?;
        check_cloud_events(cluster, &api).await
    });
}

/// Returns the records of a response without the members that differ between copies.
fn contents(response: &Value) -> Vec<Value> {
    let mut records = response["records"].as_array().cloned().unwrap_or_default();
    for record in records.iter_mut().filter_map(Value::as_object_mut) {
        record.retain(|name, _| {
            !["topic", "offset", "receipt", "delivery_count"].contains(&name.as_str())
        });
    }
    records
}

async fn check_round_trips(cluster: &Cluster, api: &Api) -> Result<()> {
    for topic in ["originals", "posted", "committed"] {
        create_topic(cluster, topic, 1, &[]).await?;
    }
    let records = json!([
        { "key": "7", "value": { "id": 7 }, "headers": [{ "name": "a", "value": "1" }, { "name": "a", "value": "2" }] },
        { "key": "true", "value": "text", "format": "text" },
        { "key": "/w==", "key_format": "binary", "value": "/wA=", "format": "binary" },
        { "key": "deleted", "value": null },
    ]);
    expect(api.post("originals?batch=records").json(&records), 200).await?;
    let read = api.read("originals").await?;
    ensure!(read["records"][0]["key"] == "7", "{read}");
    let of_group = json!({ "topic": "originals" });
    let of_queue = json!({ "topic": "originals", "shape": "topic", "max_records": 4 });
    let from_group = wait_for_status(api.post_json("/v1/groups/g/receive", &of_group), 200).await?;
    let mut from_queue =
        wait_for_status(api.post_json("/v1/queues/q/receive", &of_queue), 200).await?;
    ensure!(
        from_group["records"] == read["records"],
        "{from_group} differs from {read}"
    );
    ensure!(
        contents(&from_queue) == contents(&read),
        "{from_queue} differs from {read}"
    );

    expect(
        api.post("posted?batch=records")
            .json(&from_queue["records"]),
        200,
    )
    .await?;
    let other_shape = wait_for_status(
        api.post_json(
            "/v1/queues/other/receive",
            &json!({ "topic": "originals", "format": "binary" }),
        ),
        200,
    )
    .await?;
    let mut keyed = other_shape["records"][0].clone();
    keyed["headers"].take();
    let error = expect(
        api.post_json(paths::TRANSACTIONS, &json!({ "records": [keyed] })),
        400,
    )
    .await?;
    ensure!(error.to_string().contains("shape"), "{error}");
    // A Kafka producer can write these.
    let unusual = json!({ "topic": "unusual", "offset": 0, "timestamp": 1_800_000_000, "key": null, "value": null });
    create_topic(cluster, "unusual", 1, &[]).await?;
    wait_for_status(
        api.post_json(paths::TRANSACTIONS, &json!({ "records": [unusual] })),
        200,
    )
    .await?;
    for record in from_queue["records"].as_array_mut().context("no records")? {
        record["topic"] = "committed".into();
    }
    let transaction =
        json!({ "records": from_queue["records"], "acknowledge": from_group["receipt"] });
    wait_for_status(api.post_json(paths::TRANSACTIONS, &transaction), 200).await?;
    for topic in ["posted", "committed"] {
        let copies = api.read(topic).await?;
        ensure!(
            contents(&copies) == contents(&read),
            "{copies} differs from {read}"
        );
    }
    Ok(())
}

async fn check_aborted_records(cluster: &Cluster, api: &Api) -> Result<()> {
    // The producer's records have old timestamps.
    create_topic(cluster, TOPIC, 1, &[("retention.ms", "-1")]).await?;
    let mut producer = TransactionalProducer::new(cluster, "aborted", true);
    let identity = until("a producer id", TIMEOUT, async || {
        producer.init_producer_id().await.map(Some)
    })
    .await?;
    producer.write(identity, 0, vec![1]).await?;
    producer.end(identity, false).await?;
    api.write(TOPIC, json!(["plain"])).await?;
    let settings = json!({ "share.isolation.level": "read_uncommitted" });
    expect(
        api.request(Method::PUT, "/v1/queues/uncommitted/settings")
            .json(&settings),
        200,
    )
    .await?;
    for (path, expected) in [
        ("groups/committed-group", r#""plain""#),
        ("queues/committed-queue", r#""plain""#),
        ("queues/uncommitted", "aborted 1"),
    ] {
        let body = json!({ "topic": TOPIC, "max_records": 1, "format": "text" });
        let response =
            wait_for_status(api.post_json(&format!("/v1/{path}/receive"), &body), 200).await?;
        ensure!(values(&response) == json!([expected]), "{path}: {response}");
    }
    Ok(())
}

async fn check_last_records(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "recent", 2, &[]).await?;
    let now = u64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_millis())?;
    let record = |number: u64| json!({ "partition": number % 2, "key": format!("k{}", number % 3), "value": number, "timestamp": now - 100 + number });
    expect(
        api.post("recent?batch=records")
            .json(&Vec::from_iter((0..10).map(record))),
        200,
    )
    .await?;
    for (query, expected) in [
        ("last=3", json!([8, 7, 9])),
        ("last=2&partition=0", json!([6, 8])),
        ("last=2&partition=1&key=k1", json!([1, 7])),
        ("last=50", json!([0, 2, 4, 6, 8, 1, 3, 5, 7, 9])),
    ] {
        let page = expect(api.get(&format!("recent?{query}")), 200).await?;
        ensure!(values(&page) == expected, "{query}: {page}");
    }
    // A cursor takes precedence, so that an `EventSource` can reconnect with the same URL.
    let page = expect(api.get("recent?last=1"), 200).await?;
    api.write("recent?partition=0", json!([10, 11])).await?;
    ensure!(values(&api.read_after("recent?last=1", &page).await?) == json!([10, 11]));
    expect(api.get("recent?last=1&from=latest"), 400)
        .await
        .map(drop)
}

async fn check_events(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "backlog", 1, &[]).await?;
    let written: Vec<_> = (0..3_000)
        .map(|number| format!("{number} \u{85}\u{2028}\u{2029} {}", "x".repeat(100)))
        .collect();
    api.write("backlog", json!(written)).await?;
    let lines = open_stream(api.get("backlog?max_records=3000"), NDJSON)
        .await?
        .text()
        .await?;
    let stream = open_stream(api.get("backlog?max_records=3000"), EVENTS).await?;
    ensure!(header(&stream, "content-type").ends_with("charset=utf-8"));
    let events = stream.text().await?;
    ensure!(
        lines.is_ascii() && events.is_ascii(),
        "a line separator is not escaped"
    );
    let mut received = 0;
    for event in events.split("\n\n") {
        ensure!(
            event.len() < 64 * 1024,
            "an event has {} bytes",
            event.len()
        );
        let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
        let (Some(cursor), Some(data)) = (
            field("id: "),
            field("data: ").filter(|data| data.starts_with('[')),
        ) else {
            continue;
        };
        received += serde_json::from_str::<Vec<Value>>(data)?.len();
        // Each event's id continues exactly after its records.
        let next = expect(
            api.get("backlog?max_records=1")
                .header("last-event-id", cursor),
            200,
        )
        .await?;
        ensure!(
            values(&next) == json!(written.get(received).as_slice()),
            "after {received}: {next}"
        );
    }
    ensure!(received == written.len());
    Ok(())
}

async fn check_ndjson(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "lines", 1, &[]).await?;
    let post = |body| api.post("lines").header("content-type", NDJSON).body(body);
    for (body, line) in [("{\n  \"id\": 1\n}\n", 1), ("1\r\n\r\n2 3\r\n", 3)] {
        let error = expect(post(body), 400).await?;
        ensure!(error["details"]["line"] == line, "{error}");
    }
    let latin_1 = api
        .post("lines")
        .header("content-type", NDJSON)
        .body(&b"1\n\"\xe9\"\n"[..]);
    ensure!(expect(latin_1, 400).await?["details"]["line"] == 2);
    expect(
        post("\u{feff}1\r\n\r\n2\r\n").header("prefer", "return=minimal"),
        204,
    )
    .await?;
    api.wait_for_values("lines", json!([1, 2])).await
}

async fn check_cloud_events(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "events", 3, &[]).await?;
    let handshake = api.request(Method::OPTIONS, "/v1/topics/events/records");
    let consent = handshake
        .header("webhook-request-origin", "sender.example")
        .send()
        .await?;
    ensure!(
        header(&consent, "webhook-allowed-origin") == "sender.example",
        "{consent:?}"
    );
    let binary = |source: &str, time: &str| {
        let attributes = [
            ("specversion", "1.0"),
            ("type", "t"),
            ("id", "1"),
            ("source", source),
            ("time", time),
        ];
        let request = api.post("events").json(&time);
        attributes
            .into_iter()
            .fold(request, |request, (name, value)| {
                request.header(format!("ce-{name}"), value)
            })
    };
    let first = expect(binary("a", "2026-01-01T00:00:00Z"), 200).await?;
    // Source and id decide alone, whatever the content and the mode.
    ensure!(expect(binary("a", "2026-01-01T00:00:05Z"), 200).await? == first);
    let structured =
        json!({ "specversion": "1.0", "type": "t", "id": "1", "source": "a" }).to_string();
    expect(
        api.post("events")
            .header("content-type", "application/cloudevents+json")
            .body(structured),
        200,
    )
    .await?;
    expect(binary("b", "2026-01-01T00:00:00Z"), 200).await?;
    let stored = api.read("events").await?;
    ensure!(contents(&stored).len() == 2, "{stored}");

    // After partitions are added, a batch has both resent and new events.
    let batch = |numbers: std::ops::Range<u32>| {
        let event = |number: u32| json!({ "specversion": "1.0", "type": "t", "source": "c", "id": number.to_string(), "partitionkey": (number % 10).to_string() });
        api.post("events")
            .header("content-type", "application/cloudevents-batch+json")
            .json(&Vec::from_iter(numbers.rev().map(event)))
    };
    expect(batch(0..10), 200).await?;
    expect(
        api.request(Method::PATCH, "/v1/topics/events")
            .json(&json!({ "partitions": 5 })),
        200,
    )
    .await?;
    let mixed = wait_for_status(batch(0..20), 200).await?;
    let new = wait_for_status(batch(20..30), 200).await?;
    let partitions = |response: &Value| {
        Vec::from_iter((0..10).map(|index| response["records"][index]["partition"].clone()))
    };
    ensure!(partitions(&mixed) == partitions(&new), "{mixed} and {new}");
    ensure!(contents(&api.read("events").await?).len() == 32);
    Ok(())
}
