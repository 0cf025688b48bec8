//! Checks that a broker added with `trimaran dev add-broker` becomes ready, receives replicas in a
//! rebalance, and is still part of the cluster after a restart.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

use super::dev_cluster::Dev;

#[test]
fn broker_added_to_dev_cluster_survives_restart() {
    // The empty cluster only serialises this test with the other scenarios.
    scenario(&ClusterSpec::new(0, 0), async |_: &mut Cluster| run());
}

fn run() -> Result<()> {
    let size = ["--controllers", "1", "--brokers", "2"];
    let mut dev = Dev::start(&size)?;
    run_command(
        &dev,
        "trimaran topic create t --partitions 6 --replication-factor 1",
    )?;
    let added = run_command(&dev, "trimaran dev add-broker --json")?;
    let added: Value = serde_json::from_str(&added)?;
    ensure!(
        added["node"] == "broker-3" && added["state"] == "ready",
        "{added}"
    );
    ensure!(
        replica_counts(&dev)? == [3, 3, 0],
        "the new broker has replicas before the rebalance"
    );
    run_command(&dev, "trimaran rebalance --execute")?;
    ensure!(
        replica_counts(&dev)? == [2, 2, 2],
        "the rebalance did not spread the replicas evenly"
    );

    dev.restart(&size)?;
    run_command(&dev, "trimaran health --wait 60s")?;
    ensure!(
        replica_counts(&dev)? == [2, 2, 2],
        "the replica counts changed after the restart"
    );
    Ok(())
}

fn run_command(dev: &Dev, command: &str) -> Result<String> {
    let output = dev.shell(command)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command}: {stderr}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the number of replicas on each broker.
fn replica_counts(dev: &Dev) -> Result<Vec<u64>> {
    let list: Value = serde_json::from_str(&run_command(dev, "trimaran broker list --json")?)?;
    let brokers = list["brokers"].as_array().context("no brokers")?;
    let counts = brokers.iter().map(|it| it["replicas"].as_u64());
    counts.collect::<Option<_>>().context("no counts")
}
