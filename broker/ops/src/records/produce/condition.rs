//! Turns the cursor of a conditional write into a condition that the partition's leader can check (ADR 0066).

use trimaran_api::replica::{AppendCondition, RequiredAcks};
use trimaran_metadata::MetadataVersion;
use trimaran_rest_body::native::{Cursor, Position};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicName};

use super::{PreparedRecords, RecordResult};
use crate::records::RecordOps;
use crate::records::follow::confirm;
use crate::topics::ResolvedTopic;
use crate::{OpError, OpResult, Reason, RequestContext};

/// The cursor of a conditional write.
#[derive(Debug, Clone)]
pub(super) struct ExpectedCursor(Cursor);

impl RecordOps {
    /// Parses the cursor, and lets this broker's metadata catch up with its issuer and with any added partitions.
    pub(super) async fn expected_cursor(
        &self,
        topic: &TopicName,
        text: &str,
    ) -> OpResult<ExpectedCursor> {
        self.metadata
            .require_version(MetadataVersion::V12, "a write with expected_cursor")?;
        let cursor = Cursor::decode(text, topic).ok_or_else(|| {
            let message = format!("invalid expected_cursor: it is damaged, or no response for topic {topic} has contained it");
            OpError::new(KafkaError::InvalidRequest, message)
        })?;
        let resolved = self.topics.resolve_topic(topic).await?;
        if cursor.is_whole_topic {
            self.topics.catch_up_on_partitions(resolved.topic()).await?;
        }
        match Box::pin(self.topic_of_cursor(resolved, &cursor)).await {
            Err(error) if error.is_retriable => Err(error),
            // The check of the condition reports any other mismatch.
            _ => Ok(ExpectedCursor(cursor)),
        }
    }

    /// Appends the records, which have one partition, if that ends at the cursor. `is_routed` is whether a key
    /// has selected the partition. Returns their results, and after a success the cursor that follows them.
    pub(super) async fn append_at_cursor(
        &self,
        context: &RequestContext,
        topic: &ResolvedTopic,
        mut records: PreparedRecords,
        expected: ExpectedCursor,
        is_routed: bool,
    ) -> OpResult<(Vec<Option<RecordResult>>, Option<String>)> {
        let ExpectedCursor(mut cursor) = expected;
        let partition = records.partitions[0].partition;
        let mut leader_epoch = None;
        match self
            .check_cursor(topic, &cursor, partition, is_routed)
            .await?
        {
            Ok(condition) => {
                leader_epoch = condition.leader_epoch;
                records.condition = Some(condition);
            }
            // The leader recognises the retry of a stored request before it checks any condition.
            Err(_) if self.is_stored(context, &records).await? => {
                records.condition = Some(AppendCondition {
                    offset: Offset(i64::MAX),
                    leader_epoch: None,
                });
            }
            Err(cause) => return Err(condition_error(&topic.topic().name, cause)),
        }
        let mut results = self
            .append_records(context, records, RequiredAcks::All)
            .await;
        for error in results
            .iter_mut()
            .flatten()
            .filter_map(|record| record.result.as_mut().err())
        {
            if trimaran_api::ApiError::from(error.clone()).status
                == http::StatusCode::PRECONDITION_FAILED
            {
                let end = error
                    .details
                    .as_deref()
                    .map(|details| details["end_offset"].clone());
                *error = condition_error(&topic.topic().name, Mismatch::Changed);
                error
                    .details
                    .iter_mut()
                    .for_each(|details| details["end_offset"] = end.clone().unwrap_or_default());
            }
        }
        let position = cursor
            .positions
            .iter()
            .find(|position| position.partition == partition);
        check_stored_at(
            &topic.topic().name,
            position.and_then(|position| position.offset),
            &results,
        )?;
        let Some(Some(RecordResult {
            result: Ok(Some(last)),
            is_duplicate,
            ..
        })) = results.last()
        else {
            return Ok((results, None));
        };
        let mut next = Position {
            partition,
            offset: Some(last.next()),
            record_epoch: leader_epoch,
            leader_epoch,
        };
        if *is_duplicate {
            // Only the log knows which leader has stored the earlier attempt.
            let history = self.router.history(topic.partition(partition)?).await;
            let history = history.map_err(|error| {
                OpError::from(error).with_outcome(trimaran_api::rest::WriteOutcome::Unknown)
            })?;
            next = Position::unconfirmed(partition, next.offset);
            next = confirm(next, &history, topic.is_compacted()).unwrap_or(next);
        }
        for position in cursor
            .positions
            .iter_mut()
            .filter(|position| position.partition == partition)
        {
            *position = next;
        }
        Ok((results, Some(cursor.encode(&topic.topic().name))))
    }

    /// Returns the condition for the partition's current leader, or why the cursor names another log.
    async fn check_cursor(
        &self,
        topic: &ResolvedTopic,
        cursor: &Cursor,
        partition: PartitionIndex,
        is_routed: bool,
    ) -> OpResult<Result<AppendCondition, Mismatch>> {
        let count = cursor.positions.len();
        if is_routed && !cursor.is_whole_topic && count > 1 {
            let message =
                "with a cursor of some partitions, a conditional write must name its 'partition'";
            return Err(OpError::new(KafkaError::InvalidRequest, message));
        }
        if cursor.incarnation != self.incarnation(topic.topic()) {
            return Ok(Err(Mismatch::Recreated));
        }
        if cursor.is_whole_topic && count != topic.topic().partition_count() {
            return Ok(Err(Mismatch::PartitionsAdded));
        }
        let Some(position) = cursor
            .positions
            .iter()
            .find(|position| position.partition == partition)
        else {
            return Ok(Err(Mismatch::OtherPartition));
        };
        let Some(offset) = position.offset else {
            return Ok(Err(Mismatch::Changed));
        };
        let state = topic.topic().partition(partition);
        let mut leader_epoch = state.map(|state| state.leader_epoch);
        if position.leader_epoch != leader_epoch {
            let history = self.router.history(topic.partition(partition)?).await?;
            let is_after_loss =
                state.is_some_and(|state| state.history.unclean_epoch > position.leader_epoch);
            match confirm(*position, &history, topic.is_compacted()) {
                _ if is_after_loss => return Ok(Err(Mismatch::Truncated)),
                Ok(confirmed) => leader_epoch = confirmed.leader_epoch,
                Err(gap) if gap.next_offset > gap.offset => return Ok(Err(Mismatch::Changed)),
                Err(_) => return Ok(Err(Mismatch::Truncated)),
            }
        }
        Ok(Ok(AppendCondition {
            offset,
            leader_epoch,
        }))
    }
}

/// Fails if the records were stored earlier at another offset than `expected`, as a CloudEvent of another writer can
/// be. A success would let this writer continue after records that it has not read.
pub(super) fn check_stored_at(
    topic: &TopicName,
    expected: Option<Offset>,
    results: &[Option<RecordResult>],
) -> OpResult<()> {
    match results.first() {
        Some(Some(RecordResult {
            result: Ok(first),
            is_duplicate: true,
            ..
        })) if *first != expected => Err(condition_error(topic, Mismatch::Changed)),
        _ => Ok(()),
    }
}

/// Why a cursor is not at the end of the log to which the records would go.
#[derive(Debug, Clone, Copy, serde::Serialize)]
#[serde(rename_all = "snake_case")]
enum Mismatch {
    Changed,
    PartitionsAdded,
    OtherPartition,
    Recreated,
    Truncated,
}

fn condition_error(topic: &TopicName, cause: Mismatch) -> OpError {
    let text = match cause {
        Mismatch::Changed => "the partition has new records or a new leader",
        Mismatch::PartitionsAdded => "partitions were added, so the key may belong to another one",
        Mismatch::OtherPartition => "the records go to a partition that the cursor does not cover",
        Mismatch::Recreated => {
            "the topic was created again, or the cursor belongs to another cluster"
        }
        Mismatch::Truncated => "an unclean election may have replaced records that were read",
    };
    let message = format!(
        "the condition does not match {topic}: {text}; nothing was written, so read again and decide anew"
    );
    OpError::new(KafkaError::InvalidRequest, message)
        .with_reason(Reason::UnexpectedEnd)
        .with_details(serde_json::json!({ "cause": cause }))
        .with_outcome(trimaran_api::rest::WriteOutcome::NothingWritten)
}
