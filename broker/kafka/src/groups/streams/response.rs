//! Encodes the replies to streams heartbeats, and the descriptions of streams groups.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_broker_ops::groups::streams_types::{
    Endpoint, EndpointPartitions, InternalTopic, StreamsGroupDescription, StreamsHeartbeatReply,
    StreamsMemberDescription, Task, TaskOffsets, TaskRole, Tasks, Topology,
};
use trimaran_kafka_wire::groups::streams_group_describe::{self as describe, DescribedGroup};
use trimaran_kafka_wire::groups::streams_group_heartbeat::{
    self as wire, KeyValue, StreamsGroupHeartbeatResponse,
};
use trimaran_types::{PartitionIndex, TopicName};

use crate::fields::wire_partition_index;
use crate::groups::admin::client_host;

pub(super) fn encode_reply(
    member_id: String,
    reply: StreamsHeartbeatReply,
) -> StreamsGroupHeartbeatResponse {
    let has_left = reply.epoch < 0;
    if has_left {
        return StreamsGroupHeartbeatResponse {
            member_id,
            member_epoch: reply.epoch,
            ..Default::default()
        };
    }
    let statuses = reply.statuses.into_iter().map(|status| wire::Status {
        status_code: status.code as i8,
        status_detail: status.detail,
    });
    let tasks = reply.tasks.as_ref();
    let endpoints = reply.endpoints.map(Vec::into_iter);
    let endpoints = endpoints.map(|endpoints| endpoints.map(encode_endpoint_partitions).collect());
    StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch: reply.epoch,
        heartbeat_interval_ms: saturating_i32(reply.heartbeat_interval_ms),
        task_offset_interval_ms: saturating_i32(reply.task_offset_interval_ms),
        acceptable_recovery_lag: reply.acceptable_recovery_lag,
        status: Some(statuses.collect()),
        active_tasks: tasks.map(|tasks| encode_tasks(tasks, TaskRole::Active)),
        standby_tasks: tasks.map(|tasks| encode_tasks(tasks, TaskRole::Standby)),
        warmup_tasks: tasks.map(|_| Vec::new()),
        endpoint_information_epoch: reply.endpoints_epoch,
        partitions_by_user_endpoint: endpoints,
        ..Default::default()
    }
}

pub(super) fn encode_group(name: &str, group: StreamsGroupDescription) -> DescribedGroup {
    DescribedGroup {
        group_id: name.to_owned(),
        group_state: group.state.as_str().to_owned(),
        group_epoch: group.epoch,
        assignment_epoch: group.target_epoch,
        topology: Some(encode_topology(&group.topology)),
        members: group.members.into_iter().map(encode_member).collect(),
        assignor_name: Some(group.assignor.to_owned()),
        ..Default::default()
    }
}

fn saturating_i32(number: u32) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// Groups the replicas that have `role` by their subtopology.
fn encode_tasks(tasks: &Tasks, role: TaskRole) -> Vec<wire::TaskIds> {
    let tasks: Vec<&Task> = tasks.iter().filter(|task| task.role == role).collect();
    let groups = tasks.chunk_by(|previous, next| previous.id.subtopology == next.id.subtopology);
    let groups = groups.map(|tasks| {
        let partitions = tasks.iter().map(|task| saturating_i32(task.id.partition));
        wire::TaskIds {
            subtopology_id: tasks[0].id.subtopology.to_string(),
            partitions: partitions.collect(),
        }
    });
    groups.collect()
}

fn encode_endpoint(endpoint: Endpoint) -> wire::Endpoint {
    wire::Endpoint {
        host: endpoint.host,
        port: endpoint.port,
    }
}

fn encode_endpoint_partitions(member: EndpointPartitions) -> wire::EndpointToPartitions {
    wire::EndpointToPartitions {
        active_partitions: encode_partitions(&member.active),
        standby_partitions: encode_partitions(&member.standby),
        user_endpoint: encode_endpoint(member.endpoint),
    }
}

fn encode_partitions(
    topics: &BTreeMap<TopicName, BTreeSet<PartitionIndex>>,
) -> Vec<wire::TopicPartitions> {
    let topics = topics.iter().map(|(name, indexes)| wire::TopicPartitions {
        topic: name.to_string(),
        partitions: indexes.iter().copied().map(wire_partition_index).collect(),
    });
    topics.collect()
}

fn encode_topology(topology: &Topology) -> describe::Topology {
    let names = |names: &[TopicName]| names.iter().map(ToString::to_string).collect();
    let internal = |topics: &[InternalTopic]| topics.iter().map(encode_internal_topic).collect();
    let subtopologies = topology.subtopologies.iter();
    let subtopologies = subtopologies.map(|(id, subtopology)| describe::Subtopology {
        subtopology_id: id.to_string(),
        source_topics: names(&subtopology.source_topics),
        repartition_sink_topics: names(&subtopology.repartition_sinks),
        state_changelog_topics: internal(&subtopology.changelog_topics),
        repartition_source_topics: internal(&subtopology.repartition_sources),
    });
    describe::Topology {
        epoch: topology.epoch,
        subtopologies: Some(subtopologies.collect()),
    }
}

fn encode_internal_topic(topic: &InternalTopic) -> wire::TopicInfo {
    wire::TopicInfo {
        name: topic.name.to_string(),
        partitions: saturating_i32(topic.partitions),
        replication_factor: topic.replication_factor,
        topic_configs: topic.configs.iter().cloned().map(encode_pair).collect(),
    }
}

fn encode_pair((key, value): (String, String)) -> KeyValue {
    KeyValue { key, value }
}

fn encode_member(member: StreamsMemberDescription) -> describe::Member {
    let properties = member.properties;
    describe::Member {
        member_id: member.id.to_string(),
        member_epoch: member.epoch.0,
        instance_id: properties.instance.as_ref().map(ToString::to_string),
        rack_id: properties.rack,
        client_host: client_host(&properties.client),
        client_id: properties.client.id,
        topology_epoch: properties.topology_epoch,
        process_id: properties.process,
        user_endpoint: properties.endpoint.map(encode_endpoint),
        client_tags: properties.tags.into_iter().map(encode_pair).collect(),
        task_offsets: encode_offsets(&member.positions.offsets),
        task_end_offsets: encode_offsets(&member.positions.end_offsets),
        assignment: encode_assignment(&member.tasks),
        target_assignment: encode_assignment(&member.target),
        is_classic: false,
    }
}

fn encode_offsets(offsets: &TaskOffsets) -> Vec<wire::TaskOffset> {
    let offsets = offsets.iter().map(|(task, offset)| wire::TaskOffset {
        subtopology_id: task.subtopology.to_string(),
        partition: saturating_i32(task.partition),
        offset: *offset,
    });
    offsets.collect()
}

fn encode_assignment(tasks: &Tasks) -> describe::Assignment {
    describe::Assignment {
        active_tasks: encode_tasks(tasks, TaskRole::Active),
        standby_tasks: encode_tasks(tasks, TaskRole::Standby),
        warmup_tasks: Vec::new(),
    }
}
