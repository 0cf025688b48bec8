//! The most up-to-date replica loses its log while all brokers are down. It must not return as an empty
//! leader, even if the log had no recovery point yet, or the broker restarts repeatedly.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::BrokerState;
use trimaran_api::rest::native::FollowedRecords;
use trimaran_tests::client::write_one;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};
use trimaran_types::BrokerId;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "lost";
const FIRST_SEGMENT: &str = "00000000000000000000.log";
const LOSS_MARKER: &str = "accept-data-loss";

#[test]
fn replica_with_missing_directory_never_leads_and_is_rebuilt() {
    scenario(&ClusterSpec::three_and_three().storage(Storage::Disk), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC)).await?;
    workload.wait_for_progress(20).await?;
    let admin = workload.admin();
    // Kill them in sequence, so that broker 3 is the most up to date and broker 2 remains eligible
    // to lead.
    for broker in [1, 2] {
        cluster.kill(NodeName::Broker(broker))?;
        let fenced = admin.wait_for_broker(broker, BrokerState::Fenced, TIMEOUT);
        fenced.await?;
        if broker == 1 {
            workload.wait_for_progress(20).await?;
        }
    }
    let last = NodeName::Broker(3);
    cluster.kill(last)?;
    let dir = cluster.replica_dir(last, TOPIC, 0)?;
    std::fs::remove_dir_all(&dir).with_context(|| dir.display().to_string())?;

    cluster.restart(last).await?;
    let others_led = "the other partitions to be led by broker 3";
    trimaran_tests::until(others_led, TIMEOUT, async || {
        let topic = admin.topic(TOPIC).await?;
        let mut others = topic.partitions.iter().filter(|it| it.partition.0 != 0);
        Ok(others
            .all(|it| it.leader == Some(BrokerId(3)))
            .then_some(()))
    })
    .await?;
    let lost = admin.partition(TOPIC, 0).await?;
    ensure!(lost.leader.is_none() && lost.isr.is_empty(), "{lost:?}");
    ensure!(
        lost.eligible_leader_replicas == [BrokerId(2)],
        "only broker 2 has every acknowledged record: {lost:?}"
    );
    let out_of_service = cluster.out_of_service(last).await?;
    ensure!(
        out_of_service == [format!("{TOPIC}-0")],
        "{out_of_service:?}"
    );
    ensure!(!dir.exists(), "the broker created an empty log");

    cluster.restart(NodeName::Broker(2)).await?;
    cluster.restart(NodeName::Broker(1)).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    workload.wait_for_progress(20).await?;
    workload.finish().await?;
    let out_of_service = cluster.out_of_service(last).await?;
    ensure!(out_of_service.is_empty(), "{out_of_service:?}");
    let all = [1, 2, 3].map(NodeName::Broker);
    let batches = cluster.compare_replicas(TOPIC, 4, &all)?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

/// Leaves a partition with ten records whose last leader, broker 1, has found its log corrupt and has then
/// restarted twice with a new disk. Any other broker is down.
async fn replace_disk_of_last_leader(cluster: &mut Cluster, replicas: u32) -> Result<()> {
    let ((rest, admin), last) = (cluster.clients()?, NodeName::Broker(1));
    admin
        .create_topic(TOPIC, 1, replicas, &[("min.insync.replicas", "1")])
        .await?;
    for _ in 0..10 {
        write_one(&rest, TOPIC, 0).await?;
    }
    for other in (2..=replicas).map(NodeName::Broker) {
        cluster.node_mut(other)?.terminate(TIMEOUT).await?;
    }
    cluster.kill(last)?;
    let segment = cluster.replica_dir(last, TOPIC, 0)?.join(FIRST_SEGMENT);
    let mut bytes = std::fs::read(&segment)?;
    bytes[100..150].fill(0xff);
    std::fs::write(&segment, bytes)?;
    cluster.restart(last).await?;
    cluster.node_mut(last)?.terminate(TIMEOUT).await?;
    cluster.node_mut(last)?.wipe()?;
    cluster.restart(last).await?;
    cluster.node_mut(last)?.terminate(TIMEOUT).await?;
    cluster.restart(last).await?;
    ensure!(!segment.exists(), "the broker created an empty log");
    let partition = admin.partition(TOPIC, 0).await?;
    ensure!(partition.leader.is_none(), "{partition:?}");
    Ok(())
}

/// Runs an unclean election, and returns the offset of the next record.
async fn elect_and_write(cluster: &Cluster) -> Result<i64> {
    let (rest, admin) = cluster.clients()?;
    cluster
        .trimaran(&["elect", &format!("{TOPIC}-0"), "--unclean"])
        .await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    Ok(write_one(&rest, TOPIC, 0).await?.0)
}

#[test]
fn last_leader_with_a_new_disk_does_not_erase_the_other_replica() {
    scenario(&ClusterSpec::new(1, 2).short_sessions(), async |cluster| {
        replace_disk_of_last_leader(cluster, 2).await?;
        cluster.restart(NodeName::Broker(2)).await?;
        let offset = elect_and_write(cluster).await?;
        ensure!(offset == 10, "the log has {offset} of 10 records");
        Ok(())
    });
}

#[test]
fn operator_can_give_up_the_only_replica_after_replacing_its_disk() {
    scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
        replace_disk_of_last_leader(cluster, 1).await?;
        let offset = elect_and_write(cluster).await?;
        ensure!(offset == 0, "the new log starts at {offset}");
        Ok(())
    });
}

/// A broker creates the directory shortly after the topic appears in the metadata.
async fn wait_for_replica_dir(cluster: &Cluster, broker: NodeName) -> Result<PathBuf> {
    until("the replica's directory", TIMEOUT, async || {
        cluster.replica_dir(broker, TOPIC, 0).map(Some)
    })
    .await
}

#[test]
fn older_copy_of_the_only_replica_continues_after_the_lost_offsets() {
    scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
        let ((rest, admin), broker) = (cluster.clients()?, NodeName::Broker(1));
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        let dir = wait_for_replica_dir(cluster, broker).await?;
        let segment = dir.join(FIRST_SEGMENT);
        let mut backup = Vec::new();
        for _ in 0..2 {
            backup = std::fs::read(&segment).unwrap_or_default();
            write_one(&rest, TOPIC, 0).await?;
            cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
            cluster.restart(broker).await?;
        }
        restart_after(cluster, || std::fs::write(&segment, backup)).await?;
        let offset = accept_loss_and_write(cluster, &dir).await?;
        ensure!(offset == 2, "the log continues at {offset}");
        Ok(())
    });
}

#[test]
fn accepted_loss_costs_only_the_damaged_batch() {
    // A byte of the base offset, which no checksum covers, and one of the checksummed header.
    for damaged_byte in [6, 30] {
        scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
            let dir = write_four_batches(cluster, &[]).await?;
            let in_third_batch = |length| length / 2 + damaged_byte;
            restart_after(cluster, || damage_first_segment(&dir, in_third_batch)).await?;
            accept_loss_and_write(cluster, &dir).await?;
            let offsets = read_offsets(cluster).await?;
            ensure!(offsets == [0, 1, 3, 4], "{offsets:?}");
            let report = ["lost-0 was salvaged; lost offsets: 2"];
            cluster.wait_for_health(1, "HEALTHY", &report).await?;
            Ok(())
        });
    }
}

#[test]
fn dump_continues_past_damage_on_a_read_only_file_system() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let dir = write_four_batches(cluster, &[]).await?;
        cluster
            .node_mut(NodeName::Broker(1))?
            .terminate(TIMEOUT)
            .await?;
        damage_first_segment(&dir, |length| length / 4 + 30)?;
        let command = cluster.command(&[])?;
        let run_read_only = |script: &str| {
            let mount = r#"mount --bind "$1/.." "$1/.." && mount -o remount,bind,ro "$1/..""#;
            std::process::Command::new("unshare")
                .args(["-rm", "sh", "-c", &format!("{mount} && {script}")])
                .args([command.as_std().get_program(), dir.as_os_str()])
                .output()
        };
        let probe = run_read_only(r#"! touch "$1/file""#);
        if !probe.as_ref().is_ok_and(|output| output.status.success()) {
            trimaran_test_support::skip(format!("cannot mount a read-only directory: {probe:?}"));
            return Ok(());
        }
        let output = run_read_only(r#""$0" log dump "$1" --records --json"#)?;
        let text = String::from_utf8_lossy(&output.stdout);
        ensure!(
            text.matches(r#""kind":"record""#).count() == 3,
            "{output:?}"
        );
        ensure!(text.contains("the next batch starts at offset 2"), "{text}");
        Ok(())
    });
}

async fn read_offsets(cluster: &Cluster) -> Result<Vec<i64>> {
    let (rest, _) = cluster.clients()?;
    let response = rest.get(&format!("/v1/topics/{TOPIC}/records")).await?;
    let read: FollowedRecords = response.success()?;
    Ok(read.records.iter().map(|record| record.offset.0).collect())
}

#[test]
fn stray_log_returns_its_missing_record_once_and_is_then_discarded() {
    scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
        let dir = write_four_batches(cluster, &[]).await?;
        let saved = dir.with_file_name(format!("{TOPIC}-0.copy-stray"));
        restart_after(cluster, || {
            std::fs::create_dir(&saved)?;
            for name in [FIRST_SEGMENT, "partition.metadata"] {
                std::fs::copy(dir.join(name), saved.join(name))?;
            }
            damage_first_segment(&dir, |length| length / 2 + 30)
        })
        .await?;
        accept_loss_and_write(cluster, &dir).await?;
        let command = format!("log compare {}", saved.display());
        cluster.wait_for_health(1, "HEALTHY", &[&command]).await?;
        let refusal = ["lost-0 lacks 1 record", "confirmation is needed"];
        cluster
            .wait_for_output(&format!("{command} --discard"), &refusal)
            .await?;
        let live = format!("log compare {} --discard --yes", dir.display());
        cluster
            .wait_for_output(&live, &["it was not set aside"])
            .await?;

        let (_, admin) = cluster.clients()?;
        admin
            .create_topic("brief", 1, 1, &[("retention.ms", "1")])
            .await?;
        let elsewhere = format!("{command} --restore --discard --topic brief");
        cluster
            .wait_for_output(&elsewhere, &["older than the retention of brief"])
            .await?;

        let path = saved.to_string_lossy();
        for (last_flag, restored) in [("--restore", 1), ("--restore", 0), ("--discard", 0)] {
            let output = cluster
                .trimaran(&["log", "compare", &path, "--json", last_flag])
                .await?;
            let outcome: serde_json::Value = serde_json::from_str(&output)?;
            ensure!(outcome["restored_records"] == restored, "{outcome}");
            ensure!(outcome["ranges"][1]["state"] == "restored", "{outcome}");
        }
        let offsets = read_offsets(cluster).await?;
        ensure!(offsets == [0, 1, 3, 4, 5], "{offsets:?}");
        ensure!(!saved.exists());
        until("health to omit the log", TIMEOUT, async || {
            let health = cluster.wait_for_health(1, "HEALTHY", &[]).await?;
            Ok((!health.contains("-stray")).then_some(()))
        })
        .await
    });
}

/// Creates a topic with one replica, and writes each of four records as its own batch.
async fn write_four_batches(cluster: &Cluster, settings: &[(&str, &str)]) -> Result<PathBuf> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 1, settings).await?;
    for _ in 0..4 {
        write_one(&rest, TOPIC, 0).await?;
    }
    wait_for_replica_dir(cluster, NodeName::Broker(1)).await
}

/// Restarts the only broker after a change to its files.
async fn restart_after(
    cluster: &mut Cluster,
    change: impl FnOnce() -> std::io::Result<()>,
) -> Result<()> {
    let broker = NodeName::Broker(1);
    cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
    change()?;
    cluster.restart(broker).await
}

/// Waits until the only replica is offline, accepts the loss, and returns the offset of the next record.
async fn accept_loss_and_write(cluster: &mut Cluster, dir: &Path) -> Result<i64> {
    cluster
        .wait_for_health(1, "CRITICAL", &[LOSS_MARKER])
        .await?;
    restart_after(cluster, || std::fs::write(dir.join(LOSS_MARKER), "")).await?;
    let (rest, admin) = cluster.clients()?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    Ok(write_one(&rest, TOPIC, 0).await?.0)
}

fn damage_first_segment(dir: &Path, position: impl FnOnce(usize) -> usize) -> std::io::Result<()> {
    let segment = dir.join(FIRST_SEGMENT);
    let mut bytes = std::fs::read(&segment)?;
    let position = position(bytes.len());
    bytes[position] ^= 1;
    std::fs::write(&segment, bytes)
}

#[test]
fn loss_marker_salvages_an_only_replica_that_is_still_in_service() {
    scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
        let dir = write_four_batches(cluster, &[("segment.ms", "1")]).await?;
        restart_after(cluster, || {
            damage_first_segment(&dir, |_| 30)?;
            std::fs::write(dir.join(LOSS_MARKER), "")
        })
        .await?;
        cluster
            .wait_for_health(1, "HEALTHY", &["lost offsets: 0"])
            .await?;
        ensure!(!dir.join(LOSS_MARKER).exists());
        let offsets = read_offsets(cluster).await?;
        ensure!(offsets == [1, 2, 3], "{offsets:?}");
        Ok(())
    });
}

#[test]
fn loss_marker_is_ignored_while_another_replica_is_in_sync() {
    scenario(&ClusterSpec::new(1, 2).short_sessions(), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 2, &[("min.insync.replicas", "1")])
            .await?;
        for _ in 0..4 {
            write_one(&rest, TOPIC, 0).await?;
        }
        let dir = wait_for_replica_dir(cluster, NodeName::Broker(1)).await?;
        restart_after(cluster, || {
            damage_first_segment(&dir, |length| length / 2 + 30)?;
            std::fs::write(dir.join(LOSS_MARKER), "")
        })
        .await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        ensure!(!dir.join(LOSS_MARKER).exists());
        cluster.compare_partition(TOPIC, 0, &[1, 2].map(NodeName::Broker))?;
        Ok(())
    });
}

#[test]
fn accepted_loss_keeps_the_start_offset() {
    scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
        let dir = write_four_batches(cluster, &[]).await?;
        let delete = [
            "topic",
            "delete-records",
            TOPIC,
            "--partition",
            "0",
            "--before",
            "3",
        ];
        cluster.trimaran(&delete).await?;
        restart_after(cluster, || {
            damage_first_segment(&dir, |length| length / 4 + 30)
        })
        .await?;
        let offset = accept_loss_and_write(cluster, &dir).await?;
        let offsets = read_offsets(cluster).await?;
        ensure!(offset == 4 && offsets == [3, 4], "{offsets:?}");
        Ok(())
    });
}

#[test]
fn accepted_loss_replaces_an_unreadable_topic_id_and_keeps_all_records() {
    scenario(&ClusterSpec::new(1, 1).short_sessions(), async |cluster| {
        let dir = write_four_batches(cluster, &[]).await?;
        restart_after(cluster, || {
            std::fs::write(dir.join("partition.metadata"), "")
        })
        .await?;
        let offset = accept_loss_and_write(cluster, &dir).await?;
        ensure!(offset == 4, "the log continues at {offset}");
        Ok(())
    });
}

#[test]
fn replica_without_its_oldest_segment_is_copied_again() {
    scenario(&ClusterSpec::new(1, 2).short_sessions(), async |cluster| {
        let ((rest, admin), broker) = (cluster.clients()?, NodeName::Broker(1));
        let settings = [("min.insync.replicas", "1"), ("segment.ms", "1")];
        admin.create_topic(TOPIC, 1, 2, &settings).await?;
        let dir = wait_for_replica_dir(cluster, broker).await?;
        let is_later_segment = |name: &str| name.ends_with(".log") && name != FIRST_SEGMENT;
        until("a second segment", TIMEOUT, async || {
            write_one(&rest, TOPIC, 0).await?;
            let mut names = std::fs::read_dir(&dir)?
                .flatten()
                .map(|entry| entry.file_name());
            Ok(names
                .any(|name| is_later_segment(&name.to_string_lossy()))
                .then_some(()))
        })
        .await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
        std::fs::remove_file(dir.join(FIRST_SEGMENT))?;
        cluster.restart(broker).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        ensure!(
            dir.join(FIRST_SEGMENT).exists(),
            "the oldest records were not restored"
        );
        cluster.compare_partition(TOPIC, 0, &[broker, NodeName::Broker(2)])?;
        Ok(())
    });
}
