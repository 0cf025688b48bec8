//! Tests of the ACL checks of the cluster APIs: their precedence, and where a response has the error.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    AddRaftVoterRequest, AlterPartitionReassignmentsRequest, DescribeLogDirsRequest,
    DescribeQuorumRequest, ElectLeadersRequest, ListPartitionReassignmentsRequest,
    RemoveRaftVoterRequest, UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;
use trimaran_types::KafkaError;

use crate::test_client::{Client, name};

const DENIED: i16 = KafkaError::ClusterAuthorizationFailed.code();

/// Returns a client that may do everything to topics, and nothing to the cluster.
async fn topic_administrator() -> Client {
    let broker = TestBroker::enforcing().await;
    broker.allow("ANONYMOUS", Operation::All, Resource::topic("*"));
    Client::with_broker(broker).await
}

#[tokio::test]
async fn denial_precedes_the_validation_of_an_empty_or_invalid_request() {
    let mut client = topic_administrator().await;
    let unregister = UnregisterBrokerRequest::default().with_broker_id((-1).into());
    let errors = [
        client
            .call(0, &AddRaftVoterRequest::default())
            .await
            .error_code,
        client
            .call(0, &RemoveRaftVoterRequest::default())
            .await
            .error_code,
        client
            .call(1, &DescribeQuorumRequest::default())
            .await
            .error_code,
        client
            .call(2, &ElectLeadersRequest::default())
            .await
            .error_code,
        client
            .call(1, &UpdateFeaturesRequest::default())
            .await
            .error_code,
        client
            .call(4, &DescribeLogDirsRequest::default())
            .await
            .error_code,
        client.call(0, &unregister).await.error_code,
    ];
    assert_eq!(errors, [DENIED; 7]);
}

#[tokio::test]
async fn denied_reassignment_requests_repeat_their_partitions() {
    let mut client = topic_administrator().await;
    let topic = ReassignableTopic::default()
        .with_name(name("unknown"))
        .with_partitions(vec![ReassignablePartition::default()]);
    let alter = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    let response = client.call(0, &alter).await;
    let partition = &response.responses[0].partitions[0];
    assert_eq!(
        (response.error_code, partition.error_code),
        (DENIED, DENIED)
    );

    let topic = ListPartitionReassignmentsTopics::default()
        .with_name(name("t"))
        .with_partition_indexes(vec![1]);
    let list = ListPartitionReassignmentsRequest::default().with_topics(Some(vec![topic]));
    let response = client.call(0, &list).await;
    let partition = &response.topics[0].partitions[0];
    assert_eq!(
        (response.error_code, partition.partition_index),
        (DENIED, 1)
    );
    assert!(partition.replicas.is_empty());
}
