//! Checks that records in every codec can be read through every broker, carry the log append time,
//! and are stored as identical compressed bytes on all replicas.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_records::{RecordBatch, TimestampType};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

const CODECS: [&str; 5] = ["producer", "gzip", "snappy", "lz4", "zstd"];
const REQUESTS: usize = 4;
const RECORDS: usize = 100;
const BROKERS: [NodeName; 3] = [
    NodeName::Broker(1),
    NodeName::Broker(2),
    NodeName::Broker(3),
];

#[test]
fn every_codec_keeps_every_record_on_every_replica() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let mut plain_bytes = 0;
    for codec in CODECS {
        let configs = [
            ("compression.type", codec),
            ("message.timestamp.type", "LogAppendTime"),
        ];
        admin.create_topic(codec, 1, 3, &configs).await?;
        for request in 0..REQUESTS {
            produce(&rest, codec, request).await?;
        }
        for broker in rest.brokers() {
            consume(&rest, broker, codec).await?;
        }
        let stored = cluster.stored_batches(codec, 0, BROKERS[0])?;
        check_stored(&stored, codec)?;
        let bytes: usize = stored.iter().map(|batch| batch.bytes().len()).sum();
        if codec == "producer" {
            plain_bytes = bytes;
        } else {
            ensure!(bytes < plain_bytes / 2, "{codec}: {bytes} of {plain_bytes}");
        }
        let compared = cluster.compare_replicas(codec, 1, &BROKERS)?;
        ensure!(compared == stored.len(), "compared {compared} batches");
    }
    assert_rejects_unknown_codec(&admin).await
}

/// Returns a compressible base64 value that starts with `number`.
fn value(number: usize) -> String {
    format!("{number:04}{}", "QUJD".repeat(60))
}

async fn produce(rest: &Rest, topic: &str, request: usize) -> Result<()> {
    let first = request * RECORDS;
    let records: Vec<Value> = (first..first + RECORDS)
        .map(|number| json!({ "value": value(number), "timestamp": 5 }))
        .collect();
    let body = json!({ "records": records });
    let path = format!("/topics/{topic}/partitions/0");
    let response = rest.post(&path, &body).await?;
    ensure!(response.is_success(), "{response}");
    Ok(())
}

async fn consume(rest: &Rest, broker: &str, topic: &str) -> Result<()> {
    let mut read = 0;
    while read < REQUESTS * RECORDS {
        let path = format!("/topics/{topic}/partitions/0/records?offset={read}&timeout=2000");
        let records: Vec<Value> = rest.get_at(broker, &path).await?.success()?;
        ensure!(!records.is_empty(), "{topic} ends at {read} at {broker}");
        for record in &records {
            ensure!(record["offset"] == read, "{record} is not at {read}");
            ensure!(record["value"] == value(read), "{record} is not {read}");
            let timestamp = record["timestamp"].as_i64();
            ensure!(
                timestamp > Some(1_700_000_000_000),
                "{record} does not have the log append time"
            );
            read += 1;
        }
    }
    Ok(())
}

fn check_stored(batches: &[RecordBatch], codec: &str) -> Result<()> {
    let expected = if codec == "producer" { "none" } else { codec };
    ensure!(!batches.is_empty(), "no batch of {codec} is stored");
    for batch in batches {
        let attributes = batch.header().attributes;
        let actual = attributes.compression().name();
        ensure!(actual == expected, "{codec}: a batch is stored as {actual}");
        ensure!(attributes.timestamp_type() == TimestampType::LogAppendTime);
    }
    Ok(())
}

async fn assert_rejects_unknown_codec(admin: &Admin) -> Result<()> {
    let cluster_id = admin.cluster_id().await?;
    let configs = [("compression.type", "brotli")];
    let response = admin.try_create(&cluster_id, "odd", 1, 3, &configs).await?;
    ensure!(!response.is_success(), "{response}");
    ensure!(
        response.message().contains("compression.type is 'brotli'"),
        "{response}"
    );
    Ok(())
}
