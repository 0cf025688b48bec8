//! Tests topic creation and its validation errors.

use trimaran_types::{LeaderEpoch, PartitionEpoch, PartitionIndex};

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, id, ids, leader_and_isr, setting};
use crate::decide::topics::{Deletion, delete_topic};

fn request(name: &str) -> CreateTopicRequest {
    CreateTopicRequest {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignments: None,
        configs: Vec::new(),
        validate_only: false,
    }
}

fn create(
    cluster: &TestCluster,
    request: &CreateTopicRequest,
) -> Result<Decision<CreateTopicResponse>, DecisionError> {
    create_topic(&cluster.image, request, id(500), 42)
}

fn error(cluster: &TestCluster, request: &CreateTopicRequest) -> KafkaError {
    expect_error(create(cluster, request)).error
}

#[test]
fn defaults_are_one_partition_and_up_to_three_replicas() {
    for (brokers, replicas) in [(1, 1), (2, 2), (3, 3), (5, 3)] {
        let cluster = TestCluster::with_brokers(brokers);
        let topic = create(&cluster, &request("t")).unwrap().response.topic;
        assert_eq!(topic.partitions.len(), 1);
        assert_eq!(topic.partitions[0].replicas.len(), replicas);
    }
    let cluster = TestCluster::with_brokers(3);
    let create_request = CreateTopicRequest {
        partitions: Some(-1),
        replication_factor: Some(-1),
        ..request("t")
    };
    assert_eq!(
        create(&cluster, &create_request)
            .unwrap()
            .response
            .topic
            .partitions[0]
            .replicas
            .len(),
        3
    );
}

#[test]
fn cluster_settings_override_the_defaults() {
    let mut cluster = TestCluster::with_brokers(3);
    let cluster_setting = |name: &str, value: &str| {
        MetadataRecord::from(Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: String::new(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        })
    };
    let records = vec![
        cluster_setting("num.partitions", "4"),
        cluster_setting("default.replication.factor", "2"),
    ];
    cluster.commit(Decision {
        records,
        response: (),
    });
    let topic = create(&cluster, &request("t")).unwrap().response.topic;
    assert_eq!(
        (topic.partitions.len(), topic.partitions[0].replicas.len()),
        (4, 2)
    );
}

#[test]
fn a_cordoned_broker_gets_no_new_partition() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.cordon(4);
    let create_request = |replicas| CreateTopicRequest {
        partitions: Some(8),
        replication_factor: Some(replicas),
        ..request("t")
    };
    let topic = create(&cluster, &create_request(3)).unwrap().response.topic;
    let mut hosts = topic.partitions.iter().map(|partition| &partition.replicas);
    assert!(hosts.all(|hosts| !hosts.contains(&BrokerId(4))));
    let rejection = expect_error(create(&cluster, &create_request(4)));
    assert!(
        rejection.message.ends_with("get no new replicas: 4"),
        "{rejection}"
    );
    let explicit_request = CreateTopicRequest {
        assignments: Some([(PartitionIndex(0), ids(&[1, 4]))].into()),
        ..request("t")
    };
    let rejection = expect_error(create(&cluster, &explicit_request));
    assert_eq!(rejection.error, KafkaError::InvalidReplicaAssignment);
    assert!(
        rejection.message.contains("broker 4, which is cordoned"),
        "{rejection}"
    );
}

#[test]
fn topic_partitions_and_settings_are_created_in_one_entry() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.fence(3);
    let create_request = CreateTopicRequest {
        partitions: Some(6),
        configs: vec![setting("retention.ms", "1000")],
        ..request("flights")
    };
    let decision = create(&cluster, &create_request).unwrap();
    assert_eq!(decision.records.len(), 1 + 6 + 1);
    let created = cluster.commit(decision).topic;
    let topic = cluster.image.topics.by_name(&created.name).unwrap();
    assert_eq!(topic_status(&cluster.image, topic), created);
    for (_, state) in topic.partitions() {
        assert_eq!(
            state.replicas.len(),
            3,
            "the fenced broker is assigned a replica"
        );
        assert_eq!(state.isr.len(), 2, "the fenced broker is not in the ISR");
        assert!(state.leader == Some(BrokerId(1)) || state.leader == Some(BrokerId(2)));
        assert_eq!(state.leader, state.isr.first().copied());
        assert_eq!(
            (state.leader_epoch, state.partition_epoch),
            (LeaderEpoch(0), PartitionEpoch(0))
        );
    }
    assert_eq!(created.configs.len(), 1);
    assert_eq!(
        created.partitions[0].last_change.as_deref(),
        Some("created")
    );
}

#[test]
fn first_active_replica_becomes_leader() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.fence(2);
    cluster.create_topic("t", &[&[2, 3, 1]], &[]);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(3), vec![3, 1]));
    assert_eq!(state.directories, vec![id(2), id(3), id(1)]);
}

#[test]
fn new_replica_goes_to_the_directory_with_the_fewest_replicas() {
    let mut cluster = TestCluster::with_brokers(2);
    let mut registration = cluster.register_request(3);
    registration.directories = vec![id(31), id(32), id(33)];
    cluster.register(&registration);
    cluster.create_topic("t", &[&[3, 1], &[3, 2]], &[]);
    cluster.create_topic("u", &[&[1, 3], &[2, 3], &[3, 1]], &[]);
    let directories = |topic: &str, partitions: u32| -> Vec<DirectoryId> {
        (0..partitions)
            .filter_map(|partition| cluster.state(topic, partition).directory_of(BrokerId(3)))
            .collect()
    };
    assert_eq!(directories("t", 2), [id(31), id(32)]);
    assert_eq!(directories("u", 3), [id(33), id(31), id(32)]);
}

#[test]
fn validate_only_checks_and_writes_nothing() {
    let cluster = TestCluster::with_brokers(3);
    let create_request = CreateTopicRequest {
        validate_only: true,
        ..request("t")
    };
    let decision = create(&cluster, &create_request).unwrap();
    assert_eq!(decision.records, vec![]);
    assert_eq!(decision.response.topic.partitions.len(), 1);
    let invalid_request = CreateTopicRequest {
        partitions: Some(0),
        ..create_request
    };
    assert_eq!(
        error(&cluster, &invalid_request),
        KafkaError::InvalidPartitions
    );
}

#[test]
fn invalid_colliding_and_existing_names_are_rejected() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("a.b", &[&[1]], &[]);
    for (name, expected) in [
        ("", KafkaError::InvalidTopicException),
        ("a/b", KafkaError::InvalidTopicException),
        ("..", KafkaError::InvalidTopicException),
        ("a_b", KafkaError::InvalidTopicException),
        ("a.b", KafkaError::TopicAlreadyExists),
    ] {
        assert_eq!(error(&cluster, &request(name)), expected, "{name}");
    }
    let rejection = expect_error(create(&cluster, &request("a.b")));
    assert_eq!(rejection.message, "Topic 'a.b' already exists.");
}

#[test]
fn invalid_partition_counts_and_replication_factors_are_rejected() {
    let mut cluster = TestCluster::with_brokers(3);
    for (partitions, factor, expected) in [
        (Some(0), None, KafkaError::InvalidPartitions),
        (Some(-2), None, KafkaError::InvalidPartitions),
        (Some(10_001), None, KafkaError::InvalidPartitions),
        (Some(i64::MAX), None, KafkaError::InvalidPartitions),
        (None, Some(0), KafkaError::InvalidReplicationFactor),
        (None, Some(4), KafkaError::InvalidReplicationFactor),
        (None, Some(i64::MIN), KafkaError::InvalidReplicationFactor),
    ] {
        let create_request = CreateTopicRequest {
            partitions,
            replication_factor: factor,
            ..request("t")
        };
        assert_eq!(
            error(&cluster, &create_request),
            expected,
            "{partitions:?} {factor:?}"
        );
    }
    let rejection = expect_error(create(
        &cluster,
        &CreateTopicRequest {
            replication_factor: Some(4),
            ..request("t")
        },
    ));
    assert_eq!(
        rejection.message,
        "replication factor 4 is larger than the 3 usable brokers"
    );
    for broker in 1..=3 {
        cluster.fence(broker);
    }
    assert_eq!(
        error(&cluster, &request("t")),
        KafkaError::InvalidReplicationFactor
    );
    assert_eq!(
        error(&TestCluster::with_brokers(0), &request("t")),
        KafkaError::InvalidReplicationFactor
    );
}

#[test]
fn largest_topic_fits_one_entry_and_larger_is_rejected() {
    let mut cluster = TestCluster::with_brokers(3);
    let create_request = CreateTopicRequest {
        partitions: Some(10_000),
        ..request("t")
    };
    let decision = create(&cluster, &create_request).unwrap();
    cluster.commit(decision);
    let cluster = TestCluster::with_brokers(40);
    let create_request = CreateTopicRequest {
        partitions: Some(10_000),
        replication_factor: Some(40),
        ..request("t")
    };
    assert_eq!(
        error(&cluster, &create_request),
        KafkaError::PolicyViolation
    );
}

#[test]
fn invalid_assignments_are_rejected() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.fence(3);
    let assigned = |lists: &[(u32, &[u32])]| CreateTopicRequest {
        assignments: Some(
            lists
                .iter()
                .map(|(partition, list)| (PartitionIndex(*partition), ids(list)))
                .collect(),
        ),
        ..request("t")
    };
    let invalid = [
        assigned(&[(1, &[1])]),
        assigned(&[(0, &[1]), (2, &[1])]),
        assigned(&[(0, &[])]),
        assigned(&[(0, &[1, 1])]),
        assigned(&[(0, &[1, 9])]),
        assigned(&[(0, &[1, 2]), (1, &[1])]),
        assigned(&[(0, &[3])]),
    ];
    for create_request in invalid {
        assert_eq!(
            error(&cluster, &create_request),
            KafkaError::InvalidReplicaAssignment,
            "{create_request:?}"
        );
    }
    assert_eq!(
        error(&cluster, &assigned(&[])),
        KafkaError::InvalidPartitions
    );
    let both = CreateTopicRequest {
        partitions: Some(1),
        ..assigned(&[(0, &[1])])
    };
    assert_eq!(error(&cluster, &both), KafkaError::InvalidRequest);
    assert!(create(&cluster, &assigned(&[(0, &[1, 2]), (1, &[3, 1])])).is_ok());
}

#[test]
fn unknown_setting_is_rejected() {
    let cluster = TestCluster::with_brokers(1);
    let create_request = CreateTopicRequest {
        configs: vec![setting("retention", "1")],
        ..request("t")
    };
    assert_eq!(error(&cluster, &create_request), KafkaError::InvalidConfig);
}

#[test]
fn deleted_topic_name_can_be_reused() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("t", &[&[1]], &[("retention.ms", "5")]);
    let name = TopicName::new("t").unwrap();
    let old = cluster.partition_id("t", 0).topic_id;
    let decision = delete_topic(&cluster.image, &name, Some(old), Deletion::Permanent).unwrap();
    assert_eq!(cluster.commit(decision), old);
    assert_eq!(
        expect_error(delete_topic(
            &cluster.image,
            &name,
            None,
            Deletion::Permanent
        ))
        .error,
        KafkaError::UnknownTopicOrPartition
    );
    cluster.create_topic("t", &[&[1]], &[]);
    assert_ne!(cluster.partition_id("t", 0).topic_id, old);
    let by_old_id = expect_error(delete_topic(
        &cluster.image,
        &name,
        Some(old),
        Deletion::Permanent,
    ));
    assert_eq!(by_old_id.error, KafkaError::UnknownTopicId);
    assert_eq!(cluster.image.configs.topic(&name).count(), 0);
}
