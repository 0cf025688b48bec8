//! Uses `trimaran backup` and `trimaran restore` with the bucket of `trimaran dev --tiered`.

use std::time::Duration;

use anyhow::{Result, ensure};
use rustix::process::Signal;
use trimaran_api::rest::backup::{BackupStatus, BackupVerification, Restoration};
use trimaran_tests::cluster::Dev;
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a shell command that must exit with `status` and print all of `parts`. Returns its standard output.
fn expect(dev: &Dev, command: &str, status: i32, parts: &[&str]) -> Result<String> {
    let output = dev.shell(command)?;
    let text = String::from_utf8([&output.stdout[..], &output.stderr].concat())?;
    ensure!(
        output.status.code() == Some(status) && parts.iter().all(|it| text.contains(it)),
        "expected status {status} and {parts:?} from `{command}`, but got {}:\n{text}",
        output.status
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// Starts a cluster whose backup has two tiered topics, a local one, and the offsets of a group.
async fn cluster_with_backup() -> Result<(Dev, BackupStatus)> {
    let dev = Dev::start(1, 1, &["--tiered"]).await?;
    for topic in ["audit", "orders"] {
        dev.run(&format!(
            "trimaran topic create {topic} -p 1 -c remote.storage.enable=true"
        ))?;
    }
    dev.run("trimaran topic create scratch -p 1")?;
    for topic in ["audit", "orders", "scratch"] {
        dev.run(&format!("seq 5 | trimaran produce {topic}"))?;
    }
    for topic in ["orders", "scratch"] {
        dev.run(&format!(
            "trimaran group reset-offsets {topic}-reader --topic {topic} --to 3"
        ))?;
    }
    let status = until("a complete backup", TIMEOUT, async || {
        let status: BackupStatus =
            serde_json::from_str(&dev.run("trimaran backup status --json")?)?;
        let ends = status.topics.iter().map(|it| it.partitions[0].end_offset.0);
        ensure!(
            ends.eq([5, 5, 0]) && status.contents.groups == 2,
            "{status:?}"
        );
        Ok(Some(status))
    });
    let status = status.await?;
    Ok((dev, status))
}

#[tokio::test]
async fn verify_names_every_damaged_object_and_exits_with_1() -> Result<()> {
    let (dev, status) = cluster_with_backup().await?;
    let parts = ["(this cluster)", "orders-0", "creates empty:\n  scratch"];
    expect(&dev, "trimaran backup status --partitions", 0, &parts)?;
    expect(&dev, "trimaran backup verify", 0, &["3 topics; no errors"])?;
    let [audit, orders] = [0, 1].map(|index| {
        let id = status.topics[index].topic_id;
        format!("bucket/topics/{id}/0/")
    });
    dev.run(&format!("rm .trimaran-dev/{orders}*.segment"))?;
    expect(&dev, "trimaran backup verify -t audit", 0, &["no errors"])?;
    expect(
        &dev,
        "trimaran backup verify -t orders",
        1,
        &["NOT RESTORABLE"],
    )?;
    expect(
        &dev,
        "trimaran backup list",
        0,
        &["NOT RESTORABLE", "orders-0"],
    )?;
    dev.run(&format!("echo garbage > .trimaran-dev/{audit}manifest"))?;
    let output = expect(&dev, "trimaran backup verify --json", 1, &[])?;
    let BackupVerification { errors, .. } = serde_json::from_str(&output)?;
    for (name, object) in [("audit-0: ", audit + "manifest"), ("orders-0: ", orders)] {
        let is_named = |it: &String| it.starts_with(name) && it.contains(&object);
        ensure!(errors.iter().any(is_named), "no {object} in {errors:?}");
    }
    Ok(())
}

#[tokio::test]
async fn restore_asks_first_and_reports_what_each_run_restored() -> Result<()> {
    let (mut dev, old) = cluster_with_backup().await?;
    dev.stop(Signal::TERM).await?;
    dev.run("rm -r .trimaran-dev/broker-1 .trimaran-dev/controller-1")?;
    dev.resume().await?;
    let restore = |options: &str| format!("trimaran restore --from '{}' {options}", old.url);
    let parts = ["(another cluster)", "restore 3 topics", "with --yes"];
    expect(&dev, &restore("--force"), 2, &parts)?;
    let elsewhere = "trimaran restore --from file:///elsewhere --yes";
    expect(&dev, elsewhere, 1, &["belongs to cluster"])?;

    let output = expect(&dev, &restore("-t audit --force --yes --json"), 0, &[])?;
    let first: Restoration = serde_json::from_str(&output)?;
    ensure!(
        first.is_complete && first.topics == old.topics[..1],
        "{first:?}"
    );
    // The cluster's own backup lacks the other topics, so the preview must use the old one.
    until("the preview of the old backup", TIMEOUT, async || {
        let parts = [old.contents.cluster.as_str(), "restore only 1 topic"];
        expect(&dev, &restore("-t orders"), 2, &parts).map(Some)
    })
    .await?;
    let parts = [
        "restored without records:\n  scratch",
        "lowered to their end: 1",
        "not part of this report: audit",
        "Restored 2 topics and the offsets of 2 groups",
    ];
    expect(&dev, &restore("--yes"), 0, &parts)?;
    dev.run("trimaran health --wait 1m")?;
    let unread = dev.run("trimaran consume orders --group orders-reader")?;
    ensure!(unread == "4\n5\n", "{unread}");
    Ok(())
}

#[tokio::test]
async fn compare_finds_a_record_that_differs_from_production() -> Result<()> {
    let (production, backup) = cluster_with_backup().await?;
    let readable = format!("remote.log.restore.url={}", backup.url);
    let drill = Dev::start(1, 1, &["--tiered", "--set", &readable]).await?;
    let compare = |dev: &Dev| format!("trimaran backup compare --source {} -t orders", dev.kafka());
    drill.run(&format!("trimaran restore --from '{}' --yes", backup.url))?;
    // Neither side's later records are part of the comparison.
    production.run("echo 6 | trimaran produce orders")?;
    drill.run("echo 7 | trimaran produce orders")?;
    expect(&drill, &compare(&production), 0, &["5 equal records"])?;
    expect(&production, &compare(&drill), 1, &["nothing was compared"])?;

    production.run("trimaran topic delete orders --purge && trimaran topic create orders -p 1")?;
    production.run("printf '1\\n2\\n33\\n4\\n5\\n' | trimaran produce orders")?;
    expect(&drill, &compare(&production), 1, &["orders-0"]).map(drop)
}
