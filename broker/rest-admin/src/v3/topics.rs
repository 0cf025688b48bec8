//! `/v3/clusters/{cluster}/topics`: lists, returns, creates, grows and deletes topics. A change
//! responds once it is committed and visible through this broker.

use std::collections::BTreeMap;

use axum::http::header::LOCATION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::IntoResponse;
use trimaran_api::ApiError;
use trimaran_api::controller::{AddPartitionsRequest, CreateTopicRequest, TopicStatus};
use trimaran_api::rest::{CreateTopicBody, PartitionsCountBody, TopicData};
use trimaran_broker_rest_common::cluster_request::{ClusterPath, ClusterRequest};
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request, topic_name};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_metadata::TopicImage;
use trimaran_security::acl::ResourceType;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicName};

use super::links::Links;
use super::response::list;

/// The spellings of the parameter that requests `authorized_operations`. Confluent's API uses the
/// first for one topic, and the second for the list.
const INCLUDE_OPERATIONS: [&str; 2] = [
    "include_authorized_operations",
    "includeAuthorizedOperations",
];

/// Lists the topics that the caller may describe.
pub(crate) async fn topics(request: ClusterPath, query: QueryArgs) -> HttpResult {
    let caller = &request.caller;
    let topics = caller.ops.topics.list_topics(&caller.context);
    let data = topics.iter().map(|topic| describe(caller, topic, &query));
    Ok(list(caller, "KafkaTopicList", "/topics", data)?)
}

/// Returns one topic.
pub(crate) async fn topic(request: ClusterPath, query: QueryArgs) -> HttpResult {
    let caller = &request.caller;
    let name = topic_name(&request.path.topic)?;
    let topic = caller
        .ops
        .topics
        .describe_topic(&caller.context, &name)
        .await?;
    Ok(json_with_status(
        StatusCode::OK,
        &describe(caller, &topic, &query),
    )?)
}

/// Describes an existing topic, with the caller's operations if the query requests them.
fn describe(caller: &Caller, topic: &TopicImage, query: &QueryArgs) -> TopicData {
    let mut data = to_topic_data(caller, &topic.name, TopicCounts::from_image(topic));
    let mut values = INCLUDE_OPERATIONS
        .iter()
        .filter_map(|name| query.text(name));
    if values.any(|value| value.eq_ignore_ascii_case("true")) {
        let bits = caller
            .ops
            .topics
            .topic_operations(&caller.context, topic.name.as_str());
        let operations = ResourceType::Topic.operations().iter();
        let allowed = operations.filter(|operation| bits & (1 << operation.code()) != 0);
        data.authorized_operations = allowed.map(ToString::to_string).collect();
    }
    data
}

/// Creates a topic.
pub(crate) async fn create(mut request: ClusterRequest) -> HttpResult {
    let new_topic = to_create_request(request.read_body().await?)?;
    let validate_only = new_topic.validate_only;
    let caller = &request.caller;
    let topic = caller
        .ops
        .topics
        .create_topic(&caller.context, new_topic)
        .await?
        .topic;
    let data = to_topic_data(caller, &topic.name, TopicCounts::from_status(&topic));
    if validate_only {
        return Ok(json_with_status(StatusCode::OK, &data)?);
    }
    let mut response = json_with_status(StatusCode::CREATED, &data)?;
    let location = Links(caller).url(&format!("/topics/{}", topic.name));
    if let Ok(location) = HeaderValue::try_from(location) {
        response.headers_mut().insert(LOCATION, location);
    }
    Ok(response)
}

/// Adds partitions to a topic.
pub(crate) async fn add_partitions(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let body: PartitionsCountBody = request.read_body().await?;
    let caller = &request.caller;
    let change = AddPartitionsRequest {
        partitions: body.partitions_count,
        assignments: None,
        validate_only: body.validate_only,
    };
    let topic = caller
        .ops
        .topics
        .add_partitions(&caller.context, &name, &change);
    let data = to_topic_data(caller, &name, TopicCounts::from_status(&topic.await?));
    Ok(json_with_status(StatusCode::OK, &data)?)
}

/// Deletes a topic.
pub(crate) async fn delete(request: ClusterPath, query: QueryArgs) -> HttpResult {
    let ops = &request.caller.ops;
    let context = &request.caller.context;
    let name = topic_name(&request.path.topic)?;
    let purge = query.text("purge").unwrap_or("false");
    let purge = purge
        .to_ascii_lowercase()
        .parse()
        .map_err(|_| bad_request(format!("'purge' is '{purge:.64}', expected true or false")))?;
    ops.topics.delete_topic(context, &name, purge).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The replicas of each partition, with the preferred leader first.
type Assignments = BTreeMap<PartitionIndex, Vec<BrokerId>>;

fn to_create_request(body: CreateTopicBody) -> Result<CreateTopicRequest, ApiError> {
    TopicName::new(&body.topic_name).map_err(|invalid| {
        let error = ApiError::kafka(KafkaError::InvalidTopicException, invalid.to_string());
        error.with_code(42206)
    })?;
    // An empty assignment is treated like a missing one: the controllers place the replicas.
    let explicit = body.replicas_assignments.filter(|raw| !raw.is_empty());
    let assignments = explicit.map(parse_assignments).transpose()?;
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
        partitions: partitions_count,
        replication_factor,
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

/// The partition count and replication factor of a topic.
#[derive(Debug, Clone, Copy)]
struct TopicCounts {
    partitions: usize,
    replication_factor: usize,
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
    fn from_status(topic: &TopicStatus) -> Self {
        let replicas = topic
            .partitions
            .iter()
            .map(|partition| partition.replicas.len());
        Self {
            partitions: topic.partitions.len(),
            replication_factor: replicas.max().unwrap_or_default(),
        }
    }
}

fn to_topic_data(caller: &Caller, name: &TopicName, counts: TopicCounts) -> TopicData {
    let links = Links(caller);
    let subpath = format!("/topics/{name}");
    TopicData {
        kind: "KafkaTopic".to_owned(),
        metadata: links.resource(&subpath, &format!("/topic={name}")),
        cluster_id: caller.ops.metadata.cluster_id(),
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
