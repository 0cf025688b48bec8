//! `trimaran consume --filter`: has a broker search the topic, and prints the matches.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use trimaran_api::client::CallError;
use trimaran_api::paths;
use trimaran_api::rest::OffsetsV2;
use trimaran_api::rest::search::{
    ResolvedRange, SearchDirection, SearchField, SearchFilter, SearchRange, SearchRecord,
    SearchRequest, SearchResponse, SearchStop,
};
use trimaran_types::{Offset, PartitionIndex, TopicName};

use super::{ConsumeArguments, Sink, StartPosition, offset_out_of_range};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{grouped, notice};
use crate::partition_reader::ReadRecord;

/// Maximum number of matches per request.
const PAGE_RECORDS_MAX: u32 = 10_000;
/// The time budget of a request, which determines how often the progress is updated.
const SCAN_MS: u64 = 500;
/// The pause before looking for new records with `--follow`.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);
/// How often a request is sent while unreadable partitions prevent any progress.
const ATTEMPTS_MAX: usize = 5;
/// The pause between those attempts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Prints the matching records, and then reports the scanned offsets, even after a failure.
pub(super) async fn run(
    connection: &Connection,
    arguments: &ConsumeArguments,
    sink: &mut Sink,
) -> Result {
    let search = Search {
        connection,
        arguments,
    };
    let ranges = search.resolve_ranges().await?;
    let from = match arguments.start() {
        StartPosition::At(offset) => offset,
        _ => Offset(0),
    };
    let mut progress = Progress::new(&ranges, from);
    let bar = progress_bar();
    let result = tokio::select! {
        result = search.print_matches(&ranges, &mut progress, &bar, sink) => result,
        _ = tokio::signal::ctrl_c() => Err(Failure::interrupted("interrupted")),
    };
    bar.finish_and_clear();
    notice(&progress.report());
    result
}

struct Search<'a> {
    connection: &'a Connection,
    arguments: &'a ConsumeArguments,
}

impl Search<'_> {
    /// Returns the offsets from the start position to the current end of each partition.
    async fn resolve_ranges(&self) -> Result<Vec<ResolvedRange>> {
        let position = self.arguments.start();
        let whole_partition = |partition| {
            vec![SearchRange {
                partition: PartitionIndex(partition),
                start: None,
                end: None,
            }]
        };
        let request = SearchRequest {
            ranges: self.arguments.partition.map(whole_partition),
            from_time: match position {
                StartPosition::Since(time) => Some(time),
                _ => None,
            },
            limit: Some(0),
            isolation_level: self.arguments.isolation.into(),
            ..SearchRequest::default()
        };
        let mut ranges = self.send(&request, |it| it.errors.is_empty()).await?.ranges;
        if request.from_time.is_some() {
            return Ok(ranges);
        }
        let (mut out_of_range, mut any_in_range) = (None, false);
        for range in &mut ranges {
            let bounds = OffsetsV2 {
                beginning_offset: range.start,
                end_offset: range.end,
            };
            let from = position.resolve_from_bounds(&bounds);
            if from <= range.end {
                any_in_range = true;
            } else if out_of_range.is_none() {
                let topic = &self.arguments.topic;
                out_of_range = Some(offset_out_of_range(topic, range.partition, from, &bounds));
            }
            range.start = from.max(range.start).min(range.end);
        }
        out_of_range
            .filter(|_| !any_in_range)
            .map_or(Ok(ranges), Err)
    }

    async fn print_matches(
        &self,
        ranges: &[ResolvedRange],
        progress: &mut Progress,
        bar: &ProgressBar,
        sink: &mut Sink,
    ) -> Result {
        let ranges = ranges.iter().filter(|it| it.start < it.end);
        let mut remaining: Vec<SearchRange> = ranges.map(|it| (*it).into()).collect();
        while sink.remaining > 0 {
            if remaining.is_empty() {
                if !self.arguments.follow {
                    break;
                }
                tokio::time::sleep(FOLLOW_INTERVAL).await;
                remaining = progress.ranges_after_end();
            }
            let count = u32::try_from(sink.remaining).unwrap_or(u32::MAX);
            let request = SearchRequest {
                ranges: Some(remaining),
                filters: self.arguments.filters.clone(),
                limit: Some(count.min(PAGE_RECORDS_MAX)),
                max_scan_ms: Some(SCAN_MS),
                isolation_level: self.arguments.isolation.into(),
                decode: self.arguments.decode,
                readable: self.arguments.decode && !self.arguments.avro_json,
                ..SearchRequest::default()
            };
            let response = self.send(&request, is_progress).await?;
            let records = response.records.iter().map(decode);
            let mut records: Vec<ReadRecord> = records.collect::<Result<_>>()?;
            sink.decode(&mut records).await?;
            if !records.is_empty() {
                bar.suspend(|| sink.write(&records))?;
            }
            progress.add(&response);
            progress.show(bar);
            remaining = response.remaining;
        }
        Ok(())
    }

    async fn send(
        &self,
        request: &SearchRequest,
        is_usable: fn(&SearchResponse) -> bool,
    ) -> Result<SearchResponse> {
        send_search(self.connection, &self.arguments.topic, request, is_usable).await
    }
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
        let response = send_search(connection, topic, &request, |it| it.errors.is_empty()).await?;
        for record in &response.records {
            records.push(decode(record)?);
        }
        request.ranges = Some(response.remaining);
    }
}

/// Sends a request, and repeats it while unreadable partitions make the response unusable.
async fn send_search(
    connection: &Connection,
    topic: &TopicName,
    request: &SearchRequest,
    is_usable: fn(&SearchResponse) -> bool,
) -> Result<SearchResponse> {
    let path = paths::SEARCH.replace("{topic}", topic.as_str());
    let mut attempts = 0;
    loop {
        let response = connection.read_with_body(&path, request).await;
        let response: SearchResponse = response.map_err(|error| match &error.cause {
            // An unknown topic or partition has a more specific code.
            CallError::Refused(response) if response.body.error_code == 404 => Failure::failed(
                "the server has no search route, which --filter needs; it is a broker of an \
                 earlier release, or not a broker",
            )
            .try_next("upgrade the broker, or run the same command without --filter"),
            _ => Failure::from_read_error(&error),
        })?;
        let Some(error) = response.errors.first().filter(|_| !is_usable(&response)) else {
            return Ok(response);
        };
        attempts += 1;
        if attempts == ATTEMPTS_MAX {
            let (partition, cause) = (error.partition, &error.message);
            let message = format!("cannot search {topic}-{partition}: {cause}");
            let next = format!("trimaran topic describe {topic}");
            return Err(Failure::failed(message).try_next(next));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn is_progress(response: &SearchResponse) -> bool {
    response.stopped_by != SearchStop::Error || !response.scanned.is_empty()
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

/// Creates a bar that is drawn only if standard error is a terminal.
fn progress_bar() -> ProgressBar {
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{bar:30} {percent}%  {msg}") {
        bar.set_style(style);
    }
    bar
}

/// The offsets of one partition: those from `start` to `position` are scanned or deleted, and those
/// from `position` to `end` are not scanned yet.
#[derive(Debug)]
struct PartitionProgress {
    start: Offset,
    position: Offset,
    end: Offset,
    /// The offsets that were deleted before they could be scanned, in ascending order.
    deleted: Vec<Range<Offset>>,
}

impl PartitionProgress {
    /// Adopts the range to which the broker has resolved a request.
    fn set_range(&mut self, range: &ResolvedRange, from: Offset) {
        // Only `--follow` extends the end. The broker also raises it to a later log start offset.
        self.end = match self.position < self.end {
            true => self.end.min(range.end),
            false => range.end,
        };
        if self.position < from {
            self.start = range.start.min(from);
            self.position = self.start;
        } else if range.start < self.position {
            // The log has been truncated.
            self.start = self.start.min(range.start);
            self.position = range.start;
            self.deleted.retain(|gap| gap.end <= range.start);
        }
    }

    /// Records that the offsets from the position up to `offset` no longer exist.
    fn skip_deleted(&mut self, offset: Offset) {
        if offset <= self.position {
            return;
        }
        match self.deleted.last_mut() {
            Some(gap) if gap.end == self.position => gap.end = offset,
            _ => self.deleted.push(self.position..offset),
        }
        self.position = offset;
    }

    /// Describes each non-empty part of the range.
    fn describe(&self) -> Vec<String> {
        let mut parts = Vec::new();
        let mut add = |prefix: &str, start: Offset, end: Offset, suffix: &str| {
            if start < end {
                parts.push(format!("{prefix}offsets {start} to {}{suffix}", end.0 - 1));
            }
        };
        let mut start = self.start;
        for gap in &self.deleted {
            add("scanned ", start, gap.start, "");
            add(
                "",
                gap.start,
                gap.end,
                " were deleted before they could be scanned",
            );
            start = gap.end;
        }
        add("scanned ", start, self.position, "");
        add("did not scan ", self.position, self.end, "");
        parts
    }
}

/// What all requests so far have scanned.
#[derive(Debug)]
struct Progress {
    partitions: BTreeMap<PartitionIndex, PartitionProgress>,
    /// The offset that `--from` names, or 0. A partition may not have reached it yet.
    from: Offset,
    records: usize,
    matches: usize,
}

impl Progress {
    fn new(ranges: &[ResolvedRange], from: Offset) -> Self {
        let partitions = ranges.iter().map(|range| {
            let progress = PartitionProgress {
                start: range.start,
                position: range.start,
                end: range.end,
                deleted: Vec::new(),
            };
            (range.partition, progress)
        });
        Self {
            partitions: partitions.collect(),
            from,
            records: 0,
            matches: 0,
        }
    }

    fn add(&mut self, response: &SearchResponse) {
        self.records += usize::try_from(response.scanned_records).unwrap_or_default();
        self.matches += response.records.len();
        for range in &response.ranges {
            if let Some(partition) = self.partitions.get_mut(&range.partition) {
                partition.set_range(range, self.from);
            }
        }
        for range in &response.scanned {
            if let Some(partition) = self.partitions.get_mut(&range.partition) {
                partition.skip_deleted(range.start);
                partition.position = range.end;
            }
        }
        // Offsets that are neither scanned nor remaining have been deleted.
        let remaining = response.remaining.iter();
        let next: BTreeMap<_, _> = remaining.map(|it| (it.partition, it.start)).collect();
        for range in &response.ranges {
            if let Some(partition) = self.partitions.get_mut(&range.partition) {
                let next = next.get(&range.partition).copied().flatten();
                partition.skip_deleted(next.unwrap_or(partition.end));
            }
        }
    }

    /// Returns the ranges of the records that have been appended since the last request.
    fn ranges_after_end(&self) -> Vec<SearchRange> {
        let partitions = self.partitions.iter();
        let ranges = partitions.map(|(partition, progress)| SearchRange {
            partition: *partition,
            start: Some(progress.end.max(self.from)),
            end: None,
        });
        ranges.collect()
    }

    fn show(&self, bar: &ProgressBar) {
        let partitions = || self.partitions.values();
        let total = partitions().map(|it| it.end.0.abs_diff(it.start.0));
        let scanned = partitions().map(|it| it.position.0.abs_diff(it.start.0));
        bar.set_length(total.sum());
        bar.set_position(scanned.sum());
        bar.set_message(self.totals());
    }

    fn totals(&self) -> String {
        let (matches, records) = (grouped(self.matches), grouped(self.records));
        format!("{matches} of {records} scanned records matched")
    }

    /// Returns the totals, and one line for each partition that had offsets to scan.
    fn report(&self) -> String {
        let mut lines = vec![self.totals()];
        for (partition, progress) in &self.partitions {
            let parts = progress.describe();
            if !parts.is_empty() {
                lines.push(format!("partition {partition}: {}", parts.join(", ")));
            }
        }
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(start: i64, end: i64) -> ResolvedRange {
        ResolvedRange {
            partition: PartitionIndex(0),
            start: Offset(start),
            end: Offset(end),
        }
    }

    /// Returns a response that has scanned the offsets of `range` below `position`.
    fn response(range: ResolvedRange, position: i64) -> SearchResponse {
        let (mut scanned, mut remaining) = (range, range);
        (scanned.end, remaining.start) = (Offset(position), Offset(position));
        let non_empty = |part: ResolvedRange| (part.start < part.end).then_some(part);
        SearchResponse {
            records: Vec::new(),
            ranges: vec![range],
            scanned: Vec::from_iter(non_empty(scanned)),
            remaining: Vec::from_iter(non_empty(remaining).map(SearchRange::from)),
            scanned_records: 0,
            scanned_bytes: 0,
            stopped_by: SearchStop::Budget,
            errors: Vec::new(),
        }
    }

    #[test]
    fn deleted_offsets_are_reported_up_to_the_original_end() {
        let mut progress = Progress::new(&[range(0, 100)], Offset(0));
        progress.add(&response(range(0, 100), 10));
        progress.add(&response(range(40, 100), 50));
        progress.add(&response(range(150, 150), 150));
        let expected = [
            "scanned offsets 0 to 9",
            "offsets 10 to 39 were deleted before they could be scanned",
            "scanned offsets 40 to 49",
            "offsets 50 to 99 were deleted before they could be scanned",
        ];
        assert_eq!(progress.partitions[&PartitionIndex(0)].describe(), expected);
    }

    #[test]
    fn follow_waits_for_a_start_offset_beyond_the_end() {
        let mut progress = Progress::new(&[range(5, 5)], Offset(20));
        progress.add(&response(range(8, 8), 8));
        assert_eq!(progress.ranges_after_end()[0].start, Some(Offset(20)));
        progress.add(&response(range(20, 25), 25));
        assert_eq!(progress.ranges_after_end()[0].start, Some(Offset(25)));
        let parts = progress.partitions[&PartitionIndex(0)].describe();
        assert_eq!(parts, ["scanned offsets 20 to 24"]);
    }
}
