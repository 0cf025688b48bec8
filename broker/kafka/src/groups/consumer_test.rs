//! Tests the consumer group protocol (KIP-848), using the `kafka-protocol` crate as the client.

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    DescribeGroupsRequest,
};
use kafka_protocol::protocol::StrBytes;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_broker_coordinators::groups::http_consumers::requests::{
    ConsumerRequest, JoinConsumer, Update,
};
use trimaran_broker_coordinators::groups::{
    ClientIdentity, ConsumerName, ConsumerSettings, OffsetReset,
};
use trimaran_coordinator::{GroupId, Subscription};
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::uuid;
use trimaran_types::{KafkaError, TopicName};

use crate::test_client::{Client, versions};

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn heartbeat(member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("g").into())
        .with_member_id(text(member))
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(-1)
}

fn join(member: &str) -> ConsumerGroupHeartbeatRequest {
    heartbeat(member, 0)
        .with_rebalance_timeout_ms(30_000)
        .with_subscribed_topic_names(Some(vec![text("t").into()]))
        .with_topic_partitions(Some(Vec::new()))
}

fn with_owned(
    request: ConsumerGroupHeartbeatRequest,
    numbers: &[i32],
) -> ConsumerGroupHeartbeatRequest {
    let owned = TopicPartitions::default()
        .with_topic_id(uuid(1))
        .with_partitions(numbers.to_vec());
    request.with_topic_partitions(Some(vec![owned]))
}

/// Returns the partitions that the response assigns, or `None` if it contains no assignment.
fn assigned_partitions(response: &ConsumerGroupHeartbeatResponse) -> Option<Vec<i32>> {
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
    let topics = &response.assignment.as_ref()?.topic_partitions;
    Some(topics.iter().flat_map(|it| it.partitions.clone()).collect())
}

#[tokio::test]
async fn partitions_are_revoked_before_they_are_reassigned() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    for version in versions::<ConsumerGroupHeartbeatRequest>() {
        let a = client.call(version, &join("a")).await;
        assert_eq!(assigned_partitions(&a), Some(vec![0, 1, 2]));
        assert_eq!(
            assigned_partitions(&client.call(version, &heartbeat("a", a.member_epoch)).await),
            None
        );

        let b = client.call(version, &join("b")).await;
        assert_eq!(assigned_partitions(&b), Some(Vec::new()));
        // Member b is waiting for a to revoke partitions, so it gets a shorter heartbeat interval.
        assert!(b.heartbeat_interval_ms < a.heartbeat_interval_ms);
        let response = client.call(version, &heartbeat("a", a.member_epoch)).await;
        let retained = assigned_partitions(&response).unwrap();
        assert!(retained.len() < 3);
        let response = client
            .call(
                version,
                &with_owned(heartbeat("a", response.member_epoch), &retained),
            )
            .await;
        assert_eq!(response.error_code, 0);
        let mut all =
            assigned_partitions(&client.call(version, &heartbeat("b", b.member_epoch)).await)
                .unwrap();
        assert!(!all.is_empty());
        all.extend(&retained);
        all.sort_unstable();
        assert_eq!(all, [0, 1, 2]);

        let fenced = client.call(version, &heartbeat("a", 99)).await;
        assert_eq!(fenced.error_code, KafkaError::FencedMemberEpoch.code());
        for member in ["a", "b"] {
            let left = client.call(version, &heartbeat(member, -1)).await;
            assert_eq!((left.error_code, left.member_epoch), (0, -1));
        }
        let after_leave = client.call(version, &heartbeat("a", 1)).await;
        assert_eq!(after_leave.error_code, KafkaError::UnknownMemberId.code());
    }
}

#[tokio::test]
async fn invalid_heartbeats_return_descriptive_errors() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let assignor = join("a").with_server_assignor(Some(text("mine")));
    let pattern = join("a").with_subscribed_topic_regex(Some(text("(")));
    let no_subscription = join("a").with_subscribed_topic_names(None);
    for (request, expected, fragment) in [
        (assignor, KafkaError::UnsupportedAssignor, "uniform, range"),
        (pattern, KafkaError::InvalidRegularExpression, "RE2"),
        (no_subscription, KafkaError::InvalidRequest, "subscription"),
        (join(""), KafkaError::InvalidRequest, "member id"),
    ] {
        let response = client.call(1, &request).await;
        assert_eq!(response.error_code, expected.code());
        assert!(response.error_message.unwrap().contains(fragment));
    }
    let by_pattern = join("a")
        .with_subscribed_topic_names(None)
        .with_subscribed_topic_regex(Some(text("t|u.*")));
    assert_eq!(
        assigned_partitions(&client.call(1, &by_pattern).await),
        Some(vec![0, 1, 2])
    );
}

#[tokio::test]
async fn both_describe_apis_list_the_members() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    client.call(1, &join("a")).await;
    for version in versions::<ConsumerGroupDescribeRequest>() {
        let request = ConsumerGroupDescribeRequest::default()
            .with_group_ids(vec![text("g").into(), text("no").into()]);
        let response = client.call(version, &request).await;
        let group = &response.groups[0];
        assert_eq!((group.error_code, &*group.group_state), (0, "Stable"));
        assert_eq!(group.group_epoch, group.assignment_epoch);
        let assigned = &group.members[0].assignment.topic_partitions[0];
        assert_eq!(
            (&**assigned.topic_name, assigned.partitions.len()),
            ("t", 3)
        );
        let not_found = KafkaError::GroupIdNotFound.code();
        assert_eq!(response.groups[1].error_code, not_found);
        let message = response.groups[1].error_message.as_deref();
        assert_eq!(message, Some("Group no not found."));
    }
    let request = DescribeGroupsRequest::default().with_groups(vec![text("g").into()]);
    let response = client.call(5, &request).await;
    let member = &response.groups[0].members[0];
    assert_eq!(
        &*member.member_assignment,
        b"\0\0\0\0\0\x01\0\x01t\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0\x02\xff\xff\xff\xff"
    );
    assert_eq!(
        &*member.member_metadata,
        b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff"
    );
}

#[tokio::test]
async fn http_consumer_releases_partitions_immediately() {
    let mut client = Client::with_broker(TestBroker::coordinating().await).await;
    let coordinator = client.broker.groups.local_for_key("g").unwrap();
    let name = ConsumerName {
        group: GroupId::new("g").unwrap(),
        instance: "http".to_owned(),
    };
    let settings = ConsumerSettings {
        format: EmbeddedFormat::Json,
        key_format: None,
        poll_records_max: None,
        hand_over_timeout_ms: None,
        reset: OffsetReset::Earliest,
        auto_commit: true,
        fetch_min_bytes: None,
        request_timeout_ms: None,
        instance_timeout_ms: 60_000,
        isolation: Isolation::default(),
    };
    let subscription = Subscription {
        names: [TopicName::new("t").unwrap()].into(),
        pattern: None,
    };
    let create = ConsumerRequest {
        name: name.clone(),
        caller: ClientIdentity::default(),
        action: Update::Create(settings, ClientIdentity::default()),
    };
    coordinator.send(create).await.unwrap();
    let action = JoinConsumer::Subscribe(subscription);
    coordinator
        .send(ConsumerRequest {
            name,
            caller: ClientIdentity::default(),
            action,
        })
        .await
        .unwrap();
    let assigned = assigned_partitions(&client.call(1, &join("a")).await).unwrap();
    assert!((1..3).contains(&assigned.len()), "{assigned:?}");
}
