//! Tests the conditions for unregistering a broker.

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error};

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
