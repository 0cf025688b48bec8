//! Tests the behaviour that the newest versions of the group APIs add: topic ids in offset requests,
//! and errors for unknown groups.

use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::groups::delete_groups::DeleteGroupsRequest;
use trimaran_kafka_wire::groups::describe_groups::DescribeGroupsRequest;
use trimaran_kafka_wire::groups::offset_commit::{self, OffsetCommitRequest};
use trimaran_kafka_wire::groups::offset_fetch::{self, OffsetFetchRequest};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::uuid;
use trimaran_types::KafkaError;
use uuid::Uuid;

use crate::test_client::Client;

/// Commits offset 7 for each of these topics and partitions, and returns the errors.
async fn commit(client: &mut Client, partitions: &[(Uuid, i32)]) -> Vec<(Uuid, ErrorCode)> {
    let topics = partitions.iter().map(|&(topic_id, partition_index)| {
        let partition = offset_commit::RequestPartition {
            partition_index,
            committed_offset: 7,
            ..Default::default()
        };
        offset_commit::RequestTopic {
            topic_id,
            partitions: vec![partition],
            ..Default::default()
        }
    });
    let request = OffsetCommitRequest {
        group_id: "g".to_owned(),
        topics: topics.collect(),
        ..Default::default()
    };
    let topics = client.call_declared(10, &request).await.topics.into_iter();
    topics
        .map(|it| (it.topic_id, it.partitions[0].error_code))
        .collect()
}

/// Fetches partition 0 of these topics, or all offsets.
async fn fetch(client: &mut Client, ids: Option<&[Uuid]>) -> Vec<(Uuid, i64, ErrorCode)> {
    let topic = |&topic_id: &Uuid| offset_fetch::RequestTopic {
        topic_id,
        partition_indexes: vec![0],
        ..Default::default()
    };
    let group = offset_fetch::RequestGroup {
        group_id: "g".to_owned(),
        topics: ids.map(|ids| ids.iter().map(topic).collect()),
        ..Default::default()
    };
    let request = OffsetFetchRequest {
        groups: vec![group],
        ..Default::default()
    };
    let response = client.call_declared(10, &request).await;
    assert_eq!(response.groups[0].error_code, ErrorCode::NONE);
    let offsets = response.groups[0].topics.iter().map(|topic| {
        let partition = &topic.partitions[0];
        (
            topic.topic_id,
            partition.committed_offset,
            partition.error_code,
        )
    });
    offsets.collect()
}

#[tokio::test]
async fn offsets_are_committed_and_fetched_by_topic_id() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let (known, unknown) = (uuid(1), uuid(99));
    let unknown_id = ErrorCode::from(KafkaError::UnknownTopicId);
    assert_eq!(
        commit(&mut client, &[(known, 0), (unknown, 0), (known, 9)]).await,
        [
            (known, ErrorCode::NONE),
            (unknown, unknown_id),
            (known, KafkaError::UnknownTopicOrPartition.into())
        ]
    );
    // The topics with errors come last.
    assert_eq!(
        fetch(&mut client, Some(&[unknown, known])).await,
        [(known, 7, ErrorCode::NONE), (unknown, -1, unknown_id)]
    );
    assert_eq!(
        fetch(&mut client, None).await,
        [(known, 7, ErrorCode::NONE)]
    );
}

#[tokio::test]
async fn describing_an_unknown_group_fails_from_version_6() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let request = DescribeGroupsRequest {
        groups: vec!["g".to_owned()],
        include_authorized_operations: true,
    };
    let old = client.call_declared(5, &request).await.groups.remove(0);
    assert_eq!(
        (old.error_code, &*old.group_state),
        (ErrorCode::NONE, "Dead")
    );
    assert_ne!(old.authorized_operations, i32::MIN);
    let new = client.call_declared(6, &request).await.groups.remove(0);
    assert_eq!(new.error_code, ErrorCode::from(KafkaError::GroupIdNotFound));
    assert_eq!(new.error_message.unwrap(), "Group g not found.");
    assert_eq!(
        (&*new.group_state, new.authorized_operations),
        ("Dead", i32::MIN)
    );
}

#[tokio::test]
async fn delete_groups_version_3_returns_one_result_for_each_distinct_group() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    commit(&mut client, &[(uuid(1), 0)]).await;
    let request = DeleteGroupsRequest {
        groups_names: ["g", "other", "g"].map(str::to_owned).to_vec(),
    };
    let results = client.call_declared(3, &request).await.results;
    let errors: Vec<_> = results.iter().map(|result| result.error_code).collect();
    assert_eq!(
        errors,
        [ErrorCode::NONE, KafkaError::GroupIdNotFound.into()]
    );
}
