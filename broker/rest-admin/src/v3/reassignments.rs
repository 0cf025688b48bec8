//! Reads, starts and cancels the reassignments of a partition, a topic or the whole cluster.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::controller::{ReassignRequest, Reassignment};
use trimaran_api::rest::{ReassignBody, ReassignmentData, ReassignmentPlan};
use trimaran_broker_ops::cluster::ReassignmentStatus;
use trimaran_broker_rest_common::cluster_request::{ClusterPath, ClusterRequest};
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::{partition_index, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};

use super::links::Links;
use super::response::list;

/// The path of the list of all reassignments, under the cluster's URL.
const ALL_REASSIGNMENTS: &str = "/topics/-/partitions/-/reassignment";

/// Returns the reassignment of one partition. If none is in progress, the lists of adding and
/// removing replicas are empty.
pub(crate) async fn reassignment(request: ClusterPath) -> HttpResult {
    let partition = partition_index(&request.path.partition)?;
    let topic = topic_name(&request.path.topic)?;
    let caller = &request.caller;
    let Caller { ops, context, .. } = caller;
    let mut status = ops
        .cluster
        .describe_reassignment(context, &topic, partition)
        .await?;
    ops.cluster
        .measure_reassignments(context, std::slice::from_mut(&mut status))
        .await;
    Ok(json_with_status(
        StatusCode::OK,
        &to_reassignment_data(caller, status),
    )?)
}

/// Lists the ongoing reassignments of one topic.
pub(crate) async fn topic_reassignments(request: ClusterPath) -> HttpResult {
    let topic = topic_name(&request.path.topic)?;
    let caller = &request.caller;
    let Caller { ops, context, .. } = caller;
    let mut ongoing = ops
        .cluster
        .list_topic_reassignments(context, &topic)
        .await?;
    ops.cluster
        .measure_reassignments(context, &mut ongoing)
        .await;
    let subpath = format!("/topics/{topic}/partitions/-/reassignment");
    list_response(caller, &subpath, ongoing)
}

/// Lists the ongoing reassignments that the caller may see.
pub(crate) async fn reassignments(request: ClusterPath) -> HttpResult {
    let caller = &request.caller;
    let Caller { ops, context, .. } = caller;
    let mut ongoing = ops.cluster.list_visible_reassignments(context);
    ops.cluster
        .measure_reassignments(context, &mut ongoing)
        .await;
    list_response(caller, ALL_REASSIGNMENTS, ongoing)
}

/// Reassigns one partition, and responds once the reassignment has started.
pub(crate) async fn begin_reassignment(mut request: ClusterRequest) -> HttpResult {
    let topic = request.topic()?;
    let partition = partition_index(&request.path.partition)?;
    let body: ReassignBody = request.read_body().await?;
    let change = ReassignRequest {
        reassignments: vec![Reassignment {
            topic: topic.clone(),
            partition,
            from: None,
            to: Some(body.replicas),
        }],
        planned_for: None,
        validate_only: body.validate_only,
    };
    let caller = &request.caller;
    let Caller { ops, context, .. } = caller;
    let started = ops
        .cluster
        .reassign_partitions(context, &change)
        .await?
        .pop();
    let status = started.ok_or_else(|| {
        let message =
            format!("{topic}-{partition} was deleted while its reassignment was starting");
        ApiError::new(40403, message)
    })?;
    Ok(json_with_status(
        StatusCode::OK,
        &to_reassignment_data(caller, status),
    )?)
}

/// Cancels the reassignment of one partition, and responds once the change is committed.
pub(crate) async fn cancel_reassignment(request: ClusterRequest) -> HttpResult {
    let change = ReassignRequest {
        reassignments: vec![Reassignment {
            topic: request.topic()?,
            partition: partition_index(&request.path.partition)?,
            from: None,
            to: None,
        }],
        planned_for: None,
        validate_only: false,
    };
    let caller = &request.caller;
    let Caller { ops, context, .. } = caller;
    ops.cluster.reassign_partitions(context, &change).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Reassigns several partitions atomically.
pub(crate) async fn begin_reassignments(mut request: ClusterRequest) -> HttpResult {
    let plan: ReassignmentPlan = request.read_body().await?;
    let reassignments = plan.data.into_iter().map(|entry| Reassignment {
        topic: entry.topic_name,
        partition: entry.partition_id,
        from: entry.from,
        to: entry.replicas,
    });
    let change = ReassignRequest {
        reassignments: reassignments.collect(),
        planned_for: plan.planned_for,
        validate_only: plan.validate_only,
    };
    let caller = &request.caller;
    let Caller { ops, context, .. } = caller;
    let started = ops.cluster.reassign_partitions(context, &change).await?;
    list_response(caller, ALL_REASSIGNMENTS, started)
}

fn list_response(caller: &Caller, subpath: &str, statuses: Vec<ReassignmentStatus>) -> HttpResult {
    let statuses = statuses.into_iter();
    let data = statuses.map(|status| to_reassignment_data(caller, status));
    Ok(list(caller, "KafkaReassignmentList", subpath, data)?)
}

fn to_reassignment_data(caller: &Caller, status: ReassignmentStatus) -> ReassignmentData {
    let links = Links(caller);
    let topic = status.topic;
    let index = status.partition.partition;
    let subpath = format!("/topics/{topic}/partitions/{index}");
    let crn = format!("/topic={topic}/partition={index}/reassignment");
    ReassignmentData {
        kind: "KafkaReassignment".to_owned(),
        metadata: links.resource(&format!("{subpath}/reassignment"), &crn),
        cluster_id: caller.ops.metadata.cluster_id(),
        topic_name: topic,
        partition_id: index,
        adding_replicas: status.adding_replicas,
        removing_replicas: status.removing_replicas,
        bytes_total: status.progress.map(|progress| progress.bytes_total),
        bytes_left: status.progress.map(|progress| progress.bytes_left),
        seconds_left: status.progress.and_then(|progress| progress.seconds_left),
        replicas: links.related(&format!("{subpath}/replicas")),
    }
}
