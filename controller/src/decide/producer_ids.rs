//! [`allocate_producer_ids`]: allocates a block of ids that a broker assigns to idempotent producers.

use std::ops::Range;

use trimaran_api::controller::{ProducerIdBlock, ProducerIdsRequest};
use trimaran_metadata::record::ProducerIds;
use trimaran_metadata::{MetadataImage, MetadataRecord, ProducerIdsImage};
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

/// Allocates the next block to a broker. Ids are never reused. The random `seed` selects the first block.
///
/// # Errors
/// Fails if the broker is not registered with this epoch, or if the ids are exhausted.
pub(crate) fn allocate_producer_ids(
    view: &MetadataImage,
    request: &ProducerIdsRequest,
    seed: u64,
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
    let first = match view.producer_ids.next_producer_id {
        0 => FIRST_IDS.start + seed % (FIRST_IDS.end - FIRST_IDS.start),
        next => next,
    };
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
        let mut next = (1 << 40) + 7;
        for broker in [1, 2, 1] {
            let request = ProducerIdsRequest {
                next_producer_id: 0,
                broker_id: BrokerId(broker),
                broker_epoch: world.epoch(broker),
            };
            let decision = allocate_producer_ids(&world.image, &request, 7).unwrap();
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
}
