//! Tests of the ACL checks of the topic APIs, and of the addresses that they return.

use std::sync::Arc;

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeTopicPartitionsRequest, MetadataRequest, TopicName,
};
use trimaran_metadata::{ListenerEndpoint, MetadataRecord, Snapshot};
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::uuid;
use trimaran_types::KafkaError;

use crate::test_client::{Client, NO_CONTROLLER, name};

const USER: &str = "ANONYMOUS";
const TOPIC: Resource<'static> = Resource::topic("t");
const DENIED: i16 = KafkaError::TopicAuthorizationFailed.code();
const UNKNOWN: i16 = KafkaError::UnknownTopicOrPartition.code();

async fn enforcing() -> Client {
    Client::with_broker(TestBroker::enforcing().await).await
}

fn as_str(name: &Option<TopicName>) -> Option<&str> {
    name.as_ref().map(|name| name.as_str())
}

fn metadata_of(topic: &str) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
    MetadataRequest::default()
        .with_topics(Some(vec![topic]))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true)
}

#[tokio::test]
async fn metadata_of_a_denied_name_is_the_same_whether_or_not_it_exists() {
    let mut client = enforcing().await;
    for topic in ["t", "unknown", "not a name", "__consumer_offsets"] {
        let response = client.call(12, &metadata_of(topic)).await;
        let topic = &response.topics[0];
        assert_eq!((topic.error_code, topic.is_internal), (DENIED, false));
        assert!(topic.topic_id.is_nil() && topic.partitions.is_empty());
        assert_eq!(topic.topic_authorized_operations, i32::MIN);
        assert_eq!(response.brokers.len(), 3);
    }
    let by_id = MetadataRequestTopic::default().with_topic_id(uuid(1));
    let request = MetadataRequest::default().with_topics(Some(vec![by_id]));
    let topic = &client.call(12, &request).await.topics[0];
    assert_eq!((topic.error_code, as_str(&topic.name)), (DENIED, None));
    assert_eq!(topic.topic_id, uuid(1));
}

#[tokio::test]
async fn metadata_lists_only_visible_topics_with_the_callers_operations() {
    let mut client = enforcing().await;
    client.broker.allow(USER, Operation::Write, TOPIC);
    (client.broker).allow(USER, Operation::Create, Resource::CLUSTER);
    let request =
        (metadata_of("t").with_topics(None)).with_include_cluster_authorized_operations(true);
    let response = client.call(10, &request).await;
    let topics = response.topics.iter();
    let topics = topics.map(|it| (as_str(&it.name), it.topic_authorized_operations));
    assert_eq!(
        topics.collect::<Vec<_>>(),
        [(Some("t"), (1 << 4) | (1 << 8))]
    );
    assert_eq!(response.cluster_authorized_operations, 0);
    (client.broker).allow(USER, Operation::Describe, Resource::CLUSTER);
    let response = client.call(10, &request).await;
    assert_eq!(response.cluster_authorized_operations, (1 << 5) | (1 << 8));
}

#[tokio::test]
async fn automatic_creation_needs_create() {
    let mut client = enforcing().await;
    (client.broker).allow(USER, Operation::Describe, Resource::topic("new"));
    let creating = metadata_of("new").with_allow_auto_topic_creation(true);
    assert_eq!(
        client.call(12, &metadata_of("new")).await.topics[0].error_code,
        UNKNOWN
    );
    assert_eq!(
        client.call(12, &creating).await.topics[0].error_code,
        DENIED
    );
    (client.broker).allow(USER, Operation::Create, Resource::CLUSTER);
    // The creation is attempted, and fails because the test broker has no controller.
    assert_eq!(
        client.call(12, &creating).await.topics[0].error_code,
        UNKNOWN
    );
}

#[tokio::test]
async fn partition_pages_never_name_a_hidden_topic() {
    let mut client = enforcing().await;
    (client.broker).allow(
        USER,
        Operation::Describe,
        Resource::topic("__consumer_offsets"),
    );
    // The visible topic fills the page, and two hidden ones would follow it.
    let all = DescribeTopicPartitionsRequest::default().with_response_partition_limit(3);
    let response = client.call(0, &all).await;
    assert_eq!((response.topics.len(), response.next_cursor), (1, None));

    let named = ["__consumer_offsets", "__a", "t"];
    let named = named.map(|topic| TopicRequest::default().with_name(name(topic)));
    let response = client.call(0, &all.with_topics(named.into())).await;
    let errors: Vec<_> = response.topics.iter().map(|it| it.error_code).collect();
    assert_eq!(
        (errors, response.next_cursor),
        (vec![0, DENIED, DENIED], None)
    );
}

#[tokio::test]
async fn denied_topics_do_not_count_towards_the_size_limits() {
    let mut client = enforcing().await;
    (client.broker).allow(USER, Operation::Create, Resource::topic("new"));
    let topics = [("t", 20_000), ("not a name", 1), ("new", 1)].map(|(topic, partitions)| {
        let topic = CreatableTopic::default().with_name(name(topic));
        topic
            .with_num_partitions(partitions)
            .with_replication_factor(1)
    });
    let request = CreateTopicsRequest::default().with_topics(topics.into());
    let response = client.call(7, &request).await;
    let errors: Vec<_> = response.topics.iter().map(|it| it.error_code).collect();
    assert_eq!(errors, [DENIED, DENIED, NO_CONTROLLER.code()]);

    for topic in ["t", "unknown", "not a name"] {
        let topic = CreatePartitionsTopic::default().with_name(name(topic));
        let request =
            CreatePartitionsRequest::default().with_topics(vec![topic.with_count(20_000)]);
        assert_eq!(client.call(3, &request).await.results[0].error_code, DENIED);
    }
}

/// Deletes topics by name or else by id, and returns the name and the error of each result.
async fn delete(client: &mut Client, topics: &[Option<&str>]) -> Vec<(Option<String>, i16)> {
    let topics = topics.iter().map(|topic| match topic {
        Some(topic) => DeleteTopicState::default().with_name(Some(name(topic))),
        None => DeleteTopicState::default()
            .with_name(None)
            .with_topic_id(uuid(1)),
    });
    let request = DeleteTopicsRequest::default().with_topics(topics.collect());
    let results = client.call(6, &request).await.responses.into_iter();
    let summary = results.map(|it| {
        let message = it.error_message.as_deref().unwrap_or_default();
        assert!(it.name.is_some() || !message.contains("\"t\""), "{message}");
        (as_str(&it.name).map(str::to_owned), it.error_code)
    });
    summary.collect()
}

#[tokio::test]
async fn deletion_reveals_a_topic_only_with_describe() {
    let mut client = enforcing().await;
    let named = |topic: &str, error| (Some(topic.to_owned()), error);
    let topics = [None, Some("t"), Some("unknown")];
    let hidden = [(None, DENIED), named("t", DENIED), named("unknown", DENIED)];
    assert_eq!(delete(&mut client, &topics).await, hidden);

    (client.broker).allow(USER, Operation::Describe, Resource::topic("*"));
    let described = [
        named("t", DENIED),
        named("t", DENIED),
        named("unknown", UNKNOWN),
    ];
    assert_eq!(delete(&mut client, &topics).await, described);

    (client.broker).allow(USER, Operation::Delete, Resource::CLUSTER);
    let attempted = [named("t", NO_CONTROLLER.code())];
    assert_eq!(delete(&mut client, &[Some("t")]).await, attempted);
}

#[tokio::test]
async fn metadata_has_the_addresses_of_the_clients_listener() {
    let mut client = Client::connected().await;
    let mut snapshot = Snapshot::from_image(&client.broker.images.borrow());
    for record in &mut snapshot.records {
        if let MetadataRecord::RegisterBroker(broker) = record {
            let endpoint = |name: &str, host| ListenerEndpoint {
                name: name.to_owned(),
                address: format!("{host}:9092"),
                protocol: SecurityProtocol::Plaintext,
            };
            broker.listeners = vec![endpoint("INSIDE", "inside")];
            if broker.broker_id.0 == 2 {
                broker.listeners.push(endpoint("PLAINTEXT", "outside"));
            }
        }
    }
    (client.broker.images).send_replace(Arc::new(snapshot.image().unwrap()));
    for (version, error) in [
        (5, KafkaError::LeaderNotAvailable),
        (6, KafkaError::ListenerNotFound),
    ] {
        let request = MetadataRequest::default().with_topics(None);
        let response = client.call(version, &request).await;
        let brokers = response
            .brokers
            .iter()
            .map(|it| (it.node_id.0, it.host.as_str()));
        assert_eq!(brokers.collect::<Vec<_>>(), [(2, "outside")]);
        let partition = &response.topics[0].partitions[0];
        assert_eq!(
            (partition.error_code, partition.leader_id.0),
            (error.code(), -1)
        );
        assert_eq!(partition.offline_replicas, [1, 3]);
    }
}
