//! `trimaran dev add-broker` in another terminal: the new broker serves, gets its share, and is there again
//! when the cluster is started the next time.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

use super::dev_cluster::Dev;

#[test]
fn a_development_cluster_gets_another_broker_and_keeps_it() {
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
    ensure!(replicas(&dev)? == [3, 3, 0], "it holds something already");
    run_command(&dev, "trimaran rebalance --execute")?;
    ensure!(replicas(&dev)? == [2, 2, 2], "it did not get its share");

    dev.restart(&size)?;
    run_command(&dev, "trimaran health --wait 60s")?;
    ensure!(replicas(&dev)? == [2, 2, 2], "it is not there any more");
    Ok(())
}

fn run_command(dev: &Dev, command: &str) -> Result<String> {
    let output = dev.shell(command)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command}: {stderr}");
    Ok(String::from_utf8(output.stdout)?)
}

/// How many each broker holds.
fn replicas(dev: &Dev) -> Result<Vec<u64>> {
    let list: Value = serde_json::from_str(&run_command(dev, "trimaran broker list --json")?)?;
    let brokers = list["brokers"].as_array().context("no brokers")?;
    let counts = brokers.iter().map(|it| it["replicas"].as_u64());
    counts.collect::<Option<_>>().context("no counts")
}
