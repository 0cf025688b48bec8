//! Reads the source's consumer groups and their committed offsets.

use std::collections::BTreeMap;

use trimaran_kafka_client::{ClientError, Target, check};
use trimaran_kafka_wire::groups::list_groups::ListGroupsRequest;
use trimaran_kafka_wire::groups::offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, RequestGroup,
};
use trimaran_types::{Offset, PartitionIndex, TopicId};

use super::{Source, SourceCluster, SourceError};
use crate::rules::selection::Patterns;

/// A group of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceGroup {
    /// The group id.
    pub id: String,
    /// Whether the group has members.
    pub is_active: bool,
    /// Whether it is a share group, whose state is not a list of offsets.
    pub is_queue: bool,
    /// The topic, the partition, the offset and the metadata of each commit.
    pub offsets: Result<Vec<(String, PartitionIndex, Offset, String)>, ClientError>,
}

impl Source {
    /// Returns the groups that `patterns` select, with their offsets in the topics of `cluster`. With
    /// `require_stable`, a group whose offsets an open transaction may change has an error.
    ///
    /// # Errors
    /// Fails if a broker does not list its groups.
    pub async fn groups(
        &mut self,
        cluster: &SourceCluster,
        patterns: &Patterns,
        require_stable: bool,
    ) -> Result<Vec<SourceGroup>, SourceError> {
        let ids = cluster
            .topics
            .iter()
            .filter_map(|(name, it)| Some((it.id?, name)));
        let names: BTreeMap<TopicId, &String> = ids.collect();
        let (mut groups, request) = (Vec::new(), ListGroupsRequest::default());
        for &broker in cluster.brokers.keys() {
            let target = Target::Broker(broker);
            let listed = self
                .client
                .call(&target, &request, |it| check(it.error_code, &None))
                .await?;
            for group in listed
                .groups
                .into_iter()
                .filter(|it| patterns.selects(&it.group_id))
            {
                let is_queue = group.protocol_type == "share";
                let offsets = match is_queue {
                    true => Ok(OffsetFetchResponse::default()),
                    false => {
                        self.fetch_offsets(&target, &group.group_id, require_stable)
                            .await
                    }
                };
                // The other groups of an unreachable broker would each wait for it too.
                if let Err(error @ ClientError::Network(..)) = offsets {
                    return Err(error.into());
                }
                groups.push(SourceGroup {
                    id: group.group_id,
                    is_active: !matches!(group.group_state.as_str(), "" | "Empty" | "Dead"),
                    is_queue,
                    offsets: offsets.and_then(|it| commits(it, cluster, &names)),
                });
            }
        }
        groups.sort_by(|left, right| left.id.cmp(&right.id));
        Ok(groups)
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
        self.client.call(coordinator, &request, |_| Ok(())).await
    }
}

fn commits(
    mut response: OffsetFetchResponse,
    cluster: &SourceCluster,
    names: &BTreeMap<TopicId, &String>,
) -> Result<Vec<(String, PartitionIndex, Offset, String)>, ClientError> {
    let (code, topics) = match response.groups.pop() {
        Some(group) => (group.error_code, group.topics),
        None => (response.error_code, response.topics),
    };
    check(code, &None)?;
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
                    Offset(offset),
                    metadata,
                ));
            }
        }
    }
    Ok(commits)
}
