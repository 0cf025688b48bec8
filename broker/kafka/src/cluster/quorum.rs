//! `DescribeQuorum` (55) returns the metadata log position of each controller and broker (KIP-595).
//! `AddRaftVoter` (80) and `RemoveRaftVoter` (81) change the voters (KIP-853).

use trimaran_api::controller::{AddControllerRequest, RemoveControllerRequest, VoterStatus};
use trimaran_broker_ops::cluster::{ObserverStatus, QuorumDescription};
use trimaran_broker_ops::wall_clock;
use trimaran_kafka_wire::cluster::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, ReplicaState, RequestPartition,
    RequestTopic, ResponsePartition, ResponseTopic,
};
use trimaran_kafka_wire::cluster::remove_raft_voter::{
    RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use trimaran_security::acl::Operation;
use trimaran_types::{ControllerId, DirectoryId, KafkaError};
use uuid::Uuid;

use super::{reject_if_denied, saturating_i64};
use crate::error::error_fields;
use crate::fields::wire_broker_id;
use crate::{Context, Request, ResponseError};

/// Kafka's topic name for the metadata log, which has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeQuorumRequest>,
) -> DescribeQuorumResponse {
    if let Err(denial) = reject_if_denied(context, &request, Operation::Describe) {
        return error_response(denial);
    }
    // Kafka rejects every partition unless the request names exactly the metadata partition.
    let topics = &request.body.topics;
    if !matches!(&topics[..], [topic] if is_metadata_log(topic)) {
        return DescribeQuorumResponse {
            topics: topics.iter().map(unknown_topic).collect(),
            ..Default::default()
        };
    }
    match context.ops.cluster.describe_quorum(&request.context).await {
        Ok(quorum) => DescribeQuorumResponse {
            topics: vec![ResponseTopic {
                topic_name: METADATA_TOPIC.to_owned(),
                partitions: vec![metadata_partition(&quorum)],
            }],
            nodes: quorum.status.voters.iter().map(to_node).collect(),
            ..Default::default()
        },
        Err(error) => error_response(error.into()),
    }
}

fn error_response(failure: ResponseError) -> DescribeQuorumResponse {
    DescribeQuorumResponse {
        error_code: failure.error.into(),
        error_message: Some(failure.message),
        ..Default::default()
    }
}

fn is_metadata_log(topic: &RequestTopic) -> bool {
    topic.topic_name == METADATA_TOPIC
        && matches!(&topic.partitions[..], [partition] if partition.partition_index == 0)
}

fn unknown_topic(topic: &RequestTopic) -> ResponseTopic {
    let unknown_partition = |partition: &RequestPartition| ResponsePartition {
        partition_index: partition.partition_index,
        error_code: KafkaError::UnknownTopicOrPartition.into(),
        error_message: Some(format!("request only partition 0 of {METADATA_TOPIC}")),
        ..Default::default()
    };
    ResponseTopic {
        topic_name: topic.topic_name.clone(),
        partitions: topic.partitions.iter().map(unknown_partition).collect(),
    }
}

fn metadata_partition(quorum: &QuorumDescription) -> ResponsePartition {
    let QuorumDescription { status, observers } = quorum;
    let now = wall_clock::now().0;
    ResponsePartition {
        leader_id: status.leader_id.map_or(-1, wire_controller_id),
        leader_epoch: i32::try_from(status.leader_epoch).unwrap_or(i32::MAX),
        high_watermark: saturating_i64(status.high_watermark),
        current_voters: (status.voters.iter().map(|it| voter_state(it, now))).collect(),
        observers: observers.iter().map(|it| observer_state(it, now)).collect(),
        ..Default::default()
    }
}

fn voter_state(voter: &VoterStatus, now: i64) -> ReplicaState {
    // The leader reports no last contact for itself, so use the current time.
    let last_contact = timestamp_before(voter.last_contact_ms.unwrap_or(0), now);
    ReplicaState {
        replica_id: wire_controller_id(voter.controller_id),
        replica_directory_id: voter.directory_id.as_uuid(),
        log_end_offset: voter.log_end.map_or(-1, saturating_i64),
        last_fetch_timestamp: last_contact,
        last_caught_up_timestamp: match voter.lag {
            None | Some(0) => last_contact,
            Some(_) => -1,
        },
    }
}

fn observer_state(observer: &ObserverStatus, now: i64) -> ReplicaState {
    let last_contact = (observer.last_contact_ms).map_or(-1, |ago| timestamp_before(ago, now));
    ReplicaState {
        replica_id: wire_broker_id(observer.broker_id),
        replica_directory_id: Uuid::nil(),
        log_end_offset: observer.log_end.map_or(-1, saturating_i64),
        last_fetch_timestamp: last_contact,
        last_caught_up_timestamp: match observer.is_caught_up {
            true => last_contact,
            false => -1,
        },
    }
}

fn timestamp_before(ago_ms: u64, now: i64) -> i64 {
    now.saturating_sub(i64::try_from(ago_ms).unwrap_or(now))
}

fn wire_controller_id(id: ControllerId) -> i32 {
    i32::try_from(id.0).unwrap_or(i32::MAX)
}

/// Converts a controller's address. Controllers serve HTTP, so Kafka's tools can only display it.
fn to_node(voter: &VoterStatus) -> Node {
    let address = voter.address.as_str();
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    Node {
        node_id: wire_controller_id(voter.controller_id),
        listeners: vec![Listener {
            name: "HTTP".to_owned(),
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().unwrap_or(0),
        }],
    }
}

/// Responds after the commit, even if the request's `ack_when_committed` allows an earlier response.
pub(super) async fn add_voter(
    context: &Context,
    request: Request<AddRaftVoterRequest>,
) -> AddRaftVoterResponse {
    let (error_code, error_message) = error_fields(&try_add_voter(context, &request).await);
    AddRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

async fn try_add_voter(
    context: &Context,
    request: &Request<AddRaftVoterRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let body = &request.body;
    check_cluster_id(context, body.cluster_id.as_deref())?;
    let (controller_id, directory_id) = parse_voter(body.voter_id, body.voter_directory_id)?;
    // A controller has one listener, which has no name. Kafka's voters also use their first one.
    let Some(Listener { host, port, .. }) = body.listeners.first() else {
        let message = "the request must name the controller's listener";
        return Err(ResponseError::new(KafkaError::InvalidRequest, message));
    };
    let change = AddControllerRequest {
        controller_id,
        address: match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        },
    };
    context
        .ops
        .cluster
        .add_controller(&request.context, &change, Some(directory_id))
        .await?;
    Ok(())
}

pub(super) async fn remove_voter(
    context: &Context,
    request: Request<RemoveRaftVoterRequest>,
) -> RemoveRaftVoterResponse {
    let (error_code, error_message) = error_fields(&try_remove_voter(context, &request).await);
    RemoveRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

async fn try_remove_voter(
    context: &Context,
    request: &Request<RemoveRaftVoterRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let body = &request.body;
    check_cluster_id(context, body.cluster_id.as_deref())?;
    let (controller_id, directory_id) = parse_voter(body.voter_id, body.voter_directory_id)?;
    let change = RemoveControllerRequest { controller_id };
    context
        .ops
        .cluster
        .remove_controller(&request.context, change, Some(directory_id))
        .await?;
    Ok(())
}

/// Rejects a request that is meant for another cluster. A request need not name one.
fn check_cluster_id(context: &Context, requested: Option<&str>) -> Result<(), ResponseError> {
    let own_id = context.ops.metadata.cluster_id().to_string();
    let Some(requested) = requested.filter(|requested| *requested != own_id) else {
        return Ok(());
    };
    let shown: String = requested.chars().take(64).collect();
    let message = format!("the request is for cluster '{shown}', but this is cluster {own_id}");
    Err(ResponseError::new(
        KafkaError::InconsistentClusterId,
        message,
    ))
}

fn parse_voter(id: i32, directory_id: Uuid) -> Result<(ControllerId, DirectoryId), ResponseError> {
    match u64::try_from(id) {
        Ok(id) if !directory_id.is_nil() => {
            Ok((ControllerId(id), DirectoryId::from_uuid(directory_id)))
        }
        _ => {
            let message = "a voter needs an id that is not negative, and a directory id";
            Err(ResponseError::new(KafkaError::InvalidRequest, message))
        }
    }
}
