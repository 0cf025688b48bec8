//! A salvage in either cluster never costs the other one its records or positions.

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use trimaran_api::rest::mirrors::{FailoverVerdict, MirrorState, MirrorStatus};
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_tests::until;

use super::mirrors::{
    TIMEOUT, expect_offset, expect_records, identical, post, run, wait_for_status,
    with_two_clusters,
};
use super::outdated_disk::{copy_disk, restart_from_the_copy};
use super::standbys::{create, reverse, wait_for_cut};

const BROKER: NodeName = NodeName::Broker(1);
/// The stored form of the base64 value `0001`.
const SECOND_VALUE: &[u8] = &[0xd3, 0x4d, 0x35];

/// Writes each value in a batch of its own, with a key of its own.
async fn write(cluster: &Cluster, values: std::ops::Range<i64>) -> Result<()> {
    for value in values {
        let records = json!([{ "key": format!("k{value:03}"), "value": format!("{value:04}") }]);
        let body = json!({ "records": records });
        let response = post(cluster, "/topics/orders/partitions/0", body).await?;
        ensure!(response.body["offsets"][0]["offset"].is_i64(), "{response}");
    }
    Ok(())
}

/// Damages the batches of a topic that contain `content`, and lets the broker salvage the rest.
async fn salvage(cluster: &mut Cluster, topic: &str, content: &[u8]) -> Result<()> {
    salvage_segment(cluster, topic, 0, content).await
}

async fn salvage_segment(
    cluster: &mut Cluster,
    topic: &str,
    base: i64,
    content: &[u8],
) -> Result<()> {
    cluster.node_mut(BROKER)?.terminate(TIMEOUT).await?;
    let mut has_damaged = false;
    for dir in (0..).map_while(|index| cluster.replica_dir(BROKER, topic, index).ok()) {
        let segment = dir.join(format!("{base:020}.log"));
        let intact = std::fs::read(&segment).unwrap_or_default();
        let mut bytes = intact.clone();
        for at in (0..intact.len()).filter(|at| intact[*at..].starts_with(content)) {
            bytes[at] ^= 1;
        }
        if bytes != intact {
            std::fs::write(segment, bytes)?;
            std::fs::write(dir.join("accept-data-loss"), "")?;
            has_damaged = true;
        }
    }
    ensure!(has_damaged);
    cluster.restart(BROKER).await
}

fn is_ready(status: &MirrorStatus) -> bool {
    status.failover.as_ref().map(|it| it.verdict) == Some(FailoverVerdict::Ready)
}

async fn start_standby(main: &Cluster, standby: &Cluster, topic: &str, mirror: &str) -> Result<()> {
    run(main, &format!("topic create orders -p 1{topic}")).await?;
    write(main, 0..4).await?;
    run(main, "group seek billing --topic orders --to 3").await?;
    create(main, standby, mirror).await?;
    expect_records(standby, "orders", identical(0..4)).await?;
    expect_offset(standby, 3).await
}

#[test]
fn a_salvaged_copy_is_not_ready_until_it_has_been_copied_again() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        // The second salvage loses an offset that the metadata already lists.
        for _ in 0..2 {
            run(standby, "mirror pause m").await?;
            salvage(standby, "orders", SECOND_VALUE).await?;
            expect_records(standby, "orders", [(0, 0), (2, 2), (3, 3)].into_iter()).await?;
            wait_for_status(standby, |it| it.topics[0].partitions[0].is_copied_again).await?;
            run(standby, "mirror resume m").await?;
            wait_for_status(standby, is_ready).await?;
        }
        run(standby, "mirror failover m --yes").await?;
        expect_records(standby, "orders", identical(0..4)).await
    });
}

#[test]
fn a_salvaged_copy_that_keeps_deleted_records_is_not_promoted() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--keep-deleted-records").await?;
        salvage(standby, "orders", SECOND_VALUE).await?;
        let cause = "a salvage has lost offsets 1 to 1 of orders-0";
        wait_for_status(standby, |it| it.errors.iter().any(|it| it.contains(cause))).await?;
        let request = json!({ "quiet_ms": 200, "timeout_ms": 1_000 });
        let response = post(standby, "/v1/mirrors/m/promote", request).await?;
        ensure!(
            !response.is_success() && response.to_string().contains("a salvage"),
            "{response}"
        );
        Ok(())
    });
}

#[test]
fn a_reversal_fills_the_holes_of_a_salvaged_main_cluster() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        run(standby, "mirror failover m --yes").await?;
        salvage(main, "orders", SECOND_VALUE).await?;
        expect_records(main, "orders", [(0, 0), (2, 2), (3, 3)].into_iter()).await?;
        reverse(main, standby).await?;
        run(main, "mirror promote m --yes").await?;
        expect_records(main, "orders", identical(0..4)).await
    });
}

#[test]
fn a_second_copy_does_not_replace_records_that_the_source_has_lost() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, " -c cleanup.policy=compact", "--standby").await?;
        run(standby, "mirror failover m --yes").await?;
        // A compacted partition that has diverged needs a second copy.
        write(main, 9..10).await?;
        salvage(standby, "orders", SECOND_VALUE).await?;
        expect_records(standby, "orders", [(0, 0), (2, 2), (3, 3)].into_iter()).await?;
        reverse(main, standby).await?;
        for _ in 0..2 {
            let status = wait_for_status(main, |it| it.state == MirrorState::Stopped).await?;
            let problem = status.topics[0].partitions[0].problem.clone();
            let problem = problem.context("the stop has no cause")?;
            ensure!(problem.contains("the record at offset 1,"), "{problem}");
            expect_records(main, "orders", identical(0..4)).await?;
            run(main, "mirror resume m").await?;
        }
        wait_for_status(main, |it| it.state == MirrorState::Stopped).await?;
        run(main, "mirror resume m --accept-loss").await?;
        write(standby, 4..5).await?;
        expect_records(main, "orders", identical(0..5)).await
    });
}

#[test]
fn a_copy_continues_with_its_last_batch_although_the_source_has_lost_that() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        // The stored form of the value `0003`.
        salvage(main, "orders", &[0xd3, 0x4d, 0x37]).await?;
        let status = wait_for_status(standby, |it| it.state == MirrorState::Stopped).await?;
        let problem = status.topics[0].partitions[0].problem.clone();
        let problem = problem.context("the stop has no cause")?;
        ensure!(
            problem.contains("lost the record at offset 3,"),
            "{problem}"
        );
        run(standby, "mirror resume m --accept-loss").await?;
        write(main, 4..5).await?;
        expect_records(standby, "orders", identical(0..5)).await
    });
}

#[test]
fn accepting_a_lost_last_batch_does_not_accept_a_later_deletion() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        salvage(main, "orders", &[0xd3, 0x4d, 0x37]).await?;
        wait_for_status(standby, |it| it.state == MirrorState::Stopped).await?;
        // The source deletes records that no group has read, before the copy continues.
        write(main, 4..8).await?;
        run(main, "topic delete-records orders -p 0 --before 6").await?;
        run(standby, "mirror resume m --accept-loss").await?;
        wait_for_status(standby, |status| {
            let problem = &status.topics[0].partitions[0].problem;
            status.state == MirrorState::Stopped
                && problem
                    .as_ref()
                    .is_some_and(|it| it.contains("deleted offsets 4 to 5"))
        })
        .await?;
        run(standby, "mirror resume m --accept-loss").await?;
        expect_offsets(standby, 6..8).await
    });
}

/// Writes four records in a segment each, and waits until the standby has them.
async fn copy_four_segments(main: &Cluster, standby: &Cluster, mirror: &str) -> Result<()> {
    run(main, "topic create orders -p 1 -c segment.ms=1").await?;
    write(main, 0..1).await?;
    create(main, standby, mirror).await?;
    for next in 1..4 {
        expect_offsets(standby, 0..next).await?;
        write(main, next..next + 1).await?;
    }
    expect_offsets(standby, 0..4).await
}

/// Waits until the topic has exactly these offsets. Unlike one HTTP request, the command reads across segments.
async fn expect_offsets(cluster: &Cluster, offsets: impl IntoIterator<Item = i64>) -> Result<()> {
    let expected: Vec<String> = offsets.into_iter().map(|it| it.to_string()).collect();
    until(&format!("the offsets {expected:?}"), TIMEOUT, async || {
        let read = run(cluster, "consume orders --from earliest --template %o,").await?;
        ensure!(read.split_terminator(',').eq(&expected), "{read}");
        Ok(Some(()))
    })
    .await
}

/// Returns the offsets of the second copy, each followed by a comma.
async fn read_second_copy(cluster: &Cluster) -> Result<String> {
    let topics = run(cluster, "topic list").await?;
    let mut names = topics.split_whitespace();
    let name = names.find(|it| it.contains(".replacement-"));
    let name = name.context("there is no second copy")?;
    run(
        cluster,
        &format!("consume {name} --from earliest --template %o,"),
    )
    .await
}

/// Removes the segments before offset 2 from the only replica.
async fn lose_oldest_segments(cluster: &mut Cluster) -> Result<()> {
    cluster.node_mut(BROKER)?.terminate(TIMEOUT).await?;
    let dir = cluster.replica_dir(BROKER, "orders", 0)?;
    for offset in 0..2 {
        std::fs::remove_file(dir.join(format!("{offset:020}.log")))?;
    }
    cluster.restart(BROKER).await
}

#[test]
fn a_copy_keeps_the_oldest_segments_that_its_source_has_lost() {
    for mirror in ["--topics orders", "--standby"] {
        with_two_clusters((1, 1), async |main, standby| {
            copy_four_segments(main, standby, mirror).await?;
            lose_oldest_segments(main).await?;
            expect_offsets(main, 2..4).await?;
            // The copy adopts its source's start after each fetch, up to the start of the last cut.
            for next in 4..6 {
                write(main, next..next + 1).await?;
                expect_offsets(standby, 0..=next).await?;
                if mirror == "--standby" {
                    wait_for_cut(standby).await?;
                }
            }
            write(main, 6..7).await?;
            expect_offsets(standby, 0..7).await
        });
    }
}

#[test]
fn an_interrupted_second_copy_does_not_replace_the_segments_that_the_source_has_lost() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create orders -p 1 -c segment.ms=1").await?;
        let padding = "AAAA".repeat(50_000);
        for value in 0..8 {
            let records = json!([{ "value": format!("{value:04}{padding}") }]);
            post(
                main,
                "/topics/orders/partitions/0",
                json!({ "records": records }),
            )
            .await?;
            expect_offsets(main, 0..=value).await?;
        }
        create(main, standby, "--standby").await?;
        expect_offsets(standby, 0..8).await?;
        run(standby, "mirror pause m").await?;
        lose_oldest_segments(main).await?;
        salvage_segment(standby, "orders", 2, &[0xd3, 0x4d, 0x36]).await?;
        // The throttle delays the fetch after which the second copy would adopt its source's start.
        run(standby, "mirror update m --throttle 20KiB").await?;
        run(standby, "mirror resume m").await?;
        until("a record in the second copy", TIMEOUT, async || {
            let offsets = read_second_copy(standby).await?;
            Ok(offsets.starts_with("2,").then_some(()))
        })
        .await?;
        run(standby, "mirror update m --throttle 100MiB").await?;
        wait_for_status(standby, |it| it.state == MirrorState::Stopped).await?;
        expect_offsets(standby, [0, 1, 3, 4, 5, 6, 7]).await
    });
}

#[test]
fn a_second_copy_does_not_replace_the_oldest_segments_that_the_source_has_lost() {
    with_two_clusters((1, 1), async |main, standby| {
        copy_four_segments(main, standby, "--standby").await?;
        run(standby, "mirror pause m").await?;
        lose_oldest_segments(main).await?;
        // The stored form of the value `0002`. Its hole makes the standby copy the partition again.
        salvage_segment(standby, "orders", 2, &[0xd3, 0x4d, 0x36]).await?;
        run(standby, "mirror resume m").await?;
        let status = wait_for_status(standby, |it| it.state == MirrorState::Stopped).await?;
        let problem = status.topics[0].partitions[0].problem.clone();
        let problem = problem.context("the stop has no cause")?;
        ensure!(problem.contains("the record at offset 0,"), "{problem}");
        expect_offsets(standby, [0, 1, 3]).await?;

        // Now only the second copy has offset 2.
        main.kill_all()?;
        for accepts_loss in [true, false] {
            let request = json!({ "accept_loss": accepts_loss });
            let response = post(standby, "/v1/mirrors/m/resume", request).await?;
            ensure!(
                response.to_string().contains("would delete a second copy"),
                "{response}"
            );
        }
        run(standby, "mirror failover m --yes").await?;
        ensure!(read_second_copy(standby).await? == "2,3,");
        main.restart_all().await
    });
}

#[test]
fn a_copy_that_is_behind_waits_for_the_segments_that_its_source_has_lost() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create orders -p 1 -c segment.ms=1").await?;
        write(main, 0..1).await?;
        create(main, standby, "--standby").await?;
        expect_offsets(standby, 0..1).await?;
        run(standby, "mirror pause m").await?;
        for next in 1..4 {
            write(main, next..next + 1).await?;
            expect_offsets(main, 0..=next).await?;
        }
        // The mirror would skip deleted records, because the only group has read them.
        run(main, "group seek billing --topic orders --to 4").await?;
        let dir = main.replica_dir(BROKER, "orders", 0)?;
        let paths = [0, 1].map(|offset| dir.join(format!("{offset:020}.log")));
        let contents = [std::fs::read(&paths[0])?, std::fs::read(&paths[1])?];
        lose_oldest_segments(main).await?;
        run(standby, "mirror resume m").await?;
        wait_for_status(standby, |it| it.state == MirrorState::Stopped).await?;

        main.node_mut(BROKER)?.terminate(TIMEOUT).await?;
        for (path, content) in paths.iter().zip(contents) {
            std::fs::write(path, content)?;
        }
        main.restart(BROKER).await?;
        expect_offsets(main, 0..4).await?;
        run(standby, "mirror resume m").await?;
        expect_offsets(standby, 0..4).await
    });
}

/// Fails over, and checks that the standby still has the position that its source has lost.
async fn expect_kept_position(main: &mut Cluster, standby: &Cluster, options: &str) -> Result<()> {
    main.kill_all()?;
    run(standby, &format!("mirror failover m --yes{options}")).await?;
    expect_offset(standby, 3).await?;
    main.restart_all().await
}

fn names_kept_group(status: &MirrorStatus) -> bool {
    let mut omissions = status.omissions.iter();
    omissions.any(|it| it.contains("may have lost") && it.ends_with("billing"))
}

#[test]
fn a_standby_keeps_the_positions_that_a_salvage_of_the_source_has_lost() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        wait_for_cut(standby).await?;
        salvage(main, "__consumer_offsets", b"billing").await?;
        wait_for_status(standby, names_kept_group).await?;
        wait_for_cut(standby).await?;
        expect_kept_position(main, standby, " --consistent").await
    });
}

#[test]
fn a_standby_keeps_the_positions_that_an_unclean_election_in_the_source_has_lost() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        wait_for_cut(standby).await?;
        main.node_mut(BROKER)?.terminate(TIMEOUT).await?;
        main.node_mut(BROKER)?.wipe()?;
        main.restart(BROKER).await?;
        for partition in ["orders-0", "__consumer_offsets-0"] {
            let elect = format!("elect {partition} --unclean");
            until("an unclean election", TIMEOUT, async || {
                run(main, &elect).await.map(Some)
            })
            .await?;
        }
        wait_for_status(standby, names_kept_group).await?;
        expect_kept_position(main, standby, "").await
    });
}

#[test]
fn a_standby_keeps_the_positions_that_a_snapshot_of_the_sources_broker_lacks() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create orders -p 1").await?;
        write(main, 0..1).await?;
        run(main, "group seek audit --topic orders --to 1").await?;
        copy_disk(main)?;
        write(main, 1..4).await?;
        run(main, "group seek billing --topic orders --to 3").await?;
        create(main, standby, "--standby").await?;
        expect_records(standby, "orders", identical(0..4)).await?;
        expect_offset(standby, 3).await?;
        wait_for_cut(standby).await?;
        restart_from_the_copy(main).await?;
        wait_for_status(standby, names_kept_group).await?;
        expect_kept_position(main, standby, "").await
    });
}

#[test]
fn a_topic_that_was_created_again_does_not_keep_deleted_groups() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create scratch -p 1").await?;
        start_standby(main, standby, "", "--standby").await?;
        wait_for_cut(standby).await?;
        run(main, "topic delete scratch --yes").await?;
        run(main, "topic create scratch -p 1").await?;
        wait_for_status(standby, |it| it.state == MirrorState::Stopped).await?;
        run(main, "group delete billing").await?;
        until("the deletion of the group", TIMEOUT, async || {
            let groups = run(standby, "group list").await?;
            Ok((!groups.contains("billing")).then_some(()))
        })
        .await
    });
}

#[test]
fn a_standby_keeps_the_positions_that_the_source_has_lost_with_its_oldest_segment() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby, "", "--standby").await?;
        wait_for_cut(standby).await?;
        run(main, "topic alter __consumer_offsets --set segment.ms=1").await?;
        let dir = main.replica_dir(BROKER, "__consumer_offsets", 0)?;
        until("a second segment", TIMEOUT, async || {
            run(main, "group seek audit --topic orders --to 1").await?;
            let files = std::fs::read_dir(&dir)?.flatten();
            let segments = files.filter(|it| it.path().extension().is_some_and(|it| it == "log"));
            Ok((segments.count() > 1).then_some(()))
        })
        .await?;
        main.node_mut(BROKER)?.terminate(TIMEOUT).await?;
        std::fs::remove_file(dir.join(format!("{:020}.log", 0)))?;
        main.restart(BROKER).await?;
        wait_for_status(standby, names_kept_group).await?;
        expect_kept_position(main, standby, "").await
    });
}
