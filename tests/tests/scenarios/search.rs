//! Searches topics in every codec, through the HTTP route and with `trimaran consume --filter`.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

const TIMEOUT: Duration = Duration::from_secs(60);
const CODECS: [&str; 5] = ["producer", "gzip", "snappy", "lz4", "zstd"];
const PARTITIONS: u64 = 3;
const RECORDS: u64 = 300;
/// The timestamp of record 0. Each later record is one millisecond newer.
const FIRST_TIME: u64 = 1_700_000_000_000;
/// The id of record 0, from which on a double cannot represent every integer.
const FIRST_ID: u64 = 1 << 53;

#[test]
fn search_finds_records_of_every_codec_at_every_leader() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        for topic in CODECS {
            let configs = [("compression.type", topic), ("retention.ms", "-1")];
            admin.create_topic(topic, 3, 1, &configs).await?;
            for partition in 0..PARTITIONS {
                let numbers = (0..RECORDS).filter(|it| it % PARTITIONS == partition);
                produce(&rest, topic, partition, numbers.collect()).await?;
            }
            let filter = format!("value.id={}", FIRST_ID + 101);
            let (numbers, report) = consume(cluster, topic, &filter, &[]).await?;
            ensure!(numbers == [101], "{topic}: {numbers:?}");
            ensure!(report.contains("1 of 300 scanned records"), "{report}");
            let line = "partition 2: scanned offsets 0 to 99";
            ensure!(report.contains(line), "{report}");
        }
        check_newest_first(&rest, "zstd").await?;
        check_options(cluster, "gzip").await?;
        check_follow(cluster, &rest, "lz4").await
    });
}

/// Writes one record for each number. Its key is `k` and the number's last digit.
async fn produce(rest: &Rest, topic: &str, partition: u64, numbers: Vec<u64>) -> Result<()> {
    let record = |number: u64| {
        let value = json!({ "id": FIRST_ID + number, "note": format!("<{number}>") });
        json!({
            "key": STANDARD.encode(format!("k{}", number % 10)),
            "value": STANDARD.encode(value.to_string()),
            "timestamp": FIRST_TIME + number,
        })
    };
    let records: Vec<Value> = numbers.into_iter().map(record).collect();
    let path = format!("/topics/{topic}/partitions/{partition}");
    let response = rest.post(&path, &json!({ "records": records })).await?;
    ensure!(response.is_success(), "{response}");
    Ok(())
}

fn record_number(value: &str) -> Result<u64> {
    let value: Value = serde_json::from_str(value)?;
    Ok(value["id"].as_u64().context("the value has no id")? - FIRST_ID)
}

/// Returns the numbers of the records that the command prints, and its standard error.
async fn consume(
    cluster: &Cluster,
    topic: &str,
    filter: &str,
    options: &[&str],
) -> Result<(Vec<u64>, String)> {
    let mut command = cluster.command(&cluster.broker_addresses())?;
    command.args(["consume", topic, "--filter", filter]);
    let output = tokio::time::timeout(TIMEOUT, command.args(options).output()).await??;
    let report = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{report}");
    let values = String::from_utf8(output.stdout)?;
    let numbers = values.lines().map(record_number).collect::<Result<_>>()?;
    Ok((numbers, report))
}

async fn check_newest_first(rest: &Rest, topic: &str) -> Result<()> {
    let path = format!("/v1/topics/{topic}/search");
    let mut request = json!({ "direction": "backward", "limit": 70 });
    let mut times = Vec::new();
    for stopped_by in ["limit", "limit", "limit", "limit", "end"] {
        let response: Value = rest.post(&path, &request).await?.success()?;
        ensure!(response["stopped_by"] == stopped_by, "{response}");
        let records = response["records"].as_array().context("no records")?;
        times.extend(records.iter().filter_map(|it| it["timestamp"].as_u64()));
        request["ranges"] = response["remaining"].clone();
    }
    let expected: Vec<u64> = (FIRST_TIME..FIRST_TIME + RECORDS).rev().collect();
    ensure!(times == expected, "{times:?}");
    Ok(())
}

async fn check_options(cluster: &Cluster, topic: &str) -> Result<()> {
    let time = (FIRST_TIME + 277).to_string();
    let cases: [(&[&str], &[u64]); 5] = [
        (&["--filter", "text=7>", "--filter", "text=<11"], &[117]),
        (&["--filter", "header.absent"], &[]),
        (&["--from", "-5"], &[287, 297]),
        (&["--from-time", time.as_str()], &[277, 287, 297]),
        (&["--partition", "1", "--from", "80"], &[247, 277]),
    ];
    for (options, expected) in cases {
        let (numbers, _) = consume(cluster, topic, "key=k7", options).await?;
        ensure!(numbers == expected, "{options:?}: {numbers:?}");
    }
    let options = ["--partition", "1", "--count", "2"];
    let (numbers, report) = consume(cluster, topic, "key=k7", &options).await?;
    ensure!(numbers == [7, 37], "{numbers:?}");
    let line = "partition 1: scanned offsets 0 to 12, did not scan offsets 13 to 99";
    ensure!(report.contains(line), "{report}");
    Ok(())
}

/// Checks that `--follow` prints a match that is written after the search has begun.
async fn check_follow(cluster: &Cluster, rest: &Rest, topic: &str) -> Result<()> {
    let mut command = cluster.command(&cluster.broker_addresses())?;
    command.args(["consume", topic, "--filter", "key=k9", "--from", "-1"]);
    command.args(["--follow", "--count", "2"]);
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let stdout = child.stdout.take().context("no standard output")?;
    let mut lines = BufReader::new(stdout).lines();
    for expected in [299, 309] {
        let line = tokio::time::timeout(TIMEOUT, lines.next_line()).await??;
        let line = line.context("the command has ended")?;
        ensure!(record_number(&line)? == expected, "{line}");
        produce(rest, topic, 0, vec![expected + 9, expected + 10]).await?;
    }
    let status = tokio::time::timeout(TIMEOUT, child.wait()).await??;
    ensure!(status.success(), "{status}");
    Ok(())
}
