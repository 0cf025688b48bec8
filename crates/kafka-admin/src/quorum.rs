//! `DescribeQuorum` (55) returns the metadata log position of each controller and broker (KIP-595).
//! `AddRaftVoter` (80) and `RemoveRaftVoter` (81) change the voters (KIP-853).

use trimaran_api::controller::{
    AddControllerRequest, BootstrapStatus, BrokerStatus, QuorumStatus, RemoveControllerRequest,
    VoterStatus,
};
use trimaran_kafka_wire::cluster::add_raft_voter::AddRaftVoterRequest;
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, ReplicaState, RequestPartition,
    RequestTopic, ResponsePartition, ResponseTopic,
};
use trimaran_kafka_wire::cluster::remove_raft_voter::RemoveRaftVoterRequest;
use trimaran_metadata::ImagePosition;
use trimaran_types::{ClusterId, ControllerId, DirectoryId, KafkaError, MetadataOffset};
use uuid::Uuid;

use crate::{ResponseError, saturating_i64};

/// Kafka's topic name for the metadata log, which has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The replication of the metadata log. Controllers are voters, and brokers are observers.
#[derive(Debug, Clone)]
pub struct QuorumDescription {
    /// The status of the voters. It always names a leader.
    pub status: QuorumStatus,
    /// The registered brokers.
    pub brokers: Vec<BrokerStatus>,
    /// The position of the responding node's image, which is read after `status`.
    pub position: ImagePosition,
}

/// Returns the response that rejects every partition, unless the request names exactly the metadata
/// partition. Kafka does the same.
pub fn reject_other_logs(request: &DescribeQuorumRequest) -> Option<DescribeQuorumResponse> {
    let is_valid = matches!(&request.topics[..], [topic] if is_metadata_log(topic));
    (!is_valid).then(|| DescribeQuorumResponse {
        topics: request.topics.iter().map(unknown_topic).collect(),
        ..Default::default()
    })
}

/// Returns the response that describes `quorum` at `now`, in Unix milliseconds.
pub fn describe_response(quorum: &QuorumDescription, now: i64) -> DescribeQuorumResponse {
    let status = &quorum.status;
    let observers = quorum.brokers.iter();
    let partition = ResponsePartition {
        leader_id: status.leader_id.map_or(-1, wire_controller_id),
        leader_epoch: i32::try_from(status.leader_epoch).unwrap_or(i32::MAX),
        high_watermark: saturating_i64(status.high_watermark),
        current_voters: (status.voters.iter().map(|it| voter_state(it, now))).collect(),
        observers: observers
            .map(|it| observer_state(it, quorum, now))
            .collect(),
        ..Default::default()
    };
    let nodes = status.voters.iter().map(|voter| Node {
        node_id: wire_controller_id(voter.controller_id),
        listeners: vec![listener(voter)],
    });
    DescribeQuorumResponse {
        topics: vec![ResponseTopic {
            topic_name: METADATA_TOPIC.to_owned(),
            partitions: vec![partition],
        }],
        nodes: nodes.collect(),
        ..Default::default()
    }
}

/// Returns the `DescribeQuorum` response for a failure.
pub fn error_response(failure: ResponseError) -> DescribeQuorumResponse {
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

fn observer_state(broker: &BrokerStatus, quorum: &QuorumDescription, now: i64) -> ReplicaState {
    let last_contact = (broker.last_contact_ms).map_or(-1, |ago| timestamp_before(ago, now));
    let log_end = |end| estimate_log_end(end, quorum.position, quorum.status.high_watermark);
    ReplicaState {
        replica_id: i32::try_from(broker.broker_id.0).unwrap_or(i32::MAX),
        replica_directory_id: Uuid::nil(),
        log_end_offset: broker.metadata_end.map(log_end).map_or(-1, saturating_i64),
        last_fetch_timestamp: last_contact,
        last_caught_up_timestamp: match broker.metadata_end {
            Some(end) if end >= quorum.position.next_offset => last_contact,
            _ => -1,
        },
    }
}

fn timestamp_before(ago_ms: u64, now: i64) -> i64 {
    now.saturating_sub(i64::try_from(ago_ms).unwrap_or(now))
}

/// Converts a controller's id to its wire type.
pub fn wire_controller_id(id: ControllerId) -> i32 {
    i32::try_from(id.0).unwrap_or(i32::MAX)
}

/// Converts a controller's address. The quorum does not store the listener's name.
pub fn listener(voter: &VoterStatus) -> Listener {
    let address = voter.address.as_str();
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    Listener {
        name: "CONTROLLER".to_owned(),
        host: host.trim_matches(['[', ']']).to_owned(),
        port: port.parse().unwrap_or(0),
    }
}

/// Converts an `AddRaftVoter` request, and returns the directory that the controller must have.
///
/// # Errors
/// Fails if the request is meant for another cluster than `cluster_id`, or is incomplete.
pub fn parse_addition(
    request: &AddRaftVoterRequest,
    cluster_id: ClusterId,
) -> Result<(AddControllerRequest, DirectoryId), ResponseError> {
    check_cluster_id(cluster_id, request.cluster_id.as_deref())?;
    let (controller_id, directory_id) = parse_voter(request.voter_id, request.voter_directory_id)?;
    // A controller has one listener, which has no name. Kafka's voters also use their first one.
    let Some(Listener { host, port, .. }) = request.listeners.first() else {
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
    Ok((change, directory_id))
}

/// Converts a `RemoveRaftVoter` request, and returns the directory that the voter must have.
///
/// # Errors
/// Fails if the request is meant for another cluster than `cluster_id`, or is incomplete.
pub fn parse_removal(
    request: &RemoveRaftVoterRequest,
    cluster_id: ClusterId,
) -> Result<(RemoveControllerRequest, DirectoryId), ResponseError> {
    check_cluster_id(cluster_id, request.cluster_id.as_deref())?;
    let (controller_id, directory_id) = parse_voter(request.voter_id, request.voter_directory_id)?;
    Ok((RemoveControllerRequest { controller_id }, directory_id))
}

/// Rejects a request that is meant for another cluster. A request need not name one.
fn check_cluster_id(own_id: ClusterId, requested: Option<&str>) -> Result<(), ResponseError> {
    let own_id = own_id.to_string();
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

/// Checks that no voter has the id of a new controller.
///
/// # Errors
/// Returns `DUPLICATE_VOTER`.
pub fn check_addable(status: &QuorumStatus, id: ControllerId) -> Result<(), ResponseError> {
    let Some(voter) = status.voters.iter().find(|it| it.controller_id == id) else {
        return Ok(());
    };
    let directory = voter.directory_id;
    let message = format!("controller {id} is already a voter, with directory {directory}");
    Err(ResponseError::new(KafkaError::DuplicateVoter, message))
}

/// Checks the `identity` that the new controller has reported, if it has responded. The cause of a
/// failed query is not passed on, because it may contain the response of an unrelated service.
///
/// # Errors
/// Fails without an identity, or if its directory is not the `expected` one.
pub fn check_identity(
    request: &AddControllerRequest,
    expected: DirectoryId,
    identity: Option<BootstrapStatus>,
) -> Result<(), ResponseError> {
    let (id, address) = (request.controller_id, &request.address);
    let Some(identity) = identity else {
        let message = format!(
            "no controller responds at {address}; start controller {id} first, and check its log"
        );
        return Err(ResponseError::new(KafkaError::RequestTimedOut, message));
    };
    if identity.directory_id == expected {
        return Ok(());
    }
    let message = format!(
        "{address} is controller {} with directory {}, not controller {id} with directory {expected}",
        identity.controller_id, identity.directory_id
    );
    Err(ResponseError::new(KafkaError::InvalidRequest, message))
}

/// Converts a broker's position from a record offset to a Raft index, the unit of the voters.
///
/// The result is exact for a broker that is level with `local`. Otherwise each missing record counts as
/// one entry, which overstates the lag if entries hold several records. `local` is read after
/// `high_watermark` and may be newer, so the result is capped to keep the lag from being negative.
fn estimate_log_end(end: MetadataOffset, local: ImagePosition, high_watermark: u64) -> u64 {
    let missing_records = local.next_offset.0.saturating_sub(end.0);
    let log_end = (local.index + 1).saturating_sub(missing_records);
    log_end.min(high_watermark)
}

/// Checks that the quorum has this voter and at least one other.
///
/// # Errors
/// Returns `VOTER_NOT_FOUND`, as Kafka does for the last voter too.
pub fn check_removable(
    status: &QuorumStatus,
    id: ControllerId,
    directory_id: DirectoryId,
) -> Result<(), ResponseError> {
    let message = match status.voters.iter().find(|it| it.controller_id == id) {
        None => format!("controller {id} is not a voter"),
        Some(voter) if voter.directory_id != directory_id => format!(
            "controller {id} is a voter with directory {}, not {directory_id}",
            voter.directory_id
        ),
        Some(_) if status.voters.len() == 1 => format!("controller {id} is the last voter"),
        Some(_) => return Ok(()),
    };
    Err(ResponseError::new(KafkaError::VoterNotFound, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn observer_log_end_is_a_raft_index_up_to_the_high_watermark() {
        let local = ImagePosition {
            index: 19,
            term: 1,
            next_offset: MetadataOffset(500),
            entry_time: None,
        };
        let estimate =
            |end, high_watermark| estimate_log_end(MetadataOffset(end), local, high_watermark);
        assert_eq!(estimate(500, 20), 20);
        assert_eq!(estimate(498, 20), 18);
        assert_eq!(estimate(400, 20), 0);
        assert_eq!(estimate(500, 19), 19);
    }
}
