//! Tests the ACL checks of the operations on groups and offsets.

use std::sync::Arc;

use trimaran_logging::{AuditDestination, AuditLog};
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_replicas::{uuid, with_topic};
use trimaran_types::{KafkaError, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::{
    CommitOptions, Committer, ConsumerGroupHeartbeat, CoordinatorKind, GroupId, MemberEpoch,
    OffsetCommitRequest, OffsetFetchRequest, OffsetToCommit, TopicEntries,
};
use crate::RequestContext;
use crate::security::{AuthorizerMode, Security};
use crate::subjects::Ops;
use crate::test_broker::{TestBroker, user_context};
use crate::topics::TopicRef;

const GROUP: Resource<'static> = Resource::group("g");
const OFFSET: OffsetToCommit = OffsetToCommit {
    next_offset: Offset(0),
    leader_epoch: None,
    metadata: String::new(),
};

fn group() -> GroupId {
    GroupId::new("g").unwrap()
}

fn add_topic(broker: &TestBroker, name: &str, id: u128) {
    let image = with_topic(&broker.images.borrow(), name, id, 1);
    broker.images.send_replace(Arc::new(image));
}

/// Returns a broker on which `root` may use the group `g` and all topics, and `alice` may read `t`
/// but not see `top-secret`.
async fn broker() -> (TestBroker, Arc<Ops>, [RequestContext; 2]) {
    let broker = TestBroker::enforcing().await;
    add_topic(&broker, "top-secret", 9);
    broker.allow("root", Operation::All, GROUP);
    broker.allow("root", Operation::All, Resource::topic("*"));
    broker.allow("alice", Operation::Read, Resource::topic("t"));
    let ops = Arc::clone(broker.app.ops().unwrap());
    (broker, ops, ["root", "alice"].map(user_context))
}

async fn set_offsets_in_both_topics(ops: &Ops, root: &RequestContext) {
    let offsets = ["t", "top-secret"].map(|topic| {
        let (topic, partition) = (TopicName::new(topic).unwrap(), PartitionIndex(0));
        (TopicPartition { topic, partition }, OFFSET)
    });
    ops.groups
        .set_offsets(root, &group(), offsets.into())
        .await
        .unwrap();
}

async fn topics_with_offsets(ops: &Ops, caller: &RequestContext) -> Vec<String> {
    let offsets = ops
        .groups
        .list_group_offsets(caller, &group())
        .await
        .unwrap();
    offsets.iter().map(|(it, _)| it.topic.to_string()).collect()
}

fn heartbeat(epoch: MemberEpoch, pattern: Option<&str>) -> ConsumerGroupHeartbeat {
    ConsumerGroupHeartbeat {
        group: "g".to_owned(),
        member: "a".to_owned(),
        may_generate_member_id: false,
        epoch,
        instance: None,
        rack: None,
        rebalance_timeout_ms: Some(30_000),
        topic_names: None,
        pattern: pattern.map(str::to_owned),
        assignor: None,
        owned: Some(Vec::new()),
    }
}

#[tokio::test]
async fn commit_checks_the_group_then_the_topic_then_its_existence() {
    let (broker, ops, [_, alice]) = broker().await;
    broker.allow("alice", Operation::Read, Resource::topic("allowed"));
    let commit = async || {
        let names = ["t", "top-secret", "missing", "allowed"].map(|it| TopicRef::Name(it.into()));
        let ids = [9, 99].map(|id| TopicRef::Id(TopicId::from_uuid(uuid(id))));
        let topics = names.into_iter().chain(ids).map(|topic| TopicEntries {
            topic,
            partitions: vec![(0, OFFSET)],
        });
        let request = OffsetCommitRequest {
            group: "g".to_owned(),
            committer: Committer::Standalone,
            options: CommitOptions::default(),
            topics: topics.collect(),
        };
        let results = ops.groups.commit_offsets(&alice, request).await;
        results
            .iter()
            .map(|it| it.partitions[0].1)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        commit().await,
        [Err(KafkaError::GroupAuthorizationFailed); 6]
    );
    broker.allow("alice", Operation::Read, GROUP);
    let denied = Err(KafkaError::TopicAuthorizationFailed);
    let (no_name, no_id) = (
        KafkaError::UnknownTopicOrPartition,
        KafkaError::UnknownTopicId,
    );
    assert_eq!(
        commit().await,
        [Ok(()), denied, denied, Err(no_name), denied, Err(no_id)]
    );
}

#[tokio::test]
async fn requests_for_all_offsets_leave_out_hidden_topics() {
    let (broker, ops, [root, alice]) = broker().await;
    set_offsets_in_both_topics(&ops, &root).await;
    broker.allow("alice", Operation::Delete, GROUP);
    assert_eq!(topics_with_offsets(&ops, &alice).await, ["t"]);
    let lag = ops.groups.group_lag(&alice, &group()).await.unwrap();
    let mut topics: Vec<_> = lag
        .partitions
        .iter()
        .map(|lag| lag.partition.topic.as_str())
        .collect();
    topics.dedup();
    assert_eq!(topics, ["t"]);
    let fetch = OffsetFetchRequest {
        group: "g".to_owned(),
        member: None,
        topics: None,
        uses_topic_ids: false,
        requires_stable: false,
    };
    let fetched = ops.groups.fetch_offsets(&alice, fetch).await.unwrap();
    let fetched: Vec<_> = fetched.into_iter().map(|it| it.topic).collect();
    assert_eq!(fetched, [TopicRef::Name("t".to_owned())]);

    ops.groups
        .clear_offsets(&alice, &group(), None)
        .await
        .unwrap();
    assert_eq!(topics_with_offsets(&ops, &root).await, ["top-secret"]);
}

#[tokio::test]
async fn group_is_listed_with_describe_on_it_or_on_the_cluster() {
    let (broker, ops, [root, alice]) = broker().await;
    set_offsets_in_both_topics(&ops, &root).await;
    let counts = async |caller: &RequestContext| {
        let local = ops.groups.list_local_groups(caller).await.unwrap();
        (
            local.len(),
            ops.groups.list_groups(caller).await.unwrap().len(),
        )
    };
    assert_eq!(
        (counts(&root).await, counts(&alice).await),
        ((1, 1), (0, 0))
    );
    broker.allow("alice", Operation::Describe, Resource::CLUSTER);
    assert_eq!(counts(&alice).await, (1, 1));
}

#[tokio::test]
async fn permission_is_checked_before_the_coordinator_is_looked_up() {
    let (broker, ops, [_, alice]) = broker().await;
    // Without the internal topics, a lookup would fail to create them.
    let image = trimaran_test_replicas::image("t", &[Some(1)]);
    broker.images.send_replace(Arc::new(image));
    for (kind, code) in [
        (CoordinatorKind::Group, KafkaError::GroupAuthorizationFailed),
        (
            CoordinatorKind::Transaction,
            KafkaError::TransactionalIdAuthorizationFailed,
        ),
        (
            CoordinatorKind::Share,
            KafkaError::ClusterAuthorizationFailed,
        ),
    ] {
        assert_eq!(
            ops.groups
                .find_coordinator(&alice, kind, "g")
                .await
                .unwrap_err()
                .code,
            code
        );
    }
    let error = ops.groups.delete_group(&alice, &group()).await.unwrap_err();
    assert_eq!(error.code, KafkaError::GroupAuthorizationFailed);
}

#[tokio::test]
async fn pattern_of_a_member_follows_its_permissions() {
    let (broker, ops, [_, alice]) = broker().await;
    broker.allow("alice", Operation::Read, GROUP);
    let mut request = heartbeat(MemberEpoch::JOIN, Some("t.*"));
    let mut new_partition_count = async || {
        let outcome = ops
            .groups
            .consumer_group_heartbeat(&alice, request.clone())
            .await
            .unwrap();
        request = heartbeat(outcome.epoch, None);
        outcome.assignment.map(|partitions| partitions.len())
    };
    assert_eq!(new_partition_count().await, Some(3));
    add_topic(&broker, "top-secret-2", 10);
    assert_eq!(new_partition_count().await, None);
    broker.allow("alice", Operation::Describe, Resource::topic("top-secret"));
    assert_eq!(new_partition_count().await, Some(4));
    broker.deny("alice", Operation::All, Resource::topic("t"));
    assert_eq!(new_partition_count().await, Some(1));
}

#[tokio::test]
async fn hidden_topic_is_filtered_from_a_description_or_fails_it_without_being_named() {
    let (broker, ops, [root, alice]) = broker().await;
    broker.allow("alice", Operation::Read, GROUP);
    let join = ConsumerGroupHeartbeat {
        topic_names: Some(vec!["t".to_owned(), "top-secret".to_owned()]),
        ..heartbeat(MemberEpoch::JOIN, None)
    };
    let error = ops
        .groups
        .consumer_group_heartbeat(&alice, join.clone())
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::TopicAuthorizationFailed);
    ops.groups
        .consumer_group_heartbeat(&root, join)
        .await
        .unwrap();

    let filtered = ops.groups.describe_group(&alice, &group()).await.unwrap();
    assert_eq!(filtered.members[0].partitions().len(), 3);
    assert!(!format!("{filtered:?}").contains("top-secret"));
    let error = ops
        .groups
        .describe_consumer_group(&alice, "g")
        .await
        .unwrap_err();
    assert_eq!(error.code, KafkaError::TopicAuthorizationFailed);
    assert!(!error.message.contains("top-secret"), "{error}");
    assert_eq!(
        ops.groups.group_operations(&alice, "g"),
        (1 << 3) | (1 << 8)
    );
}

#[tokio::test]
async fn deletion_is_audited_once_as_a_denial_or_as_a_change() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("audit.log");
    let audit = AuditLog::open(&AuditDestination::File(path.clone()), "broker-1").unwrap();
    let broker = TestBroker::with_security(Security {
        mode: AuthorizerMode::Enforce,
        audit: audit.clone(),
        ..Security::default()
    })
    .await;
    let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
    ops.groups.delete_group(&alice, &group()).await.unwrap_err();
    broker.allow("alice", Operation::Delete, GROUP);
    let error = ops.groups.delete_group(&alice, &group()).await.unwrap_err();
    assert_eq!(error.code, KafkaError::GroupIdNotFound);
    audit.flush();
    let text = std::fs::read_to_string(path).unwrap();
    let events: Vec<serde_json::Value> = text
        .lines()
        .map(|it| serde_json::from_str(it).unwrap())
        .collect();
    assert_eq!(events.len(), 2, "{text}");
    assert_eq!(events[0]["event"], "denied");
    assert_eq!(events[1]["action"], "delete_group");
    assert_eq!(events[1]["outcome"], "failure");
}
