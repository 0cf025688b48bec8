//! Validates a streams heartbeat, and converts it to the coordinator's types. Applications log the
//! messages, so they are Kafka's where it has one.

use std::collections::BTreeMap;

use trimaran_broker_ops::groups::streams_types::{
    CopartitionGroup, Endpoint, InternalTopic, StreamsHeartbeat, Subtopology, SubtopologyId, Task,
    TaskId, TaskOffsets, TaskRole, Topology,
};
use trimaran_broker_ops::groups::{Client, InstanceId, MemberEpoch, MemberId, parse_group_id};
use trimaran_broker_ops::topics::is_internal_topic;
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_kafka_wire::groups::streams_group_heartbeat::{
    self as wire, KeyValue, StreamsGroupHeartbeatRequest,
};
use trimaran_types::{KafkaError, TopicName};

// A topology, a member and a member's tasks are each stored in one record.
const TOPOLOGY_BYTES_MAX: usize = 512 * 1024;
const SUBTOPOLOGIES_MAX: usize = 2_000;
const SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;
const MEMBER_BYTES_MAX: usize = 16 * 1024;
/// Twice the tasks that a group can have: a member may hold two replicas of a task while it changes roles.
const OWNED_TASKS_MAX: usize = 100_000;
/// An upper bound of the bytes that a record adds to each string or structure.
const FRAMING_BYTES: usize = 12;

pub(super) fn decode_heartbeat(
    request: StreamsGroupHeartbeatRequest,
    client: Client,
) -> OpResult<StreamsHeartbeat> {
    let topology = request.topology.as_ref().map(decode_topology).transpose()?;
    validate(&request)?;
    let owned = decode_owned_tasks(&request)?;
    let instance = request.instance_id.as_deref().map(InstanceId::new);
    let timeout_ms = Some(request.rebalance_timeout_ms).filter(|ms| *ms != -1);
    let endpoint = request.user_endpoint.map(|endpoint| Endpoint {
        host: endpoint.host,
        port: endpoint.port,
    });
    let tags = request.client_tags.as_deref();
    Ok(StreamsHeartbeat {
        group: parse_group_id(&request.group_id)?,
        member: MemberId::new(&request.member_id).map_err(invalid_request)?,
        epoch: MemberEpoch(request.member_epoch),
        instance: instance.transpose().map_err(invalid_request)?,
        rack: request.rack_id,
        client,
        rebalance_timeout_ms: timeout_ms.map(|ms| u32::try_from(ms).unwrap_or_default()),
        topology,
        owned,
        process: request.process_id,
        endpoint,
        tags: tags.map(|tags| pairs(tags).collect()),
        task_offsets: request.task_offsets.as_deref().map(decode_offsets),
        task_end_offsets: request.task_end_offsets.as_deref().map(decode_offsets),
        endpoints_epoch: request.endpoint_information_epoch,
        requests_shutdown: request.shutdown_application,
    })
}

fn invalid_request(cause: impl std::fmt::Display) -> OpError {
    OpError::new(KafkaError::InvalidRequest, format!("{cause}"))
}

fn invalid_topology(message: String) -> OpError {
    OpError::new(KafkaError::StreamsInvalidTopology, message)
}

/// Runs the checks that need no group state.
fn validate(request: &StreamsGroupHeartbeatRequest) -> OpResult<()> {
    let is_blank = |text: &str| text.chars().all(|character| character <= ' ');
    let epoch = MemberEpoch(request.member_epoch);
    let is_join = epoch == MemberEpoch::JOIN;
    let lists = [
        &request.active_tasks,
        &request.standby_tasks,
        &request.warmup_tasks,
    ];
    let [lacks_active, lacks_standby, lacks_warmup] =
        lists.map(|list| list.as_ref().is_some_and(Vec::is_empty));
    let sent_lists = lists.iter().filter(|list| list.is_some()).count();
    let low_epoch = format!(
        "MemberEpoch is {}, but must be greater than or equal to -2.",
        epoch.0
    );
    let large_member =
        format!("the member's process id, rack, endpoint and tags exceed {MEMBER_BYTES_MAX} bytes");
    #[rustfmt::skip]
    let violations = [
        (is_blank(&request.member_id), "MemberId can't be empty."),
        (is_blank(&request.group_id), "GroupId can't be empty."),
        (request.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
        (request.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
        (is_join && request.rebalance_timeout_ms == -1, "RebalanceTimeoutMs must be provided in first request."),
        (is_join && !lacks_active, "ActiveTasks must be empty when (re-)joining."),
        (is_join && !lacks_standby, "StandbyTasks must be empty when (re-)joining."),
        (is_join && !lacks_warmup, "WarmupTasks must be empty when (re-)joining."),
        (is_join && request.topology.is_none(), "Topology must be non-null when (re-)joining."),
        (epoch == MemberEpoch::LEFT_TEMPORARILY && request.instance_id.is_none(), "InstanceId can't be null."),
        (epoch < MemberEpoch::LEFT_TEMPORARILY, &low_epoch),
        (![0, lists.len()].contains(&sent_lists), "If one task-type is non-null, all must be non-null."),
        (!is_join && request.topology.is_some(), "Topology can only be provided when (re-)joining."),
        (member_bytes(request) > MEMBER_BYTES_MAX, &large_member),
    ];
    match violations.into_iter().find(|(applies, _)| *applies) {
        Some((_, message)) => Err(invalid_request(message)),
        None => Ok(()),
    }
}

fn member_bytes(request: &StreamsGroupHeartbeatRequest) -> usize {
    let host = request.user_endpoint.iter().map(|endpoint| &endpoint.host);
    let tags = request.client_tags.iter().flatten();
    let tags = tags.flat_map(|tag| [&tag.key, &tag.value]);
    let ids = request.process_id.iter().chain(&request.rack_id);
    stored_bytes(ids.chain(host).chain(tags))
}

fn stored_bytes<'a>(texts: impl Iterator<Item = &'a String>) -> usize {
    texts.map(|text| text.len() + FRAMING_BYTES).sum()
}

fn subtopology_bytes(subtopology: &wire::Subtopology) -> usize {
    let changelogs = subtopology.state_changelog_topics.iter();
    let internal = changelogs.chain(&subtopology.repartition_source_topics);
    let internal = internal.flat_map(|topic| {
        let configs = topic.topic_configs.iter();
        let configs = configs.flat_map(|config| [&config.key, &config.value]);
        configs.chain([&topic.name])
    });
    let joins = subtopology.copartition_groups.iter().map(|group| {
        let indexes = group.source_topics.len() + group.repartition_source_topics.len();
        FRAMING_BYTES + indexes * size_of::<i16>()
    });
    let names = subtopology.source_topics.iter();
    let names = names.chain(&subtopology.repartition_sink_topics);
    let texts = names.chain(internal).chain([&subtopology.subtopology_id]);
    stored_bytes(texts) + joins.sum::<usize>()
}

fn decode_topology(topology: &wire::Topology) -> OpResult<Topology> {
    let count = topology.subtopologies.len();
    let bytes: usize = topology.subtopologies.iter().map(subtopology_bytes).sum();
    if count > SUBTOPOLOGIES_MAX || bytes > TOPOLOGY_BYTES_MAX {
        return Err(invalid_topology(format!(
            "the topology has {count} subtopologies and {bytes} bytes; the limits are \
             {SUBTOPOLOGIES_MAX} and {TOPOLOGY_BYTES_MAX}"
        )));
    }
    if topology.epoch < 0 {
        return Err(invalid_topology(
            "the topology epoch is negative".to_owned(),
        ));
    }
    let mut subtopologies = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        let id = &subtopology.subtopology_id;
        let decoded = decode_subtopology(subtopology)?;
        let previous = subtopologies.insert(SubtopologyId::from(id.as_str()), decoded);
        if previous.is_some() || id.len() > SUBTOPOLOGY_ID_BYTES_MAX {
            return Err(invalid_topology(format!(
                "the subtopology id '{id:.64}' is repeated, or longer than \
                 {SUBTOPOLOGY_ID_BYTES_MAX} bytes"
            )));
        }
    }
    Ok(Topology {
        epoch: topology.epoch,
        subtopologies,
    })
}

fn decode_subtopology(subtopology: &wire::Subtopology) -> OpResult<Subtopology> {
    let names = |names: &[String]| -> OpResult<Vec<TopicName>> {
        names.iter().map(|name| decode_name(name)).collect()
    };
    let internal = |topics: &[wire::TopicInfo]| -> OpResult<Vec<InternalTopic>> {
        topics.iter().map(decode_internal_topic).collect()
    };
    let joins = subtopology.copartition_groups.iter();
    let joins = joins.map(|group| CopartitionGroup {
        source_topics: group.source_topics.clone(),
        repartition_sources: group.repartition_source_topics.clone(),
    });
    let decoded = Subtopology {
        source_topics: names(&subtopology.source_topics)?,
        changelog_topics: internal(&subtopology.state_changelog_topics)?,
        repartition_sinks: names(&subtopology.repartition_sink_topics)?,
        repartition_sources: internal(&subtopology.repartition_source_topics)?,
        copartition_groups: joins.collect(),
    };
    let mut changelogs = subtopology.state_changelog_topics.iter();
    if let Some(topic) = changelogs.find(|topic| topic.partitions != 0) {
        return Err(invalid_topology(format!(
            "Changelog topic {} must have an undefined partition count, but it is set to {}.",
            topic.name, topic.partitions
        )));
    }
    if !subtopology.source_topic_regex.is_empty() {
        let message = "Regular expressions for source topics are not supported yet.";
        return Err(invalid_request(message));
    }
    Ok(decoded)
}

fn decode_name(name: &str) -> OpResult<TopicName> {
    if is_internal_topic(name) {
        return Err(invalid_topology(format!(
            "Use of Kafka internal topics {name} in a Kafka Streams topology is prohibited."
        )));
    }
    TopicName::new(name).map_err(|_| {
        invalid_topology(format!(
            "Topic names {name:.256} are not valid topic names."
        ))
    })
}

fn decode_internal_topic(topic: &wire::TopicInfo) -> OpResult<InternalTopic> {
    Ok(InternalTopic {
        name: decode_name(&topic.name)?,
        partitions: u32::try_from(topic.partitions).unwrap_or_default(),
        replication_factor: topic.replication_factor,
        configs: pairs(&topic.topic_configs).collect(),
    })
}

fn pairs(entries: &[KeyValue]) -> impl Iterator<Item = (String, String)> {
    let entries = entries.iter();
    entries.map(|entry| (entry.key.clone(), entry.value.clone()))
}

/// A warm-up task counts as a standby task, from which it differs only in its purpose.
fn decode_owned_tasks(request: &StreamsGroupHeartbeatRequest) -> OpResult<Option<Vec<Task>>> {
    let Some(active) = &request.active_tasks else {
        return Ok(None);
    };
    let standby = request.standby_tasks.iter().chain(&request.warmup_tasks);
    let active = active.iter().map(|ids| (TaskRole::Active, ids));
    let standby = standby.flatten().map(|ids| (TaskRole::Standby, ids));
    let mut owned = Vec::new();
    for (role, ids) in active.chain(standby) {
        if owned.len() + ids.partitions.len() > OWNED_TASKS_MAX {
            let message = format!("the member reports more than {OWNED_TASKS_MAX} tasks");
            return Err(invalid_request(message));
        }
        let subtopology = SubtopologyId::from(ids.subtopology_id.as_str());
        for partition in &ids.partitions {
            let id = TaskId {
                subtopology: subtopology.clone(),
                partition: u32::try_from(*partition).map_err(|_| {
                    invalid_request(format!(
                        "Task {partition} for subtopology {subtopology:.64} is invalid."
                    ))
                })?,
            };
            owned.push(Task { role, id });
        }
    }
    Ok(Some(owned))
}

/// Ignores negative partition numbers, which cannot identify a task.
fn decode_offsets(offsets: &[wire::TaskOffset]) -> TaskOffsets {
    let offsets = offsets.iter().filter_map(|entry| {
        let id = TaskId {
            subtopology: SubtopologyId::from(entry.subtopology_id.as_str()),
            partition: u32::try_from(entry.partition).ok()?,
        };
        Some((id, entry.offset))
    });
    offsets.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejection(subtopologies: Vec<wire::Subtopology>, process: &str) -> OpError {
        let request = StreamsGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: "m".to_owned(),
            rebalance_timeout_ms: 1_000,
            topology: Some(wire::Topology {
                epoch: 0,
                subtopologies,
            }),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            process_id: Some(process.to_owned()),
            ..Default::default()
        };
        decode_heartbeat(request, Client::default()).unwrap_err()
    }

    #[test]
    fn negative_topology_epoch_is_rejected() {
        let topology = wire::Topology {
            epoch: -1,
            subtopologies: Vec::new(),
        };
        assert_eq!(
            decode_topology(&topology).unwrap_err().code,
            KafkaError::StreamsInvalidTopology
        );
    }

    #[test]
    fn state_that_would_not_fit_into_a_record_is_rejected() {
        let part = |id: &str, topics: usize| wire::Subtopology {
            subtopology_id: id.to_owned(),
            source_topics: vec!["t".repeat(200); topics],
            ..Default::default()
        };
        for (parts, cause) in [
            (vec![part("0", 3_000)], "the limits are 2000 and 524288"),
            (vec![part("0", 1); 2_001], "has 2001 subtopologies"),
            (vec![part("0", 1); 2], "'0' is repeated"),
            (vec![part(&"0".repeat(65), 1)], "longer than 64 bytes"),
        ] {
            let error = rejection(parts, "process");
            assert_eq!(error.code, KafkaError::StreamsInvalidTopology);
            assert!(error.message.contains(cause), "{}", error.message);
        }
        let error = rejection(vec![part("0", 1)], &"p".repeat(MEMBER_BYTES_MAX));
        assert!(error.message.contains("exceed 16384 bytes"));
    }
}
