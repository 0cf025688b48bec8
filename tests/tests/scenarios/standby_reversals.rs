//! Reversals and rejoins of some topics, and after the other cluster has deleted what they would rely on.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::mirrors::{FailoverVerdict, MirrorState, MirrorStatus};
use trimaran_tests::cluster::{Cluster, NodeName};

use super::mirrors::{
    expect_records, identical, post, run, wait_for_status, with_two_clusters, write,
};
use super::standby_roles::copy_directory;
use super::standbys::{copy_beyond_the_cut, create, expect_diverged, reverse, wait_for_cut};

async fn start_standby(main: &Cluster, standby: &Cluster) -> Result<()> {
    for topic in ["orders", "pilot"] {
        run(main, &format!("topic create {topic} -p 1")).await?;
        write(main, topic, 0..2).await?;
    }
    create(main, standby, "--standby").await?;
    wait_for_cut(standby).await
}

enum Direction {
    Save,
    Restore,
}

/// Copies the volumes of a cluster to or from `snapshots`, while it is down.
async fn copy_volumes(cluster: &mut Cluster, snapshots: &Path, direction: Direction) -> Result<()> {
    cluster.kill_all()?;
    for name in cluster.names() {
        let (live, saved) = (
            cluster.node(name)?.data_path(),
            snapshots.join(name.to_string()),
        );
        match direction {
            Direction::Save => copy_directory(live, &saved)?,
            Direction::Restore => {
                std::fs::remove_dir_all(live)?;
                copy_directory(&saved, live)?;
            }
        }
    }
    cluster.restart_all().await
}

fn verdict(status: &MirrorStatus) -> Option<FailoverVerdict> {
    status.failover.as_ref().map(|it| it.verdict)
}

#[test]
fn a_reversal_saves_the_records_whose_saved_copy_has_been_deleted() {
    with_two_clusters((2, 1), async |main, standby| {
        copy_beyond_the_cut(main, standby).await?;
        run(standby, "mirror failover m --consistent --yes").await?;
        let status = wait_for_status(standby, |it| it.state.is_writable()).await?;
        let saved = status.topics.into_iter().find_map(|it| it.diverged_topic);
        let saved = saved.context("the failover has saved nothing")?;
        run(standby, &format!("topic delete {saved} --purge")).await?;
        main.restart(NodeName::Broker(2)).await?;
        write(main, "offline", 7..8).await?;
        reverse(main, standby).await?;
        expect_diverged(main, &["0002", "0003", "0007"]).await
    });
}

#[test]
fn a_reversal_recognises_a_rewritten_log_after_the_standby_has_deleted_its_records() {
    for is_rewritten in [true, false] {
        with_two_clusters((1, 1), async |main, standby| {
            run(main, "topic create orders -p 1").await?;
            let snapshots = tempfile::tempdir()?;
            copy_volumes(main, snapshots.path(), Direction::Save).await?;
            write(main, "orders", 0..2).await?;
            create(main, standby, "--standby").await?;
            wait_for_cut(standby).await?;
            run(standby, "mirror failover m --yes").await?;
            run(standby, "topic delete-records orders -p 0 --before 2").await?;
            if is_rewritten {
                copy_volumes(main, snapshots.path(), Direction::Restore).await?;
                write(main, "orders", 10..12).await?;
            }
            write(main, "orders", 12..13).await?;
            reverse(main, standby).await?;
            let lost = if is_rewritten { 0 } else { 2 };
            expect_diverged(main, &["0010", "0011", "0012"][lost..]).await
        });
    }
}

#[test]
fn a_topic_that_moves_to_the_standby_and_back_leaves_the_others_selected() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby).await?;
        for (former, writable) in [(&*main, &*standby), (&*standby, &*main)] {
            run(writable, "mirror promote m --topics pilot --yes").await?;
            let is_promoted = |it: &MirrorStatus| it.topics.iter().any(|it| it.state.is_writable());
            let status = wait_for_status(writable, is_promoted).await?;
            let request = json!({ "source": writable.bootstrap_servers(), "options": status.options, "topics": status.topics });
            post(former, "/v1/mirrors/m/reverse", request)
                .await?
                .success::<Value>()?;
            let follows = |it: &MirrorStatus| {
                it.topics
                    .iter()
                    .all(|it| it.state == MirrorState::Mirroring)
            };
            wait_for_status(former, follows).await?;
        }
        let status =
            wait_for_status(standby, |it| verdict(it) == Some(FailoverVerdict::Ready)).await?;
        ensure!(status.options.exclude_topics.is_empty(), "{status:?}");
        Ok(())
    });
}

#[test]
fn a_standby_is_not_ready_while_a_topic_of_a_drill_lacks_newer_records() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby).await?;
        run(standby, "mirror failover m --yes").await?;
        write(main, "orders", 2..4).await?;
        let resumed = run(standby, "mirror resume m").await;
        ensure!(format!("{resumed:?}").contains("m --rejoin"), "{resumed:?}");
        run(standby, "mirror resume m --rejoin --topics pilot --yes").await?;
        wait_for_cut(standby).await?;
        let status = wait_for_status(standby, |_| true).await?;
        let readiness = status.failover.context("the status has no readiness")?;
        ensure!(
            readiness.missing_records.is_none()
                && readiness
                    .causes
                    .iter()
                    .any(|it| it.contains("writable here")),
            "{readiness:?}"
        );
        run(standby, "mirror resume m --rejoin --yes").await?;
        wait_for_status(standby, |it| verdict(it) == Some(FailoverVerdict::Ready)).await?;
        expect_records(standby, "orders", identical(0..4)).await
    });
}

#[test]
fn a_cursor_from_a_drill_skips_nothing_after_a_later_reversal() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby).await?;
        run(standby, "mirror failover m --yes").await?;
        write(standby, "orders", 900..902).await?;
        let path = "/v1/topics/orders/records";
        let page: Value = standby.clients()?.0.get(path).await?.success()?;
        let cursor = page["cursor"].as_str().context("the page has no cursor")?;
        write(main, "orders", 2..6).await?;
        run(standby, "mirror resume m --rejoin --yes").await?;
        expect_records(standby, "orders", identical(0..6)).await?;
        run(standby, "mirror failover m --yes").await?;
        reverse(main, standby).await?;
        wait_for_cut(main).await?;
        let response = main
            .clients()?
            .0
            .get(&format!("{path}?cursor={cursor}"))
            .await?;
        ensure!(
            response.body["details"]["partitions"][0]["next_offset"] == 2,
            "{response}"
        );
        Ok(())
    });
}

#[test]
fn records_that_the_source_has_deleted_do_not_return_with_its_snapshot() {
    with_two_clusters((1, 1), async |main, standby| {
        start_standby(main, standby).await?;
        write(main, "orders", 2..4).await?;
        let snapshots = tempfile::tempdir()?;
        copy_volumes(main, snapshots.path(), Direction::Save).await?;
        run(main, "topic delete-records orders -p 0 --before 2").await?;
        expect_records(standby, "orders", identical(2..4)).await?;
        run(standby, "mirror failover m --yes").await?;
        copy_volumes(main, snapshots.path(), Direction::Restore).await?;
        write(main, "orders", 9..10).await?;
        reverse(main, standby).await?;
        expect_records(main, "orders", identical(2..4)).await?;
        expect_diverged(main, &["0009"]).await
    });
}
