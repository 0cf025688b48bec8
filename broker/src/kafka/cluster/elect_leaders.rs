//! `ElectLeaders` (43): runs preferred leader elections (KIP-183), or unclean elections, in which a
//! partition without a leader elects the replica with the most records (KIP-460).

use std::collections::BTreeSet;

use trimaran_api::controller::{ElectLeadersRequest, ElectionType};
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::{KafkaError, TopicIdPartition};

use crate::kafka::partitions::{
    PerTopic, ResolvedPartition, resolve_partition, wire_partition_index,
};
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::rest::elect_leaders;

struct ElectionRequest {
    /// `None` if the election type is unknown.
    election: Option<ElectionType>,
    /// `None` selects all partitions.
    partitions: Option<Vec<(String, Vec<i32>)>>,
}

fn read_request(body: &mut Reader, version: i16) -> Result<ElectionRequest, DecodeError> {
    let request = ElectionRequest {
        // Kafka's `ElectionType` ids.
        election: match if version >= 1 { body.i8()? } else { 0 } {
            0 => Some(ElectionType::Preferred),
            1 => Some(ElectionType::Unclean),
            _ => None,
        },
        partitions: body.nullable_structs(|body| Ok((body.string()?, body.array(Reader::i32)?)))?,
    };
    let _timeout_ms = body.i32()?;
    Ok(request)
}

/// The outcome for each partition, in the order of the request.
type Results = PerTopic<(i32, Result<(), ResponseError>)>;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let request = request.read(read_request)?;
    let (error, results) = match elect(context, &request).await {
        Ok(results) => (0, results),
        // Version 0 has no top-level error code, so every partition carries the error too.
        Err(error) => {
            let requested = request.partitions.as_deref().unwrap_or_default();
            let results = map_partitions(requested, |_, _| Err(error.clone()));
            (error.error.code(), results)
        }
    };
    reply.i32(0);
    if version >= 1 {
        reply.i16(error);
    }
    reply.structs(results, |reply, (topic, partitions)| {
        reply.string(&topic);
        reply.structs(partitions, |reply, (partition, elected)| {
            let (code, message) = error_code_and_message(&elected);
            reply.i32(partition);
            reply.i16(code);
            reply.nullable_string(message);
        });
    });
    reply.tags();
    Ok(())
}

async fn elect(context: &Context, request: &ElectionRequest) -> Result<Results, ResponseError> {
    if request.partitions.as_ref().is_some_and(Vec::is_empty) {
        return Ok(Results::new());
    }
    let Some(election) = request.election else {
        let message = "invalid election type: expected 0 (preferred) or 1 (unclean)";
        return Err(ResponseError::new(KafkaError::InvalidRequest, message));
    };
    let before = context.ops.image();
    let requested = request.partitions.clone();
    let requested = requested.unwrap_or_else(|| partitions_needing_election(&before, election));
    let candidate =
        |topic: &str, index| check_needed(election, &resolve_partition(&before, topic, index)?);
    let candidates =
        flatten_partitions(&requested).filter_map(|(topic, index)| candidate(topic, index).ok());
    let candidates: BTreeSet<TopicIdPartition> = candidates.collect();
    if !candidates.is_empty() {
        let request = ElectLeadersRequest {
            partitions: Some(candidates.into_iter().collect()),
            election_type: election,
            validate_only: false,
        };
        elect_leaders(&context.ops, &request).await?;
    }
    let after = context.ops.image();
    Ok(map_partitions(&requested, |topic, index| {
        candidate(topic, index)?;
        check_outcome(election, &resolve_partition(&after, topic, index)?)
    }))
}

fn map_partitions(
    topics: &[(String, Vec<i32>)],
    result_of: impl Fn(&str, i32) -> Result<(), ResponseError>,
) -> Results {
    let results = topics.iter().map(|(topic, indexes)| {
        let partitions = indexes.iter().map(|it| (*it, result_of(topic, *it)));
        (topic.clone(), partitions.collect())
    });
    results.collect()
}

/// Checks that the election produced the requested kind of leader.
fn check_outcome(
    election: ElectionType,
    resolved: &ResolvedPartition<'_>,
) -> Result<(), ResponseError> {
    let (name, leader) = (resolved.name(), resolved.state.leader);
    let (succeeded, error, message) = match election {
        ElectionType::Preferred => (
            leader == resolved.state.replicas.first().copied(),
            KafkaError::PreferredLeaderNotAvailable,
            format!("the preferred replica of {name} is not in sync"),
        ),
        ElectionType::Unclean => (
            leader.is_some(),
            KafkaError::EligibleLeadersNotAvailable,
            format!("no broker with a replica of {name} is in service"),
        ),
    };
    if succeeded {
        Ok(())
    } else {
        Err(ResponseError::new(error, message))
    }
}

/// Returns the partition's id, or `ELECTION_NOT_NEEDED` if an election would change nothing.
fn check_needed(
    election: ElectionType,
    resolved: &ResolvedPartition<'_>,
) -> Result<TopicIdPartition, ResponseError> {
    if is_needed(election, resolved.state) {
        return Ok(resolved.id());
    }
    let name = resolved.name();
    let message = match election {
        ElectionType::Preferred => format!("{name} is led by its preferred replica"),
        ElectionType::Unclean => format!("{name} has a leader"),
    };
    Err(ResponseError::new(KafkaError::ElectionNotNeeded, message))
}

fn is_needed(election: ElectionType, state: &PartitionState) -> bool {
    match election {
        ElectionType::Preferred => state.leader != state.replicas.first().copied(),
        ElectionType::Unclean => state.leader.is_none(),
    }
}

fn flatten_partitions(topics: &[(String, Vec<i32>)]) -> impl Iterator<Item = (&str, i32)> {
    topics.iter().flat_map(|(topic, partitions)| {
        let partitions = partitions.iter();
        partitions.map(|partition| (topic.as_str(), *partition))
    })
}

/// Returns the partitions whose leader the election could change.
fn partitions_needing_election(
    image: &MetadataImage,
    election: ElectionType,
) -> Vec<(String, Vec<i32>)> {
    let topics = image.topics.iter().map(|topic| {
        let candidates = topic.partitions();
        let candidates = candidates.filter(|(_, state)| is_needed(election, state));
        let candidates = candidates.map(|(index, _)| wire_partition_index(index));
        (topic.name.to_string(), candidates.collect())
    });
    topics.collect()
}
