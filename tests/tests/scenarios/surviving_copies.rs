//! One replica has lost records or has other settings. The others never destroy their copies because of it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::{Admin, end_offset, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::{BrokerId, Offset, PartitionIndex};

use super::outdated_disk::{
    lead_from_the_copy, move_to, start_from_the_copy, stop, stop_and_copy_disk, write_until,
};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
const ONE: NodeName = NodeName::Broker(1);
const TWO: NodeName = NodeName::Broker(2);
const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// Writes to a topic on brokers 1 and 2, after the copy of broker 1's disk has got its first record. Returns the
/// ends of the copy and of the topic.
async fn outdate_the_copy(cluster: &mut Cluster, admin: &Admin) -> Result<(Offset, Offset)> {
    admin
        .create_topic(TOPIC, 1, 2, &[("min.insync.replicas", "1")])
        .await?;
    let copied = write_until(admin, TOPIC, Offset(0)).await?;
    stop_and_copy_disk(cluster, admin).await?;
    cluster.restart(ONE).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let end = write_until(admin, TOPIC, Offset(9)).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    Ok((copied, end))
}

/// Leaves broker 2 without knowledge of what was committed, as a crash just after a write does.
fn forget_high_watermarks(cluster: &Cluster) -> Result<()> {
    let logs = cluster.node(TWO)?.data_path().join("logs");
    Ok(std::fs::remove_file(
        logs.join("replication-offset-checkpoint"),
    )?)
}

async fn wait_for_end(cluster: &Cluster, admin: &Admin, end: Offset) -> Result<()> {
    until("the expected end", TIMEOUT, async || {
        let broker = cluster.node(ONE)?.address();
        let offsets = end_offset(admin.rest(), broker, TOPIC, PartitionIndex(0)).await?;
        ensure!(offsets.end_offset == end, "{offsets:?}");
        Ok(Some(()))
    })
    .await
}

#[test]
fn replica_outside_the_isr_leads_if_the_last_leader_returns_with_an_older_log() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        let (_, end) = outdate_the_copy(cluster, &admin).await?;
        stop(cluster, &admin, 2).await?;
        forget_high_watermarks(cluster)?;
        cluster.kill(ONE)?;
        until("the loss of the leader", TIMEOUT, async || {
            let log = cluster.node(NodeName::Controller(1))?.log();
            Ok(log.contains("fenced a broker broker=1").then_some(()))
        })
        .await?;
        cluster.restart(TWO).await?;
        start_from_the_copy(cluster).await?;

        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        wait_for_end(cluster, &admin, end).await?;
        cluster.compare_partition(TOPIC, 0, &[ONE, TWO])?;
        ensure!(cluster.renamed_replica_dirs(TWO, TOPIC, 0)?.is_empty());
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        Ok(())
    });
}

#[test]
fn late_replica_saves_its_tail_until_the_partition_starts_after_it() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        let (copied, end) = outdate_the_copy(cluster, &admin).await?;
        lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
        let batches = cluster.stored_batches(TOPIC, 0, TWO)?;
        forget_high_watermarks(cluster)?;
        cluster.restart(TWO).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;

        let offsets = format!("the offsets {copied} to {}", end.plus(-1));
        cluster
            .wait_for_health(1, "HEALTHY", &["logs/*-tail", &offsets])
            .await?;
        let tail = cluster
            .renamed_replica_dirs(TWO, TOPIC, 0)?
            .pop()
            .context("no saved tail")?;
        let tail = cluster.replica_dir(TWO, TOPIC, 0)?.with_file_name(tail);
        let lost = batches
            .iter()
            .filter(|batch| batch.header().base_offset >= copied);
        let expected: Vec<u8> = lost.flat_map(|batch| batch.bytes().to_vec()).collect();
        ensure!(std::fs::read(tail.join(format!("{:020}.log", copied.0)))? == expected);

        // A broker lists its tails only after it has deleted the expired ones.
        let retention = ["config", "set", "--broker=2", "log.retention.ms=1"];
        cluster.trimaran(&retention).await?;
        stop(cluster, &admin, 2).await?;
        cluster.restart(TWO).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        cluster.wait_for_health(1, "HEALTHY", &[&offsets]).await?;

        write_until(&admin, TOPIC, end).await?;
        let before = format!("--before={end}");
        cluster
            .trimaran(&["topic", "delete-records", TOPIC, "--partition=0", &before])
            .await?;
        // The records are deleted, but their report remains until an operator discards it.
        let report = ["were deleted before they were restored", &offsets];
        cluster.wait_for_health(1, "HEALTHY", &report).await?;
        let report = only_set_aside_dir(cluster, TWO)?;
        ensure!(std::fs::read_dir(&report)?.count() == 1 && !tail.exists());
        let output = compare(cluster, &report, &["--discard", "--yes"]).await?;
        ensure!(
            output.contains("the saved records were deleted"),
            "{output}"
        );
        ensure!(!report.exists());
        Ok(())
    });
}

/// Returns the one directory of the partition that the broker has set aside.
fn only_set_aside_dir(cluster: &Cluster, broker: NodeName) -> Result<PathBuf> {
    let logs = std::fs::read_dir(cluster.node(broker)?.data_path().join("logs"))?;
    let mut dirs: Vec<PathBuf> = logs.flatten().map(|entry| entry.path()).collect();
    dirs.retain(|dir| {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("orders-0.") && !name.ends_with("-delete")
    });
    ensure!(dirs.len() == 1, "{dirs:?}");
    Ok(dirs.remove(0))
}

async fn compare(cluster: &Cluster, dir: &Path, flags: &[&str]) -> Result<String> {
    let dir = dir.to_string_lossy();
    cluster
        .trimaran(&[&["log", "compare", &dir], flags].concat())
        .await
}

/// Salvages the log of broker 1, which loses offset 1. Broker 2 is down, and has that record.
async fn salvage_without_the_follower(cluster: &mut Cluster, admin: &Admin) -> Result<()> {
    write_segments(admin, &[1, 2]).await?;
    stop(cluster, admin, 2).await?;
    write_until(admin, TOPIC, Offset(3)).await?;
    cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
    let dir = cluster.replica_dir(ONE, TOPIC, 0)?;
    let segment = dir.join("00000000000000000001.log");
    let mut bytes = std::fs::read(&segment)?;
    bytes[30] ^= 1;
    std::fs::write(segment, bytes)?;
    std::fs::write(dir.join("accept-data-loss"), "")?;
    cluster.restart(ONE).await?;
    write_until(admin, TOPIC, Offset(4)).await.map(drop)
}

#[test]
fn follower_from_before_a_salvage_sets_its_log_aside_and_copies_the_salvaged_one() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        salvage_without_the_follower(cluster, &admin).await?;
        // The second start must not set the new copy aside.
        for _ in 0..2 {
            cluster.restart(TWO).await?;
            let report = ["logs/*_unmatched-damaged: 1", "in a salvage"];
            cluster.wait_for_health(1, "DEGRADED", &report).await?;
            admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
            cluster.compare_partition(TOPIC, 0, &[ONE, TWO])?;
            stop(cluster, &admin, 2).await?;
        }
        cluster.restart(TWO).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        let copy = cluster.replica_dir(TWO, TOPIC, 0)?;
        move_to(&admin, TOPIC, 0, &[1]).await?;
        let original = until("the deletion of the copy", TIMEOUT, async || {
            ensure!(!copy.exists());
            only_set_aside_dir(cluster, TWO).map(Some)
        })
        .await?;
        let drained = cluster.trimaran(&["broker", "drain", "2"]).await;
        let error = format!("{:#}", drained.err().context("the drain has succeeded")?);
        ensure!(error.contains("the only copy of some records"), "{error}");

        let output = compare(cluster, &original, &["--restore", "--discard"]).await?;
        ensure!(output.contains("restored 1 record "), "{output}");
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}

#[test]
fn records_of_an_outdated_leader_survive_a_recovered_log_that_starts_after_their_offsets() {
    for is_moved in [false, true] {
        scenario(&ClusterSpec::new(1, 2), async |cluster| {
            let (_, admin) = cluster.clients()?;
            let (copied, end) = outdate_the_copy(cluster, &admin).await?;
            let before = format!("--before={}", end.plus(-1));
            cluster
                .trimaran(&["topic", "delete-records", TOPIC, "--partition=0", &before])
                .await?;
            lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
            write_until(&admin, TOPIC, copied).await?;
            cluster.restart(TWO).await?;
            cluster
                .wait_for_health(2, "CRITICAL", &["elect --recover"])
                .await?;
            if is_moved {
                stop(cluster, &admin, 1).await?;
            }
            cluster
                .trimaran(&["elect", "--recover", "orders-0"])
                .await?;
            if is_moved {
                move_to(&admin, TOPIC, 0, &[2]).await?;
                cluster.restart(ONE).await?;
                return cluster
                    .wait_for_health(2, "HEALTHY", &["logs/*-stray"])
                    .await
                    .map(drop);
            }
            cluster
                .wait_for_health(2, "CRITICAL", &["broker 1: committed records"])
                .await?;
            cluster
                .trimaran(&["elect", "--discard", "orders-0"])
                .await?;
            admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
            // A broker lists its tails only after it has deleted the obsolete ones.
            stop(cluster, &admin, 1).await?;
            cluster.restart(ONE).await?;
            cluster
                .wait_for_health(2, "HEALTHY", &["logs/*-tail"])
                .await?;
            let output =
                compare(cluster, &only_set_aside_dir(cluster, ONE)?, &["--restore"]).await?;
            ensure!(output.contains("restored 1 record "), "{output}");
            Ok(())
        });
    }
}

#[test]
fn follower_that_was_moved_while_down_keeps_its_copy_of_a_salvaged_record() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        salvage_without_the_follower(cluster, &admin).await?;
        move_to(&admin, TOPIC, 0, &[1]).await?;
        cluster.restart(TWO).await?;
        cluster
            .wait_for_health(1, "DEGRADED", &["in a salvage"])
            .await?;
        let output = compare(cluster, &only_set_aside_dir(cluster, TWO)?, &[]).await?;
        ensure!(output.contains("orders-0 lacks 1 record;"), "{output}");
        Ok(())
    });
}

#[test]
fn loss_stays_reported_if_the_replica_with_the_committed_records_is_emptied_or_removed() {
    for is_emptied in [true, false] {
        scenario(&ClusterSpec::new(1, 2), async |cluster| {
            let (rest, admin) = cluster.clients()?;
            let (copied, _) = outdate_the_copy(cluster, &admin).await?;
            lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
            cluster.restart(TWO).await?;
            let cause = ["broker 2 keeps committed records"];
            cluster.wait_for_health(1, "CRITICAL", &cause).await?;
            stop(cluster, &admin, 2).await?;
            if is_emptied {
                cluster.node_mut(TWO)?.wipe()?;
                cluster.restart(TWO).await?;
                admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
            } else {
                move_to(&admin, TOPIC, 0, &[1]).await?;
            }
            let report = ["broker 2 had committed records", "elect --discard orders-0"];
            cluster.wait_for_health(1, "CRITICAL", &report).await?;
            ensure!(write_one(&rest, TOPIC, 0).await.is_err());
            cluster
                .trimaran(&["elect", "--discard", "orders-0"])
                .await?;
            write_until(&admin, TOPIC, copied).await.map(drop)
        });
    }
}

#[test]
fn damaged_log_that_was_set_aside_before_an_election_is_compared_with_its_winner() {
    // A replica sets its log aside only while the metadata names a leader, so the paused one must keep its session.
    let spec = ClusterSpec::new(1, 2)
        .controller_setting("broker.session.timeout.ms", 120_000)
        .broker_setting("broker.session.timeout.ms", 120_000);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        outdate_the_copy(cluster, &admin).await?;
        cluster.kill(TWO)?;
        admin.wait_for_isr_without(TOPIC, 2, TIMEOUT).await?;
        cluster.node_mut(ONE)?.pause()?;
        let segment = cluster.replica_dir(TWO, TOPIC, 0)?.join(FIRST_SEGMENT);
        let mut bytes = std::fs::read(&segment)?;
        bytes[30] ^= 1;
        std::fs::write(segment, bytes)?;
        cluster.node_mut(TWO)?.start()?;
        until("the quarantine", TIMEOUT, async || {
            only_set_aside_dir(cluster, TWO).map(Some)
        })
        .await?;

        cluster.kill(ONE)?;
        start_from_the_copy(cluster).await?;
        let report = ["logs/*_unmatched-damaged: 1"];
        cluster
            .wait_for_health(1, "DEGRADED", &report)
            .await
            .map(drop)
    });
}

#[test]
fn writes_resume_when_the_leader_returns_with_its_current_disk() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        let (_, end) = outdate_the_copy(cluster, &admin).await?;
        let data = cluster.node(ONE)?.data_path().to_owned();
        let [copy, older, current] = ["copy", "older", "current"].map(|it| data.with_extension(it));
        std::fs::rename(&copy, &older)?;
        stop_and_copy_disk(cluster, &admin).await?;
        std::fs::rename(&copy, &current)?;
        std::fs::rename(&older, &copy)?;
        cluster.restart(ONE).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
        cluster.restart(TWO).await?;
        let cause = ["broker 2 keeps committed records"];
        cluster.wait_for_health(1, "CRITICAL", &cause).await?;

        std::fs::rename(&current, &copy)?;
        cluster.kill(ONE)?;
        start_from_the_copy(cluster).await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        wait_for_end(cluster, &admin, end).await
    });
}

#[test]
fn writes_stay_rejected_while_the_replica_with_the_committed_records_is_down() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let (copied, _) = outdate_the_copy(cluster, &admin).await?;
        lead_from_the_copy(cluster, &admin, &[TOPIC]).await?;
        cluster.restart(TWO).await?;
        let cause = ["broker 2 keeps committed records"];
        cluster.wait_for_health(1, "CRITICAL", &cause).await?;
        stop(cluster, &admin, 2).await?;
        cluster.wait_for_health(1, "CRITICAL", &cause).await?;
        ensure!(write_one(&rest, TOPIC, 0).await.is_err());

        cluster
            .trimaran(&["elect", "--discard", "orders-0"])
            .await?;
        let end = write_until(&admin, TOPIC, copied).await?;
        ensure!(end == copied.plus(1), "a rejected write was stored: {end}");
        Ok(())
    });
}

/// Creates a topic whose every record has a segment of its own, and writes three.
async fn write_segments(admin: &Admin, replicas: &[u32]) -> Result<()> {
    let settings = [("min.insync.replicas", "1"), ("segment.ms", "1")];
    admin
        .create_topic(TOPIC, 1, replicas.len().try_into()?, &settings)
        .await?;
    move_to(admin, TOPIC, 0, replicas).await?;
    for offset in 0..3 {
        tokio::time::sleep(Duration::from_millis(5)).await;
        write_until(admin, TOPIC, Offset(offset)).await?;
    }
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await
}

#[test]
fn last_leader_without_its_oldest_segment_copies_it_from_a_replica_outside_the_isr() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        write_segments(&admin, &[1, 2]).await?;
        stop(cluster, &admin, 2).await?;
        cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
        let dir = cluster.replica_dir(ONE, TOPIC, 0)?;
        for file in [FIRST_SEGMENT, "leader-epoch-checkpoint"] {
            std::fs::remove_file(dir.join(file))?;
        }
        cluster.restart(ONE).await?;
        cluster
            .wait_for_health(1, "CRITICAL", &["has lost its oldest segments"])
            .await?;

        cluster.restart(TWO).await?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        ensure!(dir.join(FIRST_SEGMENT).exists());
        cluster.compare_partition(TOPIC, 0, &[ONE, TWO])?;
        Ok(())
    });
}

#[test]
fn only_replica_reports_its_lost_oldest_segment_until_an_operator_accepts_the_loss() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let (_, admin) = cluster.clients()?;
        write_segments(&admin, &[1]).await?;
        let dir = cluster.replica_dir(ONE, TOPIC, 0)?;
        cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
        std::fs::remove_file(dir.join(FIRST_SEGMENT))?;
        for offset in [3, 4] {
            cluster.restart(ONE).await?;
            write_until(&admin, TOPIC, Offset(offset)).await?;
            let report = ["has lost its oldest segments", "accept-data-loss"];
            cluster.wait_for_health(1, "CRITICAL", &report).await?;
            cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
        }
        std::fs::write(dir.join("accept-data-loss"), "")?;
        for _ in 0..2 {
            cluster.restart(ONE).await?;
            cluster.wait_for_health(1, "HEALTHY", &[]).await?;
            cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
        }
        cluster.restart(ONE).await
    });
}

#[test]
fn only_replica_without_its_oldest_segment_makes_no_other_broker_forget_it() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (_, admin) = cluster.clients()?;
        write_segments(&admin, &[1, 2]).await?;
        stop(cluster, &admin, 2).await?;
        move_to(&admin, TOPIC, 0, &[1]).await?;
        cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
        let dir = cluster.replica_dir(ONE, TOPIC, 0)?;
        std::fs::remove_file(dir.join(FIRST_SEGMENT))?;
        cluster.restart(ONE).await?;
        write_until(&admin, TOPIC, Offset(3)).await?;

        // The former replica keeps its log.
        cluster.restart(TWO).await?;
        let logs = std::fs::read_dir(cluster.node(TWO)?.data_path().join("logs"))?;
        let mut logs = logs.flatten().map(|entry| entry.path());
        let stray = logs.find(|path| path.to_string_lossy().ends_with("committed-stray"));
        let stray = stray.context("no stray log")?;
        ensure!(stray.join(FIRST_SEGMENT).exists());

        // A move waits until the segment is back.
        admin.reassign(TOPIC, 0, &[2]).await?;
        admin.create_topic("control", 1, 1, &[]).await?;
        move_to(&admin, "control", 0, &[1]).await?;
        write_until(&admin, "control", Offset::ZERO).await?;
        move_to(&admin, "control", 0, &[2]).await?;
        ensure!(admin.partition(TOPIC, 0).await?.leader == Some(BrokerId(1)));
        let report = ["has lost its oldest segments"];
        cluster.wait_for_health(1, "CRITICAL", &report).await?;
        cluster.node_mut(ONE)?.terminate(TIMEOUT).await?;
        std::fs::copy(stray.join(FIRST_SEGMENT), dir.join(FIRST_SEGMENT))?;
        cluster.restart(ONE).await?;
        admin.wait_for_replicas(TOPIC, 0, &[2], TIMEOUT).await?;
        let batches = cluster.stored_batches(TOPIC, 0, TWO)?;
        ensure!(batches[0].header().base_offset == Offset::ZERO);
        Ok(())
    });
}

#[test]
fn follower_applies_no_retention_of_its_own() {
    let spec = ClusterSpec::new(1, 2)
        .broker_setting("log.retention.check.interval.ms", 100)
        .broker_setting("log.initial.task.delay.ms", 0);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        write_segments(&admin, &[1, 2]).await?;
        until("broker 1 to lead", TIMEOUT, async || {
            cluster.trimaran(&["elect", "orders-0"]).await?;
            Ok((admin.partition(TOPIC, 0).await?.leader == Some(BrokerId(1))).then_some(()))
        })
        .await?;
        cluster
            .trimaran(&["config", "set", "--broker=2", "log.retention.ms=1"])
            .await?;

        // Each expiry in a topic that broker 2 leads shows a whole round of its retention.
        admin.create_topic("control", 1, 1, &[]).await?;
        move_to(&admin, "control", 0, &[2]).await?;
        for offset in 0..2 {
            let end = write_until(&admin, "control", Offset(offset)).await?;
            let segment = cluster
                .replica_dir(TWO, "control", 0)?
                .join(format!("{:020}.log", end.0 - 1));
            until("the expiry of the control", TIMEOUT, async || {
                Ok((!segment.exists()).then_some(()))
            })
            .await?;
        }
        ensure!(
            cluster
                .replica_dir(TWO, TOPIC, 0)?
                .join(FIRST_SEGMENT)
                .exists()
        );
        cluster.compare_partition(TOPIC, 0, &[ONE, TWO])?;
        Ok(())
    });
}
