//! Tests the grace period of deleted topics.

use trimaran_api::controller::UndeleteTopicRequest;
use trimaran_metadata::MetadataVersion;
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{KafkaError, Timestamp, TopicId, TopicName};

use super::deletion::{Deletion, delete_topic, purge_due, undelete_topic};
use crate::decide::Decision;
use crate::decide::test_cluster::{TestCluster, expect_error, leader_and_isr};

const NOW: Timestamp = Timestamp(1_000);

fn name() -> TopicName {
    "t".parse().unwrap()
}

fn create_and_delete(
    cluster: &mut TestCluster,
    replicas: &[u32],
    settings: &[(&str, &str)],
) -> TopicId {
    cluster.create_topic("t", &[replicas], settings);
    cluster.commit(delete_topic(&cluster.image, &name(), None, Deletion::Restorable(NOW)).unwrap())
}

fn undelete(
    cluster: &mut TestCluster,
    topic_id: Option<TopicId>,
    replace: bool,
) -> Result<TopicId, KafkaError> {
    let decision = undelete_topic(
        &cluster.image,
        &name(),
        &UndeleteTopicRequest { topic_id, replace },
        NOW,
    );
    Ok(cluster.commit(decision.map_err(|it| it.error)?).topic_id)
}

/// Purges what is due, and returns the topics that remain restorable.
fn purge_at(cluster: &mut TestCluster, now: i64) -> Vec<TopicId> {
    cluster.commit(Decision {
        records: purge_due(&cluster.image, Timestamp(now)),
        response: (),
    });
    cluster
        .image
        .deleted_topics
        .iter()
        .map(|it| it.topic.topic_id)
        .collect()
}

#[test]
fn topic_is_purged_when_its_grace_period_ends() {
    let mut cluster = TestCluster::with_brokers(1);
    let id = create_and_delete(&mut cluster, &[1], &[]);
    assert_eq!(purge_at(&mut cluster, 900_999), [id]);
    assert_eq!(purge_at(&mut cluster, 901_000), []);
    assert_eq!(
        undelete(&mut cluster, None, false),
        Err(KafkaError::UnknownTopicOrPartition)
    );
}

#[test]
fn only_topics_on_a_nearly_full_disk_are_purged_early() {
    let mut cluster = TestCluster::with_brokers(2);
    let kept = create_and_delete(&mut cluster, &[1], &[]);
    create_and_delete(&mut cluster, &[2], &[]);
    cluster.report_space(1, SpaceLevel::Low);
    cluster.report_space(2, SpaceLevel::Critical);
    assert_eq!(purge_at(&mut cluster, NOW.0), [kept]);
}

#[test]
fn reused_name_is_taken_back_only_on_request_and_each_topic_keeps_its_settings() {
    let mut cluster = TestCluster::with_brokers(1);
    let first = create_and_delete(&mut cluster, &[1], &[("retention.ms", "1")]);
    let second = create_and_delete(&mut cluster, &[1], &[("retention.ms", "2")]);
    assert_eq!(
        undelete(&mut cluster, None, false),
        Err(KafkaError::InvalidRequest)
    );
    assert_eq!(undelete(&mut cluster, Some(first), false), Ok(first));
    assert_eq!(
        undelete(&mut cluster, None, false),
        Err(KafkaError::TopicAlreadyExists)
    );
    for (id, retention) in [(second, "2"), (first, "1")] {
        assert_eq!(undelete(&mut cluster, None, true), Ok(id));
        assert_eq!(
            cluster.image.effective_config(&name(), "retention.ms"),
            Some(retention)
        );
    }
}

#[test]
fn restored_partition_is_not_led_by_a_fenced_broker_or_one_with_a_new_disk() {
    let mut cluster = TestCluster::with_brokers(3);
    create_and_delete(&mut cluster, &[1, 2, 3], &[]);
    cluster.fence(1);
    cluster.fence(2);
    let mut request = cluster.register_request(2);
    request.directories = vec![crate::decide::test_cluster::id(99)];
    cluster.register(&request);
    cluster.unfence(2);
    undelete(&mut cluster, None, false).unwrap();
    assert_eq!(leader_and_isr(cluster.state("t", 0)), (Some(3), vec![3]));
}

#[test]
fn protected_topic_is_neither_deleted_nor_replaced() {
    let mut cluster = TestCluster::with_brokers(1);
    create_and_delete(&mut cluster, &[1], &[]);
    cluster.create_topic("t", &[&[1]], &[("deletion.protection.enable", "true")]);
    let deletion = delete_topic(&cluster.image, &name(), None, Deletion::Permanent);
    assert_eq!(expect_error(deletion).error, KafkaError::PolicyViolation);
    assert_eq!(
        undelete(&mut cluster, None, true),
        Err(KafkaError::PolicyViolation)
    );
}

#[test]
fn deletion_is_permanent_below_metadata_version_8() {
    let mut cluster = TestCluster::at_level(MetadataVersion::V7, 1);
    create_and_delete(&mut cluster, &[1], &[]);
    assert_eq!(purge_at(&mut cluster, NOW.0), []);
}
