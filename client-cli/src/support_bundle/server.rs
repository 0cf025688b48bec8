//! [`Server`]: a node in `--server`, through which the command reaches the others.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};
use trimaran_api::controller::ClusterStatus;
use trimaran_api::paths;
use trimaran_api::support::{KnownNodes, NodeId, ReportKind, UNSUPPORTED_REPORT};

use crate::connection::Connection;
use crate::failure::{Failure, Result};

/// What a server can provide, from the most to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Capability {
    Full,
    /// It serves the views of the cluster and some reports of its own, but relays no reports.
    EarlierRelease,
    /// It serves reports, but no views of the cluster.
    Starting,
}

/// A server that has responded. None of its requests outlasts the deadline.
pub(super) struct Server {
    pub(super) connection: Connection,
    pub(super) deadline: Instant,
    pub(super) id: NodeId,
    pub(super) capability: Capability,
    /// The nodes whose reports the server provides, including itself.
    pub(super) nodes: BTreeSet<NodeId>,
    /// The reasons why `nodes` may be incomplete.
    pub(super) errors: Vec<String>,
}

impl Server {
    /// Finds out which node `connection` leads to, and which nodes that one knows.
    pub(super) async fn contact(connection: Connection, deadline: Instant) -> Result<Self> {
        let known: Option<KnownNodes> = connection.get_optional(paths::SUPPORT_NODES, &[]).await?;
        let (capability, known) = match known {
            Some(known) if known.is_starting => (Capability::Starting, known),
            Some(known) => (Capability::Full, known),
            None => {
                let status: ClusterStatus = connection.get(paths::CLUSTER, &[]).await?;
                let error = "it runs an earlier release, which cannot collect from other nodes; \
                             add them, or an upgraded broker, to --server";
                let known = KnownNodes {
                    served_by: status.node,
                    is_starting: false,
                    nodes: Vec::new(),
                    errors: vec![error.to_owned()],
                };
                (Capability::EarlierRelease, known)
            }
        };
        // Parsing also makes the names safe as paths in the archive.
        let parse = |name: &String| name.parse::<NodeId>().map_err(Failure::failed);
        let names = known.nodes.iter().chain([&known.served_by]);
        Ok(Self {
            connection,
            deadline,
            id: parse(&known.served_by)?,
            capability,
            nodes: names.map(parse).collect::<Result<_>>()?,
            errors: known.errors,
        })
    }

    pub(super) async fn get(&self, path: &str, query: &[(&str, String)]) -> Result<Bytes> {
        let request = async {
            let connection = &self.connection;
            let response = connection.read_undecoded(path, query, Duration::ZERO, None);
            let response = response.await;
            response.map_err(|error| Failure::from_read_error(&error))
        };
        Ok(before(self.deadline, Box::pin(request)).await?.body)
    }

    /// Returns a report of one of the server's `nodes`.
    pub(super) async fn report(&self, node: NodeId, kind: ReportKind) -> Result<Bytes> {
        if self.capability != Capability::EarlierRelease {
            let file = kind.file_name().to_owned();
            let query = [("node", node.to_string()), ("file", file)];
            return self.get(paths::SUPPORT_REPORT, &query).await;
        }
        if let (ReportKind::Settings, NodeId::Broker(id)) = (kind, node) {
            let cluster = before(self.deadline, Box::pin(self.connection.cluster_id())).await?;
            let path = format!("/v3/clusters/{cluster}/brokers/{id}/configs");
            return self.get(&path, &[]).await;
        }
        match kind.equivalent_path(node) {
            Some(path) => self.get(path, &[]).await,
            None => Err(Failure::failed(UNSUPPORTED_REPORT)),
        }
    }
}

/// Fails if `request` has not completed at `deadline`.
pub(super) async fn before<T>(
    deadline: Instant,
    request: impl Future<Output = Result<T>>,
) -> Result<T> {
    let result = timeout_at(deadline, request).await;
    result.unwrap_or_else(|_| {
        Err(Failure::failed(
            "no response in the time that --timeout allows",
        ))
    })
}

pub(super) fn decode<T: DeserializeOwned>(response: &Result<Bytes>) -> Result<T> {
    serde_json::from_slice(&response.clone()?)
        .map_err(|error| Failure::failed(format!("invalid response: {error}")))
}
