//! Tests the conditions and effects of registering and unregistering a broker.

use trimaran_security::SecurityProtocol;
use trimaran_types::{BrokerId, IncarnationId};

use super::*;
use crate::decide::test_cluster::{TestCluster, cluster_id, expect_error, id, ids, listener};

const ALIVE: bool = true;

fn context(session_is_valid: bool) -> RegisterContext {
    RegisterContext {
        cluster_id: cluster_id(),
        session_is_valid,
    }
}

#[test]
fn new_broker_is_fenced_with_its_record_offset_as_epoch() {
    let mut cluster = TestCluster::with_brokers(2);
    let request = cluster.register_request(3);
    let record_offset = cluster.image.position.next_offset;
    let decision = register(&cluster.image, &request, context(false)).unwrap();
    let epoch = BrokerEpoch(record_offset.0);
    let response = Some(RegisterBrokerResponse {
        cluster_id: cluster_id(),
        broker_epoch: epoch,
    });
    assert_eq!(decision.response.response, response);
    cluster.commit(decision);
    let registration = cluster.image.brokers.get(BrokerId(3)).unwrap();
    assert!(registration.fenced);
    assert_eq!(registration.broker_epoch, epoch);
    assert_eq!(registration.last_change.origin.offset, record_offset);
}

#[test]
fn epoch_accounts_for_preceding_partition_changes() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2], &[2, 1]], &[]);
    let request = cluster.register_request(1);
    cluster.register(&request);
    let registration = cluster.image.brokers.get(BrokerId(1)).unwrap();
    assert_eq!(
        registration.broker_epoch.0,
        registration.last_change.origin.offset.0
    );
    assert_eq!(cluster.state("t", 0).isr, ids(&[2]));
}

#[test]
fn invalid_registrations_are_rejected_in_order() {
    let mut cluster = TestCluster::with_brokers(2);
    let mut request = cluster.register_request(2);
    request.directories.clear();
    let error_code = |request: &RegisterBrokerRequest| {
        expect_error(register(&cluster.image, request, context(ALIVE))).error
    };
    assert_eq!(
        error_code(&request),
        KafkaError::DuplicateBrokerRegistration
    );
    request.cluster_id = Some(id(2));
    assert_eq!(error_code(&request), KafkaError::InconsistentClusterId);
    type Change = fn(&mut RegisterBrokerRequest);
    let rows: [(&str, Change); 11] = [
        ("no directory", |request| request.directories.clear()),
        ("reserved", |request| {
            request.directories = vec!["AAAAAAAAAAAAAAAAAAAAAQ".parse().unwrap()];
        }),
        ("twice", |request| request.directories = vec![id(9), id(9)]),
        ("of another broker", |request| {
            request.directories = vec![id(1)]
        }),
        ("too many", |request| {
            request.directories = (100..165).map(id).collect();
        }),
        ("no port", |request| {
            request.client_address = "localhost".into()
        }),
        ("port 0", |request| {
            request.client_address = "localhost:0".into()
        }),
        ("no host", |request| request.client_address = ":9092".into()),
        ("port too large", |request| {
            request.client_address = "a:65536".into();
        }),
        ("rack without a name", |request| {
            request.rack = Some("".into())
        }),
        ("long rack", |request| request.rack = Some("x".repeat(300))),
    ];
    for (row, change) in rows {
        let mut request = cluster.register_request(3);
        assert!(register(&cluster.image, &request, context(ALIVE)).is_ok());
        change(&mut request);
        let error = expect_error(register(&cluster.image, &request, context(ALIVE)));
        assert_eq!(error.error, KafkaError::InvalidRegistration, "{row}");
    }
}

#[test]
fn invalid_listeners_are_rejected() {
    let mut cluster = TestCluster::with_brokers(0);
    let named = |name: &str| listener(name, "host:9092", SecurityProtocol::Ssl);
    let numbered = |count| {
        (0..count)
            .map(|number| named(&format!("L{number}")))
            .collect()
    };
    let rows = [
        (vec![named("")], "has 0 bytes"),
        (vec![named(&"x".repeat(129))], "has 129 bytes"),
        (vec![named("OUTSIDE"), named("outside")], "listed twice"),
        (numbered(101), "101 client listeners"),
        (
            vec![listener("A", "host", SecurityProtocol::Https)],
            "'host' is not an address",
        ),
    ];
    let mut request = cluster.register_request(1);
    for (listeners, expected) in rows {
        request.listeners = listeners;
        let error = expect_error(register(&cluster.image, &request, context(false)));
        assert_eq!(error.error, KafkaError::InvalidRegistration);
        assert!(error.message.contains(expected), "{error}");
    }
    request.listeners = numbered(100);
    cluster.register(&request);
}

#[test]
fn broker_without_cluster_id_joins_the_controllers_cluster() {
    let mut cluster = TestCluster::with_brokers(0);
    let mut request = cluster.register_request(1);
    request.cluster_id = None;
    let decision = register(&cluster.image, &request, context(false)).unwrap();
    assert_eq!(decision.response.response.unwrap().cluster_id, cluster_id());
}

#[test]
fn new_incarnation_replaces_a_fenced_or_expired_one() {
    let mut cluster = TestCluster::with_brokers(1);
    let request = cluster.register_request(1);
    assert!(register(&cluster.image, &request, context(ALIVE)).is_err());
    assert!(register(&cluster.image, &request, context(false)).is_ok());
    cluster.fence(1);
    assert!(register(&cluster.image, &request, context(ALIVE)).is_ok());
}

#[test]
fn same_incarnation_amends_registration_and_retains_state() {
    let mut cluster = TestCluster::with_brokers(0);
    let mut request = cluster.register_request(1);
    let epoch = cluster.register(&request);
    cluster.unfence(1);
    let repeated = register(&cluster.image, &request, context(ALIVE)).unwrap();
    assert_eq!(repeated.records, vec![], "the response may have been lost");
    assert_eq!(repeated.response.response.unwrap().broker_epoch, epoch);
    request.client_address = "127.0.0.1:1".to_owned();
    let amended = register(&cluster.image, &request, context(ALIVE)).unwrap();
    assert_eq!(
        amended.response.response.as_ref().unwrap().broker_epoch,
        epoch
    );
    cluster.commit(amended);
    let registration = cluster.image.brokers.get(BrokerId(1)).unwrap();
    assert_eq!(registration.client_address, "127.0.0.1:1");
    assert_eq!(registration.broker_epoch, epoch);
    assert!(!registration.fenced);
    assert_eq!(registration.incarnation_id, request.incarnation_id);
    let new_incarnation: IncarnationId = id(5);
    request.incarnation_id = new_incarnation;
    assert!(cluster.register(&request) > epoch);
}

#[test]
fn oversized_registration_is_split_across_decisions() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2][..]; 4], &[]);
    let request = cluster.register_request(1);
    let decide = |cluster: &TestCluster| {
        let budget = RecordBudget::with_record_limit(3);
        register_with_budget(&cluster.image, &request, context(false), budget).unwrap()
    };
    let first = decide(&cluster);
    assert_eq!(
        (first.records.len(), first.response.follow_up),
        (2, FollowUp::DecideAgain)
    );
    assert_eq!(first.response.response, None);
    cluster.commit(first);
    let second = decide(&cluster);
    assert_eq!(
        (second.records.len(), second.response.follow_up),
        (3, FollowUp::Nothing)
    );
    cluster.commit(second);
    assert_eq!(cluster.image.partitions_in_sync_on(BrokerId(1)).count(), 0);
}

#[test]
fn only_a_fenced_broker_without_replicas_can_be_unregistered() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.cordon(3);
    let error = expect_error(unregister(&cluster.image, BrokerId(3)));
    assert!(error.message.contains("in service"), "{error}");
    for broker in [2, 3] {
        cluster.fence(broker);
    }
    let error = expect_error(unregister(&cluster.image, BrokerId(2)));
    assert!(
        error.message.contains("replicas of 1 partitions"),
        "{error}"
    );
    let decision = unregister(&cluster.image, BrokerId(3)).unwrap();
    cluster.commit(decision);
    assert!(cluster.image.brokers.get(BrokerId(3)).is_none());
    let error = expect_error(unregister(&cluster.image, BrokerId(3)));
    assert_eq!(error.error, KafkaError::BrokerIdNotRegistered);
    // A broker that reuses the id inherits no settings.
    cluster.start(3);
    assert!(!cluster.image.is_cordoned(BrokerId(3)));
}
