//! Restores to a point in time and into another prefix, takes a prefix back, and repairs damage.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::rest::backup::{BackupCheckpoint, BackupStatus, Restoration};
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_tests::until;

use super::tiering::{
    TIMEOUT, TOPIC, expect_no_objects, expect_records, fill_bucket, objects, replace_cluster,
    restore_everything, run, url_of, wait_for_backup, with_bucket, write,
};

const BROKER: NodeName = NodeName::Broker(1);

/// Writes a checkpoint, and returns its time.
async fn checkpoint(cluster: &Cluster) -> Result<i64> {
    let written: BackupCheckpoint =
        serde_json::from_str(&run(cluster, "backup checkpoint --json").await?)?;
    Ok(written.at.0)
}

async fn expect_rejection(cluster: &Cluster, command: &str, part: &str) -> Result<()> {
    let error = run(cluster, command)
        .await
        .err()
        .with_context(|| format!("`{command}` succeeded"))?;
    let text = format!("{error:#}")
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    ensure!(text.contains(part), "{text}");
    Ok(())
}

#[test]
fn wrong_retention_and_deletion_are_undone_until_a_purge() {
    with_bucket(2, async |cluster, bucket| {
        run(
            cluster,
            "config set remote.log.backup.all.topics=true delete.topic.grace.ms=0",
        )
        .await?;
        fill_bucket(cluster, 2).await?;
        run(cluster, "topic create plain --partitions 1").await?;
        write(cluster, "plain", 0..20).await?;
        let before = checkpoint(cluster).await?;
        run(cluster, "topic alter events --set retention.ms=365").await?;
        run(cluster, "topic delete plain").await?;
        expect_records(cluster, TOPIC, 100..100).await?;
        checkpoint(cluster).await?;

        let restore = format!("restore --yes --at {before} --topic");
        expect_rejection(cluster, &format!("{restore} events"), "--as NAME").await?;
        run(cluster, &format!("{restore} events --as old")).await?;
        run(cluster, &format!("{restore} plain")).await?;
        run(cluster, "topic delete events --purge").await?;
        checkpoint(cluster).await?;
        expect_rejection(cluster, &format!("{restore} events"), "has no topic").await?;
        run(cluster, "backup purge plain --yes").await?;
        expect_rejection(
            cluster,
            &format!("{restore} plain --as again"),
            "has no topic",
        )
        .await?;
        expect_records(cluster, "old", 0..100).await?;
        expect_records(cluster, "plain", 0..20).await?;

        run(cluster, "topic delete old").await?;
        run(cluster, "topic delete plain").await?;
        run(cluster, "config set remote.log.backup.retention.ms=0").await?;
        expect_no_objects(&bucket.join("topics"), "").await
    });
}

#[test]
fn takeover_at_an_earlier_checkpoint_is_undone() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        let earlier = checkpoint(cluster).await?;
        write(cluster, TOPIC, 100..200).await?;
        checkpoint(cluster).await?;
        cluster.kill_all()?;
        let mut disks = Vec::new();
        for name in cluster.names() {
            let disk = cluster.node(name)?.data_path().to_owned();
            std::fs::rename(&disk, disk.with_extension("production"))?;
            disks.push(disk);
        }
        cluster.restart_all().await?;
        run(
            cluster,
            &format!(
                "restore --from {} --at {earlier} --yes --force",
                url_of(bucket)
            ),
        )
        .await?;
        write(cluster, TOPIC, 100..110).await?;
        checkpoint(cluster).await?;

        cluster.kill_all()?;
        for disk in disks {
            std::fs::remove_dir_all(&disk)?;
            std::fs::rename(disk.with_extension("production"), &disk)?;
        }
        cluster.restart_all().await?;
        let report = restore_everything(cluster, bucket).await?;
        ensure!(report.contains("belongs to this cluster again"), "{report}");
        write(cluster, TOPIC, 200..210).await?;
        wait_for_backup(cluster, &[210]).await?;
        expect_records(cluster, TOPIC, 0..210).await
    });
}

#[test]
fn cluster_with_topics_reads_only_the_prefix_in_its_configuration() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        checkpoint(cluster).await?;
        cluster.kill_all()?;
        for name in cluster.names() {
            cluster.node_mut(name)?.wipe()?;
        }
        cluster
            .node(BROKER)?
            .set("remote.log.storage.url", url_of(&bucket.join("other")))?;
        cluster.restart_all().await?;
        run(cluster, "topic create own").await?;
        let restore = format!("restore --from {} --topic events --yes", url_of(bucket));
        expect_rejection(cluster, &restore, "remote.log.restore.url").await?;
        cluster.kill(BROKER)?;
        cluster
            .node(BROKER)?
            .set("remote.log.restore.url", url_of(bucket))?;
        cluster.restart(BROKER).await?;
        run(cluster, &restore).await?;
        std::fs::remove_dir_all(bucket.join("topics"))?;
        expect_records(cluster, TOPIC, 0..100).await
    });
}

#[test]
fn repair_replaces_a_lost_manifest_and_corrupt_segments() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        run(
            cluster,
            "topic create local --partitions 1 --config remote.storage.enable=true",
        )
        .await?;
        run(
            cluster,
            "topic create table --partitions 1 --config cleanup.policy=compact",
        )
        .await?;
        for topic in ["local", "table"] {
            write(cluster, topic, 0..20).await?;
        }
        let BackupStatus { topics, .. } = wait_for_backup(cluster, &[100, 20, 20]).await?;
        let folder = |index: usize| bucket.join(format!("topics/{}/0", topics[index].topic_id));
        cluster.kill(BROKER)?;
        std::fs::remove_file(folder(0).join("manifest"))?;
        for segment in [1, 2]
            .into_iter()
            .flat_map(|index| objects(&folder(index), ".segment"))
        {
            std::fs::write(segment, "garbage")?;
        }
        cluster.restart(BROKER).await?;
        run(cluster, "backup repair").await?;

        replace_cluster(cluster).await?;
        std::fs::remove_dir_all(bucket.join("backups"))?;
        restore_everything(cluster, bucket).await?;
        for (topic, end) in [(TOPIC, 100), ("local", 20), ("table", 20)] {
            expect_records(cluster, topic, 0..end).await?;
        }
        Ok(())
    });
}

#[test]
fn damaged_backup_is_restored_only_on_request() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        checkpoint(cluster).await?;
        replace_cluster(cluster).await?;
        let mut second_base = i64::MAX;
        for segment in objects(bucket, ".segment") {
            match segment.file_name().context("no name")?.to_string_lossy()[..20].parse()? {
                0 => std::fs::remove_file(&segment)?,
                base => second_base = second_base.min(base),
            }
        }
        let second_base = second_base.min(100);
        let restore = format!("restore --from {} --yes --force", url_of(bucket));
        expect_rejection(cluster, &restore, "--partial").await?;
        ensure!(!wait_for_backup(cluster, &[100]).await?.is_own);
        let report = run(cluster, &format!("{restore} --partial")).await?;
        ensure!(
            report.contains(&format!("the offsets 0 to {} are lost", second_base - 1)),
            "{report}"
        );
        expect_records(cluster, TOPIC, second_base..100).await
    });
}

#[test]
fn offline_partition_does_not_stop_the_checkpoints_of_others() {
    with_bucket(2, async |cluster, _| {
        let admin = cluster.clients()?.1;
        for (topic, broker) in [("offline", 2), ("online", 1)] {
            admin
                .create_topic(topic, 1, 1, &[("remote.storage.enable", "true")])
                .await?;
            admin.reassign(topic, 0, &[broker]).await?;
            admin
                .wait_for_replicas(topic, 0, &[broker], TIMEOUT)
                .await?;
            write(cluster, topic, 0..10).await?;
        }
        checkpoint(cluster).await?;
        cluster.kill(NodeName::Broker(2))?;
        write(cluster, "online", 10..20).await?;
        wait_for_backup(cluster, &[10, 20]).await?;
        expect_rejection(
            cluster,
            "restore --yes --topic offline --as a",
            "the last consistent one",
        )
        .await?;
        ensure!(run(cluster, "backup verify").await.is_err());
        cluster
            .wait_for_output("backup list", &["NOT RESTORABLE"])
            .await?;
        run(cluster, "backup verify --topic online").await?;
        run(cluster, "restore --yes --topic online --as b").await?;
        cluster
            .wait_for_output("health", &["no consistent checkpoints"])
            .await?;
        cluster.restart(NodeName::Broker(2)).await?;
        expect_records(cluster, "b", 0..20).await
    });
}

#[test]
fn takeover_keeps_the_objects_that_it_does_not_use_and_reports_them() {
    with_bucket(1, async |cluster, bucket| {
        run(cluster, "topic create plain --partitions 1").await?;
        write(cluster, "plain", 0..10).await?;
        let earlier = checkpoint(cluster).await?;
        run(
            cluster,
            "topic alter plain --set remote.storage.enable=true",
        )
        .await?;
        fill_bucket(cluster, 1).await?;
        wait_for_backup(cluster, &[100, 10]).await?;
        replace_cluster(cluster).await?;
        let segments = objects(bucket, ".segment");
        run(
            cluster,
            &format!(
                "restore --from {} --at {earlier} --yes --force",
                url_of(bucket)
            ),
        )
        .await?;
        cluster
            .wait_for_output("health", &["such as 'events'"])
            .await?;
        run(cluster, "config set delete.topic.grace.ms=2000").await?;
        run(cluster, "topic delete plain").await?;
        wait_for_backup(cluster, &[100]).await?;
        checkpoint(cluster).await?;
        ensure!(objects(bucket, ".segment") == segments);
        run(cluster, "config set remote.log.backup.retention.ms=0").await?;
        run(cluster, "backup purge events --yes").await?;
        expect_no_objects(bucket, ".segment").await
    });
}

#[test]
fn corrupt_copy_fails_a_restore_without_pinning_its_checkpoint() {
    with_bucket(1, async |cluster, bucket| {
        let corrupt = || {
            objects(bucket, ".segment")
                .iter()
                .try_for_each(|path| std::fs::write(path, "garbage"))
        };
        run(
            cluster,
            "topic create table --partitions 1 --config cleanup.policy=compact",
        )
        .await?;
        write(cluster, "table", 0..10).await?;
        checkpoint(cluster).await?;
        corrupt()?;
        let restore = "restore --topic table --as copy --yes";
        expect_rejection(cluster, restore, "is corrupt").await?;
        write(cluster, "table", 10..20).await?;
        checkpoint(cluster).await?;
        run(
            cluster,
            "topic alter table --set remote.log.copy.disable=true",
        )
        .await?;
        checkpoint(cluster).await?;
        // An idle partition replaces a lost snapshot.
        objects(bucket, ".snapshot")
            .iter()
            .try_for_each(std::fs::remove_file)?;
        checkpoint(cluster).await?;
        let report = run(cluster, restore).await?;
        ensure!(
            report.contains("'table' lacks its records since"),
            "{report}"
        );
        expect_records(cluster, "copy", 0..20).await?;

        replace_cluster(cluster).await?;
        corrupt()?;
        let takeover = format!(
            "restore --from {} --topic table --yes --force",
            url_of(bucket)
        );
        expect_rejection(cluster, &takeover, "is corrupt").await?;
        run(cluster, &format!("{takeover} --partial")).await?;
        write(cluster, "table", 20..30).await?;
        expect_records(cluster, "table", 20..30).await
    });
}

#[test]
fn continued_restore_keeps_its_warnings_and_undoes_no_change_in_between() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        run(cluster, "topic create scratch --partitions 1").await?;
        run(cluster, "config set num.partitions=7").await?;
        run(cluster, "user create shop --generate").await?;
        checkpoint(cluster).await?;
        replace_cluster(cluster).await?;
        run(
            cluster,
            "user create shop --generate --mechanism SCRAM-SHA-512",
        )
        .await?;
        objects(bucket, ".segment")
            .iter()
            .try_for_each(std::fs::remove_file)?;
        let rest = cluster.clients()?.0;
        let request = json!({ "from": url_of(bucket), "force": true, "partial": true });
        interrupt_restore(cluster, &request).await?;
        run(cluster, "topic delete scratch --purge").await?;
        run(cluster, "config unset num.partitions").await?;
        let schema = json!({ "schema": "\"int\"" });
        rest.post("/subjects/new/versions", &schema)
            .await?
            .success::<Value>()?;

        let report = restore_everything(cluster, bucket).await?;
        ensure!(
            report.contains("to 99 are lost") && report.contains("'scratch' was deleted"),
            "{report}"
        );
        let users = run(cluster, "user list").await?;
        ensure!(
            users.contains("SHA-512") && !users.contains("SHA-256"),
            "{users}"
        );
        let settings = run(cluster, "config list").await?;
        ensure!(!settings.contains("num.partitions"), "{settings}");
        Ok(())
    });
}

/// Sends the steps of a restore until its topics exist, which leaves them closed.
async fn interrupt_restore(cluster: &Cluster, request: &Value) -> Result<()> {
    let rest = cluster.clients()?.0;
    until("the creation of the topics", TIMEOUT, async || {
        let step: Restoration = rest.post("/v1/restore", request).await?.success()?;
        ensure!(!step.is_complete, "the restore is already complete");
        Ok((step.remaining_topics == 0).then_some(()))
    })
    .await
}

#[test]
fn restored_topic_is_closed_until_its_groups_have_their_offsets() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        run(
            cluster,
            "group reset-offsets billing --topic events --to 97",
        )
        .await?;
        checkpoint(cluster).await?;
        replace_cluster(cluster).await?;
        interrupt_restore(cluster, &json!({ "from": url_of(bucket), "force": true })).await?;
        cluster.kill_all()?;
        cluster.restart_all().await?;
        cluster
            .wait_for_output("health", &["serve no clients yet: events", "--give-up"])
            .await?;
        for command in [
            "topic delete-records events -p 0 --before 35 --yes",
            "group reset-offsets billing --topic events --to 100",
        ] {
            ensure!(
                run(cluster, command).await.is_err(),
                "`{command}` succeeded"
            );
        }

        restore_everything(cluster, bucket).await?;
        let unread = run(cluster, "consume events --group billing").await?;
        ensure!(unread.lines().count() == 3, "{unread}");
        expect_records(cluster, TOPIC, 0..100).await
    });
}

#[test]
fn unfinished_restore_holds_its_checkpoint_until_it_is_given_up() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        let at = checkpoint(cluster).await?;
        let request =
            json!({ "from": url_of(bucket), "at": at, "topics": [TOPIC], "new_name": "copy" });
        interrupt_restore(cluster, &request).await?;
        run(cluster, "config set remote.log.backup.retention.ms=0").await?;
        for start in [100, 110, 120] {
            write(cluster, TOPIC, start..start + 10).await?;
            checkpoint(cluster).await?;
        }
        let status = format!("backup status --at {at}");
        run(cluster, &status).await?;
        cluster
            .wait_for_output("health", &["it holds the checkpoints since"])
            .await?;

        let report = run(cluster, "restore --give-up --yes").await?;
        ensure!(report.contains("Ended 1 unfinished restore"), "{report}");
        expect_records(cluster, "copy", 0..100).await?;
        until("the expiry of the checkpoint", TIMEOUT, async || {
            expect_rejection(cluster, &status, "oldest checkpoint")
                .await
                .map(Some)
        })
        .await
    });
}

#[test]
fn folder_without_an_owner_is_reported_and_kept() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        let foreign = bucket.join("topics/AAAAAAAAAAAAAAAAAAAAAg/0/manifest");
        std::fs::create_dir_all(foreign.parent().context("no folder")?)?;
        std::fs::write(&foreign, "unknown")?;
        // A broker that dies during a write leaves such a file.
        let segment = objects(bucket, ".segment").swap_remove(0);
        std::fs::copy(&segment, format!("{}#1", segment.display()))?;
        run(cluster, "topic delete events --purge").await?;
        let remaining = objects(&bucket.join("topics"), "");
        ensure!(remaining == [foreign], "{remaining:?}");
        let parts = ["without a recorded owner: 1", "AAAAAAAAAAAAAAAAAAAAAg"];
        cluster.wait_for_output("health", &parts).await.map(drop)
    });
}

#[test]
fn retention_is_judged_when_a_topic_opens_and_a_purge_names_the_closed_copy() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        checkpoint(cluster).await?;
        let request = json!({ "from": url_of(bucket), "topics": [TOPIC], "new_name": "copy" });
        interrupt_restore(cluster, &request).await?;
        // This stands for the time that passes until the restore is continued.
        run(cluster, "topic alter copy --set retention.ms=365 --yes").await?;
        let report = run(cluster, "restore --topic events --as copy --yes").await?;
        ensure!(report.contains("retention.ms=365 would delete"), "{report}");
        expect_records(cluster, "copy", 0..100).await?;

        let request = json!({ "from": url_of(bucket), "topics": [TOPIC], "new_name": "second" });
        interrupt_restore(cluster, &request).await?;
        let report = run(cluster, "topic delete events --purge --json").await?;
        ensure!(report.contains("topic delete second --purge"), "{report}");
        Ok(())
    });
}

#[test]
fn restore_after_an_abandoned_one_mixes_checkpoints_only_on_request() {
    with_bucket(1, async |cluster, bucket| {
        fill_bucket(cluster, 1).await?;
        let earlier = checkpoint(cluster).await?;
        write(cluster, TOPIC, 100..110).await?;
        checkpoint(cluster).await?;
        cluster.kill_all()?;
        for name in cluster.names() {
            cluster.node_mut(name)?.wipe()?;
        }
        cluster
            .node(BROKER)?
            .set("remote.log.storage.url", url_of(&bucket.join("other")))?;
        cluster
            .node(BROKER)?
            .set("remote.log.restore.url", url_of(bucket))?;
        cluster.restart_all().await?;
        interrupt_restore(cluster, &json!({ "from": url_of(bucket), "at": earlier })).await?;
        run(cluster, "restore --give-up --yes").await?;
        let restore = format!("restore --from {} --yes", url_of(bucket));
        expect_rejection(cluster, &restore, "from another point in time").await?;
        run(cluster, &format!("{restore} --at {earlier}")).await?;
        expect_records(cluster, TOPIC, 0..100).await
    });
}
