//! Tests of the ACL checks of the record APIs.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{
    DeleteRecordsRequest, FetchRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest,
    ProduceRequest,
};
use tokio::io::AsyncReadExt as _;
use trimaran_records::{BatchBuilder, BatchProducer, TimestampType};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::{partition, uuid};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, Timestamp};

use crate::test_client::{Client, batch, fetch, name, produce, text};

const USER: &str = "ANONYMOUS";
const TOPIC: Resource<'static> = Resource::topic("t");
const DENIED: i16 = KafkaError::TopicAuthorizationFailed.code();

async fn enforcing() -> Client {
    Client::with_broker(TestBroker::enforcing().await).await
}

fn produce_one(version: i16, acks: i16) -> ProduceRequest {
    produce(version, 0, batch(&["a"]).into_bytes(), acks)
}

async fn produce_error(client: &mut Client, version: i16, request: &ProduceRequest) -> i16 {
    let response = client.call(version, request).await;
    response.responses[0].partition_responses[0].error_code
}

async fn fetch_error(client: &mut Client, version: i16, request: &FetchRequest) -> i16 {
    client.call(version, request).await.responses[0].partitions[0].error_code
}

#[tokio::test]
async fn produce_denial_precedes_existence_and_validation() {
    let mut client = enforcing().await;
    client.broker.allow(USER, Operation::Read, TOPIC);
    let mut unknown = produce_one(9, -1);
    unknown.topic_data[0].name = name("unknown");
    let corrupt = produce(9, 0, "no batch".into(), -1);
    for request in [produce_one(9, -1), produce_one(9, 7), unknown, corrupt] {
        assert_eq!(produce_error(&mut client, 9, &request).await, DENIED);
    }
    assert!(client.broker.partitions.stored(partition(1, 0)).is_empty());
    client.broker.allow(USER, Operation::Write, TOPIC);
    assert_eq!(produce_error(&mut client, 9, &produce_one(9, -1)).await, 0);
}

#[tokio::test]
async fn produce_denial_by_id_does_not_name_the_topic() {
    let mut client = enforcing().await;
    let mut request = produce_one(13, -1);
    request.topic_data[0].topic_id = uuid(2);
    let response = client.call(13, &request).await;
    let result = &response.responses[0].partition_responses[0];
    assert_eq!(result.error_code, DENIED);
    let message = result.error_message.as_deref().unwrap();
    assert!(!message.contains("__consumer_offsets"), "{message}");
    request.topic_data[0].topic_id = uuid(99);
    let unknown = KafkaError::UnknownTopicId.code();
    assert_eq!(produce_error(&mut client, 13, &request).await, unknown);
}

#[tokio::test]
async fn denied_produce_without_acks_closes_the_connection() {
    let mut client = enforcing().await;
    client.send(9, &produce_one(9, 0)).await;
    let closed = tokio::time::timeout(Duration::from_secs(20), client.stream.read_u8());
    assert!(closed.await.unwrap().is_err());
    assert!(client.broker.partitions.stored(partition(1, 0)).is_empty());
}

#[tokio::test]
async fn only_transactional_batches_need_the_transactional_id() {
    let mut client = enforcing().await;
    let producer = BatchProducer {
        id: ProducerId(7),
        epoch: ProducerEpoch(0),
        base_sequence: 0,
    };
    let builder = BatchBuilder::new(TimestampType::CreateTime);
    let mut builder = builder.producer(producer).transactional();
    builder.push(Timestamp(5), None, None, &[]).unwrap();
    let with_id = |request: ProduceRequest| request.with_transactional_id(Some(text("x").into()));
    let transactional = with_id(produce(9, 0, builder.build().unwrap().into_bytes(), -1));
    let id_denied = KafkaError::TransactionalIdAuthorizationFailed.code();
    assert_eq!(
        produce_error(&mut client, 9, &transactional).await,
        id_denied
    );
    let plain = with_id(produce_one(9, -1));
    assert_eq!(produce_error(&mut client, 9, &plain).await, DENIED);
    (client.broker).allow(USER, Operation::Write, Resource::transactional_id("x"));
    assert_eq!(produce_error(&mut client, 9, &transactional).await, DENIED);
}

#[tokio::test]
async fn incremental_fetch_checks_the_partitions_of_its_session() {
    for version in [12, 13] {
        let mut client = enforcing().await;
        client.broker.allow(USER, Operation::Read, TOPIC);
        let first = client
            .call(version, &fetch(version, 0).with_session_epoch(0))
            .await;
        assert_eq!(first.responses[0].partitions[0].error_code, 0);
        client.broker.deny(USER, Operation::Read, TOPIC);
        let reads = client.broker.partitions.read_count();
        let incremental = FetchRequest::default()
            .with_session_id(first.session_id)
            .with_session_epoch(1);
        assert_eq!(
            fetch_error(&mut client, version, &incremental).await,
            DENIED
        );
        assert_eq!(client.broker.partitions.read_count(), reads);
    }
}

#[tokio::test]
async fn waiting_fetch_fails_when_read_is_revoked() {
    let mut client = enforcing().await;
    let broker = Arc::clone(&client.broker);
    broker.allow(USER, Operation::Read, TOPIC);
    broker.allow(USER, Operation::Write, TOPIC);
    assert_eq!(produce_error(&mut client, 9, &produce_one(9, -1)).await, 0);
    let request = fetch(12, 0).with_min_bytes(100_000);
    let request = request.with_max_wait_ms(20_000);
    let revoke = async {
        while broker.partitions.read_count() == 0 {
            tokio::task::yield_now().await;
        }
        broker.deny(USER, Operation::Read, TOPIC);
        // Any change of the partition ends the wait.
        broker
            .partitions
            .append_values(partition(1, 0), &["a"])
            .await;
    };
    let (error, ()) = tokio::join!(fetch_error(&mut client, 12, &request), revoke);
    assert_eq!(error, DENIED);
}

#[tokio::test]
async fn fetch_with_a_replica_id_needs_cluster_action_instead_of_read() {
    let mut client = enforcing().await;
    client.broker.allow(USER, Operation::Read, TOPIC);
    let as_follower = fetch(12, 0).with_replica_id(2.into());
    assert_eq!(fetch_error(&mut client, 12, &as_follower).await, DENIED);
    client.broker.deny(USER, Operation::Read, TOPIC);
    (client.broker).allow(USER, Operation::ClusterAction, Resource::CLUSTER);
    assert_eq!(fetch_error(&mut client, 12, &as_follower).await, 0);
    for replica_id in [-1, -2, -3] {
        let request = fetch(12, 0).with_replica_id(replica_id.into());
        assert_eq!(fetch_error(&mut client, 12, &request).await, DENIED);
    }
}

#[tokio::test]
async fn cluster_action_allows_epoch_queries_but_not_list_offsets() {
    let mut client = enforcing().await;
    let topic = OffsetForLeaderTopic::default()
        .with_topic(name("t"))
        .with_partitions(vec![OffsetForLeaderPartition::default()]);
    let epochs = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
    let response = client.call(4, &epochs).await;
    assert_eq!(response.topics[0].partitions[0].error_code, DENIED);
    (client.broker).allow(USER, Operation::ClusterAction, Resource::CLUSTER);
    let response = client.call(4, &epochs).await;
    assert_eq!(response.topics[0].partitions[0].error_code, 0);

    // Without the denial, this timestamp would be an unsupported version.
    let topic = ListOffsetsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(-99)]);
    let offsets = ListOffsetsRequest::default().with_topics(vec![topic]);
    let response = client.call(7, &offsets).await;
    assert_eq!(response.topics[0].partitions[0].error_code, DENIED);
}

#[tokio::test]
async fn delete_records_denial_precedes_an_invalid_partition() {
    let mut client = enforcing().await;
    client.broker.allow(USER, Operation::Write, TOPIC);
    for (topic, index) in [("t", 0), ("t", -1), ("not a name", 0)] {
        let deletion = DeleteRecordsPartition::default().with_partition_index(index);
        let topic = DeleteRecordsTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![deletion]);
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]);
        let response = client.call(2, &request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, DENIED);
    }
}
