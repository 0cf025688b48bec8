//! A broker starts from an old copy of its disk and wins a clean election, because the other replica is
//! down. That one keeps the committed records until the operator recovers or discards them.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::{Admin, KafkaConnection, end_offset, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{BrokerId, Offset, PartitionIndex};

use super::tiering::{wait_for_backup, with_bucket};
use super::transactions::{Identity, TOPIC, TransactionalProducer, committed_values};

const TIMEOUT: Duration = Duration::from_secs(60);
const OUTDATED: NodeName = NodeName::Broker(1);
const INTACT: NodeName = NodeName::Broker(2);
/// The outdated leader commits a new record only in the topic `written`.
const TOPICS: [&str; 2] = ["idle", "written"];
const STATE_TOPIC: &str = "__transaction_state";

#[test]
fn committed_records_survive_a_leader_with_an_outdated_disk() {
    scenario(&ClusterSpec::new(1, 2), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    for topic in TOPICS {
        admin
            .create_topic(topic, 1, 2, &[("min.insync.replicas", "1")])
            .await?;
        write_until(&admin, topic, Offset(0)).await?;
    }
    stop_and_copy_disk(cluster, &admin).await?;
    let mut ends = Vec::new();
    for topic in TOPICS {
        ends.push(write_until(&admin, topic, Offset(9)).await?);
    }
    cluster.restart(OUTDATED).await?;
    for topic in TOPICS {
        admin.wait_for_full_isr(topic, TIMEOUT).await?;
    }

    lead_from_the_copy(cluster, &admin, &TOPICS).await?;
    write_until(&admin, "written", Offset(1)).await?;
    cluster.restart(INTACT).await?;
    let advice = [
        "broker 2: committed records",
        "trimaran elect --recover idle-0 written-0",
    ];
    cluster.wait_for_health(1, "CRITICAL", &advice).await?;
    until("the leader to reject writes", TIMEOUT, async || {
        Ok(write_one(&rest, "written", 0).await.err())
    })
    .await?;

    let dry_run = cluster
        .trimaran(&["elect", "--discard", "--dry-run", "idle-0"])
        .await?;
    ensure!(dry_run.contains("would be LOST"), "{dry_run}");
    cluster
        .trimaran(&["elect", "--recover", "idle-0", "written-0"])
        .await?;
    let in_turn = [
        "broker 1: committed records of written-0 are missing",
        "trimaran elect --discard written-0",
    ];
    cluster.wait_for_health(1, "CRITICAL", &in_turn).await?;
    cluster
        .trimaran(&["elect", "--discard", "written-0"])
        .await?;

    for (topic, end) in TOPICS.into_iter().zip(ends) {
        admin.wait_for_full_isr(topic, TIMEOUT).await?;
        cluster.compare_partition(topic, 0, &[OUTDATED, INTACT])?;
        let broker = cluster.node(INTACT)?.address();
        let offsets = end_offset(&rest, broker, topic, PartitionIndex(0)).await?;
        ensure!(offsets.end_offset == end, "{topic}: {offsets:?}");
    }
    cluster.wait_for_health(1, "HEALTHY", &[]).await?;
    Ok(())
}

#[test]
fn records_are_kept_although_the_leader_has_their_offsets_only_in_the_bucket() {
    with_bucket(3, async |cluster, _| {
        let (_, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 2, &[("min.insync.replicas", "1")])
            .await?;
        move_to(&admin, TOPIC, 0, &[1, 2]).await?;
        write_until(&admin, TOPIC, Offset(0)).await?;
        stop_and_copy_disk(cluster, &admin).await?;
        write_until(&admin, TOPIC, Offset(3)).await?;
        cluster.restart(OUTDATED).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
        write_until(&admin, TOPIC, Offset(9)).await?;
        let tiering = [
            "topic",
            "alter",
            TOPIC,
            "--set=remote.storage.enable=true",
            "--set=local.retention.ms=1",
        ];
        cluster.trimaran(&tiering).await?;
        let segment = cluster
            .replica_dir(OUTDATED, TOPIC, 0)?
            .join("00000000000000000000.log");
        until("the local deletion", TIMEOUT, async || {
            Ok((!segment.exists()).then_some(()))
        })
        .await?;

        // Broker 3 copies none of the uploaded records, so its log lacks their epochs.
        admin.reassign(TOPIC, 0, &[3, 1, 2]).await?;
        until("broker 3 to lead", TIMEOUT, async || {
            cluster.trimaran(&["elect", "copied-0"]).await?;
            let (leader, _) =
                KafkaConnection::to_leader(&cluster.bootstrap_servers(), TOPIC, 0).await?;
            Ok((leader == 3).then_some(()))
        })
        .await?;
        cluster.restart(INTACT).await?;
        cluster
            .wait_for_health(3, "CRITICAL", &["broker 2: committed records"])
            .await?;
        Ok(())
    });
}

#[test]
fn moved_log_whose_offsets_the_leader_has_deleted_is_deleted() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 2, &[("min.insync.replicas", "1")])
            .await?;
        write_until(&admin, TOPIC, Offset(2)).await?;
        stop(cluster, &admin, 2).await?;
        cluster
            .node_mut(NodeName::Broker(1))?
            .terminate(TIMEOUT)
            .await?;
        cluster.restart(NodeName::Broker(1)).await?;
        let end = write_until(&admin, TOPIC, Offset(3)).await?;
        move_to(&admin, TOPIC, 0, &[1]).await?;
        let before = format!("--before={end}");
        cluster
            .trimaran(&["topic", "delete-records", TOPIC, "--partition=0", &before])
            .await?;
        cluster.restart(NodeName::Broker(2)).await?;
        until("the deletion of the moved log", TIMEOUT, async || {
            let logs = std::fs::read_dir(cluster.node(INTACT)?.data_path().join("logs"))?;
            let mut names = logs.flatten().map(|entry| entry.file_name());
            Ok((!names.any(|name| name.to_string_lossy().starts_with(TOPIC))).then_some(()))
        })
        .await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        Ok(())
    });
}

/// Partition 0 is recovered, and its transactions have ended under the outdated leader. The kept
/// records of partition 1 are discarded, and with them the markers of two transactions.
#[test]
fn transactions_keep_their_outcomes_or_are_reported_as_hanging() {
    let spec = ClusterSpec::new(1, 3)
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("transaction.state.log.replication.factor", 1);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let settings = [("min.insync.replicas", "1"), ("retention.ms", "-1")];
        admin.create_topic(TOPIC, 2, 2, &settings).await?;
        for partition in 0..2 {
            move_to(&admin, TOPIC, partition, &[1, 2]).await?;
        }
        let unmarked_commit = OpenTransaction::begin(cluster, "unmarked-commit", 1).await?;
        let unmarked_abort = OpenTransaction::begin(cluster, "unmarked-abort", 1).await?;
        let running = OpenTransaction::begin(cluster, "running", 1).await?;
        move_to(&admin, STATE_TOPIC, 0, &[3]).await?;
        stop_and_copy_disk(cluster, &admin).await?;

        unmarked_commit.end(true).await?;
        unmarked_abort.end(false).await?;
        let committed = OpenTransaction::begin(cluster, "committed", 0).await?;
        let aborted = OpenTransaction::begin(cluster, "aborted", 0).await?;
        for name in ["unmarked-commit", "unmarked-abort"] {
            wait_for_completion(cluster, name).await?;
        }
        cluster.restart(OUTDATED).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;

        lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
        committed.end(true).await?;
        aborted.end(false).await?;
        let leader = cluster.node(OUTDATED)?.address().to_owned();
        until("both markers", TIMEOUT, async || {
            let offsets = end_offset(&rest, &leader, TOPIC, PartitionIndex(0)).await?;
            Ok((offsets.end_offset >= Offset(2)).then_some(()))
        })
        .await?;
        cluster.restart(INTACT).await?;
        let advice = ["trimaran elect --recover copied-0 copied-1"];
        cluster.wait_for_health(3, "CRITICAL", &advice).await?;
        cluster
            .trimaran(&["elect", "--recover", "copied-0"])
            .await?;
        let advice = ["trimaran elect --discard copied-0"];
        cluster.wait_for_health(3, "CRITICAL", &advice).await?;
        cluster
            .trimaran(&["elect", "--discard", "copied-0", "copied-1"])
            .await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        wait_for_values(cluster, 0, &["committed 0"]).await?;

        end_hanging_transactions(cluster).await?;
        running.end(true).await?;
        wait_for_values(cluster, 1, &["unmarked-commit 0", "running 0"]).await?;
        cluster.wait_for_health(3, "HEALTHY", &[]).await?;
        Ok(())
    });
}

#[test]
fn outdated_leader_does_not_abort_a_transaction_whose_marker_is_not_uploaded() {
    with_bucket(3, async |cluster, _| {
        let (_, admin) = cluster.clients()?;
        let settings = [
            ("min.insync.replicas", "1"),
            ("retention.ms", "-1"),
            ("remote.storage.enable", "true"),
        ];
        admin.create_topic(TOPIC, 1, 2, &settings).await?;
        move_to(&admin, TOPIC, 0, &[1, 2]).await?;
        stop_and_copy_disk(cluster, &admin).await?;
        cluster.restart(OUTDATED).await?;
        let committed = OpenTransaction::begin(cluster, "committed", 0).await?;
        // Uploads stop at this transaction, and so before the marker of the other.
        OpenTransaction::begin(cluster, "open", 0).await?;
        committed.end(true).await?;
        // Only the checkpoint has all three offsets.
        wait_for_backup(cluster, &[3]).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
        cluster
            .wait_for_health(3, "CRITICAL", &["in the bucket that its leader lacks"])
            .await?;
        cluster.restart(INTACT).await?;
        cluster
            .wait_for_health(3, "CRITICAL", &["broker 2: committed records"])
            .await?;
        cluster
            .trimaran(&["elect", "--recover", "copied-0"])
            .await?;
        wait_for_values(cluster, 0, &["committed 0"]).await
    });
}

/// The outdated coordinator may have aborted it in some partitions.
#[test]
fn transaction_that_is_ongoing_in_a_recovered_coordinator_cannot_commit() {
    let spec = ClusterSpec::new(1, 3)
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("transaction.state.log.replication.factor", 2)
        .broker_setting("transaction.state.log.min.isr", 1);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 1, &[("retention.ms", "-1")])
            .await?;
        move_to(&admin, TOPIC, 0, &[3]).await?;
        let earlier = OpenTransaction::begin(cluster, "earlier", 0).await?;
        earlier.end(true).await?;
        // If the copy had only the prepared commit, its coordinator would complete it. Both replicas
        // would then have committed records that the other lacks.
        until("the commit to complete", TIMEOUT, async || {
            earlier.producer.init_producer_id().await.map(Some)
        })
        .await?;
        move_to(&admin, STATE_TOPIC, 0, &[1, 2]).await?;
        stop_and_copy_disk(cluster, &admin).await?;
        let ongoing = OpenTransaction::begin(cluster, "ongoing", 0).await?;
        cluster.restart(OUTDATED).await?;
        admin.wait_for_full_isr(STATE_TOPIC, TIMEOUT).await?;
        lead_from_the_copy(cluster, &admin, &[STATE_TOPIC]).await?;
        cluster.restart(INTACT).await?;
        let advice = ["trimaran elect --recover __transaction_state-0"];
        cluster.wait_for_health(3, "CRITICAL", &advice).await?;
        cluster
            .trimaran(&["elect", "--recover", "__transaction_state-0"])
            .await?;

        OpenTransaction::begin(cluster, "later", 0)
            .await?
            .end(true)
            .await?;
        wait_for_values(cluster, 0, &["earlier 0", "later 0"]).await?;
        ensure!(ongoing.producer.end(ongoing.identity, true).await.is_err());
        Ok(())
    });
}

/// Follows the advice of `health` for offsets 0 and 1 of partition 1. The transaction at offset 2 is
/// still running.
async fn end_hanging_transactions(cluster: &Cluster) -> Result<()> {
    let advice = [
        "trimaran transaction commit copied-1 --offset 0",
        "trimaran transaction abort copied-1 --offset 1",
    ];
    let health = cluster.wait_for_health(3, "CRITICAL", &advice).await?;
    ensure!(!health.contains("--offset 2"), "{health}");
    ensure!(!health.contains("copied-0 --offset"), "{health}");
    // Broker 3 has no replica, so it forwards the requests.
    let server = [cluster.node(NodeName::Broker(3))?.address().to_owned()];
    for (outcome, offset, expected) in [
        ("abort", "2", "its coordinator ends this one"),
        ("commit", "0", "committed the transaction"),
        ("abort", "0", "no hanging transaction begins at offset 0"),
        ("abort", "1", "aborted the transaction"),
    ] {
        let arguments = ["transaction", outcome, "copied-1", "--offset", offset];
        let output = cluster.run(&server, &arguments).await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(text.contains(expected), "{text}");
        ensure!(
            output.status.success() == text.starts_with(expected),
            "{text}"
        );
    }
    Ok(())
}

/// A transaction with one record, whose value is the producer's name and a 0.
struct OpenTransaction {
    producer: TransactionalProducer,
    identity: Identity,
}

impl OpenTransaction {
    async fn begin(cluster: &Cluster, name: &'static str, partition: i64) -> Result<Self> {
        let mut producer = TransactionalProducer::new(cluster, name, true);
        producer.timeout_ms = 900_000;
        let identity = until("a producer id", TIMEOUT, async || {
            producer.init_producer_id().await.map(Some)
        })
        .await?;
        until("a transactional record", TIMEOUT, async || {
            producer.write(identity, partition, vec![0]).await.map(Some)
        })
        .await?;
        Ok(Self { producer, identity })
    }

    async fn end(&self, commits: bool) -> Result<Identity> {
        until("the end of a transaction", TIMEOUT, async || {
            self.producer.end(self.identity, commits).await.map(Some)
        })
        .await
    }
}

/// Waits until all markers of a transaction are written, which a new producer of its id must await.
async fn wait_for_completion(cluster: &Cluster, name: &'static str) -> Result<Identity> {
    let successor = TransactionalProducer::new(cluster, name, true);
    until("a complete transaction", TIMEOUT, async || {
        successor.init_producer_id().await.map(Some)
    })
    .await
}

async fn wait_for_values(cluster: &Cluster, partition: i64, expected: &[&str]) -> Result<()> {
    until("the committed values", TIMEOUT, async || {
        let values = committed_values(cluster, 0, partition).await?;
        ensure!(values == expected, "{values:?}");
        Ok(Some(()))
    })
    .await
}

pub(super) async fn move_to(
    admin: &Admin,
    topic: &str,
    partition: u32,
    brokers: &[u32],
) -> Result<()> {
    admin.reassign(topic, partition, brokers).await?;
    admin
        .wait_for_replicas(topic, partition, brokers, TIMEOUT)
        .await?;
    Ok(())
}

pub(super) async fn stop_and_copy_disk(cluster: &mut Cluster, admin: &Admin) -> Result<()> {
    stop(cluster, admin, 1).await?;
    copy_disk(cluster)
}

pub(super) fn copy_disk(cluster: &Cluster) -> Result<()> {
    let data = cluster.node(OUTDATED)?.data_path();
    let copied = Command::new("cp")
        .arg("-a")
        .args([data, &data.with_extension("copy")])
        .status()?;
    ensure!(copied.success());
    Ok(())
}

/// Makes broker 1 the only in-sync replica, restarts it from the copy of its disk, and waits until it leads `topics`.
pub(super) async fn lead_from_the_copy(
    cluster: &mut Cluster,
    admin: &Admin,
    topics: &[&str],
) -> Result<()> {
    stop(cluster, admin, 2).await?;
    restart_from_the_copy(cluster).await?;
    for topic in topics {
        until("the outdated broker to lead", TIMEOUT, async || {
            let partitions = admin.topic(topic).await?.partitions;
            Ok(partitions
                .iter()
                .all(|it| it.leader == Some(BrokerId(1)))
                .then_some(()))
        })
        .await?;
    }
    Ok(())
}

pub(super) async fn restart_from_the_copy(cluster: &mut Cluster) -> Result<()> {
    cluster.kill(OUTDATED)?;
    start_from_the_copy(cluster).await
}

pub(super) async fn start_from_the_copy(cluster: &mut Cluster) -> Result<()> {
    let data = cluster.node(OUTDATED)?.data_path().to_owned();
    std::fs::remove_dir_all(&data)?;
    std::fs::rename(data.with_extension("copy"), &data)?;
    cluster.restart(OUTDATED).await?;
    Ok(())
}

pub(super) async fn stop(cluster: &mut Cluster, admin: &Admin, broker: u32) -> Result<()> {
    cluster
        .node_mut(NodeName::Broker(broker))?
        .terminate(TIMEOUT)
        .await?;
    admin
        .wait_for_broker(broker, BrokerState::Fenced, TIMEOUT)
        .await?;
    Ok(())
}

/// Writes until a record at or after `offset` is acknowledged, and returns the end of the log.
pub(super) async fn write_until(admin: &Admin, topic: &str, offset: Offset) -> Result<Offset> {
    until("acknowledged records", TIMEOUT, async || {
        let written = write_one(admin.rest(), topic, 0).await?;
        Ok((written >= offset).then_some(Offset(written.0 + 1)))
    })
    .await
}
