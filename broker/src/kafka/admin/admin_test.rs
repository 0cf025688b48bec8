//! Tests every admin API in every version, using the `kafka-protocol` crate as the client. No
//! controller is running, so metadata changes fail, while reads are served from the broker's
//! metadata image.

use kafka_protocol::messages::alter_configs_request::{
    AlterConfigsResource as OldResource, AlterableConfig as OldConfig,
};
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, ApiVersionsRequest,
    CreatePartitionsRequest, DeleteRecordsRequest, DescribeClusterRequest, DescribeConfigsRequest,
    DescribeLogDirsRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest,
    ElectLeadersRequest, IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest,
    OffsetForLeaderEpochRequest, TopicName, UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_metadata::MetadataVersion;
use trimaran_types::KafkaError;

use crate::kafka::kafka_test::{Client, batch, produce, versions};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const NO_CONTROLLER: KafkaError = KafkaError::RequestTimedOut;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn name(name: &str) -> TopicName {
    text(name).into()
}

#[tokio::test]
async fn describe_configs_returns_each_setting_with_its_source() {
    let mut client = Client::connected().await;
    let resource = |kind, name: &str| {
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(None)
    };
    let single_setting = vec![text("retention.ms")];
    let single_setting = resource(TOPIC, "t").with_configuration_keys(Some(single_setting));
    let resources = vec![
        resource(TOPIC, "t"),
        single_setting,
        resource(BROKER, "1"),
        resource(BROKER, ""),
        resource(TOPIC, "u"),
        resource(BROKER, "9"),
        resource(99, "t"),
    ];
    for version in versions::<DescribeConfigsRequest>() {
        let request = DescribeConfigsRequest::default()
            .with_resources(resources.clone())
            .with_include_synonyms(true)
            .with_include_documentation(version >= 3);
        let response = client.call(version, &request).await;
        let errors = response.results.iter().map(|result| result.error_code);
        let invalid = KafkaError::InvalidRequest.code();
        let unknown = KafkaError::UnknownTopicOrPartition.code();
        let expected = [0, 0, 0, 0, unknown, invalid, invalid];
        assert_eq!(errors.collect::<Vec<_>>(), expected, "version {version}");
        assert!(response.results[0].configs.len() > 20);
        let [retention] = &response.results[1].configs[..] else {
            panic!(
                "expected only the requested setting: {:?}",
                response.results[1]
            );
        };
        let value = retention.value.as_deref();
        assert_eq!((value, retention.config_source), (Some("604800000"), 5));
        assert_eq!(&*retention.synonyms[0].name, "log.retention.ms");
        assert_eq!(retention.config_type, if version >= 3 { 5 } else { 0 });
        // In versions without this field, the decoder returns an empty string.
        let documentation = retention.documentation.as_deref().unwrap_or_default();
        assert_eq!(!documentation.is_empty(), version >= 3);
        let broker_configs = &response.results[2].configs;
        let node = broker_configs
            .iter()
            .find(|it| &*it.name == "node.id")
            .unwrap();
        assert_eq!((node.config_source, node.read_only), (4, true));
        let partitions = broker_configs
            .iter()
            .find(|it| &*it.name == "num.partitions");
        let partitions = partitions.unwrap();
        assert_eq!((partitions.config_source, partitions.read_only), (5, false));
    }
}

#[tokio::test]
async fn config_changes_are_validated_and_forwarded() {
    let mut client = Client::connected().await;
    let change = |name: &str, operation, value: Option<&str>| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(operation)
            .with_value(value.map(text))
    };
    let append_compact = change("cleanup.policy", 2, Some("compact"));
    let table = [
        (vec![change("retention.ms", 0, Some("5"))], NO_CONTROLLER),
        (vec![change("retention.ms", 1, None)], NO_CONTROLLER),
        (vec![append_compact], NO_CONTROLLER),
        (vec![change("nobody.has.this", 0, Some("5"))], NO_CONTROLLER),
        (
            vec![change("retention.ms", 2, Some("5"))],
            KafkaError::InvalidConfig,
        ),
        (
            vec![change("retention.ms", 0, None)],
            KafkaError::InvalidRequest,
        ),
        (
            vec![change("retention.ms", 9, Some("5"))],
            KafkaError::InvalidRequest,
        ),
        (
            vec![change("a", 1, None), change("a", 1, None)],
            KafkaError::InvalidRequest,
        ),
    ];
    for version in versions::<IncrementalAlterConfigsRequest>() {
        for (changes, expected) in &table {
            let resource = AlterConfigsResource::default()
                .with_resource_type(TOPIC)
                .with_resource_name(text("t"))
                .with_configs(changes.clone());
            let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
            let response = client.call(version, &request).await;
            assert_eq!(
                response.responses[0].error_code,
                expected.code(),
                "{changes:?}"
            );
        }
        let resource = AlterConfigsResource::default().with_resource_type(BROKER);
        let disk_throttle = "replica.alter.log.dirs.io.max.bytes.per.second";
        let resource = resource.with_configs(vec![change(disk_throttle, 1, None)]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let response = client.call(version, &request).await;
        assert_eq!(
            response.responses[0].error_code, 0,
            "there is nothing to unset"
        );
    }
    for version in versions::<AlterConfigsRequest>() {
        let config = OldConfig::default().with_name(text("retention.ms"));
        let config = config.with_value(Some(text("5")));
        let resource = OldResource::default()
            .with_resource_type(BROKER)
            .with_configs(vec![config]);
        let request = AlterConfigsRequest::default();
        let once = request.clone().with_resources(vec![resource.clone()]);
        let response = client.call(version, &once).await;
        assert_eq!(response.responses[0].error_code, NO_CONTROLLER.code());
        let twice = request.with_resources(vec![resource.clone(), resource]);
        let response = client.call(version, &twice).await;
        let invalid_request = KafkaError::InvalidRequest.code();
        assert_eq!(response.responses[1].error_code, invalid_request);
    }
}

#[tokio::test]
async fn create_partitions_is_validated_and_forwarded() {
    let mut client = Client::connected().await;
    for version in versions::<CreatePartitionsRequest>() {
        let assignment = |id: i32| {
            let assignment = CreatePartitionsAssignment::default();
            Some(vec![assignment.with_broker_ids(vec![id.into()])])
        };
        let rejected = KafkaError::InvalidReplicaAssignment;
        for (assignments, expected) in [
            (None, NO_CONTROLLER),
            (assignment(1), NO_CONTROLLER),
            (assignment(-1), rejected),
        ] {
            let topic = CreatePartitionsTopic::default()
                .with_name(name("t"))
                .with_count(4)
                .with_assignments(assignments);
            let request = CreatePartitionsRequest::default().with_topics(vec![topic]);
            let response = client.call(version, &request).await;
            assert_eq!(response.results[0].error_code, expected.code());
            assert!(response.results[0].error_message.is_some());
        }
    }
}

#[tokio::test]
async fn delete_records_accepts_an_offset_or_the_high_watermark() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b", "c"]).into_bytes();
    client.call(9, &produce(9, 0, records, -1)).await;
    for version in versions::<DeleteRecordsRequest>() {
        let unknown = KafkaError::UnknownTopicOrPartition.code();
        for (offsets, low_watermark) in [([1, 2], 2), ([1, -1], 3)] {
            let partitions = [(0, offsets[0]), (0, offsets[1]), (9, 0)].map(|(index, offset)| {
                let partition = DeleteRecordsPartition::default();
                partition.with_partition_index(index).with_offset(offset)
            });
            let topic = DeleteRecordsTopic::default()
                .with_name(name("t"))
                .with_partitions(partitions.to_vec());
            let request = DeleteRecordsRequest::default().with_topics(vec![topic]);
            let response = client.call(version, &request).await;
            let results = response.topics[0].partitions.iter();
            let results: Vec<_> = results
                .map(|it| (it.low_watermark, it.error_code))
                .collect();
            assert_eq!(results, [(low_watermark, 0), (-1, unknown)]);
        }
    }
}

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
        let replica = &dir.topics[0].partitions[0];
        assert_eq!((&*dir.log_dir, replica.partition_size), ("/data", bytes));
        if version >= 4 {
            assert_eq!((dir.total_bytes, dir.usable_bytes), (100, 50));
        }
        let other = DescribableLogDirTopic::default()
            .with_topic(name("t"))
            .with_partitions(vec![1]);
        let request = DescribeLogDirsRequest::default().with_topics(Some(vec![other]));
        let response = client.call(version, &request).await;
        assert!(response.results[0].topics.is_empty());
    }
}

#[tokio::test]
async fn reassignments_are_forwarded_and_listed_from_metadata() {
    let mut client = Client::connected().await;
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
    let mut client = Client::connected().await;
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
    let mut client = Client::connected().await;
    for (broker, expected) in [(-1, KafkaError::BrokerIdNotRegistered), (1, NO_CONTROLLER)] {
        let request = UnregisterBrokerRequest::default().with_broker_id(broker.into());
        let response = client.call(0, &request).await;
        assert_eq!(response.error_code, expected.code());
    }
}

#[tokio::test]
async fn describe_quorum_fails_without_controllers() {
    let mut client = Client::connected().await;
    for version in versions::<DescribeQuorumRequest>() {
        let topic = TopicData::default()
            .with_topic_name(name("__cluster_metadata"))
            .with_partitions(vec![PartitionData::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, NO_CONTROLLER.code());
    }
}

#[tokio::test]
async fn offset_for_leader_epoch_returns_the_epoch_end_offset() {
    let mut client = Client::connected().await;
    let records = batch(&["a", "b"]).into_bytes();
    client.call(9, &produce(9, 0, records, -1)).await;
    for version in versions::<OffsetForLeaderEpochRequest>() {
        let newer = KafkaError::UnknownLeaderEpoch.code();
        for (current_epoch, epoch, expected) in [
            (-1, 0, (0, 0, 2)),
            (0, 0, (0, 0, 2)),
            (0, 7, (0, -1, -1)),
            (5, 0, (newer, -1, -1)),
        ] {
            let partition = OffsetForLeaderPartition::default()
                .with_current_leader_epoch(current_epoch)
                .with_leader_epoch(epoch);
            let topic = OffsetForLeaderTopic::default()
                .with_topic(name("t"))
                .with_partitions(vec![partition]);
            let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
            let response = client.call(version, &request).await;
            let actual = &response.topics[0].partitions[0];
            let actual = (actual.error_code, actual.leader_epoch, actual.end_offset);
            assert_eq!(
                actual, expected,
                "version {version}, {current_epoch}, {epoch}"
            );
        }
    }
}

#[tokio::test]
async fn describe_topic_partitions_is_paginated() {
    let mut client = Client::connected().await;
    let topics = ["u", "t"].map(|it| TopicRequest::default().with_name(name(it)));
    for topics in [Vec::new(), topics.to_vec()] {
        let (mut pages, mut cursor) = (Vec::new(), None);
        loop {
            let request = DescribeTopicPartitionsRequest::default()
                .with_topics(topics.clone())
                .with_response_partition_limit(2)
                .with_cursor(cursor.take());
            let response = client.call(0, &request).await;
            for topic in response.topics {
                let name = topic.name.unwrap().to_string();
                let indexes = topic.partitions.iter().map(|it| it.partition_index);
                pages.push((name, topic.error_code, indexes.collect::<Vec<_>>()));
            }
            let Some(next) = response.next_cursor else {
                break;
            };
            cursor = Some(
                Cursor::default()
                    .with_topic_name(next.topic_name)
                    .with_partition_index(next.partition_index),
            );
        }
        let unknown = KafkaError::UnknownTopicOrPartition.code();
        let mut expected = vec![
            ("t".to_owned(), 0, vec![0, 1]),
            ("t".to_owned(), 0, vec![2]),
        ];
        if !topics.is_empty() {
            expected.push(("u".to_owned(), unknown, Vec::new()));
        }
        assert_eq!(pages, expected);
    }
}
