//! Finds the outcomes of the transactions that are open in a log which keeps committed records.
//!
//! The outdated leader has received their markers. A recovery replaces its log, so the controllers
//! pass those markers on to the recovered one (ADR 0060).

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use trimaran_api::replica::{Isolation, MissingMarker, ReadQuery};
use trimaran_records::{EndMarker, RecordBatch, TransactionEnd, split};
use trimaran_types::limits::READ_BYTES_MAX;
use trimaran_types::{KafkaError, LeaderEpoch, Offset, ProducerId, TopicIdPartition};

use super::TransactionOps;
use super::partitions::replica_failure;
use crate::{OpError, OpResult};

/// How long the leader's log is searched. A transaction whose marker lies beyond the searched part
/// is reported as hanging after the recovery.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(3);

/// A search of the leader's log, from the offset at which the two logs diverge.
#[derive(Debug)]
struct MarkerSearch {
    /// The producers whose transactions are open in the local log and have no marker yet.
    open: BTreeSet<ProducerId>,
    /// The last leader epoch of the local log. A marker up to it is older than those transactions.
    last_epoch: Option<LeaderEpoch>,
    next_offset: Offset,
    found: Vec<MissingMarker>,
}

impl MarkerSearch {
    /// Takes the leader's next batch. The search ends where compaction has removed anything, because
    /// a later marker might belong to the producer's next transaction.
    fn add(&mut self, batch: &RecordBatch) -> ControlFlow<()> {
        let header = batch.header();
        let marker = EndMarker::read(batch);
        let is_emptied_marker = header.attributes.is_control() && marker.is_none();
        if header.base_offset > self.next_offset || is_emptied_marker {
            return ControlFlow::Break(());
        }
        self.next_offset = header.next_offset();
        if let (Some(marker), Some(producer)) = (marker, header.producer)
            && header.leader_epoch > self.last_epoch
            && self.open.remove(&producer.id)
        {
            self.found.push(MissingMarker {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                coordinator_epoch: marker.coordinator_epoch,
                is_commit: marker.end == TransactionEnd::Commit,
            });
        }
        ControlFlow::Continue(())
    }
}

impl TransactionOps {
    /// Returns the leader's markers for the transactions that are open in this broker's kept log. It
    /// checks no permission, because only controllers call it.
    ///
    /// # Errors
    /// Fails if the replica keeps no records, or if the leader does not respond.
    pub async fn find_missing_markers(&self, id: TopicIdPartition) -> OpResult<Vec<MissingMarker>> {
        let producers = self.replicas.producers(id).await;
        let mut producers = producers.map_err(replica_failure)?;
        producers.retain(|producer| producer.transaction_start.is_some());
        let ends = self.replicas.replica_ends(vec![id]).await;
        let kept = ends
            .first()
            .and_then(|end| Some((end.kept_from?, end.last_epoch)));
        let (kept_from, last_epoch) = kept.ok_or_else(|| {
            let message = "the replica is comparing its log with the leader's";
            OpError::new(KafkaError::ReplicaNotAvailable, message)
        })?;
        let mut search = MarkerSearch {
            open: producers.iter().map(|open| open.producer).collect(),
            last_epoch,
            next_offset: kept_from,
            found: Vec::new(),
        };
        let searching = self.search_leader(id, &mut search);
        match tokio::time::timeout(SEARCH_TIME_MAX, searching).await {
            Ok(searched) => searched?,
            Err(_) if search.next_offset > kept_from => {}
            Err(_) => {
                let message = "the leader does not respond";
                return Err(OpError::new(KafkaError::RequestTimedOut, message));
            }
        }
        Ok(search.found)
    }

    async fn search_leader(&self, id: TopicIdPartition, search: &mut MarkerSearch) -> OpResult<()> {
        while !search.open.is_empty() {
            let query = ReadQuery {
                offset: search.next_offset,
                bytes_max: READ_BYTES_MAX,
                bytes_min: 1,
                wait_ms: 0,
                isolation: Isolation::ReadUncommitted,
            };
            let bytes = match Box::pin(self.router.read(id, query)).await {
                Ok(read) if read.bytes.is_empty() => break,
                Ok(read) => read.bytes,
                // Retention has deleted the offsets at which the markers may have been.
                Err(error) if error.kafka_error() == KafkaError::OffsetOutOfRange => break,
                Err(error) => return Err(error.into()),
            };
            for batch in split(bytes) {
                let batch = batch
                    .map_err(|error| OpError::new(KafkaError::CorruptMessage, error.to_string()))?;
                if search.add(&batch).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::{ProducerEpoch, Timestamp};

    use super::*;

    /// Searches markers, each given by its offset, leader epoch, producer and outcome, for the open
    /// transactions of producers 1 and 2 in a log that is kept from offset 5 and ends in epoch 1.
    fn outcomes(markers: &[(i64, i32, i64, TransactionEnd)]) -> Vec<(i64, bool)> {
        let mut search = MarkerSearch {
            open: BTreeSet::from([ProducerId(1), ProducerId(2)]),
            last_epoch: Some(LeaderEpoch(1)),
            next_offset: Offset(5),
            found: Vec::new(),
        };
        let _ = markers
            .iter()
            .try_for_each(|&(offset, epoch, producer, end)| {
                let marker = EndMarker {
                    end,
                    coordinator_epoch: 0,
                    timestamp: Timestamp(1),
                };
                let batch = marker.to_batch(ProducerId(producer), ProducerEpoch(0));
                search.add(&batch.stamped(Offset(offset), LeaderEpoch(epoch)))
            });
        let found = search.found.iter();
        found
            .map(|marker| (marker.producer_id.0, marker.is_commit))
            .collect()
    }

    #[test]
    fn first_marker_after_the_kept_log_decides_each_open_transaction() {
        use TransactionEnd::{Abort, Commit};
        let markers = [
            (5, 1, 1, Abort),
            (6, 2, 3, Abort),
            (7, 2, 1, Commit),
            (8, 2, 1, Abort),
            (9, 3, 2, Abort),
        ];
        assert_eq!(outcomes(&markers), [(1, true), (2, false)]);
    }

    #[test]
    fn marker_after_compacted_offsets_decides_nothing() {
        let markers = [
            (5, 2, 1, TransactionEnd::Commit),
            (7, 2, 2, TransactionEnd::Commit),
        ];
        assert_eq!(outcomes(&markers), [(1, true)]);
    }
}
