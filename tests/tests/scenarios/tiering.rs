//! Tiered storage with a directory as the bucket. `tests/tiering` has a real S3 server and real clients.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::protocol::StrBytes;
use serde_json::{Value, json};
use trimaran_api::rest::backup::{BackupStatus, Restoration};
use trimaran_tests::client::{JsonResponse, KafkaConnection, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::outdated_disk::{copy_disk, restart_from_the_copy};

pub(super) const TIMEOUT: Duration = Duration::from_secs(90);
const READ_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const TOPIC: &str = "events";
const TIERED: [(&str, &str); 3] = [
    ("remote.storage.enable", "true"),
    ("internal.segment.bytes", "1024"),
    ("local.retention.bytes", "0"),
];

/// The special timestamps of ListOffsets.
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

/// Runs `test` with a cluster and the directory of its bucket.
pub(super) fn with_bucket(brokers: u32, test: impl AsyncFnOnce(&mut Cluster, &Path) -> Result<()>) {
    let bucket = tempfile::tempdir().expect("a directory for the bucket");
    let spec = ClusterSpec::new(1, brokers)
        .controller_setting("cluster.id", "same-after-a-disaster")
        .broker_setting("offsets.topic.num.partitions", 1)
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("remote.log.storage.url", url_of(bucket.path()))
        .broker_setting("remote.log.manager.task.interval.ms", 100)
        .broker_setting("remote.log.upload.interval.ms", 200)
        .broker_setting("remote.log.backup.interval.ms", 500);
    scenario(&spec, async |cluster| test(cluster, bucket.path()).await);
}

pub(crate) fn url_of(bucket: &Path) -> String {
    format!("file://{}", bucket.display())
}

pub(crate) async fn run(cluster: &Cluster, line: &str) -> Result<String> {
    cluster.trimaran(&line.split(' ').collect::<Vec<_>>()).await
}

/// Writes values that equal their offsets, with `key` as the request's idempotency key.
async fn write_as(cluster: &Cluster, topic: &str, values: Range<i64>, key: &str) -> Result<()> {
    let rest = cluster.clients()?.0;
    // Four digits are valid base64.
    let record = |it: i64| json!({ "key": format!("{:04}", it % 5), "value": format!("{it:04}") });
    let body = json!({ "records": values.clone().map(record).collect::<Vec<_>>() });
    until("a write", TIMEOUT, async || {
        let url = rest.url(rest.any_broker(), &format!("/topics/{topic}/partitions/0"));
        let request = rest.http().post(url).header("Idempotency-Key", key);
        let response: Value = request.json(&body).send().await?.json().await?;
        let offset = response["offsets"][0]["offset"].as_i64();
        offset.context(response).map(Some)
    })
    .await
    .and_then(|offset| {
        ensure!(
            offset == values.start,
            "{values:?} were written at {offset}"
        );
        Ok(())
    })
}

pub(super) async fn write(cluster: &Cluster, topic: &str, values: Range<i64>) -> Result<()> {
    for start in values.step_by(10) {
        write_as(cluster, topic, start..start + 10, &format!("key-{start}")).await?;
    }
    Ok(())
}

async fn read(cluster: &Cluster, topic: &str, offset: &str) -> Result<JsonResponse> {
    let path = format!("/topics/{topic}/partitions/0/records?offset={offset}&timeout=0");
    // The broker retries a failed read for longer than the test client waits.
    let rest = cluster.clients()?.0;
    let request = rest.http().get(rest.url(rest.any_broker(), &path));
    Ok(JsonResponse::read(request.timeout(READ_TIMEOUT).send().await?).await?)
}

/// Waits until the partition has exactly these offsets, with equal values.
pub(super) async fn expect_records(
    cluster: &Cluster,
    topic: &str,
    expected: Range<i64>,
) -> Result<()> {
    until(&format!("{expected:?} in {topic}"), TIMEOUT, async || {
        let (mut from, mut seen) = ("earliest".to_owned(), Vec::new());
        loop {
            let records: Vec<Value> = read(cluster, topic, &from).await?.success()?;
            for record in &records {
                let offset = record["offset"].as_i64().context("no offset")?;
                ensure!(record["value"] == format!("{offset:04}"), "{record}");
                seen.push(offset);
                from = (offset + 1).to_string();
            }
            if records.is_empty() {
                ensure!(seen.iter().copied().eq(expected.clone()), "{seen:?}");
                return Ok(Some(()));
            }
        }
    })
    .await
}

async fn expect_offset(cluster: &Cluster, timestamp: i64, expected: i64) -> Result<()> {
    let topic = ListOffsetsTopic::default()
        .with_name(StrBytes::from_static_str(TOPIC).into())
        .with_partitions(vec![
            ListOffsetsPartition::default().with_timestamp(timestamp),
        ]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);
    until(
        &format!("offset {expected} for {timestamp}"),
        TIMEOUT,
        async || {
            let (_, mut leader) =
                KafkaConnection::to_leader(&cluster.bootstrap_servers(), TOPIC, 0).await?;
            let response = leader.call(9, &request).await?;
            let listed = &response.topics[0].partitions[0];
            ensure!(
                (listed.error_code, listed.offset) == (0, expected),
                "{listed:?}"
            );
            Ok(Some(()))
        },
    )
    .await
}

/// Returns the files under a directory whose names end with `suffix`, in order.
pub(super) fn objects(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.path() {
            path if path.is_dir() => found.extend(objects(&path, suffix)),
            path if path.to_string_lossy().ends_with(suffix) => found.push(path),
            _ => {}
        }
    }
    found.sort();
    found
}

pub(super) async fn expect_no_objects(bucket: &Path, suffix: &str) -> Result<()> {
    until("the deletion of objects", TIMEOUT, async || {
        let remaining = objects(bucket, suffix);
        ensure!(remaining.is_empty(), "{remaining:?}");
        Ok(Some(()))
    })
    .await
}

/// Creates the topic, and waits until its 100 records are only in the bucket.
pub(super) async fn fill_bucket(cluster: &Cluster, replicas: u32) -> Result<()> {
    let admin = cluster.clients()?.1;
    admin.create_topic(TOPIC, 1, replicas, &TIERED).await?;
    write(cluster, TOPIC, 0..100).await?;
    expect_offset(cluster, EARLIEST_LOCAL, 100).await
}

#[test]
fn remote_records_outlive_a_leader_and_end_with_their_retention() {
    with_bucket(3, async |cluster, bucket| {
        fill_bucket(cluster, 3).await?;
        let leader = cluster.clients()?.1.partition(TOPIC, 0).await?.leader;
        let leader = NodeName::Broker(leader.context("no leader")?.0);
        cluster.kill(leader)?;
        expect_offset(cluster, LATEST_TIERED, 99).await?;
        cluster.restart(leader).await?;
        expect_records(cluster, TOPIC, 0..100).await?;
        run(cluster, "topic delete-records events -p 0 --before 35").await?;
        expect_offset(cluster, EARLIEST, 35).await?;
        expect_offset(cluster, 0, 35).await?;
        expect_records(cluster, TOPIC, 35..100).await?;
        let deleted = read(cluster, TOPIC, "34").await?;
        ensure!(
            deleted.body["kafka_error"] == "OFFSET_OUT_OF_RANGE",
            "{deleted}"
        );
        run(cluster, "topic alter events --set retention.bytes=0").await?;
        expect_offset(cluster, EARLIEST, 100).await?;
        run(cluster, "config set remote.log.backup.retention.ms=0").await?;
        expect_no_objects(bucket, ".segment").await?;
        run(cluster, "topic delete events --purge").await?;
        expect_no_objects(bucket, "manifest").await
    });
}

#[test]
fn a_long_initial_delay_postpones_the_retention_in_the_bucket() {
    with_bucket(1, async |cluster, _| {
        let (broker, key) = (NodeName::Broker(1), "log.initial.task.delay.ms");
        fill_bucket(cluster, 1).await?;
        cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
        cluster.node(broker)?.set(key, 3_600_000)?;
        cluster.restart(broker).await?;
        run(cluster, "topic alter events --set retention.bytes=0").await?;
        // The leader applies the retention before each upload.
        for end in [110, 120] {
            write(cluster, TOPIC, end - 10..end).await?;
            expect_offset(cluster, LATEST_TIERED, end - 1).await?;
        }
        expect_offset(cluster, EARLIEST, 0).await?;

        cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
        cluster.node(broker)?.unset(key)?;
        cluster.restart(broker).await?;
        expect_offset(cluster, EARLIEST, 120).await
    });
}

#[test]
fn new_replica_copies_only_the_tail_and_knows_the_earlier_producers() {
    with_bucket(2, async |cluster, _| {
        fill_bucket(cluster, 1).await?;
        let admin = cluster.clients()?.1;
        let other = 3 - admin.partition(TOPIC, 0).await?.replicas[0].0;
        admin.reassign(TOPIC, 0, &[other]).await?;
        admin.wait_for_replicas(TOPIC, 0, &[other], TIMEOUT).await?;
        expect_offset(cluster, EARLIEST_LOCAL, 100).await?;
        write_as(cluster, TOPIC, 90..100, "key-90").await?;
        write(cluster, TOPIC, 100..110).await?;
        expect_records(cluster, TOPIC, 0..110).await
    });
}

#[test]
fn only_replica_that_lost_its_disk_continues_from_the_bucket() {
    with_bucket(1, async |cluster, _| {
        fill_bucket(cluster, 1).await?;
        let admin = cluster.clients()?.1;
        let compacted = [("cleanup.policy", "compact")];
        admin.create_topic("table", 1, 1, &compacted).await?;
        write(cluster, "table", 0..20).await?;
        wait_for_backup(cluster, &[100, 20]).await?;
        cluster.kill(NodeName::Broker(1))?;
        cluster.node_mut(NodeName::Broker(1))?.wipe()?;
        cluster.restart(NodeName::Broker(1)).await?;
        run(cluster, "elect events-0 table-0 --unclean").await?;
        for (topic, end) in [(TOPIC, 100), ("table", 20)] {
            write(cluster, topic, end..end + 10).await?;
            expect_records(cluster, topic, 0..end + 10).await?;
        }
        Ok(())
    });
}

#[test]
fn salvage_takes_damaged_batches_from_the_bucket_and_waits_while_that_is_unreadable() {
    with_bucket(1, async |cluster, bucket| {
        let ((_, admin), broker) = (cluster.clients()?, NodeName::Broker(1));
        let settings = [("remote.storage.enable", "true"), ("retention.ms", "-1")];
        admin.create_topic(TOPIC, 1, 1, &settings).await?;
        for end in [30, 60] {
            write(cluster, TOPIC, end - 30..end).await?;
            expect_offset(cluster, LATEST_TIERED, end - 1).await?;
            cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
            let dir = cluster.replica_dir(broker, TOPIC, 0)?;
            let segment = dir.join("00000000000000000000.log");
            let mut bytes = std::fs::read(&segment)?;
            bytes[100] ^= 1;
            std::fs::write(segment, bytes)?;
            std::fs::write(dir.join("accept-data-loss"), "")?;
            if end == 60 {
                // A directory that is not mounted has no manifest.
                let manifest = objects(bucket, "manifest").pop().context("no manifest")?;
                let content = std::fs::read(&manifest)?;
                std::fs::remove_file(&manifest)?;
                cluster.restart(broker).await?;
                until("the report of the wait", TIMEOUT, async || {
                    Ok(cluster
                        .node(broker)?
                        .log()
                        .contains("waits for the bucket")
                        .then_some(()))
                })
                .await?;
                let repaired = manifest.with_extension("repaired");
                std::fs::write(&repaired, content)?;
                std::fs::rename(repaired, manifest)?;
            } else {
                cluster.restart(broker).await?;
            }
            expect_records(cluster, TOPIC, 0..end).await?;
            ensure!(cluster.renamed_replica_dirs(broker, TOPIC, 0)?.is_empty());
        }
        Ok(())
    });
}

#[test]
fn outdated_leader_acknowledges_no_write_at_an_uploaded_offset_while_it_starts() {
    with_bucket(1, async |cluster, _| {
        let ((rest, admin), broker) = (cluster.clients()?, NodeName::Broker(1));
        admin.create_topic(TOPIC, 1, 1, &TIERED).await?;
        write(cluster, TOPIC, 0..10).await?;
        expect_offset(cluster, LATEST_TIERED, 9).await?;
        cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
        copy_disk(cluster)?;
        cluster.restart(broker).await?;
        write(cluster, TOPIC, 10..60).await?;
        expect_offset(cluster, LATEST_TIERED, 59).await?;

        let first_write = async {
            loop {
                if let Ok(offset) = write_one(&rest, TOPIC, 0).await {
                    return offset;
                }
            }
        };
        // The broker is killed before the first write is sent.
        let first_write = tokio::time::timeout(TIMEOUT, first_write);
        let (restarted, offset) = tokio::join!(restart_from_the_copy(cluster), first_write);
        restarted?;
        ensure!(offset?.0 >= 60);
        Ok(())
    });
}

#[test]
fn outdated_leader_replaces_uploaded_records_only_if_the_topic_accepts_their_loss() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        cluster.kill(NodeName::Broker(1))?;
        copy_disk(cluster)?;
        cluster.restart(NodeName::Broker(1)).await?;
        write(cluster, TOPIC, 100..150).await?;
        expect_offset(cluster, EARLIEST_LOCAL, 150).await?;
        let manifest = objects(bucket, "manifest").remove(0);
        let uploaded = std::fs::read(&manifest)?;
        std::fs::remove_file(&manifest)?;
        restart_from_the_copy(cluster).await?;
        write(cluster, TOPIC, 100..110).await?;
        // The next leader epoch has no record of its own, and must still keep those of this one.
        cluster.kill(NodeName::Broker(1))?;
        std::fs::write(&manifest, &uploaded)?;
        cluster.restart(NodeName::Broker(1)).await?;
        cluster
            .wait_for_health(1, "CRITICAL", &["between the offsets 100 and 150"])
            .await?;
        ensure!(std::fs::read(&manifest)? == uploaded);
        run(
            cluster,
            "topic alter events --set unclean.leader.election.enable=true",
        )
        .await?;
        expect_records(cluster, TOPIC, 0..110).await
    });
}

#[test]
fn missing_objects_are_errors_until_the_operator_gives_them_up() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        // A small segment is uploaded again as it grows, so several objects may begin at offset 0.
        let mut names = Vec::new();
        for object in objects(bucket, ".segment") {
            let name = object.file_name().context("no name")?.to_string_lossy();
            if name.starts_with(&format!("{:020}", 0)) {
                std::fs::remove_file(&object).ok();
                names.push(name.into_owned());
            }
        }
        let response = read(cluster, TOPIC, "0").await?.to_string();
        let is_reported = |name: &&String| response.contains(&format!("{name} is missing"));
        let name = names.iter().find(is_reported).context(response.clone())?;
        cluster.wait_for_output("health", &[name]).await?;

        cluster.kill(NodeName::Broker(1))?;
        std::fs::remove_file(objects(bucket, "manifest").remove(0))?;
        cluster.restart(NodeName::Broker(1)).await?;
        cluster
            .wait_for_output("health", &["manifest is missing"])
            .await?;
        let response = read(cluster, TOPIC, "earliest").await?;
        ensure!(
            response.to_string().contains("manifest is missing"),
            "{response}"
        );
        write(cluster, TOPIC, 100..110).await?;

        let disable = "topic alter events --set remote.storage.enable=false";
        let error = run(cluster, disable)
            .await
            .err()
            .context("it was accepted")?;
        ensure!(
            format!("{error:#}").contains("remote.log.delete.on.disable"),
            "{error:#}"
        );
        run(
            cluster,
            &format!("{disable} --set remote.log.delete.on.disable=true"),
        )
        .await?;
        expect_records(cluster, TOPIC, 100..110).await?;
        run(cluster, "config set remote.log.backup.retention.ms=0").await?;
        expect_no_objects(bucket, ".segment").await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}

/// Waits until the backup has topics that end at these offsets.
pub(super) async fn wait_for_backup(cluster: &Cluster, ends: &[i64]) -> Result<BackupStatus> {
    until("the backup", TIMEOUT, async || {
        let status: BackupStatus = cluster.clients()?.0.get("/v1/backup").await?.success()?;
        let saved = status.topics.iter().map(|it| it.partitions[0].end_offset.0);
        ensure!(saved.eq(ends.iter().copied()), "{status:?}");
        Ok(Some(status))
    })
    .await
}

/// Starts an empty cluster with the same bucket.
pub(crate) async fn replace_cluster(cluster: &mut Cluster) -> Result<()> {
    cluster.kill_all()?;
    for name in cluster.names() {
        cluster.node_mut(name)?.wipe()?;
    }
    cluster.restart_all().await?;
    cluster
        .wait_for_output("health", &["trimaran restore"])
        .await
        .map(drop)
}

pub(super) async fn restore_everything(cluster: &Cluster, bucket: &Path) -> Result<String> {
    run(
        cluster,
        &format!("restore --from {} --yes --force", url_of(bucket)),
    )
    .await
}

#[test]
fn empty_cluster_with_the_same_id_keeps_the_backup_and_restores_one_topic() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        let compacted = [("cleanup.policy", "compact")];
        cluster
            .clients()?
            .1
            .create_topic("table", 1, 1, &compacted)
            .await?;
        write(cluster, "table", 0..20).await?;
        wait_for_backup(cluster, &[100, 20]).await?;
        replace_cluster(cluster).await?;
        ensure!(!wait_for_backup(cluster, &[100, 20]).await?.is_own);

        let rest = cluster.clients()?.0;
        for (topic, end) in [("table", 20), (TOPIC, 100)] {
            let request = json!({ "from": url_of(bucket), "topics": [topic], "force": true });
            let step = async || {
                rest.post("/v1/restore", &request)
                    .await?
                    .success::<Restoration>()
            };
            let created: Vec<_> = step().await?.topics.into_iter().map(|it| it.name).collect();
            ensure!(
                created.len() == 1 && created[0].as_str() == topic,
                "{created:?}"
            );
            ensure!(step().await?.is_complete);
            write(cluster, topic, end..end + 10).await?;
            expect_records(cluster, topic, 0..end + 10).await?;
        }
        ensure!(wait_for_backup(cluster, &[110, 30]).await?.is_own);

        replace_cluster(cluster).await?;
        let report = restore_everything(cluster, bucket).await?;
        ensure!(report.contains("had restored only some topics"), "{report}");
        Ok(())
    });
}

#[test]
fn restore_keeps_the_old_retention_and_issues_no_old_schema_id() {
    with_bucket(1, async |cluster, bucket| {
        run(
            cluster,
            "config set --broker 1 log.retention.ms=987654321987",
        )
        .await?;
        fill_bucket(cluster, 1).await?;
        wait_for_backup(cluster, &[100]).await?;
        replace_cluster(cluster).await?;
        run(cluster, "config set --broker 1 log.retention.bytes=1").await?;
        restore_everything(cluster, bucket).await?;

        let rest = cluster.clients()?.0;
        let topic: Value = rest.get("/topics/events").await?.success()?;
        ensure!(
            topic["configs"]["retention.ms"] == "987654321987",
            "{topic}"
        );
        ensure!(topic["configs"]["retention.bytes"] == "-1", "{topic}");
        let schema = json!({ "schema": "\"int\"" });
        let registered: Value = rest
            .post("/subjects/new/versions", &schema)
            .await?
            .success()?;
        ensure!(registered["id"] == 1_000_001, "{registered}");
        expect_records(cluster, TOPIC, 0..100).await
    });
}

#[test]
fn old_version_of_a_manifest_deletes_nothing_and_can_be_replaced() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        let manifest = objects(bucket, "manifest").remove(0);
        let old = std::fs::read(&manifest)?;
        write(cluster, TOPIC, 100..200).await?;
        expect_offset(cluster, EARLIEST_LOCAL, 200).await?;
        cluster
            .node_mut(NodeName::Broker(1))?
            .terminate(TIMEOUT)
            .await?;
        let latest = std::fs::read(&manifest)?;
        std::fs::write(&manifest, old)?;
        cluster.restart(NodeName::Broker(1)).await?;
        cluster
            .wait_for_output("health", &["manifest is an old version"])
            .await?;
        write(cluster, TOPIC, 200..210).await?;

        std::fs::write(&manifest, latest)?;
        wait_for_backup(cluster, &[210]).await?;
        expect_records(cluster, TOPIC, 0..210).await
    });
}

#[test]
fn copy_that_lacks_an_object_is_uploaded_again() {
    with_bucket(1, async |cluster, bucket| {
        run(
            cluster,
            "topic create table --partitions 1 --config cleanup.policy=compact",
        )
        .await?;
        write(cluster, "table", 0..20).await?;
        wait_for_backup(cluster, &[20]).await?;
        cluster.kill(NodeName::Broker(1))?;
        objects(bucket, ".segment")
            .iter()
            .try_for_each(std::fs::remove_file)?;
        cluster.restart(NodeName::Broker(1)).await?;
        let verify = async || run(cluster, "backup verify").await.map(Some);
        until("an intact backup", TIMEOUT, verify).await?;
        wait_for_backup(cluster, &[20]).await.map(drop)
    });
}

#[test]
fn broker_with_another_bucket_is_reported() {
    with_bucket(2, async |cluster, bucket| {
        let second = NodeName::Broker(2);
        cluster.kill(second)?;
        cluster
            .node(second)?
            .set("remote.log.storage.url", url_of(&bucket.join("mistyped")))?;
        cluster.restart(second).await?;
        let parts = ["not all brokers use the bucket", "mistyped"];
        cluster.wait_for_output("health", &parts).await.map(drop)
    });
}
