//! [`Follower`]: waits for a topic's records, and advances a cursor over them.
//!
//! It reads a partition only from the leader that has confirmed its position, and checks the caller's access
//! before it returns any record. While it waits, it holds no buffer and sends no request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, Fuse, FusedFuture as _};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use trimaran_api::replica::Isolation;
use trimaran_api::replica::read_stream::LogHistory;
use trimaran_broker_cluster::peer::routing::BoundsWatch;
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::TopicImage;
use trimaran_rest_body::native::{Cursor, Position};
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::quota::QuotaKind;
use trimaran_types::{
    KafkaError, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicIdPartition, TopicName,
};

use super::gaps::{Gap, confirm, gap_error};
use super::lines::{LineEncoder, View, line_offset};
use crate::records::many::{READ_CONCURRENCY, RETRY_BACKOFF, STALL_TIMEOUT};
use crate::records::{PartitionCursor, ReadOptions, RecordOps};
use crate::topics::ResolvedTopic;
use crate::{OpError, OpResult, Reason, RequestContext};

/// How long a request that has not caught up looks for its first record, even if it does not wait.
const SEARCH_TIME: Duration = Duration::from_secs(2);
/// How long a batch that has records goes on reading.
const FILL_TIME: Duration = Duration::from_millis(200);
/// From this many unread records on, a follower needs one of the permits for backlogs.
const BACKLOG_RECORDS: i64 = 64;
/// A soft limit on the size of a round while memory is short.
const THROTTLED_BYTES_MAX: usize = 64 * 1024;

/// The limits of one batch.
#[derive(Debug, Clone, Copy)]
pub struct BatchLimits {
    pub records_max: usize,
    /// A soft limit on the size of the lines.
    pub bytes_max: usize,
    /// Until when to wait for the first record.
    pub deadline: Instant,
}

/// Consecutive records of a follower.
#[derive(Debug, Default)]
pub struct FollowedBatch {
    /// One JSON object and a line feed for each record.
    pub lines: Vec<u8>,
    pub count: usize,
    is_full: bool,
    pages: Vec<PageStart>,
}

/// The beginning of the lines that one read of one partition has added to a batch.
#[derive(Debug, Clone, Copy)]
struct PageStart {
    /// The length of the earlier lines.
    at: usize,
    /// The index of the partition's position.
    index: usize,
    before: Position,
    /// The leader epoch of the page's records.
    record_epoch: Option<LeaderEpoch>,
}

/// What a follower knows about one of its positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// It comes from the client, and needs a check only if it does not fit the leader's bounds.
    Claimed,
    /// It needs a check again when the leader changes.
    Confirmed,
    /// Like `Confirmed`, but the latest read made no progress.
    Stalled,
    /// A read or a check has failed.
    Doubtful,
    Checking,
}

/// How far a follower is in making sure that its watch has the changes from before its creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Freshness {
    /// It has not waited for a refresh yet.
    Unknown,
    /// Like `Unknown`, but it waits for records first if it seems to be at the end of every partition.
    Optional,
    /// It is waiting for records, and needs a refresh before it returns none.
    Deferred,
    /// It has requested a refresh, and waited briefly for it.
    Requested,
}

/// The result of a check, with the index of its position.
type CheckResult = (usize, Option<LogHistory>);

/// A reader of one topic. It must not be used after an error, because its cursor may have passed records.
pub struct Follower {
    ops: Arc<RecordOps>,
    context: RequestContext,
    topic: TopicName,
    topic_id: TopicId,
    view: Arc<View>,
    cursor: Cursor,
    states: Vec<State>,
    watch: BoundsWatch,
    /// Once requested, it completes when `watch` has every earlier change.
    refresh: Fuse<BoxFuture<'static, ()>>,
    freshness: Freshness,
    checks: FuturesUnordered<BoxFuture<'static, CheckResult>>,
    gaps: Vec<Gap>,
    /// The result of each partition's first check.
    first_confirmed: BTreeMap<PartitionIndex, Position>,
    /// Set if the latest round lacked memory. The next one then reads less.
    throttled: Option<Box<OpError>>,
    metadata_changes: watch::Receiver<()>,
}

impl Follower {
    pub(super) fn new(
        ops: Arc<RecordOps>,
        context: RequestContext,
        topic: &TopicImage,
        cursor: Cursor,
        view: View,
    ) -> Self {
        let watch = ops.router.watch(partition_ids(topic.topic_id, &cursor));
        Self {
            metadata_changes: ops.followers.subscribe(&ops.metadata, topic.topic_id),
            ops,
            context,
            topic: topic.name.clone(),
            topic_id: topic.topic_id,
            view: Arc::new(view),
            states: vec![State::Claimed; cursor.positions.len()],
            cursor,
            watch,
            refresh: Fuse::terminated(),
            freshness: Freshness::Unknown,
            checks: FuturesUnordered::new(),
            gaps: Vec::new(),
            first_confirmed: BTreeMap::new(),
            throttled: None,
        }
    }

    /// Lets a batch omit records that were acknowledged just before the follower began, unless it is empty. That saves
    /// a request to each leader, for a caller that does not report whether it has caught up.
    pub(super) fn with_optional_refresh(self) -> Self {
        Self {
            freshness: Freshness::Optional,
            ..self
        }
    }

    /// Returns the position after the records that the follower has returned.
    pub fn cursor(&self) -> String {
        self.cursor.encode(&self.topic)
    }

    /// Divides the latest batch into parts of at most `bytes_max`, each with the cursor after it. A larger record
    /// is a part of its own.
    pub fn divide<'a>(
        &self,
        batch: &'a FollowedBatch,
        bytes_max: usize,
    ) -> Vec<(&'a [u8], String)> {
        let mut parts = Vec::new();
        let mut part_cursor = self.cursor();
        let mut part = batch.lines.len()..batch.lines.len();
        if part.end > bytes_max {
            // It moves back over one line at a time.
            let mut cursor = self.cursor.clone();
            for page in batch.pages.iter().rev() {
                for line in batch.lines[page.at..part.start]
                    .split_inclusive(|byte| *byte == b'\n')
                    .rev()
                {
                    if !part.is_empty() && part.len() + line.len() > bytes_max {
                        let after = std::mem::replace(&mut part_cursor, cursor.encode(&self.topic));
                        parts.push((&batch.lines[part.clone()], after));
                        part.end = part.start;
                    }
                    part.start -= line.len();
                    cursor.positions[page.index] =
                        match line_offset(line).filter(|_| part.start > page.at) {
                            Some(offset) => Position {
                                offset: Some(offset),
                                record_epoch: page.record_epoch,
                                ..page.before
                            },
                            None => page.before,
                        };
                }
            }
        }
        parts.push((&batch.lines[..part.end], part_cursor));
        parts.reverse();
        parts
    }

    /// Returns the positions after the records that the follower has returned, sorted by partition.
    pub(crate) fn positions(&self) -> &[Position] {
        &self.cursor.positions
    }

    /// Returns a position at which this follower started, with the epochs that its check has found.
    pub(crate) fn confirmed_start(&self, start: Position) -> Position {
        let confirmed = self.first_confirmed.get(&start.partition).copied();
        confirmed
            .filter(|confirmed| confirmed.offset == start.offset)
            .unwrap_or(start)
    }

    /// Returns the gaps that have made the follower fail.
    pub(crate) fn gaps(&self) -> &[Gap] {
        &self.gaps
    }

    /// Returns the offset of a follower of one partition.
    pub fn next_offset(&self) -> Option<Offset> {
        match self.cursor.positions[..] {
            [only] => only.offset,
            _ => None,
        }
    }

    /// Returns whether the follower is at the end of every partition.
    pub fn is_caught_up(&self) -> bool {
        matches!(self.freshness, Freshness::Deferred | Freshness::Requested)
            && self.refresh.is_terminated()
            && (0..self.states.len()).all(|index| self.lag(index) == Some(0))
    }

    /// Returns the partitions that cannot be read now.
    pub fn unavailable_partitions(&self) -> Vec<PartitionIndex> {
        let indexes = (0..self.states.len())
            .filter(|index| self.lag(*index).is_none() || self.states[*index] == State::Stalled);
        indexes
            .map(|index| self.cursor.positions[index].partition)
            .collect()
    }

    /// Waits briefly until the leaders have confirmed the positions. A stream calls it before its first byte.
    ///
    /// # Errors
    /// Fails like [`Self::next_batch`].
    pub async fn confirm_positions(&mut self) -> OpResult<()> {
        self.follow_metadata()?;
        let is_at_end = |index| self.lag(index) == Some(0);
        match self.freshness {
            Freshness::Optional
                if self.watch.is_current() && (0..self.states.len()).all(is_at_end) =>
            {
                self.freshness = Freshness::Deferred;
            }
            Freshness::Unknown | Freshness::Optional => {
                (self.freshness, self.refresh) =
                    (Freshness::Requested, self.watch.refresh().fuse());
                let _ = tokio::time::timeout(STALL_TIMEOUT, &mut self.refresh).await;
            }
            Freshness::Deferred | Freshness::Requested => {}
        }
        self.watch.resume();
        self.watch.take_changes();
        if self.start_checks() {
            let deadline = Instant::now() + STALL_TIMEOUT;
            while let Ok(Some(result)) = timeout_at(deadline, self.checks.next()).await {
                self.finish_check(result);
            }
        }
        while let Some(result) = self.checks.next().now_or_never().flatten() {
            self.finish_check(result);
        }
        match self.gaps.is_empty() {
            true => Ok(()),
            false => Err(gap_error(
                &self.topic,
                self.cursor.clone(),
                self.gaps.clone(),
            )),
        }
    }

    /// Returns the next records. There are none if the deadline passes, or the client closes its connection.
    ///
    /// # Errors
    /// Fails if the caller has lost access, the topic is gone, or the cursor has reached a gap.
    pub async fn next_batch(&mut self, limits: BatchLimits) -> OpResult<FollowedBatch> {
        let search_deadline = limits.deadline.max(Instant::now() + SEARCH_TIME);
        loop {
            self.confirm_positions().await?;
            let has_backlog = self.lags().any(|lag| lag > 0);
            let mut batch = FollowedBatch::default();
            let has_advanced = has_backlog && self.fill(&mut batch, limits).await?;
            let deadline = if self.is_caught_up() {
                limits.deadline
            } else {
                search_deadline
            };
            let now = Instant::now();
            if batch.count == 0 && now >= deadline && self.freshness == Freshness::Deferred {
                self.freshness = Freshness::Unknown;
                continue;
            }
            if batch.count > 0 || now >= deadline {
                self.check_access()?;
                return match self
                    .throttled
                    .take_if(|_| batch.count == 0 && !has_advanced)
                {
                    Some(error) => Err(*error),
                    None => Ok(batch),
                };
            }
            let wake_at = if has_backlog {
                now + RETRY_BACKOFF
            } else {
                deadline
            };
            if has_advanced {
                tokio::task::yield_now().await;
            } else if !self.wait(wake_at).await {
                return Ok(batch);
            }
        }
    }

    /// Waits for any change, or until `wake_at`. Returns `false` if the client has closed its connection.
    async fn wait(&mut self, mut wake_at: Instant) -> bool {
        if let Some(token) = &self.context.token {
            let remaining_ms = token
                .grant
                .expires_at
                .0
                .saturating_sub(wall_clock::now().0)
                .max(1);
            wake_at =
                wake_at.min(Instant::now() + Duration::from_millis(remaining_ms.unsigned_abs()));
        }
        if self.states.contains(&State::Doubtful) {
            wake_at = wake_at.min(Instant::now() + RETRY_BACKOFF);
        }
        let partitions = partition_ids(self.topic_id, &self.cursor).enumerate();
        let at_end: Vec<_> = partitions
            .filter(|(index, _)| self.lag(*index) == Some(0))
            .collect();
        self.watch.await_records(at_end.into_iter());
        tokio::select! {
            biased;
            _ = self.watch.changed() => {}
            Some(result) = self.checks.next() => self.finish_check(result),
            () = &mut self.refresh => {}
            Ok(()) = self.metadata_changes.changed() => {}
            () = sleep_until(wake_at) => {}
            _ = self.context.connection.while_open(std::future::pending::<()>()) => return false,
        }
        true
    }

    fn check_access(&self) -> OpResult<()> {
        let authorizer = &self.ops.authorizer;
        authorizer.check_scope(&self.context, Operation::Read, &self.topic)?;
        authorizer.reject_if_denied(
            &self.context,
            Operation::Read,
            Resource::topic(self.topic.as_str()),
        )
    }

    /// Checks the caller's access and the topic, and adds new partitions from their first records.
    fn follow_metadata(&mut self) -> OpResult<()> {
        self.check_access()?;
        let count = self.ops.metadata.with_image(|image| {
            image
                .topics
                .get(self.topic_id)
                .map(TopicImage::partition_count)
        });
        let Some(count) = count else {
            return Err(match self.current_topic() {
                Some(topic) => self.ops.recreated_error(&topic, &self.cursor),
                None => OpError::new(
                    KafkaError::UnknownTopicOrPartition,
                    format!("topic {} has been deleted", self.topic),
                )
                .with_reason(Reason::UnknownTopic)
                .with_retriable(false),
            });
        };
        if self.cursor.is_whole_topic && count > self.states.len() {
            let added = (0..)
                .map(PartitionIndex)
                .take(count)
                .skip(self.states.len());
            self.cursor.positions.extend(
                added.map(|partition| Position::unconfirmed(partition, Some(Offset::ZERO))),
            );
            self.states.resize(count, State::Claimed);
            self.watch = self
                .ops
                .router
                .watch(partition_ids(self.topic_id, &self.cursor));
            self.freshness = Freshness::Unknown;
        }
        Ok(())
    }

    fn current_topic(&self) -> Option<ResolvedTopic> {
        ResolvedTopic::from_image(self.ops.metadata.image(), &self.topic)
    }

    /// Returns the number of unread offsets, or `None` unless the position is valid at the current leader.
    fn lag(&self, index: usize) -> Option<i64> {
        let bounds = self.watch.bounds(index)?;
        let position = &self.cursor.positions[index];
        let offset = position.offset?;
        let is_valid = match self.states[index] {
            State::Claimed => {
                position.leader_epoch == Some(bounds.leader_epoch)
                    && (bounds.log_start..=bounds.high_watermark).contains(&offset)
            }
            State::Confirmed | State::Stalled => position.leader_epoch >= Some(bounds.leader_epoch),
            State::Doubtful | State::Checking => false,
        };
        is_valid.then_some((bounds.last_stable.0 - offset.0).max(0))
    }

    fn lags(&self) -> impl Iterator<Item = i64> {
        (0..self.states.len()).filter_map(|index| self.lag(index))
    }

    /// Starts checking the positions that need it. Returns whether one of the checks is not a retry.
    fn start_checks(&mut self) -> bool {
        let mut has_first_attempt = false;
        for (index, id) in partition_ids(self.topic_id, &self.cursor).enumerate() {
            if self.lag(index).is_some()
                || self.watch.bounds(index).is_none()
                || self.states[index] == State::Checking
            {
                continue;
            }
            let is_retry =
                std::mem::replace(&mut self.states[index], State::Checking) == State::Doubtful;
            has_first_attempt |= !is_retry;
            let needs_start = self.cursor.positions[index].offset.is_none();
            let router = Arc::clone(&self.ops.router);
            self.checks.push(Box::pin(async move {
                if is_retry {
                    sleep(RETRY_BACKOFF).await;
                }
                // Only this query fails while the leader does not know where the records in its bucket start.
                if needs_start && router.log_start(id).await.is_err() {
                    return (index, None);
                }
                (index, router.history(id).await.ok())
            }));
        }
        has_first_attempt
    }

    fn finish_check(&mut self, (index, history): CheckResult) {
        let is_compacted = self
            .current_topic()
            .is_some_and(|topic| topic.is_compacted());
        match history.map(|history| confirm(self.cursor.positions[index], &history, is_compacted)) {
            Some(Ok(position)) => {
                self.first_confirmed
                    .entry(position.partition)
                    .or_insert(position);
                self.cursor.positions[index] = position;
                self.states[index] = State::Confirmed;
            }
            Some(Err(gap)) => self.gaps.push(gap),
            None => self.states[index] = State::Doubtful,
        }
    }

    /// Reads until the batch is full or the known records are read. Returns whether the cursor has advanced.
    fn fill<'a>(
        &'a mut self,
        batch: &'a mut FollowedBatch,
        limits: BatchLimits,
    ) -> BoxFuture<'a, OpResult<bool>> {
        Box::pin(async move {
            let mut _permit: Option<OwnedSemaphorePermit> = None;
            if self.lags().fold(0, i64::saturating_add) >= BACKLOG_RECORDS {
                _permit = Arc::clone(&self.ops.followers.backlogs)
                    .acquire_owned()
                    .await
                    .ok();
            }
            let deadline = Instant::now() + FILL_TIME;
            let mut has_advanced = false;
            while !batch.is_full
                && (!has_advanced || Instant::now() < deadline)
                && self.read_round(batch, limits).await?
            {
                has_advanced = true;
            }
            Ok(has_advanced)
        })
    }

    /// Returns the options for the next round, or `None` if there is nothing to read or the quota is used up.
    fn round_options(
        &self,
        batch: &FollowedBatch,
        limits: BatchLimits,
    ) -> Option<ReadOptions<LineEncoder>> {
        let shares = self
            .lags()
            .filter(|lag| *lag > 0)
            .take(READ_CONCURRENCY)
            .count();
        let quota = self
            .ops
            .security
            .allowance(&self.context, QuotaKind::ConsumerByteRate);
        if shares == 0 || quota.as_ref().is_some_and(|quota| !quota.wait().is_zero()) {
            return None;
        }
        let records_max = limits.records_max - batch.count;
        let bytes_max = match self.throttled {
            Some(_) => THROTTLED_BYTES_MAX,
            None => limits.bytes_max - batch.lines.len(),
        };
        let encoder = LineEncoder {
            view: Arc::clone(&self.view),
            records_max: (records_max / shares).max(1),
            bytes_max: (bytes_max / shares).max(1),
            quota,
        };
        Some(ReadOptions {
            encoder,
            isolation: Isolation::ReadCommitted,
            bytes_max,
            records_max,
            bytes_min: 1,
            deadline: Instant::now(),
        })
    }

    /// Reads once from each partition that has records. Returns whether the cursor has advanced.
    async fn read_round(
        &mut self,
        batch: &mut FollowedBatch,
        limits: BatchLimits,
    ) -> OpResult<bool> {
        let Some(options) = self.round_options(batch, limits) else {
            return Ok(false);
        };
        let cursors = partition_ids(self.topic_id, &self.cursor)
            .zip(&self.cursor.positions)
            .enumerate()
            .map(|(index, (id, position))| PartitionCursor {
                topic: self.topic.clone(),
                id,
                offset: position.offset.unwrap_or(Offset::ZERO),
                end: (self.lag(index) <= Some(0)).then_some(Offset::ZERO),
                leader_epoch: position.leader_epoch,
                record_epoch: position.record_epoch,
            });
        let mut cursors: Vec<_> = cursors.collect();
        let first = self.cursor.turn;
        let collected = self
            .ops
            .read_watched(&self.context, &mut cursors, first, &mut self.watch, options)
            .await;
        for (id, page) in &collected.pages {
            let index = cursors.partition_point(|cursor| cursor.id.partition < id.partition);
            batch.pages.push(PageStart {
                at: batch.lines.len(),
                index,
                before: self.cursor.positions[index],
                record_epoch: cursors[index].record_epoch,
            });
            batch.lines.extend_from_slice(page);
        }
        let mut has_advanced = false;
        for index in (first..cursors.len())
            .chain(0..first)
            .filter(|index| cursors[*index].end.is_none())
        {
            let read = &cursors[index];
            let position = &mut self.cursor.positions[index];
            if position.offset < Some(read.offset) {
                position.offset = Some(read.offset);
                position.record_epoch = read.record_epoch;
                self.cursor.turn = (index + 1) % cursors.len();
                self.states[index] = State::Confirmed;
                has_advanced = true;
            } else if let Some((_, _, error)) =
                collected.errors.iter().find(|(id, ..)| *id == read.id)
            {
                if error.code != KafkaError::OffsetOutOfRange {
                    return Err(error.clone());
                }
                self.states[index] = State::Doubtful;
            } else if !collected.is_full && collected.throttled.is_none() {
                self.states[index] = State::Stalled;
            }
        }
        self.throttled = collected.throttled;
        batch.count += collected.count;
        batch.is_full =
            batch.count >= limits.records_max || batch.lines.len() >= limits.bytes_max / 2;
        Ok(has_advanced)
    }
}

fn partition_ids(topic_id: TopicId, cursor: &Cursor) -> impl Iterator<Item = TopicIdPartition> {
    cursor
        .positions
        .iter()
        .map(move |position| TopicIdPartition {
            topic_id,
            partition: position.partition,
        })
}
