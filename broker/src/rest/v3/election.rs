//! `POST …/partitions/{partition}/election`: a manual leader election (Kafka's ElectLeaders).

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::controller::{ElectLeadersRequest, ElectionType, PossibleLoss};
use trimaran_api::rest::{ElectionBody, ElectionData};
use trimaran_metadata::PartitionState;
use trimaran_types::{BrokerId, KafkaError, TopicIdPartition};

use super::cluster_request::ClusterRequest;
use super::links::Links;
use super::response::json;
use crate::rest::elections::elect_leaders;
use crate::rest::path_params::partition_index;
use crate::rest::topic_lookup::{self, UNKNOWN_TOPIC};
use crate::rest::{Caller, HttpResult};

/// Runs the requested election, and responds once the result is committed.
pub(in crate::rest) async fn elect(mut request: ClusterRequest) -> HttpResult {
    let (topic, partition) = (request.topic()?, partition_index(request.path.at(2))?);
    let body: ElectionBody = request.read_body().await?;
    let service = request.service;
    let resolved = topic_lookup::resolve_topic(&service, &topic, UNKNOWN_TOPIC).await?;
    let id = resolved.partition(partition)?;
    let name = format!("{topic}-{partition}");
    let (leader_id, possible_loss) = match body.election_type {
        ElectionType::Preferred => (elect_preferred(&service, id, &name, body).await?, None),
        ElectionType::Unclean => elect_unclean(&service, id, &name, body).await?,
    };
    let subpath = format!("/topics/{topic}/partitions/{partition}");
    let crn = format!("/topic={topic}/partition={partition}/election");
    let data = ElectionData {
        kind: "KafkaLeaderElection".to_owned(),
        metadata: Links(&service).resource(&format!("{subpath}/election"), &crn),
        cluster_id: service.cluster_id(),
        topic_name: topic,
        partition_id: partition,
        leader_id,
        possible_loss,
    };
    Ok(json(StatusCode::OK, &data)?)
}

fn elect_request(id: TopicIdPartition, body: ElectionBody) -> ElectLeadersRequest {
    ElectLeadersRequest {
        partitions: Some(vec![id]),
        election_type: body.election_type,
        validate_only: body.validate_only,
    }
}

async fn elect_preferred(
    service: &Caller,
    id: TopicIdPartition,
    name: &str,
    body: ElectionBody,
) -> Result<BrokerId, ApiError> {
    let replica = |state: &PartitionState| state.replicas.first().copied();
    let state = |service: &Caller| service.image().partition(id).cloned();
    let can_lead = |partition_state: &PartitionState| {
        replica(partition_state).is_some_and(|replica| partition_state.isr.contains(&replica))
    };
    if !body.validate_only {
        elect_leaders(service, &elect_request(id, body)).await?;
    }
    let current = state(service).filter(|partition_state| {
        can_lead(partition_state)
            && (body.validate_only || partition_state.leader == replica(partition_state))
    });
    current.as_ref().and_then(replica).ok_or_else(|| {
        let message =
            format!("the preferred replica of {name} is not in sync, or has no free space");
        ApiError::kafka(KafkaError::PreferredLeaderNotAvailable, message)
    })
}

async fn elect_unclean(
    service: &Caller,
    id: TopicIdPartition,
    name: &str,
    body: ElectionBody,
) -> Result<(BrokerId, Option<PossibleLoss>), ApiError> {
    let response = elect_leaders(service, &elect_request(id, body)).await?;
    let Some(elected) = response.elected.into_iter().find(|it| it.partition == id) else {
        let message = format!("{name} already has a leader, so no unclean election is needed");
        return Err(ApiError::kafka(KafkaError::ElectionNotNeeded, message));
    };
    let leader = elected.leader.ok_or_else(|| {
        let message =
            format!("no broker with a replica of {name} is in service; start one of them");
        ApiError::kafka(KafkaError::EligibleLeadersNotAvailable, message)
    })?;
    Ok((leader, elected.possible_loss))
}
