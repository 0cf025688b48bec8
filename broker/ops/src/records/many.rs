//! Reads many partitions for one response.
//!
//! The reader watches the bounds of its partitions, and reads only those that have records beyond their
//! cursors. It serves them in the order of the cursors, and returns the result of each, so one partition's
//! records never hide another's error. A partition that does not respond delays the others only briefly.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout_at};
use trimaran_api::replica::Isolation;
use trimaran_broker_cluster::peer::routing::BoundsWatch;
use trimaran_data_plane::partition::PartitionError;
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition, TopicName};

use super::json::{JsonEncoder, PageEncoder};
use super::slow_reads::ReadKey;
use super::{PartitionRead, RecordOps, RecordPage};
use crate::security::is_denial;
use crate::{OpError, OpResult, RequestContext};

/// The number of concurrent reads, unless some stall.
pub(super) const READ_CONCURRENCY: usize = 8;
/// Minimum size of a read from one partition, in bytes.
const PARTITION_BYTES_MIN: usize = 256 * 1024;
/// The delay before a read that made no progress is repeated, unless the partition changes.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How long a leader that does not respond, for example on a hung disk, may delay the records of the others.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after its deadline a request that has no records yet still waits for such a leader.
const DEADLINE_GRACE: Duration = Duration::from_secs(5);

/// A reader's place in one partition.
#[derive(Debug)]
pub(crate) struct PartitionCursor {
    pub(crate) topic: TopicName,
    pub(crate) id: TopicIdPartition,
    /// The next offset to read.
    pub(crate) offset: Offset,
    /// The offset before which to stop, even if the partition has more records.
    pub(crate) end: Option<Offset>,
    /// The only leader whose records may follow, for a reader that detects truncation. Such readers share reads.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the record before `offset`, if the encoder tracks it.
    pub(crate) record_epoch: Option<LeaderEpoch>,
}

/// The form and the limits of a read of many partitions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadOptions<E = JsonEncoder> {
    pub(crate) encoder: E,
    pub(crate) isolation: Isolation,
    /// Soft limit on the size of the encoded records, in bytes.
    pub(crate) bytes_max: usize,
    pub(crate) records_max: usize,
    /// The read waits for this many bytes, until the deadline.
    pub(crate) bytes_min: u64,
    pub(crate) deadline: Instant,
}

/// A range of offsets in each of several partitions.
pub(crate) type PartitionRanges = BTreeMap<TopicIdPartition, Range<Offset>>;

/// The results of all partitions that a read has reached.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct CollectedRecords {
    /// JSON arrays of records, in the order in which they were read.
    pub(crate) pages: Vec<(TopicIdPartition, Vec<u8>)>,
    /// For each partition in `pages`, all offsets that the read has passed.
    pub(crate) ranges: PartitionRanges,
    /// The offsets without a visible record that the read has passed after the last record, if there was one.
    pub(crate) skipped: PartitionRanges,
    /// The partitions that cannot be read at their cursors, each with its offset. Errors that a retry
    /// resolves are not listed.
    pub(crate) errors: Vec<(TopicIdPartition, Offset, OpError)>,
    /// The partitions whose log could not be read, even after retries. Another replica may take over, so
    /// these errors should not hold up the records of other partitions.
    pub(crate) storage_errors: BTreeMap<TopicIdPartition, OpError>,
    /// The error of a read for whose page there was no memory.
    pub(super) throttled: Option<Box<OpError>>,
    /// The total size of `pages`.
    pub(crate) bytes: usize,
    pub(super) count: usize,
    /// Whether the response has reached a limit, or the next page has not fitted.
    pub(super) is_full: bool,
}

impl RecordOps {
    /// Collects the records that the partitions had when the call began. If they are not enough, it waits
    /// for more until the deadline passes or `interrupt` completes.
    ///
    /// A reader that is known to be at the end of every partition queries no leader until its response would be empty.
    pub(crate) async fn read_many(
        &self,
        context: &RequestContext,
        mut cursors: Vec<PartitionCursor>,
        options: ReadOptions,
        interrupt: impl Future<Output = ()>,
    ) -> CollectedRecords {
        let mut watch = self.router.watch(cursors.iter().map(|cursor| cursor.id));
        self.reader(context, &mut cursors, &mut watch, options)
            .run(interrupt)
            .await
    }

    /// Reads once from each partition that has records according to `watch`, beginning at the index `first`,
    /// and advances the cursors. It is for a caller that keeps its watch, and waits by itself.
    pub(super) async fn read_watched<E: PageEncoder>(
        &self,
        context: &RequestContext,
        cursors: &mut [PartitionCursor],
        first: usize,
        watch: &mut BoundsWatch,
        options: ReadOptions<E>,
    ) -> CollectedRecords {
        let turns = (first..cursors.len()).chain(0..first);
        let mut reader = self.reader(context, cursors, watch, options);
        reader.schedule(turns);
        reader.collect_due().await;
        reader.collected
    }

    fn reader<'a, E>(
        &'a self,
        context: &'a RequestContext,
        cursors: &'a mut [PartitionCursor],
        watch: &'a mut BoundsWatch,
        options: ReadOptions<E>,
    ) -> PartitionsReader<'a, E> {
        PartitionsReader {
            ops: self,
            context,
            is_reading: vec![false; cursors.len()],
            cursors,
            watch,
            due: VecDeque::new(),
            running: FuturesUnordered::new(),
            turns: VecDeque::new(),
            early: BTreeMap::new(),
            encoding: Arc::default(),
            concurrency: READ_CONCURRENCY,
            retries: Vec::new(),
            retry_at: options.deadline,
            options,
            collected: CollectedRecords::default(),
        }
    }
}

/// The state of [`RecordOps::read_many`]. It identifies a partition by the index of its cursor.
struct PartitionsReader<'a, E> {
    ops: &'a RecordOps,
    context: &'a RequestContext,
    options: ReadOptions<E>,
    cursors: &'a mut [PartitionCursor],
    watch: &'a mut BoundsWatch,
    /// Whether each partition is due, or has a read whose result is not collected yet.
    is_reading: Vec<bool>,
    /// The partitions to read next.
    due: VecDeque<usize>,
    running: FuturesUnordered<BoxFuture<'a, (usize, OpResult<RecordPage>)>>,
    /// The started reads in the order in which their results are collected, so that a fast leader cannot
    /// starve the others. A read that has stalled loses its turn.
    turns: VecDeque<usize>,
    /// The results that wait for the read of an earlier turn.
    early: BTreeMap<usize, OpResult<RecordPage>>,
    /// The reads whose batches have arrived. They have not stalled, however long their encoding takes.
    encoding: Arc<Mutex<BTreeSet<usize>>>,
    concurrency: usize,
    /// The partitions whose last read made no progress.
    retries: Vec<usize>,
    retry_at: Instant,
    collected: CollectedRecords,
}

impl<'a, E: PageEncoder> PartitionsReader<'a, E> {
    async fn run(mut self, interrupt: impl Future<Output = ()>) -> CollectedRecords {
        let mut interrupt = pin!(interrupt);
        let is_at_end = (0..self.cursors.len()).all(|index| self.is_idle(index));
        if is_at_end && !self.is_enough() && self.watch.is_current() {
            self.await_records();
            tokio::select! {
                biased;
                () = &mut interrupt => return self.collected,
                () = self.wait_until_due() => self.collect_due().await,
            }
            if self.is_enough() {
                return self.collected;
            }
        }
        let mut refreshed = self.watch.refresh();
        let mut is_fresh = tokio::time::timeout(STALL_TIMEOUT, &mut refreshed)
            .await
            .is_ok();
        self.watch.take_changes();
        self.schedule(0..self.cursors.len());
        loop {
            self.collect_due().await;
            let now = Instant::now();
            let is_incomplete = !is_fresh || !self.running.is_empty();
            let mut give_up_at = self.options.deadline;
            if is_incomplete && self.collected.count == 0 {
                give_up_at += DEADLINE_GRACE;
            }
            if self.is_enough() || now >= give_up_at {
                return self.collected;
            }
            self.await_records();
            tokio::select! {
                biased;
                () = &mut interrupt => return self.collected,
                Some((index, result)) = self.running.next() => self.collect(index, result),
                changed = self.watch.changed() => self.schedule(changed),
                () = &mut refreshed, if !is_fresh => is_fresh = true,
                () = sleep_until(self.retry_at), if !self.retries.is_empty() => {
                    let retries = std::mem::take(&mut self.retries);
                    self.schedule(retries);
                }
                () = sleep_until(give_up_at) => {}
            }
        }
    }

    /// Waits until a partition is due, or the deadline passes.
    async fn wait_until_due(&mut self) {
        while self.due.is_empty()
            && let Ok(changed) = timeout_at(self.options.deadline, self.watch.changed()).await
        {
            self.schedule(changed);
        }
    }

    /// Returns whether a cursor is at the end of its log.
    fn is_idle(&self, index: usize) -> bool {
        self.watch.bounds(index).is_some_and(|bounds| {
            let end = bounds.end_for(self.options.isolation).max(bounds.log_start);
            (end..=bounds.high_watermark).contains(&self.cursors[index].offset)
        })
    }

    fn await_records(&mut self) {
        let idle = (0..self.cursors.len()).filter(|index| self.is_idle(*index));
        let idle: Vec<_> = idle.map(|index| (index, self.cursors[index].id)).collect();
        self.watch.await_records(idle.into_iter());
    }

    /// Makes those of the partitions due whose cursors are not at the ends of their logs.
    fn schedule(&mut self, partitions: impl IntoIterator<Item = usize>) {
        for index in partitions {
            let (cursor, Some(bounds)) = (&self.cursors[index], self.watch.bounds(index)) else {
                continue;
            };
            // Only a read can tell whether an offset beyond the high watermark is out of range.
            let is_in_range = (bounds.log_start..=bounds.high_watermark).contains(&cursor.offset);
            let has_ended = cursor.end.is_some_and(|end| cursor.offset >= end);
            if self.is_idle(index)
                || has_ended
                || std::mem::replace(&mut self.is_reading[index], true)
            {
                continue;
            }
            if is_in_range {
                self.due.push_back(index);
            } else {
                // A full response must not delay this error, because a later reset to the end skips more records.
                self.due.push_front(index);
            }
        }
    }

    /// Reads the due partitions in turn, until the response is full or only stalled reads are left.
    async fn collect_due(&mut self) {
        while !self.collected.is_full {
            self.start_reads();
            if self.turns.is_empty() {
                return;
            }
            match tokio::time::timeout(STALL_TIMEOUT, self.running.next()).await {
                Ok(Some((index, result))) if self.turns.contains(&index) => {
                    self.early.insert(index, result);
                    while let Some(index) = self
                        .turns
                        .pop_front_if(|index| self.early.contains_key(index))
                    {
                        self.collect_early(index);
                    }
                }
                Ok(Some((index, result))) => self.collect(index, result),
                Err(_) if !self.encoding.lock().is_empty() => {}
                Ok(None) | Err(_) => {
                    while let Some(index) = self.turns.pop_front() {
                        self.collect_early(index);
                    }
                    if self.is_enough() {
                        return;
                    }
                    // A hung leader can have many partitions before the first one of another leader.
                    self.concurrency = self.concurrency.saturating_mul(4);
                }
            }
        }
    }

    fn start_reads(&mut self) {
        let early = self.early.values().flatten();
        let early_bytes: usize = early.map(|page| page.encoded.len()).sum();
        let partition_count = (self.due.len() + self.turns.len()).clamp(1, READ_CONCURRENCY);
        let share = self.options.bytes_max / partition_count;
        while self.turns.len() - self.early.len() < self.concurrency
            && early_bytes < self.options.bytes_max
            && let Some(index) = self.due.pop_front()
        {
            let cursor = &self.cursors[index];
            let read = PartitionRead {
                topic: cursor.topic.clone(),
                id: cursor.id,
                offset: cursor.offset,
                end: cursor.end,
                isolation: self.options.isolation,
                batch_bytes_max: share.clamp(PARTITION_BYTES_MIN, READ_BYTES_MAX),
                payload_bytes_max: self.options.bytes_max,
                records_max: self.options.records_max,
                wait: Duration::ZERO,
            };
            self.running.push(self.read_page(index, read));
            self.turns.push_back(index);
        }
    }

    fn read_page(
        &self,
        index: usize,
        read: PartitionRead,
    ) -> BoxFuture<'a, (usize, OpResult<RecordPage>)> {
        let (ops, context, encoder) = (self.ops, self.context, self.options.encoder.clone());
        let encoding = Arc::clone(&self.encoding);
        let router = Arc::clone(&ops.router);
        let (id, query) = (read.id, read.query());
        let (key, bytes_max) = (
            ReadKey::new(id, query.offset, query.isolation),
            query.bytes_max,
        );
        let leader_epoch = self.cursors[index].leader_epoch;
        let shared_at = leader_epoch.and(self.watch.bounds(index));
        let pushed = self.watch.read_pushed(id, &query);
        let page = async move {
            let from_leader = match (pushed, shared_at) {
                (Some(records), _) => std::future::ready(Ok(records)).boxed(),
                (None, Some(bounds)) => ops.followers.read(router, id, query, bounds),
                (None, None) => async move { router.read(id, query).await }.boxed(),
            };
            let batches = ops.slow_reads.run(key, bytes_max, from_leader);
            let batches = batches.map(|result| match result {
                Ok(records) if leader_epoch.is_some_and(|epoch| epoch != records.leader_epoch) => {
                    Err(PartitionError::Deposed { partition: id }.into())
                }
                result => result,
            });
            let batches = batches.inspect(|_| {
                encoding.lock().insert(index);
            });
            let page = ops.encode_page(context, read, batches, encoder).await;
            encoding.lock().remove(&index);
            (index, page)
        };
        page.boxed()
    }

    fn collect_early(&mut self, index: usize) {
        if let Some(result) = self.early.remove(&index) {
            self.collect(index, result);
        }
    }

    /// Adds the result of a read, and decides when to read the partition again.
    fn collect(&mut self, index: usize, result: OpResult<RecordPage>) {
        self.is_reading[index] = false;
        let cursor = &mut self.cursors[index];
        let before = cursor.offset;
        let has_records = result.as_ref().is_ok_and(|page| page.count > 0);
        self.collected.add(cursor, result, &self.options);
        let has_advanced = cursor.offset > before;
        if has_advanced || !has_records {
            self.ops
                .slow_reads
                .forget(ReadKey::new(cursor.id, before, self.options.isolation));
        }
        let now = Instant::now();
        if self.is_enough() || now >= self.options.deadline {
            return;
        }
        if has_advanced {
            self.schedule([index]);
        } else {
            if self.retries.is_empty() {
                self.retry_at = now + RETRY_BACKOFF;
            }
            self.retries.push(index);
        }
    }

    fn is_enough(&self) -> bool {
        let collected = &self.collected;
        let bytes = u64::try_from(collected.bytes).unwrap_or(u64::MAX);
        !collected.errors.is_empty() || collected.is_full || bytes >= self.options.bytes_min
    }
}

impl CollectedRecords {
    /// Adds the result of a read at `cursor` and advances that, unless the response is full. A caller that
    /// continues after the last partition served gives the first turn to a page that did not fit.
    fn add<E>(
        &mut self,
        cursor: &mut PartitionCursor,
        result: OpResult<RecordPage>,
        options: &ReadOptions<E>,
    ) {
        if self.is_full {
            return;
        }
        let page = match result {
            Ok(page) => page,
            Err(error) => return self.add_error(cursor, error),
        };
        self.storage_errors.remove(&cursor.id);
        if page.count == 0 {
            if page.next > cursor.offset {
                cursor.record_epoch = page.record_epoch;
            }
            return self.skip_to(cursor, page.end);
        }
        let bytes = self.bytes + page.encoded.len();
        let count = self.count + page.count;
        self.is_full = bytes >= options.bytes_max || count >= options.records_max;
        if self.count > 0 && (bytes > options.bytes_max || count > options.records_max) {
            return;
        }
        self.bytes = bytes;
        self.count = count;
        let skipped = self.skipped.remove(&cursor.id);
        let first = skipped.map_or(cursor.offset, |skipped| skipped.start);
        self.ranges.entry(cursor.id).or_insert(first..page.next).end = page.next;
        cursor.offset = page.next;
        cursor.record_epoch = page.record_epoch;
        self.pages.push((cursor.id, page.encoded));
        if page.is_complete {
            self.skip_to(cursor, page.end.min(Some(page.high_watermark)));
        }
    }

    /// Passes markers, aborted records and batches that compaction has emptied. A commit must cover those
    /// after the last record, or it is out of range once retention has deleted them.
    fn skip_to(&mut self, cursor: &mut PartitionCursor, end: Option<Offset>) {
        let Some(end) = end.filter(|end| *end > cursor.offset) else {
            return;
        };
        self.skipped
            .entry(cursor.id)
            .or_insert(cursor.offset..end)
            .end = end;
        if let Some(range) = self.ranges.get_mut(&cursor.id) {
            range.end = end;
        }
        cursor.offset = end;
    }

    fn add_error(&mut self, cursor: &PartitionCursor, error: OpError) {
        let has_advanced =
            self.ranges.contains_key(&cursor.id) || self.skipped.contains_key(&cursor.id);
        if error.is_retriable && error.is_storage_failure() {
            self.storage_errors.insert(cursor.id, error);
        } else if error.is_retriable && error.code == KafkaError::ThrottlingQuotaExceeded {
            self.throttled = Some(Box::new(error));
        } else if error.is_retriable {
            tracing::debug!(partition = %cursor.id, %error, "a partition is temporarily unreadable");
        } else if has_advanced && !is_denial(&error) {
            // The partition's earlier offsets are delivered first, and the next read gets the error.
            self.is_full = true;
        } else {
            self.errors.push((cursor.id, cursor.offset, error));
        }
    }
}
