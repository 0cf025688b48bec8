//! Crosses slow, hung and failing disks with reads, writes and syncs, and with the role of the node. In each
//! cell, `health` names the disk, writes continue without it, and no acknowledged record is lost.
//!
//! A long run has all 27 cells. A short one has three, which cover each row and column of the table.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::DiskSymptom::{self, Failing, Hung, Slow};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, SlowDisk, is_long_run, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Leader,
    Follower,
    Controller,
}

#[derive(Debug, Clone, Copy)]
struct Cell {
    role: Role,
    symptom: DiskSymptom,
    call: &'static str,
}

#[test]
fn sick_disk_of_a_leader_is_named_and_bypassed() -> Result<()> {
    run_cells(Role::Leader, (Slow, "write"))
}

#[test]
fn sick_disk_of_a_follower_is_named_and_bypassed() -> Result<()> {
    run_cells(Role::Follower, (Failing, "read"))
}

#[test]
fn sick_disk_of_the_active_controller_is_named_and_bypassed() -> Result<()> {
    run_cells(Role::Controller, (Hung, "sync"))
}

#[test]
fn starved_leader_is_named_and_bypassed() {
    // The broker is never fenced.
    let spec = ClusterSpec::new(1, 3).controller_setting("broker.session.timeout.ms", 600_000);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 3, &[]).await?;
        let partition = admin.partition(TOPIC, 0).await?;
        let leader = partition.leader.context("the partition has no leader")?.0;
        let admin = admin_through(cluster, leader % 3 + 1)?;
        let node = cluster.node_mut(NodeName::Broker(leader))?;
        let starving = async {
            loop {
                node.pause()?;
                tokio::time::sleep(Duration::from_millis(600)).await;
                node.resume()?;
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let bypassed = async {
            wait_for_health(&admin, "degraded", "the process keeps pausing").await?;
            admin.wait_for_isr_without(TOPIC, leader, TIMEOUT).await
        };
        tokio::select! {
            result = starving => result,
            result = bypassed => result,
        }?;
        node.resume()?;
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        wait_for_health(&admin, "healthy", "").await
    });
}

fn admin_through(cluster: &Cluster, broker: u32) -> Result<Admin> {
    let address = cluster.node(NodeName::Broker(broker))?.address().to_owned();
    let rest = Rest::new(cluster.http().clone(), vec![address], 1)?;
    Ok(Admin::new(rest))
}

fn run_cells(role: Role, sample: (DiskSymptom, &str)) -> Result<()> {
    let Some(disk) = SlowDisk::build()? else {
        return Ok(());
    };
    let controllers = if role == Role::Controller { 3 } else { 1 };
    // Only the verdict on the disk may remove a replica.
    let spec = ClusterSpec::new(controllers, 3).broker_setting("replica.lag.time.max.ms", 600_000);
    let spec = disk.apply_with_reads_to(spec);
    for symptom in [Slow, Hung, Failing] {
        for call in ["read", "write", "sync"] {
            if is_long_run() || (symptom, call) == sample {
                let cell = Cell {
                    role,
                    symptom,
                    call,
                };
                eprintln!("{cell:?}");
                scenario(&spec, async |cluster| run(cluster, &disk, cell).await);
            }
        }
    }
    Ok(())
}

async fn run(cluster: &mut Cluster, disk: &SlowDisk, cell: Cell) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC).partitions(1)).await?;
    workload.admin().wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let partition = workload.admin().partition(TOPIC, 0).await?;
    let leader = partition.leader.context("the partition has no leader")?.0;
    let [follower, bystander] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let admin = admin_through(cluster, bystander)?;
    let sick = match cell.role {
        Role::Leader => NodeName::Broker(leader),
        Role::Follower => NodeName::Broker(follower),
        Role::Controller => NodeName::Controller(admin.active_controller().await?),
    };
    let path = cluster.node(sick)?.data_path().to_owned();

    disk.inject(&path, &[cell.call], cell.symptom)?;
    let adjective = if cell.symptom == Failing {
        "failing"
    } else {
        "slow"
    };
    let diagnosis = format!("directory {} is {adjective}", path.display());
    let must_exit = cell.symptom == Failing && cell.call != "read";
    match sick {
        NodeName::Broker(id) => {
            wait_for_health(&admin, "degraded", &diagnosis).await?;
            admin.wait_for_isr_without(TOPIC, id, TIMEOUT).await?;
        }
        NodeName::Controller(id) => {
            admin.active_controller_other_than(id, TIMEOUT).await?;
            change_metadata(&admin).await?;
            if !must_exit {
                // Its Raft may be blocked while it stores its vote, but its callers must find the successor.
                let url = cluster.url(cluster.node(sick)?.address(), "/v1/quorum");
                until(
                    "the sick controller to name its successor",
                    TIMEOUT,
                    async || {
                        let status: serde_json::Value =
                            cluster.http().get(&url).send().await?.json().await?;
                        Ok(status["leader_id"]
                            .as_u64()
                            .filter(|leader| *leader != u64::from(id)))
                    },
                )
                .await?;
            }
            // A controller exits at its first failed write, which leaves clients unaffected.
            let stopped = format!("controller {id} at");
            let expected = if must_exit { &stopped } else { &diagnosis };
            wait_for_health(&admin, "degraded", expected).await?;
            wait_for_health(&admin, "degraded", "0 more may fail").await?;
        }
    }
    workload.wait_for_progress(20).await?;

    if must_exit {
        cluster.node_mut(sick)?.wait_for_exit(TIMEOUT).await?;
    }
    disk.release()?;
    if must_exit {
        cluster.restart(sick).await?;
    }
    workload.finish().await?;
    wait_for_health(&admin, "healthy", "").await
}

/// Creates a topic. A request that overlaps the controllers' hand-over may have an unknown outcome.
async fn change_metadata(admin: &Admin) -> Result<()> {
    let mut attempt = 0;
    until("a metadata change", TIMEOUT, async || {
        attempt += 1;
        let topic = format!("later-{attempt}");
        admin.create_topic(&topic, 1, 3, &[]).await.map(Some)
    })
    .await
}

async fn wait_for_health(admin: &Admin, state: &str, text: &str) -> Result<()> {
    until(
        &format!("the verdict {state}: {text}"),
        TIMEOUT,
        async || {
            let health = admin.rest().get("/v1/health").await?;
            let has_text = health.body.to_string().contains(text);
            ensure!(health.body["state"] == json!(state) && has_text, "{health}");
            Ok(Some(()))
        },
    )
    .await
}
