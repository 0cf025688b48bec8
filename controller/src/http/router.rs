//! The table of routes, each with the callers that may use it.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::MethodRouter;
use trimaran_api::controller::{
    AlterPartitionsRequest, BootstrapRequest, HeartbeatRequest, ProducerIdsRequest,
    RegisterBrokerRequest,
};
use trimaran_api::{ApiError, headers, paths};
use trimaran_metadata::MetadataVersion;
use trimaran_transport::routing::{delete, get, post};
use trimaran_transport::{NodeName, Peer};

use super::access::{self, Rule};
use super::app::App;
use super::codec::{HttpError, decode_body};
use super::{
    brokers, can_stop, features, groups, identity, metadata, mirrors, partitions, quorum, raft,
    remote, schemas, security, status, subscriptions, support, topics,
};
use crate::config::{broker_name, controller_name};

use crate::raft::{
    APPEND_PATH, PRE_VOTE_PATH, PRESENCE_PATH, SNAPSHOT_PATH, TRANSFER_LEADER_PATH, VOTE_PATH,
};

/// Returns every route of a controller's listener. A route cannot be added without a rule.
#[rustfmt::skip]
fn routes() -> Vec<(&'static str, MethodRouter<Arc<App>>, Rule)> {
    use Rule::{
        AnyBroker, AnyCertificate, BrokerInBody, BrokerInPath, Change, ControllerInBody, Open,
        RaftPeer, View,
    };
    vec![
        (paths::HEALTHZ, get(status::healthz), Open),
        (paths::READYZ, get(status::readyz), Open),
        (paths::METRICS, get(status::metrics), AnyCertificate),

        (paths::BOOTSTRAP, get(quorum::bootstrap_status), View),
        (paths::CLUSTER, get(status::cluster), View),
        (paths::QUORUM, get(quorum::status), View),
        (paths::BROKERS, get(brokers::list), View),
        (paths::CAN_STOP, get(can_stop::check), View),
        (paths::TOPICS, get(topics::list), View),
        (paths::TOPIC, get(topics::describe), View),
        (paths::REBALANCE, post(partitions::plan), View),
        (paths::FEATURES, get(features::status), View),
        (paths::LOG_LEVELS, get(status::log_levels), View),
        (paths::METADATA_LOG, get(metadata::log), View),
        (paths::METADATA_SNAPSHOT, get(metadata::snapshot), View),
        (paths::METADATA_TREE, get(metadata::tree), View),
        (paths::METADATA_GET, get(metadata::subtree), View),
        (paths::SUPPORT_NODES, get(support::nodes), View),
        (paths::SUPPORT_REPORT, get(support::report), View),

        (paths::QUORUM_TRANSFER, post(quorum::transfer), Change),
        (paths::QUORUM_ADD, post(quorum::add), Change),
        (paths::QUORUM_REMOVE, post(quorum::remove), Change),
        (paths::BROKER_REMOVE, post(brokers::remove), Change),
        (paths::BROKER_CONFIGS, post(brokers::alter_configs), Change),
        (paths::GROUP_CONFIGS, post(groups::alter_configs), Change),
        (paths::CLIENT_METRICS_CONFIGS, post(subscriptions::alter_configs), Change),
        (paths::TOPICS, post(topics::create), Change),
        (paths::TOPIC, delete(topics::delete), Change),
        (paths::UNDELETE_TOPIC, post(topics::undelete), Change),
        (paths::DELETED_TOPIC, delete(topics::purge), Change),
        (paths::LOG_LEVELS, post(status::change_log_levels), Change),
        (paths::TOPIC_CONFIGS, post(topics::alter_configs), Change),
        (paths::TOPIC_PARTITIONS, post(topics::add_partitions), Change),
        (paths::REASSIGNMENTS, post(partitions::reassign), Change),
        (paths::LEADERS, post(partitions::elect), Change),
        (paths::FEATURES, post(features::update), Change),
        (paths::SECURITY, post(security::change), Change),

        (paths::BROKERS, post(brokers::register), BrokerInBody(registration_sender)),
        (paths::BROKER_HEARTBEAT, post(brokers::heartbeat), BrokerInBody(heartbeat_sender)),
        (paths::ALTER_PARTITIONS, post(partitions::alter), BrokerInBody(isr_change_sender)),
        (paths::PRODUCER_IDS, post(brokers::producer_ids), BrokerInBody(producer_ids_sender)),
        (paths::BROKER_SESSION, get(brokers::open_session), BrokerInPath),
        (paths::SCHEMAS, post(schemas::change), AnyBroker),
        (paths::REMOTE_CHANGES, post(remote::change), AnyBroker),
        (paths::MIRROR_CHANGES, post(mirrors::change), AnyBroker),
        (paths::DEFERRED_MARKERS, post(topics::store_marker), AnyBroker),

        (paths::BOOTSTRAP, post(quorum::adopt_bootstrap_record), ControllerInBody(bootstrap_sender)),
        (APPEND_PATH, post(raft::append), RaftPeer),
        (VOTE_PATH, post(raft::vote), RaftPeer),
        (PRE_VOTE_PATH, post(raft::pre_vote), RaftPeer),
        (SNAPSHOT_PATH, post(raft::snapshot), RaftPeer),
        (TRANSFER_LEADER_PATH, post(raft::transfer_leader), RaftPeer),
        (PRESENCE_PATH, get(raft::presence), RaftPeer),
    ]
}

/// Builds the router of a controller's listener.
pub(crate) fn router(app: Arc<App>) -> Router {
    let mut router = Router::new();
    for (path, handler, rule) in routes() {
        let state = Arc::clone(&app);
        let handler = match rule {
            // The Raft handlers check the identity headers more strictly.
            Rule::RaftPeer => handler,
            // A broker knows the cluster id once it has registered.
            Rule::BrokerInBody(_) | Rule::BrokerInPath if path != paths::BROKERS => {
                handler.route_layer(from_fn_with_state(state, identity::require_cluster_id))
            }
            _ => handler.route_layer(from_fn_with_state(state, identity::check)),
        };
        // The layer that is added last runs first.
        let enforcement = from_fn_with_state((Arc::clone(&app), rule), access::enforce);
        router = router.route(path, handler.route_layer(enforcement));
    }
    router
        .fallback(unknown_path)
        .method_not_allowed_fallback(unknown_method)
        .layer(from_fn_with_state(Arc::clone(&app), add_leader_header))
        .with_state(app)
}

// These functions decode the same type as the handler does, so that both read the same sender.

fn registration_sender(headers: &HeaderMap, body: &[u8]) -> Result<NodeName, HttpError> {
    let request: RegisterBrokerRequest = decode_body(headers, body)?;
    Ok(broker_name(request.broker_id))
}

fn heartbeat_sender(headers: &HeaderMap, body: &[u8]) -> Result<NodeName, HttpError> {
    let request: HeartbeatRequest = decode_body(headers, body)?;
    Ok(broker_name(request.broker_id))
}

fn isr_change_sender(headers: &HeaderMap, body: &[u8]) -> Result<NodeName, HttpError> {
    let request: AlterPartitionsRequest = decode_body(headers, body)?;
    Ok(broker_name(request.broker_id))
}

fn producer_ids_sender(headers: &HeaderMap, body: &[u8]) -> Result<NodeName, HttpError> {
    let request: ProducerIdsRequest = decode_body(headers, body)?;
    Ok(broker_name(request.broker_id))
}

/// Only the voter with the lowest id announces a new cluster.
fn bootstrap_sender(headers: &HeaderMap, body: &[u8]) -> Result<NodeName, HttpError> {
    let request: BootstrapRequest = decode_body(headers, body)?;
    let ids = request.voters.iter().map(|voter| voter.controller_id.0);
    Ok(controller_name(ids.min().unwrap_or(u64::MAX)))
}

/// Adds the addresses of the active controller and of the voters to every response to an authenticated
/// caller, so that the caller can contact them directly.
async fn add_leader_header(
    State(app): State<Arc<App>>,
    peer: Peer,
    request: Request,
    next: Next,
) -> Response {
    let is_raft_request = request.uri().path().starts_with("/raft/");
    let mut response = next.run(request).await;
    if !response.headers().contains_key(headers::CONTROLLER_LEADER)
        && app.access().is_authenticated(&peer)
        && let Ok(node) = app.node()
        && let Some((id, address)) = node.raft.leader()
        && let Ok(value) = HeaderValue::try_from(format!("{id}@{address}"))
    {
        let response_headers = response.headers_mut();
        response_headers.insert(HeaderName::from_static(headers::CONTROLLER_LEADER), value);
        if node.raft.is_sole_voter() {
            response_headers.insert(headers::SOLE_VOTER, HeaderValue::from_static("1"));
        }
        if !is_raft_request
            && node.raft.published().image().metadata_version() >= MetadataVersion::V12
            && let Ok(voters) = HeaderValue::try_from(node.raft.voter_list())
        {
            response_headers.insert(headers::VOTERS, voters);
        }
    }
    response
}

async fn unknown_path(request: Request) -> HttpError {
    ApiError::new(404, format!("no such path: {}", request.uri().path())).into()
}

async fn unknown_method(request: Request) -> HttpError {
    let message = format!(
        "method {} is not allowed on {}",
        request.method(),
        request.uri().path()
    );
    ApiError::new(405, message).into()
}
