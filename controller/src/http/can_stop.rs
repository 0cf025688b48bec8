//! `/v1/can-stop` and `/readyz?probe=stop`: gathers the facts that decide whether nodes can stop.
//!
//! The metadata lists a dead broker as in sync until its session expires, so the active controller
//! queries every node for each check.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Query, Request, State};
use futures_util::future::join_all;
use trimaran_api::{ApiError, paths, rpc};
use trimaran_diagnosis::can_stop::{
    NodeReadiness, StopFacts, StopReport, StoppingNodes, check_stop,
};
use trimaran_metadata::MetadataImage;
use trimaran_transport::NodeName;
use trimaran_types::BrokerId;

use super::app::{App, Node};
use super::brokers::require_complete_metadata;
use super::codec::{HandlerResult, HttpError, read_body};
use super::features::node_statuses;
use super::forward::{ADMIN_WAIT, LeaderCall, ensure_active, on_leader};
use super::status::{cluster_status, readiness_reasons};
use crate::config::{broker_name, controller_name, pinning_headers};
use crate::decide::Decision;
use crate::proposer::Confirm;
use crate::raft::quorum_status;

/// A node that takes longer to report its readiness does not count as working.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The time after which the stop probe fails.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// Reports what would happen if the nodes that the query names stopped now.
pub(super) async fn check(
    State(app): State<Arc<App>>,
    Query(query): Query<Vec<(String, String)>>,
    request: Request,
) -> HandlerResult {
    check_on_leader(&app, &StoppingNodes::from_query(&query)?, request).await
}

async fn check_on_leader(app: &App, nodes: &StoppingNodes, request: Request) -> HandlerResult {
    on_leader(app, request, ADMIN_WAIT, |call| async move {
        ensure_active(&call.node)?;
        require_complete_metadata(&call.node)?;
        let facts = gather_facts(app, &call).await?;
        let nodes = nodes.clone();
        // The check visits every partition, so keep it off the threads that serve heartbeats.
        let checked = trimaran_runtime::spawn_blocking(move || check_stop(&facts, nodes)).await;
        let report = checked.map_err(|error| ApiError::new(500, error.to_string()))??;
        call.respond(&report)
    })
    .await
}

/// Returns the reasons why this node should not stop now. They name no topic and no address.
pub(crate) async fn stop_reasons(app: &App) -> Vec<String> {
    let Ok(node) = app.node() else {
        // A controller that has not started takes no part in the quorum.
        return Vec::new();
    };
    let id = node.raft.identity().controller_id;
    let mut nodes = StoppingNodes::default();
    if !node.raft.is_non_voter() {
        nodes.controllers.insert(id);
    } else if node.config.shares_process {
        nodes.brokers.extend(u32::try_from(id.0).map(BrokerId));
    } else {
        return Vec::new();
    }
    let checking = async {
        let _exclusive = app.stop_probe.lock().await;
        let request = Request::get(nodes.to_path()).body(Body::empty()).ok()?;
        let response = check_on_leader(app, &nodes, request).await.ok()?;
        let body = read_body(response.into_body()).await.ok()?;
        serde_json::from_slice::<StopReport>(&body).ok()
    };
    let report = tokio::time::timeout(PROBE_TIMEOUT, Box::pin(checking)).await;
    let report = report.ok().flatten();
    report
        .unwrap_or_else(|| StopReport::unknown(nodes, String::new()))
        .into_probe_reasons()
}

async fn gather_facts(app: &App, call: &LeaderCall) -> Result<StopFacts, HttpError> {
    let node: &Node = &call.node;
    let quorum = quorum_status(&node.raft);
    let image = node.raft.published().image();
    let own_status = cluster_status(app);
    let brokers = image.brokers.iter().map(|broker| async move {
        let id = broker.broker_id;
        let readiness = query_readiness(node, broker_name(id), &broker.inter_node_address);
        Some((id, readiness.await?))
    });
    let controllers = quorum.voters.iter().map(|voter| async move {
        let id = voter.controller_id;
        let readiness = if id == node.raft.identity().controller_id {
            NodeReadiness {
                ready: readiness_reasons(app).is_empty(),
                runs_broker: Some(node.config.shares_process),
                ..NodeReadiness::default()
            }
        } else {
            query_readiness(node, controller_name(id.0), &voter.address).await?
        };
        Some((id, readiness))
    });
    let (statuses, brokers, controllers) = tokio::join!(
        node_statuses(node, &own_status),
        join_all(brokers),
        join_all(controllers)
    );
    // The metadata is read last, so that it reflects the restart of any broker that has responded.
    let confirmed = call.propose(Confirm::Quorum, |view| {
        Ok(Decision {
            records: Vec::new(),
            response: view.clone(),
        })
    });
    let confirmed = confirmed.await?;
    let sick_directories = node.sessions.lock().disks().unreliable();
    let broken_links = node.sessions.lock().connectivity().broken_links(&confirmed);
    Ok(StopFacts {
        sick_directories,
        broken_links,
        heartbeat_ages_ms: heartbeat_ages_ms(node, &confirmed),
        image: confirmed,
        quorum: node.describe_quorum(),
        committed_end: quorum.high_watermark,
        statuses,
        brokers: brokers.into_iter().flatten().collect(),
        controllers: controllers.into_iter().flatten().collect(),
    })
}

async fn query_readiness(node: &Node, name: NodeName, address: &str) -> Option<NodeReadiness> {
    let request = rpc::Request::get(paths::READYZ)
        .headers(pinning_headers(&node.connector, name))
        .timeout(QUERY_TIMEOUT);
    let response = request.exchange(&node.connector, address).await.ok()?;
    serde_json::from_slice(&response.bytes().await.ok()?).ok()
}

fn heartbeat_ages_ms(node: &Node, image: &MetadataImage) -> BTreeMap<BrokerId, u64> {
    let now = node.raft.clock().now();
    let sessions = node.sessions.lock();
    let ages = image.brokers.iter().filter_map(|broker| {
        let contact = sessions.last_contact(broker.broker_id, now)?;
        // A new active controller starts every session without a heartbeat.
        contact.metadata_end.map(|_| (broker.broker_id, contact.ms))
    });
    ages.collect()
}
