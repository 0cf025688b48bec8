//! Has a broker search a topic, for `trimaran consume --filter` and for topics with too many partitions to poll.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use trimaran_api::client::CallError;
use trimaran_api::paths;
use trimaran_api::rest::search::{
    SearchDirection, SearchField, SearchFilter, SearchPartitionError, SearchRange, SearchRecord,
    SearchRequest, SearchResponse,
};
use trimaran_types::{PartitionIndex, TopicName};

use super::ConsumeArguments;
use super::positions::{Position, Span};
use super::requests::Page;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{grouped, notice};
use crate::partition_reader::ReadRecord;

/// Maximum number of matches per request.
const PAGE_RECORDS_MAX: u32 = 10_000;
/// The time budget of a request, which determines how often the progress is updated.
const SCAN_MS: u64 = 500;
/// How often a search for the latest matches is sent while partitions are unreadable.
const ATTEMPTS_MAX: usize = 5;
/// The pause between those attempts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Scans a part of `ranges` for at most `count` matches.
pub(super) async fn scan(
    connection: &Connection,
    arguments: &ConsumeArguments,
    ranges: Vec<SearchRange>,
    count: usize,
) -> Result<Page> {
    let request = SearchRequest {
        ranges: Some(ranges),
        filters: arguments.filters.clone(),
        limit: Some(
            u32::try_from(count)
                .unwrap_or(u32::MAX)
                .min(PAGE_RECORDS_MAX),
        ),
        max_scan_ms: Some(SCAN_MS),
        isolation_level: arguments.isolation.into(),
        decode: arguments.decode,
        readable: arguments.decode && !arguments.avro_json,
        ..SearchRequest::default()
    };
    let response = send(connection, &arguments.topic, &request).await?;
    let failures = response
        .errors
        .iter()
        .map(|error| (error.partition, unreadable(&arguments.topic, error)));
    Ok(Page {
        records: response.records.iter().map(decode).collect::<Result<_>>()?,
        spans: spans(&response),
        examined_records: response.scanned_records,
        failures: failures.collect(),
        topic_id: response.topic_id,
    })
}

/// Returns what was scanned in each partition, or else an empty span where its scan continues.
fn spans(response: &SearchResponse) -> BTreeMap<PartitionIndex, Span> {
    let remaining = response
        .remaining
        .iter()
        .map(|range| (range.partition, range.start));
    let remaining: BTreeMap<_, _> = remaining.collect();
    let scanned = response
        .scanned
        .iter()
        .map(|range| (range.partition, range.start..range.end));
    let mut scanned: BTreeMap<_, _> = scanned.collect();
    let spans = response.ranges.iter().enumerate().map(|(index, range)| {
        let next = remaining
            .get(&range.partition)
            .copied()
            .flatten()
            .unwrap_or(range.end);
        let span = Span {
            offsets: scanned.remove(&range.partition).unwrap_or(next..next),
            leader_epoch: response.leader_epochs.get(index).copied(),
        };
        (range.partition, span)
    });
    spans.collect()
}

/// Returns the latest `count` records of a topic that match `filter`, the newest first.
pub(crate) async fn latest_matches(
    connection: &Connection,
    topic: &TopicName,
    filter: SearchFilter,
    count: u32,
) -> Result<Vec<ReadRecord>> {
    let mut request = SearchRequest {
        direction: SearchDirection::Backward,
        filters: vec![filter],
        ..SearchRequest::default()
    };
    let mut records = Vec::new();
    loop {
        let missing = count.saturating_sub(u32::try_from(records.len()).unwrap_or(u32::MAX));
        if missing == 0 || request.ranges.as_ref().is_some_and(Vec::is_empty) {
            return Ok(records);
        }
        request.limit = Some(missing.min(PAGE_RECORDS_MAX));
        // A response without one of the partitions could lack the newest records.
        let response = search_all_partitions(connection, topic, &request).await?;
        for record in &response.records {
            records.push(decode(record)?);
        }
        request.ranges = Some(response.remaining);
    }
}

/// Sends a request, and repeats it while partitions are unreadable.
async fn search_all_partitions(
    connection: &Connection,
    topic: &TopicName,
    request: &SearchRequest,
) -> Result<SearchResponse> {
    let mut attempts = 0;
    loop {
        let response = send(connection, topic, request).await?;
        let Some(error) = response.errors.first() else {
            return Ok(response);
        };
        attempts += 1;
        if attempts == ATTEMPTS_MAX {
            return Err(unreadable(topic, error));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn send(
    connection: &Connection,
    topic: &TopicName,
    request: &SearchRequest,
) -> Result<SearchResponse> {
    let path = paths::SEARCH.replace("{topic}", topic.as_str());
    let response = connection.read_with_body(&path, request).await;
    response.map_err(|error| match &error.cause {
        // An unknown topic or partition has a more specific code.
        CallError::Refused(response) if response.body.error_code == 404 => Failure::failed(
            "the server has no search route, which --filter needs; it is a broker of an \
             earlier release, or not a broker",
        )
        .try_next("upgrade the broker, or run the same command without --filter"),
        _ => Failure::from_read_error(&error),
    })
}

fn unreadable(topic: &TopicName, error: &SearchPartitionError) -> Failure {
    let message = format!(
        "cannot search {topic}-{}: {}",
        error.partition, error.message
    );
    Failure::failed(message)
        .try_next(format!("trimaran topic describe {topic}"))
        .transient()
}

fn decode(record: &SearchRecord) -> Result<ReadRecord> {
    let bytes = |field: Option<&SearchField>| {
        let decoded = field.map(|it| STANDARD.decode(&it.base64)).transpose();
        decoded.map_err(|error| {
            let offset = record.offset;
            Failure::failed(format!(
                "the record at offset {offset} is not valid base64: {error}"
            ))
        })
    };
    let mut headers = Vec::new();
    for header in &record.headers {
        headers.push((header.name.clone(), bytes(header.value.as_ref())?));
    }
    Ok(ReadRecord {
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: bytes(record.key.as_ref())?,
        value: bytes(record.value.as_ref())?,
        headers,
    })
}

/// Tells the user how much a search has scanned.
#[derive(Debug)]
pub(super) struct SearchReport {
    /// It is drawn only if standard error is a terminal.
    pub(super) bar: ProgressBar,
    records: u64,
    matches: usize,
}

impl SearchReport {
    pub(super) fn new() -> Self {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        if let Ok(style) = ProgressStyle::with_template("{bar:30} {percent}%  {msg}") {
            bar.set_style(style);
        }
        Self {
            bar,
            records: 0,
            matches: 0,
        }
    }

    pub(super) fn add<'a>(&mut self, page: &Page, positions: impl Iterator<Item = &'a Position>) {
        self.records += page.examined_records;
        self.matches += page.records.len();
        let (mut scanned, mut total) = (0, 0);
        for position in positions {
            scanned += position.next.0.abs_diff(position.start.0);
            total += position
                .end
                .unwrap_or(position.next)
                .0
                .abs_diff(position.start.0);
        }
        self.bar.set_length(total);
        self.bar.set_position(scanned);
        self.bar.set_message(self.totals());
    }

    fn totals(&self) -> String {
        let records = grouped(usize::try_from(self.records).unwrap_or(usize::MAX));
        format!(
            "{} of {records} scanned records matched",
            grouped(self.matches)
        )
    }

    /// Prints the totals, and one line for each partition that had offsets to scan.
    pub(super) fn finish(self, positions: &BTreeMap<PartitionIndex, Position>) {
        self.bar.finish_and_clear();
        let mut lines = vec![self.totals()];
        for (partition, position) in positions {
            let parts = position.describe();
            if !parts.is_empty() {
                lines.push(format!("partition {partition}: {}", parts.join(", ")));
            }
        }
        notice(&lines.join("\n"));
    }
}
