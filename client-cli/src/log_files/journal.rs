//! Formats the flush journal's summary and its groups as text or JSON.

use std::ops::ControlFlow;
use std::path::Path;

use serde_json::{Value, json};
use trimaran_commit_log::{
    JournalEntry, JournalFiles, JournalGroup, JournalSummary, inspect_journal,
};

use super::read_error;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer};

/// Prints up to `groups_max` groups of one journal file, followed by the journal's summary.
pub(super) fn dump(
    path: &Path,
    files: &JournalFiles,
    groups_max: u64,
    printer: &mut Printer,
) -> Result {
    let mut remaining = groups_max;
    let mut failed = None;
    let mut on_group = |group: &JournalGroup| {
        if remaining == 0 {
            return ControlFlow::Break(());
        }
        remaining -= 1;
        let printed = match printer.format() {
            OutputFormat::Table => printer.line(&group_text(group)),
            OutputFormat::Json => printer.json_line(&group_json(group)),
        };
        match printed {
            Ok(()) => ControlFlow::Continue(()),
            Err(failure) => {
                failed = Some(failure);
                ControlFlow::Break(())
            }
        }
    };
    let summary = inspect_journal(super::read_only_disk().as_ref(), files, &mut on_group)
        .map_err(|error| read_error(path, &error))?;
    if let Some(failure) = failed {
        return Err(failure);
    }
    let summary = summary.filter(|summary| summary.files.iter().any(|file| file == path));
    let not_found = || Failure::failed(format!("cannot read {}: no such file", path.display()));
    print_summary(&summary.ok_or_else(not_found)?, printer)
}

/// Prints a journal's summary.
pub(super) fn print_summary(summary: &JournalSummary, printer: &mut Printer) -> Result {
    match printer.format() {
        OutputFormat::Table => printer.line(&summary_text(summary)),
        OutputFormat::Json => printer.json_line(&summary_json(summary)),
    }
}

pub(super) fn summary_text(summary: &JournalSummary) -> String {
    let mut text = match summary.newest {
        None => "flush journal: empty".to_owned(),
        Some(newest) => format!(
            "flush journal: {} groups up to number {newest}, {} of them live",
            summary.groups, summary.live_groups
        ),
    };
    for (file, position) in &summary.torn {
        text.push_str(&format!(
            "\n{} at {position}: incomplete group (torn or damaged)",
            file.display()
        ));
    }
    if let Some(cause) = &summary.gap {
        let outcome = if summary.was_clean {
            "the shutdown was clean, so nothing is lost"
        } else {
            "at the next start, logs that are missing synced records are treated as damaged"
        };
        text.push_str(&format!("\nflush journal: {cause}; {outcome}"));
    }
    text
}

pub(super) fn summary_json(summary: &JournalSummary) -> Value {
    let torn: Vec<Value> = summary
        .torn
        .iter()
        .map(|(file, position)| json!({"file": file, "position": position}))
        .collect();
    json!({
        "kind": "journal",
        "files": summary.files,
        "groups": summary.groups,
        "live_groups": summary.live_groups,
        "newest": summary.newest,
        "torn_groups": torn,
        "gap": summary.gap,
        "was_clean": summary.was_clean,
        // Deprecated names of `live_groups`, `torn_groups` and `gap`.
        "groups_counting": summary.live_groups,
        "not_whole": torn,
        "unsound": summary.gap,
    })
}

fn group_text(group: &JournalGroup) -> String {
    let mut text = format!(
        "{} at {}: group {}, {} bytes, {}",
        group.file.display(),
        group.position,
        group.number,
        group.bytes,
        if group.is_live {
            "counts"
        } else {
            "does not count"
        }
    );
    for entry in &group.entries {
        text.push_str("\n  ");
        text.push_str(&match entry {
            JournalEntry::Bytes {
                log,
                base,
                position,
                bytes,
                is_invalidated: is_void,
            } => format!(
                "{log}: {bytes} bytes at {position} of the segment at {base}{}",
                if *is_void { ", void" } else { "" }
            ),
            JournalEntry::Forget { log } => format!("{log}: earlier entries are void"),
        });
    }
    text
}

fn group_json(group: &JournalGroup) -> Value {
    let entries: Vec<Value> = group
        .entries
        .iter()
        .map(|entry| match entry {
            JournalEntry::Bytes {
                log,
                base,
                position,
                bytes,
                is_invalidated: is_void,
            } => json!({
                "kind": "bytes",
                "log": log,
                "base_offset": base.0,
                "position": position,
                "bytes": bytes,
                "void": is_void,
            }),
            JournalEntry::Forget { log } => json!({"kind": "forget", "log": log}),
        })
        .collect();
    json!({
        "kind": "journal_group",
        "file": group.file,
        "position": group.position,
        "bytes": group.bytes,
        "number": group.number,
        "low_water": group.low_water,
        "is_live": group.is_live,
        // Deprecated name of `is_live`.
        "counts": group.is_live,
        "entries": entries,
    })
}
