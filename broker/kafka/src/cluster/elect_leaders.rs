//! `ElectLeaders` (43): runs preferred (KIP-183) or unclean (KIP-460) leader elections.

use trimaran_api::controller::ElectionType;
use trimaran_kafka_wire::cluster::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, RequestTopic, ResponsePartition, ResponseTopic,
};
use trimaran_security::acl::Operation;
use trimaran_types::KafkaError;

use super::{reject_if_denied, requested_partitions};
use crate::error::error_fields;
use crate::fields::wire_partition_index;
use crate::{Context, Request, ResponseError};

pub(super) async fn handle(
    context: &Context,
    request: Request<ElectLeadersRequest>,
) -> ElectLeadersResponse {
    let requested = request.body.topic_partitions.as_deref();
    let results = match (
        reject_if_denied(context, &request, Operation::Alter),
        requested,
    ) {
        (Err(denial), _) => Err(denial),
        (Ok(()), None) => elect_all(context, &request).await,
        (Ok(()), Some([])) => Ok(Vec::new()),
        (Ok(()), Some(topics)) => elect_listed(context, &request, topics).await,
    };
    match results {
        Ok(replica_election_results) => ElectLeadersResponse {
            replica_election_results,
            ..Default::default()
        },
        // Version 0 has no top-level error code, so every partition carries the error too.
        Err(failure) => ElectLeadersResponse {
            error_code: failure.error.into(),
            replica_election_results: group_by_topic(
                requested.unwrap_or_default(),
                std::iter::repeat(Err(failure)),
            ),
            ..Default::default()
        },
    }
}

async fn elect_all(
    context: &Context,
    request: &Request<ElectLeadersRequest>,
) -> Result<Vec<ResponseTopic>, ResponseError> {
    let election_type = parse_election_type(request.body.election_type)?;
    let topics = context
        .ops
        .cluster
        .elect_all_leaders(&request.context, election_type)
        .await?;
    let topics = topics.into_iter().map(|elections| {
        let partitions = elections.partitions.into_iter().map(|(index, result)| {
            partition_result(wire_partition_index(index), &result.map_err(Into::into))
        });
        ResponseTopic {
            topic: elections.topic.to_string(),
            partition_result: partitions.collect(),
        }
    });
    Ok(topics.collect())
}

async fn elect_listed(
    context: &Context,
    request: &Request<ElectLeadersRequest>,
    topics: &[RequestTopic],
) -> Result<Vec<ResponseTopic>, ResponseError> {
    let election_type = parse_election_type(request.body.election_type)?;
    let partitions: Vec<_> = topics
        .iter()
        .flat_map(|it| requested_partitions(&it.topic, &it.partitions))
        .collect();
    let results = context
        .ops
        .cluster
        .elect_leaders(&request.context, election_type, &partitions)
        .await?;
    let results = results.into_iter().map(|it| it.map_err(Into::into));
    Ok(group_by_topic(topics, results))
}

/// Converts one of Kafka's `ElectionType` ids.
fn parse_election_type(id: i8) -> Result<ElectionType, ResponseError> {
    match id {
        0 => Ok(ElectionType::Preferred),
        1 => Ok(ElectionType::Unclean),
        _ => {
            let message = "invalid election type: expected 0 (preferred) or 1 (unclean)";
            Err(ResponseError::new(KafkaError::InvalidRequest, message))
        }
    }
}

/// Arranges `results`, which have the order of the requested partitions, as the request does.
fn group_by_topic(
    topics: &[RequestTopic],
    mut results: impl Iterator<Item = Result<(), ResponseError>>,
) -> Vec<ResponseTopic> {
    let topics = topics.iter().map(|topic| ResponseTopic {
        topic: topic.topic.clone(),
        partition_result: (topic.partitions.iter().zip(&mut results))
            .map(|(index, result)| partition_result(*index, &result))
            .collect(),
    });
    topics.collect()
}

fn partition_result(partition_id: i32, result: &Result<(), ResponseError>) -> ResponsePartition {
    let (error_code, error_message) = error_fields(result);
    ResponsePartition {
        partition_id,
        error_code,
        error_message,
    }
}
