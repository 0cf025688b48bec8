//! Describes a streams group, either with its tasks or like any other group.

use std::collections::BTreeSet;

use trimaran_types::TopicIdPartition;

use super::{
    ActiveGroup, Layout, StreamsGroup, StreamsMember, TaskPositions, TaskRole, Tasks, Topology,
};
use crate::{
    GroupDescription, GroupId, GroupKind, GroupState, MemberDescription, MemberEpoch, MemberId,
    Subscription,
};

/// The name of the only assignor.
const ASSIGNOR: &str = "sticky";

/// A streams group with its topology and tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupDescription {
    /// The group's state.
    pub state: GroupState,
    /// The group epoch.
    pub epoch: i32,
    /// The epoch of the target assignment.
    pub target_epoch: i32,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// The topology. Once its topics are ready, every internal topic has its partition count.
    pub topology: Topology,
    /// The members, sorted by id.
    pub members: Vec<StreamsMemberDescription>,
}

/// A member of a streams group with its tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsMemberDescription {
    /// The member id.
    pub id: MemberId,
    /// The member epoch.
    pub epoch: MemberEpoch,
    /// The properties that the member has sent.
    pub properties: StreamsMember,
    /// What the member has reported about its local state.
    pub positions: TaskPositions,
    /// The tasks that it may run.
    pub tasks: Tasks,
    /// Its target assignment.
    pub target: Tasks,
}

pub(crate) fn describe(
    group: &StreamsGroup,
    active: Option<&ActiveGroup>,
    layout: &Layout,
) -> StreamsGroupDescription {
    let mut topology = group.topology.as_deref().cloned().unwrap_or_default();
    if layout.is_ready() {
        for subtopology in topology.subtopologies.values_mut() {
            let repartitioned = subtopology.repartition_sources.iter_mut();
            for topic in repartitioned.chain(&mut subtopology.changelog_topics) {
                *topic = layout.resolve(topic);
            }
        }
    }
    let members = group.members.iter().map(|(id, properties)| {
        let positions = active.and_then(|active| active.positions.get(id));
        StreamsMemberDescription {
            id: id.clone(),
            epoch: member_epoch(group, id),
            properties: properties.clone(),
            positions: positions.cloned().unwrap_or_default(),
            tasks: group.assigned(id).clone(),
            target: group.target(id).clone(),
        }
    });
    StreamsGroupDescription {
        state: group.state(),
        epoch: group.epoch(),
        target_epoch: group.target_epoch(),
        assignor: ASSIGNOR,
        topology,
        members: members.collect(),
    }
}

/// Describes each member as a consumer of the source partitions of its active tasks.
pub(crate) fn describe_as_group(
    id: &GroupId,
    group: &StreamsGroup,
    active: Option<&ActiveGroup>,
) -> GroupDescription {
    let running = active.zip(group.topology.as_deref());
    let subtopologies = running
        .iter()
        .flat_map(|(_, all)| all.subtopologies.values());
    let sources = subtopologies.flat_map(|subtopology| subtopology.sources().cloned());
    let subscription = Subscription {
        names: sources.collect(),
        pattern: None,
    };
    let partitions = |tasks: &Tasks| {
        running.map_or_else(Vec::new, |(active, topology)| {
            source_partitions(&active.layout, topology, tasks)
        })
    };
    let members = group.members.iter().map(|(id, member)| {
        let current = group.current.get(id);
        let held = current.map(|current| &current.assigned | &current.releasing);
        MemberDescription {
            member: id.clone(),
            instance: member.instance.clone(),
            rack: member.rack.clone(),
            client: member.client.clone(),
            epoch: member_epoch(group, id),
            subscription: subscription.clone(),
            assignment: partitions(&held.unwrap_or_default()),
            target: partitions(group.target(id)),
            is_classic: false,
            classic_subscription: None,
            classic_assignment: None,
        }
    });
    GroupDescription {
        group_id: id.clone(),
        state: group.state(),
        kind: GroupKind::Streams,
        epoch: group.epoch(),
        target_epoch: group.target_epoch(),
        protocol_type: "streams".to_owned(),
        assignor: ASSIGNOR.to_owned(),
        members: members.collect(),
    }
}

fn source_partitions(layout: &Layout, topology: &Topology, tasks: &Tasks) -> Vec<TopicIdPartition> {
    let active = tasks.iter().filter(|task| task.role == TaskRole::Active);
    let sources = active.flat_map(|task| layout.partitions_of(topology, &task.id));
    let sorted: BTreeSet<TopicIdPartition> = sources.map(|(_, partition)| partition).collect();
    sorted.into_iter().collect()
}

fn member_epoch(group: &StreamsGroup, member: &MemberId) -> MemberEpoch {
    let current = group.current.get(member);
    current.map_or(MemberEpoch::JOIN, |current| current.epoch)
}
