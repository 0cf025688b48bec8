//! Checks that the records of a stored outcome are still in their logs.
//!
//! A mirror's reversal, a consistent failover or an unclean election can remove them without the knowledge of
//! the coordinator. Records that retention or compaction has removed count as delivered.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use trimaran_api::replica::{Isolation, ReadQuery};
use trimaran_records::split;
use trimaran_types::{KafkaError, Offset, ProducerEpoch, ProducerId, TopicPartition};

use super::run::unknown_outcome;
use super::{HttpTransactionOps, TransactionOutcome};
use crate::aborted_batches::AbortedBatches;
use crate::{OpError, OpResult, Reason};

const CONCURRENT_READS: usize = 16;

impl HttpTransactionOps {
    /// Fails if a partition has lost the transaction's records, or cannot be checked.
    pub(super) async fn check_replay(&self, outcome: &TransactionOutcome) -> OpResult<()> {
        let checks = stream::iter(outcome.to_response().partitions).map(|written| async move {
            let last = written.offset.plus(i64::from(written.count) - 1);
            let name = TopicPartition { topic: written.topic, partition: written.partition };
            if !self.has_lost(&name, last, outcome.producer).await.map_err(unknown_outcome)? {
                return Ok(());
            }
            let message = format!(
                "the transaction was committed, but {}-{} has been truncated or created again since, and lacks its \
                 records; to write all of them again, use a new Idempotency-Key",
                name.topic, name.partition
            );
            Err(OpError::new(KafkaError::OffsetOutOfRange, message).with_reason(Reason::RecordsGone))
        });
        checks.buffered(CONCURRENT_READS).try_collect().await
    }

    /// Returns whether the log proves that the producer's record at `offset` was truncated or aborted.
    async fn has_lost(
        &self,
        name: &TopicPartition,
        offset: Offset,
        producer: (ProducerId, ProducerEpoch),
    ) -> OpResult<bool> {
        let Ok(id) = self.metadata.partition_id(name) else {
            // Only a topic that was created again can lack the partition.
            return Ok(self
                .metadata
                .with_image(|image| image.topics.by_name(&name.topic).is_some()));
        };
        let router = &self.records.router;
        let log = router.history(id).await?.offsets;
        if !(log.log_start..log.high_watermark).contains(&offset) {
            return Ok(offset >= log.log_end);
        }
        // Only a committed read lists aborted transactions, but it returns nothing behind an open one.
        let isolation = match offset < log.end_for(Isolation::ReadCommitted) {
            true => Isolation::ReadCommitted,
            false => Isolation::ReadUncommitted,
        };
        let query = ReadQuery {
            offset,
            bytes_max: 1,
            bytes_min: 1,
            wait_ms: 0,
            isolation,
        };
        let records = router.read(id, query).await?;
        let Some(Ok(batch)) = split(records.bytes.clone()).next() else {
            return Ok(false);
        };
        let header = batch.header();
        let is_compacted = header.record_count == 0
            || !(header.base_offset..header.next_offset()).contains(&offset);
        let is_own = header
            .producer
            .is_some_and(|stored| (stored.id, stored.epoch) == producer);
        Ok(!is_compacted && (!is_own || AbortedBatches::new(&records.aborted).contains(header)))
    }
}
