//! GET's formats, filters, streams and quota.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

use super::client::{
    Api, EVENTS, NDJSON, column, create_topic, expect, header, open_stream, values, wait_for_status,
};
use crate::scenarios::mirrors::run;

#[test]
fn get_formats_filters_and_streams_records_within_the_quota() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let api = Api::new(cluster, 1)?;
        create_topic(cluster, "t", 3, &[("retention.ms", "-1")]).await?;
        check_selection(&api).await?;
        check_invalid_queries(&api).await?;
        check_untrusted_values(&api).await?;
        check_lines(&api).await?;
        check_events(&api).await?;
        check_quotas(cluster, &api).await
    });
}

async fn check_selection(api: &Api) -> Result<()> {
    let boat = json!({ "hulls": 3 });
    let records = json!([
        { "partition": 0, "timestamp": 1000, "key": "7", "value": boat, "headers": { "a": "1" } },
        { "partition": 0, "timestamp": 2000, "key": "77", "value": "sail", "format": "text" },
        { "partition": 2, "timestamp": 3000, "value": "/w==", "format": "binary", "headers": { "a": "2" } },
    ]);
    expect(api.post("t?batch=records").json(&records), 200).await?;
    for (query, expected) in [
        ("from=earliest", json!([boat, "sail", "/w=="])),
        ("from=latest", json!([])),
        ("from=1970-01-01T00:00:02Z", json!(["sail", "/w=="])),
        ("partition=1-2", json!(["/w=="])),
        ("partition=0,1", json!([boat, "sail"])),
        ("partition=0&offset=1", json!(["sail"])),
        ("key=7", json!([boat])),
        ("text=ail", json!(["sail"])),
        ("header=a", json!([boat, "/w=="])),
        ("header=a=2", json!(["/w=="])),
        ("json=hulls", json!([boat])),
        ("json=hulls=3", json!([boat])),
        ("json=hulls=2", json!([])),
        ("key=7&text=sail", json!([])),
        ("format=json", json!([boat, "sail", "/w=="])),
        ("format=schema", json!([boat, "sail", "/w=="])),
        ("format=text", json!([boat.to_string(), "sail", "/w=="])),
        ("format=binary&key=77", json!(["c2FpbA=="])),
    ] {
        let page = expect(api.get(&format!("t?{query}")), 200).await?;
        ensure!(
            values(&page) == expected && page["caught_up"] == true,
            "{query}: {page}"
        );
    }
    let page = expect(api.get("t?partition=0&max_records=1&key_format=json"), 200).await?;
    ensure!(column(&page["records"], "key") == json!([7]));
    ensure!(
        page["caught_up"] == false && page["next_offset"] == 1,
        "{page}"
    );
    Ok(())
}

async fn check_invalid_queries(api: &Api) -> Result<()> {
    for media_type in ["application/json", NDJSON, EVENTS] {
        for query in [
            "form=latest",
            "from=soon",
            "key=1&key=2",
            "offset=0",
            "partition=2-1",
            "format=xml",
            "wait_ms=-1",
            "cursor=AAAA",
        ] {
            expect(
                api.get(&format!("t?{query}")).header("accept", media_type),
                400,
            )
            .await?;
        }
        for target in ["missing", "t?partition=3"] {
            expect(api.get(target).header("accept", media_type), 404).await?;
        }
    }
    Ok(())
}

/// Checks that a value is neither served as a page nor able to break the framing of a stream.
async fn check_untrusted_values(api: &Api) -> Result<()> {
    let end = api.read("t?from=latest").await?;
    let bodies = ["<script>1</script>", "a\n\nevent: error\n", "[\r\n\n 1 ]\n"];
    for body in bodies {
        expect(
            api.post("t?partition=1")
                .header("content-type", "text/html")
                .body(body),
            200,
        )
        .await?;
    }
    ensure!(values(&api.read_after("t?format=text", &end).await?) == json!(bodies));
    let page = api
        .get("t")
        .header("accept", "text/html,*/*;q=0.8")
        .send()
        .await?;
    ensure!(header(&page, "content-type") == "application/json");
    ensure!(header(&page, "x-content-type-options") == "nosniff");
    let expected = json!([bodies[0], bodies[1], [1]]);
    let stream = open_stream(api.resume("t?wait_ms=0", &end), NDJSON).await?;
    ensure!(values(&parse_lines(&stream.text().await?)?) == expected);
    let stream = open_stream(api.resume("t?wait_ms=0", &end), EVENTS).await?;
    ensure!(values(&parse_events(&stream.text().await?)?) == expected);
    Ok(())
}

/// Returns the records and the last cursor of an NDJSON stream, as a page.
fn parse_lines(text: &str) -> Result<Value> {
    let lines = text.lines().filter(|line| !line.is_empty());
    let mut lines: Vec<Value> = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
    let last = lines.last().context("the stream is empty")?["cursor"].clone();
    ensure!(lines[0]["cursor"].is_string() && last.is_string(), "{text}");
    lines.retain(|line| line["cursor"].is_null());
    Ok(json!({ "records": lines, "cursor": last }))
}

/// Returns the records and the last id of an event stream, as a page.
fn parse_events(text: &str) -> Result<Value> {
    let mut records: Vec<Value> = Vec::new();
    let mut cursor = None;
    for event in text.split("\n\n") {
        let field = |name: &str| {
            event
                .split(['\r', '\n'])
                .find_map(|line| line.strip_prefix(name))
                .map(str::trim)
        };
        let Some(data) = field("data:") else {
            continue;
        };
        match field("event:") {
            Some(name) => ensure!(name == "cursor", "{text}"),
            None => {
                ensure!(cursor.is_some(), "no cursor event at the start of {text}");
                records.append(&mut serde_json::from_str(data)?);
            }
        }
        cursor = Some(field("id:").context("an event has no id")?);
    }
    Ok(json!({ "records": records, "cursor": cursor }))
}

async fn check_lines(api: &Api) -> Result<()> {
    let stream = open_stream(api.get("t?from=latest&max_records=2"), NDJSON).await?;
    api.write("t?partition=1", json!([1, 2, 3])).await?;
    let streamed = parse_lines(&stream.text().await?)?;
    ensure!(values(&streamed) == json!([1, 2]));
    let rest = api.read_after("t", &streamed).await?;
    ensure!(values(&rest) == json!([3]));

    // A record that the filter rejects must not end a long poll.
    let poll = tokio::spawn(expect(api.resume("t?key=b&wait_ms=60000", &rest), 200));
    api.write("t?key=a", json!([4])).await?;
    api.write("t?key=b", json!([5])).await?;
    ensure!(values(&poll.await??) == json!([5]));
    Ok(())
}

async fn check_events(api: &Api) -> Result<()> {
    let end = api.read("t?from=latest").await?;
    let request = || api.resume("t?from=earliest&max_records=2", &end);
    let stream = open_stream(request(), EVENTS).await?;
    api.write("t?partition=1", json!([1, 2, 3, 4])).await?;
    let first = parse_events(&stream.text().await?)?;
    ensure!(values(&first) == json!([1, 2]));
    // EventSource reconnects to the original URL.
    let id = first["cursor"].as_str().context("no id")?;
    let stream = open_stream(request().header("last-event-id", id), EVENTS).await?;
    ensure!(values(&parse_events(&stream.text().await?)?) == json!([3, 4]));
    Ok(())
}

async fn check_quotas(cluster: &Cluster, api: &Api) -> Result<()> {
    run(
        cluster,
        "quota set --default-user --produce 1000 --fetch 1000",
    )
    .await?;
    wait_for_status(api.post("t").body("x".repeat(200_000)), 429).await?;
    let transaction = json!({ "records": [{ "topic": "t", "value": 1 }] });
    expect(api.post_json("/v1/transactions", &transaction), 429).await?;
    wait_for_status(api.get("t"), 429).await?;
    let response = api.get("t").send().await?;
    ensure!(header(&response, "retry-after").parse::<u32>()? > 0);
    // EventSource would not reconnect after another status than 200.
    let events = open_stream(api.get("t"), EVENTS).await?.text().await?;
    ensure!(
        events.contains("event: error") && !events.contains("xxx"),
        "{events:.500}"
    );
    Ok(())
}
