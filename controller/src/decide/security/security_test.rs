//! Tests changes to ACLs, users and quotas, their limits, and their effect on downgrades.

use trimaran_api::controller::UpdateFeaturesRequest;
use trimaran_security::acl::{Operation, PatternType, Permission, ResourceType};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind};

use super::*;
use crate::decide::features::{SupportedLevels, update_features};
use crate::decide::test_cluster::{TestCluster, expect_error};

const SHA_256: ScramMechanism = ScramMechanism::Sha256;
const SHA_512: ScramMechanism = ScramMechanism::Sha512;
const PRODUCE: QuotaKind = QuotaKind::ProducerByteRate;

/// Returns an ACL that lets `user` read `topic`. A topic that ends with `-` is a prefix.
fn acl(user: &str, topic: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: topic.to_owned(),
        pattern_type: if topic.ends_with('-') {
            PatternType::Prefixed
        } else {
            PatternType::Literal
        },
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

fn filter(user: Option<&str>, topic: Option<&str>) -> AclFilter {
    AclFilter {
        principal: user.map(|user| format!("User:{user}")),
        resource_name: topic.map(str::to_owned),
        ..AclFilter::default()
    }
}

fn create(acls: impl IntoIterator<Item = Acl>) -> SecurityChanges {
    SecurityChanges {
        create_acls: acls.into_iter().collect(),
        ..SecurityChanges::default()
    }
}

fn delete(filters: impl IntoIterator<Item = AclFilter>) -> SecurityChanges {
    SecurityChanges {
        delete_acls: filters.into_iter().collect(),
        ..SecurityChanges::default()
    }
}

fn credential(mechanism: ScramMechanism, seed: u8) -> ScramCredential {
    ScramCredential::from_salted_password(mechanism, &[seed], vec![255; SALT_BYTES_MAX], 4_096)
}

fn upsert(name: &str, mechanism: ScramMechanism, seed: u8) -> UserChange {
    UserChange {
        name: name.to_owned(),
        upserts: vec![(mechanism, credential(mechanism, seed))],
        ..UserChange::default()
    }
}

fn deletion(name: &str, mechanisms: &[ScramMechanism]) -> UserChange {
    UserChange {
        name: name.to_owned(),
        deletions: mechanisms.to_vec(),
        ..UserChange::default()
    }
}

fn users(changes: impl IntoIterator<Item = UserChange>) -> SecurityChanges {
    SecurityChanges {
        users: changes.into_iter().collect(),
        ..SecurityChanges::default()
    }
}

fn quota(user: &str, values: &[(QuotaKind, Option<f64>)]) -> QuotaChange {
    let values = values.iter();
    let values = values.map(|(kind, value)| (*kind, value.map(|value| value.try_into().unwrap())));
    QuotaChange {
        entity: QuotaEntity {
            user: Some(EntityName::Named(user.to_owned())),
            ..QuotaEntity::default()
        },
        values: values.collect(),
    }
}

fn quotas(changes: impl IntoIterator<Item = QuotaChange>) -> SecurityChanges {
    SecurityChanges {
        quotas: changes.into_iter().collect(),
        ..SecurityChanges::default()
    }
}

/// Commits `changes`, and returns the number of records and the deleted ACLs.
fn commit(cluster: &mut TestCluster, changes: &SecurityChanges) -> (usize, Vec<Vec<Acl>>) {
    let decision = change_security(&cluster.image, changes).unwrap();
    (decision.records.len(), cluster.commit(decision))
}

#[test]
fn changes_below_level_4_name_the_upgrade_command() {
    let cluster = TestCluster::at_level(MetadataVersion::V3, 0);
    let error = expect_error(change_security(&cluster.image, &create([acl("a", "t")])));
    assert_eq!(error.error, KafkaError::UnsupportedVersion);
    assert!(error.message.ends_with("trimaran features upgrade"));
}

#[test]
fn repeated_request_writes_no_record() {
    let long = "x".repeat(4_000);
    let rows = [
        (create([acl("a", "t"), acl("a", "t"), acl(&long, &long)]), 2),
        (delete([filter(Some("a"), None)]), 1),
        (
            users([upsert("a", SHA_256, 1), upsert(&long, SHA_512, 1)]),
            2,
        ),
        (users([upsert("a", SHA_256, 2)]), 1),
        (users([deletion("a", &[SHA_256, SHA_512])]), 1),
        (quotas([quota(&long, &[(PRODUCE, Some(10.0))])]), 1),
        (quotas([quota(&long, &[(PRODUCE, Some(20.0))])]), 1),
        (quotas([quota(&long, &[(PRODUCE, None)])]), 1),
    ];
    let mut cluster = TestCluster::with_brokers(0);
    for (row, (changes, records)) in rows.iter().enumerate() {
        assert_eq!(commit(&mut cluster, changes).0, *records, "row {row}");
        assert_eq!(commit(&mut cluster, changes).0, 0, "row {row}");
    }
    let image = &cluster.image;
    assert_eq!(Vec::from_iter(image.acls.iter()), [&acl(&long, &long)]);
    assert_eq!(image.users.len(), 1);
    assert_eq!(
        image.users.credential(&long, SHA_512),
        Some(&credential(SHA_512, 1))
    );
    assert!(image.quotas.is_empty());
}

#[test]
fn each_filter_reports_its_matches_and_each_acl_is_removed_once() {
    let all = [
        acl("a", "eu-1"),
        acl("b", "eu-1"),
        acl("a", "us-1"),
        acl("b", "eu-"),
    ];
    let mut cluster = TestCluster::with_brokers(0);
    commit(&mut cluster, &create(all.clone()));
    let covering = AclFilter {
        pattern_type: PatternFilter::Match,
        ..filter(None, Some("eu-1"))
    };
    let denials = AclFilter {
        permission: Some(Permission::Deny),
        ..filter(Some("a"), None)
    };
    let rows: [(AclFilter, &[usize]); 6] = [
        (filter(Some("a"), Some("eu-1")), &[0]),
        (filter(None, Some("eu-1")), &[0, 1]),
        (filter(Some("a"), None), &[0, 2]),
        (covering, &[0, 1, 3]),
        (denials, &[]),
        (AclFilter::default(), &[0, 1, 2, 3]),
    ];
    let changes = SecurityChanges {
        create_acls: vec![acl("a", "eu-1"), acl("c", "new")],
        ..delete(rows.iter().map(|(filter, _)| filter.clone()))
    };
    let expected =
        rows.map(|(_, matches)| Vec::from_iter(matches.iter().map(|at| all[*at].clone())));
    assert_eq!(commit(&mut cluster, &changes), (6, expected.to_vec()));
    let remaining: Vec<Acl> = cluster.image.acls.iter().cloned().collect();
    assert_eq!(remaining, changes.create_acls);
}

#[test]
fn only_if_absent_keeps_the_credentials_of_an_existing_user() {
    let mut cluster = TestCluster::with_brokers(0);
    let if_absent = |mechanism, seed| {
        users([UserChange {
            only_if_absent: true,
            ..upsert("admin", mechanism, seed)
        }])
    };
    assert_eq!(commit(&mut cluster, &if_absent(SHA_256, 1)).0, 1);
    assert_eq!(commit(&mut cluster, &if_absent(SHA_256, 2)).0, 0);
    assert_eq!(commit(&mut cluster, &if_absent(SHA_512, 2)).0, 0);
}

fn assert_rejected(changes: &SecurityChanges, code: KafkaError, text: &str) {
    let cluster = TestCluster::with_brokers(0);
    let error = expect_error(change_security(&cluster.image, changes));
    assert!(
        error.error == code && error.message.contains(text),
        "{text}: {error:?}"
    );
}

#[test]
fn invalid_or_repeated_credential_rejects_the_whole_request() {
    let with_credential = |change: fn(&mut ScramCredential)| {
        let mut user = upsert("a", SHA_256, 1);
        change(&mut user.upserts[0].1);
        users([upsert("valid", SHA_256, 1), user])
    };
    for (changes, text) in [
        (users([upsert("", SHA_256, 1)]), "0 bytes"),
        (
            users([upsert(&"x".repeat(4_097), SHA_256, 1)]),
            "4097 bytes",
        ),
        (
            with_credential(|it| it.iterations = 4_095),
            "4095 iterations",
        ),
        (with_credential(|it| it.salt.push(0)), "salt"),
        (with_credential(|it| *it = it.blanked()), "keys of 32 bytes"),
    ] {
        assert_rejected(&changes, KafkaError::UnacceptableCredential, text);
    }
    let set_and_deleted = UserChange {
        deletions: vec![SHA_256],
        ..upsert("a", SHA_256, 1)
    };
    for (changes, text) in [
        (
            users([upsert("a", SHA_256, 1), deletion("a", &[SHA_512])]),
            "\"a\" twice",
        ),
        (users([set_and_deleted]), "SCRAM-SHA-256 for user"),
    ] {
        assert_rejected(&changes, KafkaError::DuplicateResource, text);
    }
}

#[test]
fn invalid_acl_or_quota_rejects_the_whole_request() {
    let nobody = QuotaChange {
        entity: QuotaEntity::default(),
        values: Vec::new(),
    };
    let rate = (PRODUCE, Some(1.0));
    for (changes, text) in [
        (create([acl("a", "t"), acl("a", "")]), "name is empty"),
        (quotas([nobody]), "needs a user"),
        (
            quotas([quota("a", &[(PRODUCE, Some(0.5))])]),
            "whole number",
        ),
        (
            quotas([quota("a", &[rate, rate])]),
            "producer_byte_rate twice",
        ),
        (
            quotas([quota("a", &[rate]), quota("a", &[])]),
            "entity twice",
        ),
    ] {
        assert_rejected(&changes, KafkaError::InvalidRequest, text);
    }
}

#[test]
fn growth_beyond_a_limit_is_rejected_but_replacing_is_not() {
    let limits = SecurityLimits {
        acls: 1,
        users: 1,
        quota_entities: 1,
        ..LIMITS
    };
    let rate = [(PRODUCE, Some(1.0))];
    let mut cluster = TestCluster::with_brokers(0);
    let existing = SecurityChanges {
        users: vec![upsert("a", SHA_256, 1)],
        quotas: vec![quota("a", &rate)],
        ..create([acl("a", "t"), acl("b", "t")])
    };
    commit(&mut cluster, &existing);
    for (changes, text) in [
        (create([acl("c", "t")]), "3 ACLs, but the limit is 1"),
        (users([upsert("b", SHA_256, 1)]), "2 users"),
        (quotas([quota("b", &rate)]), "2 entities"),
    ] {
        let error = expect_error(change_security_within(&cluster.image, &changes, limits));
        assert_eq!(error.error, KafkaError::PolicyViolation);
        assert!(error.message.contains(text), "{error}");
    }
    let replacing = SecurityChanges {
        delete_acls: vec![filter(Some("a"), None)],
        users: vec![upsert("a", SHA_512, 1)],
        quotas: vec![quota("a", &[(PRODUCE, None)]), quota("b", &rate)],
        ..create([acl("c", "t")])
    };
    change_security_within(&cluster.image, &replacing, limits).unwrap();
}

#[test]
fn ten_thousand_acls_fit_into_one_entry_and_larger_changes_are_rejected() {
    let topics = |range: std::ops::Range<u32>| range.map(|number| format!("t{number}"));
    let creation = |range| create(topics(range).map(|topic| acl("a", &topic)));
    let mut cluster = TestCluster::with_brokers(0);
    assert_eq!(commit(&mut cluster, &creation(0..10_000)).0, 10_000);
    commit(&mut cluster, &creation(10_000..20_000));
    let unindexed = AclFilter {
        host: Some("::1".to_owned()),
        ..AclFilter::default()
    };
    let limits = SecurityLimits {
        filter_comparisons: 30_000,
        ..LIMITS
    };
    for changes in [
        creation(20_000..40_000),
        creation(0..20_001),
        delete([AclFilter::default()]),
        delete([unindexed.clone(), unindexed]),
    ] {
        let error = expect_error(change_security_within(&cluster.image, &changes, limits));
        assert!(error.message.contains("split it"), "{error}");
    }
    // An exact filter is compared only with the ACLs of its topic.
    let exact = delete(topics(0..10_000).map(|topic| filter(Some("a"), Some(&topic))));
    let decision = change_security_within(&cluster.image, &exact, limits).unwrap();
    assert_eq!(decision.records.len(), 10_000);
}

#[test]
fn downgrade_is_rejected_until_acls_users_and_quotas_are_deleted() {
    let rows = [
        (
            create([acl("a", "t")]),
            delete([AclFilter::default()]),
            "ACLs",
        ),
        (
            users([upsert("a", SHA_256, 1)]),
            users([deletion("a", &[SHA_256])]),
            "users",
        ),
        (
            quotas([quota("a", &[(PRODUCE, Some(1.0))])]),
            quotas([quota("a", &[(PRODUCE, None)])]),
            "quotas",
        ),
    ];
    let request = UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion::V3),
        allow_downgrade: true,
        validate_only: false,
    };
    let downgrade = |cluster: &TestCluster| {
        update_features(&cluster.image, &request, &SupportedLevels::default())
    };
    for (creation, removal, kind) in rows {
        let mut cluster = TestCluster::with_brokers(0);
        commit(&mut cluster, &creation);
        let error = expect_error(downgrade(&cluster));
        assert_eq!(error.error, KafkaError::FeatureUpdateFailed);
        assert!(
            error
                .message
                .starts_with(&format!("the cluster has {kind} (")),
            "{error}"
        );
        commit(&mut cluster, &removal);
        let decision = downgrade(&cluster).unwrap();
        cluster.commit(decision);
    }
}
