//! `ElectLeaders` (43): the preferred replicas lead again where they can (KIP-183), or partitions without a leader
//! go on with whoever has most (KIP-460).

use std::collections::BTreeSet;

use trimaran_api::controller::{ElectLeadersRequest, ElectionType};
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::{KafkaError, TopicIdPartition};

use super::partitions::{Found, OfTopics, find};
use crate::http::elect_leaders;
use crate::kafka::topics::index_number;
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer, told};

struct ElectionRequest {
    /// `None` for one that does not exist.
    election: Option<ElectionType>,
    /// `None` asks for all.
    partitions: Option<Vec<(String, Vec<i32>)>>,
}

fn read(body: &mut Reader, version: i16) -> Result<ElectionRequest, Malformed> {
    let request = ElectionRequest {
        // Kafka's numbers (`ElectionType`).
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
type Results = OfTopics<(i32, Result<(), Refused>)>;

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let version = request.version;
    let request = request.read(read)?;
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
            let (code, message) = told(&elected);
            reply.i32(partition);
            reply.i16(code);
            reply.nullable_string(message);
        });
    });
    reply.tags();
    Ok(())
}

async fn elect(context: &Context, request: &ElectionRequest) -> Result<Results, Refused> {
    if request.partitions.as_ref().is_some_and(Vec::is_empty) {
        return Ok(Results::new());
    }
    let Some(election) = request.election else {
        let message = "elections are preferred (0) or unclean (1)";
        return Err(Refused::new(KafkaError::InvalidRequest, message));
    };
    let before = context.service.image();
    let requested = request.partitions.clone();
    let requested = requested.unwrap_or_else(|| in_need(&before, election));
    let candidate = |topic: &str, index| check_needed(election, &find(&before, topic, index)?);
    let candidates = each(&requested).filter_map(|(topic, index)| candidate(topic, index).ok());
    let candidates: BTreeSet<TopicIdPartition> = candidates.collect();
    if !candidates.is_empty() {
        let request = ElectLeadersRequest {
            partitions: Some(candidates.into_iter().collect()),
            election_type: election,
            validate_only: false,
        };
        elect_leaders(&context.service, &request).await?;
    }
    let after = context.service.image();
    Ok(map_partitions(&requested, |topic, index| {
        candidate(topic, index)?;
        outcome(election, &find(&after, topic, index)?)
    }))
}

fn map_partitions(
    topics: &[(String, Vec<i32>)],
    result_of: impl Fn(&str, i32) -> Result<(), Refused>,
) -> Results {
    let results = topics.iter().map(|(topic, indexes)| {
        let partitions = indexes.iter().map(|it| (*it, result_of(topic, *it)));
        (topic.clone(), partitions.collect())
    });
    results.collect()
}

/// Whether the leader is there that was asked for.
fn outcome(election: ElectionType, found: &Found<'_>) -> Result<(), Refused> {
    let (name, leader) = (found.name(), found.state.leader);
    let (is_there, error, message) = match election {
        ElectionType::Preferred => (
            leader == found.state.replicas.first().copied(),
            KafkaError::PreferredLeaderNotAvailable,
            format!("the preferred replica of {name} is not in sync"),
        ),
        ElectionType::Unclean => (
            leader.is_some(),
            KafkaError::EligibleLeadersNotAvailable,
            format!("no broker that has {name} is in service"),
        ),
    };
    if is_there {
        Ok(())
    } else {
        Err(Refused::new(error, message))
    }
}

/// The partition, if an election can change something.
fn check_needed(election: ElectionType, found: &Found<'_>) -> Result<TopicIdPartition, Refused> {
    if is_needed(election, found.state) {
        return Ok(found.id());
    }
    let name = found.name();
    let message = match election {
        ElectionType::Preferred => format!("{name} is led by its preferred replica"),
        ElectionType::Unclean => format!("{name} has a leader"),
    };
    Err(Refused::new(KafkaError::ElectionNotNeeded, message))
}

fn is_needed(election: ElectionType, state: &PartitionState) -> bool {
    match election {
        ElectionType::Preferred => state.leader != state.replicas.first().copied(),
        ElectionType::Unclean => state.leader.is_none(),
    }
}

fn each(topics: &[(String, Vec<i32>)]) -> impl Iterator<Item = (&str, i32)> {
    topics.iter().flat_map(|(topic, partitions)| {
        let partitions = partitions.iter();
        partitions.map(|partition| (topic.as_str(), *partition))
    })
}

/// The partitions that an election can change.
fn in_need(image: &MetadataImage, election: ElectionType) -> Vec<(String, Vec<i32>)> {
    let topics = image.topics.iter().map(|topic| {
        let found = topic.partitions();
        let found = found.filter(|(_, state)| is_needed(election, state));
        let found = found.map(|(index, _)| index_number(index));
        (topic.name.to_string(), found.collect())
    });
    topics.collect()
}
