//! Checks that the current programs open data from earlier releases without loss.
//! `tests/data/stored` holds the archives and their acknowledged records.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use trimaran_api::controller::{BrokersResponse, FeaturesStatus, UpdateFeaturesResponse};
use trimaran_tests::client::{Rest, end_offset};
use trimaran_tests::cluster::{Cluster, ClusterSpec, configured_scenario, find_binary};
use trimaran_tests::until;
use trimaran_types::{Offset, PartitionIndex};

/// The compacted topic, in which superseded records may be missing.
const COMPACTED: &str = "compacted";
const TIMEOUT: Duration = Duration::from_secs(60);
/// The subdirectory of the cluster's directory into which the archive is unpacked.
const UNPACKED: &str = "stored";
/// Maximum number of missing records listed in an error.
const REPORTED_MAX: usize = 5;

/// A topic's partition.
type TopicPartition = (String, u32);

/// A record that was acknowledged; key and value in base64.
#[derive(Debug, Clone, PartialEq, Deserialize)]
struct StoredRecord {
    topic: String,
    partition: u32,
    offset: i64,
    key: Option<String>,
    value: Option<String>,
}

/// What an archive of format 2 or later holds besides records, from its `state.json`.
#[derive(Debug, Deserialize)]
struct StoredState {
    /// The committed offsets of each group, by `topic-partition`.
    offsets: BTreeMap<String, BTreeMap<String, i64>>,
    /// The values that `read_committed` consumers see in each transactional topic.
    committed: BTreeMap<String, Vec<String>>,
    /// The settings of each topic.
    configs: BTreeMap<String, BTreeMap<String, String>>,
}

#[test]
fn format_1_opens_after_a_clean_stop() {
    open(1, "clean");
}

#[test]
fn format_1_opens_after_a_kill() {
    open(1, "killed");
}

#[test]
fn format_2_opens_after_a_clean_stop() {
    open(2, "clean");
}

#[test]
fn format_2_opens_after_a_kill() {
    open(2, "killed");
}

/// Starts a cluster on an archive.
fn open(format: u16, ending: &str) {
    let archive = &format!("format-{format}-{ending}.tar.gz");
    // The records and offsets are old, and must not expire before they are read.
    let spec = ClusterSpec::three_and_three()
        .broker_setting("log.initial.task.delay.ms", 86_400_000)
        .broker_setting("offsets.retention.minutes", i32::MAX);
    configured_scenario(
        &spec,
        |cluster| unpack(cluster, archive),
        async |cluster| read_and_write(cluster, archive, format).await,
    );
}

async fn read_and_write(cluster: &mut Cluster, archive: &str, format: u16) -> Result<()> {
    let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), 1)?;
    let mut missing = Vec::new();
    for (topic_partition, expected) in &expected(cluster)? {
        let end = expected.last().map_or(0, |record| record.offset + 1);
        let (topic, partition) = topic_partition;
        let what = format!("{topic}-{partition} to be readable up to {end}");
        let actual = until(&what, TIMEOUT, async || {
            read(&rest, topic_partition, end).await
        })
        .await?;
        missing.extend(differences(expected, &actual));
        let what = format!("a new record in {topic}-{partition}");
        until(&what, TIMEOUT, async || {
            append(&rest, topic_partition, end).await
        })
        .await?;
    }
    let reported = &missing[..missing.len().min(REPORTED_MAX)];
    ensure!(
        missing.is_empty(),
        "{} records of {archive} are missing or changed:\n  {}",
        missing.len(),
        reported.join("\n  ")
    );
    if format >= 2 {
        check_state(cluster).await?;
    }
    raise_level(&rest, format).await?;
    cluster.check_health()
}

/// Checks committed offsets, the outcome of transactions, and topic settings.
async fn check_state(cluster: &Cluster) -> Result<()> {
    let file = cluster.path().join(UNPACKED).join("state.json");
    let state: StoredState = serde_json::from_slice(&std::fs::read(file)?)?;
    let (rest, admin) = cluster.clients()?;
    let base = format!("/v3/clusters/{}", admin.cluster_id().await?);
    for (group, expected) in &state.offsets {
        let path = format!("{base}/consumer-groups/{group}/offsets");
        let response: Value = until("the group's coordinator", TIMEOUT, async || {
            rest.get(&path).await?.success().map(Some)
        })
        .await?;
        let offsets = response["data"].as_array().into_iter().flatten();
        let actual: BTreeMap<String, i64> = offsets
            .filter_map(|offset| {
                let topic = offset["topic_name"].as_str()?;
                let partition = format!("{topic}-{}", offset["partition_id"]);
                Some((partition, offset["next_offset"].as_i64()?))
            })
            .collect();
        ensure!(actual == *expected, "group {group} has {response}");
    }
    for (topic, expected) in &state.committed {
        let output = Command::new(find_binary("trimaran")?)
            .args(["--server", rest.any_broker(), "consume", topic])
            .args(["--isolation", "read_committed"])
            .output()?;
        let values = String::from_utf8_lossy(&output.stdout);
        ensure!(values.lines().eq(expected), "{topic} has {output:?}");
    }
    for (topic, settings) in &state.configs {
        for (name, expected) in settings {
            let path = format!("{base}/topics/{topic}/configs/{name}");
            let setting: Value = rest.get(&path).await?.success()?;
            ensure!(setting["value"] == **expected, "{topic} has {setting}");
        }
    }
    Ok(())
}

/// The cluster keeps the `metadata.version` of the release that stored it until an operator raises it.
/// Brokers register their Kafka addresses from level 2 on.
async fn raise_level(rest: &Rest, stored_level: u16) -> Result<()> {
    let path = "/v1/features";
    let status: FeaturesStatus = rest.get(path).await?.success()?;
    ensure!(status.metadata_version.0 == stored_level, "{status:?}");
    let addresses = async || -> Result<Vec<Option<String>>> {
        let listed: BrokersResponse = rest.get("/v1/brokers").await?.success()?;
        let brokers = listed.brokers.into_iter();
        Ok(brokers.map(|broker| broker.kafka_address).collect())
    };
    let before_upgrade = addresses().await?;
    ensure!(
        stored_level > 1 || before_upgrade.iter().all(Option::is_none),
        "{before_upgrade:?}"
    );
    let raised: UpdateFeaturesResponse = rest.post(path, &json!({})).await?.success()?;
    ensure!(raised.to.0 >= 2, "{raised:?}");
    until(
        "every broker to register its Kafka address",
        TIMEOUT,
        async || {
            let all_registered = addresses().await?.iter().all(Option::is_some);
            Ok(all_registered.then_some(()))
        },
    )
    .await
}

/// Unpacks `archive` and moves each node's data into its data directory.
fn unpack(cluster: &Cluster, archive: &str) -> Result<()> {
    let dir = cluster.path().join(UNPACKED);
    std::fs::create_dir(&dir)?;
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archives().join(archive))
        .arg("-C")
        .arg(&dir)
        .status()
        .context("tar cannot be run")?;
    ensure!(unpacked.success(), "tar cannot unpack {archive}");
    for name in cluster.names() {
        std::fs::rename(
            dir.join("data").join(name.to_string()),
            cluster.node(name)?.data_path(),
        )
        .with_context(|| format!("{archive} has no data of {name}"))?;
    }
    Ok(())
}

/// Returns the expected records of each partition, in offset order.
fn expected(cluster: &Cluster) -> Result<BTreeMap<TopicPartition, Vec<StoredRecord>>> {
    let text = std::fs::read_to_string(cluster.path().join(UNPACKED).join("expected.ndjson"))?;
    let mut expected: BTreeMap<TopicPartition, Vec<StoredRecord>> = BTreeMap::new();
    for line in text.lines() {
        let record: StoredRecord = serde_json::from_str(line).with_context(|| line.to_owned())?;
        let topic_partition = (record.topic.clone(), record.partition);
        expected.entry(topic_partition).or_default().push(record);
    }
    ensure!(
        !expected.is_empty(),
        "the archive lists no expected records"
    );
    Ok(expected)
}

fn archives() -> PathBuf {
    PathBuf::from("data/stored")
}

/// Reads a partition up to `end`. Fails if its end offset is still below `end`.
async fn read(
    rest: &Rest,
    (topic, partition): &TopicPartition,
    end: i64,
) -> Result<Option<BTreeMap<i64, StoredRecord>>> {
    let bounds = end_offset(rest, rest.any_broker(), topic, PartitionIndex(*partition)).await?;
    ensure!(bounds.end_offset >= Offset(end), "{bounds:?}");
    let mut actual = BTreeMap::new();
    let mut position = bounds.beginning_offset.0;
    while position < end {
        let query = format!("offset={position}&timeout=0&max_bytes=4000000");
        let path = format!("/topics/{topic}/partitions/{partition}/records?{query}");
        let records: Vec<StoredRecord> = rest.get(&path).await?.success()?;
        let Some(last) = records.last() else { break };
        position = last.offset + 1;
        actual.extend(records.into_iter().map(|record| (record.offset, record)));
    }
    Ok(Some(actual))
}

/// Describes each expected record that is missing or changed.
fn differences(expected: &[StoredRecord], actual: &BTreeMap<i64, StoredRecord>) -> Vec<String> {
    let newest: BTreeMap<&Option<String>, i64> = expected
        .iter()
        .map(|record| (&record.key, record.offset))
        .collect();
    let difference = |record: &StoredRecord| match actual.get(&record.offset) {
        Some(same) if same == record => None,
        Some(other) => Some(format!("{record:?} is now {other:?}")),
        None if record.topic == COMPACTED && newest[&record.key] != record.offset => None,
        None => Some(format!("{record:?} is missing")),
    };
    expected.iter().filter_map(difference).collect()
}

/// Checks that a new record gets an offset after the old records.
async fn append(rest: &Rest, (topic, partition): &TopicPartition, end: i64) -> Result<Option<()>> {
    let path = format!("/topics/{topic}/partitions/{partition}");
    let body = json!({ "records": [{ "key": "bmV3", "value": "bmV3" }] });
    let response = rest.post(&path, &body).await?;
    let offset = response.body.pointer("/offsets/0/offset");
    // Unacknowledged records may lie in between.
    let is_after_old_records = offset.and_then(Value::as_i64) >= Some(end);
    ensure!(response.is_success() && is_after_old_records, "{response}");
    Ok(Some(()))
}
