//! `trimaran queue dead-letters`: searches the dead-letter topic for a group's latest letters.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde::Serialize;
use trimaran_api::rest::search::SearchFilter;

use super::delivery::escape_controls;
use super::describe::{self, or_dash};
use super::values::Group;
use crate::connection::Connection;
use crate::consume::latest_matches;
use crate::failure::{Failure, Result};
use crate::output::{Printer, notice, printable, table, timestamp};
use crate::partition_reader::ReadRecord;
use crate::record_json::{self, DataFormats, RecordJson};

/// The prefix of the headers that describe a dead letter (KIP-1191).
const HEADER_PREFIX: &str = "__dlq.errors.";
/// The most characters of a key or value in the table.
const PREVIEW_CHARS_MAX: usize = 60;

/// Arguments of `trimaran queue dead-letters`.
#[derive(Debug, Args)]
pub(crate) struct DeadLettersArguments {
    /// The group.
    group: Group,
    /// The most dead letters to show, the newest first. Only --json shows long values in full.
    #[arg(
        short = 'n',
        long,
        value_name = "N",
        default_value_t = 20,
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    limit: u32,
}

/// The origin of a dead letter, and its record in the dead-letter topic.
#[derive(Debug, Serialize)]
struct DeadLetter<'a> {
    topic: Option<String>,
    partition: Option<u32>,
    offset: Option<i64>,
    delivery_count: Option<u32>,
    message: Option<String>,
    record: RecordJson<'a>,
}

impl DeadLettersArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let group = &self.group;
        let Some(status) = describe::fetch(connection, group).await?.dead_letters else {
            let message = format!("queue '{group}' has no dead-letter topic that you may describe");
            return Err(Failure::failed(message).try_next(format!(
                "trimaran queue settings {group} errors.deadletterqueue.topic.name=TOPIC"
            )));
        };
        if let Some(error) = &status.error {
            let error = printable(error);
            notice(&format!("warning: cannot store dead letters: {error}"));
        }
        let filter = SearchFilter::Header {
            name: format!("{HEADER_PREFIX}group"),
            equals: Some(group.as_str().to_owned()),
        };
        let records = latest_matches(connection, &status.topic, filter, self.limit).await?;
        let letters: Vec<_> = records.iter().map(dead_letter).collect();
        printer.result(&letters, |letters| {
            if letters.is_empty() {
                return format!("no dead letters of queue '{group}' in {}", status.topic);
            }
            let header = [
                "TIME",
                "TOPIC",
                "PARTITION",
                "OFFSET",
                "DELIVERIES",
                "CAUSE",
                "KEY",
                "VALUE",
            ];
            let rows = letters.iter().zip(&records);
            table(&header, rows.map(|(it, record)| row(it, record)).collect())
        })
    }
}

fn dead_letter(record: &ReadRecord) -> DeadLetter<'_> {
    DeadLetter {
        topic: header_value(record, "topic"),
        partition: header_value(record, "partition"),
        offset: header_value(record, "offset"),
        delivery_count: header_value(record, "delivery.count"),
        message: header_value(record, "message"),
        record: record_json::json(record, DataFormats::default()),
    }
}

fn header_value<T: FromStr>(record: &ReadRecord, name: &str) -> Option<T> {
    let mut headers = record.headers.iter();
    let (_, value) = headers.rfind(|(key, _)| key.strip_prefix(HEADER_PREFIX) == Some(name))?;
    std::str::from_utf8(value.as_deref()?).ok()?.parse().ok()
}

fn row(letter: &DeadLetter<'_>, record: &ReadRecord) -> Vec<String> {
    vec![
        timestamp(Some(record.timestamp)),
        or_dash(letter.topic.as_deref()),
        or_dash(letter.partition),
        or_dash(letter.offset),
        or_dash(letter.delivery_count),
        or_dash(letter.message.as_deref()),
        or_dash(record.key.as_deref().map(preview)),
        or_dash(record.value.as_deref().map(preview)),
    ]
}

fn preview(bytes: &[u8]) -> String {
    let text = match std::str::from_utf8(bytes) {
        Ok(text) => escape_controls(text),
        Err(_) => format!("base64:{}", STANDARD.encode(bytes)),
    };
    match text.char_indices().nth(PREVIEW_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
