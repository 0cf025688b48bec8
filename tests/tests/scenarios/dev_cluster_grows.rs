//! Checks that a broker added with `trimaran dev add-broker` becomes ready, receives replicas in a
//! rebalance, and is still part of the cluster after a restart.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::cluster::Dev;

#[tokio::test]
async fn broker_added_to_dev_cluster_survives_restart() -> Result<()> {
    let mut dev = Dev::start(1, 2, &[]).await?;
    dev.run("trimaran topic create t --partitions 6 --replication-factor 1")?;
    let added = dev.run("trimaran dev add-broker --json")?;
    let added: Value = serde_json::from_str(&added)?;
    ensure!(
        added["node"] == "broker-3" && added["state"] == "ready",
        "{added}"
    );
    ensure!(
        replica_counts(&dev)? == [3, 3, 0],
        "the new broker has replicas before the rebalance"
    );
    dev.run("trimaran rebalance --execute")?;
    ensure!(
        replica_counts(&dev)? == [2, 2, 2],
        "the rebalance did not spread the replicas evenly"
    );

    dev.restart().await?;
    dev.run("trimaran health --wait 60s")?;
    ensure!(
        replica_counts(&dev)? == [2, 2, 2],
        "the replica counts changed after the restart"
    );
    Ok(())
}

/// Returns the number of replicas on each broker.
fn replica_counts(dev: &Dev) -> Result<Vec<u64>> {
    let list: Value = serde_json::from_str(&dev.run("trimaran broker list --json")?)?;
    let brokers = list["brokers"].as_array().context("no brokers")?;
    let counts = brokers.iter().map(|it| it["replicas"].as_u64());
    counts.collect::<Option<_>>().context("no counts")
}
