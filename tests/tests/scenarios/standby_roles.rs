//! Changes of roles with dry runs, waiting members and second copies, what a drill leaves behind, and a restored source.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::mirrors::{MirrorState, MirrorStatus};
use trimaran_tests::cluster::Cluster;
use trimaran_tests::until;

use super::mirrors::{
    TIMEOUT, expect_offset, expect_records, identical, post, run, verify, wait_for_status,
    with_two_clusters, write,
};
use super::standbys::{create, restart_empty, reverse, wait_for_cut};

/// Writes a record for each key, with a value that a throttled mirror needs a while for.
async fn write_keys(cluster: &Cluster, keys: std::ops::Range<i64>) -> Result<()> {
    for key in keys {
        let records = json!([{ "key": format!("{key:04}"), "value": "a".repeat(4_000) }]);
        let response = post(
            cluster,
            "/topics/orders/partitions/0",
            json!({ "records": records }),
        )
        .await?;
        ensure!(response.body["offsets"][0]["offset"].is_i64(), "{response}");
    }
    Ok(())
}

async fn count_records(cluster: &Cluster) -> Result<usize> {
    Ok(run(cluster, "consume orders --from earliest")
        .await?
        .lines()
        .count())
}

fn is_copied_again(status: &MirrorStatus) -> bool {
    status
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .any(|it| it.is_copied_again)
}

/// Reverses a compacted topic that has 20 common records, and one more in each cluster.
async fn reverse_diverged_keys(main: &Cluster, standby: &Cluster, throttle: &str) -> Result<()> {
    run(main, "topic create orders -p 1 -c cleanup.policy=compact").await?;
    write_keys(main, 0..20).await?;
    create(main, standby, "--standby").await?;
    wait_for_cut(standby).await?;
    run(standby, &format!("mirror update m --throttle {throttle}")).await?;
    run(standby, "mirror failover m --consistent --yes").await?;
    write_keys(main, 20..21).await?;
    write_keys(standby, 30..31).await?;
    let status = wait_for_status(standby, |status| status.state.is_writable()).await?;
    let request =
        json!({ "source": standby.bootstrap_servers(), "topics": status.topics, "dry_run": true });
    let planned: MirrorStatus = post(main, "/v1/mirrors/m/reverse", request)
        .await?
        .success()?;
    ensure!(planned.topics[0].diverged_records == 1, "{planned:?}");
    ensure!(run(main, "mirror status m").await.is_err());
    reverse(main, standby).await
}

#[test]
fn a_partition_keeps_its_records_if_its_source_is_lost_during_a_second_copy() {
    with_two_clusters((1, 1), async |main, standby| {
        reverse_diverged_keys(main, standby, "1KiB").await?;
        wait_for_status(main, |it| {
            it.state == MirrorState::Mirroring && is_copied_again(it)
        })
        .await?;
        let (side, copied) = until("a record in the second copy", TIMEOUT, async || {
            let topics = run(main, "topic list").await?;
            let mut words = topics.split_whitespace();
            let Some(side) = words.find(|it| it.starts_with("orders.replacement-")) else {
                return Ok(None);
            };
            let copied = run(main, &format!("consume {side} --from earliest")).await?;
            Ok((!copied.is_empty()).then(|| (side.to_owned(), copied)))
        })
        .await?;
        standby.kill_all()?;
        let output = run(main, "mirror failover m --yes").await?;
        ensure!(output.contains("were being copied again"), "{output}");
        ensure!(output.contains(&side), "{output}");
        ensure!(count_records(main).await? == 20);
        let kept = run(main, &format!("consume {side} --from earliest")).await?;
        ensure!(kept.starts_with(&copied));
        until("the kept topic to fail over", TIMEOUT, async || {
            write(main, &side, 0..1).await.map(Some)
        })
        .await?;

        // The kept topic takes no part in the next change of roles, and its owner can delete it.
        standby.restart_all().await?;
        run(main, "mirror update m --throttle 100MiB").await?;
        reverse(standby, main).await?;
        wait_for_cut(standby).await?;
        ensure!(!run(standby, "topic list").await?.contains(&side));
        run(
            main,
            &format!("topic alter {side} -c deletion.protection.enable=false"),
        )
        .await?;
        run(main, &format!("topic delete {side} --yes"))
            .await
            .map(drop)
    });
}

#[test]
fn a_complete_second_copy_replaces_the_first() {
    with_two_clusters((1, 1), async |main, standby| {
        reverse_diverged_keys(main, standby, "100MiB").await?;
        wait_for_cut(main).await?;
        wait_for_status(main, |it| it.lag_records == Some(0) && !is_copied_again(it)).await?;
        let verification = verify(main).await?;
        ensure!(
            verification.differences.is_empty() && verification.mismatches.is_empty(),
            "{verification:?}"
        );
        ensure!(count_records(main).await? == 21);
        ensure!(!run(main, "topic list").await?.contains(".replacement-"));
        Ok(())
    });
}

#[test]
fn a_waiting_member_blocks_no_change_of_roles_and_a_dry_run_changes_nothing() {
    for command in ["failover m --consistent", "failover m", "promote m"] {
        with_two_clusters((1, 1), async |main, standby| {
            run(main, "topic create orders -p 1").await?;
            write(main, "orders", 0..6).await?;
            run(main, "group seek billing --topic orders --to 4").await?;
            create(main, standby, "--standby").await?;
            wait_for_cut(standby).await?;
            expect_offset(standby, 4).await?;
            let instance = "/consumers/billing/instances/a";
            for (path, body) in [
                ("/consumers/billing".to_owned(), json!({ "name": "a" })),
                (
                    format!("{instance}/subscription"),
                    json!({ "topics": ["orders"] }),
                ),
            ] {
                ensure!(post(standby, &path, body).await?.is_success());
            }
            let rest = standby.clients()?.0;
            until("a poll with records", TIMEOUT, async || {
                let records: Value = rest.get(&format!("{instance}/records")).await?.success()?;
                Ok((records != json!([])).then_some(()))
            })
            .await?;
            let offsets = json!([{ "topic": "orders", "partition": 0, "offset": 5 }]);
            ensure!(
                post(
                    standby,
                    &format!("{instance}/offsets"),
                    json!({ "offsets": offsets })
                )
                .await?
                .is_success()
            );
            expect_offset(standby, 6).await?;

            let planned = run(standby, &format!("mirror {command} --dry-run")).await?;
            ensure!(
                planned.contains("group billing has members here"),
                "{planned}"
            );
            wait_for_status(standby, |it| it.state == MirrorState::Mirroring).await?;
            expect_offset(standby, 6).await?;
            let output = run(standby, &format!("mirror {command} --yes")).await?;
            ensure!(
                output.contains("group billing has members here, which are removed"),
                "{output}"
            );
            expect_offset(standby, 4).await
        });
    }
}

#[test]
fn a_rejoin_removes_the_fence_copies_a_deleted_topic_and_keeps_a_local_group() {
    with_two_clusters((1, 1), async |main, standby| {
        for topic in ["orders", "payments"] {
            run(main, &format!("topic create {topic} -p 1")).await?;
            write(main, topic, 0..6).await?;
        }
        create(main, standby, "--standby").await?;
        wait_for_cut(standby).await?;
        run(standby, "group seek billing --topic orders --to 4").await?;
        for command in ["failover m --consistent", "promote m --fence-source"] {
            run(standby, &format!("mirror {command} --yes")).await?;
            run(standby, "topic delete payments --yes").await?;
            run(standby, "mirror resume m --rejoin --yes").await?;
            expect_records(standby, "payments", identical(0..6)).await?;
            wait_for_cut(standby).await?;
            expect_offset(standby, 4).await?;
        }
        for cluster in [main, standby] {
            ensure!(!run(cluster, "acl list").await?.contains("orders"));
        }
        Ok(())
    });
}

pub(super) fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    ensure!(
        Command::new("cp")
            .arg("-aT")
            .args([from, to])
            .status()?
            .success()
    );
    Ok(())
}

#[test]
fn a_standby_keeps_its_catalog_when_the_source_returns_from_a_recent_snapshot() {
    with_two_clusters((1, 1), async |main, standby| {
        run(main, "topic create orders -p 1").await?;
        let snapshots = tempfile::tempdir()?;
        let mut volumes = Vec::new();
        for name in main.names() {
            volumes.push((
                main.node(name)?.data_path().to_owned(),
                snapshots.path().join(name.to_string()),
            ));
        }
        main.kill_all()?;
        volumes
            .iter()
            .try_for_each(|(live, saved)| copy_directory(live, saved))?;
        // The restored log then uses the same term, and soon passes the index of the ACL.
        main.restart_all().await?;
        run(
            main,
            "acl add --principal shop --operation read --topic orders",
        )
        .await?;
        run(main, "topic alter orders --set retention.ms=123456789").await?;
        create(main, standby, "--standby").await?;
        standby.wait_for_output("acl list", &["shop"]).await?;
        run(standby, "mirror pause m").await?;
        main.kill_all()?;
        for (live, saved) in &volumes {
            std::fs::remove_dir_all(live)?;
            copy_directory(saved, live)?;
        }
        main.restart_all().await?;
        for number in 0..10 {
            run(main, &format!("topic create other-{number} -p 1")).await?;
        }
        run(standby, "mirror resume m").await?;
        wait_for_status(standby, |status| {
            status
                .errors
                .iter()
                .any(|it| it.contains("--accept-history"))
        })
        .await?;
        ensure!(run(standby, "acl list").await?.contains("shop"));
        ensure!(
            run(standby, "topic describe orders")
                .await?
                .contains("123456789")
        );
        let has_stopped_fetching = |status: &MirrorStatus| {
            let problem = status.topics[0].partitions[0].problem.as_deref();
            problem.is_some_and(|it| it.contains("nothing has been fetched"))
        };
        wait_for_status(standby, has_stopped_fetching).await?;
        Ok(())
    });
}

#[test]
fn an_old_standby_follows_a_main_cluster_that_was_rebuilt_under_its_id() {
    with_two_clusters((1, 1), async |main, standby| {
        restart_empty(main).await?;
        run(main, "topic create orders -p 1").await?;
        write(main, "orders", 0..6).await?;
        create(main, standby, "--standby").await?;
        wait_for_cut(standby).await?;
        run(standby, "mirror failover m --yes").await?;
        restart_empty(main).await?;
        create(standby, main, "--standby").await?;
        expect_records(main, "orders", identical(0..6)).await?;
        run(main, "mirror promote m --yes").await?;
        reverse(standby, main).await?;
        run(main, "group seek billing --topic orders --to 4").await?;
        expect_offset(standby, 4).await
    });
}
