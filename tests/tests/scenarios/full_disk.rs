//! One broker's disk fills up under load. Leadership moves away, retention frees space even with no
//! free blocks, and the broker recovers by itself.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

use super::log_dir_moves::logs_in;

const TIMEOUT: Duration = Duration::from_secs(60);
const BROKER: u32 = 1;
const PARTITIONS: u32 = 4;
const OLD: &str = "old";
/// Requests that write 6 MB of deletable data to every broker.
const OLD_REQUESTS: usize = 60;
const OLD_RECORDS: usize = 100;

/// A small tmpfs that is unmounted on drop.
pub(super) struct SmallDisk(pub(super) PathBuf);

impl SmallDisk {
    /// Mounts a tmpfs. If mounting is not possible, prints the reason and returns `None`.
    pub(super) fn mount(at: &Path, mebibytes: u32) -> Result<Option<Self>> {
        std::fs::create_dir_all(at)?;
        let mut mount = Command::new("mount");
        let mounted = mount
            .args(["-t", "tmpfs", "-o", &format!("size={mebibytes}m"), "none"])
            .arg(at)
            .output();
        match mounted {
            Ok(output) if output.status.success() => Ok(Some(Self(at.to_owned()))),
            Ok(output) => {
                let reason = String::from_utf8_lossy(&output.stderr).trim().to_owned();
                trimaran_test_support::skip(format!("cannot mount a tmpfs: {reason}"));
                Ok(None)
            }
            Err(error) => {
                trimaran_test_support::skip(format!("cannot run mount: {error}"));
                Ok(None)
            }
        }
    }

    /// Fills all but `free_bytes` of the space.
    pub(super) fn fill(&self, free_bytes: u64) -> Result<()> {
        let mut filler = File::options()
            .create(true)
            .append(true)
            .open(self.0.join("filler"))?;
        let space = rustix::fs::statvfs(&self.0)?;
        if free_bytes > 0 {
            let excess = (space.f_bavail * space.f_frsize).saturating_sub(free_bytes);
            return Ok(filler.write_all(&vec![1; usize::try_from(excess)?])?);
        }
        for piece in [64 * 1024, 512, 1] {
            while filler.write_all(&vec![1; piece]).is_ok() {}
        }
        Ok(())
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because the broker may still have files open.
        let unmounted = Command::new("umount").arg("-l").arg(&self.0).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{} stays mounted", self.0.display());
        }
    }
}

#[test]
fn full_disk_moves_leadership_until_retention_frees_space() {
    let spec = ClusterSpec::three_and_three()
        .broker_setting("log.initial.task.delay.ms", 0)
        .broker_setting("log.retention.check.interval.ms", 200);
    scenario(&spec, run);
}

#[test]
fn full_disks_of_idle_nodes_make_a_stop_unsafe() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let mut disks = Vec::new();
        cluster.stop_all().await?;
        for name in [NodeName::Controller(1), NodeName::Broker(2)] {
            let path = cluster.node(name)?.data_path().to_owned();
            let saved = path.with_extension("saved");
            std::fs::rename(&path, &saved)?;
            let Some(disk) = SmallDisk::mount(&path, 200)? else {
                return Ok(());
            };
            let copied = Command::new("cp")
                .arg("-aT")
                .args([&saved, &path])
                .status()?;
            ensure!(copied.success());
            disks.push(disk);
        }
        cluster.restart_all().await?;
        let (_, admin) = cluster.clients()?;
        admin.create_topic(OLD, 1, 3, &[]).await?;
        cluster
            .wait_for_output("broker can-stop 3", &["broker 3 can stop"])
            .await?;

        let expect_exit_code = async |code| {
            until(&format!("exit code {code}"), TIMEOUT, async || {
                let output = cluster
                    .run(&cluster.broker_addresses(), &["broker", "can-stop", "3"])
                    .await?;
                ensure!(output.status.code() == Some(code), "{output:?}");
                Ok(Some(()))
            })
            .await
        };
        disks[1].fill(4 << 20)?;
        expect_exit_code(1).await?;
        disks[0].fill(4 << 20)?;
        expect_exit_code(3).await?;
        let parts = ["NO QUORUM of working disks", "controller-1 is full"];
        cluster.wait_for_health(1, "CRITICAL", &parts).await?;
        Ok(())
    });
}

#[test]
fn filling_disk_is_reported_and_avoided_and_relieved() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let name = NodeName::Broker(BROKER);
        let large = cluster.node(name)?.data_path().to_owned();
        let Some(disk) = SmallDisk::mount(&large.with_extension("small"), 24)? else {
            return Ok(());
        };
        let Some(spare) = SmallDisk::mount(&large.with_extension("spare"), 64)? else {
            return Ok(());
        };
        let path = disk.0.display().to_string();
        cluster.kill(name)?;
        cluster
            .node(name)?
            .set("log.dirs", format!("{path},{}", spare.0.display()))?;
        cluster.node(name)?.set("log.dir.min.free.percent", 16)?;
        cluster.restart(name).await?;
        let (rest, admin) = cluster.clients()?;
        write_old_records(&rest, &admin).await?;
        admin.create_topic("deleted", 1, 3, &[]).await?;
        admin.create_topic("empty", 1, 3, &[]).await?;
        let body = json!({ "records": [{ "value": "A".repeat(500_000) }] });
        for _ in 0..5 {
            rest.post("/topics/deleted", &body)
                .await?
                .success::<Value>()?;
        }
        for partition in ["old-0", "deleted-0", "empty-0"] {
            cluster
                .trimaran(&["broker", "move", "1", partition, &path])
                .await?;
        }
        cluster.trimaran(&["topic", "delete", "empty"]).await?;
        cluster.trimaran(&["topic", "delete", "deleted"]).await?;

        disk.fill(3 << 20)?;
        cluster
            .wait_for_health(2, "DEGRADED", &[&path, "% free", "it is full in"])
            .await?;
        cluster
            .wait_for_output("metadata log --json", &[r#""space":"low""#])
            .await?;
        admin.create_topic("later", 6, 3, &[]).await?;
        ensure!(logs_in(&disk.0)?.iter().all(|it| !it.starts_with("later")));
        ensure!(
            cluster
                .trimaran(&["topic", "list", "--deleted"])
                .await?
                .contains("KEPT-UNTIL")
        );

        disk.fill(1_800_000)?;
        cluster
            .wait_for_output("metadata log", &["purging topic deleted", "is nearly full"])
            .await?;
        cluster
            .trimaran(&["config", "set", "self.healing.mode=auto"])
            .await?;
        let note = ["purged early", "deleted, because"];
        cluster.wait_for_health(2, "HEALTHY", &note).await?;
        cluster.trimaran(&["topic", "undelete", "empty"]).await?;
        ensure!(logs_in(&spare.0)?.contains(&"old-0".to_owned()));
        Ok(())
    });
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let name = NodeName::Broker(BROKER);
    let mount_point = cluster.node(name)?.data_path().with_extension("small");
    let Some(disk) = SmallDisk::mount(&mount_point, 24)? else {
        return Ok(());
    };
    cluster.kill(name)?;
    let dirs = format!("log.dirs={}", mount_point.display());
    let node = cluster.node_mut(name)?;
    node.add_arguments(["--set".to_owned(), dirs]);
    cluster.restart(name).await?;

    let (rest, admin) = cluster.clients()?;
    write_old_records(&rest, &admin).await?;
    let mut workload = Workload::start(cluster, WorkloadPlan::new("full")).await?;
    workload.wait_for_progress(50).await?;
    admin.wait_for_full_isr("full", TIMEOUT).await?;
    let leader_ids = leaders(&admin).await?;
    ensure!(
        leader_ids.contains(&Some(BROKER)),
        "the broker leads no partition: {leader_ids:?}"
    );

    disk.fill(0)?;
    until("leadership to move to other brokers", TIMEOUT, async || {
        let leader_ids = leaders(&admin).await?;
        ensure!(!leader_ids.contains(&Some(BROKER)), "{leader_ids:?}");
        Ok(Some(()))
    })
    .await?;
    workload.wait_for_progress(50).await?;
    let leader_ids = leaders(&admin).await?;
    ensure!(
        !leader_ids.contains(&Some(BROKER)),
        "leadership returned to the full broker: {leader_ids:?}"
    );

    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/{OLD}/configs:alter");
    let shorter = json!({ "data": [{ "name": "retention.bytes", "value": "1048576" }] });
    let altered = rest.post(&path, &shorter).await?;
    ensure!(altered.is_success(), "{altered}");
    admin.wait_for_full_isr("full", TIMEOUT).await?;
    workload.wait_for_progress(50).await?;
    let broker_rest = Rest::new(
        cluster.http().clone(),
        vec![cluster.node(name)?.address().to_owned()],
        1,
    )?;
    until(
        "the broker to see that it has free space",
        TIMEOUT,
        async || {
            let ready = broker_rest.get("/readyz").await?;
            let state = &ready.body["log_dirs"][0]["state"];
            ensure!(state == "ok", "{ready}");
            Ok(Some(()))
        },
    )
    .await?;
    workload.finish().await?;
    let all = [1, 2, 3].map(NodeName::Broker);
    ensure!(mount_point.join("filler").exists());
    let batches = cluster.compare_replicas("full", PARTITIONS, &all[1..])?;
    ensure!(batches > 0, "no batch was compared");
    Ok(())
}

async fn write_old_records(rest: &Rest, admin: &Admin) -> Result<()> {
    let configs = [
        ("segment.bytes", "524288"),
        ("file.delete.delay.ms", "0"),
        ("compression.type", "uncompressed"),
    ];
    admin.create_topic(OLD, 1, 3, &configs).await?;
    let records: Vec<Value> = (0..OLD_RECORDS)
        .map(|_| json!({ "value": "x".repeat(1000) }))
        .collect();
    let body = json!({ "records": records });
    for _ in 0..OLD_REQUESTS {
        let response = rest.post(&format!("/topics/{OLD}"), &body).await?;
        ensure!(response.is_success(), "{response}");
    }
    admin.wait_for_full_isr(OLD, TIMEOUT).await
}

/// Returns the leader of each partition of the workload's topic.
async fn leaders(admin: &Admin) -> Result<Vec<Option<u32>>> {
    let status = admin.topic("full").await.context("the topic")?;
    let partitions = status.partitions.iter();
    Ok(partitions
        .map(|it| it.leader.map(|leader| leader.0))
        .collect())
}
