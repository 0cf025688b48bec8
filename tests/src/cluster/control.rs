//! Fault injection and restart operations on a cluster's nodes.

use std::time::Duration;

use anyhow::{Context as _, Result};

use super::links::Links;
use super::{Cluster, NodeName};

/// How long a restarted node may take to become ready.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum wait for a node to exit after SIGTERM. It exceeds the controlled shutdown timeout.
const STOP_TIMEOUT: Duration = Duration::from_secs(45);

impl Cluster {
    /// Sends SIGKILL to one node.
    pub fn kill(&mut self, name: NodeName) -> Result<()> {
        self.node_mut(name)?.kill()
    }

    /// Partitions `nodes` from `others` in both directions. Traffic stalls without any error.
    pub fn cut(&self, nodes: &[NodeName], others: &[NodeName]) -> Result<()> {
        self.links()?.cut(nodes, others);
        Ok(())
    }

    /// Heals the network partition and delivers the stalled traffic.
    pub fn heal(&self, nodes: &[NodeName], others: &[NodeName]) -> Result<()> {
        self.links()?.heal(nodes, others);
        Ok(())
    }

    fn links(&self) -> Result<&Links> {
        let links = self.links.as_ref();
        links.context("the cluster was created without links")
    }

    /// Sends SIGKILL to every running node in quick succession.
    pub fn kill_all(&mut self) -> Result<()> {
        let running = self.nodes.values_mut();
        for node in running.filter(|node| node.process_id().is_some()) {
            node.kill()?;
        }
        Ok(())
    }

    /// Restarts a stopped node and waits until it is ready.
    pub async fn restart(&mut self, name: NodeName) -> Result<()> {
        self.node_mut(name)?.start()?;
        self.wait_until_node_ready(name, RESTART_TIMEOUT).await
    }

    /// Restarts all nodes and waits until they are ready.
    pub async fn restart_all(&mut self) -> Result<()> {
        self.start_all()?;
        self.wait_until_ready(RESTART_TIMEOUT).await
    }

    /// Sends SIGTERM to each running node, brokers first, and waits for it to exit.
    pub async fn stop_all(&mut self) -> Result<()> {
        let mut names = self.names();
        // Stop the controllers last, because brokers need them for a controlled shutdown.
        names.reverse();
        for name in names {
            let node = self.node_mut(name)?;
            if node.process_id().is_none() {
                continue;
            }
            let status = node.terminate(STOP_TIMEOUT).await?;
            anyhow::ensure!(status.success(), "{name} exited with {status} on SIGTERM");
        }
        Ok(())
    }
}
