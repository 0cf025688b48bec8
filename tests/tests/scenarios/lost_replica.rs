//! The directory of the most up-to-date replica is deleted while all brokers are down, before it
//! has a recovery point. It must not return as an empty leader.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::BrokerState;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};
use trimaran_types::BrokerId;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "lost";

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
