//! Tests of how partitions move between HTTP consumers, and of the removal of members.

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};
use trimaran_broker_coordinators::groups::OFFSETS_TOPIC;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::{image, with_topic};

use crate::consumers_test::ConsumerClient;
use crate::test_client::HttpClient;

/// Longer than any test, so that only the owner's request can end a hand-over.
const NEVER_MS: u64 = 300_000;

/// Returns a broker, a consumer that is processing a record of each of two partitions, and a new member.
/// The group has decided to move one of those partitions.
async fn owner_and_newcomer(settings: Value) -> (TestBroker, String, String) {
    let broker = TestBroker::coordinating().await;
    let two_partitions = image("t", &[Some(1), Some(1)]);
    broker
        .set_image(with_topic(&two_partitions, OFFSETS_TOPIC, 2, 3))
        .await;
    broker.produce_values(0, 0..1).await;
    broker.produce_values(1, 1..2).await;
    let owner = broker.create_consumer("a", settings).await;
    assert_eq!(broker.poll_values(&owner).await, [0, 1]);
    let newcomer = broker.create_consumer("b", Value::Null).await;
    (broker, owner, newcomer)
}

#[tokio::test]
async fn partition_moves_with_the_commit_that_covers_its_records() {
    let settings = json!({ "auto.commit.enable": false, "max.poll.interval.ms": NEVER_MS });
    let (broker, owner, newcomer) = owner_and_newcomer(settings).await;
    let offsets = format!("{owner}/offsets");
    let first = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 0 }] });
    assert_eq!(
        broker.send(Method::POST, &offsets, first).await.status,
        StatusCode::OK
    );
    assert_eq!(broker.assigned_partition_count(&newcomer).await, 0);
    assert_eq!(
        broker
            .send(Method::POST, &offsets, Value::Null)
            .await
            .status,
        StatusCode::OK
    );
    assert_eq!(broker.assigned_partition_count(&newcomer).await, 1);
    broker.produce_values(1, 2..3).await;
    assert_eq!(broker.poll_values(&newcomer).await, [2]);
}

#[tokio::test]
async fn partition_moves_with_the_poll_that_acknowledges_its_records() {
    let (broker, owner, newcomer) =
        owner_and_newcomer(json!({ "max.poll.interval.ms": NEVER_MS })).await;
    broker.produce_values(1, 2..3).await;
    assert!(broker.poll_values(&newcomer).await.is_empty());
    assert!(broker.poll_values(&owner).await.is_empty());
    assert_eq!(broker.poll_values(&newcomer).await, [2]);
}

#[tokio::test]
async fn partition_of_a_silent_owner_moves_after_the_timeout_with_its_records() {
    let (broker, owner, newcomer) =
        owner_and_newcomer(json!({ "max.poll.interval.ms": 200 })).await;
    let records = broker
        .get(&format!("{newcomer}/records?timeout=25000"))
        .await
        .json();
    assert_eq!(records[0]["value"], 1, "{records}");
    let commit = broker
        .send(Method::POST, &format!("{owner}/offsets"), Value::Null)
        .await;
    assert_eq!(commit.status, StatusCode::CONFLICT);
}

#[tokio::test]
async fn removed_member_leaves_its_unacknowledged_records_to_the_others() {
    let (broker, owner, newcomer) =
        owner_and_newcomer(json!({ "max.poll.interval.ms": NEVER_MS })).await;
    let member = format!(
        "/v3/clusters/{}/consumer-groups/g/consumers/a",
        cluster_id()
    );
    for (query, status) in [("?dry_run=true", 400), ("", 204), ("", 404)] {
        let response = broker
            .send(Method::DELETE, &format!("{member}{query}"), Value::Null)
            .await;
        assert_eq!(response.status, status, "{response:?}");
    }
    assert_eq!(broker.poll_values(&newcomer).await, [0, 1]);
    assert_eq!(
        broker.get(&format!("{owner}/records")).await.status,
        StatusCode::NOT_FOUND
    );
}
