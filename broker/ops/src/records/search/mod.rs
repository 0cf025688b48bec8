//! Searches a topic for the records that match filters, in steps that keep no state in the broker.
//!
//! `query`, `filter`, `json_path`, `scan`, `cursor` and `merge` are pure. This module executes the
//! reads that `merge` requests, through `leaders`, and scans them on the codec threads.

mod cursor;
pub(super) mod filter;
mod json_path;
mod leaders;
mod merge;
mod query;
mod scan;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, timeout_at};
use trimaran_api::rest::search::{
    ResolvedRange, SearchPartitionError, SearchRange, SearchRequest, SearchResponse, SearchStop,
};
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_data_plane::byte_budget::ByteBudget;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::TopicImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::quota::QuotaKind;
use trimaran_types::{KafkaError, PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName};

use self::leaders::Leaders;
use self::merge::{Merge, ReadOutcome};
use self::query::{Query, SCAN_TIME_MAX};
use self::scan::{Window, scan};
use super::read::scan_batch_headers;
use crate::records::RecordOps;
use crate::schemas::{RecordSchemas, SchemaScope};
use crate::security::Allowance;
use crate::{ByteShare, OpError, OpResult, RequestContext};

/// The number of partitions whose offsets a request queries concurrently.
const CONCURRENT_OFFSET_QUERIES: usize = 32;
/// The number of partitions that a request reads concurrently.
const CONCURRENT_READS: usize = 8;

impl RecordOps {
    /// Performs one step of a search, and returns the [`SearchResponse`] as JSON. Partitions that
    /// cannot be read are reported in the response.
    ///
    /// # Errors
    /// Fails without Read on the topic, if the request is invalid, if the topic or a partition is
    /// unknown, or if the response budget allows no progress.
    pub async fn search_records(
        &self,
        context: &RequestContext,
        name: &TopicName,
        request: SearchRequest,
    ) -> OpResult<Vec<u8>> {
        self.authorizer
            .require_on_topic(context, Operation::Read, name.as_str())?;
        let query = Query::new(&request).map_err(invalid_request)?;
        let topic = self.topics.resolve_topic(name).await?;
        let requested = request.ranges.unwrap_or_else(|| all_ranges(topic.topic()));
        let mut partitions = BTreeSet::new();
        for range in &requested {
            topic.partition(range.partition)?;
            if !partitions.insert(range.partition) {
                return Err(invalid_request(format!(
                    "`ranges` lists partition {} more than once; give one range per partition",
                    range.partition
                )));
            }
        }
        let search = Search {
            context,
            topic_id: topic.topic().topic_id,
            ops: self,
            memory: self.memory.for_responses(&context.principal),
            leaders: Leaders::new(self, topic.topic().topic_id, query.isolation),
            query: Arc::new(Query {
                decoded_topic: request.decode.then(|| topic.topic().name.clone()),
                ..query
            }),
            schemas: request
                .decode
                .then(|| SchemaScope::new(&self.schemas, context)),
            deadline: Instant::now() + SCAN_TIME_MAX,
            byte_quota: self
                .security
                .allowance(context, QuotaKind::ConsumerByteRate),
            time_quota: self
                .security
                .allowance(context, QuotaKind::RequestPercentage),
        };
        let (ranges, unresolved) = search.resolve(requested, request.from_time).await;
        let merge = search.scan_ranges(&ranges).await?;
        // The permission may have been revoked during the scan.
        self.authorizer.reject_if_denied(
            context,
            Operation::Read,
            Resource::topic(name.as_str()),
        )?;
        let share = search.reserve(merge.match_bytes())?;
        let effort = CodecWork::json_effort(merge.match_bytes());
        let mut response = merge.finish();
        response.leader_epochs = search.leaders.epochs_of(&response.ranges);
        response.topic_id = Some(search.topic_id);
        add_unresolved(&mut response, unresolved);
        for record in &response.records {
            search.count(record.partition, 1, 0);
        }
        let encode = move || {
            let _share = share;
            serde_json::to_vec(&response)
        };
        let json = self.codecs.run(effort, encode).await?;
        json.map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))
    }
}

/// The context of one request.
struct Search<'a> {
    ops: &'a RecordOps,
    memory: Arc<ByteBudget>,
    leaders: Leaders<'a>,
    query: Arc<Query>,
    /// The registry, if the request asks for decoding.
    schemas: Option<SchemaScope<'a>>,
    deadline: Instant,
    byte_quota: Option<Allowance>,
    time_quota: Option<Allowance>,
    context: &'a RequestContext,
    topic_id: TopicId,
}

impl Search<'_> {
    /// Returns the resolved ranges, and the ranges whose leaders did not report their offsets.
    async fn resolve(
        &self,
        requested: Vec<SearchRange>,
        from_time: Option<Timestamp>,
    ) -> (Vec<ResolvedRange>, Vec<(SearchRange, OpError)>) {
        let resolve = |range: SearchRange| async move {
            let result = timeout_at(self.deadline, self.leaders.resolve(range, from_time)).await;
            (range, result.unwrap_or_else(|_| Err(deadline_error())))
        };
        let queries = stream::iter(requested).map(resolve);
        let mut results = queries.buffered(CONCURRENT_OFFSET_QUERIES).boxed();
        let (mut resolved, mut unresolved) = (Vec::new(), Vec::new());
        while let Some((requested, result)) = results.next().await {
            match result {
                Ok(range) => resolved.push(range),
                Err(error) => unresolved.push((requested, error)),
            }
        }
        (resolved, unresolved)
    }

    /// Reads and scans until the merge needs no more reads, the response budget is exhausted, or
    /// the deadline has passed. The first round starts even after the deadline.
    async fn scan_ranges(&self, ranges: &[ResolvedRange]) -> OpResult<Merge> {
        let started = Instant::now();
        let mut merge = Merge::new(Arc::clone(&self.query), ranges);
        let mut retained = self.memory.share();
        let mut concurrency = CONCURRENT_READS;
        loop {
            let windows = merge.next_windows(concurrency, started.elapsed());
            if windows.is_empty() {
                return Ok(merge);
            }
            let reads: Vec<_> = windows.iter().map(|it| self.scan_window(it)).collect();
            let results = join_all(reads).await;
            let mut memory_error = None;
            for (window, result) in windows.iter().zip(results) {
                match result {
                    Ok((outcome, _share)) => merge.apply(window, outcome),
                    Err(error) => {
                        merge.apply(window, ReadOutcome::Postponed);
                        memory_error = Some(error);
                    }
                }
            }
            match memory_error {
                // The concurrent reads of this request may have exhausted the budget themselves.
                Some(_) if windows.len() > 1 => concurrency = 1,
                Some(_) if merge.has_advanced() => return Ok(merge),
                Some(error) => return Err(error),
                None => {}
            }
            let retained_bytes = merge.match_bytes().min(self.query.response_bytes_max);
            if !retained.resize(retained_bytes) && merge.has_advanced() {
                return Ok(merge);
            }
            if Instant::now() >= self.deadline {
                merge.time_out(&deadline_error().message);
                return Ok(merge);
            }
            if self.is_throttled() {
                merge.exhaust_budget();
            }
        }
    }

    fn count(&self, partition: PartitionIndex, records: usize, bytes: usize) {
        self.ops.traffic.fetched(
            self.context,
            TopicIdPartition {
                topic_id: self.topic_id,
                partition,
            },
            records,
            bytes,
        );
    }

    /// Returns whether the caller has exceeded a quota.
    fn is_throttled(&self) -> bool {
        let mut quotas = self.byte_quota.iter().chain(&self.time_quota);
        quotas.any(|quota| !quota.wait().is_zero())
    }

    /// Reads and scans one window. The share covers the matches.
    ///
    /// # Errors
    /// Fails only if the response budget is exhausted.
    async fn scan_window(&self, window: &Window) -> OpResult<(ReadOutcome, Option<ByteShare>)> {
        let records = match self.leaders.read(window).await {
            Ok(records) => records,
            Err(error) => {
                let outcome = match self.leaders.moved_log_start(window, &error).await {
                    Some(log_start) => ReadOutcome::Deleted(log_start),
                    None => ReadOutcome::Failed(error.message),
                };
                return Ok((outcome, None));
            }
        };
        let (partition, read_bytes) = (window.partition, records.bytes.len());
        let read_share = self.reserve(read_bytes)?;
        let (codec_effort, _) = scan_batch_headers(&records.bytes);
        let effort = codec_effort.saturating_add(read_bytes);
        let (query, window) = (Arc::clone(&self.query), window.clone());
        let time_quota = self.time_quota.clone();
        let work = move |schemas: Option<&mut RecordSchemas>| {
            let (_share, started) = (&read_share, std::time::Instant::now());
            let chunk = scan(&query, &window, &records, schemas);
            // The front end does not measure the codec threads. A small scan runs inline, so its
            // short time counts twice.
            if let Some(quota) = &time_quota {
                quota.spend_busy_time(started.elapsed());
            }
            chunk
        };
        let chunk = match &self.schemas {
            Some(scope) => {
                let work = move |schemas: &mut RecordSchemas| work(Some(schemas));
                Box::pin(scope.run(work)).await
            }
            None => {
                let chunk = self.ops.codecs.run(effort, move || work(None)).await;
                chunk.map_err(OpError::from)
            }
        };
        let chunk = match chunk {
            Ok(chunk) => chunk,
            Err(error) => return Ok((ReadOutcome::Failed(error.to_string()), None)),
        };
        self.count(partition, 0, chunk.stored_bytes);
        if let Some(quota) = &self.byte_quota {
            quota.spend_bytes(chunk.stored_bytes);
        }
        let share = self.reserve(chunk.match_bytes)?;
        Ok((ReadOutcome::Scanned(chunk), Some(share)))
    }

    fn reserve(&self, bytes: usize) -> OpResult<ByteShare> {
        reserve_response(&self.memory, bytes).map_err(OpError::relayed)
    }
}

fn all_ranges(topic: &TopicImage) -> Vec<SearchRange> {
    let ranges = topic.partitions().map(|(partition, _)| SearchRange {
        partition,
        start: None,
        end: None,
    });
    ranges.collect()
}

/// Adds the partitions whose offsets are unknown to the remaining ranges and the errors.
fn add_unresolved(response: &mut SearchResponse, unresolved: Vec<(SearchRange, OpError)>) {
    for (range, error) in unresolved {
        response.remaining.push(range);
        response.errors.push(SearchPartitionError {
            partition: range.partition,
            message: error.message,
        });
        if response.stopped_by == SearchStop::End {
            response.stopped_by = SearchStop::Error;
        }
    }
}

fn deadline_error() -> OpError {
    let message = format!(
        "the request reached its limit of {} s before it could read the partition; try again, or \
         search fewer partitions",
        SCAN_TIME_MAX.as_secs()
    );
    OpError::new(KafkaError::RequestTimedOut, message)
}

fn invalid_request(message: String) -> OpError {
    OpError::new(KafkaError::InvalidRequest, message)
}

#[cfg(test)]
mod search_test;
