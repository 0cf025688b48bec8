//! A broker starts from an old copy of its disk and wins a clean election. The other replica keeps
//! the committed records until the operator recovers or discards them.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::{Admin, end_offset, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{Offset, PartitionIndex};

const TIMEOUT: Duration = Duration::from_secs(60);
const OUTDATED: NodeName = NodeName::Broker(1);
const INTACT: NodeName = NodeName::Broker(2);
/// The outdated leader commits a new record only in the topic `written`.
const TOPICS: [&str; 2] = ["idle", "written"];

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
    stop(cluster, &admin, 1).await?;
    let data = cluster.node(OUTDATED)?.data_path().to_owned();
    let copy = data.with_extension("copy");
    ensure!(
        Command::new("cp")
            .arg("-a")
            .args([&data, &copy])
            .status()?
            .success()
    );
    let mut ends = Vec::new();
    for topic in TOPICS {
        ends.push(write_until(&admin, topic, Offset(9)).await?);
    }
    cluster.restart(OUTDATED).await?;
    for topic in TOPICS {
        admin.wait_for_full_isr(topic, TIMEOUT).await?;
    }

    stop(cluster, &admin, 2).await?;
    cluster.kill(OUTDATED)?;
    std::fs::remove_dir_all(&data)?;
    std::fs::rename(&copy, &data)?;
    cluster.restart(OUTDATED).await?;
    write_until(&admin, "written", Offset(1)).await?;
    cluster.restart(INTACT).await?;
    let advice = [
        "broker 2: committed records",
        "trimaran elect --recover idle-0 written-0",
    ];
    cluster.wait_for_health(1, "CRITICAL", &advice).await?;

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

async fn stop(cluster: &mut Cluster, admin: &Admin, broker: u32) -> Result<()> {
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
async fn write_until(admin: &Admin, topic: &str, offset: Offset) -> Result<Offset> {
    until("acknowledged records", TIMEOUT, async || {
        let written = write_one(admin.rest(), topic, 0).await?;
        Ok((written >= offset).then_some(Offset(written.0 + 1)))
    })
    .await
}
