//! `/v1/support/...`: the reports of this controller and of the other nodes, for
//! `trimaran support-bundle`. They need no quorum.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::IntoResponse as _;
use bytes::Bytes;
use serde_json::json;
use trimaran_api::rpc::Request;
use trimaran_api::rpc::support::{fetch_path, fetch_report};
use trimaran_api::support::{KnownNodes, NodeId, ReportKind, ReportQuery};
use trimaran_api::{ApiError, headers};

use super::app::{App, Node};
use super::codec::{HandlerResult, encode_response};
use super::{metadata, status};
use crate::raft::quorum_status;

/// Lists the voters and the registered brokers.
pub(super) async fn nodes(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    let mut known = KnownNodes {
        served_by: app.name().to_owned(),
        is_starting: false,
        nodes: Vec::new(),
        errors: Vec::new(),
    };
    match app.node() {
        Ok(node) => known.nodes = addresses(&node).keys().map(NodeId::to_string).collect(),
        Err(error) => {
            known.is_starting = true;
            known.errors.push(error.body.message);
        }
    }
    encode_response(&headers, &known)
}

/// Returns a report of any node.
pub(super) async fn report(
    State(app): State<Arc<App>>,
    Query(query): Query<BTreeMap<String, String>>,
) -> HandlerResult {
    let parameter = |name: &str| query.get(name).map(String::as_str);
    let ReportQuery { node, kind } = ReportQuery::parse(parameter("node"), parameter("file"))?;
    let own_id = NodeId::Controller(app.bootstrap().controller_id());
    let Some(target) = node.filter(|node| *node != own_id) else {
        return local_report(app, kind).await;
    };
    let node = app.node()?;
    Ok(relay_report(&node, target, kind).await?.into_response())
}

async fn local_report(app: Arc<App>, kind: ReportKind) -> HandlerResult {
    // Without an `Accept` header, the handlers respond with JSON or plain text.
    let headers = HeaderMap::new();
    match kind {
        ReportKind::Version => encode_response(&headers, &status::cluster_status(&app)),
        ReportKind::Log => Ok(trimaran_logging::recent_lines().into_response()),
        ReportKind::Settings => encode_response(&headers, &app.node()?.config.effective_settings),
        ReportKind::Readiness => {
            let reasons = status::readiness_reasons(&app);
            let report = json!({ "ready": reasons.is_empty(), "reasons": reasons });
            encode_response(&headers, &report)
        }
        ReportKind::Quorum => encode_response(&headers, &app.node()?.describe_quorum()),
        ReportKind::Metrics => status::metrics(State(app), headers).await,
        ReportKind::Metadata => {
            metadata::tree(
                State(app),
                Ok(Query(metadata::DetailQuery::default())),
                headers,
            )
            .await
        }
        ReportKind::Problems => {
            Err(ApiError::new(400, "a controller's problems are in quorum.json").into())
        }
    }
}

async fn relay_report(node: &Node, target: NodeId, kind: ReportKind) -> Result<Bytes, ApiError> {
    let Some(address) = addresses(node).remove(&target) else {
        return Err(ApiError::new(404, format!("{target} does not exist")));
    };
    let cluster_id = node.raft.identity().cluster_id;
    let send = |request: Request| {
        request
            .header(headers::CLUSTER_ID, cluster_id.to_string())
            .header(headers::TARGET_NODE, target.to_string())
            .send(&node.connector, &address)
    };
    match (target, kind.equivalent_path(target)) {
        (NodeId::Controller(_), _) => fetch_report(&send, target, kind).await,
        (NodeId::Broker(_), Some(path)) => fetch_path(&send, path, kind).await,
        // The controllers' connections may be less protected than those between brokers.
        (NodeId::Broker(_), None) => Err(ApiError::new(
            404,
            "only a broker can collect this report; add one to --server",
        )),
    }
}

fn addresses(node: &Node) -> BTreeMap<NodeId, String> {
    let mut addresses = BTreeMap::new();
    for voter in quorum_status(&node.raft).voters {
        addresses.insert(NodeId::Controller(voter.controller_id), voter.address);
    }
    for broker in node.raft.published().image().brokers.iter() {
        let address = broker.inter_node_address.clone();
        addresses.insert(NodeId::Broker(broker.broker_id), address);
    }
    addresses
}
