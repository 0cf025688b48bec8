//! Tests the ownership of HTTP consumers, and their permissions while ACLs change.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use futures_util::StreamExt as _;
use serde_json::Value;
use tokio::time::timeout;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_security::Principal;
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_replicas::{partition, with_topic};
use trimaran_types::{KafkaError, Offset, TopicName};

use super::{
    Consume, ConsumeMode, ConsumeOutcome, ConsumerName, ConsumerSettings, CreateConsumer, GroupId,
    OffsetReset, OffsetsToCommit, PollOptions, StreamItem, SubscriptionChange,
};
use crate::security::{AuthorizerMode, Security};
use crate::subjects::Ops;
use crate::test_broker::{TestBroker, user_context};
use crate::{OpResult, RequestContext};

const GROUP: Resource<'static> = Resource::group("g");
const TOPIC: Resource<'static> = Resource::topic("t");
/// With paused time, this passes only once every task waits.
const MOMENT: Duration = Duration::from_millis(700);

/// A broker with a consumer that belongs to `alice` and subscribes to `t`. Both `alice` and `bob`
/// have the consumer role, and `root` is a super user.
struct Fixture {
    broker: TestBroker,
    ops: Arc<Ops>,
    alice: RequestContext,
}

fn name() -> ConsumerName {
    ConsumerName {
        group: GroupId::new("g").unwrap(),
        instance: "a".to_owned(),
    }
}

fn poll_mode(timeout_ms: u64) -> ConsumeMode {
    ConsumeMode::Poll(PollOptions {
        token: None,
        number: None,
        timeout_ms: Some(timeout_ms),
        default_timeout_ms: 0,
        bytes_max: None,
        records_max: None,
        accepted_formats: EmbeddedFormat::ALL.into(),
    })
}

impl Fixture {
    async fn new(mode: AuthorizerMode) -> Self {
        let mut security = Security {
            mode,
            ..Security::default()
        };
        security.policy.super_users.insert(Principal::user("root"));
        let broker = TestBroker::with_security(security).await;
        broker.allow("ANONYMOUS", Operation::Write, TOPIC);
        for user in ["alice", "bob"] {
            broker.allow(user, Operation::Read, GROUP);
            broker.allow(user, Operation::Read, TOPIC);
        }
        let (ops, alice) = (Arc::clone(broker.app.ops().unwrap()), user_context("alice"));
        let create = CreateConsumer {
            group: name().group,
            instance: Some(name().instance),
            settings: ConsumerSettings {
                format: EmbeddedFormat::Json,
                key_format: None,
                poll_records_max: None,
                hand_over_timeout_ms: None,
                reset: OffsetReset::Earliest,
                auto_commit: true,
                fetch_min_bytes: None,
                request_timeout_ms: None,
                instance_timeout_ms: 300_000,
                isolation: Isolation::default(),
            },
        };
        ops.consumers.create_consumer(&alice, create).await.unwrap();
        let fixture = Self { broker, ops, alice };
        let topics = [TopicName::new("t").unwrap()].into();
        fixture.subscribe(SubscriptionChange::Topics(topics)).await;
        fixture
    }

    async fn subscribe(&self, change: SubscriptionChange) {
        self.ops
            .consumers
            .change_consumer_subscription(&self.alice, name(), change)
            .await
            .unwrap();
    }

    async fn produce(&self) {
        self.broker
            .partitions
            .append_values(partition(1, 0), &["1"])
            .await;
    }

    async fn consume(
        &self,
        caller: &RequestContext,
        mode: ConsumeMode,
    ) -> OpResult<ConsumeOutcome> {
        let request = Consume {
            last_event: None,
            isolation: None,
            attempt: None,
            name: name(),
            single_topic: None,
            mode,
        };
        self.ops.consumers.consume(caller, request).await
    }

    /// Returns the number of records.
    async fn poll(&self, caller: &RequestContext, timeout_ms: u64) -> Result<usize, KafkaError> {
        match self.consume(caller, poll_mode(timeout_ms)).await {
            Ok(ConsumeOutcome::Records { json, .. }) => {
                let bytes = to_bytes(Body::new(json), usize::MAX).await.unwrap();
                Ok(serde_json::from_slice::<Vec<Value>>(&bytes).unwrap().len())
            }
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error.code),
        }
    }

    /// Returns the group's committed offset in the partition with the records, or 0 without one.
    async fn committed_offset(&self) -> Offset {
        let root = user_context("root");
        let offsets = self
            .ops
            .groups
            .list_group_offsets(&root, &name().group)
            .await
            .unwrap();
        offsets.first().map_or(Offset(0), |(_, it)| it.next_offset)
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_may_use_a_consumer() {
    let fixture = Fixture::new(AuthorizerMode::Enforce).await;
    let (ops, bob) = (&fixture.ops, user_context("bob"));
    fixture.produce().await;
    for other in [&bob, &user_context("root")] {
        let errors = [
            fixture.consume(other, poll_mode(0)).await.err(),
            fixture.consume(other, ConsumeMode::Stream).await.err(),
            ops.consumers
                .commit_consumer(other, name(), OffsetsToCommit::Delivered, None)
                .await
                .err(),
            ops.consumers
                .seek_consumer(other, name(), Vec::new())
                .await
                .err(),
            ops.consumers.describe_consumer(other, name()).await.err(),
            ops.consumers
                .fetch_consumer_offsets(other, name(), None)
                .await
                .err(),
            ops.consumers
                .change_consumer_subscription(other, name(), SubscriptionChange::Unsubscribe)
                .await
                .err(),
            ops.consumers.delete_consumer(&bob, name()).await.err(),
        ];
        let codes = errors.map(|error| error.map(|error| error.code));
        assert_eq!(codes, [Some(KafkaError::GroupAuthorizationFailed); 8]);
    }
    assert_eq!(fixture.poll(&fixture.alice, 0).await, Ok(1));
    ops.consumers
        .delete_consumer(&fixture.alice, name())
        .await
        .unwrap();
    assert_eq!(fixture.committed_offset().await, Offset(1));
}

#[tokio::test(start_paused = true)]
async fn report_mode_lets_another_user_poll() {
    let fixture = Fixture::new(AuthorizerMode::Report).await;
    fixture.produce().await;
    assert_eq!(fixture.poll(&user_context("eve"), 0).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn super_user_deletes_a_consumer_without_committing_its_last_poll() {
    let fixture = Fixture::new(AuthorizerMode::Enforce).await;
    fixture.produce().await;
    assert_eq!(fixture.poll(&fixture.alice, 0).await, Ok(1));
    let root = user_context("root");
    fixture
        .ops
        .consumers
        .delete_consumer(&root, name())
        .await
        .unwrap();
    assert_eq!(
        fixture.poll(&fixture.alice, 0).await,
        Err(KafkaError::UnknownMemberId)
    );
    assert_eq!(fixture.committed_offset().await, Offset(0));
}

#[tokio::test(start_paused = true)]
async fn denied_poll_does_not_acknowledge_the_previous_one() {
    let fixture = Fixture::new(AuthorizerMode::Enforce).await;
    fixture.produce().await;
    assert_eq!(fixture.poll(&fixture.alice, 0).await, Ok(1));
    let acls = fixture.broker.images.borrow().acls.clone();
    fixture.broker.deny("alice", Operation::Read, TOPIC);
    assert_eq!(
        fixture.poll(&fixture.alice, 0).await,
        Err(KafkaError::TopicAuthorizationFailed)
    );
    fixture.broker.edit_image(|image| image.acls = acls);
    // This commits exactly the acknowledged records.
    let root = user_context("root");
    fixture
        .ops
        .consumers
        .delete_consumer(&root, name())
        .await
        .unwrap();
    assert_eq!(fixture.committed_offset().await, Offset(0));
}

#[tokio::test(start_paused = true)]
async fn no_offset_is_committed_without_read_on_its_topic() {
    let fixture = Fixture::new(AuthorizerMode::Enforce).await;
    let (ops, alice) = (&fixture.ops, &fixture.alice);
    fixture.produce().await;
    assert_eq!(fixture.poll(alice, 0).await, Ok(1));
    fixture.broker.deny("alice", Operation::Read, TOPIC);
    let error = ops
        .consumers
        .commit_consumer(alice, name(), OffsetsToCommit::Delivered, None)
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::TopicAuthorizationFailed);
    ops.consumers.delete_consumer(alice, name()).await.unwrap();
    assert_eq!(fixture.committed_offset().await, Offset(0));
}

#[tokio::test(start_paused = true)]
async fn idle_poll_and_stream_end_as_soon_as_a_permission_is_lost() {
    for resource in [GROUP, TOPIC] {
        let expected = resource.resource_type.denial_error();
        let fixture = Fixture::new(AuthorizerMode::Enforce).await;
        let mut poll = pin!(fixture.poll(&fixture.alice, 30_000));
        assert!(timeout(MOMENT, &mut poll).await.is_err());
        fixture.broker.deny("alice", Operation::Read, resource);
        assert_eq!(timeout(MOMENT, poll).await, Ok(Err(expected)));

        let fixture = Fixture::new(AuthorizerMode::Enforce).await;
        let outcome = fixture.consume(&fixture.alice, ConsumeMode::Stream).await;
        let Ok(ConsumeOutcome::Stream {
            records: stream, ..
        }) = outcome
        else {
            panic!("{outcome:?}");
        };
        let mut items = stream.into_items();
        assert!(timeout(MOMENT, items.next()).await.is_err());
        fixture.broker.deny("alice", Operation::Read, resource);
        let item = timeout(MOMENT, items.next()).await.unwrap();
        assert!(
            matches!(&item, Some(Ok(StreamItem::Error(error))) if error.code == expected),
            "{item:?}"
        );
        assert!(items.next().await.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn pattern_includes_a_topic_only_while_the_owner_may_describe_it() {
    let fixture = Fixture::new(AuthorizerMode::Enforce).await;
    let (broker, root) = (&fixture.broker, user_context("root"));
    fixture.subscribe(SubscriptionChange::Unsubscribe).await;
    fixture
        .subscribe(SubscriptionChange::Pattern(".*".to_owned()))
        .await;
    let partition_count = async || {
        let group = fixture
            .ops
            .groups
            .describe_group(&root, &name().group)
            .await
            .unwrap();
        group.members[0].partitions().len()
    };
    let image = with_topic(&broker.images.borrow(), "secret", 9, 1);
    broker.set_image(image).await;
    assert_eq!(partition_count().await, 3);
    assert_eq!(fixture.poll(&fixture.alice, 0).await, Ok(0));
    broker.allow("alice", Operation::Read, Resource::topic("secret"));
    assert_eq!(partition_count().await, 4);
    broker.deny("alice", Operation::All, TOPIC);
    assert_eq!(partition_count().await, 1);
}
