//! `trimaran log verify`: checks partition files for corruption and reports the findings.

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::{Value, json};
use trimaran_commit_log::{Finding, InspectEvent, PartitionSummary, Problem, Severity};

use super::{Inspection, READ_ATTEMPTS_MAX, event_json, event_text, journal, read_error};
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, table};

/// Maximum number of findings to keep for display. A failing disk can produce far more than is
/// useful.
const FINDINGS_MAX: usize = 10_000;

/// The results of verifying a path.
#[derive(Default)]
struct VerifyReport {
    summaries: Vec<PartitionSummary>,
    findings: Vec<Finding>,
    /// The number of findings that were dropped because of the limit.
    omitted_findings: u64,
    /// Partitions that a broker deleted during the verification.
    deleted: Vec<PathBuf>,
}

impl VerifyReport {
    fn deleted(dir: &Path) -> Self {
        Self {
            deleted: vec![dir.to_owned()],
            ..Self::default()
        }
    }

    fn add_finding(&mut self, finding: Finding) {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding);
        } else {
            self.omitted_findings += 1;
        }
    }

    fn merge(&mut self, other: Self) {
        self.omitted_findings += other.omitted_findings;
        other
            .findings
            .into_iter()
            .for_each(|finding| self.add_finding(finding));
        self.summaries.extend(other.summaries);
        self.deleted.extend(other.deleted);
    }
}

/// Verifies one partition, and retries if some of its old files were deleted meanwhile.
fn verify_partition(inspection: &Inspection, dir: &Path) -> Result<VerifyReport> {
    let mut refreshed = None;
    let mut attempts = 0;
    loop {
        attempts += 1;
        let mut report = VerifyReport::default();
        let mut on_event = |event: &InspectEvent<'_>| {
            if let InspectEvent::Finding(finding) = event {
                report.add_finding((*finding).clone());
            }
            ControlFlow::Continue(())
        };
        let inspected = refreshed
            .as_ref()
            .unwrap_or(inspection)
            .inspect(dir, &mut on_event);
        // A running broker may have advanced the log's start since the checkpoints were read.
        let is_lost_start =
            |finding: &Finding| matches!(finding.problem, Problem::LostStart { .. });
        match inspected {
            Ok(Some(_))
                if attempts < READ_ATTEMPTS_MAX && report.findings.iter().any(is_lost_start) => {}
            Ok(Some(summary)) => {
                report.summaries.push(summary);
                return Ok(report);
            }
            Ok(None) => return Ok(VerifyReport::deleted(dir)),
            Err(error) if error.kind() == ErrorKind::NotFound && attempts < READ_ATTEMPTS_MAX => {}
            Err(error) => return Err(read_error(dir, &error)),
        }
        refreshed = match Inspection::find(dir) {
            Ok(inspection) => Some(inspection),
            Err(_) if !dir.exists() => return Ok(VerifyReport::deleted(dir)),
            Err(failure) => return Err(failure),
        };
    }
}

/// Checks everything under `path`.
pub(super) fn run(path: &Path, printer: &mut Printer) -> Result {
    let inspection = Inspection::find(path)?;
    let mut report = VerifyReport::default();
    let bar = progress_bar(inspection.targets.partitions.len());
    for dir in &inspection.targets.partitions {
        bar.set_message(dir.display().to_string());
        report.merge(verify_partition(&inspection, dir)?);
        bar.inc(1);
    }
    bar.finish_and_clear();
    for (summary, finding) in inspection.find_lost_partitions() {
        report.summaries.push(summary);
        report.add_finding(finding);
    }
    match printer.format() {
        OutputFormat::Table => printer.line(&format_report(&inspection, &report))?,
        OutputFormat::Json => printer.json(&report_json(&inspection, &report))?,
    }
    printer.flush()?;
    // A directory that was set aside affects the exit code only if it was requested explicitly.
    // Otherwise it would fail every verification for as long as it is kept.
    let affects_exit_code = |summary: &&PartitionSummary| {
        inspection.is_one_partition || !Inspection::is_set_aside(&summary.dir)
    };
    let in_use: Vec<_> = report.summaries.iter().filter(affects_exit_code).collect();
    let is_damaged = |summary: &&&PartitionSummary| summary.worst == Some(Severity::Damage);
    match in_use.iter().filter(is_damaged).count() {
        0 => Ok(()),
        damaged => Err(Failure::failed(format!(
            "{damaged} of {} partitions are damaged",
            in_use.len()
        ))
        .try_next(
            "start the broker: it takes a damaged replica out of service, and the other replicas \
             keep serving the partition. If there are none, see \"A damaged log\" in \
             docs/operate/recovery.md",
        )),
    }
}

fn progress_bar(partitions: usize) -> ProgressBar {
    let total = u64::try_from(partitions).ok();
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{bar:30} {pos}/{len}  {eta}  {msg}") {
        bar.set_style(style);
    }
    bar
}

fn verdict(summary: &PartitionSummary) -> &'static str {
    summary.worst.map_or("good", event_text::severity)
}

fn format_report(inspection: &Inspection, report: &VerifyReport) -> String {
    let rows = report
        .summaries
        .iter()
        .map(|summary| {
            let offset = |offset: Option<trimaran_types::Offset>| {
                offset.map_or_else(|| "-".to_owned(), |offset| offset.to_string())
            };
            let name = summary.dir.file_name().unwrap_or_default();
            vec![
                name.to_string_lossy().into_owned(),
                summary.segments.to_string(),
                summary.batches.to_string(),
                summary.records.to_string(),
                summary.bytes.to_string(),
                offset(summary.start),
                offset(summary.end),
                verdict(summary).to_owned(),
            ]
        })
        .collect();
    let header = [
        "PARTITION",
        "SEGMENTS",
        "BATCHES",
        "RECORDS",
        "BYTES",
        "START",
        "END",
        "VERDICT",
    ];
    let mut text = table(&header, rows);
    if let Some(summary) = &inspection.journal {
        text.push_str("\n\n");
        text.push_str(&journal::summary_text(summary));
    }
    for file in inspection
        .dir_state
        .checkpoints
        .iter()
        .filter(|file| file.offsets.is_none())
    {
        text.push_str(&format!(
            "\n\n{}: damaged, treated as empty at the next start",
            file.path.display()
        ));
    }
    for dir in &report.deleted {
        text.push_str(&format!("\n\n{}: deleted meanwhile", dir.display()));
    }
    if !report.findings.is_empty() {
        text.push('\n');
    }
    for finding in &report.findings {
        text.push('\n');
        text.push_str(&event_text::finding(finding));
    }
    if report.omitted_findings > 0 {
        text.push_str(&format!("\nand {} more", report.omitted_findings));
    }
    text
}

fn report_json(inspection: &Inspection, report: &VerifyReport) -> Value {
    let partitions: Vec<Value> = report
        .summaries
        .iter()
        .map(|summary| {
            json!({
                "directory": summary.dir,
                "topic_id": summary.topic_id.map(|id| id.to_string()),
                "segments": summary.segments,
                "batches": summary.batches,
                "records": summary.records,
                "bytes": summary.bytes,
                "start_offset": summary.start.map(|offset| offset.0),
                "end_offset": summary.end.map(|offset| offset.0),
                "worst": summary.worst.map(event_json::severity),
                "is_quarantined": Inspection::is_set_aside(&summary.dir),
                // Deprecated name of `is_quarantined`.
                "set_aside": Inspection::is_set_aside(&summary.dir),
            })
        })
        .collect();
    let damaged_checkpoints: Vec<_> = inspection
        .dir_state
        .checkpoints
        .iter()
        .filter(|file| file.offsets.is_none())
        .map(|file| &file.path)
        .collect();
    json!({
        "partitions": partitions,
        "damaged_checkpoints": damaged_checkpoints,
        "journal": inspection.journal.as_ref().map(journal::summary_json),
        "deleted_meanwhile": report.deleted,
        "findings": report.findings.iter().map(event_json::finding).collect::<Vec<_>>(),
        "findings_not_shown": report.omitted_findings,
    })
}
