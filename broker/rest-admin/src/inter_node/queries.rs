//! Answers other nodes' queries about the state that only this broker has.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::{Json, Router};
use trimaran_api::controller::{ClusterStatus, LoadReport, PartitionSize};
use trimaran_api::paths;
use trimaran_api::replica::{FencedBrokers, ReplicaSize};
use trimaran_api::rest::clients::ClientList;
use trimaran_api::rest::nodes::{LogDirList, LogLevelChanges, LogLevels, MoveReplicaRequest};
use trimaran_broker_mirrors::MirrorOps;
use trimaran_broker_ops::cluster::change_local_log_levels;
use trimaran_broker_ops::summary::TopicSelection;
use trimaran_broker_ops::{App, ForwardedContext};
use trimaran_broker_rest_common::node_request::{
    JsonBody, NodeResult, StartedOps, msgpack_response, parse_body,
};
use trimaran_broker_rest_common::params::QueryArgs;
use trimaran_logging::levels;
use trimaran_transport::Peer;
use trimaran_transport::routing::{FurtherMethods as _, get, post};
use trimaran_types::TopicId;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route(paths::MOVING_REPLICAS, get(reassigning_replicas))
        .route(paths::LARGE_REPLICAS, get(largest_replicas))
        .route(paths::CLIENTS, get(clients))
        .route(paths::FILE_SETTINGS, get(file_settings))
        .route(paths::COORDINATED_GROUPS, get(coordinated_groups))
        .route(paths::COORDINATED_QUEUES, get(coordinated_queues))
        .route(paths::LEADER_LOGS, get(leader_logs))
        .route(paths::TOPIC_LEADER_LOGS, get(topic_leader_logs))
        .route(paths::GROUP_REPORT, get(group_report))
        .route(paths::USAGE_REPORT, get(usage_report))
        .route(paths::TOP_REPORT, get(top_report))
        .route(paths::MIRROR_REPORT, get(mirror_report))
        .route(paths::LOAD_REPORT, get(load_report))
        .route(
            paths::LOG_LEVELS,
            get(log_levels).or_post(change_log_levels),
        )
        .route(paths::LOG_DIRS, get(log_dirs).or_post(move_replica))
        .route(paths::SUPPORT_REPORT, get(crate::support::local_report))
        .route(paths::FENCED_BROKERS, get(fenced_brokers))
        .route(paths::DIAGNOSIS_QUORUM, post(reaches_quorum))
        .route(paths::DIAGNOSIS_VIEWS, post(controller_views))
}

/// Returns the routes whose caller need not know the cluster id.
pub fn open_routes() -> Router<Arc<App>> {
    Router::new().route(paths::CLUSTER, get(identity))
}

/// Returns the identity of this broker and its cluster.
async fn identity(State(app): State<Arc<App>>) -> NodeResult<Json<ClusterStatus>> {
    Ok(Json(app.ready_ops()?.cluster.describe_node()))
}

/// Returns the sizes of the local replicas of partitions that are being reassigned.
async fn reassigning_replicas(StartedOps(ops): StartedOps) -> Json<Vec<ReplicaSize>> {
    Json(ops.cluster.reassigning_local_replicas())
}

/// Returns this broker's largest replicas, for a rebalance plan.
async fn largest_replicas(StartedOps(ops): StartedOps) -> Json<Vec<PartitionSize>> {
    Json(ops.cluster.largest_local_replicas())
}

/// Returns this broker's static settings by name, as written in its configuration file.
async fn file_settings(StartedOps(ops): StartedOps) -> Json<BTreeMap<String, String>> {
    Json(ops.settings.local_file_settings())
}

/// Returns the brokers that are fenced in this broker's metadata.
async fn fenced_brokers(StartedOps(ops): StartedOps) -> Json<FencedBrokers> {
    Json(ops.diagnosis.fenced_brokers())
}

/// Lists this broker's clients.
async fn clients(StartedOps(ops): StartedOps, query: QueryArgs) -> Json<ClientList> {
    // The requesting broker has validated the id.
    Json(
        ops.security
            .local_clients(query.client_instance().ok().flatten()),
    )
}

/// Lists the consumer groups that this broker coordinates.
async fn coordinated_groups(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.groups.coordinated_groups().await?)
}

/// Describes the queues that this broker coordinates.
async fn coordinated_queues(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.queues.coordinated_queues().await?)
}

/// Reports the logs that this broker leads.
async fn leader_logs(
    StartedOps(ops): StartedOps,
    Query(selection): Query<TopicSelection>,
) -> NodeResult {
    msgpack_response(&ops.summary.report_leader_logs(selection).await?)
}

/// Reports the logs of one topic that this broker leads.
async fn topic_leader_logs(
    StartedOps(ops): StartedOps,
    Path(topic_id): Path<TopicId>,
) -> NodeResult {
    msgpack_response(&ops.summary.report_topic_logs(topic_id).await?)
}

/// Reports the groups that this broker coordinates, and the logs that it leads.
async fn group_report(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.summary.report_groups().await?)
}

/// Reports this broker's log directories and throughput.
async fn usage_report(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.summary.report_usage().await?)
}

async fn top_report(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.summary.report_top())
}

async fn mirror_report(StartedOps(ops): StartedOps) -> NodeResult {
    msgpack_response(&ops.subject::<MirrorOps>().report_mirrors())
}

async fn load_report(StartedOps(ops): StartedOps) -> Json<LoadReport> {
    Json(ops.summary.report_load().await)
}

async fn log_levels(_: StartedOps) -> Json<LogLevels> {
    Json(LogLevels {
        levels: levels::current(),
    })
}

async fn change_log_levels(
    _: StartedOps,
    body: JsonBody<LogLevelChanges>,
) -> NodeResult<Json<LogLevels>> {
    Ok(Json(change_local_log_levels(&parse_body(body)?, false)?))
}

async fn log_dirs(StartedOps(ops): StartedOps) -> Json<LogDirList> {
    Json(LogDirList {
        log_dirs: ops.cluster.local_log_dir_statuses(None),
    })
}

async fn move_replica(
    StartedOps(ops): StartedOps,
    body: JsonBody<MoveReplicaRequest>,
) -> NodeResult<Json<()>> {
    ops.cluster.move_local_replica(&parse_body(body)?).await?;
    Ok(Json(()))
}

/// Returns whether this broker reaches a quorum of the controllers.
async fn reaches_quorum(
    StartedOps(ops): StartedOps,
    peer: Peer,
    body: JsonBody<ForwardedContext>,
) -> NodeResult<Json<bool>> {
    let context = parse_body(body)?.into_context(peer);
    Ok(Json(ops.diagnosis.reaches_quorum(&context).await))
}

/// Relays the controllers' views to a broker that cannot reach a quorum for its diagnosis.
async fn controller_views(
    StartedOps(ops): StartedOps,
    peer: Peer,
    body: JsonBody<ForwardedContext>,
) -> NodeResult {
    let context = parse_body(body)?.into_context(peer);
    msgpack_response(&ops.diagnosis.relay_controller_views(&context).await?)
}
