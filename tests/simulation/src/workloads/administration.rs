//! An administrator who creates, changes and deletes topics, and deletes records.
//!
//! In the history, the resource `topic/NAME` has the topic's number of partitions as its value, and
//! `topic/NAME/retention.ms` has that setting.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_kafka_wire::records::delete_records::{self, DeleteRecordsRequest};
use trimaran_kafka_wire::settings::describe_configs::{self, DescribeConfigsRequest};
use trimaran_kafka_wire::settings::incremental_alter_configs::{
    self, IncrementalAlterConfigsRequest,
};
use trimaran_kafka_wire::topics::create_partitions::{self, CreatePartitionsRequest};
use trimaran_kafka_wire::topics::delete_topics::DeleteTopicsRequest;
use trimaran_tests::history::{AdminRead, AdminWrite, DeleteRecords, TopicSettings};
use trimaran_types::{KafkaError, Offset};

use super::client::{
    BROKER_TIMEOUT_MS, CallError, CallResult, Client, Partition, REQUEST_TIMEOUT, check, outcome,
    tolerate,
};
use super::producers::{Writer, new_batch};
use super::topics::{self, TRIMMED_TOPIC, random_partition};

/// The longest pause between two operations.
const PAUSE_MS: u64 = 10_000;
/// The number of topics that the administrator keeps until the end of the run.
const KEPT_TOPICS_MAX: u32 = 3;
/// The setting that the administrator changes. Its values are too high to delete any record.
const SETTING: &str = "retention.ms";
const TOPIC_RESOURCE: i8 = 2;
const TOPIC_CONFIG_SOURCE: i8 = 1;

#[derive(Debug, Clone, Copy)]
enum Change {
    Create,
    Set(u64),
    GrowTo(u32),
    Delete,
}

fn topic_name(number: u32) -> String {
    format!("scratch-{number}")
}

/// Takes one topic after another through its life cycle.
pub(super) async fn change_topics(mut client: Client) -> Result<()> {
    let mut kept = 0;
    while !client.is_stopping() {
        let count = &client.shared.scratch_topics;
        let topic = topic_name(count.replace(count.get() + 1));
        let mut set = || Change::Set(client.rng.random_range(1 << 50..1 << 51));
        let mut changes = vec![Change::Create, set(), Change::GrowTo(2), set()];
        if kept < KEPT_TOPICS_MAX && client.one_in(3) {
            kept += 1;
        } else {
            changes.push(Change::Delete);
        }
        for change in changes {
            if !client.pause(PAUSE_MS).await {
                break;
            }
            if matches!(change, Change::Delete) {
                fill(&mut client, &topic).await?;
            }
            let attempt = async |client: &mut Client| apply(client, &topic, change).await;
            let result = tolerate(client.retry(Duration::MAX, attempt).await);
            result.with_context(|| format!("{change:?} of {topic}"))?;
            client.change_broker();
            let result = tolerate(observe(&mut client, &topic, false).await);
            result.with_context(|| format!("describing {topic}"))?;
        }
    }
    Ok(())
}

/// Writes to a topic that is about to be deleted, so that its logs are not empty.
async fn fill(client: &mut Client, topic: &str) -> Result<()> {
    client.record(TopicSettings {
        topic: topic.to_owned(),
        deleted: true,
        ..TopicSettings::default()
    });
    let partition = Partition::new(topic, 0);
    let batch = new_batch(client, &partition);
    Writer::default()
        .write(client, &partition, &[batch])
        .await?;
    Ok(())
}

/// Makes one attempt to change `topic`. It also succeeds if an earlier attempt made the change.
async fn apply(client: &mut Client, topic: &str, change: Change) -> CallResult<()> {
    let invoked = client.now();
    client.change_broker();
    let result = match change {
        Change::Create => topics::create(client, topic, 1, &[]).await,
        Change::Set(value) => set(client, topic, value).await,
        Change::GrowTo(count) => grow(client, topic, count).await,
        Change::Delete => delete(client, topic).await,
    };
    let (partitions, setting) = (format!("topic/{topic}"), format!("topic/{topic}/{SETTING}"));
    let writes = match change {
        Change::Create => vec![(partitions, Some("1".to_owned()))],
        Change::Set(value) => vec![(setting, Some(value.to_string()))],
        Change::GrowTo(count) => vec![(partitions, Some(count.to_string()))],
        Change::Delete => vec![(partitions, None), (setting, None)],
    };
    for (resource, value) in writes {
        client.record(AdminWrite {
            resource,
            value,
            invoked,
            completed: client.now(),
            outcome: outcome(&result),
        });
    }
    match (change, result) {
        (_, Ok(()))
        | (Change::Create, Err(CallError::Kafka(KafkaError::TopicAlreadyExists)))
        | (Change::GrowTo(_), Err(CallError::Kafka(KafkaError::InvalidPartitions)))
        | (Change::Delete, Err(CallError::Kafka(KafkaError::UnknownTopicOrPartition))) => {
            client.report_success();
            Ok(())
        }
        // The simulator moves the partitions of all topics, and a move ends by itself.
        (_, Err(CallError::Kafka(error @ KafkaError::ReassignmentInProgress))) => {
            Err(CallError::Unavailable(error.to_string()))
        }
        (_, Err(error)) => Err(error),
    }
}

async fn set(client: &mut Client, topic: &str, value: u64) -> CallResult<()> {
    let request = IncrementalAlterConfigsRequest {
        resources: vec![incremental_alter_configs::RequestResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.to_owned(),
            configs: vec![incremental_alter_configs::RequestConfig {
                name: SETTING.to_owned(),
                config_operation: 0,
                value: Some(value.to_string()),
            }],
        }],
        validate_only: false,
    };
    let response = client.call_any(1, request).await?;
    let entry = response.responses.first();
    check(entry.ok_or_else(|| CallError::missing(topic))?.error_code)
}

pub(super) async fn grow(client: &mut Client, topic: &str, count: u32) -> CallResult<()> {
    let request = CreatePartitionsRequest {
        topics: vec![create_partitions::RequestTopic {
            name: topic.to_owned(),
            count: count.cast_signed(),
            assignments: None,
        }],
        timeout_ms: BROKER_TIMEOUT_MS,
        validate_only: false,
    };
    let response = client.call_any(3, request).await?;
    let entry = response.results.first();
    check(entry.ok_or_else(|| CallError::missing(topic))?.error_code)
}

async fn delete(client: &mut Client, topic: &str) -> CallResult<()> {
    let request = DeleteTopicsRequest {
        topics: Vec::new(),
        topic_names: vec![topic.to_owned()],
        timeout_ms: BROKER_TIMEOUT_MS,
    };
    let response = client.call_any(5, request).await?;
    let entry = response.responses.first();
    check(entry.ok_or_else(|| CallError::missing(topic))?.error_code)
}

/// Records what the current broker reports about `topic`.
async fn observe(client: &mut Client, topic: &str, current: bool) -> CallResult<()> {
    let is_absent = |result: CallResult<()>| match result {
        Err(CallError::Kafka(KafkaError::UnknownTopicOrPartition)) => Ok(true),
        result => result.map(|()| false),
    };
    let invoked = client.now();
    let metadata = client.describe_topic(topic).await?;
    let exists = !is_absent(check(metadata.error_code))?;
    let partitions = exists.then(|| metadata.partitions.len().to_string());
    let request = DescribeConfigsRequest {
        resources: vec![describe_configs::RequestResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: topic.to_owned(),
            configuration_keys: Some(vec![SETTING.to_owned()]),
        }],
        ..Default::default()
    };
    let entry = client.call_any(4, request).await?.results.pop();
    let entry = entry.ok_or_else(|| CallError::missing(topic))?;
    is_absent(check(entry.error_code))?;
    let mut configs = entry.configs.into_iter();
    let setting = configs.find(|it| it.name == SETTING && it.config_source == TOPIC_CONFIG_SOURCE);
    for (resource, value) in [
        (format!("topic/{topic}"), partitions),
        (
            format!("topic/{topic}/{SETTING}"),
            setting.and_then(|it| it.value),
        ),
    ] {
        client.record(AdminRead {
            resource,
            value,
            invoked,
            completed: client.now(),
            current,
        });
    }
    Ok(())
}

/// Makes one attempt to record the final state of the administrator's topics.
pub(super) async fn read_back(client: &mut Client) -> CallResult<()> {
    // A broker that knows this topic has also applied all earlier changes.
    let barrier = "read-back";
    match topics::create(client, barrier, 1, &[]).await {
        Ok(()) | Err(CallError::Kafka(KafkaError::TopicAlreadyExists)) => {}
        Err(error) => return Err(error),
    }
    check(client.describe_topic(barrier).await?.error_code)?;
    for number in 0..client.shared.scratch_topics.get() {
        observe(client, &topic_name(number), true).await?;
    }
    Ok(())
}

/// Writes to a topic, and from time to time deletes all but its newest records.
pub(super) async fn delete_records(mut client: Client) -> Result<()> {
    let mut writer = Writer::default();
    while client.pause(PAUSE_MS / 2).await {
        let partition = random_partition(&mut client, TRIMMED_TOPIC);
        let batch = new_batch(&mut client, &partition);
        let written = writer.write(&mut client, &partition, &[batch]).await?;
        if let Some(offset) = written.filter(|_| client.one_in(5)) {
            let before = offset
                .plus(client.rng.random_range(-8..=1))
                .max(Offset::ZERO);
            let result = tolerate(delete_before(&mut client, &partition, before).await);
            result.with_context(|| format!("deleting {partition} before {before}"))?;
        }
    }
    Ok(())
}

pub(super) async fn delete_before(
    client: &mut Client,
    partition: &Partition,
    before: Offset,
) -> CallResult<()> {
    let leader = client.leader(partition).await?;
    let request = DeleteRecordsRequest {
        topics: vec![delete_records::RequestTopic {
            name: partition.topic.clone(),
            partitions: vec![delete_records::RequestPartition {
                partition_index: partition.wire_index(),
                offset: before.0,
            }],
        }],
        timeout_ms: BROKER_TIMEOUT_MS,
    };
    let invoked = client.now();
    let response = client
        .call(&leader.address, 2, request, REQUEST_TIMEOUT)
        .await;
    let result = response.and_then(|response| {
        let entry = response.topics.first().and_then(|it| it.partitions.first());
        check(
            entry
                .ok_or_else(|| CallError::missing(partition))?
                .error_code,
        )
    });
    client.record(DeleteRecords {
        topic: partition.topic.clone(),
        partition: partition.index,
        before,
        invoked,
        completed: client.now(),
        outcome: outcome(&result),
    });
    match result {
        // The high watermark of a new leader can still be below an acknowledged offset.
        Err(CallError::Kafka(KafkaError::OffsetOutOfRange)) => Ok(()),
        result => result.inspect_err(|_| client.invalidate(&partition.topic)),
    }
}
