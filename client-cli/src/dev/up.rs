//! `trimaran dev`: starts a cluster and supervises it until shutdown.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;

use reqwest::Method;
use serde_json::{Value, json};
use trimaran_api::controller::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use trimaran_api::paths;

use super::UpArguments;
use super::banner;
use super::cluster::{Cluster, not_running};
use super::layout::Layout;
use super::node_name::DevNodeName;
use super::node_view::{HEADER, NodeState, NodeView, row};
use super::signals::Signals;
use crate::connection::{Connection, ServerAddress};
use crate::failure::Result;
use crate::output::{Printer, milliseconds, table};

/// Starts the cluster, prints its addresses, and stops it on a shutdown signal.
pub(super) async fn run(arguments: UpArguments, mut printer: Printer) -> Result {
    let layout = Layout::open_or_create(&arguments.data, arguments.layout_options())?;
    let mut signals = Signals::install()?;
    let cluster = Cluster::start(layout, arguments.broker_settings()).await?;
    let ready = tokio::select! {
        ready = cluster.wait_until_ready() => ready,
        () = signals.next() => {
            stop(&cluster, &mut signals).await;
            return Ok(());
        }
    };
    let result = match ready {
        Ok(views) => {
            upgrade_metadata_version(&cluster).await;
            print_summary(&cluster, &views, &arguments.data, &mut printer)
        }
        Err(failure) => Err(failure),
    };
    if let Err(failure) = result {
        stop(&cluster, &mut signals).await;
        return Err(failure);
    }
    supervise(&cluster, &mut signals).await;
    stop(&cluster, &mut signals).await;
    Ok(())
}

/// Upgrades `metadata.version` of a cluster created by an earlier release, since all nodes now run
/// this release.
async fn upgrade_metadata_version(cluster: &Cluster) {
    let upgrade = async {
        let connection = Connection::to_target(&cluster.layout().broker_target())?;
        let request = UpdateFeaturesRequest::default();
        let result = connection.send_mutation(Method::POST, paths::FEATURES, Some(&request));
        result.await
    };
    let result: Result<UpdateFeaturesResponse> = upgrade.await;
    match result {
        Ok(UpdateFeaturesResponse { from, to }) if from != to => {
            print_status(&format!(
                "metadata.version was upgraded from {from} to {to}"
            ));
        }
        Ok(_) => {}
        Err(_) => {
            print_status("metadata.version was not upgraded; see: trimaran features describe")
        }
    }
}

/// Returns the addresses and the files of a cluster that is ready.
pub(super) fn summary(cluster: &Cluster, views: &[NodeView]) -> Value {
    let layout = cluster.layout();
    let brokers = layout.broker_target().servers;
    let mut result = json!({
        "data": layout.directory(),
        "ready_seconds": cluster.started().elapsed().as_secs_f64(),
        "nodes": views,
        "bootstrap_servers": layout.bootstrap_servers(),
        "http_urls": brokers.iter().map(ServerAddress::url).collect::<Vec<_>>(),
    });
    if let Some(security) = layout.security() {
        result["security"] = json!(security);
    }
    if let Some(url) = layout.bucket_url() {
        result["bucket"] = json!(url);
    }
    result
}

/// Prints the cluster's addresses and some example commands.
fn print_summary(
    cluster: &Cluster,
    views: &[NodeView],
    data: &Path,
    printer: &mut Printer,
) -> Result {
    let startup_time = cluster.started().elapsed();
    let layout = cluster.layout();
    printer.result(&summary(cluster, views), |_| {
        format!(
            "{}\n\nReady in {}. Data: {}\n{}\n\nCtrl-C stops the cluster; the same command resumes it.",
            table(&HEADER, views.iter().map(row).collect()),
            milliseconds(startup_time),
            layout.directory().display(),
            banner::instructions(layout, data),
        )
    })
}

/// Reports nodes that exit unexpectedly, until a shutdown signal arrives.
pub(crate) async fn supervise(cluster: &Cluster, signals: &mut Signals) {
    let mut nodes = cluster.nodes().clone();
    let mut reported: BTreeSet<DevNodeName> = BTreeSet::new();
    loop {
        for view in nodes.views() {
            if view.state != NodeState::Died {
                reported.remove(&view.node);
            } else if reported.insert(view.node) {
                not_running(&view).report(crate::output::OutputFormat::Table);
                print_status(&format!(
                    "  to start it again: trimaran dev start {}",
                    view.node
                ));
            }
        }
        tokio::select! {
            () = nodes.changed() => {}
            () = signals.next() => return,
        }
    }
}

/// Stops the cluster gracefully. A second signal kills it immediately.
pub(crate) async fn stop(cluster: &Cluster, signals: &mut Signals) {
    print_status(
        "stopping: brokers hand over their leaderships, then the controllers stop; press Ctrl-C \
         again to kill them",
    );
    tokio::select! {
        () = cluster.stop() => {}
        () = signals.next() => cluster.kill().await,
    }
}

fn print_status(text: &str) {
    // Standard error may have been closed with the terminal.
    let _ = writeln!(std::io::stderr(), "{text}");
}
