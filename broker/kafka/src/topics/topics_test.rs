//! Tests the topic APIs in every version. No controller is running, so metadata changes fail.

use std::sync::Arc;

use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeTopicPartitionsRequest, MetadataRequest,
};
use trimaran_broker_ops::wall_clock;
use trimaran_test_replicas::with_fenced;
use trimaran_types::{BrokerId, KafkaError, Timestamp};

use crate::test_client::{Client, NO_CONTROLLER, name, versions};

#[tokio::test]
async fn metadata_lists_brokers_and_leaders_in_every_version() {
    let mut client = Client::connected().await;
    for version in versions::<MetadataRequest>() {
        let topic = MetadataRequestTopic::default().with_name(Some(name("t")));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        let response = client.call(version, &request).await;
        let first = &response.brokers[0];
        assert_eq!(
            (response.brokers.len(), first.host.as_str(), first.port),
            (3, "127.0.0.1", 201)
        );
        let leaders = response.topics[0].partitions.iter();
        let leaders: Vec<_> = leaders.map(|it| (it.leader_id.0, it.error_code)).collect();
        let no_leader = KafkaError::LeaderNotAvailable.code();
        assert_eq!(
            leaders,
            [(1, 0), (1, 0), (-1, no_leader)],
            "version {version}"
        );
        let all = if version > 0 { None } else { Some(Vec::new()) };
        let response = client
            .call(version, &MetadataRequest::default().with_topics(all))
            .await;
        assert_eq!(response.topics.len(), 1);
    }
}

#[tokio::test]
async fn recently_fenced_broker_is_listed_but_not_as_a_leader() {
    let mut client = Client::connected().await;
    let original_image = client.broker.images.borrow().clone();
    let now = wall_clock::now().0;
    for (fenced_at, listed) in [(now, 3), (now - 3_600_000, 2)] {
        let fenced_image = with_fenced(&original_image, BrokerId(1), Timestamp(fenced_at));
        client.broker.images.send_replace(Arc::new(fenced_image));
        let all = MetadataRequest::default().with_topics(None);
        let response = client.call(12, &all).await;
        assert_eq!(response.brokers.len(), listed);
        let first = &response.topics[0].partitions[0];
        assert_eq!(
            (first.leader_id.0, &first.offline_replicas[..]),
            (-1, &[1.into()][..])
        );
    }
}

#[tokio::test]
async fn topic_changes_fail_without_controllers() {
    let mut client = Client::impatient().await;
    let unavailable = KafkaError::RequestTimedOut.code();
    for version in versions::<CreateTopicsRequest>() {
        let topic = CreatableTopic::default()
            .with_name(name("new"))
            .with_num_partitions(-1)
            .with_replication_factor(-1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        let response = client.call(version, &request).await;
        assert_eq!(
            response.topics[0].error_code, unavailable,
            "version {version}"
        );
    }
    for version in versions::<DeleteTopicsRequest>() {
        let request = match version {
            6.. => {
                let topic = DeleteTopicState::default().with_name(Some(name("t")));
                DeleteTopicsRequest::default().with_topics(vec![topic])
            }
            _ => DeleteTopicsRequest::default().with_topic_names(vec![name("t")]),
        };
        let response = client.call(version, &request).await;
        assert_eq!(
            response.responses[0].error_code, unavailable,
            "version {version}"
        );
    }
}

#[tokio::test]
async fn create_partitions_is_validated_and_forwarded() {
    let mut client = Client::impatient().await;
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
