//! `trimaran topic list`: lists all topics with their health.

use trimaran_api::controller::{PartitionCounts, PartitionStatus, TopicStatus, TopicsResponse};
use trimaran_api::paths;

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::table;

/// Fetches all topics with the states of their partitions.
pub(crate) async fn fetch_all(connection: &Connection) -> Result<TopicsResponse> {
    connection.get(paths::TOPICS, &[]).await
}

/// Fetches all topics with at least the numbers of their partitions.
pub(crate) async fn fetch_counted(connection: &Connection) -> Result<TopicsResponse> {
    let query = [("partitions", false.to_string())];
    let response: TopicsResponse = connection.get(paths::TOPICS, &query).await?;
    // A broker of an earlier release drops the counts when it filters the list.
    let lacks_counts = |topic: &TopicStatus| topic.counts.is_none() && topic.partitions.is_empty();
    if response.topics.iter().any(lacks_counts) {
        return fetch_all(connection).await;
    }
    Ok(response)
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
    let counts = counts(topic);
    vec![
        topic.name.to_string(),
        counts.partitions.to_string(),
        counts.replicas.to_string(),
        health(topic),
    ]
}

fn counts(topic: &TopicStatus) -> PartitionCounts {
    let partitions = || topic.partitions.iter();
    topic.counts.unwrap_or_else(|| PartitionCounts {
        partitions: topic.partitions.len(),
        replicas: partitions()
            .map(|partition| partition.replicas.len())
            .max()
            .unwrap_or(0),
        leaderless: partitions()
            .filter(|partition| partition.leader.is_none())
            .count(),
        under_replicated: partitions()
            .filter(|partition| is_under_replicated(partition))
            .count(),
    })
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
    let counts = counts(topic);
    match (counts.leaderless, counts.under_replicated) {
        (0, 0) => "OK".to_owned(),
        (0, under_replicated_count) => format!("{under_replicated_count} under-replicated"),
        (leaderless_count, under_replicated_count) => {
            format!("{leaderless_count} WITHOUT LEADER, {under_replicated_count} under-replicated")
        }
    }
}
