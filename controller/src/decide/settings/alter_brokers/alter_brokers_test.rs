//! Tests dynamic broker settings and their side effects.

use trimaran_api::controller::ConfigEntry;

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, ids};

fn request(broker: Option<u32>, entries: &[(&str, Option<&str>)]) -> AlterBrokerConfigsRequest {
    AlterBrokerConfigsRequest {
        is_from_client: true,
        file: None,
        broker_id: broker.map(BrokerId),
        configs: entries
            .iter()
            .map(|(name, value)| ConfigEntry {
                name: (*name).to_owned(),
                value: value.map(str::to_owned),
            })
            .collect(),
        validate_only: false,
    }
}

fn change(cluster: &mut TestCluster, request: &AlterBrokerConfigsRequest) -> AlteredBrokerConfigs {
    let decision = alter_broker_configs(&cluster.image, request, &BrokerFiles::new()).unwrap();
    cluster.commit(decision)
}

#[test]
fn topic_overrides_broker_which_overrides_cluster() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.create_topic("own", &[&[1, 2]], &[("retention.ms", "1")]);
    let for_all = request(
        None,
        &[
            ("log.retention.ms", Some(" 3 ")),
            ("num.partitions", Some("4")),
        ],
    );
    let altered = change(&mut cluster, &for_all).configs;
    assert_eq!(altered.configs["log.retention.ms"], "3");
    change(
        &mut cluster,
        &request(Some(2), &[("log.retention.ms", Some("2"))]),
    );
    let on = |cluster: &TestCluster, broker, topic: &str| {
        let topic = topic.parse().unwrap();
        let found =
            cluster
                .image
                .effective_config_on_broker(BrokerId(broker), &topic, "retention.ms");
        found.map(str::to_owned)
    };
    let text = |text: &str| Some(text.to_owned());
    assert_eq!(
        (on(&cluster, 1, "t"), on(&cluster, 2, "t")),
        (text("3"), text("2"))
    );
    assert_eq!(on(&cluster, 2, "own"), text("1"));
    // An unchanged value produces no record, and an unset value falls back to the default.
    let again = alter_broker_configs(&cluster.image, &for_all, &BrokerFiles::new()).unwrap();
    assert_eq!(again.records, vec![]);
    let altered = change(
        &mut cluster,
        &request(Some(2), &[("log.retention.ms", None)]),
    );
    assert!(altered.configs.configs.is_empty());
    assert_eq!(on(&cluster, 2, "t"), text("3"));
}

#[test]
fn mistakes_change_nothing() {
    let cluster = TestCluster::with_brokers(1);
    let table = [
        (
            Some(7),
            ("log.retention.ms", "3"),
            KafkaError::BrokerIdNotRegistered,
        ),
        (None, ("log.retention.ms", "3d"), KafkaError::InvalidConfig),
        (None, ("retention.ms", "3"), KafkaError::InvalidConfig),
        (None, ("log.dirs", "/d"), KafkaError::InvalidConfig),
        (Some(1), ("num.partitions", "3"), KafkaError::InvalidConfig),
    ];
    for (broker, (name, value), error) in table {
        let request = request(broker, &[(name, Some(value))]);
        let rejection = expect_error(alter_broker_configs(
            &cluster.image,
            &request,
            &BrokerFiles::new(),
        ));
        assert_eq!(rejection.error, error, "{name}");
    }
    let mut checked = request(None, &[("log.retention.ms", Some("3"))]);
    checked.validate_only = true;
    let decision = alter_broker_configs(&cluster.image, &checked, &BrokerFiles::new()).unwrap();
    assert_eq!(decision.records, vec![]);
    assert_eq!(decision.response.configs.configs.len(), 1);
}

#[test]
fn default_that_conflicts_with_a_topic_is_rejected() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("t", &[&[1]], &[("min.compaction.lag.ms", "50")]);
    let max = |ms| request(None, &[("log.cleaner.max.compaction.lag.ms", Some(ms))]);
    let rejection = expect_error(alter_broker_configs(
        &cluster.image,
        &max("49"),
        &BrokerFiles::new(),
    ));
    assert!(rejection.message.contains("topic 't'"), "{rejection}");
    change(&mut cluster, &max("50"));
}

#[test]
fn lowering_cluster_min_isr_clears_eligible_replicas() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.create_topic("own", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    cluster.fence(2);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[2]));
    change(
        &mut cluster,
        &request(None, &[("min.insync.replicas", Some("1"))]),
    );
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[]));
    assert_eq!(cluster.state("own", 0).eligible_leader_replicas, ids(&[2]));
}

#[test]
fn enabling_unclean_elections_requests_an_election() {
    let mut cluster = TestCluster::with_brokers(2);
    let settings = [("min.insync.replicas", "1"), ("flush.messages", "100")];
    cluster.create_topic("t", &[&[1, 2]], &settings);
    cluster.set_isr("t", 0, &[1]);
    cluster.fence(1);
    // The broker restarts and may have lost unsynced records.
    let request_of_one = cluster.register_request(1);
    cluster.register(&request_of_one);
    assert_eq!(cluster.state("t", 0).leader, None);
    let unclean = request(None, &[("unclean.leader.election.enable", Some("True"))]);
    let altered = change(&mut cluster, &unclean);
    assert_eq!(altered.follow_up, FollowUp::ElectLeaderless);
    cluster.elect_after_waiting();
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
}
