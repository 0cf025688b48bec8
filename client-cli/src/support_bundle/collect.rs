//! Collects the views of the cluster and the reports of every node.
//!
//! Once any server has admitted the caller, a failed request only adds a line to the manifest.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use indicatif::ProgressBar;
use serde_json::json;
use tokio::time::Instant;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_api::support::{NodeId, ReportKind};
use trimaran_diagnosis::Verdict;
use trimaran_types::KafkaError;

use super::bundle::Bundle;
use super::server::{Capability, Server, before, decode};
use crate::connection::Connection;
use crate::diagnosis;
use crate::failure::{Failure, Result};

const CONCURRENT_NODES: usize = 16;
/// The most servers through which one node is tried.
const SERVERS_PER_NODE_MAX: usize = 2;
const METADATA_LOG_ENTRIES: u64 = 1_000;
/// The largest page that a controller returns.
const METADATA_LOG_BYTES: u64 = 8 << 20;

/// Paths in the archive, each with its content or the reason why it is missing.
type Files = Vec<(String, Result<Bytes>)>;

/// Fills `bundle` within `timeout`. It fails only if no server responds and admits the caller.
pub(super) async fn collect(
    connection: &Connection,
    timeout: Duration,
    progress: &ProgressBar,
    bundle: &mut Bundle,
) -> Result {
    progress.set_message("finding the nodes");
    let servers = &contact_servers(connection, timeout, bundle).await?;
    let nodes = servers.iter().flat_map(|server| &server.nodes);
    let nodes: BTreeSet<NodeId> = nodes.copied().collect();
    progress.set_length(nodes.len() as u64 + 1);
    progress.set_message("collecting from the nodes");
    let reports = stream::iter(&nodes)
        .map(|node| node_files(servers, *node))
        .buffer_unordered(CONCURRENT_NODES)
        .inspect(|_| progress.inc(1))
        .concat();
    let best = &servers[0];
    let (reports, health, views, summaries) = tokio::join!(
        reports,
        Box::pin(health_files(best)),
        Box::pin(controller_views(best)),
        summaries(best)
    );
    progress.inc(1);
    for (path, content) in [reports, health, views, summaries].concat() {
        bundle.add(path, content);
    }
    for node in nodes {
        bundle.add_node(node);
    }
    Ok(())
}

/// Returns the servers that respond, of which there is at least one, with the most capable first.
async fn contact_servers(
    connection: &Connection,
    timeout: Duration,
    bundle: &mut Bundle,
) -> Result<Vec<Server>> {
    let start = Instant::now();
    // A server that hangs must leave time for the others.
    let contacts = connection.to_each_server().map(|server| {
        let contact = Server::contact(server, start + timeout);
        before(start + timeout / 2, Box::pin(contact))
    });
    let mut servers = Vec::new();
    let mut failures = Vec::new();
    for (address, result) in connection.addresses().iter().zip(join_all(contacts).await) {
        match result {
            Ok(server) => servers.push(server),
            Err(failure) => {
                bundle.add_missing(format!("server {}", address.authority()), failure.message());
                failures.push(failure);
            }
        }
    }
    servers.sort_by_key(|server| (server.capability, server.errors.len(), server.id));
    let Some(best) = servers.first() else {
        let failure = failures.into_iter().max_by_key(Failure::is_permanent);
        let failure = failure.expect("a connection has at least one server");
        if failure.is_permanent() {
            return Err(failure);
        }
        return Err(failure.with_note(
            "If no broker is serving, name a controller in --server. With TLS, add --cert-file \
             FILE with a certificate in the controller's super.users",
        ));
    };
    if !best.errors.is_empty() {
        let item = format!("nodes that {} does not list", best.id);
        bundle.add_missing(item, &best.errors.join("; "));
    }
    Ok(servers)
}

/// Returns the reports of a node, directly if it is among the servers.
async fn node_files(servers: &[Server], node: NodeId) -> Files {
    let mut candidates = Vec::from_iter(servers);
    candidates.retain(|server| server.nodes.contains(&node));
    candidates.sort_by_key(|server| (server.id != node, server.id));
    let mut files = Files::new();
    for server in candidates.into_iter().take(SERVERS_PER_NODE_MAX) {
        let version = server.report(node, ReportKind::Version).await;
        if version.as_ref().is_err_and(is_unreachable) {
            files = vec![(node.to_string(), version)];
            continue;
        }
        files = vec![(report_path(node, ReportKind::Version), version)];
        let state = match node {
            NodeId::Broker(_) => ReportKind::Problems,
            NodeId::Controller(_) => ReportKind::Quorum,
        };
        // The reports that wait for other tasks of the node, and may therefore hang, come last.
        for kind in [
            ReportKind::Log,
            ReportKind::Settings,
            ReportKind::Readiness,
            state,
            ReportKind::Metrics,
        ] {
            files.push((report_path(node, kind), server.report(node, kind).await));
        }
        break;
    }
    files
}

fn is_unreachable(failure: &Failure) -> bool {
    !failure.is_api_error() || failure.has_kafka_error(KafkaError::NetworkException)
}

fn report_path(node: NodeId, kind: ReportKind) -> String {
    format!("{node}/{}", kind.file_name())
}

/// Requests a view of the cluster, unless the server would only reject it until it has started.
async fn view(server: &Server, path: &str) -> Result<Bytes> {
    if server.capability == Capability::Starting {
        return Err(Failure::failed(format!("{} is starting", server.id)));
    }
    server.get(path, &[]).await
}

/// Returns a broker's verdict even if it is partial. The command derives one for other servers.
async fn health_files(server: &Server) -> Files {
    let response = match view(server, paths::HEALTH).await {
        Err(failure) if failure.error_code() == Some(404) => {
            let verdict = Box::pin(diagnosis::health(&server.connection));
            let verdict = before(server.deadline, verdict).await;
            verdict.map(|verdict| json!(verdict).to_string().into())
        }
        response => response,
    };
    let text = decode::<Verdict>(&response).map(|verdict| (verdict.text() + "\n").into());
    vec![
        ("health.json".to_owned(), response),
        ("health.txt".to_owned(), text),
    ]
}

/// Returns the controllers' metadata and its latest changes. If the server does not get the metadata
/// from them, this returns the copy of the first node that has one.
async fn controller_views(server: &Server) -> Files {
    // This request has a short timeout on a broker, which then avoids the controllers that hang.
    let quorum = decode::<QuorumStatus>(&view(server, paths::QUORUM).await);
    let (metadata, log) = match quorum {
        Ok(quorum) => {
            let end = quorum
                .applied_index
                .map_or(0, |last| last.saturating_add(1));
            let from = end.saturating_sub(METADATA_LOG_ENTRIES);
            let query = [
                ("from", from.max(quorum.log_start).to_string()),
                ("max_bytes", METADATA_LOG_BYTES.to_string()),
            ];
            tokio::join!(
                server.get(paths::METADATA_TREE, &[]),
                server.get(paths::METADATA_LOG, &query)
            )
        }
        Err(failure) => (Err(failure.clone()), Err(failure)),
    };
    let mut files = Files::new();
    if metadata.is_err() {
        let others = server.nodes.iter().filter(|node| **node != server.id);
        for node in std::iter::once(&server.id).chain(others) {
            if let Ok(copy) = server.report(*node, ReportKind::Metadata).await {
                files.push((report_path(*node, ReportKind::Metadata), Ok(copy)));
                break;
            }
        }
    }
    files.push(("metadata.json".to_owned(), metadata));
    files.push(("metadata-log.json".to_owned(), log));
    files
}

/// Returns the disk usage, the sizes of the topics and the lag of the groups. `/v1/top` must not be
/// among them, because its errors can quote records.
async fn summaries(server: &Server) -> Files {
    let summaries = [
        ("brokers.json", paths::SUMMARY_BROKERS),
        ("topics.json", paths::SUMMARY_TOPICS),
        ("groups.json", paths::SUMMARY_GROUPS),
    ];
    let requests = summaries.map(|(file, path)| async move {
        let content = match server.id {
            NodeId::Broker(_) => view(server, path).await,
            NodeId::Controller(_) => Err(Failure::failed("only a broker can collect this summary")),
        };
        (file.to_owned(), content)
    });
    join_all(Vec::from(requests)).await
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Collects from a server of an earlier release that calls itself `name`, and whose metrics hang.
    async fn collect_from_earlier_release(name: &'static str) -> Result<Bundle> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connection = Connection::open(vec![listener.local_addr().unwrap().to_string()])?;
        tokio::spawn(async move {
            let mut hung = Vec::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap().into());
                }
                let (status, body) = match head.split([' ', '?']).nth(1).unwrap() {
                    paths::METRICS => {
                        hung.push(stream);
                        continue;
                    }
                    paths::CLUSTER => (200, json!({ "node": name, "version": "0.2.0" })),
                    paths::PROBLEMS => (200, json!({ "problems": [] })),
                    _ => (404, json!({})),
                };
                let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        let mut bundle = Bundle::new(UNIX_EPOCH);
        let timeout = Duration::from_secs(4);
        collect(&connection, timeout, &ProgressBar::hidden(), &mut bundle).await?;
        Ok(bundle)
    }

    #[tokio::test]
    async fn earlier_release_yields_what_it_returns_before_the_timeout() {
        let bundle = collect_from_earlier_release("broker-7").await.unwrap();
        let manifest = bundle.manifest();
        assert_eq!(json!(manifest.versions), json!({ "broker-7": "0.2.0" }));
        assert_eq!(
            manifest.files,
            ["broker-7/problems.json", "broker-7/version.json"]
        );
        for (item, reason) in [
            ("broker-7/log.txt", "earlier release"),
            ("broker-7/metrics.txt", "--timeout"),
            ("nodes that broker-7 does not list", "upgraded broker"),
        ] {
            assert!(manifest.missing[item].contains(reason), "{item}");
        }
    }

    #[tokio::test]
    async fn node_name_cannot_select_a_path_in_the_archive() {
        let result = collect_from_earlier_release("../broker-7").await;
        assert!(result.is_err_and(|failure| failure.message().contains("is not a node")));
    }
}
