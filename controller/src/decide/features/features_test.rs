//! Tests that upgrades need support from every node and that downgrades lose no metadata.

use trimaran_api::controller::SecurityChanges;
use trimaran_metadata::record::{Config, ConfigResourceType, RetiredSchemaId, SchemaMode};
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission};
use trimaran_types::schemas::{ContextName, RegistryMode, SchemaGuid, SchemaId};

use super::*;
use crate::decide::change_security;
use crate::decide::test_cluster::{TestCluster, expect_error, id, ids, listener};

const V1: MetadataVersion = MetadataVersion::V1;
const V2: MetadataVersion = MetadataVersion::V2;
const V3: MetadataVersion = MetadataVersion::V3;
const V4: MetadataVersion = MetadataVersion::V4;
const V5: MetadataVersion = MetadataVersion::V5;

/// Returns levels in which three controllers and all brokers support the latest version.
fn all_support_latest(cluster: &TestCluster) -> SupportedLevels {
    let newest = Some(MetadataVersion::LATEST);
    let brokers = cluster.image.brokers.iter();
    SupportedLevels {
        controllers: (1..=3).map(|id| (ControllerId(id), newest)).collect(),
        brokers: brokers
            .map(|broker| ((broker.broker_id, broker.broker_epoch), newest))
            .collect(),
        files: (cluster.image.brokers.iter())
            .map(|broker| (broker.broker_id, BTreeMap::new()))
            .collect(),
    }
}

fn upgrade_to(level: MetadataVersion) -> UpdateFeaturesRequest {
    UpdateFeaturesRequest {
        metadata_version: Some(level),
        ..UpdateFeaturesRequest::default()
    }
}

const fn downgrade_to(level: MetadataVersion) -> UpdateFeaturesRequest {
    UpdateFeaturesRequest {
        metadata_version: Some(level),
        allow_downgrade: true,
        validate_only: false,
    }
}

fn error_message(
    cluster: &TestCluster,
    request: &UpdateFeaturesRequest,
    supported: &SupportedLevels,
) -> String {
    let error = expect_error(update_features(&cluster.image, request, supported));
    assert_eq!(error.error, KafkaError::FeatureUpdateFailed);
    error.message
}

#[test]
fn upgrade_requires_support_from_every_node() {
    let mut cluster = TestCluster::at_level(V1, 3);
    let mut supported = all_support_latest(&cluster);
    let newest = UpdateFeaturesRequest::default();
    supported.controllers.insert(ControllerId(2), Some(V1));
    let message = error_message(&cluster, &upgrade_to(V2), &supported);
    assert!(message.starts_with("controller 2 supports metadata.version 1 at most"));
    let unchanged = update_features(&cluster.image, &newest, &supported).unwrap();
    assert_eq!(unchanged.records, []);
    supported.controllers.insert(ControllerId(2), None);
    assert!(
        error_message(&cluster, &newest, &supported).starts_with("controller 2 has not reported")
    );
    supported.controllers.insert(ControllerId(2), Some(V2));

    let broker = (BrokerId(3), cluster.epoch(3));
    supported.brokers.insert(broker, Some(V1));
    assert!(error_message(&cluster, &upgrade_to(V2), &supported).starts_with("broker 3 supports"));
    // A new incarnation has registered since the broker was queried.
    supported.brokers.remove(&broker);
    assert!(
        error_message(&cluster, &upgrade_to(V2), &supported)
            .starts_with("broker 3 has not reported")
    );
    // A fenced broker counts only if it hosts replicas.
    cluster.fence(3);
    update_features(&cluster.image, &upgrade_to(V2), &supported).unwrap();
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    assert!(
        error_message(&cluster, &upgrade_to(V2), &supported)
            .starts_with("broker 3 has not reported")
    );

    let supported = all_support_latest(&cluster);
    let decision = update_features(&cluster.image, &newest, &supported).unwrap();
    assert_eq!(
        (decision.response.from, decision.response.to),
        (V1, MetadataVersion::LATEST)
    );
    cluster.commit(decision);
    assert_eq!(cluster.image.metadata_version(), MetadataVersion::LATEST);
    let unsupported = MetadataVersion(MetadataVersion::LATEST.0 + 1);
    assert!(
        error_message(&cluster, &upgrade_to(unsupported), &supported)
            .contains("there is no metadata.version")
    );
}

#[test]
fn kafka_address_is_stored_only_from_version_2() {
    let mut cluster = TestCluster::at_level(V1, 1);
    let kafka = |cluster: &TestCluster| {
        let broker = cluster.image.brokers.get(BrokerId(1)).unwrap();
        (broker.kafka_address.clone(), broker.last_change.reason)
    };
    let request = cluster.register_request(1);
    let epoch = cluster.register(&request);
    assert_eq!(kafka(&cluster).0, None);
    let supported = all_support_latest(&cluster);
    cluster.commit(update_features(&cluster.image, &upgrade_to(V2), &supported).unwrap());
    // The same incarnation registers again and retains its epoch.
    assert_eq!(cluster.register(&request), epoch);
    assert_eq!(kafka(&cluster).0, request.kafka_address);

    let reason = kafka(&cluster).1;
    assert!(error_message(&cluster, &upgrade_to(V1), &supported).contains("is a downgrade"));
    cluster.commit(update_features(&cluster.image, &downgrade_to(V1), &supported).unwrap());
    assert_eq!(kafka(&cluster), (None, reason));
    assert_eq!(cluster.image.metadata_version(), V1);
    assert!(
        error_message(&cluster, &downgrade_to(MetadataVersion(0)), &supported)
            .contains("there is no")
    );
}

#[test]
fn downgrade_fails_during_reassignment_and_validate_only_writes_nothing() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let supported = all_support_latest(&cluster);
    let checked = UpdateFeaturesRequest {
        validate_only: true,
        ..downgrade_to(V1)
    };
    let decision = update_features(&cluster.image, &checked, &supported).unwrap();
    assert_eq!((decision.records, decision.response.to), (Vec::new(), V1));
    let moves = trimaran_api::controller::ReassignRequest {
        reassignments: vec![trimaran_api::controller::Reassignment {
            topic: trimaran_types::TopicName::new("t").unwrap(),
            partition: trimaran_types::PartitionIndex(0),
            from: None,
            to: Some(ids(&[1, 3])),
        }],
        planned_for: None,
        validate_only: false,
    };
    let reassignment =
        crate::decide::partitions::reassign(&cluster.image, &cluster.full_replicas, &moves)
            .unwrap();
    cluster.commit(reassignment);
    assert!(
        error_message(&cluster, &downgrade_to(V1), &supported).starts_with("t-0 is being moved")
    );
    let old = TestCluster::at_level(V1, 3);
    let error = expect_error(crate::decide::partitions::reassign(
        &old.image,
        &old.full_replicas,
        &moves,
    ));
    assert_eq!(error.error, KafkaError::UnsupportedVersion);
}

#[test]
fn broker_below_the_cluster_version_cannot_register() {
    let mut cluster = TestCluster::with_brokers(1);
    let mut request = cluster.register_request(2);
    request.metadata_version_max = V1;
    let context = crate::decide::brokers::RegisterContext {
        cluster_id: id(1),
        session_is_valid: false,
    };
    let error = expect_error(crate::decide::brokers::register(
        &cluster.image,
        &request,
        context,
    ));
    assert_eq!(error.error, KafkaError::InvalidRegistration);
    assert!(error.message.contains("install the release"));
}

#[test]
fn downgrade_to_level_2_keeps_kafka_addresses() {
    let mut cluster = TestCluster::at_level(V3, 1);
    cluster.create_topic("t", &[&[1]], &[("max.message.bytes", "9437184")]);
    let decision = update_features(
        &cluster.image,
        &downgrade_to(V2),
        &all_support_latest(&cluster),
    )
    .unwrap();
    assert_eq!(decision.records, [V2.record().into()]);
}

#[test]
fn downgrade_from_level_3_is_rejected_while_a_topic_accepts_large_batches() {
    let large = [("max.message.bytes", "9437185")];
    let mut cluster = TestCluster::at_level(V3, 1);
    cluster.create_topic("large", &[&[1]], &large);
    for level in [V1, V2] {
        let error_message = error_message(
            &cluster,
            &downgrade_to(level),
            &all_support_latest(&cluster),
        );
        assert!(error_message.starts_with("topic large has max.message.bytes=9437185"));
    }
    // At level 2, `max.message.bytes` never admitted a batch that is too large for an earlier
    // release.
    let mut cluster = TestCluster::at_level(V2, 1);
    cluster.create_topic("large", &[&[1]], &large);
    update_features(
        &cluster.image,
        &downgrade_to(V1),
        &all_support_latest(&cluster),
    )
    .unwrap();
}

#[test]
fn listeners_are_stored_only_from_version_4() {
    let mut cluster = TestCluster::at_level(V3, 0);
    let registration =
        |cluster: &TestCluster| cluster.image.brokers.get(BrokerId(1)).cloned().unwrap();
    let mut request = cluster.register_request(1);
    request.listeners = vec![
        listener("SASL_SSL", "host:9092", SecurityProtocol::SaslSsl),
        listener("HTTPS", "host:8082", SecurityProtocol::Https),
    ];
    let epoch = cluster.register(&request);
    cluster.unfence(1);
    assert_eq!(registration(&cluster).listeners, []);
    let supported = all_support_latest(&cluster);
    cluster.commit(update_features(&cluster.image, &upgrade_to(V4), &supported).unwrap());
    assert_eq!(cluster.register(&request), epoch);
    let mut expected = registration(&cluster);
    assert_eq!(expected.listeners, request.listeners);
    assert!(!expected.fenced);

    cluster.commit(update_features(&cluster.image, &downgrade_to(V3), &supported).unwrap());
    expected.listeners.clear();
    assert_eq!(registration(&cluster), expected);
}

#[test]
fn downgrade_from_level_4_is_rejected_while_a_broker_in_service_has_two_kafka_listeners() {
    let mut cluster = TestCluster::at_level(V4, 0);
    let mut request = cluster.register_request(1);
    request.listeners = vec![
        listener("INSIDE", "broker:9092", SecurityProtocol::Plaintext),
        listener("OUTSIDE", "host:9094", SecurityProtocol::SaslSsl),
        listener("HTTP", "host:8082", SecurityProtocol::Http),
    ];
    cluster.register(&request);
    cluster.unfence(1);
    let supported = all_support_latest(&cluster);
    let message = error_message(&cluster, &downgrade_to(V3), &supported);
    assert!(
        message.starts_with("broker 1 has 2 Kafka and 1 HTTP listeners"),
        "{message}"
    );
    cluster.fence(1);
    cluster.commit(update_features(&cluster.image, &downgrade_to(V1), &supported).unwrap());
}

fn commit_record(cluster: &mut TestCluster, record: impl Into<MetadataRecord>) {
    cluster.commit(Decision {
        records: vec![record.into()],
        response: (),
    });
}

#[test]
fn downgrade_from_level_5_is_rejected_while_the_registry_is_in_use() {
    let mut cluster = TestCluster::with_brokers(1);
    let supported = all_support_latest(&cluster);
    let assert_rejected = |cluster: &TestCluster, expected: &str| {
        let message = error_message(cluster, &downgrade_to(V4), &supported);
        assert!(message.contains(expected), "{message}");
    };
    cluster.create_topic("t", &[&[1]], &[("key.schema.payload.validation", "true")]);
    assert_rejected(&cluster, "key.schema.payload.validation of topic t");

    let changes = SecurityChanges {
        create_acls: vec![Acl {
            resource_type: ResourceType::Subject,
            resource_name: "s".to_owned(),
            pattern_type: PatternType::Literal,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        }],
        ..SecurityChanges::default()
    };
    let error = expect_error(change_security(
        &TestCluster::at_level(V4, 0).image,
        &changes,
    ));
    assert_eq!(error.error, KafkaError::UnsupportedVersion);
    cluster.commit(change_security(&cluster.image, &changes).unwrap());
    assert_rejected(&cluster, "ACLs on subjects");

    let (subject, mode) = (None, Some(RegistryMode::ReadOnly));
    commit_record(&mut cluster, SchemaMode { subject, mode });
    assert_rejected(&cluster, "subjects, levels and modes");
}

#[test]
fn downgrade_from_level_5_forgets_retired_schema_ids() {
    let mut cluster = TestCluster::with_brokers(1);
    let (id, fingerprint) = (SchemaId(7), SchemaGuid([1; 16]));
    commit_record(
        &mut cluster,
        RetiredSchemaId {
            context: Default::default(),
            id,
            fingerprint,
        },
    );
    let supported = all_support_latest(&cluster);
    cluster.commit(update_features(&cluster.image, &downgrade_to(V4), &supported).unwrap());
    assert_eq!(
        cluster.image.schemas.next_id(&ContextName::DEFAULT),
        Some(SchemaId(1))
    );
}

#[test]
fn downgrade_from_level_11_is_rejected_while_a_client_metrics_subscription_exists() {
    let mut cluster = TestCluster::with_brokers(1);
    let supported = all_support_latest(&cluster);
    let request = downgrade_to(MetadataVersion::V10);
    let metrics = |value: Option<&str>| Config {
        resource_type: ConfigResourceType::ClientMetrics,
        resource_name: "s".to_owned(),
        name: "metrics".to_owned(),
        value: value.map(str::to_owned),
    };
    commit_record(&mut cluster, metrics(Some("*")));
    let message = error_message(&cluster, &request, &supported);
    assert!(message.contains("subscription 's'"), "{message}");
    commit_record(&mut cluster, metrics(None));
    cluster.commit(update_features(&cluster.image, &request, &supported).unwrap());
}

#[test]
fn downgrade_from_level_6_is_rejected_while_a_group_has_settings() {
    let mut cluster = TestCluster::with_brokers(1);
    let supported = all_support_latest(&cluster);
    let limit = |value: Option<&str>| Config {
        resource_type: ConfigResourceType::Group,
        resource_name: "g".to_owned(),
        name: "share.delivery.count.limit".to_owned(),
        value: value.map(str::to_owned),
    };
    commit_record(&mut cluster, limit(Some("3")));
    let message = error_message(&cluster, &downgrade_to(V5), &supported);
    assert!(message.contains("the settings of group 'g'"), "{message}");
    commit_record(&mut cluster, limit(None));
    cluster.commit(update_features(&cluster.image, &downgrade_to(V5), &supported).unwrap());
}

#[test]
fn downgrade_waits_for_a_replica_that_may_have_records_that_its_leader_lacks() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.fence(2);
    cluster.fence(1);
    cluster.unfence(1);
    cluster.unfence(2);
    let (request, supported) = (
        downgrade_to(MetadataVersion::V10),
        all_support_latest(&cluster),
    );
    let message = error_message(&cluster, &request, &supported);
    assert!(
        message.starts_with("broker 2 may have committed records of t-0"),
        "{message}"
    );
    cluster.set_isr("t", 0, &[1, 2]);
    update_features(&cluster.image, &request, &supported).unwrap();
}
