//! Tests the ACL checks of the operations on transactions.

use trimaran_records::TransactionEnd;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use super::{
    InitProducerRequest, MarkerRequest, ProducerIdentity, ProducerTransaction, TopicPartitions,
    TopicResults,
};
use crate::RequestContext;
use crate::test_broker::{TestBroker, user_context};

fn init(transactional_id: Option<&str>) -> InitProducerRequest {
    InitProducerRequest {
        transactional_id: transactional_id.map(str::to_owned),
        transaction_timeout_ms: 60_000,
        current_id: None,
        current_epoch: None,
    }
}

fn first_partitions(topics: &[&str]) -> Vec<TopicPartitions> {
    let topics = topics.iter().map(|topic| TopicPartitions {
        topic: (*topic).to_owned(),
        partitions: vec![0],
    });
    topics.collect()
}

fn errors(results: &[TopicResults]) -> Vec<Option<KafkaError>> {
    results.iter().map(|it| it.partitions[0].1.err()).collect()
}

#[tokio::test]
async fn idempotent_producer_needs_write_on_some_topic_before_its_request_is_validated() {
    let broker = TestBroker::enforcing().await;
    let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
    let invalid = InitProducerRequest {
        current_id: Some(ProducerId(1)),
        ..init(None)
    };
    let error = ops
        .transactions
        .init_producer(&alice, invalid.clone())
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::ClusterAuthorizationFailed);
    broker.allow("alice", Operation::Write, Resource::topic("any"));
    let error = ops
        .transactions
        .init_producer(&alice, invalid)
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::InvalidRequest);
    ops.transactions
        .init_producer(&alice, init(None))
        .await
        .unwrap();
    let error = ops
        .transactions
        .init_producer(&alice, init(Some("tx")))
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::TransactionalIdAuthorizationFailed);
}

#[tokio::test]
async fn forbidden_topic_adds_no_partition_and_is_hidden_from_a_description() {
    let broker = TestBroker::enforcing().await;
    let ops = broker.app.ops().unwrap();
    let [alice, bob] = ["alice", "bob"].map(user_context);
    broker.allow("alice", Operation::Write, Resource::transactional_id("tx"));
    broker.allow("alice", Operation::Write, Resource::topic("t"));
    let transaction = ProducerTransaction {
        transactional_id: "tx".to_owned(),
        producer: ops
            .transactions
            .init_producer(&alice, init(Some("tx")))
            .await
            .unwrap(),
    };
    let add = async |caller: &RequestContext, topics: &[&str]| {
        let topics = first_partitions(topics);
        errors(
            &ops.transactions
                .add_partitions_to_transaction(caller, &transaction, &topics)
                .await,
        )
    };
    let partition_count = async |caller: &RequestContext| {
        ops.transactions
            .describe_transaction(caller, "tx")
            .await
            .unwrap()
            .partitions
            .len()
    };
    let no_id = Some(KafkaError::TransactionalIdAuthorizationFailed);
    assert_eq!(add(&bob, &["t", "missing"]).await, [no_id; 2]);
    let expected = [
        KafkaError::OperationNotAttempted,
        KafkaError::TopicAuthorizationFailed,
    ];
    assert_eq!(add(&alice, &["t", "missing"]).await, expected.map(Some));
    assert_eq!(partition_count(&alice).await, 0);
    assert_eq!(add(&alice, &["t"]).await, [None]);
    broker.allow("bob", Operation::Describe, Resource::transactional_id("tx"));
    assert_eq!(
        (partition_count(&alice).await, partition_count(&bob).await),
        (1, 0)
    );
}

#[tokio::test]
async fn alter_on_the_cluster_allows_markers_but_not_the_requests_of_leaders() {
    let broker = TestBroker::enforcing().await;
    let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
    let markers = [MarkerRequest {
        producer: ProducerIdentity {
            producer: ProducerId(1),
            epoch: ProducerEpoch(0),
        },
        end: TransactionEnd::Abort,
        coordinator_epoch: 0,
        has_bumped_epoch: false,
        topics: first_partitions(&["missing"]),
    }];
    let write = async || {
        errors(
            &ops.transactions
                .write_transaction_markers(&alice, &markers)
                .await[0],
        )
    };
    assert_eq!(
        write().await,
        [Some(KafkaError::ClusterAuthorizationFailed)]
    );
    broker.allow("alice", Operation::Alter, Resource::CLUSTER);
    assert_eq!(write().await, [Some(KafkaError::UnknownTopicOrPartition)]);
    let error = ops
        .transactions
        .add_partitions_for_leader(&alice, &[])
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::ClusterAuthorizationFailed);
    broker.allow("alice", Operation::ClusterAction, Resource::CLUSTER);
    assert_eq!(
        ops.transactions
            .add_partitions_for_leader(&alice, &[])
            .await,
        Ok(Vec::new())
    );
}
