//! Tests the cluster APIs in every version. No controller is running, so metadata changes fail,
//! while reads are served from the broker's metadata image.

use std::sync::Arc;

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, ApiVersionsRequest,
    DescribeClusterRequest, DescribeLogDirsRequest, DescribeQuorumRequest, ElectLeadersRequest,
    ListPartitionReassignmentsRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use trimaran_kafka_wire::cluster::describe_log_dirs;
use trimaran_metadata::MetadataVersion;
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_types::KafkaError;

use crate::test_client::{Client, NO_CONTROLLER, batch, name, produce, text, versions};

#[tokio::test]
async fn describe_cluster_supports_only_broker_endpoints() {
    let mut client = Client::connected().await;
    for version in versions::<DescribeClusterRequest>() {
        let request = DescribeClusterRequest::default().with_endpoint_type(1);
        let response = client.call(version, &request).await;
        let first = &response.brokers[0];
        assert_eq!((response.error_code, response.brokers.len()), (0, 3));
        assert_eq!((first.host.as_str(), first.port), ("127.0.0.1", 201));
        if version >= 1 {
            let response = client.call(version, &request.with_endpoint_type(2)).await;
            let error = KafkaError::MismatchedEndpointType.code();
            assert_eq!((response.error_code, response.brokers.len()), (error, 0));
        }
    }
}

#[tokio::test]
async fn describe_log_dirs_lists_replicas() {
    let mut client = Client::connected().await;
    let records = batch(&["a"]);
    let bytes = i64::try_from(records.bytes().len()).unwrap();
    client
        .call(9, &produce(9, 0, records.into_bytes(), -1))
        .await;
    for version in versions::<DescribeLogDirsRequest>() {
        let response = client
            .call(
                version,
                &DescribeLogDirsRequest::default().with_topics(None),
            )
            .await;
        let dir = &response.results[0];
        let replica = dir.topics[0]
            .partitions
            .iter()
            .find(|it| it.partition_index == 0)
            .unwrap();
        assert_eq!((&*dir.log_dir, replica.partition_size), ("/data", bytes));
        if version >= 4 {
            assert_eq!((dir.total_bytes, dir.usable_bytes), (100, 50));
        }
        let other = DescribableLogDirTopic::default()
            .with_topic(name("t"))
            .with_partitions(vec![2]);
        let request = DescribeLogDirsRequest::default().with_topics(Some(vec![other]));
        let response = client.call(version, &request).await;
        assert!(response.results[0].topics.is_empty());
    }
}

/// Requests the directory `path` for partitions of the topic `t`, and returns their error codes.
async fn alter_log_dirs(
    client: &mut Client,
    version: i16,
    path: &str,
    partitions: &[i32],
) -> Vec<i16> {
    let topic = AlterReplicaLogDirTopic::default()
        .with_name(name("t"))
        .with_partitions(partitions.to_vec());
    let dir = AlterReplicaLogDir::default()
        .with_path(text(path))
        .with_topics(vec![topic]);
    let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
    let response = client.call(version, &request).await;
    let results = response.results[0].partitions.iter();
    results.map(|it| it.error_code).collect()
}

#[tokio::test]
async fn alter_replica_log_dirs_succeeds_once_the_replica_exists() {
    for version in versions::<AlterReplicaLogDirsRequest>() {
        let mut client = Client::connected().await;
        let missing = KafkaError::ReplicaNotAvailable.code();
        let errors = alter_log_dirs(&mut client, version, "/data", &[2]).await;
        assert_eq!(errors, [missing]);
        let image = trimaran_test_replicas::image("t", &[Some(1), Some(1), Some(1), None]);
        client.broker.set_image(image).await;
        let errors = alter_log_dirs(&mut client, version, "/data", &[2, 2, 3]).await;
        assert_eq!(errors, [0, missing]);
        let errors = alter_log_dirs(&mut client, version, "/other", &[0]).await;
        assert_eq!(errors, [KafkaError::LogDirNotFound.code()]);
    }
}

#[tokio::test]
async fn cordoned_log_dir_is_reported_and_rejected_as_a_target() {
    let mut client = Client::connected().await;
    let describe = describe_log_dirs::DescribeLogDirsRequest::default();
    assert!(!client.call_declared(5, &describe).await.results[0].is_cordoned);
    let cordon = Config {
        resource_type: ConfigResourceType::Broker,
        resource_name: "1".to_owned(),
        name: "cordoned.log.dirs".to_owned(),
        value: Some("*".to_owned()),
    };
    client.broker.images.send_modify(|image| {
        *image = Arc::new(image.replay_pending(&[cordon.into()]).unwrap());
    });
    assert!(client.call_declared(5, &describe).await.results[0].is_cordoned);
    let errors = alter_log_dirs(&mut client, 2, "/data", &[0]).await;
    assert_eq!(errors, [KafkaError::InvalidReplicaAssignment.code()]);
}

#[tokio::test]
async fn reassignments_are_forwarded_and_listed_from_metadata() {
    let mut client = Client::impatient().await;
    for version in versions::<AlterPartitionReassignmentsRequest>() {
        let reassignment = |index, replicas: Option<&[i32]>| {
            let replicas = replicas.map(|ids| ids.iter().map(|id| (*id).into()).collect());
            ReassignablePartition::default()
                .with_partition_index(index)
                .with_replicas(replicas)
        };
        let moves = vec![
            reassignment(0, Some(&[1])),
            reassignment(1, None),
            reassignment(9, None),
            reassignment(0, Some(&[-1])),
        ];
        let topic = ReassignableTopic::default()
            .with_name(name("t"))
            .with_partitions(moves);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let response = client.call(version, &request).await;
        let moves = response.responses[0].partitions.iter();
        let unknown = KafkaError::UnknownTopicOrPartition;
        let expected = [
            NO_CONTROLLER,
            NO_CONTROLLER,
            unknown,
            KafkaError::InvalidReplicaAssignment,
        ];
        let actual: Vec<i16> = moves.map(|it| it.error_code).collect();
        assert_eq!(actual, expected.map(KafkaError::code));
    }
    for topics in [
        None,
        Some(vec![ListPartitionReassignmentsTopics::default()]),
    ] {
        let request = ListPartitionReassignmentsRequest::default().with_topics(topics);
        let response = client.call(0, &request).await;
        assert_eq!((response.error_code, response.topics.len()), (0, 0));
    }
}

#[tokio::test]
async fn election_is_not_needed_when_the_preferred_replica_leads() {
    let mut client = Client::connected().await;
    for version in versions::<ElectLeadersRequest>() {
        let partitions = TopicPartitions::default()
            .with_topic(name("t"))
            .with_partitions(vec![0, 9]);
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![partitions]));
        let response = client.call(version, &request).await;
        let results = response.replica_election_results[0].partition_result.iter();
        let actual: Vec<i16> = results.map(|it| it.error_code).collect();
        let expected = [
            KafkaError::ElectionNotNeeded,
            KafkaError::UnknownTopicOrPartition,
        ];
        assert_eq!(actual, expected.map(KafkaError::code));
        if version >= 1 {
            // The partition has a leader, so an unclean election is not needed.
            let response = client.call(version, &request.with_election_type(1)).await;
            let result = &response.replica_election_results[0].partition_result[0];
            assert_eq!(result.error_code, expected[0].code());
        }
    }
}

#[tokio::test]
async fn features_are_advertised_and_updates_are_validated() {
    let mut client = Client::impatient().await;
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("test"))
        .with_client_software_version(text("1"));
    let response = client.call(3, &request).await;
    let supported = response.supported_features.iter();
    let supported: Vec<_> = supported
        .map(|it| (it.name.as_str(), it.min_version, it.max_version))
        .collect();
    let newest = MetadataVersion::LATEST.0.cast_signed();
    let elr = "eligible.leader.replicas.version";
    assert_eq!(supported, [(elr, 1, 1), ("metadata.version", 1, newest)]);
    let levels = response.finalized_features.iter();
    let levels: Vec<_> = levels
        .map(|it| (it.name.as_str(), it.max_version_level))
        .collect();
    assert_eq!(levels, [(elr, 1), ("metadata.version", 1)]);
    assert!(response.finalized_features_epoch >= 0);

    let rejected = KafkaError::InvalidUpdateVersion;
    for version in versions::<UpdateFeaturesRequest>() {
        for (name, level, downgrades, expected) in [
            ("metadata.version", 2, false, Some(NO_CONTROLLER)),
            ("metadata.version", 2, true, Some(rejected)),
            ("metadata.version", -1, false, Some(rejected)),
            ("transaction.version", 2, false, Some(rejected)),
            (elr, 0, true, Some(rejected)),
            (elr, 1, false, None),
        ] {
            let update = FeatureUpdateKey::default()
                .with_feature(text(name))
                .with_max_version_level(level);
            let update = match version {
                0 => update.with_allow_downgrade(downgrades),
                _ => update.with_upgrade_type(if downgrades { 2 } else { 1 }),
            };
            let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
            let response = client.call(version, &request).await;
            let expected = expected.map_or(0, KafkaError::code);
            assert_eq!(
                response.error_code, expected,
                "{name} {level}, version {version}"
            );
            assert_eq!(
                response.results.len(),
                usize::from(version <= 1 && expected == 0)
            );
        }
    }
}

#[tokio::test]
async fn unregister_broker_is_validated_and_forwarded() {
    let mut client = Client::impatient().await;
    for (broker, expected) in [(-1, KafkaError::BrokerIdNotRegistered), (1, NO_CONTROLLER)] {
        let request = UnregisterBrokerRequest::default().with_broker_id(broker.into());
        let response = client.call(0, &request).await;
        assert_eq!(response.error_code, expected.code());
    }
}

#[tokio::test]
async fn describe_quorum_fails_without_controllers() {
    let mut client = Client::impatient().await;
    for version in versions::<DescribeQuorumRequest>() {
        let topic = TopicData::default()
            .with_topic_name(name("__cluster_metadata"))
            .with_partitions(vec![PartitionData::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, NO_CONTROLLER.code());
    }
}
