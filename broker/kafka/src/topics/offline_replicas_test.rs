//! How Metadata and DescribeTopicPartitions report failures. The conformance suite has only healthy clusters.

use std::sync::Arc;

use kafka_protocol::messages::{DescribeTopicPartitionsRequest, MetadataRequest};
use trimaran_metadata::{MetadataRecord, Snapshot};
use trimaran_test_replicas::{uuid, with_fenced};
use trimaran_types::{BrokerId, DirectoryId, KafkaError, Timestamp};

use crate::test_client::Client;

#[tokio::test]
async fn a_replica_in_a_failed_directory_is_offline() {
    let mut client = Client::connected().await;
    let mut snapshot = Snapshot::from_image(&client.broker.images.borrow());
    for record in &mut snapshot.records {
        if let MetadataRecord::RegisterBroker(broker) = record
            && broker.broker_id == BrokerId(2)
        {
            broker.directories = vec![DirectoryId::from_uuid(uuid(1000))];
        }
    }
    let image = Arc::new(snapshot.image().unwrap());
    client.broker.images.send_replace(image);
    let all = MetadataRequest::default().with_topics(None);
    let response = client.call(12, &all).await;
    assert_eq!(response.topics[0].partitions[0].offline_replicas, [2]);
    let all = DescribeTopicPartitionsRequest::default();
    let response = client.call(0, &all).await;
    assert_eq!(response.topics[0].partitions[0].offline_replicas, [2]);
}

#[tokio::test]
async fn only_metadata_version_0_omits_unreachable_replicas() {
    let mut client = Client::connected().await;
    let image = with_fenced(&client.broker.images.borrow(), BrokerId(2), Timestamp(0));
    client.broker.images.send_replace(Arc::new(image));
    for (version, topics, error, replicas) in [
        (
            0,
            Some(Vec::new()),
            KafkaError::ReplicaNotAvailable.code(),
            vec![1, 3],
        ),
        (1, None, 0, vec![1, 2, 3]),
    ] {
        let request = MetadataRequest::default().with_topics(topics);
        let response = client.call(version, &request).await;
        let partition = &response.topics[0].partitions[0];
        assert_eq!(partition.error_code, error);
        assert_eq!(partition.replica_nodes, replicas);
        assert_eq!(partition.isr_nodes, replicas);
    }
}

#[tokio::test]
async fn describe_topic_partitions_reports_a_missing_leader_without_an_error() {
    let mut client = Client::connected().await;
    let all = DescribeTopicPartitionsRequest::default();
    let response = client.call(0, &all).await;
    let leaderless = &response.topics[0].partitions[2];
    assert_eq!((leaderless.error_code, leaderless.leader_id.0), (0, -1));
}
