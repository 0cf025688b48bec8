//! `/v3/clusters/{cluster}/topics`: lists, returns and deletes topics.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::controller::TopicStatus;
use trimaran_api::rest::TopicData;
use trimaran_metadata::TopicImage;
use trimaran_types::TopicName;

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::{json, list};
use crate::rest::path_params::topic_name;
use crate::rest::topic_changes::delete_topic;
use crate::rest::topic_lookup::{self, ResolvedTopic, UNKNOWN_TOPIC};
use crate::rest::{Caller, HttpResult};

/// Lists all topics.
pub(in crate::rest) async fn topics(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let topics = image.topics.iter();
    let data =
        topics.map(|topic| to_topic_data(service, &topic.name, TopicCounts::from_image(topic)));
    Ok(list(service, ("KafkaTopicList", "/topics"), data)?)
}

/// Returns one topic.
pub(in crate::rest) async fn topic(request: ClusterPath) -> HttpResult {
    let (name, resolved) = resolve_path_topic(&request).await?;
    let counts = TopicCounts::from_image(resolved.topic());
    Ok(json(
        StatusCode::OK,
        &to_topic_data(&request.service, &name, counts),
    )?)
}

/// Resolves the topic that the path names.
pub(super) async fn resolve_path_topic(
    request: &ClusterPath,
) -> Result<(TopicName, ResolvedTopic), ApiError> {
    let name = topic_name(request.path.at(1))?;
    let resolved = topic_lookup::resolve_topic(&request.service, &name, UNKNOWN_TOPIC).await?;
    Ok((name, resolved))
}

/// Deletes a topic, and responds once the deletion is committed.
pub(in crate::rest) async fn delete(request: ClusterPath) -> HttpResult {
    let name = topic_name(request.path.at(1))?;
    delete_topic(&request.service, &name, None).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The partition count and replication factor of a topic.
#[derive(Debug, Clone, Copy)]
pub(super) struct TopicCounts {
    pub(super) partitions: usize,
    pub(super) replication_factor: usize,
}

impl TopicCounts {
    fn from_image(topic: &TopicImage) -> Self {
        let replicas = topic.partitions().map(|(_, state)| state.replicas.len());
        Self {
            partitions: topic.partition_count(),
            replication_factor: replicas.max().unwrap_or_default(),
        }
    }

    /// Derives the counts from a controller's topic status.
    pub(super) fn from_status(topic: &TopicStatus) -> Self {
        let replicas = topic.partitions.iter().map(|it| it.replicas.len());
        Self {
            partitions: topic.partitions.len(),
            replication_factor: replicas.max().unwrap_or_default(),
        }
    }
}

pub(super) fn to_topic_data(service: &Caller, name: &TopicName, counts: TopicCounts) -> TopicData {
    let links = Links(service);
    let subpath = format!("/topics/{name}");
    TopicData {
        kind: "KafkaTopic".to_owned(),
        metadata: links.resource(&subpath, &format!("/topic={name}")),
        cluster_id: service.cluster_id(),
        topic_name: name.clone(),
        is_internal: name.is_internal(),
        replication_factor: counts.replication_factor,
        partitions_count: counts.partitions,
        partitions: links.related(&format!("{subpath}/partitions")),
        configs: links.related(&format!("{subpath}/configs")),
        partition_reassignments: links.related(&format!("{subpath}/partitions/-/reassignment")),
        authorized_operations: Vec::new(),
    }
}
