//! POST stores each form of body, and stores nothing of a rejected request.

use anyhow::{Result, ensure};
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

use super::client::{
    Api, NDJSON, check_members, column, create_topic, expect, expect_replay, leader, values,
    wait_for_status, with_gzip,
};

/// The body limit for a topic with a small `max.message.bytes`.
const BODY_BYTES_MAX: usize = 8 << 20;

#[test]
fn post_stores_every_form_of_body() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        create_topic(cluster, "t", 1, &[]).await?;
        let leader = leader(cluster, "t").await?;
        let direct = Api::new(cluster, leader)?;
        let forwarding = Api::new(cluster, 3 - leader)?;
        for api in [&direct, &forwarding] {
            check_single_records(api).await?;
            check_batches(api).await?;
        }
        check_idempotency(&direct, &forwarding).await?;
        check_cloud_events(&forwarding).await?;
        check_partitioning(cluster, &direct).await
    });
}

/// Sends a write to the topic `t`, and returns the records that it has added.
async fn store(api: &Api, request: RequestBuilder) -> Result<Value> {
    let end = api.read("t?from=latest").await?;
    let receipt = expect(request, 200).await?;
    let receipts = receipt
        .get("records")
        .cloned()
        .unwrap_or_else(|| json!([receipt]));
    let records = api.read_after("t", &end).await?["records"].take();
    ensure!(column(&receipts, "offset") == column(&records, "offset"));
    Ok(records)
}

#[rustfmt::skip]
async fn check_single_records(api: &Api) -> Result<()> {
    let envelope = json!({ "records": [{ "value": 1 }] });
    let content_type = json!([{ "name": "content-type", "value": "application/json" }]);
    let headers = json!([{ "name": "a", "value": "1=2" }, { "name": "a", "value": "3" }]);
    let cases = vec![
        (api.post("t?key=7").json(&envelope), json!({ "key": "7", "key_format": "text", "value": envelope, "format": "json", "headers": content_type })),
        (api.post("t").body("a=b\nc"), json!({ "key": null, "key_format": null, "value": "a=b\nc", "format": "text", "headers": null })),
        (api.post("t").header("content-type", "application/json").body("{"), json!({ "value": "{" })),
        (api.post("t").body(vec![0xff, 0, 1]), json!({ "value": "/wAB", "format": "binary" })),
        (api.post("t"), json!({ "value": "" })),
        (api.post("t").body("null"), json!({ "value": null, "format": "json" })),
        (api.post("t?key=7&tombstone=true"), json!({ "key": "7", "value": null, "format": null })),
        (api.post("t?timestamp=5").body("1"), json!({ "timestamp": 5 })),
        (api.post("t?timestamp=1970-01-01T00:00:01Z").body("1"), json!({ "timestamp": 1000 })),
        (api.post("t?header=a=1=2&header=a=3").body("1"), json!({ "headers": headers })),
        (api.post("t?keep_headers=a").header("a", "1").header("b", "2").body("1"), json!({ "headers": [{ "name": "a", "value": "1" }] })),
        (api.post("t?batch=none").header("content-type", NDJSON).body("1\n2"), json!({ "value": "1\n2" })),
        (with_gzip(api.post("t"), b"packed")?, json!({ "value": "packed" })),
    ];
    for (request, expected) in cases {
        check_members(&store(api, request).await?[0], &expected)?;
    }
    Ok(())
}

async fn check_batches(api: &Api) -> Result<()> {
    let first = json!({ "value": 1 });
    let second = json!({ "value": "b", "format": "text" });
    let batch = || api.post("t?batch=records");
    let requests = vec![
        api.post("t")
            .header("content-type", NDJSON)
            .body("1\n\n\"b\"\n"),
        api.post("t")
            .header("content-type", "application/jsonl")
            .body("1\r\n\"b\"\r\n"),
        with_gzip(api.post("t?batch=lines"), b"1\nb")?,
        batch().json(&json!({ "records": [first, second] })),
        batch().json(&json!([first, second])),
        batch()
            .header("content-type", NDJSON)
            .body(format!("{first}\n{second}\n")),
    ];
    for request in requests {
        let records = store(api, request).await?;
        ensure!(column(&records, "value") == json!([1, "b"]));
        ensure!(column(&records, "headers") == json!([null, null]));
    }
    let binary = json!({
        "key": "/g==", "key_format": "binary", "value": "/w==", "format": "binary", "timestamp": 9,
        "headers": [{ "name": "a", "value": "/Q==", "format": "binary" }],
    });
    let tombstone = json!({ "key": 7, "value": null, "headers": { "a": "b" } });
    let records = store(api, batch().json(&json!([binary, tombstone]))).await?;
    check_members(&records[0], &binary)?;
    let headers = json!([{ "name": "a", "value": "b" }]);
    check_members(
        &records[1],
        &json!({ "key": "7", "format": null, "headers": headers }),
    )
}

async fn check_idempotency(api: &Api, other: &Api) -> Result<()> {
    let end = api.read("t?from=latest").await?;
    for (target, name) in [
        ("t", "idempotency-key"),
        ("t?idempotency_header=webhook-id", "webhook-id"),
    ] {
        let post = |api: &Api, body: &'static str| api.post(target).header(name, name).body(body);
        let first = expect(post(api, "once"), 200).await?;
        expect_replay(post(other, "once"), &first).await?;
        expect(post(other, "another body"), 422).await?;
    }
    let page = api.read_after("t", &end).await?;
    ensure!(values(&page) == json!(["once", "once"]));
    ensure!(page["records"][1]["headers"][0]["name"] == "webhook-id");
    Ok(())
}

async fn check_cloud_events(api: &Api) -> Result<()> {
    let end = api.read("t?from=latest").await?;
    let event = |id: &str| json!({ "specversion": "1.0", "type": "made", "source": "/yard", "id": id, "partitionkey": id });
    let binary = || {
        let attributes = [
            ("specversion", "1.0"),
            ("type", "made"),
            ("source", "/yard"),
            ("id", "a"),
            ("partitionkey", "a"),
        ];
        let mut request = api.post("t").body("hull");
        for (name, value) in attributes {
            request = request.header(format!("ce-{name}"), value);
        }
        request
    };
    let first = expect(binary(), 200).await?;
    expect_replay(binary(), &first).await?;
    for (media_type, body) in [
        ("application/cloudevents+json", event("b")),
        (
            "application/cloudevents-batch+json",
            json!([event("c"), event("d")]),
        ),
    ] {
        let post = || api.post("t").header("content-type", media_type).json(&body);
        let first = expect(post(), 200).await?;
        expect_replay(post(), &first).await?;
    }
    let page = api.read_after("t", &end).await?;
    ensure!(values(&page) == json!(["hull", event("b"), event("c"), event("d")]));
    ensure!(column(&page["records"], "key") == json!(["a", "b", "c", "d"]));
    ensure!(values(&api.read("t?header=ce_id=a").await?) == json!(["hull"]));
    Ok(())
}

async fn check_partitioning(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(cluster, "wide", 7, &[]).await?;
    // These are the murmur2 hashes of Kafka's Java client.
    for (key, hash) in [
        ("21", -973_932_308),
        ("foobar", -790_332_482),
        ("abc", 479_470_107),
    ] {
        let receipt = expect(api.post(&format!("wide?key={key}")).body("1"), 200).await?;
        ensure!(receipt["partition"] == (hash & i32::MAX) % 7);
    }
    let partitions = [6, 0, 6, 3];
    let records = partitions.map(|partition| json!({ "partition": partition, "value": 1 }));
    let receipt = expect(api.post("wide?batch=records").json(&records), 200).await?;
    ensure!(column(&receipt["records"], "partition") == json!(partitions));
    Ok(())
}

#[test]
fn rejected_post_stores_nothing() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        create_topic(cluster, "t", 2, &[("max.message.bytes", "1000000")]).await?;
        let api = Api::new(cluster, 1)?;
        for (request, status) in invalid_requests(&api)? {
            expect(request, status).await?;
        }
        ensure!(values(&api.read("t").await?) == json!([]));
        expect(api.post("t?batch=lines").body("1\n".repeat(10_000)), 200).await?;
        check_schemas(cluster, &api).await
    });
}

#[rustfmt::skip]
fn invalid_requests(api: &Api) -> Result<Vec<(RequestBuilder, u16)>> {
    let after_valid = |record: Value| api.post("t?batch=records").json(&json!([{ "value": 1, "partition": 0 }, record]));
    let mut requests = vec![
        (api.post("missing").body("1"), 404),
        (api.post("t?partition=2").body("1"), 404),
        (api.post("t?tombstone=true"), 400),
        (api.post("t").header("content-encoding", "br").body("1"), 415),
        (api.post("t").header("content-encoding", "gzip").body("not gzip"), 400),
        (api.post("t").header("content-length", BODY_BYTES_MAX + 1).header("connection", "close"), 413),
        (with_gzip(api.post("t?batch=lines"), &vec![b'\n'; BODY_BYTES_MAX + 1])?, 413),
        (api.post("t").body(vec![b'x'; 2 << 20]), 413),
        (api.post("t?batch=lines").body("1\n".repeat(10_001)), 413),
        (api.post("t?batch=records").body(r#"[{"value": 1}, {"#), 400),
        (after_valid(json!({ "key": "no value" })), 400),
        (after_valid(json!({ "value": 1, "kye": "7" })), 422),
        (after_valid(json!({ "value": "!", "format": "binary" })), 400),
        (after_valid(json!({ "value": 1, "partition": 2 })), 404),
        (after_valid(json!({ "value": "x".repeat(2 << 20), "partition": 1 })), 413),
    ];
    for query in [
        "kye=7", "key=1&key=2", "partition=-1", "timestamp=soon", "batch=all", "key=7&tombstone=true",
        "keep_headers=Authorization", "keep_headers=a,cookie", "idempotency_header=webhook-id",
        "expected_offset=0", "partition=0&expected_offset=-1",
    ] {
        requests.push((api.post(&format!("t?{query}")).body("1"), 400));
    }
    Ok(requests)
}

async fn check_schemas(cluster: &Cluster, api: &Api) -> Result<()> {
    create_topic(
        cluster,
        "boats",
        1,
        &[("value.schema.payload.validation", "true")],
    )
    .await?;
    let fields = json!([{ "name": "hulls", "type": "int" }]);
    let schema = json!({ "type": "record", "name": "Boat", "fields": fields });
    let registration = json!({ "schema": schema.to_string() });
    wait_for_status(
        api.post_json("/subjects/boats-value/versions", &registration),
        200,
    )
    .await?;
    let boat = json!({ "hulls": 3 });
    let encoded = json!({ "value": boat, "format": "schema" });
    let transaction = json!({ "records": [{ "topic": "boats", "value": boat }] });
    let requests = vec![
        api.post("boats").json(&boat),
        api.post("boats?format=schema")
            .json(&json!({ "hulls": "three" })),
        api.post("boats?batch=records")
            .json(&json!([encoded, { "value": boat }])),
        api.post_json("/v1/transactions", &transaction),
        api.post("t?format=schema").json(&boat),
    ];
    for request in requests {
        let response = request.send().await?;
        ensure!(response.status().is_client_error(), "{response:?}");
    }
    expect(api.post("boats?format=schema").json(&boat), 200).await?;
    expect(api.post("boats?batch=records").json(&json!([encoded])), 200).await?;
    // Each value is the magic byte, schema id 1, and 3 in Avro's zigzag encoding.
    ensure!(values(&api.read("boats?format=binary").await?) == json!(["AAAAAAEG", "AAAAAAEG"]));
    let page = api.read("boats?format=schema").await?;
    check_members(&page["records"][0], &encoded)
}
