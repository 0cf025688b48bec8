//! Reads the source's consumer groups and queues, and their positions.

use std::collections::BTreeMap;

use trimaran_kafka_client::{ClientError, Target, check};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::groups::list_groups::ListGroupsRequest;
use trimaran_kafka_wire::groups::offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, RequestGroup,
};
use trimaran_kafka_wire::share::describe_share_group_offsets::{
    self, DescribeShareGroupOffsetsRequest,
};
use trimaran_metadata::record::GroupPosition;
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicId};

use super::{Boundary, Source, SourceCluster, SourceError, SourceOffsets};
use crate::rules::selection::Patterns;

const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// A position in each of some partitions, which are given by topic and index.
type Positions = Vec<(String, PartitionIndex, GroupPosition)>;

/// A group of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceGroup {
    /// The group id.
    pub id: String,
    /// Whether the group has members.
    pub is_active: bool,
    /// Whether it is a share group.
    pub is_queue: bool,
    /// The committed offsets of a consumer group, or the progress of a queue.
    pub offsets: Result<Positions, ClientError>,
}

impl Source {
    /// Returns the groups that `patterns` select, with their offsets in the topics of `cluster`.
    ///
    /// # Errors
    /// Fails if a broker does not list its groups.
    pub async fn groups(
        &mut self,
        cluster: &SourceCluster,
        patterns: &Patterns,
    ) -> Result<Vec<SourceGroup>, SourceError> {
        self.read_groups(cluster, patterns, None).await
    }

    /// Like [`Self::groups`], but no group may be missing. A promotion also names the `known` groups, because no broker lists
    /// a group while its coordinator moves. A group whose offsets an open transaction may change then has an error.
    ///
    /// # Errors
    /// Also fails if a coordinator is missing or moves meanwhile.
    pub async fn all_groups(
        &mut self,
        cluster: &SourceCluster,
        patterns: &Patterns,
        known: Option<&[String]>,
    ) -> Result<Vec<SourceGroup>, SourceError> {
        let before = self.describe(Some(&[OFFSETS_TOPIC])).await?.topics;
        let groups = self.read_groups(cluster, patterns, known).await?;
        let after = self.describe(Some(&[OFFSETS_TOPIC])).await?.topics;
        let mut leaders = after.values().flat_map(|it| &it.leaders);
        if before != after || leaders.any(|(id, _)| !cluster.brokers.contains_key(id)) {
            return Err(ClientError::from(KafkaError::CoordinatorNotAvailable).into());
        }
        Ok(groups)
    }

    async fn read_groups(
        &mut self,
        cluster: &SourceCluster,
        patterns: &Patterns,
        known: Option<&[String]>,
    ) -> Result<Vec<SourceGroup>, SourceError> {
        let ids = cluster
            .topics
            .iter()
            .filter_map(|(name, it)| Some((it.id?, name)));
        let names: BTreeMap<TopicId, &String> = ids.collect();
        // The coordinator, the state and the protocol type of each group.
        let mut listed: BTreeMap<String, (Target, String, String)> = BTreeMap::new();
        for id in known.into_iter().flatten() {
            listed.insert(
                id.clone(),
                (
                    Target::Coordinator(id.clone()),
                    String::new(),
                    String::new(),
                ),
            );
        }
        for &broker in cluster.brokers.keys() {
            let (target, request) = (Target::Broker(broker), ListGroupsRequest::default());
            let response = self
                .client
                .call(&target, &request, |it| check(it.error_code, &None));
            for group in response.await?.groups {
                listed.insert(
                    group.group_id,
                    (target.clone(), group.group_state, group.protocol_type),
                );
            }
        }
        // The ends must be older than the lags.
        let has_queues = listed
            .values()
            .any(|(.., protocol_type)| protocol_type == "share");
        let ends = match has_queues {
            true => self.offsets(cluster, Boundary::Stable).await,
            false => SourceOffsets::new(),
        };
        let mut groups = Vec::new();
        for (id, (target, state, protocol_type)) in
            listed.into_iter().filter(|(id, _)| patterns.selects(id))
        {
            let is_queue = protocol_type == "share";
            let offsets = match is_queue {
                true => self.start_offsets(&target, &id, &ends).await,
                false => self
                    .fetch_offsets(&target, &id, known.is_some())
                    .await
                    .and_then(|response| commits(response, cluster, &names)),
            };
            // The other groups of an unreachable broker would each wait for it too.
            if let Err(error @ ClientError::Network(..)) = offsets {
                return Err(error.into());
            }
            groups.push(SourceGroup {
                id,
                is_active: !matches!(state.as_str(), "" | "Empty" | "Dead"),
                is_queue,
                offsets,
            });
        }
        Ok(groups)
    }

    async fn start_offsets(
        &mut self,
        coordinator: &Target,
        group: &str,
        ends: &SourceOffsets,
    ) -> Result<Positions, ClientError> {
        let groups = vec![describe_share_group_offsets::RequestGroup {
            group_id: group.to_owned(),
            topics: None,
        }];
        let response = self
            .client
            .call(
                coordinator,
                &DescribeShareGroupOffsetsRequest { groups },
                |_| Ok(()),
            )
            .await?;
        let mut positions = Vec::new();
        for group in response.groups {
            check(group.error_code, &group.error_message)?;
            for topic in group
                .topics
                .iter()
                .filter(|topic| ends.contains_key(&topic.topic_name))
            {
                for partition in &topic.partitions {
                    check(partition.error_code, &partition.error_message)?;
                    if let (Ok(index), start @ 0..) = (
                        u32::try_from(partition.partition_index),
                        partition.start_offset,
                    ) {
                        // Kafka's stored start offset trails the latest acknowledgement, but its lag does not.
                        let end = ends[&topic.topic_name]
                            .get(index as usize)
                            .copied()
                            .flatten()
                            .filter(|_| partition.lag == 0);
                        let position =
                            GroupPosition::at(Offset(start).max(end.unwrap_or(Offset::ZERO)));
                        positions.push((topic.topic_name.clone(), PartitionIndex(index), position));
                    }
                }
            }
        }
        Ok(positions)
    }

    async fn fetch_offsets(
        &mut self,
        coordinator: &Target,
        group: &str,
        require_stable: bool,
    ) -> Result<OffsetFetchResponse, ClientError> {
        // Version 8 moved the group into a list.
        let request = OffsetFetchRequest {
            group_id: group.to_owned(),
            topics: None,
            groups: vec![RequestGroup {
                group_id: group.to_owned(),
                topics: None,
                ..Default::default()
            }],
            require_stable,
        };
        // A lookup by name is retried, because that also forgets an outdated coordinator.
        let verify = |response: &OffsetFetchResponse| match coordinator {
            Target::Coordinator(_) => check(group_error(response), &None),
            _ => Ok(()),
        };
        self.client.call(coordinator, &request, verify).await
    }
}

fn group_error(response: &OffsetFetchResponse) -> ErrorCode {
    response
        .groups
        .first()
        .map_or(response.error_code, |group| group.error_code)
}

fn commits(
    mut response: OffsetFetchResponse,
    cluster: &SourceCluster,
    names: &BTreeMap<TopicId, &String>,
) -> Result<Positions, ClientError> {
    check(group_error(&response), &None)?;
    let topics = response
        .groups
        .pop()
        .map_or(response.topics, |group| group.topics);
    let mut commits = Vec::new();
    for topic in topics {
        // Version 10 names topics by id.
        let name = names
            .get(&TopicId::from_uuid(topic.topic_id))
            .copied()
            .unwrap_or(&topic.name);
        for partition in topic
            .partitions
            .into_iter()
            .filter(|_| cluster.topics.contains_key(name))
        {
            check(partition.error_code, &None)?;
            if let (Ok(index), offset @ 0..) = (
                u32::try_from(partition.partition_index),
                partition.committed_offset,
            ) {
                let metadata = partition.metadata.unwrap_or_default();
                commits.push((
                    name.clone(),
                    PartitionIndex(index),
                    GroupPosition {
                        metadata,
                        ..GroupPosition::at(Offset(offset))
                    },
                ));
            }
        }
    }
    Ok(commits)
}
