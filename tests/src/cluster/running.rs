//! [`Cluster`]: starts and manages the nodes of a test cluster.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use super::folder::RunDirectory;
use super::layout::lay_out;
use super::links::Links;
use super::{ClusterSpec, Node, NodeName, is_ready};
use crate::client::{Admin, Rest};

/// How long a whole cluster may take to become ready, on a machine with much else to do.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// How many lines of each log are printed on failure.
const LOG_TAIL_LINES: usize = 40;

/// How often a start is tried when another process took one of the ports.
const START_TRIES: usize = 3;

/// A cluster. Its processes are killed when it is dropped.
#[derive(Debug)]
pub struct Cluster {
    pub(super) nodes: BTreeMap<NodeName, Node>,
    folder: RunDirectory,
    http: reqwest::Client,
    pub(super) links: Option<Links>,
}

impl Cluster {
    /// Starts all nodes of `spec` and waits until every one is ready.
    ///
    /// # Errors
    /// A node ends or does not become ready in time; the error has the ends of the logs.
    pub async fn start(spec: &ClusterSpec) -> Result<Self> {
        Self::start_on(spec, |_| Ok(())).await
    }

    /// As [`Cluster::start`], on data that `fill` puts into the nodes' folders first.
    pub async fn start_on(spec: &ClusterSpec, fill: impl Fn(&Self) -> Result<()>) -> Result<Self> {
        for attempt in 1.. {
            let mut cluster = Self::prepare(spec)?;
            fill(&cluster)?;
            cluster.start_all()?;
            let Err(error) = cluster.wait_until_ready(START_TIMEOUT).await else {
                return Ok(cluster);
            };
            let report = cluster.report();
            if attempt < START_TRIES && is_port_clash(&report) {
                continue;
            }
            cluster.keep_directory();
            return Err(error.context(report));
        }
        bail!("no attempt was made")
    }

    /// Lays the cluster out and starts nothing.
    pub fn prepare(spec: &ClusterSpec) -> Result<Self> {
        let folder = RunDirectory::create(spec.storage)?;
        let links = spec.has_links.then(|| Links::new(folder.path()));
        let places = lay_out(spec, folder.path(), links.as_ref())?;
        let nodes = places
            .into_iter()
            .map(|(name, place)| (name, Node::new(name, place, spec.environment.clone())))
            .collect();
        let http = trimaran_api::client::http_client(Duration::from_secs(2))?;
        Ok(Self {
            nodes,
            folder,
            http,
            links,
        })
    }

    /// Starts every node that does not run.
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
        let node = self.node_mut(name)?;
        let address = node.address().to_owned();
        let mut ended = None;
        crate::until(&format!("{name} to be ready"), timeout, async || {
            if let Some(status) = node.unexpected_exit() {
                ended = Some(status);
                return Ok(Some(()));
            }
            is_ready(&http, &address).await.map(Some)
        })
        .await?;
        match ended {
            Some(status) => bail!("{name} ended with {status} instead of becoming ready"),
            None => Ok(()),
        }
    }

    /// One node.
    pub fn node(&self, name: NodeName) -> Result<&Node> {
        let node = self.nodes.get(&name);
        node.with_context(|| format!("the cluster has no {name}"))
    }

    /// One node, to do something to it.
    pub fn node_mut(&mut self, name: NodeName) -> Result<&mut Node> {
        let node = self.nodes.get_mut(&name);
        node.with_context(|| format!("the cluster has no {name}"))
    }

    /// The names of all nodes, controllers first.
    pub fn names(&self) -> Vec<NodeName> {
        self.nodes.keys().copied().collect()
    }

    /// The client listeners of all brokers, running or not, by id.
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

    /// The listeners of all controllers, running or not, by id.
    pub fn controller_addresses(&self) -> Vec<String> {
        self.addresses(|name| matches!(name, NodeName::Controller(_)))
    }

    fn addresses(&self, predicate: impl Fn(NodeName) -> bool) -> Vec<String> {
        let nodes = self.nodes.values().filter(|node| predicate(node.name()));
        nodes.map(|node| node.address().to_owned()).collect()
    }

    /// A client of all brokers, and an administrator by way of it.
    pub fn clients(&self) -> Result<(Rest, Admin)> {
        let rest = Rest::new(self.http.clone(), self.broker_addresses(), 1)?;
        Ok((rest.clone(), Admin::new(rest)))
    }

    /// The pooled HTTP client of this cluster's tests.
    pub fn http(&self) -> &reqwest::Client {
        &self.http
    }

    /// The folder with configurations, data and logs.
    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Keeps the cluster's directory after the cluster is dropped.
    pub fn keep_directory(&mut self) {
        self.folder.keep();
    }

    /// Returns the cluster's directory and the tail of each node's log.
    pub fn report(&self) -> String {
        let mut report = format!("cluster in {}\n", self.folder.path().display());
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
                bail!("{name} ended by itself with {status}");
            }
            let log = node.log();
            if let Some(line) = log.lines().find(|line| line.contains("panicked at")) {
                bail!("{name} panicked: {line}");
            }
        }
        Ok(())
    }
}

fn is_port_clash(report: &str) -> bool {
    let report = report.to_lowercase();
    report.contains("address already in use") || report.contains("address in use")
}
