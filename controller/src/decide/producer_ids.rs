//! [`allocate_producer_ids`]: allocates a block of ids that a broker assigns to idempotent producers.

use std::ops::Range;

use trimaran_api::controller::{ProducerIdBlock, ProducerIdsRequest};
use trimaran_metadata::record::ProducerIds;
use trimaran_metadata::{MetadataImage, MetadataRecord, ProducerIdsImage, RECOVERY_GAP};
use trimaran_types::{KafkaError, ProducerId};

use super::brokers::registration_with_epoch;
use super::{Decision, DecisionError};

/// The number of ids in a block (Kafka's `PRODUCER_ID_BLOCK_SIZE`). A broker's unused ids are lost
/// when it stops.
const BLOCK_SIZE: u64 = 1_000;

/// The range of a cluster's first id. Kafka counts from 0, and a producer that moves here from another
/// cluster keeps its id. If a local producer had the same one, their batches would pass for duplicates.
/// The upper bound keeps ids exact as JSON numbers.
const FIRST_IDS: Range<u64> = ProducerIdsImage::RANDOM_BASE_MIN..1 << 52;

/// The most ids that a controller skips at random. Two million starts use up less than the exact JSON numbers.
const SKIPPED_IDS_MAX: u64 = 1 << 32;

/// The number of such skips in a lost log that a recovery is certain to pass.
const RECOVERED_SKIPS: u64 = 16;

/// Returns the lowest id that a controller process may allocate. The random `seed` selects it.
///
/// If all nodes return from snapshots, none of them knows the ids that were allocated afterwards, but running
/// producers still use those. Each process therefore begins at a random distance from the end of its log.
pub(crate) fn choose_lowest_producer_id(ids: &ProducerIdsImage, seed: u64) -> u64 {
    match ids.next_producer_id {
        0 => FIRST_IDS.start + seed % (FIRST_IDS.end - FIRST_IDS.start),
        next => next.saturating_add(seed % (skipped_ids_max(ids) + 1)),
    }
}

/// Returns the id with which a recovered quorum continues.
pub(super) fn next_producer_id_after_recovery(ids: &ProducerIdsImage) -> u64 {
    let gap = RECOVERED_SKIPS * skipped_ids_max(ids) + u64::from(RECOVERY_GAP);
    ids.next_producer_id.saturating_add(gap)
}

/// A cluster that has counted from zero stays below the random ids, because mirrors recognise it by that.
fn skipped_ids_max(ids: &ProducerIdsImage) -> u64 {
    match FIRST_IDS.start.checked_sub(ids.next_producer_id) {
        Some(room @ 1..) => SKIPPED_IDS_MAX.min(room / (16 * RECOVERED_SKIPS)),
        _ => SKIPPED_IDS_MAX,
    }
}

/// Allocates the next block to a broker, at `lowest_id` or above. Ids are never reused.
///
/// # Errors
/// Fails if the broker is not registered with this epoch, or if the ids are exhausted.
pub(crate) fn allocate_producer_ids(
    view: &MetadataImage,
    request: &ProducerIdsRequest,
    lowest_id: u64,
) -> Result<Decision<ProducerIdBlock>, DecisionError> {
    registration_with_epoch(view, request.broker_id, request.broker_epoch)?;
    if request.next_producer_id > view.producer_ids.next_producer_id {
        let message = "the controllers have lost producer ids that this broker has seen, and would issue \
                       them again; see `trimaran health`";
        return Err(DecisionError::new(
            KafkaError::CoordinatorLoadInProgress,
            message.to_owned(),
        ));
    }
    let first = view.producer_ids.next_producer_id.max(lowest_id);
    let next = first.saturating_add(BLOCK_SIZE);
    if next > ProducerId::FIRST_KEY_DERIVED.0.unsigned_abs() {
        let message = format!("no producer ids are left after {first}");
        return Err(DecisionError::new(KafkaError::UnknownServerError, message));
    }
    let record = ProducerIds {
        broker_id: request.broker_id,
        broker_epoch: request.broker_epoch,
        next_producer_id: next,
    };
    Ok(Decision {
        records: vec![MetadataRecord::ProducerIds(record)],
        response: ProducerIdBlock { first, end: next },
    })
}

#[cfg(test)]
mod tests {
    use trimaran_types::{BrokerEpoch, BrokerId};

    use super::*;
    use crate::decide::test_cluster::TestCluster;

    #[test]
    fn producer_id_blocks_do_not_overlap() {
        let mut world = TestCluster::with_brokers(2);
        let lowest = choose_lowest_producer_id(&world.image.producer_ids, 7);
        let mut next = (1 << 40) + 7;
        for broker in [1, 2, 1] {
            let request = ProducerIdsRequest {
                next_producer_id: 0,
                broker_id: BrokerId(broker),
                broker_epoch: world.epoch(broker),
            };
            let decision = allocate_producer_ids(&world.image, &request, lowest).unwrap();
            let block = world.commit(decision);
            assert_eq!((block.first, block.end), (next, next + BLOCK_SIZE));
            next = block.end;
        }
        let ahead = ProducerIdsRequest {
            next_producer_id: next + 1,
            broker_id: BrokerId(1),
            broker_epoch: world.epoch(1),
        };
        assert!(allocate_producer_ids(&world.image, &ahead, 7).is_err());
        let stale = ProducerIdsRequest {
            next_producer_id: 0,
            broker_id: BrokerId(1),
            broker_epoch: BrokerEpoch(0),
        };
        let error = allocate_producer_ids(&world.image, &stale, 7).unwrap_err();
        assert_eq!(error.error, KafkaError::StaleBrokerEpoch);
    }

    #[test]
    fn skips_keep_a_cluster_that_counts_from_zero_recognisable() {
        let mut ids = ProducerIdsImage {
            last_block: None,
            next_producer_id: BLOCK_SIZE,
        };
        for start in 0..1_000 {
            let before = ids.next_producer_id;
            ids.next_producer_id = match start % 100 {
                0 => next_producer_id_after_recovery(&ids),
                _ => choose_lowest_producer_id(&ids, skipped_ids_max(&ids)),
            };
            assert!(ids.next_producer_id > before + u64::from(RECOVERY_GAP));
            assert!(ids.counts_from_zero());
        }
    }
}
