//! [`Cluster`]: starts and manages the nodes of a test cluster.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use trimaran_certificates::{Authority, valid_for_days};

use super::layout::lay_out;
use super::links::Links;
use super::process::{assert_no_panic, check_for_panic};
use super::run_directory::RunDirectory;
use super::{ClusterSpec, Node, NodeName, Reservation, is_ready};
use crate::client::{Admin, Rest};

/// Maximum wait for the cluster to become ready, allowing for a heavily loaded machine.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// How many lines of each log are printed on failure.
const LOG_TAIL_LINES: usize = 40;

/// A cluster. Its processes are killed when it is dropped.
#[derive(Debug)]
pub struct Cluster {
    pub(super) nodes: BTreeMap<NodeName, Node>,
    directory: RunDirectory,
    pub(super) http: reqwest::Client,
    pub(super) authority: Authority,
    /// Whether the harness connects with TLS.
    pub(super) is_secure: bool,
    pub(super) links: Option<Links>,
    _reservation: Reservation,
}

impl Cluster {
    /// Starts all nodes of `spec` and waits until every one is ready.
    ///
    /// # Errors
    /// Fails if a node exits or does not become ready in time. The error includes the tail of each
    /// log.
    pub async fn start(spec: &ClusterSpec) -> Result<Self> {
        Self::start_with_data(spec, |_| Ok(())).await
    }

    /// Calls `fill` to populate the nodes' data directories, then starts the cluster like
    /// [`Cluster::start`].
    pub async fn start_with_data(
        spec: &ClusterSpec,
        fill: impl Fn(&Self) -> Result<()>,
    ) -> Result<Self> {
        let mut cluster = Self::prepare(spec)?;
        fill(&cluster)?;
        cluster.start_all()?;
        if let Err(error) = cluster.wait_until_ready(START_TIMEOUT).await {
            cluster.keep_directory();
            return Err(error.context(cluster.report()));
        }
        Ok(cluster)
    }

    /// Creates the cluster's directories and configuration files without starting any node. It
    /// blocks until the budget of processes allows the cluster.
    pub fn prepare(spec: &ClusterSpec) -> Result<Self> {
        let reservation = Reservation::acquire(spec.controllers + spec.brokers);
        let directory = RunDirectory::create(spec.storage)?;
        let links = spec.has_links.then(|| Links::new(directory.path()));
        let layouts = lay_out(spec, directory.path(), links.as_ref())?;
        let nodes = layouts
            .into_iter()
            .map(|(name, layout)| (name, Node::new(name, layout, spec.environment.clone())))
            .collect();
        let http = trimaran_api::client::http_client(Duration::from_secs(2))?;
        let mut cluster = Self {
            nodes,
            directory,
            http,
            authority: Authority::create("test authority", valid_for_days(3_650))?,
            is_secure: false,
            links,
            _reservation: reservation,
        };
        if spec.is_secure {
            for name in cluster.names() {
                cluster.secure_node(name)?;
            }
            cluster.use_tls()?;
        }
        Ok(cluster)
    }

    /// Starts every node that is not running.
    pub fn start_all(&mut self) -> Result<()> {
        let idle = self.nodes.values_mut();
        for node in idle.filter(|node| node.process_id().is_none()) {
            node.start()?;
        }
        Ok(())
    }

    /// Waits until every running node is ready.
    pub async fn wait_until_ready(&mut self, timeout: Duration) -> Result<()> {
        let names: Vec<NodeName> = self.nodes.keys().copied().collect();
        for name in names {
            self.wait_until_node_ready(name, timeout).await?;
        }
        Ok(())
    }

    /// Waits until one node is ready.
    pub async fn wait_until_node_ready(&mut self, name: NodeName, timeout: Duration) -> Result<()> {
        let http = self.http.clone();
        let address = self.url(self.node(name)?.address(), "");
        let what = format!("{name} to be ready");
        let poll = async || is_ready(&http, &address).await.map(Some);
        let process = self.node_mut(name)?.process()?;
        process.wait_until(&what, timeout, poll).await
    }

    /// Returns the node called `name`.
    pub fn node(&self, name: NodeName) -> Result<&Node> {
        let node = self.nodes.get(&name);
        node.with_context(|| format!("the cluster has no {name}"))
    }

    /// Returns the node called `name` mutably.
    pub fn node_mut(&mut self, name: NodeName) -> Result<&mut Node> {
        let node = self.nodes.get_mut(&name);
        node.with_context(|| format!("the cluster has no {name}"))
    }

    /// Returns the names of all nodes, controllers first.
    pub fn names(&self) -> Vec<NodeName> {
        self.nodes.keys().copied().collect()
    }

    /// Returns the client addresses of all brokers, including stopped ones, ordered by id.
    pub fn broker_addresses(&self) -> Vec<String> {
        self.addresses(|name| matches!(name, NodeName::Broker(_)))
    }

    /// Returns the brokers' Kafka addresses as a `bootstrap.servers` value.
    pub fn bootstrap_servers(&self) -> String {
        let brokers = self.nodes.values();
        let brokers = brokers.filter(|node| matches!(node.name(), NodeName::Broker(_)));
        let addresses: Vec<&str> = brokers.map(|node| node.kafka_address()).collect();
        addresses.join(",")
    }

    /// Returns the addresses of all controllers, including stopped ones, ordered by id.
    pub fn controller_addresses(&self) -> Vec<String> {
        self.addresses(|name| matches!(name, NodeName::Controller(_)))
    }

    fn addresses(&self, predicate: impl Fn(NodeName) -> bool) -> Vec<String> {
        let nodes = self.nodes.values().filter(|node| predicate(node.name()));
        nodes.map(|node| node.address().to_owned()).collect()
    }

    /// Returns a REST client for all brokers and an admin client that uses it.
    pub fn clients(&self) -> Result<(Rest, Admin)> {
        let rest = Rest::new(self.http.clone(), self.broker_addresses(), 1)?;
        let rest = rest.with_tls(self.is_secure);
        Ok((rest.clone(), Admin::new(rest)))
    }

    /// Returns the shared, pooled HTTP client.
    pub fn http(&self) -> &reqwest::Client {
        &self.http
    }

    /// Returns the directory that holds the configuration files, data and logs.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Keeps the cluster's directory after the cluster is dropped.
    pub fn keep_directory(&mut self) {
        self.directory.keep();
    }

    /// Returns the cluster's directory and the tail of each node's log.
    pub fn report(&self) -> String {
        let mut report = format!("cluster in {}\n", self.directory.path().display());
        for (name, node) in &self.nodes {
            let log = node.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
            // Writing to a string cannot fail.
            let _ = writeln!(
                report,
                "--- {name} at {}\n{}",
                node.address(),
                tail.join("\n")
            );
        }
        report
    }

    /// Fails if any process exited unexpectedly or panicked.
    pub fn check_health(&mut self) -> Result<()> {
        for (name, node) in &mut self.nodes {
            if let Some(status) = node.unexpected_exit() {
                bail!("{name} exited unexpectedly with {status}");
            }
            check_for_panic(&node.log()).context(*name)?;
        }
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for (name, node) in &self.nodes {
            let log = node.log();
            if check_for_panic(&log).is_err() {
                self.directory.keep();
                eprintln!("{}", self.report());
            }
            assert_no_panic(name, &log);
        }
    }
}
