//! `trimaran topic describe`: shows a topic's settings and the state of its partitions.

use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

use clap::Args;
use trimaran_api::controller::{PartitionStatus, TopicStatus};
use trimaran_api::paths;
use trimaran_api::rest::TopicData;
use trimaran_api::rest::security::AclOperation;
use trimaran_types::{KafkaError, TopicName};

use super::list::{health, is_unhealthy};
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{OutputFormat, Printer, grouped, list, table};

/// Maximum number of partitions listed in full on a terminal without `--all`.
const LISTED_PARTITIONS_MAX: usize = 100;

/// Arguments of `trimaran topic describe`.
#[derive(Debug, Args)]
pub(crate) struct DescribeArguments {
    /// The topic.
    topic: TopicName,
    /// Show only partitions that have no leader or have out-of-sync replicas.
    #[arg(short, long, visible_alias = "under-replicated-partitions")]
    under_replicated: bool,
    /// Show every partition. By default, a terminal shows only unhealthy partitions if the topic
    /// has more than 100.
    #[arg(short, long, conflicts_with = "under_replicated")]
    all: bool,
}

impl DescribeArguments {
    /// Shows the topic.
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let mut topic = describe(connection, &self.topic).await?;
        if self.under_replicated && printer.format() == OutputFormat::Json {
            topic.partitions.retain(is_unhealthy);
        }
        let shows_all = !self.under_replicated && (self.all || shows_all_by_default(&topic));
        print(connection, &topic, shows_all, printer).await
    }
}

/// Prints the topic, and does not present settings that the caller may not read as defaults.
pub(super) async fn print(
    connection: &Connection,
    topic: &TopicStatus,
    shows_all: bool,
    printer: &mut Printer,
) -> Result {
    let hides_settings = printer.format() == OutputFormat::Table
        && topic.configs.is_empty()
        && may_describe_configs(connection, &topic.name).await == Some(false);
    printer.result(topic, |topic| {
        format_topic(topic, shows_all, hides_settings)
    })
}

/// Returns `None` if the server does not report permissions, as a controller or an earlier release.
async fn may_describe_configs(connection: &Connection, topic: &TopicName) -> Option<bool> {
    let cluster_id = connection.cluster_id().await.ok()?;
    let path = format!("v3/clusters/{cluster_id}/topics/{topic}");
    let query = [("include_authorized_operations", true.to_string())];
    let data: TopicData = connection.get(&path, &query).await.ok()?;
    let operations = data.authorized_operations;
    let required = AclOperation::DescribeConfigs.name();
    (!operations.is_empty()).then(|| operations.iter().any(|name| name == required))
}

/// Fetches the topic's status from the controllers.
pub(crate) async fn describe(connection: &Connection, topic: &TopicName) -> Result<TopicStatus> {
    connection
        .get(&paths::fill(paths::TOPIC, &[topic]), &[])
        .await
}

/// Describes a newly created topic. Retries briefly, because the queried controller may lag behind
/// the one that created it.
pub(crate) async fn describe_created(
    connection: &Connection,
    topic: &TopicName,
) -> Result<TopicStatus> {
    const TIMEOUT: Duration = Duration::from_secs(5);
    const RETRY_BACKOFF: Duration = Duration::from_millis(10);
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match describe(connection, topic).await {
            Err(failure)
                if failure.has_kafka_error(KafkaError::UnknownTopicOrPartition)
                    && Instant::now() < deadline =>
            {
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            described => return described,
        }
    }
}

/// Returns whether to list all partitions by default: true if there are few, or if the output is
/// not a terminal.
pub(super) fn shows_all_by_default(topic: &TopicStatus) -> bool {
    topic.partitions.len() <= LISTED_PARTITIONS_MAX || !std::io::stdout().is_terminal()
}

/// Formats the topic and its partitions. On a terminal, omits the healthy partitions of a large
/// topic.
pub(crate) fn text(topic: &TopicStatus) -> String {
    format_topic(topic, shows_all_by_default(topic), false)
}

/// Formats the topic with all its partitions, or with only the unhealthy ones.
fn format_topic(topic: &TopicStatus, shows_all: bool, hides_settings: bool) -> String {
    let settings: Vec<String> = topic
        .configs
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let mut text = format!(
        "Topic: {}  Id: {}  Partitions: {}  Status: {}\nSettings: {}\n\n",
        topic.name,
        topic.topic_id,
        topic.partitions.len(),
        health(topic),
        if hides_settings {
            "not shown without the permission DESCRIBE_CONFIGS".to_owned()
        } else if settings.is_empty() {
            "defaults".to_owned()
        } else {
            settings.join(" ")
        },
    );
    let header = [
        "PARTITION",
        "LEADER",
        "LEADER-EPOCH",
        "STATE-EPOCH",
        "REPLICAS",
        "ISR",
        "ELIGIBLE",
        "LAST CHANGE",
    ];
    let is_shown = |partition: &&PartitionStatus| shows_all || is_unhealthy(partition);
    let rows: Vec<_> = topic.partitions.iter().filter(is_shown).map(row).collect();
    let omitted = topic.partitions.len() - rows.len();
    if !rows.is_empty() {
        text.push_str(&table(&header, rows));
        text.push_str("\n\n");
    }
    if omitted > 0 {
        text.push_str(&format!(
            "With a leader and all replicas in sync: {} more; --all shows them",
            grouped(omitted)
        ));
    }
    text.truncate(text.trim_end().len());
    text
}

fn row(partition: &PartitionStatus) -> Vec<String> {
    vec![
        partition.partition.to_string(),
        partition
            .leader
            .map_or_else(|| "NONE".to_owned(), |leader| leader.to_string()),
        partition.leader_epoch.to_string(),
        partition.partition_epoch.to_string(),
        list(&partition.replicas),
        list(&partition.isr),
        eligible(partition),
        partition
            .last_change
            .clone()
            .unwrap_or_else(|| "-".to_owned()),
    ]
}

/// Formats the eligible leader replicas or, if there are none, the last leader, which the partition
/// is waiting for.
fn eligible(partition: &PartitionStatus) -> String {
    let last = &partition.last_known_eligible;
    if partition.eligible_leader_replicas.is_empty() && !last.is_empty() {
        return format!("{} led last", list(last));
    }
    list(&partition.eligible_leader_replicas)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(leader: Option<u32>, isr: &[u32]) -> TopicStatus {
        serde_json::from_value(serde_json::json!({
            "name": "flights", "topic_id": "AAAAAAAAAAAAAAAAAAAAAw",
            "configs": { "min.insync.replicas": "2" },
            "partitions": [{
                "partition": 0, "leader": leader, "leader_epoch": 4, "partition_epoch": 9,
                "replicas": [1, 2, 3], "isr": isr, "eligible_leader_replicas": [],
                "last_change": "broker-fenced (broker 1)",
            }],
        }))
        .unwrap()
    }

    #[test]
    fn partition_row_shows_the_last_change() {
        let text = text(&topic(Some(2), &[2, 3]));
        assert!(text.contains("Status: 1 under-replicated\nSettings: min.insync.replicas=2\n"));
        let row = "0          2       4             9            1,2,3     2,3  -";
        assert!(text.contains(row), "{text}");
        assert!(text.ends_with("broker-fenced (broker 1)"), "{text}");
    }

    #[test]
    fn last_leader_is_shown_if_no_replica_is_eligible() {
        let mut topic = topic(None, &[]);
        topic.partitions[0].last_known_eligible = vec![trimaran_types::BrokerId(3)];
        assert!(text(&topic).contains("3 led last  broker-fenced"));
    }

    #[test]
    fn abbreviated_output_lists_only_unhealthy_partitions() {
        let mut mixed = topic(Some(2), &[2, 3]);
        let healthy = topic(Some(2), &[1, 2, 3]);
        mixed.partitions.extend(healthy.partitions.iter().cloned());
        let text = format_topic(&mixed, false, false);
        assert!(text.contains("2,3  -         broker-fenced"), "{text}");
        assert!(
            text.ends_with("all replicas in sync: 1 more; --all shows them"),
            "{text}"
        );
        assert!(!format_topic(&mixed, true, false).contains("--all"));
        let text = format_topic(&healthy, false, false);
        assert!(!text.contains("PARTITION "), "{text}");
    }

    #[test]
    fn adding_replica_does_not_count_as_under_replicated() {
        let mut moving = topic(Some(1), &[1, 2, 3]);
        moving.partitions[0].replicas = [4, 1, 2, 3].map(trimaran_types::BrokerId).to_vec();
        assert!(text(&moving).contains("Status: 1 under-replicated"));
        moving.partitions[0].adding_replicas = vec![trimaran_types::BrokerId(4)];
        assert!(text(&moving).contains("Status: OK"));
    }

    #[test]
    fn leaderless_partition_is_highlighted() {
        let text = text(&topic(None, &[1]));
        assert!(
            text.contains("1 WITHOUT LEADER, 1 under-replicated"),
            "{text}"
        );
        assert!(text.contains("NONE"), "{text}");
    }
}
