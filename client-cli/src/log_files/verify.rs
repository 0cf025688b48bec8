//! `trimaran log verify`.

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::{Value, json};
use trimaran_commit_log::{Finding, InspectEvent, PartitionSummary, Severity};

use super::{Asked, LOOKS_MAX, journal, seen_json, seen_text, unreadable};
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, table};

/// Findings that are kept to be shown; a broken disk has more than anyone reads.
const FINDINGS_MAX: usize = 10_000;

/// What was found under a path.
#[derive(Default)]
struct Found {
    summaries: Vec<PartitionSummary>,
    findings: Vec<Finding>,
    /// Findings beyond those that are kept.
    more: u64,
    /// Partitions that a broker deleted meanwhile.
    deleted: Vec<PathBuf>,
}

impl Found {
    fn deleted(dir: &Path) -> Self {
        Self {
            deleted: vec![dir.to_owned()],
            ..Self::default()
        }
    }

    fn tell(&mut self, finding: Finding) {
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding);
        } else {
            self.more += 1;
        }
    }

    fn add(&mut self, other: Self) {
        self.more += other.more;
        other.findings.into_iter().for_each(|it| self.tell(it));
        self.summaries.extend(other.summaries);
        self.deleted.extend(other.deleted);
    }
}

/// Judges one partition. Where only old files of it were deleted meanwhile, it is looked at again.
fn look(asked: &Asked, dir: &Path) -> Result<Found> {
    let mut again = None;
    let mut looks = 0;
    loop {
        looks += 1;
        let mut found = Found::default();
        let mut on_seen = |seen: &InspectEvent<'_>| {
            if let InspectEvent::Finding(finding) = seen {
                found.tell((*finding).clone());
            }
            ControlFlow::Continue(())
        };
        let inspected = again.as_ref().unwrap_or(asked).inspect(dir, &mut on_seen);
        match inspected {
            Ok(Some(summary)) => {
                found.summaries.push(summary);
                return Ok(found);
            }
            Ok(None) => return Ok(Found::deleted(dir)),
            Err(error) if error.kind() == ErrorKind::NotFound && looks < LOOKS_MAX => {}
            Err(error) => return Err(unreadable(dir, &error)),
        }
        again = match Asked::find(dir) {
            Ok(asked) => Some(asked),
            Err(_) if !dir.exists() => return Ok(Found::deleted(dir)),
            Err(failure) => return Err(failure),
        };
    }
}

/// Checks everything under `path`.
pub(super) fn run(path: &Path, printer: &mut Printer) -> Result {
    let asked = Asked::find(path)?;
    let mut found = Found::default();
    let bar = progress(asked.places.partitions.len());
    for dir in &asked.places.partitions {
        bar.set_message(dir.display().to_string());
        found.add(look(&asked, dir)?);
        bar.inc(1);
    }
    bar.finish_and_clear();
    for (summary, finding) in asked.lost() {
        found.summaries.push(summary);
        found.tell(finding);
    }
    match printer.format() {
        OutputFormat::Table => printer.line(&text(&asked, &found))?,
        OutputFormat::Json => printer.json(&json_of(&asked, &found))?,
    }
    printer.flush()?;
    // Who names such a folder wants to know; among others it stays damaged for as long as it is kept.
    let counts =
        |summary: &&PartitionSummary| asked.is_one_partition || !Asked::is_set_aside(&summary.dir);
    let in_use: Vec<_> = found.summaries.iter().filter(counts).collect();
    let is_damaged = |summary: &&&PartitionSummary| summary.worst == Some(Severity::Damage);
    match in_use.iter().filter(is_damaged).count() {
        0 => Ok(()),
        damaged => Err(Failure::failed(format!(
            "{damaged} of {} partitions are damaged",
            in_use.len()
        ))
        .try_next(
            "start the broker: it takes a damaged replica out of service, others go on serving it",
        )),
    }
}

fn progress(partitions: usize) -> ProgressBar {
    let total = u64::try_from(partitions).ok();
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{bar:30} {pos}/{len}  {eta}  {msg}") {
        bar.set_style(style);
    }
    bar
}

fn verdict(summary: &PartitionSummary) -> &'static str {
    summary.worst.map_or("good", seen_text::severity)
}

fn text(asked: &Asked, found: &Found) -> String {
    let rows = found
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
    if let Some(summary) = &asked.journal {
        text.push_str("\n\n");
        text.push_str(&journal::text(summary));
    }
    for file in asked
        .notes
        .checkpoints
        .iter()
        .filter(|file| file.offsets.is_none())
    {
        text.push_str(&format!(
            "\n\n{}: damaged, the next start takes it for empty",
            file.path.display()
        ));
    }
    for dir in &found.deleted {
        text.push_str(&format!("\n\n{}: deleted meanwhile", dir.display()));
    }
    if !found.findings.is_empty() {
        text.push('\n');
    }
    for finding in &found.findings {
        text.push('\n');
        text.push_str(&seen_text::finding(finding));
    }
    if found.more > 0 {
        text.push_str(&format!("\nand {} more", found.more));
    }
    text
}

fn json_of(asked: &Asked, found: &Found) -> Value {
    let partitions: Vec<Value> = found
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
                "worst": summary.worst.map(seen_json::severity),
                "set_aside": Asked::is_set_aside(&summary.dir),
            })
        })
        .collect();
    let damaged_checkpoints: Vec<_> = asked
        .notes
        .checkpoints
        .iter()
        .filter(|file| file.offsets.is_none())
        .map(|file| &file.path)
        .collect();
    json!({
        "partitions": partitions,
        "damaged_checkpoints": damaged_checkpoints,
        "journal": asked.journal.as_ref().map(journal::json_of),
        "deleted_meanwhile": found.deleted,
        "findings": found.findings.iter().map(seen_json::finding).collect::<Vec<_>>(),
        "findings_not_shown": found.more,
    })
}
