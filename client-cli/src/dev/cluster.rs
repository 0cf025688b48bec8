//! [`Cluster`]: starts, monitors and stops a development cluster.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::{Duration, Instant};

use super::control_server;
use super::layout::Layout;
use super::node_name::{DevNodeName, DevNodeRole};
use super::node_view::{NodeState, NodeView};
use super::progress::Progress;
use super::readiness::probe_client;
use super::supervisor::{Supervisor, SupervisorHandle};
use crate::failure::{Failure, Result};

/// How long to wait for all nodes to become ready.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(180);

/// A running development cluster. Only one process at a time may run the cluster in a directory.
#[derive(Debug)]
pub(crate) struct Cluster {
    layout: Layout,
    nodes: SupervisorHandle,
    started: Instant,
    /// The directory lock. The kernel releases it however this process exits.
    _lock: File,
}

impl Cluster {
    /// Starts every node of `layout`. Each of `broker_settings` has the form `KEY=VALUE`.
    pub(crate) async fn start(layout: Layout, broker_settings: Vec<String>) -> Result<Self> {
        for node in layout.nodes() {
            // A missing program is reported before any node starts.
            node.role.program().command()?;
        }
        let lock = lock(layout.directory())?;
        for node in layout.nodes() {
            layout.check_ports(node)?;
        }
        let http = probe_client(&layout)?;
        let started = Instant::now();
        let nodes = Supervisor::spawn(layout.clone(), broker_settings, http);
        control_server::spawn(layout.directory(), nodes.clone())?;
        for node in layout.nodes() {
            nodes.start(node).await.map_err(Failure::failed)?;
        }
        Ok(Self {
            layout,
            nodes,
            started,
            _lock: lock,
        })
    }

    /// Returns the cluster's directory and addresses.
    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Returns the start time of the first process.
    pub(crate) fn started(&self) -> Instant {
        self.started
    }

    /// Returns the handle for observing and controlling the nodes.
    pub(crate) fn nodes(&self) -> &SupervisorHandle {
        &self.nodes
    }

    /// Waits until every node is ready, showing progress. Ignores nodes that were stopped in the
    /// meantime.
    pub(crate) async fn wait_until_ready(&self) -> Result<Vec<NodeView>> {
        let mut nodes = self.nodes.clone();
        let mut progress = Progress::start();
        let deadline = tokio::time::Instant::now() + READY_TIMEOUT;
        loop {
            let views = nodes.views();
            progress.show(&views);
            if let Some(dead) = views.iter().find(|view| view.state == NodeState::Died) {
                return Err(not_running(dead));
            }
            if !views.iter().any(|view| view.state == NodeState::Starting) {
                return Ok(views);
            }
            if tokio::time::timeout_at(deadline, nodes.changed())
                .await
                .is_err()
            {
                return Err(startup_timeout_error(&views));
            }
        }
    }

    /// Gracefully stops the brokers, then the controllers.
    pub(crate) async fn stop(&self) {
        for role in [DevNodeRole::Broker, DevNodeRole::Controller] {
            let of_role = self
                .running_nodes()
                .into_iter()
                .filter(|node| node.role == role);
            let stops = of_role.map(|node| self.nodes.stop(node));
            // Ignore errors for nodes that have already exited.
            let _ = futures_util::future::join_all(stops).await;
        }
    }

    /// Kills every process immediately.
    pub(crate) async fn kill(&self) {
        let kills = self
            .running_nodes()
            .into_iter()
            .map(|node| self.nodes.kill(node));
        // Ignore errors for nodes that have already exited.
        let _ = futures_util::future::join_all(kills).await;
    }

    fn running_nodes(&self) -> Vec<DevNodeName> {
        let views = self.nodes.views();
        views
            .into_iter()
            .filter(|view| view.pid.is_some())
            .map(|view| view.node)
            .collect()
    }
}

/// Builds the error for a node that is not running, with a pointer to its log.
pub(crate) fn not_running(view: &NodeView) -> Failure {
    let detail = view.detail.as_deref().unwrap_or("unknown reason");
    Failure::failed(format!("{} {}: {detail}", view.node, view.state.text()))
        .try_next(format!("tail {}", view.log.display()))
}

fn startup_timeout_error(views: &[NodeView]) -> Failure {
    let waiting: Vec<String> = views
        .iter()
        .filter(|view| view.state != NodeState::Ready)
        .map(|view| {
            format!(
                "{} ({})",
                view.node,
                view.detail.as_deref().unwrap_or("starting")
            )
        })
        .collect();
    let logs = views
        .first()
        .and_then(|view| view.log.parent())
        .unwrap_or(Path::new("."));
    Failure::failed(format!(
        "not ready after {} s: {}",
        READY_TIMEOUT.as_secs(),
        waiting.join(", ")
    ))
    .try_next(format!("tail {}/*.log", logs.display()))
}

pub(super) fn lock(directory: &Path) -> Result<File> {
    let path = directory.join("dev.lock");
    let failed =
        |error: std::io::Error| Failure::failed(format!("cannot lock {}: {error}", path.display()));
    let lock = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(Failure::failed(format!(
            "a development cluster is already running in {}",
            directory.display()
        ))
        .try_next(format!(
            "trimaran dev status --data {}, or another directory",
            directory.display()
        ))),
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}
