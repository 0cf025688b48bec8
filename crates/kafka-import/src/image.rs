//! [`ImageBuilder`]: the metadata of a single node that has just shut down cleanly with the imported logs.

use std::ops::Range;

use trimaran_metadata::record::{FeatureLevel, Partition, ProducerIds, RegisterBroker, Topic};
use trimaran_metadata::{
    ChangeOrigin, FenceReason, ImageFile, ImagePosition, MetadataRecord, MetadataVersion, Snapshot,
    SnapshotError,
};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, LeaderEpoch, MetadataOffset,
    Timestamp,
};
use uuid::Uuid;

use crate::kraft::KafkaMetadata;
use crate::source::SourceLog;

/// The epoch of the registration, which the clean shutdown marker must repeat.
pub(crate) const BROKER_EPOCH: BrokerEpoch = BrokerEpoch(1);
/// The address of the fenced broker, until it registers with its own.
const UNKNOWN_ADDRESS: &str = "localhost:0";
/// The distance from Kafka's producer ids to the new ones. As in a new cluster it is random, so that
/// the ids do not collide with those of mirrored topics either.
const PRODUCER_ID_GAP: Range<u64> = 1 << 40..1 << 51;

#[derive(Debug)]
pub(crate) struct ImageBuilder {
    node_id: BrokerId,
    pub(crate) directory_id: DirectoryId,
    origin: ChangeOrigin,
    /// The feature level, the broker, and the topics with their partitions.
    records: Vec<MetadataRecord>,
    /// The records that may refer to topics, and therefore follow them.
    later_records: Vec<MetadataRecord>,
}

impl ImageBuilder {
    pub(crate) fn new(node_id: BrokerId, directory_id: DirectoryId, now: Timestamp) -> Self {
        let origin = ChangeOrigin {
            at: now,
            index: 1,
            offset: MetadataOffset::ZERO,
        };
        let version = FeatureLevel {
            level_12_at: None,
            origin: Some(origin),
            ..MetadataVersion::LATEST.record()
        };
        let broker = RegisterBroker {
            broker_id: node_id,
            incarnation_id: IncarnationId::from_uuid(Uuid::new_v4()),
            broker_epoch: BROKER_EPOCH,
            client_address: UNKNOWN_ADDRESS.to_owned(),
            inter_node_address: UNKNOWN_ADDRESS.to_owned(),
            kafka_address: None,
            listeners: Vec::new(),
            rack: None,
            directories: vec![directory_id],
            fenced: true,
            in_controlled_shutdown: false,
            reason: FenceReason::Registered,
            origin: Some(origin),
        };
        Self {
            node_id,
            directory_id,
            origin,
            records: vec![version.into(), broker.into()],
            later_records: Vec::new(),
        }
    }

    /// Adds settings, users, ACLs or quotas.
    pub(crate) fn extend(&mut self, records: Vec<MetadataRecord>) {
        self.later_records.extend(records);
    }

    /// Adds a partition, and its topic before the first. `latest_epoch` is that of its last batch.
    pub(crate) fn add_partition(&mut self, log: &SourceLog, latest_epoch: LeaderEpoch) {
        let (topic_id, index) = (log.topic_id, log.partition.partition);
        if index.0 == 0 {
            let name = log.partition.topic.clone();
            self.records.push(Topic::new(name, topic_id).into());
        }
        let partition = Partition {
            leader: None,
            isr: Vec::new(),
            eligible_leader_replicas: vec![self.node_id],
            leader_epoch: log.leader_epoch.max(latest_epoch),
            origin: Some(self.origin),
            ..Partition::created(topic_id, index, vec![self.node_id], vec![self.directory_id])
        };
        self.records.push(partition.into());
    }

    /// Returns the contents of an image file.
    pub(crate) fn encode(
        self,
        metadata: &KafkaMetadata,
        cluster_id: ClusterId,
    ) -> Result<Vec<u8>, SnapshotError> {
        let producer_ids = ProducerIds {
            broker_id: self.node_id,
            broker_epoch: BROKER_EPOCH,
            next_producer_id: metadata.next_producer_id + rand::random_range(PRODUCER_ID_GAP),
        };
        let mut records = self.records;
        records.extend(self.later_records);
        records.push(producer_ids.into());
        let position = ImagePosition {
            index: self.origin.index,
            term: 1,
            next_offset: MetadataOffset(records.len() as u64),
            entry_time: None,
        };
        ImageFile::encode(cluster_id, &Snapshot { position, records }.image()?)
    }
}
