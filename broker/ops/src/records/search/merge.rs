//! [`Merge`]: decides which partitions to read, and merges their matches by timestamp.
//!
//! It retains only the matches that fit into one response, however many partitions there are. When
//! an earlier match displaces a later one, the later one's partition counts as scanned only up to
//! that match, so that the next request finds it again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use trimaran_api::rest::search::{ResolvedRange, SearchPartitionError, SearchResponse, SearchStop};
use trimaran_types::{Offset, Timestamp};

use super::cursor::Cursor;
use super::query::Query;
use super::scan::{Chunk, Match, Window};

/// The position of a partition in the merged order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// A timestamp, inverted in a backward search, or `None` before the first record.
    time: Option<i64>,
    cursor: usize,
}

/// A match's rank and its ordinal within its partition.
type MatchKey = (Rank, u64);

/// One partition of the merge.
#[derive(Debug)]
struct Source {
    cursor: Cursor,
    /// The latest time of any match so far. A match is ranked by this time instead of its own, which
    /// keeps a partition in offset order even if its timestamps are not.
    match_time: Option<i64>,
    /// The time of the last record that was scanned.
    scan_time: Option<i64>,
    /// Whether a batch has been scanned. The first reads may cover only a gap in the offsets.
    has_scanned_batch: bool,
}

/// The state of one search request.
#[derive(Debug)]
pub(super) struct Merge {
    query: Arc<Query>,
    sources: Vec<Source>,
    /// The readable partitions that have no read in flight. Those without a scanned batch come first.
    queue: BinaryHeap<Reverse<(bool, Rank)>>,
    matches: BTreeMap<MatchKey, Match>,
    match_bytes: usize,
    /// The earliest match that was omitted. No later match may be returned.
    cutoff: Option<MatchKey>,
    scanned_bytes: u64,
    has_advanced: bool,
    is_budget_exhausted: bool,
}

/// The outcome of reading a window.
#[derive(Debug)]
pub(super) enum ReadOutcome {
    Scanned(Chunk),
    /// The log now starts at this offset, which is after the start of the read.
    Deleted(Offset),
    /// The partition cannot be read, for this reason.
    Failed(String),
    /// The broker had no memory for the read, which may be repeated.
    Postponed,
}

impl Merge {
    /// Starts a search of `ranges`, which must belong to different partitions.
    pub(super) fn new(query: Arc<Query>, ranges: &[ResolvedRange]) -> Self {
        let partitions = ranges.iter().filter(|it| it.start < it.end).count();
        let sources = ranges.iter().map(|range| Source {
            cursor: Cursor::new(&query, *range, partitions),
            match_time: None,
            scan_time: None,
            has_scanned_batch: false,
        });
        let sources = sources.collect();
        let mut merge = Self {
            query,
            sources,
            queue: BinaryHeap::new(),
            matches: BTreeMap::new(),
            match_bytes: 0,
            cutoff: None,
            scanned_bytes: 0,
            has_advanced: false,
            is_budget_exhausted: false,
        };
        for index in 0..ranges.len() {
            merge.enqueue(index);
        }
        merge
    }

    /// Returns the size of the retained matches.
    pub(super) const fn match_bytes(&self) -> usize {
        self.match_bytes
    }

    /// Returns whether stopping now would leave less to scan than the request began with.
    pub(super) const fn has_advanced(&self) -> bool {
        self.has_advanced
    }

    /// Makes the request stop as if it had used its budget.
    pub(super) const fn exhaust_budget(&mut self) {
        self.is_budget_exhausted = true;
    }

    /// Fails the unread partitions if the request has made no progress, because a client would repeat
    /// it forever after a stop at the budget.
    pub(super) fn time_out(&mut self, message: &str) {
        if !self.has_advanced {
            for Reverse((_, rank)) in self.queue.drain() {
                self.sources[rank.cursor].cursor.error = Some(message.to_owned());
            }
        }
    }

    /// Returns up to `count` reads, or none if the request should stop. The caller passes the outcome
    /// of each read to [`Merge::apply`] before it calls this method again.
    pub(super) fn next_windows(&mut self, count: usize, elapsed: Duration) -> Vec<Window> {
        let mut windows = Vec::new();
        if self.is_over_budget(elapsed) {
            return windows;
        }
        let mut planned_bytes = self.scanned_bytes;
        while windows.len() < count
            && let Some((_, rank)) = self.next_needed()
        {
            self.queue.pop();
            let window = self.sources[rank.cursor].cursor.window(rank.cursor);
            planned_bytes += window.bytes_max as u64;
            windows.push(window);
            if planned_bytes >= self.query.scan_bytes_max && !self.query.filters.is_empty() {
                break;
            }
        }
        windows
    }

    fn is_over_budget(&self, elapsed: Duration) -> bool {
        let is_spent = self.is_budget_exhausted
            || self.scanned_bytes >= self.query.scan_bytes_max
            || elapsed >= self.query.scan_time_max;
        // Without filters the order is exact, which requires a batch from every partition.
        let needs_first_read =
            self.query.filters.is_empty() && matches!(self.next_needed(), Some((false, _)));
        is_spent && self.has_advanced && !needs_first_read
    }

    /// Returns the first entry of the queue, if that partition may still contribute to the response.
    fn next_needed(&self) -> Option<(bool, Rank)> {
        let Reverse((has_scanned_batch, rank)) = *self.queue.peek()?;
        let threshold = match self.matches.len() >= self.query.limit {
            true => Some(*self.matches.last_key_value()?.0),
            false => self.cutoff,
        };
        let is_needed = threshold.is_none_or(|(threshold, _)| rank < threshold);
        is_needed.then_some((has_scanned_batch, rank))
    }

    fn enqueue(&mut self, index: usize) {
        let source = &self.sources[index];
        if source.cursor.is_readable() {
            let rank = Rank {
                time: source.match_time.max(source.scan_time),
                cursor: index,
            };
            let entry = (source.has_scanned_batch, rank);
            self.queue.push(Reverse(entry));
        }
    }

    /// Records the outcome of a read.
    pub(super) fn apply(&mut self, window: &Window, outcome: ReadOutcome) {
        let index = window.cursor;
        match outcome {
            ReadOutcome::Scanned(chunk) => self.add_chunk(window, chunk),
            ReadOutcome::Deleted(start) => self.sources[index].cursor.skip_deleted(start),
            ReadOutcome::Failed(message) => self.sources[index].cursor.error = Some(message),
            ReadOutcome::Postponed => {}
        }
        self.has_advanced |= self.sources[index].cursor.has_advanced();
        self.enqueue(index);
    }

    fn add_chunk(&mut self, window: &Window, chunk: Chunk) {
        let is_backward = self.query.is_backward();
        // The bitwise complement reverses the order and, unlike negation, cannot overflow.
        let to_time = |time: Timestamp| if is_backward { !time.0 } else { time.0 };
        let source = &mut self.sources[window.cursor];
        let preceding = source.cursor.records;
        source.cursor.advance(window, &chunk);
        source.scan_time = chunk.last_timestamp.map(to_time).or(source.scan_time);
        source.has_scanned_batch |= chunk.scanned_bytes > 0;
        self.scanned_bytes += chunk.scanned_bytes as u64;
        self.match_bytes += chunk.match_bytes;
        for found in chunk.matches {
            source.match_time = source.match_time.max(Some(to_time(found.record.timestamp)));
            let rank = Rank {
                time: source.match_time,
                cursor: window.cursor,
            };
            let key = (rank, preceding + found.ordinal);
            self.matches.insert(key, found);
        }
        while let Some(last) = self.last_key()
            && (self.matches.len() > self.query.limit
                || (self.matches.len() > 1 && self.match_bytes > self.query.response_bytes_max)
                || self.cutoff.is_some_and(|cutoff| last > cutoff))
        {
            self.cutoff = Some(self.cutoff.map_or(last, |cutoff| cutoff.min(last)));
            self.omit_last();
        }
    }

    fn last_key(&self) -> Option<MatchKey> {
        self.matches.last_key_value().map(|(key, _)| *key)
    }

    fn omit_last(&mut self) {
        if let Some(((rank, ordinal), found)) = self.matches.pop_last() {
            self.match_bytes -= found.bytes;
            let cursor = &mut self.sources[rank.cursor].cursor;
            cursor.omit(ordinal, found.record.offset);
        }
    }

    /// Builds the response.
    pub(super) fn finish(mut self) -> SearchResponse {
        let unfinished = self.next_needed();
        if self.query.filters.is_empty()
            && let Some((true, next)) = unfinished
        {
            // Unscanned records may precede these matches.
            while self.last_key().is_some_and(|(rank, _)| rank > next) {
                self.omit_last();
            }
        }
        let mut response = SearchResponse {
            records: self.matches.into_values().map(|it| it.record).collect(),
            ranges: Vec::new(),
            scanned: Vec::new(),
            remaining: Vec::new(),
            scanned_records: 0,
            scanned_bytes: self.scanned_bytes,
            stopped_by: SearchStop::End,
            errors: Vec::new(),
            leader_epochs: Vec::new(),
            topic_id: None,
        };
        let mut can_continue = false;
        for Source { cursor, .. } in self.sources {
            let (scanned, remaining) = cursor.split();
            response.ranges.push(cursor.range);
            response.scanned_records += cursor.scanned_records();
            response.scanned.extend(scanned);
            if remaining.start < remaining.end {
                response.remaining.push(remaining.into());
                can_continue |= !cursor.is_blocked();
            }
            let partition = cursor.partition();
            if let Some(message) = cursor.error {
                let error = SearchPartitionError { partition, message };
                response.errors.push(error);
            }
        }
        response.stopped_by = match can_continue {
            true if unfinished.is_some() => SearchStop::Budget,
            true => SearchStop::Limit,
            false if response.remaining.is_empty() => SearchStop::End,
            false => SearchStop::Error,
        };
        response
    }
}
