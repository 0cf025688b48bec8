//! `PATCH /v3/clusters/{cluster}/topics/{topic}`: adds partitions to a topic.

use axum::http::StatusCode;
use trimaran_api::controller::AddPartitionsRequest;
use trimaran_api::rest::PartitionsCountBody;

use super::cluster_request::ClusterRequest;
use super::response::json;
use super::topics::{TopicCounts, to_topic_data};
use crate::rest::{HttpResult, topic_changes};

/// Adds partitions, and responds once the change is committed and they are usable through this
/// broker.
pub(in crate::rest) async fn add_partitions(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let body: PartitionsCountBody = request.read_body().await?;
    let service = request.service;
    let request = AddPartitionsRequest {
        partitions: body.partitions_count,
        assignments: None,
        validate_only: body.validate_only,
    };
    let topic = topic_changes::add_partitions(&service, &name, &request).await?;
    let shape = TopicCounts::from_status(&topic);
    Ok(json(
        StatusCode::OK,
        &to_topic_data(&service, &name, shape),
    )?)
}
