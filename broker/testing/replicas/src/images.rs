//! Builds metadata images for tests.

use trimaran_metadata::record::{Config, ConfigResourceType, Partition, RegisterBroker, Topic};
use trimaran_metadata::{FenceReason, MetadataEntry, MetadataImage, MetadataRecord};
use trimaran_types::{
    BrokerEpoch, BrokerId, DirectoryId, IncarnationId, PartitionIndex, Timestamp, TopicId,
    TopicIdPartition, TopicName,
};

pub fn uuid(number: u128) -> uuid::Uuid {
    uuid::Uuid::from_u128(number)
}

pub fn partition(topic: u128, number: u32) -> TopicIdPartition {
    TopicIdPartition {
        topic_id: TopicId::from_uuid(uuid(topic)),
        partition: PartitionIndex(number),
    }
}

/// Returns an image with one topic whose partitions have the given leaders.
pub fn image(name: &str, leaders: &[Option<u32>]) -> MetadataImage {
    image_with(name, leaders, &[])
}

/// Returns an image with one topic that has the given leaders and settings.
pub fn image_with(name: &str, leaders: &[Option<u32>], configs: &[(&str, &str)]) -> MetadataImage {
    let mut records: Vec<MetadataRecord> = (1..=3).map(|id| broker(id).into()).collect();
    let topic_id = TopicId::from_uuid(uuid(1));
    let name = TopicName::new(name).expect("a legal name");
    let topic = Topic::new(name.clone(), topic_id);
    records.push(topic.into());
    for (number, leader) in (0..).zip(leaders) {
        records.push(partition_record(topic_id, number, *leader).into());
    }
    for (key, value) in configs {
        let config = Config {
            resource_type: ConfigResourceType::Topic,
            resource_name: name.to_string(),
            name: (*key).to_owned(),
            value: Some((*value).to_owned()),
        };
        records.push(config.into());
    }
    let empty = MetadataImage::default();
    let entry = MetadataEntry {
        term: 1,
        base_offset: empty.position.next_offset,
        timestamp: Timestamp(0),
        records,
    };
    let (image, outcome) = empty.apply(1, 1, &entry);
    assert!(
        matches!(outcome, trimaran_metadata::ApplyOutcome::Applied { .. }),
        "{outcome:?}"
    );
    image
}

/// Returns `image` with an additional topic whose partitions broker 1 leads.
pub fn with_topic(image: &MetadataImage, name: &str, id: u128, partitions: u32) -> MetadataImage {
    let topic_id = TopicId::from_uuid(uuid(id));
    let topic = Topic::new(TopicName::new(name).expect("a legal name"), topic_id);
    let mut records: Vec<MetadataRecord> = vec![topic.into()];
    records
        .extend((0..partitions).map(|number| partition_record(topic_id, number, Some(1)).into()));
    image.replay_pending(&records).expect("a new topic")
}

/// Returns `image` with the inter-node address of `broker` set to `address`.
pub fn with_address(image: &MetadataImage, broker: BrokerId, address: &str) -> MetadataImage {
    let mut snapshot = trimaran_metadata::Snapshot::from_image(image);
    for record in &mut snapshot.records {
        if let MetadataRecord::RegisterBroker(registration) = record
            && registration.broker_id == broker
        {
            registration.inter_node_address = address.to_owned();
        }
    }
    snapshot.image().expect("the records of an image")
}

/// Returns `image` with `broker` fenced since `at`.
pub fn with_fenced(image: &MetadataImage, broker: BrokerId, at: Timestamp) -> MetadataImage {
    let mut snapshot = trimaran_metadata::Snapshot::from_image(image);
    for record in &mut snapshot.records {
        if let MetadataRecord::RegisterBroker(registration) = record
            && registration.broker_id == broker
        {
            registration.fenced = true;
            registration.reason = FenceReason::ConnectionRefused;
            let origin = registration.origin.as_mut();
            origin.expect("every snapshot record has an origin").at = at;
        }
    }
    snapshot.image().expect("the records of an image")
}

fn broker(id: u32) -> RegisterBroker {
    RegisterBroker {
        broker_id: BrokerId(id),
        incarnation_id: IncarnationId::from_uuid(uuid(u128::from(id))),
        broker_epoch: BrokerEpoch(0),
        client_address: format!("127.0.0.1:{id}"),
        inter_node_address: format!("127.0.0.1:{}", 100 + id),
        kafka_address: Some(format!("127.0.0.1:{}", 200 + id)),
        listeners: Vec::new(),
        rack: None,
        directories: vec![DirectoryId::from_uuid(uuid(u128::from(id)))],
        fenced: false,
        in_controlled_shutdown: false,
        reason: FenceReason::Registered,
        origin: None,
    }
}

fn partition_record(topic_id: TopicId, number: u32, leader: Option<u32>) -> Partition {
    let replicas: Vec<BrokerId> = (1..=3).map(BrokerId).collect();
    let directories = (1..=3).map(|id| DirectoryId::from_uuid(uuid(id)));
    let partition = PartitionIndex(number);
    Partition {
        leader: leader.map(BrokerId),
        ..Partition::created(topic_id, partition, replicas, directories.collect())
    }
}
