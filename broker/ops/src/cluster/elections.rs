//! Runs preferred leader elections (KIP-183), and unclean elections, in which a partition without a
//! leader elects the replica with the most records (KIP-460).
//!
//! Each operation returns once this broker's metadata includes the new leaders, and needs Alter on
//! the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};
use trimaran_api::controller::{
    ElectLeadersRequest, ElectLeadersResponse, ElectionType, PossibleLoss,
};
use trimaran_api::paths;
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicIdPartition, TopicName};

use super::requested_partition::AUDITED_PARTITIONS_MAX;
use super::{ClusterOps, RequestedPartition};
use crate::{OpError, OpResult, RequestContext};

/// A request for an election in one partition.
#[derive(Debug, Clone, Copy)]
pub struct ElectionRequest<'a> {
    pub topic: &'a TopicName,
    pub partition: PartitionIndex,
    pub election_type: ElectionType,
    /// Whether to report the result without applying it.
    pub validate_only: bool,
}

/// The result of an election in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElectedLeader {
    pub leader: BrokerId,
    /// The records that an unclean election may lose.
    pub possible_loss: Option<PossibleLoss>,
}

/// The results of the elections in one topic.
#[derive(Debug)]
pub struct TopicElections {
    pub topic: TopicName,
    /// The partitions that needed an election.
    pub partitions: Vec<(PartitionIndex, OpResult<()>)>,
}

impl ClusterOps {
    /// Elects the leader of one partition, and returns it. A preferred election also succeeds if the
    /// preferred replica is already the leader.
    ///
    /// # Errors
    /// Fails if the partition is unknown, if no replica qualifies, or if an unclean election is not
    /// needed.
    pub async fn elect_leader(
        &self,
        context: &RequestContext,
        request: ElectionRequest<'_>,
    ) -> OpResult<ElectedLeader> {
        let name = RequestedPartition::existing(request.topic, request.partition);
        let details = audit_details(request.election_type, &[name]);
        let details = (!request.validate_only).then_some(details);
        let election = self.elect_in_partition(context, request);
        self.alter_cluster(context, "elect_leaders", details, election)
            .await
    }

    async fn elect_in_partition(
        &self,
        context: &RequestContext,
        request: ElectionRequest<'_>,
    ) -> OpResult<ElectedLeader> {
        let resolved = self.topics.resolve_topic(request.topic).await?;
        let id = resolved.partition(request.partition)?;
        let name = RequestedPartition::existing(request.topic, request.partition);
        let election = ElectLeadersRequest {
            partitions: Some(vec![id]),
            election_type: request.election_type,
            validate_only: request.validate_only,
        };
        if request.election_type != ElectionType::Preferred {
            return unclean_leader(self.run_election(context, &election).await?, id, name);
        }
        // The controllers cannot validate a preferred election without applying it.
        if !request.validate_only {
            self.run_election(context, &election).await?;
        }
        let leader = self.metadata.image().partition(id).and_then(|state| {
            let preferred = state.replicas.first().copied()?;
            let leads = request.validate_only || state.leader == Some(preferred);
            (leads && state.isr.contains(&preferred)).then_some(preferred)
        });
        let leader = leader.ok_or_else(|| {
            let message =
                format!("the preferred replica of {name} is not in sync, or has no free space");
            OpError::new(KafkaError::PreferredLeaderNotAvailable, message)
        })?;
        Ok(ElectedLeader {
            leader,
            possible_loss: None,
        })
    }

    /// Runs an election in each of `partitions`, and returns their results in the same order. A
    /// partition in which it would change nothing gets `ELECTION_NOT_NEEDED`.
    ///
    /// # Errors
    /// Fails as a whole if the controllers do not run the elections.
    pub async fn elect_leaders(
        &self,
        context: &RequestContext,
        election_type: ElectionType,
        partitions: &[RequestedPartition<'_>],
    ) -> OpResult<Vec<OpResult<()>>> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let before = self.metadata.image();
        let candidates: Vec<OpResult<TopicIdPartition>> = partitions
            .iter()
            .map(|partition| check_needed(&before, election_type, *partition))
            .collect();
        let ids = candidates.iter().flatten().copied().collect();
        let after = self
            .elect_candidates(context, &before, election_type, ids)
            .await?;
        let results = candidates.into_iter().zip(partitions);
        let results = results.map(|(candidate, partition)| {
            candidate.and_then(|_| check_outcome(&after, election_type, *partition))
        });
        Ok(results.collect())
    }

    /// Runs an election in every partition that needs one. The result has an entry for every topic.
    ///
    /// # Errors
    /// Fails as a whole if the controllers do not run the elections.
    pub async fn elect_all_leaders(
        &self,
        context: &RequestContext,
        election_type: ElectionType,
    ) -> OpResult<Vec<TopicElections>> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let before = self.metadata.image();
        let candidates = before.partitions();
        let candidates = candidates.filter(|it| is_needed(election_type, it.state));
        let ids = candidates.map(|it| it.id()).collect();
        let after = self
            .elect_candidates(context, &before, election_type, ids)
            .await?;
        let topics = before.topics.iter().map(|topic| {
            let candidates = topic.partitions();
            let candidates = candidates.filter(|(_, state)| is_needed(election_type, state));
            let results = candidates.map(|(index, _)| {
                let partition = RequestedPartition::existing(&topic.name, index);
                (index, check_outcome(&after, election_type, partition))
            });
            TopicElections {
                topic: topic.name.clone(),
                partitions: results.collect(),
            }
        });
        Ok(topics.collect())
    }

    /// Runs the elections, and returns the metadata that shows their results.
    async fn elect_candidates(
        &self,
        context: &RequestContext,
        before: &MetadataImage,
        election_type: ElectionType,
        candidates: BTreeSet<TopicIdPartition>,
    ) -> OpResult<Arc<MetadataImage>> {
        if !candidates.is_empty() {
            let names = candidates.iter().filter_map(|id| before.partition_ref(*id));
            let names = names.map(|it| RequestedPartition::existing(&it.topic.name, it.partition));
            let details = audit_details(election_type, &names.collect::<Vec<_>>());
            let request = ElectLeadersRequest {
                partitions: Some(candidates.into_iter().collect()),
                election_type,
                validate_only: false,
            };
            let result = self.run_election(context, &request).await;
            let cluster = Resource::CLUSTER;
            self.authorizer
                .audit_change(context, "elect_leaders", cluster, details, &result);
            result?;
        }
        Ok(self.metadata.image())
    }

    async fn run_election(
        &self,
        context: &RequestContext,
        request: &ElectLeadersRequest,
    ) -> OpResult<ElectLeadersResponse> {
        let response: ElectLeadersResponse = self
            .controllers
            .post_change(context, paths::LEADERS, request)
            .await?;
        let end = response.metadata_end;
        self.metadata
            .wait_until(|image| image.position.next_offset >= end)
            .await;
        Ok(response)
    }
}

fn audit_details(election_type: ElectionType, partitions: &[RequestedPartition<'_>]) -> Value {
    let listed = partitions.iter().take(AUDITED_PARTITIONS_MAX);
    json!({
        "election_type": election_type,
        "partition_count": partitions.len(),
        "partitions": listed.map(ToString::to_string).collect::<Vec<_>>(),
    })
}

/// Extracts one partition's result from the response to an unclean election.
fn unclean_leader(
    response: ElectLeadersResponse,
    id: TopicIdPartition,
    name: RequestedPartition<'_>,
) -> OpResult<ElectedLeader> {
    let Some(elected) = response.elected.into_iter().find(|it| it.partition == id) else {
        let message = format!("{name} already has a leader, so no unclean election is needed");
        return Err(OpError::new(KafkaError::ElectionNotNeeded, message));
    };
    let leader = elected.leader.ok_or_else(|| {
        let message =
            format!("no broker that is in service has a usable log of {name}; start one that has, or restore its directory");
        OpError::new(KafkaError::EligibleLeadersNotAvailable, message)
    })?;
    Ok(ElectedLeader {
        leader,
        possible_loss: elected.possible_loss,
    })
}

fn is_needed(election_type: ElectionType, state: &PartitionState) -> bool {
    match election_type {
        ElectionType::Preferred => state.leader != state.replicas.first().copied(),
        ElectionType::Unclean => state.leader.is_none(),
        // Only `elect_leader` runs these elections, because the metadata does not show their need.
        ElectionType::Recover | ElectionType::Discard => false,
    }
}

/// Returns the partition's id, or `ELECTION_NOT_NEEDED` if an election would change nothing.
fn check_needed(
    image: &MetadataImage,
    election_type: ElectionType,
    partition: RequestedPartition<'_>,
) -> OpResult<TopicIdPartition> {
    let resolved = partition.resolve(image)?;
    if is_needed(election_type, resolved.state) {
        return Ok(resolved.id());
    }
    let message = match election_type {
        ElectionType::Preferred => format!("{partition} is led by its preferred replica"),
        _ => format!("{partition} has a leader"),
    };
    Err(OpError::new(KafkaError::ElectionNotNeeded, message))
}

/// Checks that the election produced the requested kind of leader.
fn check_outcome(
    image: &MetadataImage,
    election_type: ElectionType,
    partition: RequestedPartition<'_>,
) -> OpResult<()> {
    if !is_needed(election_type, partition.resolve(image)?.state) {
        return Ok(());
    }
    Err(match election_type {
        ElectionType::Preferred => OpError::new(
            KafkaError::PreferredLeaderNotAvailable,
            format!("the preferred replica of {partition} is not in sync"),
        ),
        _ => OpError::new(
            KafkaError::EligibleLeadersNotAvailable,
            format!("no broker that is in service has a usable log of {partition}"),
        ),
    })
}
