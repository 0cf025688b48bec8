//! `trimaran group reset-offsets`: sets a group's committed offsets for one topic.

use clap::Args;
use futures_util::future::join_all;
use reqwest::Method;
use serde::Serialize;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{
    GroupOffsetData, ResourceList, SetGroupOffset, SetGroupOffsetsBody, TopicV2,
};
use trimaran_types::{KafkaError, Offset, PartitionIndex, Timestamp, TopicName};

use super::group_path;
use crate::connection::Connection;
use crate::consume::{
    CONCURRENT_OFFSET_REQUESTS, StartPosition, parse_time, reject_time_as_offset,
};
use crate::failure::{Failure, Result};
use crate::output::{notice, table};

/// Arguments of `trimaran group reset-offsets`.
#[derive(Debug, Args)]
pub(crate) struct ResetArguments {
    /// The group.
    group: String,
    /// The topic.
    #[arg(short, long)]
    topic: TopicName,
    /// Only this partition; default: all of them.
    #[arg(short, long)]
    partition: Option<u32>,
    /// The next record to read: earliest, latest, an offset, -10 for ten offsets before the end, or a time
    /// such as 2026-11-21T10:00:00Z or -1h. An offset outside the log becomes its start or its end, with a warning.
    #[arg(long, required_unless_present_any = ["to_time", "shift"], allow_hyphen_values = true)]
    to: Option<StartPosition>,
    /// Reset to the first record at or after this time: ISO 8601, milliseconds since 1970, or a
    /// relative time such as -1h or -90s.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = parse_time,
        allow_hyphen_values = true,
        conflicts_with = "to"
    )]
    to_time: Option<Timestamp>,
    /// Move each committed offset by this many records: forward, or back if the number is negative.
    #[arg(long, alias = "shift-by", value_name = "N", allow_negative_numbers = true, conflicts_with_all = ["to", "to_time"])]
    shift: Option<i64>,
    /// Show the new offsets without committing them.
    #[arg(long)]
    dry_run: bool,
}

/// The offset changes that were applied, or that a dry run would apply.
#[derive(Debug, Serialize)]
pub(super) struct ResetResult {
    group: String,
    topic: TopicName,
    dry_run: bool,
    offsets: Vec<OffsetChange>,
}

#[derive(Debug, Serialize)]
struct OffsetChange {
    partition: PartitionIndex,
    before: Option<Offset>,
    after: Offset,
}

impl ResetArguments {
    /// Sets the offsets of all selected partitions atomically.
    pub(super) async fn reset(self, connection: &Connection) -> Result<ResetResult> {
        let path = format!("{}/offsets", group_path(connection, &self.group).await?);
        let committed = match connection
            .get::<ResourceList<GroupOffsetData>>(&path, &[])
            .await
        {
            Ok(list) => list.data,
            Err(failure) if failure.has_kafka_error(KafkaError::GroupIdNotFound) => Vec::new(),
            Err(failure) => return Err(failure),
        };
        let start = self
            .to_time
            .map(StartPosition::Since)
            .or(self.to)
            .unwrap_or(StartPosition::Latest);
        let (mut offsets, mut warnings) = (Vec::new(), Vec::new());
        for partitions in self
            .partitions(connection)
            .await?
            .chunks(CONCURRENT_OFFSET_REQUESTS)
        {
            let resolved = partitions.iter().map(|partition| {
                start.resolve(connection, &self.topic, *partition, Isolation::default())
            });
            for (partition, resolved) in partitions.iter().zip(join_all(resolved).await) {
                let (bounds, after) = resolved?;
                let is_this_partition = |entry: &&GroupOffsetData| {
                    entry.topic_name == self.topic && entry.partition_id == *partition
                };
                let before = committed
                    .iter()
                    .find(is_this_partition)
                    .map(|entry| entry.next_offset);
                let requested = match (self.shift, start) {
                    (Some(distance), _) => self.shifted(*partition, before, distance)?,
                    (None, StartPosition::BeforeEnd(count)) => {
                        Offset(bounds.end_offset.0.saturating_sub_unsigned(count))
                    }
                    (None, _) => {
                        reject_time_as_offset(after, bounds.end_offset)?;
                        after
                    }
                };
                // Like Kafka's tool, clamp an out-of-range offset to the bounds of the log.
                let after = requested.clamp(bounds.beginning_offset, bounds.end_offset);
                if after != requested {
                    warnings.push(format!("warning: offset {requested} is outside {}-{partition}, so the group continues at {after}", self.topic));
                }
                offsets.push(OffsetChange {
                    partition: *partition,
                    before,
                    after,
                });
            }
        }
        if !self.dry_run {
            let data = offsets.iter().map(|change| SetGroupOffset {
                topic_name: self.topic.clone(),
                partition_id: change.partition,
                next_offset: change.after,
                metadata: String::new(),
            });
            let body = SetGroupOffsetsBody {
                data: data.collect(),
            };
            let set = connection.send_mutation::<_, ()>(Method::PUT, &path, Some(&body));
            set.await
                .map_err(|failure| with_members_hint(failure, &self.group))?;
        }
        for warning in warnings {
            notice(&warning);
        }
        Ok(ResetResult {
            group: self.group,
            topic: self.topic,
            dry_run: self.dry_run,
            offsets,
        })
    }

    fn shifted(
        &self,
        partition: PartitionIndex,
        before: Option<Offset>,
        distance: i64,
    ) -> Result<Offset> {
        let before = before.ok_or_else(|| {
            Failure::failed(format!(
                "group '{}' has no offset to shift in {}-{partition}; nothing was changed",
                self.group, self.topic
            ))
            .try_next("the same command with --partition, or with --to instead of --shift")
        })?;
        Ok(Offset(before.0.saturating_add(distance)))
    }

    async fn partitions(&self, connection: &Connection) -> Result<Vec<PartitionIndex>> {
        if let Some(partition) = self.partition {
            return Ok(vec![PartitionIndex(partition)]);
        }
        let topic: TopicV2 = connection
            .get(&format!("topics/{}", self.topic), &[])
            .await?;
        Ok(topic
            .partitions
            .iter()
            .map(|entry| entry.partition)
            .collect())
    }
}

/// Adds a hint, because UNKNOWN_MEMBER_ID does not make clear that the group has active members.
fn with_members_hint(failure: Failure, group: &str) -> Failure {
    if failure.has_kafka_error(KafkaError::UnknownMemberId) {
        failure.try_next(format!(
            "trimaran group members {group}   (lists the active members)"
        ))
    } else {
        failure
    }
}

/// Formats the result as text.
pub(super) fn format_result(reset: &ResetResult) -> String {
    let ResetResult { group, topic, .. } = reset;
    let head = match reset.dry_run {
        true => format!(
            "group '{group}' would continue in '{topic}' at these offsets; nothing is changed"
        ),
        false => format!("group '{group}' continues in '{topic}' at these offsets"),
    };
    let rows = reset.offsets.iter().map(|change| {
        vec![
            change.partition.to_string(),
            change
                .before
                .map_or_else(|| "-".to_owned(), |offset| offset.to_string()),
            change.after.to_string(),
        ]
    });
    let rows = table(&["PARTITION", "BEFORE", "NEW-OFFSET"], rows.collect());
    format!("{head}\n\n{rows}")
}
