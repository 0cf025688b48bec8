//! [`build_recovery_snapshot`]: builds the snapshot from which a recovered quorum restarts. Pure.

use trimaran_metadata::record::{ProducerIds, RetiredSchemaId};
use trimaran_metadata::{
    ImagePosition, MetadataImage, MetadataRecord, MetadataVersion, NO_FINGERPRINT, RECOVERY_GAP,
    Snapshot,
};
use trimaran_types::schemas::SchemaId;
use trimaran_types::{BrokerEpoch, BrokerId, Timestamp};

use super::producer_ids::next_producer_id_after_recovery;

/// The time added to the grace period of deleted topics: ten years.
const EXTENDED_GRACE_MS: i64 = 3_650 * 24 * 3_600_000;

/// Returns a snapshot of `image` at `index` and `term`, with the metadata offset, partition epochs,
/// producer ids and schema ids advanced past any that the lost log may have used.
pub(crate) fn build_recovery_snapshot(image: &MetadataImage, index: u64, term: u64) -> Snapshot {
    let mut snapshot = Snapshot::from_image(image);
    snapshot.position = ImagePosition {
        index,
        term,
        next_offset: image.position.next_offset.plus(RECOVERY_GAP.into()),
        entry_time: None,
    };
    let gap = RECOVERY_GAP.cast_signed();
    for record in &mut snapshot.records {
        // The lost log may have restored the topic, so the operator gets time to do that again.
        if let MetadataRecord::SoftDeleteTopic(deletion) = record {
            deletion.expires_at =
                Timestamp(deletion.expires_at.0.saturating_add(EXTENDED_GRACE_MS));
        }
        if let MetadataRecord::Partition(partition) = record {
            let (leader_epoch, partition_epoch) = (
                &mut partition.leader_epoch.0,
                &mut partition.partition_epoch.0,
            );
            *leader_epoch = leader_epoch.saturating_add(gap);
            *partition_epoch = partition_epoch.saturating_add(gap);
            // The lost log may have moved the partition back to these brokers.
            partition.history.removed.clear();
            // Another leader may have acknowledged records since, so a follower saves what it must truncate.
            if image.metadata_version() >= MetadataVersion::V12 {
                partition.history.empty_isr_epoch = Some(partition.leader_epoch);
            }
        }
    }
    // Skip producer ids even if no block is known to have been allocated.
    let ids = image.producer_ids;
    let owner = ids.last_block;
    let skipped = ProducerIds {
        broker_id: owner.map_or(BrokerId(0), |owner| owner.broker_id),
        broker_epoch: owner.map_or(BrokerEpoch(0), |owner| owner.broker_epoch),
        next_producer_id: next_producer_id_after_recovery(&ids),
    };
    snapshot.records.push(skipped.into());
    for context in image.schemas.contexts_with_ids() {
        if image.metadata_version() >= MetadataVersion::V5
            && let Some(next) = image.schemas.next_id(&context)
        {
            let retired = RetiredSchemaId {
                context,
                id: SchemaId(next.0.saturating_add(gap)),
                fingerprint: NO_FINGERPRINT,
            };
            snapshot.records.push(retired.into());
        }
    }
    snapshot
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::ProducerIdsRequest;
    use trimaran_types::{LeaderEpoch, MetadataOffset, PartitionEpoch, TopicName};

    use super::*;
    use crate::decide::allocate_producer_ids;
    use crate::decide::test_cluster::TestCluster;

    #[test]
    fn snapshot_preserves_metadata_and_reuses_no_epoch_or_id() {
        let mut world = TestCluster::with_brokers(3);
        world.create_topic("t", &[&[1, 2, 3], &[2, 3, 1]], &[("retention.ms", "5")]);
        world.fence(1);
        let request = ProducerIdsRequest {
            next_producer_id: 0,
            broker_id: BrokerId(2),
            broker_epoch: world.epoch(2),
        };
        let block = allocate_producer_ids(&world.image, &request, 1 << 41).unwrap();
        world.commit(block);
        let before = &world.image;
        let after = build_recovery_snapshot(before, 40, 9).image().unwrap();
        assert_eq!((after.position.index, after.position.term), (40, 9));
        let gap = u64::from(RECOVERY_GAP);
        let next = before.position.next_offset.0 + gap;
        assert_eq!(after.position.next_offset, MetadataOffset(next));
        assert_eq!(
            (&after.brokers, &after.configs),
            (&before.brokers, &before.configs)
        );
        assert!(after.may_be_recovered_since(before));
        assert_eq!(after.features, before.features);
        let ids = |image: &MetadataImage| image.producer_ids.next_producer_id;
        assert_eq!(ids(&after), ids(before) + gap + (1 << 36));
        // The lost part of the log may have allocated the first block.
        let without_blocks = build_recovery_snapshot(&TestCluster::with_brokers(1).image, 40, 9);
        assert_eq!(ids(&without_blocks.image().unwrap()), gap + (1 << 36));
        let name = TopicName::new("t").unwrap();
        let topics = [before, &after].map(|image| image.topics.by_name(&name).unwrap());
        for ((_, old), (_, new)) in topics[0].partitions().zip(topics[1].partitions()) {
            let mut expected = old.clone();
            expected.leader_epoch = LeaderEpoch(old.leader_epoch.0 + 1_000_000);
            expected.partition_epoch = PartitionEpoch(old.partition_epoch.0 + 1_000_000);
            expected.history.empty_isr_epoch = Some(expected.leader_epoch);
            assert_eq!(*new, expected);
        }
    }
}
