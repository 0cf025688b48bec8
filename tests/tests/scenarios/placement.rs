//! Replicas go only where they fit, wait visibly otherwise, and return to all racks.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, configured_scenario, scenario};
use trimaran_tests::until;

use super::full_disk::SmallDisk;
use super::log_dir_moves::logs_in;
use super::tiering::objects;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
const PARTITIONS: u32 = 8;
const PARTITION_BYTES: u64 = 600_000;

fn spec(brokers: u32) -> ClusterSpec {
    ClusterSpec::new(1, brokers)
        .broker_setting("log.journal.bytes", 0)
        .broker_setting("self.healing.interval.ms", 1_000)
}

async fn write_topic(cluster: &Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let settings = [
        ("compression.type", "uncompressed"),
        ("min.insync.replicas", "1"),
    ];
    admin.create_topic(TOPIC, PARTITIONS, 2, &settings).await?;
    let base64 = "x".repeat(PARTITION_BYTES as usize / 3 * 4);
    let body = json!({ "records": [{ "value": base64 }] });
    for partition in 0..PARTITIONS {
        let response = rest
            .post(&format!("/topics/{TOPIC}/partitions/{partition}"), &body)
            .await?;
        ensure!(response.is_success(), "{response}");
    }
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await
}

#[test]
fn replicas_of_a_lost_directory_go_where_they_fit_and_the_others_wait() {
    scenario(&spec(2), async |cluster| {
        let name = NodeName::Broker(2);
        let lost = cluster.node(name)?.data_path().to_owned();
        let cordoned = lost.with_extension("cordoned");
        let Some(small) = SmallDisk::mount(&lost.with_extension("small"), 16)? else {
            return Ok(());
        };
        write_topic(cluster).await?;
        let dirs = format!("{},{}", small.0.display(), cordoned.display());
        cluster.kill(name)?;
        cluster
            .node(name)?
            .set("log.dirs", format!("{},{dirs}", lost.display()))?;
        cluster.restart(name).await?;
        let path = cordoned.display().to_string();
        cluster
            .wait_for_output("metadata log --json", &[&path])
            .await?;
        cluster
            .trimaran(&[
                "config",
                "set",
                "--broker",
                "2",
                &format!("cordoned.log.dirs={path}"),
            ])
            .await?;

        cluster.kill(name)?;
        small.fill(PARTITION_BYTES * 7 / 2)?;
        cluster.node(name)?.set("log.dirs", dirs)?;
        cluster.restart(name).await?;
        let report = [
            "5 under-replicated",
            "that can take them: 5 in total",
            "has no space for",
        ];
        cluster.wait_for_health(1, "DEGRADED", &report).await?;
        ensure!(logs_in(&small.0)?.len() == 3);

        std::fs::remove_file(small.0.join("filler"))?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        ensure!(logs_in(&cordoned)?.is_empty());
        Ok(())
    });
}

#[test]
fn partitions_spread_to_a_new_rack_as_far_as_it_has_space() {
    let configure = |cluster: &Cluster| {
        for (broker, rack) in [(1, "a"), (2, "a"), (3, "b")] {
            cluster
                .node(NodeName::Broker(broker))?
                .set("broker.rack", rack)?;
        }
        Ok(())
    };
    configured_scenario(&spec(3), configure, async |cluster| {
        let name = NodeName::Broker(3);
        let Some(small) =
            SmallDisk::mount(&cluster.node(name)?.data_path().with_extension("small"), 16)?
        else {
            return Ok(());
        };
        cluster.kill(name)?;
        cluster.node(name)?.set("log.dirs", small.0.display())?;
        cluster.restart(name).await?;
        cluster.trimaran(&["broker", "drain", "3"]).await?;
        write_topic(cluster).await?;
        small.fill(PARTITION_BYTES * 7 / 2)?;
        cluster
            .trimaran(&["broker", "drain", "3", "--cancel"])
            .await?;

        let obstacle = "broker 3 has no space for";
        cluster
            .wait_for_health(1, "DEGRADED", &["8 partitions are in too few racks"])
            .await?;
        cluster
            .wait_for_output("broker drain 1", &[obstacle])
            .await?;
        cluster
            .wait_for_output("rebalance --plan", &["moves wait for space", obstacle])
            .await?;
        cluster
            .trimaran(&["config", "set", "self.healing.mode=auto"])
            .await?;
        cluster
            .wait_for_health(
                1,
                "DEGRADED",
                &["5 partitions are in too few racks", obstacle],
            )
            .await?;

        std::fs::remove_file(small.0.join("filler"))?;
        until(
            "a replica of each partition in rack b",
            TIMEOUT,
            async || Ok((logs_in(&small.0)?.len() == PARTITIONS as usize).then_some(())),
        )
        .await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        Ok(())
    });
}

/// Gives broker 1 the partition `large-0` with 18 MB, and restarts broker `id` with a small disk. Broker 1 also keeps its own.
async fn large_partition_and_small_disk(
    cluster: &mut Cluster,
    id: u32,
) -> Result<Option<SmallDisk>> {
    let (rest, admin) = cluster.clients()?;
    admin
        .create_topic("large", 1, 1, &[("compression.type", "uncompressed")])
        .await?;
    admin.reassign("large", 0, &[1]).await?;
    admin.wait_for_replicas("large", 0, &[1], TIMEOUT).await?;
    let body = json!({ "records": [{ "value": "x".repeat(1_200_000) }] });
    for _ in 0..20 {
        let response = rest.post("/topics/large", &body).await?;
        ensure!(response.is_success(), "{response}");
    }
    let name = NodeName::Broker(id);
    let own = cluster.node(name)?.data_path().to_owned();
    let Some(small) = SmallDisk::mount(&own.with_extension("small"), 48)? else {
        return Ok(None);
    };
    let kept = if id == 1 {
        format!("{},", own.display())
    } else {
        String::new()
    };
    cluster.kill(name)?;
    cluster
        .node(name)?
        .set("log.dirs", format!("{kept}{}", small.0.display()))?;
    cluster.restart(name).await?;
    Ok(Some(small))
}

#[test]
fn move_between_directories_ends_when_its_remainder_no_longer_fits() {
    scenario(&spec(1), async |cluster| {
        let Some(small) = large_partition_and_small_disk(cluster, 1).await? else {
            return Ok(());
        };
        let path = small.0.display().to_string();
        cluster
            .trimaran(&[
                "config",
                "set",
                "replica.alter.log.dirs.io.max.bytes.per.second=10000",
            ])
            .await?;
        cluster
            .trimaran(&["broker", "move", "1", "large-0", &path, "--no-wait"])
            .await?;
        until("the start of the copy", TIMEOUT, async || {
            Ok(objects(&small.0, ".log").pop())
        })
        .await?;
        small.fill(6 << 20)?;
        cluster
            .wait_for_output("health", &["large-0", "has no space for"])
            .await?;
        Ok(())
    });
}

#[test]
fn move_of_a_restored_topic_waits_for_space() {
    scenario(&spec(2), async |cluster| {
        let Some(small) = large_partition_and_small_disk(cluster, 2).await? else {
            return Ok(());
        };
        let admin = cluster.clients()?.1;
        cluster
            .trimaran(&["config", "set", "follower.replication.throttled.rate=10000"])
            .await?;
        admin.reassign("large", 0, &[2]).await?;
        until("the start of the copy", TIMEOUT, async || {
            Ok(objects(&small.0, ".log").pop())
        })
        .await?;
        cluster.trimaran(&["topic", "delete", "large"]).await?;
        until("the parking of the log", TIMEOUT, async || {
            Ok((!small.0.join("logs/large-0").exists()).then_some(()))
        })
        .await?;
        small.fill(6 << 20)?;
        // The broker must not reuse its measurement from before the disk was filled.
        cluster.kill(NodeName::Broker(2))?;
        cluster.restart(NodeName::Broker(2)).await?;
        cluster.trimaran(&["topic", "undelete", "large"]).await?;
        cluster
            .wait_for_output("health", &["large-0 is not copied yet", "has no space for"])
            .await?;
        std::fs::remove_file(small.0.join("filler"))?;
        cluster
            .trimaran(&[
                "config",
                "set",
                "follower.replication.throttled.rate=100000000",
            ])
            .await?;
        admin.wait_for_replicas("large", 0, &[2], TIMEOUT).await?;
        Ok(())
    });
}
