//! `/v1/topics`: create, list, describe, change settings, add partitions, delete.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, Request, State};
use serde::Deserialize;
use trimaran_api::controller::{
    AddPartitionsRequest, AlterTopicConfigsRequest, CreateTopicRequest, TopicStatus,
    TopicsResponse, UndeleteTopicRequest,
};
use trimaran_api::{ApiError, headers};
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicName};
use uuid::Uuid;

use super::app::App;
use super::brokers::require_complete_metadata;
use super::codec::{HandlerResult, encode_response};
use super::forward::{
    ADMIN_WAIT, LeaderCall, ensure_active, on_leader, on_leader_or, on_leader_or_locally,
};
use super::metadata::{DetailQuery, bad_query};
use crate::decide::topics::{
    Deletion, add_partitions as decide_partitions, alter_topic_configs, counted_topic_status,
    create_topic, create_topic_with_kafka_defaults, defer_marker, delete_topic, purge_deleted,
    single_partition_topic_status, topic_status, undelete_topic,
};
use crate::decide::{self, Decision};
use crate::proposer::Confirm;

/// Creates a topic, and responds after the commit.
pub(super) async fn create(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: CreateTopicRequest = call.message()?;
        let topic_id = TopicId::from_uuid(Uuid::new_v4());
        let seed: u64 = rand::random();
        let config = &call.node.config;
        let defaults = (config.default_partitions, config.default_replication_factor);
        let has_kafka_defaults = config.has_kafka_defaults
            && match request.name.as_str() {
                // Without a configured number, the topic gains replicas as brokers appear.
                "__consumer_offsets" => request.replication_factor.is_some(),
                // Kafka's own default for this topic is 2.
                "__transaction_state" => false,
                _ => true,
            };
        require_complete_metadata(&call.node)?;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            let request = with_defaults(view, &request, defaults);
            match has_kafka_defaults {
                true => create_topic_with_kafka_defaults(view, &request, topic_id, seed),
                false => create_topic(view, &request, topic_id, seed),
            }
        });
        call.respond(&proposal.await?)
    })
    .await
}

/// Completes a request with this controller's default partition count and replication factor. The
/// cluster's settings take precedence, and internal topics have settings of their own.
fn with_defaults(
    view: &MetadataImage,
    request: &CreateTopicRequest,
    (partitions, replicas): (Option<i64>, Option<i64>),
) -> CreateTopicRequest {
    let mut request = request.clone();
    if request.assignments.is_none() && !request.name.starts_with("__") {
        let is_unset = |key| view.configs.cluster().all(|(name, _)| name != key);
        let partitions = partitions.filter(|_| is_unset("num.partitions"));
        let replicas = replicas.filter(|_| is_unset("default.replication.factor"));
        request.partitions = request.partitions.or(partitions);
        request.replication_factor = request.replication_factor.or(replicas);
    }
    request
}

/// Runs `handle` on the active controller for the topic in the path.
async fn on_leader_for_topic<F: Future<Output = HandlerResult> + Send>(
    app: &App,
    topic: &str,
    request: Request,
    handle: impl Fn(LeaderCall, TopicName) -> F + Sync,
) -> HandlerResult {
    let name = topic_name(topic)?;
    on_leader(app, request, ADMIN_WAIT, |call| handle(call, name.clone())).await
}

/// The query parameters of a delete request.
#[derive(Debug, Deserialize)]
pub(super) struct DeleteQuery {
    /// The topic is deleted only if it has this id.
    topic_id: Option<TopicId>,
    /// Whether to skip the grace period.
    #[serde(default)]
    purge: bool,
}

/// Deletes a topic, and responds when the deletion is committed.
pub(super) async fn delete(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    query: Result<Query<DeleteQuery>, QueryRejection>,
    request: Request,
) -> HandlerResult {
    let Query(DeleteQuery { topic_id, purge }) = query.map_err(|error| bad_query(&error))?;
    on_leader_for_topic(&app, &topic, request, |call, name| async move {
        check_deletion_enabled(&call)?;
        require_complete_metadata(&call.node)?;
        let deletion = if purge {
            Deletion::Permanent
        } else {
            Deletion::Restorable(call.node.raft.clock().wall())
        };
        let proposal = call.propose(Confirm::Quorum, move |view| {
            delete_topic(view, &name, topic_id, deletion)
        });
        let topic_id = proposal.await?;
        call.respond(&serde_json::json!({"topic_id": topic_id}))
    })
    .await
}

fn check_deletion_enabled(call: &LeaderCall) -> Result<(), ApiError> {
    if call.node.config.delete_topic_enabled {
        return Ok(());
    }
    let message = "topic deletion is disabled: delete.topic.enable is false in the \
                   configuration of the active controller";
    Err(ApiError::kafka(KafkaError::TopicDeletionDisabled, message))
}

/// Restores a deleted topic.
pub(super) async fn undelete(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    request: Request,
) -> HandlerResult {
    on_leader_for_topic(&app, &topic, request, |call, name| async move {
        let (request, now): (UndeleteTopicRequest, _) =
            (call.message()?, call.node.raft.clock().wall());
        if request.replace {
            check_deletion_enabled(&call)?;
        }
        require_complete_metadata(&call.node)?;
        let proposal = call.propose(Confirm::Quorum, move |view| {
            undelete_topic(view, &name, &request, now)
        });
        call.respond(&proposal.await?)
    })
    .await
}

/// Ends the grace period of the deleted topics of one name.
pub(super) async fn purge(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    request: Request,
) -> HandlerResult {
    on_leader_for_topic(&app, &topic, request, |call, name| async move {
        check_deletion_enabled(&call)?;
        require_complete_metadata(&call.node)?;
        let proposal = call.propose(Confirm::Quorum, move |view| purge_deleted(view, &name));
        call.respond(&proposal.await?)
    })
    .await
}

/// Stores a transaction marker for a deleted topic.
pub(super) async fn store_marker(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let marker = call.message()?;
        call.propose(Confirm::Quorum, move |view| defer_marker(view, marker))
            .await?;
        call.respond(&())
    })
    .await
}

/// Changes a topic's settings, and responds after the commit.
pub(super) async fn alter_configs(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    request: Request,
) -> HandlerResult {
    on_leader_for_topic(&app, &topic, request, |call, name| async move {
        require_complete_metadata(&call.node)?;
        let request: AlterTopicConfigsRequest = call.message()?;
        let proposal = call.propose_with_follow_up(
            move |view| alter_topic_configs(view, &name, &request),
            |altered| altered.follow_up,
        );
        call.respond(&proposal.await?.topic)
    })
    .await
}

/// Adds partitions to a topic, and responds after the commit.
pub(super) async fn add_partitions(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    request: Request,
) -> HandlerResult {
    on_leader_for_topic(&app, &topic, request, |call, name| async move {
        require_complete_metadata(&call.node)?;
        let request: AddPartitionsRequest = call.message()?;
        let seed: u64 = rand::random();
        let proposal = call.propose(Confirm::Quorum, move |view| {
            decide_partitions(view, &name, &request, seed)
        });
        call.respond(&proposal.await?)
    })
    .await
}

/// Lists all topics from the active controller's image, or from the local image if no controller is
/// active.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    query: Result<Query<DetailQuery>, QueryRejection>,
    request: Request,
) -> HandlerResult {
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let describe = if query.includes_partitions() {
        topic_status
    } else {
        counted_topic_status
    };
    on_leader_or_locally(&app, request, |node, headers| {
        let image = node.raft.published().image();
        let topics = image
            .topics
            .iter()
            .map(|topic| describe(&image, topic))
            .collect();
        encode_response(headers, &TopicsResponse { topics })
    })
    .await
}

/// The query of a describe request.
#[derive(Debug, Deserialize)]
pub(super) struct DescribeQuery {
    /// The partition to describe. If absent, all partitions are described.
    partition: Option<u32>,
}

/// Describes a topic, linearizably if the caller requests it.
///
/// A missing topic is reported only after a quorum check, because a client may just have created
/// it.
pub(super) async fn describe(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    query: Result<Query<DescribeQuery>, QueryRejection>,
    request: Request,
) -> HandlerResult {
    let name = topic_name(&topic)?;
    let Query(query) = query.map_err(|error| bad_query(&error))?;
    let partition_filter = query.partition.map(PartitionIndex);
    let is_linearizable = request.headers().contains_key(headers::LINEARIZABLE);
    let handle_on_leader = |call: LeaderCall| {
        let name = name.clone();
        async move {
            if !is_linearizable {
                ensure_active(&call.node)?;
                let applied_status =
                    find_topic_status(&call.node.raft.published().image(), &name, partition_filter);
                if let Some(topic) = applied_status {
                    return call.respond(&topic);
                }
            }
            let proposal = call.propose(Confirm::Quorum, move |view| {
                describe_decision(view, &name, partition_filter)
            });
            call.respond(&proposal.await?)
        }
    };
    if is_linearizable {
        return on_leader(&app, request, ADMIN_WAIT, handle_on_leader).await;
    }
    on_leader_or(&app, request, handle_on_leader, |node, headers| {
        let Some(topic) =
            find_topic_status(&node.raft.published().image(), &name, partition_filter)
        else {
            let message = format!("no active controller, and topic '{name}' is unknown here");
            return Err(ApiError::kafka(KafkaError::NotController, message).into());
        };
        encode_response(headers, &topic)
    })
    .await
}

fn find_topic_status(
    image: &MetadataImage,
    name: &TopicName,
    partition_filter: Option<PartitionIndex>,
) -> Option<TopicStatus> {
    let topic = image.topics.by_name(name)?;
    Some(match partition_filter {
        Some(partition) => single_partition_topic_status(image, topic, partition),
        None => topic_status(image, topic),
    })
}

fn describe_decision(
    view: &MetadataImage,
    name: &TopicName,
    partition_filter: Option<PartitionIndex>,
) -> Result<Decision<TopicStatus>, decide::DecisionError> {
    let response = find_topic_status(view, name, partition_filter).ok_or_else(|| {
        let message = format!("topic '{name}' does not exist");
        decide::DecisionError::new(KafkaError::UnknownTopicOrPartition, message)
    })?;
    let records = Vec::new();
    Ok(Decision { records, response })
}

fn topic_name(text: &str) -> Result<TopicName, ApiError> {
    TopicName::new(text)
        .map_err(|invalid| ApiError::kafka(KafkaError::InvalidTopicException, invalid.to_string()))
}
