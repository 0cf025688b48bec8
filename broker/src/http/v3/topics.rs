//! `/v3/clusters/{cluster}/topics`: list, one, delete.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::controller::TopicStatus;
use trimaran_api::rest::TopicData;
use trimaran_metadata::TopicImage;
use trimaran_types::TopicName;

use super::answer::{json, list};
use super::cluster_request::ClusterPath;
use super::links::Links;
use crate::http::path_names::topic_name;
use crate::http::topic_lookup::{self, FoundTopic, UNKNOWN_TOPIC};
use crate::http::{Answer, Service, delete_topic};

/// Every topic.
pub(in crate::http) async fn topics(asked: ClusterPath) -> Answer {
    let service = &asked.service;
    let image = service.image();
    let topics = image.topics.iter();
    let data = topics.map(|topic| described(service, &topic.name, Shape::of_image(topic)));
    Ok(list(service, ("KafkaTopicList", "/topics"), data)?)
}

/// One topic.
pub(in crate::http) async fn topic(asked: ClusterPath) -> Answer {
    let (name, found) = found(&asked).await?;
    let shape = Shape::of_image(found.topic());
    Ok(json(
        StatusCode::OK,
        &described(&asked.service, &name, shape),
    )?)
}

/// The topic that a path names.
pub(super) async fn found(asked: &ClusterPath) -> Result<(TopicName, FoundTopic), ApiError> {
    let name = topic_name(asked.path.at(1))?;
    let found = topic_lookup::topic(&asked.service, &name, UNKNOWN_TOPIC).await?;
    Ok((name, found))
}

/// Deletes a topic; answered when that is committed.
pub(in crate::http) async fn delete(asked: ClusterPath) -> Answer {
    let name = topic_name(asked.path.at(1))?;
    delete_topic(&asked.service, &name, None).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The counts that describe a topic.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) partitions: usize,
    pub(super) replication_factor: usize,
}

impl Shape {
    fn of_image(topic: &TopicImage) -> Self {
        let replicas = topic.partitions().map(|(_, state)| state.replicas.len());
        Self {
            partitions: topic.partition_count(),
            replication_factor: replicas.max().unwrap_or_default(),
        }
    }

    /// That of a topic as a controller tells it.
    pub(super) fn of(topic: &TopicStatus) -> Self {
        let replicas = topic.partitions.iter().map(|it| it.replicas.len());
        Self {
            partitions: topic.partitions.len(),
            replication_factor: replicas.max().unwrap_or_default(),
        }
    }
}

pub(super) fn described(service: &Service, name: &TopicName, shape: Shape) -> TopicData {
    let links = Links(service);
    let below = format!("/topics/{name}");
    TopicData {
        kind: "KafkaTopic".to_owned(),
        metadata: links.resource(&below, &format!("/topic={name}")),
        cluster_id: service.cluster_id(),
        topic_name: name.clone(),
        is_internal: name.is_internal(),
        replication_factor: shape.replication_factor,
        partitions_count: shape.partitions,
        partitions: links.related(&format!("{below}/partitions")),
        configs: links.related(&format!("{below}/configs")),
        partition_reassignments: links.related(&format!("{below}/partitions/-/reassignment")),
        authorized_operations: Vec::new(),
    }
}
