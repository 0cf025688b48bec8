//! `trimaran backup repair`: finds the damage, has each leader repair its partition, and verifies the result.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use serde::Serialize;
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupPartition, BackupQuery, BackupRecords, BackupRepair, BackupTopic, BackupTopicState,
    BackupVerification, RepairBackupRequest,
};

use super::status::{partition_name, partitions};
use super::verify::{PARTITIONS_AT_ONCE, verify_all, verify_partition};
use super::{CONFLICT, checkpoints, fetch_status};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, Report, byte_progress_bar, counted};
use crate::steps::post_step;

/// How long the leaders may take to upload their copies again.
const CHECKPOINT_WAIT: Duration = Duration::from_secs(3_600);

#[derive(Debug, Default, Serialize)]
struct RepairReport {
    /// The number of partitions whose manifests were rebuilt.
    partitions: usize,
    /// The damage that a verification found before.
    found: Vec<String>,
    /// The damage that remains.
    errors: Vec<String>,
}

pub(super) async fn run(
    query: BackupQuery,
    only_missing: bool,
    connection: &Connection,
    printer: &mut Printer,
) -> Result {
    let mut status = fetch_status(
        connection,
        &BackupQuery {
            latest: true,
            ..query.clone()
        },
    )
    .await?;
    if !status.is_own {
        return Err(Failure::failed("the backup belongs to another cluster")
            .try_next("trimaran restore --help"));
    }
    status.topics.retain(|topic| {
        topic.state == BackupTopicState::Live && topic.records != BackupRecords::None
    });
    let bar = &byte_progress_bar(
        partitions(&status.topics)
            .map(|(_, partition)| partition.bytes)
            .sum(),
    );
    let repairs = stream::iter(partitions(&status.topics)).map(|(topic, partition)| {
        repair_partition(topic, partition, only_missing, connection, bar)
    });
    let results: Result<Vec<RepairReport>> =
        repairs.buffered(PARTITIONS_AT_ONCE).try_collect().await;
    bar.finish_and_clear();
    let mut total = RepairReport::default();
    let mut damaged = BTreeSet::new();
    for (result, (topic, partition)) in results?.into_iter().zip(partitions(&status.topics)) {
        if !result.found.is_empty() && !only_missing {
            damaged.insert((topic.topic_id, partition.partition));
        }
        total.partitions += result.partitions;
        total.found.extend(result.found);
        total.errors.extend(result.errors);
    }
    if total.errors.is_empty() {
        without_conflict(checkpoints::write(connection, CHECKPOINT_WAIT).await)?;
        let mut status = fetch_status(connection, &query).await?;
        for topic in &mut status.topics {
            topic.partitions.retain(|partition| {
                partition.error.is_some()
                    || damaged.contains(&(topic.topic_id, partition.partition))
            });
        }
        total.errors = verify_all(&status, connection).await?.errors;
    } else {
        without_conflict(checkpoints::request(connection).await)?;
    }
    printer.result(&total, format_report)?;
    match total.errors.is_empty() {
        true => Ok(()),
        false => Err(Failure::verdict(1)),
    }
}

/// Below `metadata.version` 11, a cluster rejects the request for a checkpoint.
fn without_conflict<T>(result: Result<T>) -> Result {
    match result {
        Err(failure) if failure.error_code() == Some(CONFLICT) => Ok(()),
        result => result.map(drop),
    }
}

async fn repair_partition(
    topic: &BackupTopic,
    partition: &BackupPartition,
    only_missing: bool,
    connection: &Connection,
    bar: &ProgressBar,
) -> Result<RepairReport> {
    let name = partition_name(topic, partition);
    let mut verification = BackupVerification::default();
    match only_missing || partition.segments == 0 {
        true => bar.inc(partition.bytes),
        false => verification = verify_partition(topic, partition, connection, bar).await?,
    }
    let mut report = RepairReport {
        found: verification.errors,
        ..RepairReport::default()
    };
    report.found.extend(
        partition
            .error
            .iter()
            .map(|error| format!("{name}: {error}")),
    );
    let request = RepairBackupRequest {
        topic_id: topic.topic_id,
        partition: partition.partition,
        damaged_offsets: verification.damaged_offsets,
    };
    let result = post_step(connection, paths::BACKUP_REPAIR, &request, |_| true).await;
    let errors = match result.map_err(Failure::from) {
        Ok(BackupRepair { errors }) => {
            report.partitions = 1;
            errors
        }
        Err(failure) if failure.error_code() != Some(CONFLICT) => return Err(failure),
        // The partition has never had a record.
        Err(_) if partition.segments == 0 && report.found.is_empty() => Vec::new(),
        Err(failure) => vec![failure.message().to_owned()],
    };
    report.errors = errors
        .iter()
        .map(|error| format!("{name}: {error}"))
        .collect();
    Ok(report)
}

fn format_report(total: &RepairReport) -> String {
    let mut report = Report::default();
    report.section("Damage that was found", &total.found);
    report.section("Damage that remains", &total.errors);
    let outcome = match total.errors.is_empty() {
        true => "Earlier checkpoints keep any damage.",
        false => {
            "Put the remaining objects back, or give their records up with 'trimaran topic delete-records'."
        }
    };
    report.paragraph(format!(
        "Rebuilt the manifests of {}. {outcome}",
        counted(total.partitions as u64, "partition")
    ));
    report.finish()
}
