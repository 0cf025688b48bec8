//! `trimaran log dump`: prints the batches, records and indexes in partition files, or the contents
//! of the flush journal.

use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use clap::Args;
use trimaran_commit_log::{InspectEvent, JournalFiles};
use trimaran_records::{DecompressLimits, decompress};
use trimaran_types::Offset;

use super::{Inspection, event_json, event_text, journal, read_error};
use crate::failure::Result;
use crate::output::{OutputFormat, Printer, notice};

/// Arguments of `trimaran log dump`.
#[derive(Debug, Args)]
pub(crate) struct DumpArguments {
    /// A partition directory, the `logs` directory, a broker's data directory, or a flush journal
    /// file.
    path: PathBuf,
    /// Show each record, not only its batch.
    #[arg(long)]
    records: bool,
    /// Show the entries of the indexes, and the producers in the snapshots.
    #[arg(long)]
    indexes: bool,
    /// Start at the batch that contains this offset.
    #[arg(long, value_name = "OFFSET")]
    from: Option<i64>,
    /// Stop after this many batches of each partition, or groups of a journal.
    #[arg(short = 'n', long)]
    limit: Option<u64>,
}

impl DumpArguments {
    /// Prints the contents of every log under the path.
    pub(super) fn run(&self, printer: &mut Printer) -> Result {
        if let Some(files) = JournalFiles::from_file(&self.path) {
            journal::dump(&self.path, &files, self.limit.unwrap_or(u64::MAX), printer)?;
            return printer.flush();
        }
        let target = Inspection::find(&self.path)?;
        print_directory_metadata(&target, printer)?;
        for dir in &target.targets.partitions {
            let mut remaining = self.limit.unwrap_or(u64::MAX);
            let mut failed = None;
            let mut has_batch = false;
            let mut on_event = |event: &InspectEvent<'_>| {
                if !self.matches_filter(event) {
                    return ControlFlow::Continue(());
                }
                if matches!(event, InspectEvent::Batch { .. }) {
                    has_batch = true;
                    if remaining == 0 {
                        return ControlFlow::Break(());
                    }
                    remaining -= 1;
                }
                match self.print_event(event, printer) {
                    Ok(()) => ControlFlow::Continue(()),
                    Err(failure) => {
                        failed = Some(failure);
                        ControlFlow::Break(())
                    }
                }
            };
            let inspected = target.inspect(dir, &mut on_event);
            if let Some(failure) = failed {
                return Err(failure);
            }
            match inspected {
                Ok(Some(_)) => {
                    if let Some(from) = self.from.filter(|_| !has_batch) {
                        let dir = dir.display();
                        notice(&format!(
                            "warning: {dir} has no batch at or after offset {from}"
                        ));
                    }
                }
                Ok(None) => print_deleted(dir, printer)?,
                Err(error) if error.kind() == ErrorKind::NotFound => print_deleted(dir, printer)?,
                Err(error) => return Err(read_error(dir, &error)),
            }
        }
        printer.flush()
    }

    fn matches_filter(&self, event: &InspectEvent<'_>) -> bool {
        match event {
            InspectEvent::OffsetEntry { .. }
            | InspectEvent::TimeEntry { .. }
            | InspectEvent::Producer(_) => self.indexes,
            InspectEvent::Batch { header, .. } => self
                .from
                .is_none_or(|from| header.last_offset() >= Offset(from)),
            _ => true,
        }
    }

    fn print_event(&self, event: &InspectEvent<'_>, printer: &mut Printer) -> Result {
        match printer.format() {
            OutputFormat::Table => printer.line(&event_text::format_event(event))?,
            OutputFormat::Json => printer.json_line(&event_json::format_event(event))?,
        }
        let InspectEvent::Batch { batch, .. } = event else {
            return Ok(());
        };
        if !self.records {
            return Ok(());
        }
        let records = match decompress(batch, &DecompressLimits::default()) {
            Ok(plain) => plain.records(),
            Err(error) => return print_unreadable_records(&error.to_string(), printer),
        };
        for record in records {
            match (record, printer.format()) {
                (Ok(record), OutputFormat::Table) => printer.line(&event_text::record(&record))?,
                (Ok(record), OutputFormat::Json) => {
                    printer.json_line(&event_json::record(&record))?;
                }
                // The checksum is valid, so the record was already malformed when it was written.
                (Err(error), _) => return print_unreadable_records(&error.to_string(), printer),
            }
        }
        Ok(())
    }
}

/// Reports that a broker deleted the partition, or some of its old files, during the dump.
fn print_deleted(dir: &Path, printer: &mut Printer) -> Result {
    match printer.format() {
        OutputFormat::Table => printer.line(&format!(
            "{}: the partition or some of its old files were deleted meanwhile; the rest is not \
             shown",
            dir.display()
        )),
        OutputFormat::Json => printer.json_line(&event_json::deleted(dir)),
    }
}

/// Prints the state that the logs directory stores for all partitions: the clean shutdown file, the
/// checkpoints, the flush journal summary and the flushed end offsets.
fn print_directory_metadata(target: &Inspection, printer: &mut Printer) -> Result {
    let is_json = printer.format() == OutputFormat::Json;
    if let Some(file) = &target.dir_state.clean_shutdown {
        if is_json {
            printer.json_line(&event_json::clean_shutdown(file))?;
        } else {
            printer.line(&event_text::clean_shutdown(file))?;
        }
    }
    for file in &target.dir_state.checkpoints {
        if is_json {
            printer.json_line(&event_json::checkpoint(file))?;
        } else {
            printer.line(&event_text::checkpoint(file))?;
        }
    }
    if let Some(summary) = &target.journal {
        journal::print_summary(summary, printer)?;
    }
    let ends = target.dir_state.flushed_ends.sorted();
    if ends.is_empty() {
        return Ok(());
    }
    if is_json {
        printer.json_line(&event_json::flushed_ends(&ends))
    } else {
        printer.line(&event_text::flushed_ends(&ends))
    }
}

/// Reports that some or all records of a batch cannot be decoded.
fn print_unreadable_records(cause: &str, printer: &mut Printer) -> Result {
    match printer.format() {
        OutputFormat::Table => printer.line(&format!("    records not readable: {cause}")),
        OutputFormat::Json => printer.json_line(&event_json::unreadable_records(cause)),
    }
}
