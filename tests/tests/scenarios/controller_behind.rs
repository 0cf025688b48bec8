//! The active controller dies while its preferred successor lags. The up-to-date follower must take
//! over without waiting for an election timeout.
//!
//! The election timeout exceeds the test's timeout, so only detecting the process exit can trigger
//! the failover.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

const TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn lagging_follower_does_not_block_controller_failover() {
    let spec = ClusterSpec::three_and_three()
        .controller_setting("controller.quorum.election.timeout.ms", 60_000);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    let active = admin.active_controller().await?;
    // With equal logs, the lower id would be the preferred successor.
    let lagging = (1..=3).find(|id| *id != active).context("a follower")?;
    cluster.node_mut(NodeName::Controller(lagging))?.pause()?;
    for number in 0..5 {
        admin
            .create_topic(&format!("missed-{number}"), 1, 3, &[])
            .await?;
    }
    cluster.kill(NodeName::Controller(active))?;
    cluster.node_mut(NodeName::Controller(lagging))?.resume()?;
    let next = admin.active_controller_other_than(active, TIMEOUT).await?;
    ensure!(
        next != lagging,
        "{lagging} leads without the missed entries"
    );
    admin.create_topic("after", 1, 3, &[]).await?;
    cluster.restart(NodeName::Controller(active)).await?;
    Ok(())
}
