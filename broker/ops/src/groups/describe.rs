//! Describes and deletes a single group.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use trimaran_api::rest::{GroupOverview, GroupStateV3, GroupTypeV3};
use trimaran_broker_coordinators::groups::{
    CoordinatorHandle, DeleteGroup, DescribeGroup, HTTP_HOST,
};
use trimaran_coordinator::{
    Client, GroupDescription, GroupId, GroupKind, GroupState, InstanceId, MemberDescription,
    MemberEpoch, MemberId,
};
use trimaran_kafka_wire::groups::consumer_protocol::{ConsumerProtocolAssignment, TopicPartitions};
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{
    BrokerId, KafkaError, PartitionIndex, TopicId, TopicIdPartition, TopicName, TopicPartition,
};

use super::GroupOps;
use super::coordinator::parse_group_id;
use crate::forwarding::GroupOperation;
use crate::security::{Access, is_topic_visible, require_on_topics};
use crate::{OpError, OpResult, RequestContext};

/// The protocol type of classic groups whose members are consumers. Only their assignments encode
/// partitions.
const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// A group and its members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribedGroup {
    /// The group id.
    pub group_id: GroupId,
    /// The broker that coordinates the group.
    pub coordinator: BrokerId,
    /// The group's state.
    pub state: GroupState,
    /// The group's rebalance protocol.
    pub kind: GroupKind,
    /// The group epoch, or the generation of a classic group.
    pub epoch: i32,
    /// The epoch of the target assignment, or the generation of a classic group.
    pub target_epoch: i32,
    /// The protocol type, such as `consumer` or `connect`. Empty if the group has never had a member.
    pub protocol_type: String,
    /// The assignor, or the protocol name in a classic group. Empty if none is selected.
    pub assignor: String,
    /// The members, sorted by id.
    pub members: Vec<DescribedMember>,
}

/// A member of a group. Its assignments omit topics that do not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribedMember {
    /// The member id.
    pub member: MemberId,
    /// The group instance id of a static member.
    pub instance: Option<InstanceId>,
    /// The member's rack.
    pub rack: Option<String>,
    /// The member's client id and host.
    pub client: Client,
    /// The member epoch, or the generation of a classic group.
    pub epoch: MemberEpoch,
    /// Whether the member uses the classic protocol. A consumer group can have members of both
    /// protocols.
    pub is_classic: bool,
    /// The topics that the member subscribes to by name. Empty in a classic group.
    pub topic_names: Vec<TopicName>,
    /// The pattern that the member subscribes to.
    pub pattern: Option<String>,
    /// The member's partitions, including those that it has yet to release. Empty in a classic group
    /// whose members are not consumers.
    pub assignment: Vec<AssignedTopic>,
    /// The target assignment. Empty in a classic group.
    pub target: Vec<AssignedTopic>,
    /// In a classic group, the member's subscription as the member encoded it.
    pub classic_subscription: Option<Bytes>,
    /// In a classic group, the member's assignment as the group leader encoded it.
    pub classic_assignment: Option<Bytes>,
}

/// The partitions of one topic in an assignment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedTopic {
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub name: TopicName,
    /// The partitions.
    pub partitions: Vec<PartitionIndex>,
}

impl GroupOps {
    /// Describes a group.
    ///
    /// It needs Describe on the group, and leaves out the topics that the caller may not describe.
    /// As in Kafka, the encoded subscriptions and assignments of a classic group stay whole.
    ///
    /// # Errors
    /// Fails if the group does not exist or its coordinator is unavailable.
    pub async fn describe_group(
        &self,
        context: &RequestContext,
        group: &GroupId,
    ) -> OpResult<DescribedGroup> {
        let group = group.clone();
        let mut group = self
            .forwarder
            .run_at_coordinator(self, context, &DescribeGroup { group })
            .await?;
        let access = self.authorizer.access(context);
        for member in &mut group.members {
            member
                .topic_names
                .retain(|it| is_topic_visible(&access, it));
            member
                .assignment
                .retain(|it| is_topic_visible(&access, &it.name));
            member
                .target
                .retain(|it| is_topic_visible(&access, &it.name));
        }
        Ok(group)
    }

    /// Describes a group that uses the consumer protocol, completely or not at all.
    ///
    /// It needs Describe on the group and on every topic in the members' assignments.
    ///
    /// # Errors
    /// Fails if there is no such group or its coordinator is unavailable.
    pub async fn describe_consumer_group(
        &self,
        context: &RequestContext,
        name: &str,
    ) -> OpResult<DescribedGroup> {
        if name.is_empty() {
            // Kafka checks the permission before it rejects the id.
            self.authorizer
                .access(context)
                .require(Operation::Describe, Resource::group(name))?;
        }
        let group = parse_group_id(name)?;
        let group = self
            .forwarder
            .run_at_coordinator(self, context, &DescribeGroup { group })
            .await?;
        if group.kind != GroupKind::Consumer {
            let message = format!("Group {name} is not a consumer group.");
            return Err(OpError::new(KafkaError::GroupIdNotFound, message));
        }
        let members = group.members.iter();
        let assigned = members.flat_map(|it| it.assignment.iter().chain(&it.target));
        let topics = assigned.map(|topic| &topic.name);
        require_on_topics(
            &self.authorizer.access(context),
            Operation::Describe,
            topics,
        )
        .map_err(|error| {
            // The original message would reveal the topic's name.
            let message = "the caller lacks the permission Describe on a topic of the group";
            OpError::new(error.code, message)
        })?;
        Ok(group)
    }

    /// Deletes a group together with its offsets.
    ///
    /// It needs Delete on the group.
    ///
    /// # Errors
    /// Fails if the group does not exist or has members, or its coordinator is unavailable.
    pub async fn delete_group(&self, context: &RequestContext, group: &GroupId) -> OpResult<()> {
        let operation = DeleteGroup {
            group: group.clone(),
        };
        let result = self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await;
        self.authorizer.audit_group_change(
            context,
            "delete_group",
            group.as_str(),
            json!({}),
            &result,
        );
        result
    }
}

impl GroupOperation for DescribeGroup {
    const NAME: &'static str = "describe-group";
    type Subject = GroupOps;
    type Output = DescribedGroup;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Describe, Resource::group(self.group.as_str()))
    }

    async fn run(
        &self,
        ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<DescribedGroup> {
        let description = coordinator.send(self.clone()).await?;
        Ok(DescribedGroup::new(ops, description))
    }
}

impl GroupOperation for DeleteGroup {
    const NAME: &'static str = "delete-group";
    type Subject = GroupOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Delete, Resource::group(self.group.as_str()))
    }

    async fn run(
        &self,
        _ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        Ok(coordinator.send(self.clone()).await?)
    }
}

impl DescribedGroup {
    /// Resolves the topics of a group that this broker coordinates.
    pub(crate) fn new(ops: &GroupOps, group: GroupDescription) -> Self {
        let image = ops.metadata.image();
        let has_consumers = group.protocol_type == CONSUMER_PROTOCOL_TYPE;
        let members = group.members.into_iter();
        let members = members.map(|member| DescribedMember::new(&image, member, has_consumers));
        Self {
            group_id: group.group_id,
            coordinator: ops.metadata.broker_id(),
            state: group.state,
            kind: group.kind,
            epoch: group.epoch,
            target_epoch: group.target_epoch,
            protocol_type: group.protocol_type,
            assignor: group.assignor,
            members: members.collect(),
        }
    }

    /// Summarises the group as the group list does.
    pub fn overview(&self) -> GroupOverview {
        let members = self.members.iter().map(|member| member.is_classic);
        overview(
            &self.group_id,
            self.kind,
            self.state,
            &self.assignor,
            members,
        )
    }
}

/// Summarises a group. `are_classic` has an item for each member.
pub(super) fn overview(
    group: &GroupId,
    kind: GroupKind,
    state: GroupState,
    assignor: &str,
    mut are_classic: impl ExactSizeIterator<Item = bool>,
) -> GroupOverview {
    GroupOverview {
        group_id: group.to_string(),
        is_simple: kind == GroupKind::Simple,
        partition_assignor: assignor.to_owned(),
        state: match state {
            GroupState::Empty => GroupStateV3::Empty,
            GroupState::Assigning => GroupStateV3::Assigning,
            GroupState::Reconciling => GroupStateV3::Reconciling,
            GroupState::Stable => GroupStateV3::Stable,
            GroupState::PreparingRebalance => GroupStateV3::PreparingRebalance,
            GroupState::CompletingRebalance => GroupStateV3::CompletingRebalance,
            GroupState::NotReady => GroupStateV3::NotReady,
            GroupState::Dead => GroupStateV3::Dead,
        },
        group_type: match kind {
            GroupKind::Consumer => GroupTypeV3::Consumer,
            GroupKind::Streams => GroupTypeV3::Streams,
            GroupKind::Classic | GroupKind::Simple => GroupTypeV3::Classic,
        },
        members: are_classic.len(),
        is_mixed: kind == GroupKind::Consumer && are_classic.any(|is_classic| is_classic),
    }
}

impl DescribedMember {
    fn new(image: &MetadataImage, member: MemberDescription, is_consumer: bool) -> Self {
        let classic_assignment = member.classic_assignment.map(Bytes::from);
        let assignment = match &classic_assignment {
            None => resolve_ids(image, &member.assignment),
            Some(encoded) if is_consumer => {
                resolve_names(image, &decode_classic_assignment(encoded.clone()))
            }
            Some(_) => Vec::new(),
        };
        let pattern = member.subscription.pattern;
        Self {
            member: member.member,
            instance: member.instance,
            rack: member.rack,
            client: member.client,
            epoch: member.epoch,
            is_classic: member.is_classic,
            topic_names: member.subscription.names.into_iter().collect(),
            pattern: pattern.map(|pattern| pattern.as_str().to_owned()),
            assignment,
            target: resolve_ids(image, &member.target),
            classic_subscription: member.classic_subscription.map(Bytes::from),
            classic_assignment,
        }
    }

    /// Returns whether the member is a consumer instance of the REST API.
    pub fn is_http_consumer(&self) -> bool {
        self.client.host == HTTP_HOST
    }

    /// Returns the member's partitions, sorted by topic name and index.
    pub fn partitions(&self) -> Vec<TopicPartition> {
        let partitions = self.assignment.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| TopicPartition {
                topic: topic.name.clone(),
                partition: *partition,
            })
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.sort();
        partitions
    }
}

/// Groups a sorted assignment by topic.
pub(crate) fn resolve_ids(
    image: &MetadataImage,
    partitions: &[TopicIdPartition],
) -> Vec<AssignedTopic> {
    let topics = partitions.chunk_by(|previous, next| previous.topic_id == next.topic_id);
    let topics = topics.filter_map(|partitions| {
        let topic = image.topics.get(partitions[0].topic_id)?;
        Some(AssignedTopic {
            topic_id: topic.topic_id,
            name: topic.name.clone(),
            partitions: partitions.iter().map(|id| id.partition).collect(),
        })
    });
    topics.collect()
}

fn resolve_names(image: &MetadataImage, topics: &[TopicPartitions]) -> Vec<AssignedTopic> {
    let topics = topics.iter().filter_map(|assigned| {
        let topic = image
            .topics
            .by_name(&TopicName::new(&assigned.topic).ok()?)?;
        let indexes = assigned.partitions.iter();
        let indexes = indexes.filter_map(|index| u32::try_from(*index).ok());
        Some(AssignedTopic {
            topic_id: topic.topic_id,
            name: topic.name.clone(),
            partitions: indexes.map(PartitionIndex).collect(),
        })
    });
    topics.collect()
}

/// Decodes the partitions in a `ConsumerProtocolAssignment` of any version, and ignores what follows
/// them. The bytes come from a client and may be arbitrary, so malformed input yields an empty list.
fn decode_classic_assignment(assignment: Bytes) -> Vec<TopicPartitions> {
    ConsumerProtocolAssignment::partitions_from_bytes(assignment).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classic_assignment_decodes_and_malformed_input_is_empty() {
        let topics = ["t", "u"].map(|topic| TopicPartitions {
            topic: topic.to_owned(),
            partitions: vec![0, 2],
        });
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: topics.to_vec(),
            user_data: None,
        };
        let encoded = assignment.to_bytes(3);
        let decode_until = |end| decode_classic_assignment(encoded.slice(..end));
        let user_data_start = encoded.len() - 4;
        assert_eq!(decode_until(encoded.len()), topics);
        assert_eq!(decode_until(user_data_start), topics);
        for end in 0..user_data_start {
            assert_eq!(decode_until(end), []);
        }
        let garbage = Bytes::from_static(&[0xff; 40]);
        assert_eq!(decode_classic_assignment(garbage), []);
    }
}
