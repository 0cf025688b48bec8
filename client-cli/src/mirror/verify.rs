//! `trimaran mirror verify`: repeats the broker's bounded comparison until it reaches the end. `trimaran backup compare` does the same.

use indicatif::ProgressBar;
use serde::Serialize;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{Difference, Verification, VerifyCursor, VerifyMirrorRequest};

use super::Mirror;
use super::options::TopicFilter;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, Report, counted, progress_bar};
use crate::steps::post_step;

pub(super) async fn run(
    mirror: &Mirror,
    filter: &TopicFilter,
    connection: &Connection,
    printer: &mut Printer,
) -> Result {
    // A pattern that matches nothing must not pass as a successful verification.
    filter.select(mirror.fetch(connection).await?)?;
    let request = |from| VerifyMirrorRequest {
        topics: filter.patterns(),
        from,
    };
    let total = compare(connection, &mirror.path(paths::MIRROR_VERIFY), request).await?;
    report(&total, printer)
}

/// Prints the result, and fails if anything differs.
pub(crate) fn report(total: &Verification, printer: &mut Printer) -> Result {
    let printed = printer.result(total, format_verification);
    match total.differences.is_empty() && total.mismatches.is_empty() {
        true => printed,
        false => Err(Failure::verdict(1)),
    }
}

/// Returns the sum of all steps of a comparison. `request` returns the body that continues at a cursor.
pub(crate) async fn compare<B: Serialize + Sync>(
    connection: &Connection,
    path: &str,
    request: impl Fn(Option<VerifyCursor>) -> B,
) -> Result<Verification> {
    let bar = progress_bar();
    let total = sum_steps(connection, path, request, &bar).await;
    bar.finish_and_clear();
    total
}

async fn sum_steps<B: Serialize + Sync>(
    connection: &Connection,
    path: &str,
    request: impl Fn(Option<VerifyCursor>) -> B,
    bar: &ProgressBar,
) -> Result<Verification> {
    let mut from = None;
    let mut total = Verification::default();
    loop {
        // Only a verification that has made progress is worth waiting for.
        let step = post_step(connection, path, &request(from.clone()), |_| from.is_some()).await;
        let step: Verification = step.map_err(|error| Failure::from_read_error(&error))?;
        total.partitions_total = step.partitions_total;
        total.partitions += step.partitions;
        total.equal_records += step.equal_records;
        total.compacted_records += step.compacted_records;
        total.uncopied_offsets += step.uncopied_offsets;
        total.differences.extend(step.differences);
        total.mismatches.extend(step.mismatches);
        total.not_compared.extend(step.not_compared);
        let Some(next) = step.next else {
            return Ok(total);
        };
        bar.set_length(total.partitions_total as u64);
        bar.set_position(total.partitions as u64);
        let equal = counted(total.equal_records, "equal record");
        bar.set_message(format!(
            "partitions, {equal}, at {}-{}",
            next.topic, next.partition
        ));
        from = Some(next);
    }
}

fn format_verification(total: &Verification) -> String {
    let mut report = Report::default();
    let row = |it: &Difference| {
        vec![
            format!("{}-{}", it.topic, it.partition),
            it.offset.to_string(),
            it.cause.clone(),
        ]
    };
    report.table(
        &["PARTITION", "OFFSET", "FIRST-DIFFERENCE"],
        total.differences.iter().map(row).collect(),
    );
    let mismatches = total
        .mismatches
        .iter()
        .map(|mismatch| format!("{}: {}", mismatch.subject, mismatch.cause));
    report.section(
        "Differences besides records",
        &mismatches.collect::<Vec<_>>(),
    );
    report.section("Not compared", &total.not_compared);
    let mut summary = format!(
        "{} in {}; {}",
        counted(total.equal_records, "equal record"),
        counted(total.partitions as u64, "partition"),
        match total.differences.len() {
            0 if total.mismatches.is_empty() => "no differences".to_owned(),
            0 => counted(total.mismatches.len() as u64, "other difference"),
            count => format!("differences in {}", counted(count as u64, "partition")),
        }
    );
    for (count, noun, reason) in [
        (
            total.compacted_records,
            "record",
            "that compaction has removed on one side",
        ),
        (
            total.uncopied_offsets,
            "offset",
            "of the source after the end of the copy",
        ),
    ] {
        if count > 0 {
            summary += &format!("\nnot compared: {} {reason}", counted(count, noun));
        }
    }
    report.paragraph(summary);
    report.finish()
}
