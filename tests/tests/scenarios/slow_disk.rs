//! Every sync on all nodes is slow, as during heavy writeback. No node may be fenced and no request
//! may fail because of it.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, SlowDisk, is_long_run, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

const SYNC_TIME: Duration = Duration::from_secs(3);
/// Longer than any request takes on this disk.
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn slow_syncs_cause_no_failover_and_no_failed_request() {
    let Some(disk) = SlowDisk::build().unwrap() else {
        return;
    };
    let spec = disk.apply_to(ClusterSpec::three_and_three());
    scenario(&spec, async |cluster: &mut Cluster| {
        run(cluster, &disk).await
    });
}

#[test]
fn a_new_controller_is_ready_only_once_its_metadata_version_is_committed() -> Result<()> {
    let Some(disk) = SlowDisk::build()? else {
        return Ok(());
    };
    disk.set_sync_time(Duration::from_millis(200))?;
    scenario(&disk.apply_to(ClusterSpec::new(1, 0)), async |cluster| {
        let address = &cluster.controller_addresses()[0];
        let request = cluster
            .http()
            .post(format!("http://{address}/v1/quorum/remove"));
        let response = request.json(&json!({ "controller_id": 9 })).send().await?;
        let error = response.text().await?;
        ensure!(error.contains("9 is not a member of the quorum"), "{error}");
        Ok(())
    });
    Ok(())
}

async fn run(cluster: &mut Cluster, disk: &SlowDisk) -> Result<()> {
    let plan = WorkloadPlan::new("patient").timeout(TIMEOUT);
    let mut workload = Workload::start(cluster, plan).await?;
    let admin = workload.admin();
    admin.wait_for_full_isr(workload.topic(), TIMEOUT).await?;
    let before = describe_cluster_state(&admin, workload.topic()).await?;

    disk.set_sync_time(SYNC_TIME)?;
    // Each change waits for a majority of controllers to sync. Heartbeats must not wait.
    for number in 0..if is_long_run() { 40 } else { 3 } {
        change_topic(cluster, &admin, workload.topic(), number).await?;
    }
    workload.wait_for_progress(1).await?;
    let after = describe_cluster_state(&admin, workload.topic()).await?;
    ensure!(after == before, "from\n{before}\nto\n{after}");

    disk.set_sync_time(Duration::ZERO)?;
    let (verdict, _) = workload.finish().await?;
    ensure!(verdict.unknown + verdict.rejected == 0, "{verdict}");
    Ok(())
}

/// Describes the leaders, ISRs, broker states and epochs, for comparison before and after.
async fn describe_cluster_state(admin: &Admin, topic: &str) -> Result<String> {
    let quorum = admin.quorum().await?;
    let mut text = format!("{:?} {}\n", quorum.leader_id, quorum.leader_epoch);
    for broker in admin.brokers().await? {
        text += &format!(
            "{} {} {:?} {}\n",
            broker.broker_id, broker.broker_epoch, broker.state, broker.reason
        );
    }
    for partition in admin.topic(topic).await?.partitions {
        text += &format!("{partition:?}\n");
    }
    Ok(text)
}

/// Changes a topic setting that does not affect the test, to force a metadata write.
async fn change_topic(cluster: &Cluster, admin: &Admin, topic: &str, number: u64) -> Result<()> {
    let broker = admin.rest().any_broker();
    let cluster_id = admin.cluster_id().await?;
    let url = format!("http://{broker}/v3/clusters/{cluster_id}/topics/{topic}/configs:alter");
    let value = (1_000_000 + number).to_string();
    let body = json!({"data": [{"name": "segment.ms", "value": value}]});
    let response = cluster.http().post(url).json(&body).timeout(TIMEOUT);
    let response = response.send().await?;
    ensure!(response.status().is_success(), "{}", response.text().await?);
    Ok(())
}
