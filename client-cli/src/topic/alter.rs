//! `trimaran topic alter`: changes a topic's settings and adds partitions.

use clap::{ArgGroup, Args};
use reqwest::Method;
use serde::Serialize;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::{PartitionsCountBody, TopicData};
use trimaran_types::TopicName;

use super::describe;
use crate::config::{
    ConfigResource, SettingChange, alter_settings, changes_text, config_entry, confirm_retention,
    reset_entries,
};
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::notice;

/// Arguments of `trimaran topic alter`.
#[derive(Debug, Args)]
#[command(group(
    ArgGroup::new("changes").required(true).multiple(true).args(["sets", "unsets", "partitions"])
))]
pub(crate) struct AlterArguments {
    /// The topic.
    topic: TopicName,
    /// A setting's new value, such as retention.ms=7d or segment.bytes=1GiB; may be repeated.
    #[arg(
        short = 'c',
        long = "set",
        visible_alias = "config",
        value_name = "NAME=VALUE",
        value_parser = config_entry
    )]
    sets: Vec<ConfigEntry>,
    /// A setting to reset to its default; may be repeated.
    #[arg(long = "unset", value_name = "NAME")]
    unsets: Vec<String>,
    /// The new partition count, which must exceed the current one. Keys may then map to different
    /// partitions.
    #[arg(short, long, value_parser = clap::value_parser!(i64).range(1..=10_000))]
    partitions: Option<i64>,
    /// Validate and show the changes without applying them.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before a retention change that deletes most of a topic.
    #[arg(long)]
    yes: bool,
}

/// The changes applied to a topic, or those that a dry run would apply.
#[derive(Debug, Serialize)]
pub(crate) struct AlterResult {
    topic: TopicName,
    dry_run: bool,
    settings: Vec<SettingChange>,
    partitions: Option<PartitionChange>,
}

/// The partition count before and after the change.
#[derive(Debug, Serialize)]
struct PartitionChange {
    before: usize,
    after: usize,
}

impl AlterArguments {
    /// Changes the settings atomically, then adds the partitions. Changes nothing if either step
    /// fails validation.
    pub(crate) async fn alter(self, connection: &Connection) -> Result<AlterResult> {
        let before = describe(connection, &self.topic).await?.partitions.len();
        let resource = ConfigResource::Topic(self.topic.clone());
        let mut entries = self.sets;
        entries.extend(reset_entries(self.unsets));
        if let Some(count) = self.partitions {
            add_partitions(connection, &self.topic, count, true).await?;
        }
        if !self.dry_run && !self.yes {
            confirm_retention(connection, &resource, &entries).await?;
        }
        let settings = match entries.is_empty() {
            true => Vec::new(),
            false => alter_settings(connection, &resource, &entries, self.dry_run).await?,
        };
        let mut partitions = None;
        if let Some(count) = self.partitions {
            let add_result = add_partitions(connection, &self.topic, count, self.dry_run).await;
            if add_result.is_err() && !settings.is_empty() && !self.dry_run {
                notice("the settings were changed, but adding partitions failed:");
            }
            let after = add_result?.partitions_count;
            notice(
                "note: with more partitions, records with a key may go to a different partition \
                 than before; consumers that rely on key order must first read the existing \
                 records to the end",
            );
            partitions = Some(PartitionChange { before, after });
        }
        Ok(AlterResult {
            topic: self.topic,
            dry_run: self.dry_run,
            settings,
            partitions,
        })
    }
}

async fn add_partitions(
    connection: &Connection,
    topic: &TopicName,
    partitions_count: i64,
    validate_only: bool,
) -> Result<TopicData> {
    let cluster_id = connection.cluster_id().await?;
    let path = format!("v3/clusters/{cluster_id}/topics/{topic}");
    let body = PartitionsCountBody {
        partitions_count,
        validate_only,
    };
    connection
        .send_mutation(Method::PATCH, &path, Some(&body))
        .await
}

/// Formats the result as human-readable text.
pub(crate) fn format_result(altered: &AlterResult) -> String {
    let topic = &altered.topic;
    let mut text = match altered.dry_run {
        true => format!("topic '{topic}' would change; nothing is changed"),
        false => format!("topic '{topic}' was changed"),
    };
    if let Some(partitions) = &altered.partitions {
        let PartitionChange { before, after } = partitions;
        text.push_str(&format!("\n\nPartitions: {before} before, {after} after"));
    }
    if !altered.settings.is_empty() {
        text.push_str("\n\n");
        text.push_str(&changes_text(&altered.settings));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dry_run_output_states_that_nothing_changed() {
        let altered = |dry_run| AlterResult {
            topic: TopicName::new("flights").unwrap(),
            dry_run,
            settings: Vec::new(),
            partitions: Some(PartitionChange {
                before: 3,
                after: 6,
            }),
        };
        let output = format_result(&altered(false));
        assert_eq!(
            output,
            "topic 'flights' was changed\n\nPartitions: 3 before, 6 after"
        );
        assert!(format_result(&altered(true)).contains("would change; nothing is changed"));
    }
}
