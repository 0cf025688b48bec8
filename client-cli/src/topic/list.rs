//! `trimaran topic list`: lists all topics with their health.

use trimaran_api::controller::{PartitionStatus, TopicStatus, TopicsResponse};
use trimaran_api::paths;

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::table;

/// Fetches all topics.
pub(crate) async fn fetch_all(connection: &Connection) -> Result<TopicsResponse> {
    connection.get(paths::TOPICS, &[]).await
}

/// Formats the topics as a table.
pub(crate) fn format_topics(response: &TopicsResponse) -> String {
    if response.topics.is_empty() {
        return "no topics yet; try: trimaran topic create orders --partitions 3".to_owned();
    }
    let rows = response.topics.iter().map(row).collect();
    table(&["TOPIC", "PARTITIONS", "REPLICAS", "STATUS"], rows)
}

fn row(topic: &TopicStatus) -> Vec<String> {
    let replicas = topic
        .partitions
        .iter()
        .map(|partition| partition.replicas.len())
        .max();
    vec![
        topic.name.to_string(),
        topic.partitions.len().to_string(),
        replicas.unwrap_or(0).to_string(),
        health(topic),
    ]
}

/// Returns whether the ISR is incomplete, ignoring replicas that a reassignment is adding.
fn is_under_replicated(partition: &PartitionStatus) -> bool {
    partition.isr.len() + partition.adding_replicas.len() < partition.replicas.len()
}

/// Returns whether the partition is leaderless or under-replicated.
pub(super) fn is_unhealthy(partition: &PartitionStatus) -> bool {
    partition.leader.is_none() || is_under_replicated(partition)
}

/// Returns `OK`, or the numbers of leaderless and under-replicated partitions.
pub(super) fn health(topic: &TopicStatus) -> String {
    let leaderless = topic
        .partitions
        .iter()
        .filter(|p| p.leader.is_none())
        .count();
    let under_replicated = topic
        .partitions
        .iter()
        .filter(|partition| is_under_replicated(partition))
        .count();
    match (leaderless, under_replicated) {
        (0, 0) => "OK".to_owned(),
        (0, under_replicated_count) => format!("{under_replicated_count} under-replicated"),
        (leaderless_count, under_replicated_count) => {
            format!("{leaderless_count} WITHOUT LEADER, {under_replicated_count} under-replicated")
        }
    }
}
