//! Measures the schema registry: lookups by id, metadata changes beside many schema versions, Avro
//! over HTTP, and validation. Each figure is relative to a baseline from alternating rounds.
//!
//! The clusters keep their data in memory, so that no disk hides the cost.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;
use trimaran_api::rest::schemas::SchemaData;
use trimaran_tests::cluster::{Cluster, ClusterSpec};

use super::connection::Connection;
use super::options::Options;
use super::report::Report;
use super::statistics::median;

const PART: &str = "schemas";
const CONNECTIONS: usize = 16;
const ROUND: Duration = Duration::from_millis(250);
/// The number of ids that the lookups cycle through.
const LOOKUP_IDS: u32 = 1_000;
const VERSIONS_PER_SUBJECT: u32 = 10;
const REGISTERING_CONNECTIONS: usize = 64;
const PARTITIONS: u32 = 6;
const RECORDS_PER_REQUEST: u32 = 500;

const TOPIC_CONFIGS: [(&str, &str); 5] = [
    ("flush.messages", "9223372036854775807"),
    ("preallocate", "false"),
    // These bound the memory that the logs use.
    ("segment.bytes", "4194304"),
    ("retention.bytes", "4194304"),
    ("file.delete.delay.ms", "0"),
];

/// Encoded requests, which each connection to a cluster repeats in order.
struct Load {
    servers: Vec<String>,
    requests: Arc<[Vec<u8>]>,
    connections: usize,
}

impl Load {
    fn new(cluster: &Cluster, requests: impl IntoIterator<Item = Vec<u8>>) -> Self {
        Self {
            servers: cluster.broker_addresses(),
            requests: requests.into_iter().collect(),
            connections: CONNECTIONS,
        }
    }

    /// Runs one round, and returns the requests per second.
    async fn run_round(&self) -> Result<f64> {
        let start = Instant::now();
        let mut tasks = JoinSet::new();
        for (index, server) in (0..self.connections).zip(self.servers.iter().cycle()) {
            let (server, requests) = (server.clone(), Arc::clone(&self.requests));
            tasks.spawn(async move {
                let mut connection = Connection::open(&server).await?;
                let mut count = 0_u32;
                for request in requests.iter().cycle().skip(index) {
                    connection.exchange(request).await?;
                    count += 1;
                    if start.elapsed() >= ROUND {
                        break;
                    }
                }
                anyhow::Ok(count)
            });
        }
        let mut total = 0_u32;
        while let Some(result) = tasks.join_next().await {
            total += result.context("a connection panicked")??;
        }
        Ok(f64::from(total) / start.elapsed().as_secs_f64())
    }
}

/// The rates of a baseline and of a variant, in adjacent rounds.
struct Rates(Vec<[f64; 2]>);

impl Rates {
    /// Alternates between two loads, after one unmeasured round of each.
    async fn measure(options: &Options, baseline: &Load, variant: &Load) -> Result<Self> {
        let mut pairs = Vec::new();
        for _ in 0..=options.schema_pairs() {
            pairs.push([baseline.run_round().await?, variant.run_round().await?]);
        }
        Ok(Self(pairs.split_off(1)))
    }

    /// Reports the medians. `labels` names the baseline and the variant.
    fn add_to_report(&self, report: &mut Report, labels: [&str; 2]) {
        for (side, label) in labels.into_iter().enumerate() {
            let rates: Vec<f64> = self.0.iter().map(|pair| pair[side]).collect();
            report.add(PART, label.to_owned(), median(&rates), "/s");
        }
        let ratios = self.0.iter().map(|pair| 100.0 * pair[1] / pair[0]);
        let ratio = median(&ratios.collect::<Vec<f64>>());
        let label = format!("{}: relative to the baseline", labels[1]);
        report.add(PART, label, ratio, "%");
    }
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 3);
    let spec = spec.broker_setting("log.retention.check.interval.ms", 200);
    let (empty, full) = (Cluster::start(&spec).await?, Cluster::start(&spec).await?);
    let measured = measure_clusters(options, report, &empty, &full).await;
    measured.with_context(|| format!("{}{}", empty.report(), full.report()))
}

/// Measures with `full`, whose registry it fills. The registry of `empty` stays empty.
async fn measure_clusters(
    options: &Options,
    report: &mut Report,
    empty: &Cluster,
    full: &Cluster,
) -> Result<()> {
    let count = options.schema_versions();
    let start = Instant::now();
    fill_registry(full, count).await?;
    let rate = f64::from(count) / start.elapsed().as_secs_f64();
    report.add(PART, format!("registering {count} versions"), rate, "/s");

    let baseline = Load::new(full, [request("GET", "/healthz", "json", "")]);
    let ids = (1..=LOOKUP_IDS).map(|number| number * (count / LOOKUP_IDS));
    let lookups = ids.map(|id| request("GET", &format!("/schemas/ids/{id}"), "json", ""));
    let lookups = Load::new(full, lookups);
    let rates = Rates::measure(options, &baseline, &lookups).await?;
    rates.add_to_report(report, ["baseline: GET /healthz", "lookups by id"]);

    let (baseline, variant) = (setting_changes(empty).await?, setting_changes(full).await?);
    let rates = Rates::measure(options, &baseline, &variant).await?;
    let label = format!("metadata changes beside {count} versions");
    rates.add_to_report(report, ["baseline: with an empty registry", &label]);

    measure_produce(options, report, empty, full).await
}

async fn measure_produce(
    options: &Options,
    report: &mut Report,
    empty: &Cluster,
    full: &Cluster,
) -> Result<()> {
    let plain = json_load(full).await?;
    let rates = Rates::measure(options, &json_load(empty).await?, &plain).await?;
    let baseline = "baseline: 500 JSON records, empty registry";
    rates.add_to_report(report, [baseline, "500 JSON records, full registry"]);

    let avro = avro_load(full, "avro", None).await?;
    let rates = Rates::measure(options, &plain, &avro).await?;
    rates.add_to_report(report, ["baseline: 500 JSON records", "500 Avro records"]);

    for (check, setting) in [
        ("id", "confluent.value.schema.validation"),
        ("payload", "value.schema.payload.validation"),
    ] {
        let validated = avro_load(full, check, Some(setting)).await?;
        let rates = Rates::measure(options, &avro, &validated).await?;
        let label = format!("500 Avro records, {check} validation");
        rates.add_to_report(report, ["baseline: 500 Avro records", &label]);
    }
    Ok(())
}

/// Registers `count` different schemas, which get the ids from 1 to `count`.
async fn fill_registry(cluster: &Cluster, count: u32) -> Result<()> {
    let servers = cluster.broker_addresses();
    let mut tasks = JoinSet::new();
    for (first, server) in (0_u32..).zip(servers.iter().cycle().take(REGISTERING_CONNECTIONS)) {
        let mut connection = Connection::open(server).await?;
        tasks.spawn(async move {
            let subjects = first..count / VERSIONS_PER_SUBJECT;
            for subject in subjects.step_by(REGISTERING_CONNECTIONS) {
                let path = format!("/subjects/subject-{subject}/versions");
                for version in 0..VERSIONS_PER_SUBJECT {
                    let body = registration(&format!("revision_{subject}_{version}"));
                    let encoded = request("POST", &path, "json", &body.to_string());
                    connection.call(&encoded).await?;
                }
            }
            anyhow::Ok(())
        });
    }
    while let Some(result) = tasks.join_next().await {
        result.context("a connection panicked")??;
    }
    Ok(())
}

/// Returns the body that registers a schema for [`order`]. Its last field has a default, so schemas
/// that differ only in that field's name are compatible.
fn registration(last_field: &str) -> Value {
    let schema = json!({"type": "record", "name": "Order", "fields": [
        {"name": "id", "type": "long"},
        {"name": "customer", "type": "string"},
        {"name": "amount", "type": "double"},
        {"name": "paid", "type": "boolean"},
        {"name": "tags", "type": {"type": "array", "items": "string"}},
        {"name": "address", "type": {"type": "record", "name": "Address", "fields": [
            {"name": "street", "type": "string"},
            {"name": "city", "type": "string"},
        ]}},
        {"name": last_field, "type": "string", "default": ""},
    ]});
    json!({ "schema": schema.to_string() })
}

/// Returns a value of about 200 bytes.
fn order(number: u32) -> Value {
    json!({
        "id": 1_000_000 + number,
        "customer": format!("customer-{}", number * 7_919),
        "amount": f64::from(number) * 1.25,
        "paid": number < RECORDS_PER_REQUEST / 2,
        "tags": ["express", "gift"],
        "address": {"street": format!("{number} Harbour Road"), "city": "Bergen"},
        "note": "Leave the parcel at the door.",
    })
}

/// Returns one connection that changes a topic's setting with every request.
async fn setting_changes(cluster: &Cluster) -> Result<Load> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic("settings", 1, 3, &[]).await?;
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/settings/configs/retention.ms");
    let requests = ["86400000", "86400001"]
        .map(|value| request("PUT", &path, "json", &json!({ "value": value }).to_string()));
    Ok(Load {
        connections: 1,
        ..Load::new(cluster, requests)
    })
}

async fn json_load(cluster: &Cluster) -> Result<Load> {
    produce_load(cluster, "json", None, "vnd.kafka.json.v2+json", json!({})).await
}

async fn avro_load(cluster: &Cluster, topic: &str, validation: Option<&str>) -> Result<Load> {
    let (rest, _) = cluster.clients()?;
    let path = format!("/subjects/{topic}-value/versions");
    let registered: SchemaData = rest.post(&path, &registration("note")).await?.success()?;
    let body = json!({ "value_schema_id": registered.id });
    produce_load(cluster, topic, validation, "vnd.kafka.avro.v2+json", body).await
}

/// Creates a topic with the setting `validation` enabled, and returns requests that add the same
/// records to each of its partitions. `body` has the request's other fields.
async fn produce_load(
    cluster: &Cluster,
    topic: &str,
    validation: Option<&str>,
    media_subtype: &str,
    mut body: Value,
) -> Result<Load> {
    let (_, admin) = cluster.clients()?;
    let mut configs: Vec<(&str, &str)> = TOPIC_CONFIGS.to_vec();
    configs.extend(validation.map(|setting| (setting, "true")));
    admin.create_topic(topic, PARTITIONS, 3, &configs).await?;
    let records = (0..RECORDS_PER_REQUEST).map(|number| json!({ "value": order(number) }));
    body["records"] = records.collect();
    let body = body.to_string();
    let requests = (0..PARTITIONS).map(|partition| {
        let path = format!("/topics/{topic}/partitions/{partition}");
        request("POST", &path, media_subtype, &body)
    });
    Ok(Load::new(cluster, requests))
}

/// Encodes a request whose content type is `application/{media_subtype}`.
fn request(method: &str, path: &str, media_subtype: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!(
        "{method} {path} HTTP/1.1\r\nhost: bench\r\ncontent-type: application/{media_subtype}\r\n\
         content-length: {length}\r\n\r\n{body}"
    )
    .into_bytes()
}
