//! `kafka-topics --describe`.

use std::collections::BTreeMap;

use trimaran_kafka_client::{Client, ClientError, Target, check};
use trimaran_kafka_wire::cluster::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ResponseTopic as MovingTopic,
};
use trimaran_kafka_wire::topics::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, RequestTopic,
};
use trimaran_kafka_wire::topics::metadata::ResponseTopic;
use trimaran_types::{KafkaError, TopicId};

use super::configs::{DEFAULT_SOURCE, TOPIC, describe_resource};
use super::topics::name_of;
use super::{Options, Result};

/// The options that limit the output to partitions with a problem.
pub(super) const FILTERS: [&str; 4] = [
    "under-replicated-partitions",
    "unavailable-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
];

pub(super) async fn describe(
    client: &mut Client,
    options: &Options,
    topics: &[ResponseTopic],
) -> Result {
    let filters = FILTERS.map(|it| options.has(it));
    let shows_all = !filters.contains(&true);
    let only_overrides = options.has("topics-with-overrides");
    let page_size = options.positive("partition-size-limit-per-response")?;
    let moving = reassignments(client).await?;
    for topic in topics {
        check(topic.error_code, &None)?;
        let name = name_of(topic);
        let configs = describe_resource(client, TOPIC, name).await?;
        let min_isr = configs.iter().find(|it| it.name == "min.insync.replicas");
        let min_isr = min_isr.and_then(|it| it.value.as_ref()?.parse().ok());
        let min_isr = min_isr.unwrap_or(1);
        let changed = (configs
            .iter()
            .filter(|it| it.config_source != DEFAULT_SOURCE))
        .map(|it| format!("{}={}", it.name, it.value.as_deref().unwrap_or("null")));
        let changed = changed.collect::<Vec<_>>().join(",");
        if only_overrides && changed.is_empty() {
            continue;
        }
        // Kafka describes a topic id with `Metadata`, which lacks the eligible leaders.
        let eligible = match options.has("topic-id") {
            true => BTreeMap::new(),
            false => eligible_leaders(client, name, page_size).await?,
        };
        let partitions = topic.partitions.iter().map(|it| (it.partition_index, it));
        for (index, partition) in partitions.collect::<BTreeMap<_, _>>() {
            let mut moves =
                (moving.iter().filter(|it| it.name == name)).flat_map(|it| &it.partitions);
            let movement = moves.find(|it| it.partition_index == index);
            let (replicas, isr) = (&partition.replica_nodes, &partition.isr_nodes);
            let adding = movement.map_or(0, |it| it.adding_replicas.len());
            let factor = replicas.len().saturating_sub(adding);
            if index == 0 && shows_all {
                let (id, count) = (TopicId::from_uuid(topic.topic_id), topic.partitions.len());
                print_line!(
                    "Topic: {name}\tTopicId: {id}\tPartitionCount: {count}\t\
                     ReplicationFactor: {factor}\tConfigs: {changed}"
                );
            }
            if only_overrides {
                break;
            }
            let leader = Some(partition.leader_id).filter(|it| *it >= 0);
            let is_under_min_isr = leader.is_none() || isr.len() < min_isr;
            let problems = [
                isr.len() < factor,
                leader.is_none(),
                is_under_min_isr,
                isr.len() == min_isr,
            ];
            if shows_all || filters.iter().zip(problems).any(|(a, b)| *a && b) {
                let movement = movement.map(|it| {
                    let (adding, removing) = (ids(&it.adding_replicas), ids(&it.removing_replicas));
                    format!("\tAdding Replicas: {adding}\tRemoving Replicas: {removing}")
                });
                print_line!(
                    "\tTopic: {name}\tPartition: {index}\tLeader: {}\tReplicas: {}\tIsr: {}{}\t{}",
                    leader.map_or("none".to_owned(), |it| it.to_string()),
                    ids(replicas),
                    ids(isr),
                    movement.unwrap_or_default(),
                    (eligible.get(&index)).map_or("Elr: N/A\tLastKnownElr: N/A", String::as_str),
                );
            }
        }
    }
    Ok(())
}

fn ids(brokers: &[i32]) -> String {
    let ids: Vec<_> = brokers.iter().map(i32::to_string).collect();
    ids.join(",")
}

/// Returns the running reassignments, or none if the caller may not list them.
async fn reassignments(client: &mut Client) -> Result<Vec<MovingTopic>> {
    let request = ListPartitionReassignmentsRequest::default();
    let listed = client.call(&Target::Controller, &request, |it| {
        check(it.error_code, &it.error_message)
    });
    match listed.await {
        Err(it) if it.kafka_error() == Some(KafkaError::ClusterAuthorizationFailed) => Ok(vec![]),
        listed => Ok(listed?.topics),
    }
}

/// Returns the last two columns of each partition, or nothing if the broker is too old to know them.
async fn eligible_leaders(
    client: &mut Client,
    name: &str,
    page_size: Option<i32>,
) -> Result<BTreeMap<i32, String>> {
    let mut request = DescribeTopicPartitionsRequest::default();
    request.topics.push(RequestTopic { name: name.into() });
    if let Some(limit) = page_size {
        request.response_partition_limit = limit;
    }
    let mut columns = BTreeMap::new();
    loop {
        let page = match client.call(&Target::Any, &request, |_| Ok(())).await {
            Err(ClientError::Unsupported(_)) => return Ok(columns),
            page => page?,
        };
        for it in page.topics.into_iter().flat_map(|it| it.partitions) {
            let [elr, last_known] = [it.eligible_leader_replicas, it.last_known_elr]
                .map(|it| ids(&it.unwrap_or_default()));
            let text = format!("Elr: {elr}\tLastKnownElr: {last_known}");
            columns.insert(it.partition_index, text);
        }
        if page.next_cursor.is_none() {
            return Ok(columns);
        }
        request.cursor = page.next_cursor;
    }
}
