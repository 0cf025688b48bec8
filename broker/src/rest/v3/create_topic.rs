//! `POST /v3/clusters/{cluster}/topics`.

use std::collections::BTreeMap;

use axum::http::header::LOCATION;
use axum::http::{HeaderValue, StatusCode};
use trimaran_api::ApiError;
use trimaran_api::controller::CreateTopicRequest;
use trimaran_api::rest::CreateTopicBody;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicName};

use super::cluster_request::ClusterRequest;
use super::links::Links;
use super::response::json;
use super::topics::{TopicCounts, to_topic_data};
use crate::ops::NewTopicCounts;
use crate::rest::topic_changes::create_topic;
use crate::rest::{Caller, HttpResult};

/// Creates a topic, and responds once the change is committed and the topic is usable through this
/// broker.
pub(in crate::rest) async fn create(mut request: ClusterRequest) -> HttpResult {
    let body = request.read_body().await?;
    let service = request.service;
    let request = to_controller_request(&service, body)?;
    let topic = create_topic(&service, &request).await?;
    let data = to_topic_data(&service, &topic.name, TopicCounts::from_status(&topic));
    if request.validate_only {
        return Ok(json(StatusCode::OK, &data)?);
    }
    let mut response = json(StatusCode::CREATED, &data)?;
    let location = Links(&service).url(&format!("/topics/{}", topic.name));
    if let Ok(location) = HeaderValue::try_from(location) {
        response.headers_mut().insert(LOCATION, location);
    }
    Ok(response)
}

/// The replicas of each partition, with the preferred leader first.
type Assignments = BTreeMap<PartitionIndex, Vec<BrokerId>>;

fn to_controller_request(
    service: &Caller,
    body: CreateTopicBody,
) -> Result<CreateTopicRequest, ApiError> {
    TopicName::new(&body.topic_name).map_err(|invalid| {
        let error = ApiError::kafka(KafkaError::InvalidTopicException, invalid.to_string());
        error.with_code(42206)
    })?;
    // An empty assignment is treated like a missing one: the controllers place the replicas.
    let explicit = body.replicas_assignments.filter(|raw| !raw.is_empty());
    let assignments = explicit.map(parse_assignments).transpose()?;
    let default = match assignments {
        Some(_) => NewTopicCounts::default(),
        None => service.default_topic_counts(),
    };
    // Drop counts that merely agree with an explicit assignment. Contradicting counts are passed
    // on, and the controllers reject them.
    let matches_assignments = |count: &i64, listed: fn(&Assignments) -> usize| {
        let listed = assignments.as_ref().map(listed);
        listed.is_some_and(|listed| usize::try_from(*count) == Ok(listed))
    };
    let partitions_count = body
        .partitions_count
        .filter(|count| !matches_assignments(count, BTreeMap::len));
    let replication_factor = body.replication_factor.filter(|count| {
        !matches_assignments(count, |listed| listed.values().next().map_or(0, Vec::len))
    });
    Ok(CreateTopicRequest {
        name: body.topic_name,
        partitions: partitions_count.or(default.partitions),
        replication_factor: replication_factor.or(default.replication_factor),
        assignments,
        configs: body.configs,
        validate_only: body.validate_only,
    })
}

fn parse_assignments(raw: BTreeMap<String, Vec<BrokerId>>) -> Result<Assignments, ApiError> {
    raw.into_iter()
        .map(|(partition, brokers)| {
            let index = partition.parse().map_err(|_| {
                let truncated: String = partition.chars().take(64).collect();
                let message =
                    format!("'{truncated}' in replicas_assignments is not a partition number");
                ApiError::kafka(KafkaError::InvalidReplicaAssignment, message)
            })?;
            Ok((PartitionIndex(index), brokers))
        })
        .collect()
}
