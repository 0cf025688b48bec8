//! Records that one consumer has read are sent to the next without being copied, unless they may
//! have changed on the disk in the meantime.

use std::fs::File;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::protocol::StrBytes;
use rustix::fs::{Advice, fadvise};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::until;
use trimaran_types::KafkaError;

const TIMEOUT: Duration = Duration::from_secs(60);
const BROKER: NodeName = NodeName::Broker(1);
/// The topics of each fetch, and their numbers of 100 KB records. The large ones exceed a socket's
/// buffer, and the small one is always copied.
const TOPICS: [(&str, u8); 3] = [("first", 70), ("small", 1), ("last", 60)];

/// Fills the topics, and restarts the broker so that it has no records in its own memory.
async fn fill(cluster: &mut Cluster) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    let mut connection = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    for (topic, records) in TOPICS {
        admin.create_topic(topic, 1, 1, &[]).await?;
        for number in 0..records {
            connection.produce(topic, &vec![number; 100_000]).await?;
        }
    }
    cluster.node_mut(BROKER)?.terminate(TIMEOUT).await?;
    cluster.restart(BROKER).await?;
    until("the broker to lead all topics", TIMEOUT, async || {
        let mut connection = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
        for (topic, _) in TOPICS {
            connection.fetch_batch(topic, 0).await?;
        }
        Ok(Some(()))
    })
    .await
}

/// Fetches all topics from their start, and returns the error code and the records of each.
async fn fetch(cluster: &Cluster, version: i16) -> Result<Vec<(i16, Bytes)>> {
    let topics = TOPICS.map(|(topic, _)| {
        let partition = FetchPartition::default().with_partition_max_bytes(8 << 20);
        FetchTopic::default()
            .with_topic(StrBytes::from_static_str(topic).into())
            .with_partitions(vec![partition])
    });
    let request = FetchRequest::default()
        .with_isolation_level(1)
        .with_topics(topics.into());
    let mut connection = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let response = connection.call(version, &request).await?;
    let partitions = response.responses.into_iter().flat_map(|it| it.partitions);
    Ok(partitions
        .map(|it| (it.error_code, it.records.unwrap_or_default()))
        .collect())
}

async fn zero_copy_bytes(cluster: &Cluster) -> Result<usize> {
    let url = format!("http://{}/metrics", cluster.node(BROKER)?.address());
    let page = cluster.http().get(&url).send().await?.text().await?;
    let name = "trimaran_broker_fetched_zero_copy_bytes_total ";
    let value = page.lines().find_map(|line| line.strip_prefix(name));
    Ok(value.context("the metric is missing")?.parse()?)
}

fn segment(cluster: &Cluster, topic: &str) -> Result<std::path::PathBuf> {
    Ok(cluster
        .replica_dir(BROKER, topic, 0)?
        .join("00000000000000000000.log"))
}

/// Fetches until both large topics are sent without a copy, and compares each response with the files.
async fn expect_zero_copy(cluster: &Cluster, version: i16) -> Result<()> {
    let stored = TOPICS.map(|(topic, _)| Ok((0, std::fs::read(segment(cluster, topic)?)?.into())));
    let stored: Vec<(i16, Bytes)> = stored.into_iter().collect::<Result<_>>()?;
    let is_intact = until("zero-copy reads", TIMEOUT, async || {
        let before = zero_copy_bytes(cluster).await?;
        let is_intact = fetch(cluster, version).await? == stored;
        let sent = zero_copy_bytes(cluster).await? - before;
        Ok((!is_intact || sent == stored[0].1.len() + stored[2].1.len()).then_some(is_intact))
    });
    ensure!(
        is_intact.await?,
        "version {version} returned other bytes than the files hold"
    );
    Ok(())
}

fn one_broker() -> ClusterSpec {
    let spec = ClusterSpec::new(1, 1).storage(Storage::Disk);
    spec.broker_setting("queued.max.response.bytes", 512 << 20)
}

#[test]
fn verified_records_are_sent_from_the_page_cache_until_they_are_evicted() {
    let spec = one_broker().broker_setting("fetch.zero.copy.enable", true);
    scenario(&spec, async |cluster| {
        fill(cluster).await?;
        fetch(cluster, 12).await?;
        ensure!(
            zero_copy_bytes(cluster).await? == 0,
            "the first read was not verified"
        );
        // Version 11 has no bytes after the last records, and version 12 has tagged fields.
        for version in [11, 12] {
            expect_zero_copy(cluster, version).await?;
        }
        cluster.damage_first_record(BROKER, "first", 0)?;
        let file = File::open(segment(cluster, "first")?)?;
        file.sync_all()?;
        fadvise(&file, 0, None, Advice::DontNeed)?;
        let (error, records) = &fetch(cluster, 12).await?[0];
        ensure!(
            *error == KafkaError::KafkaStorageError.code() && records.is_empty(),
            "error {error}"
        );
        Ok(())
    });
}

async fn expect_copies(cluster: &mut Cluster) -> Result<()> {
    fill(cluster).await?;
    let first = fetch(cluster, 12).await?;
    ensure!(first[0].1.len() > 7_000_000 && fetch(cluster, 12).await? == first);
    ensure!(zero_copy_bytes(cluster).await? == 0);
    Ok(())
}

#[test]
fn all_records_are_copied_by_default() {
    scenario(&one_broker(), expect_copies);
}

#[test]
fn records_are_copied_on_a_system_that_cannot_report_its_page_cache() {
    let spec = one_broker().broker_setting("fetch.zero.copy.enable", true);
    scenario(
        &spec.environment("TRIMARAN_PORTABLE_CALLS", "1"),
        expect_copies,
    );
}
