//! [`ConsumerPoll`]: collects a consumer's next records from the leaders of its partitions.
//!
//! The consumer's position never advances past a visible record that was not delivered, and a partition's
//! error fails the poll even if others have records.
//!
//! The caller's permissions are checked before and after every wait, and a wait ends as soon as an
//! ACL change takes one of them away.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_broker_cluster::response_body::reserve_response;
use trimaran_broker_coordinators::groups::http_consumers::requests::{Deliver, PlanRead, Update};
use trimaran_broker_coordinators::groups::{ConsumerSettings, ReadPlan};
use trimaran_coordinator::{DeliveryId, DeliveryRanges, OffsetRange, ReadAttempt, ReadKind};
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::LocalConsumer;
use crate::records::json::{JsonEncoder, append_json_array};
use crate::records::{CollectedRecords, PartitionCursor, PartitionRanges, ReadOptions};
use crate::security::is_denial;
use crate::{ByteShare, OpError, OpResult, Reason};

/// How often a waiting poll tries to resolve a missing start offset. With `latest`, the consumer skips the
/// records that a new leader receives until then.
pub(super) const START_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// One poll for a consumer's records.
pub(super) struct ConsumerPoll<'a> {
    pub(super) consumer: LocalConsumer<'a>,
    pub(super) attempt: ReadAttempt,
    /// The id of the delivery that the poll creates if it finds records.
    pub(super) delivery: DeliveryId,
    pub(super) options: ReadOptions,
}

/// The response to a poll.
pub(super) struct PolledRecords {
    /// A JSON array, which is empty if no record arrived before the deadline.
    pub(super) json: Vec<u8>,
    pub(super) share: ByteShare,
    pub(super) token: DeliveryId,
}

impl ConsumerPoll<'_> {
    /// Waits for records until the deadline, and registers their delivery.
    pub(super) async fn next_records(&self, mut plan: ReadPlan) -> OpResult<PolledRecords> {
        loop {
            self.consumer.recheck_read(&plan.topics)?;
            self.check_assignment(&plan)?;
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
            let mut errors = std::mem::take(&mut collected.errors);
            match errors.iter().find(|(_, _, error)| is_denial(error)) {
                // The read has audited the denial already.
                Some((_, _, denial)) => return Err(denial.clone()),
                None => self.consumer.recheck_read(&plan.topics)?,
            }
            let has_records = !collected.pages.is_empty();
            if !collected.skipped.is_empty() {
                let skipped = take_ranges(&mut collected.skipped);
                self.consumer.send(Update::Skip(skipped)).await?;
            }
            let out_of_range: Vec<_> = errors
                .extract_if(.., |(_, _, error)| {
                    error.code == KafkaError::OffsetOutOfRange
                })
                .map(|(id, offset, _)| (id, offset))
                .collect();
            let has_reset = !out_of_range.is_empty();
            if has_reset {
                self.reset_positions(out_of_range).await?;
            }
            if let Some((_, _, error)) = errors.into_iter().next() {
                return Err(with_seek_advice(error));
            }
            let is_overdue = !has_reset && Instant::now() >= self.options.deadline;
            if let Some((_, error)) = collected.storage_errors.pop_first()
                && is_overdue
                && !has_records
            {
                return Err(error);
            }
            if (has_records || is_overdue)
                && let Some(records) = self.deliver(collected).await?
            {
                return Ok(records);
            }
            plan = self.next_plan().await?;
        }
    }

    /// Fails if the consumer can never receive a record again, because all topics of its manual assignment
    /// were deleted. The broker's metadata decides, because the coordinator may not know a new topic yet.
    fn check_assignment(&self, plan: &ReadPlan) -> OpResult<()> {
        if !plan.positions.is_empty() || plan.unknown_partitions.is_empty() {
            return Ok(());
        }
        let image = self.consumer.ops.metadata.image();
        let mut unknown = plan.unknown_partitions.iter();
        if unknown.any(|id| image.topics.get(id.topic_id).is_some()) {
            return Ok(());
        }
        let message = "the topics that were assigned to this consumer have been deleted; if they were \
                       created again, assign their partitions again";
        Err(OpError::new(KafkaError::InvalidRequest, message).with_reason(Reason::ConsumerConflict))
    }

    /// Requests the plan for the next read from the coordinator.
    pub(super) async fn next_plan(&self) -> OpResult<ReadPlan> {
        let next = PlanRead::Continue(self.attempt);
        Ok(self.consumer.send(next).await?)
    }

    /// Reads until there is enough data, the deadline passes, the plan changes, or the caller loses a
    /// permission.
    async fn collect_records(&self, plan: &mut ReadPlan) -> CollectedRecords {
        let mut offsets = plan.positions.iter().map(|position| position.next_offset);
        let lacks_start = offsets.any(|offset| offset.is_none());
        let positions = std::mem::take(&mut plan.positions).into_iter();
        let cursors = positions.filter_map(|position| {
            Some(PartitionCursor {
                offset: position.next_offset?,
                topic: position.topic,
                id: position.id,
                end: position.end,
                leader_epoch: None,
                record_epoch: None,
            })
        });
        let interrupt = async {
            tokio::select! {
                () = self.consumer.wait_for_denial(&plan.topics) => {}
                _ = plan.changes.changed() => {}
                () = self.retry_starts(), if lacks_start => {}
            }
        };
        let LocalConsumer { ops, context, .. } = self.consumer;
        ops.records
            .read_many(context, cursors.collect(), self.options, interrupt)
            .await
    }

    /// Resolves the start offsets of partitions as soon as their leaders respond, which changes the plan.
    /// Returns only after an error, which the next plan reports.
    async fn retry_starts(&self) {
        loop {
            tokio::time::sleep(START_RETRY_INTERVAL).await;
            if self.consumer.initialise_positions().await.is_err() {
                return;
            }
        }
    }

    /// Returns the response, unless the positions have moved since the records were read.
    async fn deliver(&self, mut collected: CollectedRecords) -> OpResult<Option<PolledRecords>> {
        let budget = self
            .consumer
            .ops
            .memory
            .for_responses(&self.consumer.context.principal);
        let share = reserve_response(&budget, collected.bytes).map_err(OpError::relayed)?;
        let deliver = Deliver {
            attempt: self.attempt,
            id: self.delivery,
            ranges: take_ranges(&mut collected.ranges),
        };
        if self.attempt.kind == ReadKind::Stream {
            // In this order, the id of an event shows which records of its delivery precede it.
            collected.pages.sort_by_key(|(id, _)| *id);
        }
        Ok(self.consumer.send(deliver).await?.map(|token| {
            let mut json = b"[]".to_vec();
            for (_, page) in collected.pages {
                append_json_array(&mut json, &page);
            }
            PolledRecords { json, share, token }
        }))
    }

    /// Applies `auto.offset.reset` to those of `positions` that are still out of range. The new
    /// positions are resolved at once, because `latest` skips whatever arrives until then.
    async fn reset_positions(&self, positions: Vec<(TopicIdPartition, Offset)>) -> OpResult<()> {
        for (id, next) in positions {
            let bounds = self.consumer.ops.router.offsets(id, None).await?;
            let valid = bounds.log_start..=bounds.high_watermark;
            if !valid.contains(&next) {
                tracing::info!(partition = %id, offset = %next, "a consumer's offset is out of range; resetting its position");
                let reset = Update::ResetPosition {
                    id,
                    offset: next,
                    valid,
                };
                self.consumer.send(reset).await?;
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

fn take_ranges(ranges: &mut PartitionRanges) -> DeliveryRanges {
    let ranges = std::mem::take(ranges).into_iter();
    ranges
        .map(|(id, range)| (id, OffsetRange::new(range.start, range.end)))
        .collect()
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
            r#"; to do that, finish and commit the records that you have, and POST {{"offsets": [{{"topic": {topic}, "partition": {partition}, "offset": {next_offset}}}]}} to the consumer's /positions"#
        );
    }
    error
}
