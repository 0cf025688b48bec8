//! Tests the pure parts of the search together, on logs in memory.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use trimaran_api::replica::{AbortedRange, Isolation};
use trimaran_api::rest::search::{
    ResolvedRange, SearchDirection, SearchFilter, SearchRequest, SearchResponse, SearchStop,
};
use trimaran_records::{
    BatchBuilder, BatchProducer, Codec, DecompressLimits, EndMarker, RecordBatch, TimestampType,
    TransactionEnd, compress,
};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp};

use super::merge::{Merge, ReadOutcome};
use super::query::Query;
use super::scan::{Window, scan};
use crate::records::PartitionRecords;

const DIRECTIONS: [SearchDirection; 2] = [SearchDirection::Forward, SearchDirection::Backward];

/// A record that a `read_committed` consumer sees.
struct VisibleRecord {
    offset: i64,
    is_hit: bool,
}

#[derive(Default)]
struct Log {
    batches: Vec<RecordBatch>,
    aborted: Vec<AbortedRange>,
    visible: Vec<VisibleRecord>,
    start: i64,
    end: i64,
    is_offline: bool,
    /// The base offset of a batch whose header is invalid.
    damaged: Option<i64>,
}

impl Log {
    /// Generates a log with offset gaps, compressed batches and aborted transactions.
    fn random(rng: &mut StdRng, has_ordered_times: bool) -> Self {
        let (mut log, mut time) = (Self::default(), 0_i64);
        for _ in 0..rng.random_range(0..12_u32) {
            let mut builder = BatchBuilder::new(TimestampType::CreateTime);
            let is_aborted = rng.random_bool(0.2);
            if is_aborted {
                builder = builder.transactional().producer(BatchProducer {
                    id: ProducerId(1),
                    epoch: ProducerEpoch(0),
                    base_sequence: 0,
                });
            }
            let first = log.end;
            for offset in first..first + rng.random_range(1..8_i64) {
                time += rng.random_range(if has_ordered_times { 0..4_i64 } else { -9..9 });
                let is_hit = rng.random_bool(0.4);
                let value = if is_hit { "hit" } else { "miss" }.as_bytes();
                let timestamp = Timestamp(1_000 + time);
                builder.push(timestamp, None, Some(value), &[]).unwrap();
                if !is_aborted {
                    log.visible.push(VisibleRecord { offset, is_hit });
                }
            }
            let mut batch = builder.build().unwrap();
            if rng.random_bool(0.3) {
                batch = compress(&batch, Codec::Lz4, &DecompressLimits::default()).unwrap();
            }
            log.append(batch);
            if is_aborted {
                log.abort(first);
            }
            if rng.random_bool(0.2) {
                log.end += rng.random_range(1..100_000_i64);
            }
        }
        log
    }

    /// Creates a log with `count` batches of one record, whose timestamp is its offset.
    fn of_single_records(count: i64) -> Self {
        let mut log = Self::default();
        for time in 0..count {
            let mut builder = BatchBuilder::new(TimestampType::CreateTime);
            builder.push(Timestamp(time), None, None, &[]).unwrap();
            log.append(builder.build().unwrap());
        }
        log
    }

    fn append(&mut self, batch: RecordBatch) {
        let batch = batch.stamped(Offset(self.end), LeaderEpoch(0));
        self.end = batch.header().next_offset().0;
        self.batches.push(batch);
    }

    fn abort(&mut self, first: i64) {
        self.aborted.push(AbortedRange {
            producer: ProducerId(1),
            first: Offset(first),
            last: Offset(self.end),
        });
        let marker = EndMarker {
            end: TransactionEnd::Abort,
            coordinator_epoch: 0,
            timestamp: Timestamp(1_000_000),
        };
        self.append(marker.to_batch(ProducerId(1), ProducerEpoch(0)));
    }

    /// Reads whole batches as a leader does, and scans them.
    fn read(&self, query: &Query, window: &Window) -> ReadOutcome {
        if self.is_offline {
            return ReadOutcome::Failed("offline".to_owned());
        }
        if window.from < self.start {
            return ReadOutcome::Deleted(Offset(self.start));
        }
        let mut bytes: Vec<u8> = Vec::new();
        let batches = self.batches.iter();
        for batch in batches.filter(|it| it.header().next_offset().0 > window.from) {
            if !bytes.is_empty() && bytes.len() + batch.bytes().len() > window.bytes_max {
                break;
            }
            let magic_position = bytes.len() + 16;
            bytes.extend_from_slice(batch.bytes());
            if self.damaged == Some(batch.header().base_offset.0) {
                bytes[magic_position] = 0xff;
            }
        }
        let records = PartitionRecords {
            bytes: bytes.into(),
            high_watermark: Offset(self.end),
            last_stable: Offset(self.end),
            aborted: self.aborted.clone(),
            log_start: Offset(self.start),
            lost_from: None,
            leader_epoch: LeaderEpoch(0),
        };
        ReadOutcome::Scanned(scan(query, window, &records, None))
    }
}

fn range(partition: u32, start: i64, end: i64) -> ResolvedRange {
    ResolvedRange {
        partition: PartitionIndex(partition),
        start: Offset(start),
        end: Offset(end),
    }
}

fn new_query(direction: SearchDirection, limit: u32) -> Query {
    let request = SearchRequest {
        direction,
        limit: Some(limit),
        isolation_level: Isolation::ReadCommitted,
        ..SearchRequest::default()
    };
    Query::new(&request).unwrap()
}

fn search(logs: &[Log], query: &Arc<Query>, ranges: &[ResolvedRange]) -> SearchResponse {
    let mut merge = Merge::new(Arc::clone(query), ranges);
    loop {
        let windows = merge.next_windows(3, Duration::ZERO);
        if windows.is_empty() {
            return merge.finish();
        }
        for window in &windows {
            let log = &logs[window.partition.0 as usize];
            merge.apply(window, log.read(query, window));
        }
    }
}

fn offsets(response: &SearchResponse) -> Vec<i64> {
    response.records.iter().map(|it| it.offset.0).collect()
}

fn remaining(response: &SearchResponse) -> Vec<ResolvedRange> {
    let ranges = response.remaining.iter();
    ranges
        .map(|it| range(it.partition.0, it.start.unwrap().0, it.end.unwrap().0))
        .collect()
}

/// Checks that `scanned` and `remaining` divide each range, and that the records and their count are
/// those of `scanned`, in the order of the search.
fn check_page(logs: &[Log], query: &Query, response: &SearchResponse) {
    let (remaining, mut scanned_records) = (remaining(response), 0);
    for whole in &response.ranges {
        let is_own = |it: &&ResolvedRange| it.partition == whole.partition;
        let scanned = response.scanned.iter().find(is_own);
        let mut parts = [scanned, remaining.iter().find(is_own)];
        if query.is_backward() {
            parts.reverse();
        }
        let mut position = whole.start;
        for part in parts.into_iter().flatten() {
            assert!(part.start == position && part.start < part.end);
            position = part.end;
        }
        assert_eq!(position, whole.end);

        let scanned = scanned.map_or(0..0, |it| it.start.0..it.end.0);
        let visible = logs[whole.partition.0 as usize].visible.iter();
        let visible = visible.filter(|it| scanned.contains(&it.offset));
        scanned_records += visible.clone().count() as u64;
        let hits = visible.filter(|it| it.is_hit || query.filters.is_empty());
        let mut expected: Vec<i64> = hits.map(|it| it.offset).collect();
        if query.is_backward() {
            expected.reverse();
        }
        let records = response.records.iter();
        let records = records.filter(|it| it.partition == whole.partition);
        assert_eq!(records.map(|it| it.offset.0).collect::<Vec<_>>(), expected);
    }
    assert_eq!(response.scanned_records, scanned_records);
    assert!(response.records.len() <= query.limit);
    assert!(response.errors.is_empty(), "{:?}", response.errors);
    assert_eq!(response.stopped_by == SearchStop::End, remaining.is_empty());
    assert!(remaining.is_empty() || !response.scanned.is_empty());
}

#[test]
fn paging_returns_every_match_exactly_once() {
    for seed in 0..1_000 {
        println!("seed {seed}");
        let mut rng = StdRng::seed_from_u64(seed);
        let has_ordered_times = rng.random_bool(0.5);
        let (mut logs, mut ranges) = (Vec::new(), Vec::new());
        for partition in 0..rng.random_range(1..6_u32) {
            let log = Log::random(&mut rng, has_ordered_times);
            let start = log.end.min(rng.random_range(0..5_i64));
            let end = start.max(log.end - rng.random_range(0..5_i64));
            ranges.push(range(partition, start, end));
            logs.push(log);
        }
        let request = SearchRequest {
            direction: DIRECTIONS[usize::from(rng.random_bool(0.5))],
            filters: Vec::from_iter(rng.random_bool(0.5).then(|| SearchFilter::Text {
                text: "hit".to_owned(),
            })),
            limit: Some(rng.random_range(1..12_u32)),
            max_scan_bytes: rng.random_bool(0.7).then(|| rng.random_range(0..600_u64)),
            isolation_level: Isolation::ReadCommitted,
            ..SearchRequest::default()
        };
        let query = Arc::new(Query {
            response_bytes_max: rng.random_range(1..4_000_usize),
            ..Query::new(&request).unwrap()
        });
        let mut times: Vec<i64> = Vec::new();
        while !ranges.is_empty() {
            let response = search(&logs, &query, &ranges);
            assert_eq!(response.ranges, ranges);
            check_page(&logs, &query, &response);
            times.extend(response.records.iter().map(|it| it.timestamp.0));
            ranges = remaining(&response);
        }
        if query.is_backward() {
            times.reverse();
        }
        if has_ordered_times && query.filters.is_empty() {
            assert!(times.is_sorted(), "{times:?}");
        }
    }
}

#[test]
fn newest_records_are_found_without_scanning_whole_partitions() {
    let logs = [1_000, 1_002, 500].map(Log::of_single_records);
    let ranges = [range(0, 0, 1_000), range(1, 0, 1_002), range(2, 0, 500)];
    let query = Arc::new(new_query(SearchDirection::Backward, 4));
    let response = search(&logs, &query, &ranges);
    assert_eq!(offsets(&response), [1_001, 1_000, 999, 999]);
    assert_eq!(response.stopped_by, SearchStop::Limit);
    assert!(response.scanned_bytes < 500, "{}", response.scanned_bytes);
}

#[test]
fn limit_of_zero_only_reports_the_ranges() {
    let query = Arc::new(new_query(SearchDirection::Forward, 0));
    let response = search(&[Log::of_single_records(3)], &query, &[range(0, 0, 3)]);
    assert_eq!(remaining(&response), [range(0, 0, 3)]);
    assert_eq!(response.scanned_bytes, 0);
    assert_eq!(response.stopped_by, SearchStop::Limit);
}

#[test]
fn records_deleted_during_the_search_are_skipped() {
    let logs = [Log {
        start: 7,
        ..Log::of_single_records(9)
    }];
    for (direction, expected) in DIRECTIONS.into_iter().zip([[7, 8], [8, 7]]) {
        let query = Arc::new(new_query(direction, 10));
        let response = search(&logs, &query, &[range(0, 0, 9)]);
        assert_eq!(offsets(&response), expected);
        assert_eq!(response.scanned, [range(0, 7, 9)]);
        assert_eq!(response.stopped_by, SearchStop::End);
    }
}

/// Starts a forward search of nine records, and scans the first one.
fn merge_after_one_record(log: &Log, query: &Arc<Query>) -> Merge {
    let mut merge = Merge::new(Arc::clone(query), &[range(0, 0, 9)]);
    let mut window = merge.next_windows(1, Duration::ZERO).remove(0);
    window.bytes_max = 1;
    merge.apply(&window, log.read(query, &window));
    merge
}

#[test]
fn deleted_offsets_are_neither_scanned_nor_remaining() {
    let mut log = Log::of_single_records(9);
    let query = Arc::new(new_query(SearchDirection::Forward, 2));
    let mut merge = merge_after_one_record(&log, &query);
    log.start = 5;
    while let Some(window) = merge.next_windows(1, Duration::ZERO).pop() {
        merge.apply(&window, log.read(&query, &window));
    }
    let response = merge.finish();
    assert_eq!(response.scanned, [range(0, 0, 1), range(0, 5, 6)]);
    assert_eq!(remaining(&response), [range(0, 6, 9)]);
}

#[test]
fn exhausted_budget_stops_the_request() {
    let query = Arc::new(new_query(SearchDirection::Forward, 10));
    let mut merge = merge_after_one_record(&Log::of_single_records(9), &query);
    merge.exhaust_budget();
    assert!(merge.next_windows(1, Duration::ZERO).is_empty());
    assert_eq!(merge.finish().stopped_by, SearchStop::Budget);
}

#[test]
fn timeout_is_an_error_only_without_progress() {
    let query = Arc::new(new_query(SearchDirection::Forward, 10));
    let advanced = merge_after_one_record(&Log::of_single_records(9), &query);
    let unread = Merge::new(query, &[range(0, 0, 9)]);
    for (mut merge, expected) in [(advanced, SearchStop::Budget), (unread, SearchStop::Error)] {
        merge.time_out("late");
        assert_eq!(merge.finish().stopped_by, expected);
    }
}

#[test]
fn backward_search_returns_the_records_after_a_damaged_batch() {
    let logs = [Log {
        damaged: Some(4),
        ..Log::of_single_records(9)
    }];
    let query = Arc::new(new_query(SearchDirection::Backward, 10));
    let response = search(&logs, &query, &[range(0, 0, 9)]);
    assert_eq!(offsets(&response), [8, 7, 6, 5]);
    assert_eq!(remaining(&response), [range(0, 0, 5)]);
    assert_eq!(response.stopped_by, SearchStop::Error);
}

#[test]
fn unreadable_partitions_remain_while_the_others_are_searched() {
    let mut logs = [2, 2, 0].map(Log::of_single_records);
    logs[0].is_offline = true;
    // The leader of partition 2 has fewer records than were resolved.
    let ranges = [range(0, 0, 2), range(1, 0, 2), range(2, 0, 2)];
    for direction in DIRECTIONS {
        let response = search(&logs, &Arc::new(new_query(direction, 10)), &ranges);
        assert_eq!(response.scanned, [ranges[1]]);
        assert_eq!(remaining(&response), [ranges[0], ranges[2]]);
        assert_eq!(response.errors.len(), 2);
        assert_eq!(response.stopped_by, SearchStop::Error);
    }
}

#[test]
fn truncation_bounds_the_number_and_the_names_of_headers() {
    let name = "n".repeat(1_100);
    let headers: Vec<(&str, Option<&[u8]>)> = vec![(name.as_str(), None); 1_002];
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder.push(Timestamp(1), None, None, &headers).unwrap();
    let mut logs = [Log::default()];
    logs[0].append(builder.build().unwrap());
    for (field_bytes_max, expected) in [
        (Some(4), (1_000, 1_024, Some(2))),
        (None, (1_002, 1_100, None)),
    ] {
        let query = Arc::new(Query {
            field_bytes_max,
            ..new_query(SearchDirection::Forward, 1)
        });
        let response = search(&logs, &query, &[range(0, 0, 1)]);
        let record = &response.records[0];
        let (count, name_bytes) = (record.headers.len(), record.headers[0].name.len());
        assert_eq!((count, name_bytes, record.omitted_headers), expected);
    }
}
