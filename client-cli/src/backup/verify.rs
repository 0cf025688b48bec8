//! `trimaran backup verify`: has the brokers read every segment of the backup, step by step.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::{HumanBytes, ProgressBar};
use trimaran_api::paths;
use trimaran_api::rest::backup::{
    BackupPartition, BackupStatus, BackupTopic, BackupVerification, VerifyBackupRequest,
};

use super::CONFLICT;
use super::status::{
    checkpoint_line, later_topics, partition_errors, partition_name, partitions,
    topics_without_records, verdict_line,
};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, Report, byte_progress_bar, counted};
use crate::steps::post_step;

/// How many partitions are verified at once, which hides the store's latency.
pub(super) const PARTITIONS_AT_ONCE: usize = 4;

const INCONSISTENT: &str = "the checkpoint is inconsistent";

pub(super) async fn run(
    query: &trimaran_api::rest::backup::BackupQuery,
    connection: &Connection,
    printer: &mut Printer,
) -> Result {
    let status = &super::fetch_status(connection, query).await?;
    let mut total = verify_all(status, connection).await?;
    let mut verdict = status.verdict.clone();
    // The objects that an earlier verification has found damaged may be intact again.
    if total.errors.is_empty() && verdict.as_ref().is_some_and(|it| !it.is_restorable) {
        verdict = super::fetch_status(connection, query).await?.verdict;
    }
    if let Some(mut verdict) = verdict {
        match &verdict.cause {
            Some(cause) if !total.errors.contains(cause) && total.damaged_offsets.is_empty() => {
                total.errors.push(format!("{INCONSISTENT}: {cause}"))
            }
            None if !total.damaged_offsets.is_empty() => {
                verdict = trimaran_api::rest::backup::Restorability {
                    cause: Some("objects are damaged".to_owned()),
                    ..Default::default()
                };
            }
            _ => {}
        }
        total.verdict = Some(verdict);
    }
    let printed = printer.result(&total, |it| format_verification(it, status));
    match total.errors.is_empty() {
        true => printed,
        false => Err(Failure::verdict(1)),
    }
}

pub(super) async fn verify_all(
    status: &BackupStatus,
    connection: &Connection,
) -> Result<BackupVerification> {
    let bar = byte_progress_bar(partitions(&status.topics).map(|(_, it)| it.bytes).sum());
    let stored = partitions(&status.topics)
        .filter(|(_, partition)| partition.segments > 0 || partition.uploaded_end_offset.is_some());
    let results = stream::iter(stored)
        .map(|(topic, partition)| verify_partition(topic, partition, connection, &bar))
        .buffer_unordered(PARTITIONS_AT_ONCE);
    let results: Result<Vec<_>> = results.try_collect().await;
    bar.finish_and_clear();
    let mut total = BackupVerification {
        errors: partition_errors(&status.topics),
        ..BackupVerification::default()
    };
    for result in results? {
        total.segments += result.segments;
        total.bytes += result.bytes;
        total.errors.extend(result.errors);
        total.damaged_offsets.extend(result.damaged_offsets);
    }
    if status.has_hidden_topics {
        total.errors.push(
            "some topics were skipped, because you may not describe them; name one with --topic"
                .to_owned(),
        );
    }
    total.errors.sort();
    Ok(total)
}

/// Returns the sum of the partition's steps. Each error begins with the partition's name.
pub(super) async fn verify_partition(
    topic: &BackupTopic,
    partition: &BackupPartition,
    connection: &Connection,
    bar: &ProgressBar,
) -> Result<BackupVerification> {
    let name = partition_name(topic, partition);
    let mut request = VerifyBackupRequest {
        topic_id: topic.topic_id,
        partition: partition.partition,
        from_offset: None,
        snapshot: partition.snapshot.clone(),
    };
    let mut total = BackupVerification::default();
    loop {
        bar.set_message(name.clone());
        let step = post_step(connection, paths::BACKUP_VERIFY, &request, |_| true).await;
        let step: BackupVerification = match step.map_err(|it| Failure::from_read_error(&it)) {
            Ok(step) => step,
            // An unreadable manifest must not end the verification of the other partitions.
            Err(failure) if failure.error_code() == Some(CONFLICT) => BackupVerification {
                errors: vec![failure.message().to_owned()],
                ..BackupVerification::default()
            },
            Err(failure) => return Err(failure),
        };
        bar.inc(step.bytes);
        total.segments += step.segments;
        total.bytes += step.bytes;
        total.damaged_offsets.extend(step.damaged_offsets);
        let errors = step.errors.iter().map(|error| format!("{name}: {error}"));
        total.errors.extend(errors);
        if step.next_offset.is_none() {
            return Ok(total);
        }
        request.from_offset = step.next_offset;
    }
}

fn format_verification(total: &BackupVerification, status: &BackupStatus) -> String {
    let mut report = Report::default();
    report.section(
        "Topics that have no records in the bucket",
        &topics_without_records(&status.topics),
    );
    report.section(
        "Topics that are newer than the checkpoint, and were not verified",
        &later_topics(status),
    );
    report.section("Errors", &total.errors);
    let is_inconsistent = |error: &String| error.starts_with(INCONSISTENT);
    if status.is_own && !total.errors.iter().all(is_inconsistent) {
        report.paragraph("'trimaran backup repair' uploads again what the brokers still have.");
    }
    if let Some(verdict) = &total.verdict {
        report.paragraph(format!(
            "{}\n{}",
            checkpoint_line(&status.contents),
            verdict_line(verdict)
        ));
    }
    report.paragraph(format!(
        "{} ({}) in {}; {}",
        counted(total.segments as u64, "segment"),
        HumanBytes(total.bytes),
        counted(status.topics.len() as u64, "topic"),
        match total.errors.len() {
            0 => "no errors".to_owned(),
            count => counted(count as u64, "error"),
        }
    ));
    report.finish()
}
