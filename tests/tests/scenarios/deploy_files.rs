//! Checks that a cluster starts from the files in `deploy/`, with only the data directories
//! overridden.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, in_namespace};
use trimaran_tests::workload::{Workload, WorkloadPlan};

#[test]
fn a_cluster_starts_from_the_files_in_deploy() -> Result<()> {
    // The files have fixed ports.
    in_namespace(6, async || run().await)
}

async fn run() -> Result<()> {
    let mut cluster = Cluster::prepare(&ClusterSpec::three_and_three())?;
    let outcome = start_and_use(&mut cluster).await;
    if outcome.is_err() {
        cluster.keep_directory();
    }
    outcome.with_context(|| cluster.report())
}

async fn start_and_use(cluster: &mut Cluster) -> Result<()> {
    for name in cluster.names() {
        let file = PathBuf::from(format!("../deploy/{name}.toml"));
        let addresses = addresses(name, &file)?;
        let node = cluster.node_mut(name)?;
        let data = node.data_path().display().to_string();
        let key = match name {
            NodeName::Controller(_) => "metadata.log.dir",
            NodeName::Broker(_) => "log.dirs",
        };
        node.use_config(file);
        node.add_arguments(["--set".to_owned(), format!("{key}={data}")]);
        node.use_addresses(addresses.0, addresses.1);
    }
    cluster.restart_all().await?;
    let mut workload = Workload::start(cluster, WorkloadPlan::new("deployed")).await?;
    workload.wait_for_progress(20).await?;
    workload.finish().await?;
    cluster.stop_all().await?;
    tokio::time::timeout(Duration::from_secs(1), async { cluster.check_health() }).await?
}

/// Returns the client and inter-node addresses in a configuration file. A controller's address
/// comes from the voter list.
fn addresses(name: NodeName, file: &Path) -> Result<(String, String)> {
    let text =
        std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let value = |key: &str| {
        let line = text.lines().find_map(|line| line.trim().strip_prefix(key));
        let value = line.and_then(|rest| rest.trim_start().strip_prefix('='));
        value.with_context(|| format!("{} does not set {key}", file.display()))
    };
    let unquote = |text: &str| {
        text.trim()
            .trim_matches(['"', '\'', '[', ']', ' '])
            .to_owned()
    };
    Ok(match name {
        NodeName::Controller(id) => {
            let voters = value("controller.quorum.voters")?;
            let id_prefix = format!("{id}@");
            let voters = voters.split(',').map(unquote);
            let address = voters
                .into_iter()
                .find_map(|it| it.strip_prefix(&id_prefix).map(str::to_owned));
            let address = address.with_context(|| {
                format!("{name} is missing from the voter list in its own file")
            })?;
            (address.clone(), address)
        }
        NodeName::Broker(_) => (
            unquote(value("listeners.client")?),
            unquote(value("listeners.inter_node")?),
        ),
    })
}
