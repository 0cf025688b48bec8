//! The topics of the workloads, and their creation.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_kafka_wire::topics::create_topics::{
    CreateTopicsRequest, RequestConfig, RequestTopic,
};
use trimaran_tests::history::TopicSettings;
use trimaran_types::KafkaError;

use super::client::{BROKER_TIMEOUT_MS, CallError, CallResult, Client, Partition, check};
use super::native::{conditional, transactions, workers};
use super::{Plan, Workload, copying};

/// The number of partitions of each topic.
pub(crate) const PARTITIONS: u32 = 3;
/// The topic in which each partition has an idempotent Kafka producer.
pub(crate) const KAFKA_TOPIC: &str = "kafka-records";
/// The topic in which each partition has an HTTP producer.
pub(crate) const HTTP_TOPIC: &str = "http-records";
/// The topic that groups consume and transactions copy.
pub(crate) const INPUT_TOPIC: &str = "input";
/// The topic with short retention.
pub(crate) const EXPIRING_TOPIC: &str = "expiring-records";
/// The topic whose records the administrator deletes.
pub(super) const TRIMMED_TOPIC: &str = "trimmed-records";
/// The topic whose consumer deletes what it has consumed. It is tiered only with an even seed.
pub(crate) const PURGED_TOPIC: &str = "purged-records";
/// The topics whose start offsets advance.
pub(super) const SHRINKING_TOPICS: [&str; 3] = [EXPIRING_TOPIC, TRIMMED_TOPIC, PURGED_TOPIC];
/// The compacted topic.
pub(crate) const COMPACTED_TOPIC: &str = "compacted-records";
/// The queue's dead-letter topic. No client writes to it, so [`enabled`] does not list it.
pub(super) const DEAD_LETTER_TOPIC: &str = "dead-letters";

/// How long the cluster may take to create a topic and elect its leaders.
pub(super) const CREATION_LIMIT: Duration = Duration::from_secs(120);

/// Returns whether an enabled workload consumes [`INPUT_TOPIC`].
pub(super) fn needs_input(plan: &Plan) -> bool {
    let consumers = [
        Workload::ClassicGroup,
        Workload::ConsumerGroup,
        Workload::HttpConsumers,
        Workload::Transactions,
        Workload::LegacyTransactions,
        Workload::Queues,
        Workload::CursorReaders,
        Workload::HttpWorkers,
        Workload::LeasedWorkers,
    ];
    consumers.iter().any(|it| plan.enabled.contains(it))
}

/// Returns the topics of the enabled workloads.
pub(super) fn enabled(plan: &Plan) -> Vec<&'static str> {
    let all = [
        (Workload::KafkaProducers, KAFKA_TOPIC),
        (Workload::KafkaProducers, EXPIRING_TOPIC),
        (Workload::HttpProducers, HTTP_TOPIC),
        (Workload::Transactions, copying::CURRENT.name),
        (Workload::LegacyTransactions, copying::LEGACY.name),
        (Workload::Compaction, COMPACTED_TOPIC),
        (Workload::Administration, TRIMMED_TOPIC),
        (Workload::Purging, PURGED_TOPIC),
        (Workload::ConditionalWriters, conditional::TOPIC),
        (Workload::HttpTransactions, transactions::TOPICS[0]),
        (Workload::HttpTransactions, transactions::TOPICS[1]),
        (Workload::HttpWorkers, workers::NAME),
    ];
    let topics = all.into_iter().filter(|(it, _)| plan.enabled.contains(it));
    let topics = topics.filter(|(_, topic)| !(plan.is_mirrored && *topic == EXPIRING_TOPIC));
    let input = needs_input(plan).then_some(INPUT_TOPIC);
    topics.map(|(_, topic)| topic).chain(input).collect()
}

/// Returns whether transactional producers write to `topic`.
pub(super) fn has_transactions(topic: &str) -> bool {
    [
        copying::CURRENT.name,
        copying::LEGACY.name,
        COMPACTED_TOPIC,
        super::undelete::TOPIC,
        transactions::TOPICS[0],
        transactions::TOPICS[1],
        workers::NAME,
    ]
    .contains(&topic)
}

/// Returns a random partition of `topic`.
pub(super) fn random_partition(client: &mut Client, topic: &str) -> Partition {
    Partition::new(topic, client.rng.random_range(0..PARTITIONS))
}

/// Creates the topics of the enabled workloads, and waits for their leaders.
pub(super) async fn create_all(client: &mut Client) -> Result<()> {
    for topic in enabled(&client.shared.plan) {
        ensure_exists(client, topic).await?;
    }
    // Otherwise the topic is missing until the queue is drained, and dead letters must wait for it.
    if client.shared.plan.enabled.contains(&Workload::Queues) && !client.one_in(4) {
        ensure_exists(client, DEAD_LETTER_TOPIC).await?;
    }
    Ok(())
}

/// Creates a topic unless it exists, and waits for its leaders.
pub(super) async fn ensure_exists(client: &mut Client, topic: &str) -> Result<()> {
    client.record(TopicSettings {
        topic: topic.to_owned(),
        compacted: topic == COMPACTED_TOPIC,
        // A clock jump can expire a record of any age.
        retention: (topic == EXPIRING_TOPIC).then_some(Duration::ZERO),
        ..TopicSettings::default()
    });
    let settings = draw_settings(client, topic);
    let attempt = async |client: &mut Client| -> CallResult<()> {
        match create(client, topic, PARTITIONS, &settings).await {
            Ok(()) | Err(CallError::Kafka(KafkaError::TopicAlreadyExists)) => {}
            Err(error) => return Err(error),
        }
        for index in 0..PARTITIONS {
            client.leader(&Partition::new(topic, index)).await?;
        }
        Ok(())
    };
    let created = client.retry(CREATION_LIMIT, attempt).await;
    created.with_context(|| format!("cannot create the topic {topic}"))
}

fn draw_settings(client: &mut Client, topic: &str) -> Vec<(&'static str, String)> {
    let (tombstone_ms_min, tombstone_ms_max) = if client.shared.plan.is_mirrored {
        (86_400_000, 86_400_000)
    } else {
        (1_000, 30_000)
    };
    let is_tiered = client.shared.plan.is_tiered;
    let mut draw = |min: u32, max: u32| client.rng.random_range(min..=max).to_string();
    match topic {
        EXPIRING_TOPIC => {
            let mut settings = vec![
                ("retention.ms", draw(5_000, 120_000)),
                ("retention.bytes", draw(2_000, 50_000)),
                ("segment.ms", draw(3_000, 30_000)),
            ];
            if is_tiered {
                // The local limits must not exceed the total ones.
                settings.push(("local.retention.ms", draw(1_000, 5_000)));
                settings.push(("local.retention.bytes", draw(1, 2_000)));
            }
            settings
        }
        COMPACTED_TOPIC => vec![
            ("cleanup.policy", "compact".to_owned()),
            (
                "delete.retention.ms",
                draw(tombstone_ms_min, tombstone_ms_max),
            ),
            ("min.cleanable.dirty.ratio", "0.01".to_owned()),
            ("segment.ms", draw(3_000, 20_000)),
        ],
        _ => vec![("retention.ms", "-1".to_owned())],
    }
}

/// Makes one attempt to create a topic. `settings` override those of the plan.
pub(super) async fn create(
    client: &mut Client,
    topic: &str,
    partitions: u32,
    settings: &[(&str, String)],
) -> CallResult<()> {
    let plan = &client.shared.plan;
    let mut configs: BTreeMap<_, _> = plan.topic_settings.iter().cloned().collect();
    // A broker whose clock has jumped back would otherwise reject every record.
    let any_timestamp = ("message.timestamp.after.max.ms", i64::MAX.to_string());
    for (name, value) in settings.iter().cloned().chain([any_timestamp]) {
        configs.insert(name.to_owned(), value);
    }
    if topic == COMPACTED_TOPIC || (topic == PURGED_TOPIC && plan.seed % 2 == 1) {
        configs.retain(|name, _| !name.starts_with("remote.") && !name.starts_with("local."));
    }
    let config = |(name, value)| RequestConfig {
        name,
        value: Some(value),
    };
    let request = CreateTopicsRequest {
        topics: vec![RequestTopic {
            name: topic.to_owned(),
            num_partitions: partitions.cast_signed(),
            replication_factor: plan.replication_factor,
            assignments: Vec::new(),
            configs: configs.into_iter().map(config).collect(),
        }],
        timeout_ms: BROKER_TIMEOUT_MS,
        validate_only: false,
    };
    client.change_broker();
    let response = client.call_any(7, request).await?;
    let entry = response.topics.first();
    check(entry.ok_or_else(|| CallError::missing(topic))?.error_code)
}
