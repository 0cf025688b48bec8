//! Tests the grace period of deleted topics.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{DeletedLogs, UndeleteTopicRequest};
use trimaran_metadata::MetadataVersion;
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{BrokerId, KafkaError, Timestamp, TopicId, TopicName};

use super::deletion::{Deletion, delete_topic, undelete_topic};
use super::purging::{DeletionAges, SizeReport, early_purge_in, purge_due};
use crate::decide::Decision;
use crate::decide::brokers::unregister;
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
        &UndeleteTopicRequest {
            topic_id,
            replace,
            force: false,
        },
        NOW,
    );
    Ok(cluster.commit(decision.map_err(|it| it.error)?).topic_id)
}

/// Lets time pass, purges what is due, and returns the topics that remain restorable.
fn purge_after(
    cluster: &mut TestCluster,
    ages: &mut DeletionAges,
    elapsed_ms: u64,
    report: Option<SizeReport>,
) -> Vec<TopicId> {
    ages.advance(&cluster.image, 0);
    ages.advance(&cluster.image, elapsed_ms);
    let reports = BTreeMap::from_iter(report.map(|report| (BrokerId(1), report)));
    let records = purge_due(&cluster.image, ages, &reports);
    if let Some(annotation) = records.first() {
        let early = (!reports.is_empty()).then_some("t, because /data on broker 1 is nearly full");
        assert_eq!(early_purge_in(annotation), early);
    }
    cluster.commit(Decision {
        records,
        response: (),
    });
    let kept = cluster.image.deleted_topics.iter();
    kept.map(|deleted| deleted.topic.topic_id).collect()
}

/// Describes a directory of broker 1 that needs 100 MiB of free space.
fn deleted_logs(free_mib: u64, sizes_mib: impl IntoIterator<Item = (TopicId, u64)>) -> DeletedLogs {
    DeletedLogs {
        directory: crate::decide::test_cluster::id(1),
        free_bytes: free_mib << 20,
        required_bytes: 100 << 20,
        topic_bytes: sizes_mib
            .into_iter()
            .map(|(id, mib)| (id, mib << 20))
            .collect(),
        unparked: BTreeSet::new(),
    }
}

#[test]
fn grace_period_is_independent_of_the_wall_clock_and_continues_after_a_restart() {
    for wall_time in [0, i64::MAX / 2] {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_topic("t", &[&[1]], &[]);
        let snapshot = cluster.image.clone();
        let deletion = Deletion::Restorable(Timestamp(wall_time));
        let id = cluster.commit(delete_topic(&cluster.image, &name(), None, deletion).unwrap());
        let mut ages = DeletionAges::default();
        assert_eq!(purge_after(&mut cluster, &mut ages, 899_999, None), [id]);
        ages = serde_json::from_str(&serde_json::to_string(&ages).unwrap()).unwrap();
        ages.advance(&snapshot, 1_000);
        assert_eq!(purge_after(&mut cluster, &mut ages, 1, None), []);
        assert_eq!(
            undelete(&mut cluster, None, false),
            Err(KafkaError::UnknownTopicOrPartition)
        );
    }
}

#[test]
fn second_deletion_has_a_whole_grace_period() {
    let mut cluster = TestCluster::with_brokers(1);
    let mut ages = DeletionAges::default();
    let id = create_and_delete(&mut cluster, &[1], &[]);
    purge_after(&mut cluster, &mut ages, 899_999, None);
    undelete(&mut cluster, None, false).unwrap();
    cluster.commit(delete_topic(&cluster.image, &name(), None, Deletion::Restorable(NOW)).unwrap());
    ages.advance(&cluster.image, 900_000);
    assert_eq!(purge_after(&mut cluster, &mut ages, 899_999, None), [id]);
}

#[test]
fn nearly_full_disk_purges_only_the_topics_that_relieve_it() {
    for (free_mib, sizes, is_kept) in [
        (40, [1, 500, 70], [true, true, false]),
        (40, [1, 35, 30], [true, false, false]),
        (40, [1, 2, 3], [true, true, true]),
        (10, [1, 30, 3], [true, false, true]),
        (0, [0, 0, 0], [true, true, true]),
        (100, [1, 500, 70], [true, true, true]),
    ] {
        let mut cluster = TestCluster::with_brokers(1);
        let ids = sizes.map(|_| create_and_delete(&mut cluster, &[1], &[]));
        cluster.report_space(1, SpaceLevel::Critical);
        let mut ages = DeletionAges::default();
        let mut kept = purge_after(&mut cluster, &mut ages, 0, None);
        // The broker lags, and keeps reporting the logs of the purged topics.
        for _ in ids {
            let logs = deleted_logs(free_mib, ids.into_iter().zip(sizes));
            kept = purge_after(
                &mut cluster,
                &mut ages,
                0,
                Some(SizeReport::Measured(vec![logs])),
            );
        }
        assert_eq!(ids.map(|id| kept.contains(&id)), is_kept, "{sizes:?}");
    }
}

#[test]
fn topic_that_a_full_disk_cannot_park_is_purged() {
    let mut cluster = TestCluster::with_brokers(1);
    let id = create_and_delete(&mut cluster, &[1], &[]);
    cluster.report_space(1, SpaceLevel::Critical);
    let mut logs = deleted_logs(0, [(id, 0)]);
    logs.unparked.insert(id);
    let report = Some(SizeReport::Measured(vec![logs]));
    let mut ages = DeletionAges::default();
    assert_eq!(
        purge_after(&mut cluster, &mut ages, 4_999, report.clone()),
        [id]
    );
    assert_eq!(purge_after(&mut cluster, &mut ages, 1, report), []);
}

#[test]
fn older_broker_loses_the_oldest_topic_on_its_nearly_full_disk() {
    let mut cluster = TestCluster::with_brokers(2);
    let ids = [2, 1, 1].map(|broker| create_and_delete(&mut cluster, &[broker], &[]));
    for (space, is_kept) in [
        (SpaceLevel::Low, [true; 3]),
        (SpaceLevel::Critical, [true, false, true]),
    ] {
        cluster.report_space(1, space);
        let kept = purge_after(
            &mut cluster,
            &mut DeletionAges::default(),
            0,
            Some(SizeReport::Unsupported),
        );
        assert_eq!(ids.map(|id| kept.contains(&id)), is_kept);
    }
}

#[test]
fn topic_on_a_nearly_full_disk_is_not_replaced_and_its_deletion_is_restorable() {
    let mut cluster = TestCluster::with_brokers(1);
    create_and_delete(&mut cluster, &[1], &[]);
    cluster.create_topic("t", &[&[1]], &[]);
    cluster.report_space(1, SpaceLevel::Critical);
    assert_eq!(
        undelete(&mut cluster, None, true),
        Err(KafkaError::PolicyViolation)
    );
    let id = cluster
        .commit(delete_topic(&cluster.image, &name(), None, Deletion::Restorable(NOW)).unwrap());
    assert_eq!(undelete(&mut cluster, Some(id), false), Ok(id));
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
    assert!(cluster.image.deleted_topics.is_empty());
}

#[test]
fn replicas_that_restarted_during_the_deletion_are_compared_before_they_rejoin() {
    for (restarted, leader, uncompared) in [(&[1][..], 2, 1), (&[1, 2], 1, 2)] {
        let mut cluster = TestCluster::with_brokers(2);
        create_and_delete(&mut cluster, &[1, 2], &[]);
        for broker in restarted {
            cluster.fence(*broker);
            cluster.start(*broker);
        }
        undelete(&mut cluster, None, false).unwrap();
        let state = cluster.state("t", 0);
        assert_eq!(leader_and_isr(state), (Some(leader), vec![leader]));
        assert_eq!(state.history.uncompared, [BrokerId(uncompared)]);
    }
}

#[test]
fn broker_with_the_last_copy_of_a_restorable_topic_stays_registered() {
    let mut cluster = TestCluster::with_brokers(2);
    create_and_delete(&mut cluster, &[1, 2], &[]);
    cluster.fence(1);
    cluster.fence(2);
    cluster.commit(unregister(&cluster.image, BrokerId(1)).unwrap());
    let error = expect_error(unregister(&cluster.image, BrokerId(2)));
    assert!(error.message.contains("deleted topic 't'"), "{error:?}");
}

#[test]
fn restoration_with_relaxed_syncs_justifies_no_truncation() {
    let mut cluster = TestCluster::with_brokers(2);
    create_and_delete(&mut cluster, &[1, 2], &[("flush.messages", "1000")]);
    for broker in [1, 2] {
        cluster.fence(broker);
        cluster.start(broker);
    }
    undelete(&mut cluster, None, false).unwrap();
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(1), vec![1]));
    assert_eq!(state.history.unclean_epoch, None);
}
