//! `trimaran log compare`: compares a log that was set aside with its partition, returns the missing
//! records, and discards the log (ADR 0073).

mod comparison;
mod output;
mod restore;
mod source_log;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Args;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::summary::PartitionSummaryList;
use trimaran_commit_log::{RealDisk, SetAsideDir, SetAsideLog, parse_partition_dir};
use trimaran_types::{Offset, Timestamp, TopicId, TopicName, TopicPartition};

use super::read_error;
use crate::config::ConfigResource;
use crate::confirmation::require_confirmation;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, counted};
use crate::partition_reader::{PartitionReader, ReadRecord, offsets, offsets_at_time};
use comparison::{Comparison, OffsetRun, PartitionRules, State};
use output::Outcome;
use source_log::SourceLog;

/// How long a read may wait for a record that the partition is known to have.
const READ_WAIT: Duration = Duration::from_secs(2);
/// The number of consecutive reads without progress after which the comparison fails.
const IDLE_READS_MAX: usize = 5;

/// Arguments of `trimaran log compare`.
#[derive(Debug, Args)]
pub(crate) struct CompareArguments {
    /// A directory that a broker has set aside, such as logs/orders-0.ID-stray, or a copy of a
    /// partition's directory.
    path: PathBuf,
    /// Append the missing committed records to the partition. They get new offsets, and the header
    /// trimaran-origin. Repeating the command does not duplicate them.
    #[arg(long)]
    restore: bool,
    /// Delete the directory, after --restore if both are given. Asks for confirmation unless the
    /// partition has all its records.
    #[arg(long)]
    discard: bool,
    /// Use the partition with the same number in this topic, instead of the log's own topic.
    #[arg(long)]
    topic: Option<TopicName>,
    /// Do not ask for confirmation.
    #[arg(long, requires = "discard")]
    yes: bool,
}

/// The partition with which a log is compared.
struct Target {
    partition: TopicPartition,
    /// `None` if the partition does not exist.
    topic_id: Option<TopicId>,
    is_compacted: bool,
    /// The topic's `delete.retention.ms`.
    tombstone_retention_ms: i64,
    /// The age at which the topic deletes a restored record, if it does.
    retention_ms: Option<i64>,
}

impl CompareArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let path = std::fs::canonicalize(&self.path);
        let path = path.map_err(|error| read_error(&self.path, &error))?;
        let set_aside = SetAsideDir::at(&RealDisk, &path);
        let own = self.own_partition(&path, set_aside.as_ref())?;
        let log = SetAsideLog::open(Arc::new(RealDisk), &path);
        let log = log.map_err(|error| read_error(&path, &error))?;
        let mut source = SourceLog::new(log, &path, own.partition);
        let target = self.find_target(connection, own).await?;
        let mut runs = compare(connection, &mut source, &target).await?;
        let mut restored = 0;
        if self.restore && runs.iter().any(|run| run.state == State::Missing) {
            self.check_restorable(&source, &target)?;
            check_retention(&mut source, &target)?;
            restored = restore::run(connection, &mut source, &target.partition, &runs).await?;
            runs = compare(connection, &mut source, &target).await?;
        }
        let mut outcome = Outcome::new(&source, &target, runs, set_aside.as_ref(), restored);
        let is_table = printer.format() == OutputFormat::Table;
        if is_table {
            printer.line(&outcome.text(self))?;
            printer.flush()?;
        }
        let result = self.finish(&mut outcome, set_aside.as_ref());
        match (is_table, outcome.is_discarded) {
            (false, _) => printer.json(&outcome)?,
            (true, true) => printer.line(&format!("discarded {}", path.display()))?,
            (true, false) => {}
        }
        printer.flush().and(result)
    }

    /// Returns the partition in the directory's name.
    fn own_partition(&self, path: &Path, dir: Option<&SetAsideDir>) -> Result<TopicPartition> {
        if let Some(dir) = dir {
            return Ok(dir.partition.clone());
        }
        let name = path.file_name().and_then(|name| name.to_str());
        let has_metadata = path.join("partition.metadata").exists();
        match name.and_then(parse_partition_dir).filter(|_| has_metadata) {
            Some(_) if self.discard => Err(Failure::usage(format!(
                "cannot discard {}: it was not set aside, so a broker may be using it",
                path.display()
            ))),
            Some(partition) => Ok(partition),
            None => Err(Failure::usage(format!(
                "{} is not a log: expected a directory such as orders-0.ID-stray or orders-0",
                path.display()
            ))),
        }
    }

    async fn find_target(&self, connection: &Connection, own: TopicPartition) -> Result<Target> {
        let partition = TopicPartition {
            topic: self.topic.clone().unwrap_or(own.topic),
            partition: own.partition,
        };
        let path = format!("v1/summary/topics/{}", partition.topic);
        let summary: Option<PartitionSummaryList> = connection.get_optional(&path, &[]).await?;
        let summary = summary.filter(|summary| {
            let mut partitions = summary.partitions.iter();
            partitions.any(|it| it.partition == partition.partition)
        });
        let mut settings = Vec::new();
        if summary.is_some() {
            let topic = ConfigResource::Topic(partition.topic.clone());
            settings = topic.settings(connection).await?;
        }
        let value = |name: &str| {
            let setting = settings.iter().find(|setting| setting.name == name);
            setting
                .and_then(|it| it.value.as_deref())
                .unwrap_or_default()
        };
        let expires_by_timestamp = value("cleanup.policy").contains("delete")
            && value("message.timestamp.type") == "CreateTime";
        let retention_ms = value("retention.ms").parse().ok();
        Ok(Target {
            retention_ms: retention_ms.filter(|ms| *ms >= 0 && expires_by_timestamp),
            partition,
            topic_id: summary.map(|summary| summary.topic_id),
            is_compacted: value("cleanup.policy").contains("compact"),
            tombstone_retention_ms: value("delete.retention.ms").parse().unwrap_or(0),
        })
    }

    fn check_restorable(&self, source: &SourceLog, target: &Target) -> Result {
        let TopicPartition { topic, partition } = &target.partition;
        if topic.is_internal() {
            let message = format!("cannot restore the records: only coordinators write to {topic}");
            return Err(Failure::failed(message).try_next(format!(
                "read them with `trimaran log dump {} --records`, and then use --discard",
                source.path.display()
            )));
        }
        if target.topic_id.is_none() {
            let message = format!("cannot restore the records: {topic}-{partition} does not exist");
            return Err(Failure::failed(message).try_next(format!(
                "create a topic with at least {}, and add --topic NAME",
                counted(u64::from(partition.0) + 1, "partition")
            )));
        }
        if self.topic.is_none() && source.topic_id != target.topic_id {
            let message = format!(
                "cannot restore the records: the log does not have the id of the current topic {topic}"
            );
            return Err(
                Failure::failed(message).try_next(format!("the same command with --topic {topic}"))
            );
        }
        Ok(())
    }

    /// Checks that a restore is complete, and discards the log if that was requested.
    fn finish(&self, outcome: &mut Outcome, dir: Option<&SetAsideDir>) -> Result {
        if self.restore && outcome.missing_records > 0 {
            return Err(Failure::failed(format!(
                "the partition still lacks {}; retention may have deleted the restored ones, which \
                 keep their timestamps",
                counted(outcome.missing_records, "record")
            )));
        }
        let Some(dir) = dir.filter(|_| self.discard) else {
            return Ok(());
        };
        if let Some(effect) = outcome.effect_of_discarding() {
            require_confirmation(self.yes, "discard the log", &effect)?;
        }
        dir.discard(&RealDisk).map_err(|error| {
            Failure::failed(format!("cannot delete {}: {error}", dir.path.display()))
                .try_next("the same command as the broker's user")
        })?;
        outcome.is_discarded = true;
        Ok(())
    }
}

/// Returns the time `ms` milliseconds ago.
fn time_ago(ms: i64) -> Timestamp {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let now_ms = i64::try_from(now.as_millis()).unwrap_or(i64::MAX);
    Timestamp(now_ms.saturating_sub(ms))
}

/// Checks that a topic other than the log's own does not delete the restored records at once.
fn check_retention(source: &mut SourceLog, target: &Target) -> Result {
    let Some(retention_ms) = target
        .retention_ms
        .filter(|_| target.topic_id != source.topic_id)
    else {
        return Ok(());
    };
    let expired = Timestamp(0)..time_ago(retention_ms);
    source.rewind();
    while let Some(local) = source.next_record()? {
        if expired.contains(&local.record.timestamp) {
            let topic = &target.partition.topic;
            let message = format!(
                "cannot restore the records: the one at offset {} is older than the retention of {topic}, which would delete it",
                local.offset
            );
            return Err(Failure::failed(message).try_next(format!(
                "trimaran config set --topic {topic} retention.ms=-1"
            )));
        }
    }
    Ok(())
}

/// Reads the log and the partition side by side, and returns the state of each of the log's records.
async fn compare(
    connection: &Connection,
    source: &mut SourceLog,
    target: &Target,
) -> Result<Vec<OffsetRun>> {
    let mut rules = PartitionRules {
        offsets: Offset::ZERO..Offset::ZERO,
        stable_end: Offset::ZERO,
        is_own_topic: target.topic_id.is_some() && target.topic_id == source.topic_id,
        is_log_newer: (SetAsideDir::at(&RealDisk, &source.path))
            .and_then(|dir| dir.saved_tail())
            .is_some_and(|tail| tail.is_newer),
        log_start: source.start,
        is_compacted: target.is_compacted,
        purged_before: time_ago(target.tombstone_retention_ms),
    };
    let TopicPartition { topic, partition } = &target.partition;
    let mut from = Offset::ZERO;
    if let (Some(_), Some((first, oldest))) = (target.topic_id, source.first_and_oldest()?) {
        let stable = offsets(connection, topic, *partition, Isolation::ReadCommitted).await?;
        rules.stable_end = stable.end_offset;
        let isolation = Isolation::ReadUncommitted;
        let bounds = offsets(connection, topic, *partition, isolation).await?;
        rules.offsets = bounds.beginning_offset..bounds.end_offset;
        // A restored record may have a lower offset than its original, but never an older timestamp.
        let oldest = oldest.max(Timestamp(0));
        let by_time = offsets_at_time(connection, topic, *partition, isolation, oldest).await?;
        from = by_time.offset.map_or(first, |offset| offset.min(first));
    }
    let (end, stable_end) = (rules.offsets.end, rules.stable_end);
    let from = match target.is_compacted {
        // An older value of a key shows that the key was not deleted.
        true => rules.offsets.start,
        false => from.max(rules.offsets.start),
    };
    let mut reader = PartitionReader::new(connection, topic, *partition, from);
    let mut comparison = Comparison::new(rules, source.origin_prefix());
    source.rewind();
    let mut next = source.next_record()?;
    while reader.position() < end {
        // The partition lacks a committed record if it has aborted its own copy.
        let isolation = match reader.position() < stable_end {
            true => Isolation::ReadCommitted,
            false => Isolation::ReadUncommitted,
        };
        reader = reader.with_isolation(isolation);
        for record in read_more(&mut reader, &target.partition).await? {
            while let Some(local) = next.take_if(|local| local.offset <= record.offset) {
                let counterpart = Some(&record).filter(|record| record.offset == local.offset);
                comparison.add_local(&local, counterpart);
                next = source.next_record()?;
            }
            comparison.add_remote(&record);
        }
    }
    while let Some(local) = next {
        comparison.add_local(&local, None);
        next = source.next_record()?;
    }
    Ok(comparison.finish())
}

/// Advances the reader, and returns the records that it has passed.
async fn read_more(
    reader: &mut PartitionReader<'_>,
    partition: &TopicPartition,
) -> Result<Vec<ReadRecord>> {
    let position = reader.position();
    for _ in 0..IDLE_READS_MAX {
        let records = reader.read(READ_WAIT).await?;
        if reader.position() > position {
            return Ok(records);
        }
    }
    let message = format!("{partition} returns no record at offset {position}");
    Err(Failure::failed(message).try_next("trimaran health, and then the same command"))
}
