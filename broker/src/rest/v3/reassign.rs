//! Starts (`POST`) and cancels (`DELETE`) partition reassignments.

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::controller::{ReassignRequest, ReassignResponse, Reassignment};
use trimaran_api::rest::{ReassignBody, ReassignmentData, ReassignmentPlan};

use super::cluster_request::ClusterRequest;
use super::reassignments::to_reassignment_data;
use super::response::{json, list};
use crate::rest::path_params::partition_index;
use crate::rest::reassignment_changes::reassign;
use crate::rest::{Caller, HttpResult};

/// Reassigns one partition, and responds once the reassignment has started.
pub(in crate::rest) async fn start(mut request: ClusterRequest) -> HttpResult {
    let (topic, partition) = (request.topic()?, partition_index(request.path.at(2))?);
    let body: ReassignBody = request.read_body().await?;
    let reassign_request = ReassignRequest {
        reassignments: vec![Reassignment {
            topic: topic.clone(),
            partition,
            from: None,
            to: Some(body.replicas),
        }],
        planned_for: None,
        validate_only: body.validate_only,
    };
    let started = reassign(&request.service, &reassign_request).await?;
    let mut data = describe_started(&request.service, &started);
    let data = data.pop().ok_or_else(|| {
        let message =
            format!("{topic}-{partition} was deleted while its reassignment was starting");
        ApiError::new(40403, message)
    })?;
    Ok(json(StatusCode::OK, &data)?)
}

/// Cancels the reassignment of one partition, and responds once the change is committed.
pub(in crate::rest) async fn cancel(request: ClusterRequest) -> HttpResult {
    let reassign_request = ReassignRequest {
        reassignments: vec![Reassignment {
            topic: request.topic()?,
            partition: partition_index(request.path.at(2))?,
            from: None,
            to: None,
        }],
        planned_for: None,
        validate_only: false,
    };
    reassign(&request.service, &reassign_request).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Reassigns several partitions atomically.
pub(in crate::rest) async fn start_many(mut request: ClusterRequest) -> HttpResult {
    let plan: ReassignmentPlan = request.read_body().await?;
    let service = request.service;
    let planned = plan.data.into_iter();
    let reassign_request = ReassignRequest {
        reassignments: planned
            .map(|entry| Reassignment {
                topic: entry.topic_name,
                partition: entry.partition_id,
                from: entry.from,
                to: entry.replicas,
            })
            .collect(),
        planned_for: plan.planned_for,
        validate_only: plan.validate_only,
    };
    let started = reassign(&service, &reassign_request).await?;
    let kind_and_path = (
        "KafkaReassignmentList",
        "/topics/-/partitions/-/reassignment",
    );
    Ok(list(
        &service,
        kind_and_path,
        describe_started(&service, &started),
    )?)
}

/// Describes the started reassignments from this broker's metadata.
fn describe_started(service: &Caller, started: &ReassignResponse) -> Vec<ReassignmentData> {
    let image = service.image();
    let partitions = started.partitions.iter();
    let data = partitions.filter_map(|entry| {
        let topic = image.topics.get(entry.partition.topic_id)?;
        let state = topic.partition(entry.partition.partition)?;
        let index = entry.partition.partition;
        Some(to_reassignment_data(service, &topic.name, index, state))
    });
    data.collect()
}
