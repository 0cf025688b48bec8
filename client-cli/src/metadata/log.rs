//! `trimaran metadata log`: prints the records of the metadata log.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use trimaran_api::controller::{FeedEntry, MetadataLogPage};
use trimaran_api::paths;
use trimaran_metadata::MetadataRecord;
use trimaran_types::{MetadataOffset, Timestamp};

use super::record_text;
use super::replay_state::ReplayState;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, grouped, hang, terminal_width, timestamp};

/// The soft size limit of one page, in bytes.
const PAGE_BYTES_MAX: usize = 1024 * 1024;

/// How long a poll at the end of the log waits for a new entry.
const POLL_WAIT: Duration = Duration::from_secs(20);

/// The most similar changes of an entry that are shown separately.
const UNFOLDED_CHANGES_MAX: usize = 3;

/// On a narrower terminal, an entry's changes are printed below it instead of in columns.
const COLUMNS_WIDTH_MIN: usize = 140;

/// Arguments of `trimaran metadata log`.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct LogArguments {
    /// The first log index to show. Default: the oldest retained entry.
    #[arg(long)]
    pub(crate) from: Option<u64>,
    /// Show only the last entries, up to this many.
    #[arg(long, conflicts_with = "from")]
    pub(crate) last: Option<u64>,
    /// Stop after this many records.
    #[arg(short = 'n', long)]
    pub(crate) limit: Option<u64>,
    /// Keep waiting for new entries after reaching the end.
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show every record. By default, a table has one line for more than three similar changes that an
    /// entry makes to a topic's partitions.
    #[arg(short, long)]
    pub(crate) all: bool,
}

/// One line of JSON output: a record and its position in the log.
#[derive(Debug, Serialize)]
struct JsonLine<'a> {
    index: u64,
    term: u64,
    timestamp: Option<Timestamp>,
    offset: Option<MetadataOffset>,
    #[serde(flatten)]
    record: &'a MetadataRecord,
}

impl LogArguments {
    /// Prints the selected part of the log.
    pub(crate) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let mut entry_printer = EntryPrinter {
            state: ReplayState::default(),
            shown_from: self.from.unwrap_or(0),
            remaining: self.limit.unwrap_or(u64::MAX),
            has_printed_header: false,
            folds: !self.all,
        };
        // Text output replays the log from its oldest entry, including entries that are not shown,
        // so that it can print topic names and previous values.
        let mut next = None;
        if printer.format() == OutputFormat::Table {
            entry_printer.state.load_topic_names(connection).await;
        }
        if let Some(last) = self.last {
            let page = fetch_page_with_limit(connection, None, 1, Duration::ZERO).await?;
            entry_printer.shown_from = page.applied_end.saturating_sub(last);
        } else if self.from.is_some() && printer.format() == OutputFormat::Json {
            next = self.from;
        }
        loop {
            let wait = if self.follow {
                POLL_WAIT
            } else {
                Duration::ZERO
            };
            let page = fetch_page(connection, next, wait).await?;
            if let Some(from) = self.from
                && from > page.applied_end
            {
                return Err(beyond_end_error(from, page.applied_end));
            }
            if page.snapshot.is_some() {
                return Err(purged_error(next));
            }
            if let Some(first) = page.entries.first()
                && self
                    .from
                    .is_some_and(|from| from.max(1) < first.index && next.is_none())
            {
                return Err(purged_error(self.from));
            }
            for entry in &page.entries {
                entry_printer.feed_entry(entry, printer)?;
            }
            printer.flush()?;
            next = Some(page.next);
            let is_at_end = page.next >= page.applied_end || page.entries.is_empty();
            if entry_printer.remaining == 0 || (is_at_end && !self.follow) {
                return Ok(());
            }
        }
    }
}

/// Fetches a page of the log, starting at `from` or at the oldest retained entry.
pub(crate) async fn fetch_page(
    connection: &Connection,
    from: Option<u64>,
    wait: Duration,
) -> Result<MetadataLogPage> {
    fetch_page_with_limit(connection, from, PAGE_BYTES_MAX, wait).await
}

async fn fetch_page_with_limit(
    connection: &Connection,
    from: Option<u64>,
    max_bytes: usize,
    wait: Duration,
) -> Result<MetadataLogPage> {
    let mut query = vec![("max_bytes", max_bytes.to_string())];
    query.extend(from.map(|from| ("from", from.to_string())));
    if !wait.is_zero() {
        query.push(("wait_ms", wait.as_millis().to_string()));
    }
    let read = connection.read_undecoded(paths::METADATA_LOG, &query, wait, None);
    let page = read.await.and_then(|it| Ok(it.metadata_log_page()?));
    page.map_err(|error| Failure::from_read_error(&error))
}

fn purged_error(from: Option<u64>) -> Failure {
    let from = from.map_or_else(|| "the start".to_owned(), |from| format!("index {from}"));
    Failure::failed(format!(
        "the metadata log is no longer retained from {from}: a snapshot has replaced those \
         entries"
    ))
    .try_next(
        "trimaran metadata log   (starts at the oldest retained entry), or trimaran metadata get",
    )
}

fn beyond_end_error(from: u64, end: u64) -> Failure {
    Failure::failed(format!(
        "index {from} is beyond the end of the metadata log, {end}"
    ))
    .try_next("trimaran metadata log --last 20")
}

/// Prints log entries, and tracks the replayed state and the output limits.
struct EntryPrinter {
    state: ReplayState,
    shown_from: u64,
    remaining: u64,
    has_printed_header: bool,
    folds: bool,
}

impl EntryPrinter {
    fn feed_entry(&mut self, feed_entry: &FeedEntry, printer: &mut Printer) -> Result {
        let mut changes = Vec::new();
        for (record, record_index) in feed_entry.records.iter().zip(0_u64..) {
            let text = record_text::describe_record(record, &self.state);
            self.state.apply(record);
            if feed_entry.index < self.shown_from || self.remaining == 0 {
                continue;
            }
            self.remaining -= 1;
            match printer.format() {
                OutputFormat::Json => printer.json_line(&JsonLine {
                    index: feed_entry.index,
                    term: feed_entry.term,
                    timestamp: feed_entry.timestamp,
                    offset: feed_entry.base_offset.map(|base| base.plus(record_index)),
                    record,
                })?,
                OutputFormat::Table => changes.push((record, text)),
            }
        }
        if self.folds {
            changes = fold(changes);
        }
        self.print_changes(feed_entry, &changes, printer)
    }

    fn print_changes(
        &mut self,
        entry: &FeedEntry,
        changes: &[Change<'_>],
        printer: &mut Printer,
    ) -> Result {
        if changes.is_empty() {
            return Ok(());
        }
        let (index, term, when) = (
            entry.index.to_string(),
            entry.term.to_string(),
            timestamp(entry.timestamp),
        );
        if let Some(width) = terminal_width().filter(|width| *width < COLUMNS_WIDTH_MIN) {
            printer.line(&format!("index {index}, term {term}, {when}"))?;
            return changes
                .iter()
                .try_for_each(|(_, text)| printer.line(&format!("  {}", hang(text, 4, width))));
        }
        if !std::mem::replace(&mut self.has_printed_header, true) {
            printer.line(&columns("INDEX", "TERM", "WHEN", "RECORD", "CHANGE"))?;
        }
        for (record, text) in changes {
            printer.line(&columns(
                &index,
                &term,
                &when,
                record.record_type().name(),
                text,
            ))?;
        }
        Ok(())
    }
}

/// A record with its description.
type Change<'a> = (&'a MetadataRecord, String);

/// Returns what similar changes of partitions have in common. Losing the leader is not similar to getting another.
fn similarity(record: &MetadataRecord) -> Option<impl PartialEq + use<>> {
    let (topic_id, reason, leader) = match record {
        MetadataRecord::Partition(created) => {
            (created.topic_id, created.reason, Some(created.leader))
        }
        MetadataRecord::PartitionChange(changed) => {
            (changed.topic_id, changed.reason, changed.leader)
        }
        _ => return None,
    };
    Some((record.record_type(), topic_id, reason, leader == Some(None)))
}

/// Replaces each set of many similar changes with its first, and the number of the others.
fn fold(changes: Vec<Change<'_>>) -> Vec<Change<'_>> {
    let mut sets: Vec<Vec<Change<'_>>> = Vec::new();
    let mut latest: Vec<(_, usize)> = Vec::new();
    for change in changes {
        let key = similarity(change.0);
        match latest
            .iter()
            .rfind(|(known, _)| key.is_some() && *known == key)
        {
            Some((_, index)) => sets[*index].push(change),
            None => {
                latest.push((key, sets.len()));
                sets.push(vec![change]);
            }
        }
    }
    for set in sets
        .iter_mut()
        .filter(|set| set.len() > UNFOLDED_CHANGES_MAX)
    {
        let others = grouped(set.len() - 1);
        set.truncate(1);
        set[0].1 += &format!("; and {others} similar partitions (--all)");
    }
    sets.into_iter().flatten().collect()
}

/// Formats a row with fixed column widths, because streamed output cannot be measured in advance.
fn columns(index: &str, term: &str, when: &str, record: &str, change: &str) -> String {
    format!("{index:<8}{term:<6}{when:<26}{record:<26}{change}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_line_flattens_the_record() {
        let record: MetadataRecord =
            serde_json::from_str(r#"{"type":"NoOp","version":0,"data":{}}"#).unwrap();
        let line = JsonLine {
            index: 4,
            term: 1,
            timestamp: Some(Timestamp(9)),
            offset: Some(MetadataOffset(3)),
            record: &record,
        };
        assert_eq!(
            serde_json::to_string(&line).unwrap(),
            r#"{"index":4,"term":1,"timestamp":9,"offset":3,"type":"NoOp","version":0,"data":{}}"#
        );
    }
}
