//! [`ConsumerPoll`]: collects a consumer's next records from the leaders of its partitions.
//!
//! A poll first takes the available records, from each partition in its turn. If there are not enough,
//! it waits on all partitions concurrently. The consumer's position never advances past a visible
//! record that was not delivered, and one partition's records never hide another's error.
//!
//! The caller's permissions are checked before and after every wait, and a wait ends as soon as an
//! ACL change takes one of them away.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;
use trimaran_api::replica::Isolation;
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_broker_coordinators::groups::http_consumers::requests::{Deliver, PlanRead, Update};
use trimaran_broker_coordinators::groups::{ConsumerPosition, ConsumerSettings, ReadPlan};
use trimaran_coordinator::{DeliveryId, DeliveryRanges, OffsetRange, ReadAttempt};
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::LocalConsumer;
use crate::records::json::{JsonEncoder, append_json_array};
use crate::records::{PartitionRead, RecordPage};
use crate::security::is_denial;
use crate::{ByteShare, OpError, OpResult, Reason};

/// Maximum number of concurrent partition reads while collecting the available records.
const READ_CONCURRENCY: usize = 8;
/// Minimum size of a read from one partition, in bytes.
const PARTITION_BYTES_MIN: usize = 256 * 1024;
/// Backoff before partitions that cannot be read at the moment are retried.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How long a partition that does not respond, for example on a hung disk, may delay the records of the others.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long after its deadline a request that has no records yet still waits for such a partition.
const DEADLINE_GRACE: Duration = Duration::from_secs(5);

/// One poll for a consumer's records.
pub(super) struct ConsumerPoll<'a> {
    pub(super) consumer: LocalConsumer<'a>,
    pub(super) attempt: ReadAttempt,
    /// The id of the delivery that the poll creates if it finds records.
    pub(super) delivery: DeliveryId,
    pub(super) encoder: JsonEncoder,
    /// The consumer's isolation level.
    pub(super) isolation: Isolation,
    /// Soft limit on the size of the response, in bytes.
    pub(super) bytes_max: usize,
    /// The maximum number of records in the response.
    pub(super) records_max: usize,
    /// The poll waits for this many bytes, until the deadline.
    pub(super) bytes_min: u64,
    pub(super) deadline: Instant,
}

/// The records that a poll has collected so far.
#[derive(Default)]
struct CollectedRecords {
    /// One JSON array per partition read, in read order.
    pages: Vec<Vec<u8>>,
    ranges: DeliveryRanges,
    bytes: usize,
    count: usize,
    /// Whether the response has reached a limit, or the next page has not fitted.
    is_full: bool,
    /// The partitions whose logs do not contain their positions, with those positions.
    out_of_range: BTreeMap<TopicIdPartition, Offset>,
    /// The first error that fails the poll.
    error: Option<OpError>,
}

/// The response to a poll.
pub(super) struct PolledRecords {
    /// A JSON array, which is empty if no record arrived before the deadline.
    pub(super) json: Vec<u8>,
    pub(super) share: ByteShare,
    pub(super) token: DeliveryId,
}

/// The result of reading one partition: its id, the start offset and the page.
type PageResult = (TopicIdPartition, Offset, OpResult<RecordPage>);

impl ConsumerPoll<'_> {
    /// Waits for records until the deadline, and registers their delivery.
    pub(super) async fn next_records(&self, mut plan: ReadPlan) -> OpResult<PolledRecords> {
        loop {
            self.consumer.recheck_read(&plan.topics)?;
            if plan.is_blocked {
                // If the consumer is gone, the next plan says so.
                let _ = plan.changes.changed().await;
                plan = self.next_plan().await?;
                continue;
            }
            if plan
                .positions
                .iter()
                .any(|position| position.next_offset.is_none())
            {
                self.consumer.initialise_positions().await?;
                plan = self.next_plan().await?;
            }
            let mut collected = self.collect_records(&mut plan).await;
            match &collected.error {
                // The read has audited the denial already.
                Some(error) if is_denial(error) => return Err(error.clone()),
                _ => self.consumer.recheck_read(&plan.topics)?,
            }
            let has_records = !collected.pages.is_empty();
            if !has_records && !collected.ranges.is_empty() {
                self.consumer
                    .send(Update::Skip(std::mem::take(&mut collected.ranges)))
                    .await?;
            }
            let has_reset = !collected.out_of_range.is_empty();
            if has_reset {
                self.reset_positions(&collected.out_of_range).await?;
            }
            if let Some(error) = collected.error.take() {
                return Err(with_seek_advice(error));
            }
            let is_overdue = !has_reset && Instant::now() >= self.deadline;
            if (has_records || is_overdue)
                && let Some(records) = self.deliver(collected).await?
            {
                return Ok(records);
            }
            plan = self.next_plan().await?;
        }
    }

    /// Requests the plan for the next read from the coordinator.
    pub(super) async fn next_plan(&self) -> OpResult<ReadPlan> {
        let next = PlanRead::Continue(self.attempt);
        Ok(self.consumer.send(next).await?)
    }

    /// Reads until there is enough data, the deadline passes, the plan changes, or the caller loses a
    /// permission.
    async fn collect_records(&self, plan: &mut ReadPlan) -> CollectedRecords {
        let mut collected = CollectedRecords::default();
        let image = self.consumer.ops.metadata.image();
        // Skip partitions without a leader, because waiting for one would delay all the others.
        let has_leader = |position: &&ConsumerPosition| {
            image
                .partition(position.id)
                .is_some_and(|state| state.leader.is_some())
        };
        let readable = plan.positions.iter().filter(has_leader);
        let mut positions: Vec<(ConsumerPosition, Offset)> = readable
            .filter_map(|position| Some((position.clone(), position.next_offset?)))
            .collect();
        self.read_available(&positions, &mut collected).await;
        while !collected.is_enough(self) && Instant::now() < self.deadline {
            for (position, next) in &mut positions {
                if let Some(range) = collected.ranges.get(&position.id) {
                    *next = range.end;
                }
            }
            let changed = plan.changes.changed();
            tokio::select! {
                () = self.consumer.wait_for_denial(&plan.topics) => break,
                () = self.wait_for_records(&positions, &mut collected) => {}
                _ = changed => break,
            }
        }
        collected
    }

    /// Takes the records that are already there, until there are enough or the remaining reads stall.
    /// The pages are added in the order of `positions`, so that a fast leader cannot starve the others.
    async fn read_available(
        &self,
        positions: &[(ConsumerPosition, Offset)],
        collected: &mut CollectedRecords,
    ) {
        let reads = self.partition_reads(positions, Duration::ZERO);
        let mut unstarted = reads.into_iter().enumerate();
        let mut running = FuturesUnordered::new();
        // The results that wait for the read of an earlier turn, and the bytes of their records.
        let mut early: BTreeMap<usize, PageResult> = BTreeMap::new();
        let mut early_bytes = 0;
        let mut next_turn = 0;
        while !collected.is_full {
            while running.len() < READ_CONCURRENCY
                && early_bytes < self.bytes_max
                && let Some((turn, read)) = unstarted.next()
            {
                running.push(read.map(move |result| (turn, result)));
            }
            // Before the deadline, `wait_for_records` retries stalled reads. After the deadline nothing
            // retries them, so a poll that has no records yet waits longer here.
            let mut give_up_at = Instant::now() + STALL_TIMEOUT;
            if collected.bytes + early_bytes == 0 && give_up_at >= self.deadline {
                give_up_at = give_up_at.max(self.deadline + DEADLINE_GRACE);
            }
            let Ok(Some((turn, result))) =
                tokio::time::timeout_at(give_up_at, running.next()).await
            else {
                break;
            };
            early_bytes += record_bytes(&result);
            early.insert(turn, result);
            while let Some(result) = early.remove(&next_turn) {
                early_bytes -= record_bytes(&result);
                next_turn += 1;
                collected.add_page(result, self);
            }
        }
        for result in early.into_values() {
            collected.add_page(result, self);
        }
    }

    /// Waits for the next record in any partition, and also collects all other reads that have
    /// completed by then.
    async fn wait_for_records(
        &self,
        positions: &[(ConsumerPosition, Offset)],
        collected: &mut CollectedRecords,
    ) {
        let wait = self.deadline.saturating_duration_since(Instant::now());
        let mut reads: FuturesUnordered<_> =
            self.partition_reads(positions, wait).into_iter().collect();
        let before = collected.ranges.clone();
        let give_up_at = self.deadline + DEADLINE_GRACE;
        while let Ok(Some(partition_read)) = tokio::time::timeout_at(give_up_at, reads.next()).await
        {
            collected.add_page(partition_read, self);
            if collected.ranges != before || collected.is_enough(self) {
                break;
            }
        }
        while let Some(Some(partition_read)) = reads.next().now_or_never() {
            collected.add_page(partition_read, self);
        }
        if collected.ranges == before && !collected.is_enough(self) {
            // There were no records or no reachable leader, so back off before the next attempt.
            tokio::time::sleep_until(self.deadline.min(Instant::now() + RETRY_BACKOFF)).await;
        }
    }

    /// Returns one read future per partition that has not reached its end, none of them started.
    fn partition_reads(
        &self,
        positions: &[(ConsumerPosition, Offset)],
        wait: Duration,
    ) -> Vec<impl Future<Output = PageResult>> {
        let read = |(position, next): &(ConsumerPosition, Offset)| {
            self.read_partition(position.clone(), *next, positions.len(), wait)
        };
        let unfinished = positions
            .iter()
            .filter(|(position, next)| position.end.is_none_or(|end| *next < end));
        unfinished.map(read).collect()
    }

    async fn read_partition(
        &self,
        position: ConsumerPosition,
        from: Offset,
        partition_count: usize,
        wait: Duration,
    ) -> PageResult {
        let share = self.bytes_max / partition_count.clamp(1, READ_CONCURRENCY);
        let read = PartitionRead {
            topic: position.topic,
            id: position.id,
            offset: from,
            end: position.end,
            isolation: self.isolation,
            batch_bytes_max: share.clamp(PARTITION_BYTES_MIN, READ_BYTES_MAX),
            payload_bytes_max: self.bytes_max,
            records_max: self.records_max,
            wait,
        };
        let ops = self.consumer.ops;
        let page = ops
            .records
            .read_page(self.consumer.context, read, self.encoder);
        (position.id, from, page.await)
    }

    /// Returns the response, unless the positions have moved since the records were read.
    async fn deliver(&self, collected: CollectedRecords) -> OpResult<Option<PolledRecords>> {
        let budget = self
            .consumer
            .ops
            .memory
            .for_responses(&self.consumer.context.principal);
        let share = reserve_response(&budget, collected.bytes).map_err(OpError::relayed)?;
        let deliver = Deliver {
            attempt: self.attempt,
            id: self.delivery,
            ranges: collected.ranges,
        };
        Ok(self.consumer.send(deliver).await?.map(|token| {
            let mut json = b"[]".to_vec();
            for page in collected.pages {
                append_json_array(&mut json, &page);
            }
            PolledRecords { json, share, token }
        }))
    }

    /// Applies `auto.offset.reset` to those of `positions` that are still out of range. The new
    /// positions are resolved at once, because `latest` skips whatever arrives until then.
    async fn reset_positions(
        &self,
        positions: &BTreeMap<TopicIdPartition, Offset>,
    ) -> OpResult<()> {
        for (&id, &next) in positions {
            let bounds = self.consumer.ops.router.offsets(id, None).await?;
            if next < bounds.log_start || next > bounds.high_watermark {
                tracing::info!(partition = %id, offset = %next, "a consumer's offset is out of range; resetting its position");
                self.consumer.send(Update::ResetPosition(id, next)).await?;
            }
        }
        self.consumer.initialise_positions().await
    }
}

/// Returns the encoder for a consumer's formats.
pub(super) fn consumer_encoder(settings: &ConsumerSettings) -> JsonEncoder {
    JsonEncoder {
        format: settings.format.into(),
        key_format: settings.key_format.unwrap_or(settings.format).into(),
        is_v1: false,
    }
}

/// Returns the encoded size of a page, or 0 if it has no records.
fn record_bytes((_, _, page): &PageResult) -> usize {
    let page = page.as_ref().ok().filter(|page| page.count > 0);
    page.map_or(0, |page| page.encoded.len())
}

/// Adds the request that skips an undecodable record to its error.
fn with_seek_advice(mut error: OpError) -> OpError {
    let is_undecodable = matches!(
        error.reason,
        Some(Reason::FormatMismatch | Reason::UnreadableRecord)
    );
    if let Some(details) = error.details.as_deref().filter(|_| is_undecodable)
        && let Some(next_offset) = details.get("next_offset")
    {
        let (topic, partition) = (&details["topic"], &details["partition"]);
        error.message += &format!(
            r#"; to do that, POST {{"offsets": [{{"topic": {topic}, "partition": {partition}, "offset": {next_offset}}}]}} to the consumer's /positions"#
        );
    }
    error
}

impl CollectedRecords {
    fn is_enough(&self, poll: &ConsumerPoll<'_>) -> bool {
        let bytes = u64::try_from(self.bytes).unwrap_or(u64::MAX);
        let has_failure = self.error.is_some() || !self.out_of_range.is_empty();
        has_failure || self.is_full || bytes >= poll.bytes_min
    }

    /// Adds the result of one partition, unless the response is full. A partition whose page does
    /// not fit has the first turn in the next poll.
    fn add_page(&mut self, (id, from, page): PageResult, poll: &ConsumerPoll<'_>) {
        if self.is_full {
            return;
        }
        let page = match page {
            Ok(page) => page,
            Err(error) => return self.add_error(id, from, error),
        };
        if page.count == 0 {
            // Markers and batches emptied by compaction contain no visible records; skip them.
            if let Some(end) = page.end.filter(|end| *end > from) {
                self.extend_range(id, from, end);
            }
            return;
        }
        let bytes = self.bytes + page.encoded.len();
        let count = self.count + page.count;
        self.is_full = bytes >= poll.bytes_max || count >= poll.records_max;
        if self.count > 0 && (bytes > poll.bytes_max || count > poll.records_max) {
            return;
        }
        self.bytes = bytes;
        self.count = count;
        self.extend_range(id, from, page.next);
        self.pages.push(page.encoded);
    }

    fn add_error(&mut self, id: TopicIdPartition, from: Offset, error: OpError) {
        if error.is_retriable {
            tracing::debug!(partition = %id, %error, "a consumer's partition is temporarily unreadable");
        } else if self.ranges.contains_key(&id) && !is_denial(&error) {
            // The partition's earlier offsets are delivered first, and the next read gets the error.
            self.is_full = true;
        } else if error.code == KafkaError::OffsetOutOfRange {
            self.out_of_range.insert(id, from);
        } else {
            self.error.get_or_insert(error);
        }
    }

    fn extend_range(&mut self, id: TopicIdPartition, from: Offset, end: Offset) {
        self.ranges
            .entry(id)
            .or_insert(OffsetRange::new(from, end))
            .end = end;
    }
}
