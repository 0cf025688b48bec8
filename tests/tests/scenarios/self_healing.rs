//! A cluster under load repairs the loss of a broker, and fills its replacement, without a command.

use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_tests::client::Admin;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(120);
const TOPIC: &str = "orders";
const PARTITIONS: u32 = 8;
const LOST: NodeName = NodeName::Broker(4);

fn spec(controllers: u32) -> ClusterSpec {
    ClusterSpec::new(controllers, 4)
        .broker_setting("self.healing.broker.timeout.ms", 5_000)
        .broker_setting("self.healing.interval.ms", 1_000)
}

#[test]
fn cluster_returns_to_full_replication_after_a_broker_is_destroyed() {
    scenario(
        &spec(3).controller_setting("initial.self.healing.mode", "auto"),
        destroy_and_replace,
    );
}

async fn destroy_and_replace(cluster: &mut Cluster) -> Result<()> {
    let mut workload =
        Workload::start(cluster, WorkloadPlan::new(TOPIC).partitions(PARTITIONS)).await?;
    let admin = workload.admin();
    workload.wait_for_progress(200).await?;
    wait_for_full_replication(&admin, true).await?;

    cluster.kill(LOST)?;
    cluster.node_mut(LOST)?.wipe()?;
    wait_for_full_replication(&admin, false).await?;
    workload.wait_for_progress(100).await?;
    cluster
        .wait_for_output(
            "metadata log",
            &[
                "self-healing moves orders-",
                "because broker 4 has sent no heartbeat",
            ],
        )
        .await?;

    // The next active controller continues, and has no cooldown to wait for.
    cluster.kill(NodeName::Controller(admin.active_controller().await?))?;
    cluster.restart(LOST).await?;
    wait_for_full_replication(&admin, true).await?;
    workload.wait_for_progress(100).await?;
    workload.finish().await?;

    wait_for_full_replication(&admin, true).await?;
    for (index, partition) in (0..).zip(admin.topic(TOPIC).await?.partitions) {
        let brokers: Vec<_> = partition
            .replicas
            .iter()
            .map(|it| NodeName::Broker(it.0))
            .collect();
        ensure!(cluster.compare_partition(TOPIC, index, &brokers)? > 0);
    }
    Ok(())
}

#[test]
fn by_default_the_repair_is_only_suggested() {
    scenario(&spec(1), async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, PARTITIONS, 3, &[]).await?;
        cluster.kill(LOST)?;
        cluster
            .wait_for_health(
                1,
                "DEGRADED",
                &[
                    "self-healing suggests moving orders-",
                    "self.healing.mode=auto",
                ],
            )
            .await?;
        cluster
            .wait_for_output("rebalance --plan", &["orders"])
            .await?;
        ensure!(
            !cluster
                .trimaran(&["metadata", "log"])
                .await?
                .contains("self-healing moves")
        );

        cluster
            .trimaran(&["config", "set", "self.healing.mode=auto"])
            .await?;
        wait_for_full_replication(&admin, false).await
    });
}

async fn wait_for_full_replication(admin: &Admin, uses_broker_4: bool) -> Result<()> {
    until(
        "three in-sync replicas of each partition",
        TIMEOUT,
        async || {
            let partitions = admin.topic(TOPIC).await?.partitions;
            let is_complete = partitions
                .iter()
                .all(|it| it.replicas.len() == 3 && it.isr.len() == 3);
            let mut brokers = partitions.iter().flat_map(|it| &it.replicas);
            ensure!(
                is_complete && brokers.any(|it| it.0 == 4) == uses_broker_4,
                "{partitions:?}"
            );
            Ok(Some(()))
        },
    )
    .await
}
