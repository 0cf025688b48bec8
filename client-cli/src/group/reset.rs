//! `trimaran group reset-offsets`.

use clap::Args;
use futures_util::future::join_all;
use reqwest::Method;
use serde::Serialize;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{
    GroupOffsetData, ResourceList, SetGroupOffset, SetGroupOffsetsBody, TopicV2,
};
use trimaran_types::{KafkaError, Offset, PartitionIndex, Timestamp, TopicName};

use super::path;
use crate::connection::Connection;
use crate::consume::{CONCURRENT_OFFSET_REQUESTS, Start, parse_time};
use crate::failure::{Failure, Result};
use crate::output::table;

/// Where a group is to go on.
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
    /// The next record to read: earliest, latest, an offset, -10 for ten records before the end, or a time
    /// as for --to-time.
    #[arg(long, required_unless_present = "to_time", allow_hyphen_values = true)]
    to: Option<Start>,
    /// The first record of this time or later: ISO 8601, milliseconds since 1970, or how long ago:
    /// -1h, -90s.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = parse_time,
        allow_hyphen_values = true,
        conflicts_with = "to"
    )]
    to_time: Option<Timestamp>,
    /// Show what would change.
    #[arg(long)]
    dry_run: bool,
}

/// What became of the offsets, or would.
#[derive(Debug, Serialize)]
pub(super) struct Reset {
    group: String,
    topic: TopicName,
    dry_run: bool,
    offsets: Vec<Change>,
}

#[derive(Debug, Serialize)]
struct Change {
    partition: PartitionIndex,
    before: Option<Offset>,
    after: Offset,
}

impl ResetArguments {
    /// Sets the offsets, all or none.
    pub(super) async fn reset(self, connection: &Connection) -> Result<Reset> {
        let path = format!("{}/offsets", path(connection, &self.group).await?);
        let known = match connection
            .get::<ResourceList<GroupOffsetData>>(&path, &[])
            .await
        {
            Ok(list) => list.data,
            Err(failure) if failure.is_kafka(KafkaError::GroupIdNotFound) => Vec::new(),
            Err(failure) => return Err(failure),
        };
        let start = self
            .to_time
            .map(Start::Since)
            .or(self.to)
            .unwrap_or(Start::Latest);
        let mut offsets = Vec::new();
        for partitions in self
            .partitions(connection)
            .await?
            .chunks(CONCURRENT_OFFSET_REQUESTS)
        {
            let found = partitions.iter().map(|partition| {
                start.resolve(connection, &self.topic, *partition, Isolation::default())
            });
            for (partition, found) in partitions.iter().zip(join_all(found).await) {
                let (bounds, after) = found?;
                let is_own = |it: &&GroupOffsetData| {
                    it.topic_name == self.topic && it.partition_id == *partition
                };
                offsets.push(Change {
                    partition: *partition,
                    before: known.iter().find(is_own).map(|it| it.next_offset),
                    // As Kafka's tool does: an offset that the log does not have is the nearest one.
                    after: after.clamp(bounds.beginning_offset, bounds.end_offset),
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
            set.await.map_err(|failure| hinted(failure, &self.group))?;
        }
        Ok(Reset {
            group: self.group,
            topic: self.topic,
            dry_run: self.dry_run,
            offsets,
        })
    }

    async fn partitions(&self, connection: &Connection) -> Result<Vec<PartitionIndex>> {
        if let Some(partition) = self.partition {
            return Ok(vec![PartitionIndex(partition)]);
        }
        let topic: TopicV2 = connection
            .get(&format!("topics/{}", self.topic), &[])
            .await?;
        Ok(topic.partitions.iter().map(|it| it.partition).collect())
    }
}

/// Adds a hint, because UNKNOWN_MEMBER_ID does not make clear that the group has active members.
fn hinted(failure: Failure, group: &str) -> Failure {
    if failure.is_kafka(KafkaError::UnknownMemberId) {
        failure.try_next(format!("trimaran group members {group}   (who they are)"))
    } else {
        failure
    }
}

/// The result for people.
pub(super) fn text(reset: &Reset) -> String {
    let Reset { group, topic, .. } = reset;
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
                .map_or_else(|| "-".to_owned(), |it| it.to_string()),
            change.after.to_string(),
        ]
    });
    let rows = table(&["PARTITION", "BEFORE", "NEW-OFFSET"], rows.collect());
    format!("{head}\n\n{rows}")
}
