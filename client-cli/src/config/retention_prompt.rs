//! [`confirm_retention`]: asks before a change of settings that deletes most of a topic.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use trimaran_api::controller::{BrokersResponse, ConfigEntry};
use trimaran_api::paths;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::backup::{BackupPartition, BackupStatus};
use trimaran_api::rest::summary::{PartitionSummary, PartitionSummaryList, TopicSummaryList};
use trimaran_types::{Offset, Timestamp, TopicName};

use super::owner::ConfigResource;
use super::retention::{Limits, PartitionUsage, RetentionChange, scale};
use crate::confirmation::{is_interactive, require_confirmation};
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::notice;
use crate::partition_reader::offsets_at_time;

/// The longest time by which the estimate delays a change.
const ESTIMATE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of topics, and of partitions of each, that are measured concurrently.
const CONCURRENCY: usize = 8;

/// Asks for confirmation if the entries delete more than half of a topic's records, and fails only if
/// the user declines. Sends no request without a terminal. A broker's setting is judged as if it led all topics.
pub(crate) async fn confirm_retention(
    connection: &Connection,
    owner: &ConfigResource,
    entries: &[ConfigEntry],
) -> Result {
    if !is_interactive() {
        return Ok(());
    }
    confirm_backup_retention(entries)?;
    let Some(change) = RetentionChange::new(owner.source(), entries) else {
        return Ok(());
    };
    let mut warnings = Vec::new();
    let estimate = Box::pin(estimate_change(connection, owner, change, &mut warnings));
    let outcome = tokio::time::timeout(ESTIMATE_TIMEOUT, estimate).await;
    if !matches!(outcome, Ok(Ok(()))) {
        notice("note: could not complete the estimate of how many records this change deletes");
    }
    if warnings.is_empty() {
        return Ok(());
    }
    warnings.sort();
    warnings.dedup();
    for warning in &warnings {
        notice(&format!("warning: {warning}"));
    }
    require_confirmation(
        false,
        "shorten the retention",
        "these records will be deleted permanently",
    )
}

/// A history of less than an hour is usually a number in the wrong unit.
fn confirm_backup_retention(entries: &[ConfigEntry]) -> Result {
    let entry = entries
        .iter()
        .find(|entry| entry.name == "remote.log.backup.retention.ms");
    let retention = entry
        .and_then(|entry| entry.value.as_ref()?.parse().ok())
        .map(Duration::from_millis);
    let Some(retention) = retention.filter(|retention| retention.as_secs() < 3_600) else {
        return Ok(());
    };
    let action = format!(
        "keep checkpoints for only {}",
        humantime::format_duration(retention)
    );
    require_confirmation(false, &action, "older ones will be deleted permanently")
}

/// Collects the warnings for the change, and for what it amounts to on brokers with values of their own.
async fn estimate_change(
    connection: &Connection,
    owner: &ConfigResource,
    change: RetentionChange,
    warnings: &mut Vec<String>,
) -> Result {
    collect_warnings(connection, owner, &change, warnings).await?;
    if !change.unsets_topic_setting() {
        return Ok(());
    }
    let listed: BrokersResponse = connection.get(paths::BROKERS, &[]).await?;
    for broker in &listed.brokers {
        let resource = ConfigResource::Broker(broker.broker_id);
        let on_broker = change.on_broker(&resource.settings(connection).await?);
        if on_broker != change {
            collect_warnings(connection, owner, &on_broker, warnings).await?;
        }
    }
    Ok(())
}

/// Appends to `warnings`, so that a timeout or one topic's error keeps the results of other topics.
async fn collect_warnings(
    connection: &Connection,
    owner: &ConfigResource,
    change: &RetentionChange,
    warnings: &mut Vec<String>,
) -> Result {
    let topics: Vec<TopicName> = match owner {
        ConfigResource::Topic(topic) => vec![topic.clone()],
        ConfigResource::Broker(_) | ConfigResource::Cluster => {
            let list: TopicSummaryList = connection.get(paths::SUMMARY_TOPICS, &[]).await?;
            list.topics
                .into_iter()
                .filter(|topic| !topic.is_internal && topic.records != Some(0))
                .map(|topic| topic.name)
                .collect()
        }
    };
    let mut estimates = stream::iter(topics)
        .map(|topic| topic_warning(connection, topic, change))
        .buffer_unordered(CONCURRENCY);
    let mut outcome = Ok(());
    while let Some(estimate) = estimates.next().await {
        match estimate {
            Ok(warning) => warnings.extend(warning),
            Err(failure) => outcome = Err(failure),
        }
    }
    outcome
}

async fn topic_warning(
    connection: &Connection,
    name: TopicName,
    change: &RetentionChange,
) -> Result<Option<String>> {
    let resource = ConfigResource::Topic(name.clone());
    let settings = resource.settings(connection).await?;
    let Some(limits) = change.tightened_limits(&settings) else {
        return Ok(None);
    };
    let path = paths::fill(paths::SUMMARY_TOPIC, &[&name]);
    let topic: PartitionSummaryList = connection.get(&path, &[]).await?;
    let remote = if topic.is_tiered && limits.bytes.is_some() {
        remote_partitions(connection, &topic).await
    } else {
        Vec::new()
    };
    let measurements: Vec<_> = topic
        .partitions
        .iter()
        .map(|partition| measure(connection, &topic, partition, &remote, limits))
        .collect();
    let usages: Vec<PartitionUsage> = stream::iter(measurements)
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await?;
    Ok(limits.warning(name.as_str(), &usages))
}

/// Returns the topic's partitions in the bucket, or none if the backup's status is unavailable.
async fn remote_partitions(
    connection: &Connection,
    topic: &PartitionSummaryList,
) -> Vec<BackupPartition> {
    let query = [("topic", topic.name.to_string())];
    let status: Result<BackupStatus> = connection.get(paths::BACKUP, &query).await;
    let topics = status.map(|status| status.topics).unwrap_or_default();
    let Some(saved) = topics
        .into_iter()
        .find(|saved| saved.topic_id == topic.topic_id)
    else {
        notice(&format!(
            "note: the size of topic '{}' in the bucket is unknown; the estimate uses its local size",
            topic.name
        ));
        return Vec::new();
    };
    saved.partitions
}

/// Measures a partition. One without a leader counts as empty, so that the others decide.
async fn measure(
    connection: &Connection,
    topic: &PartitionSummaryList,
    partition: &PartitionSummary,
    remote: &[BackupPartition],
    limits: Limits,
) -> Result<PartitionUsage> {
    let index = partition.partition;
    let start = partition.start_offset.unwrap_or(Offset(0));
    let end = partition.end_offset.unwrap_or(start);
    let records = offset_count(start, end);
    let mut expired_records = 0;
    if let Some(ms) = limits.ms
        && records > 0
    {
        let cutoff = Timestamp(topic.measured_at.0.saturating_sub_unsigned(ms).max(0));
        let isolation = Isolation::ReadUncommitted;
        let first_retained =
            offsets_at_time(connection, &topic.name, index, isolation, cutoff).await?;
        expired_records = offset_count(start, first_retained.offset.unwrap_or(end));
    }
    let mut bytes = partition.bytes.unwrap_or(0);
    if let Some(saved) = remote.iter().find(|saved| saved.partition == index) {
        // Local and remote segments overlap, so the total is extrapolated from the remote ones.
        let saved_records = offset_count(saved.start_offset, saved.end_offset);
        bytes = bytes.max(scale(saved.bytes, records, saved_records));
    }
    Ok(PartitionUsage {
        records,
        expired_records,
        bytes,
    })
}

fn offset_count(start: Offset, end: Offset) -> u64 {
    u64::try_from(end.0.saturating_sub(start.0)).unwrap_or(0)
}
