//! Tests the lifecycle of delegation tokens, their limits, and their effect on downgrades.

use trimaran_api::controller::{DelegationTokenChange as Change, UpdateFeaturesRequest};
use trimaran_security::Principal;
use trimaran_security::delegation::TokenInformation;
use trimaran_types::Timestamp;

use super::*;
use crate::decide::features::{SupportedLevels, update_features};
use crate::decide::test_cluster::{TestCluster, expect_error};

/// Creates a token that expires 10 ms after `now`, and can be renewed until 100 ms after it.
fn create(id: &str, owner: &str, requester: &str, now: i64) -> Change {
    Change::Create {
        id: id.to_owned(),
        token: TokenInformation {
            owner: Principal::user(owner),
            requester: Principal::user(requester),
            renewers: vec![Principal::user("renewer"); 100],
            issued_at: Timestamp(now),
            expires_at: Timestamp(now + 10),
            expires_at_max: Timestamp(now + 100),
        },
        users: Vec::new(),
    }
}

fn set_expiry(now: i64, period_ms: u64) -> Change {
    Change::SetExpiry {
        id: "a".to_owned(),
        now: Timestamp(now),
        period_ms,
    }
}

fn apply(cluster: &mut TestCluster, change: Change) -> Result<usize, KafkaError> {
    let changes = SecurityChanges {
        delegation_token: Some(change),
        ..SecurityChanges::default()
    };
    let limits = SecurityLimits {
        delegation_tokens: 3,
        delegation_tokens_of_principal: 2,
        ..LIMITS
    };
    let decision =
        change_security_within(&cluster.image, &changes, limits).map_err(|error| error.error)?;
    let records = decision.records.len();
    cluster.commit(decision);
    Ok(records)
}

fn ids(cluster: &TestCluster) -> Vec<&str> {
    cluster
        .image
        .delegation_tokens
        .iter()
        .map(|(id, _)| id.as_str())
        .collect()
}

#[test]
fn each_change_sets_the_expiry_and_may_be_repeated() {
    let remove_expired = |now| Change::RemoveExpired {
        now: Timestamp(now),
    };
    let rows = [
        (create("a", "alice", "alice", 0), Ok(1), Some(10)),
        (set_expiry(9, 20), Ok(1), Some(29)),
        (remove_expired(28), Ok(0), Some(29)),
        (set_expiry(28, u64::MAX), Ok(1), Some(100)),
        (set_expiry(50, 0), Ok(1), Some(50)),
        (
            set_expiry(50, 10),
            Err(KafkaError::DelegationTokenExpired),
            Some(50),
        ),
        (remove_expired(50), Ok(1), None),
        (
            set_expiry(0, 10),
            Err(KafkaError::DelegationTokenNotFound),
            None,
        ),
        (create("a", "alice", "alice", 0), Ok(1), Some(10)),
        (Change::Remove { id: "a".to_owned() }, Ok(1), None),
    ];
    let mut cluster = TestCluster::with_brokers(0);
    for (row, (change, records, expiry)) in rows.into_iter().enumerate() {
        assert_eq!(apply(&mut cluster, change.clone()), records, "row {row}");
        assert_eq!(apply(&mut cluster, change), records.map(|_| 0), "row {row}");
        let token = cluster.image.delegation_tokens.get("a");
        assert_eq!(token.map(|token| token.expires_at.0), expiry, "row {row}");
    }
}

#[test]
fn limits_count_owners_requesters_and_the_cluster_but_not_expired_tokens() {
    let rejected = Err(KafkaError::PolicyViolation);
    let mut cluster = TestCluster::with_brokers(0);
    for (change, result) in [
        (create("a", "alice", "scheduler", 0), Ok(1)),
        (create("b", "alice", "scheduler", 0), Ok(1)),
        (create("c", "alice", "bob", 0), rejected),
        (create("c", "bob", "scheduler", 0), rejected),
        (create("c", "bob", "bob", 5), Ok(1)),
        (create("d", "carol", "carol", 9), rejected),
        (create("d", "alice", "scheduler", 10), Ok(3)),
    ] {
        assert_eq!(apply(&mut cluster, change.clone()), result, "{change:?}");
    }
    assert_eq!(ids(&cluster), ["c", "d"]);
}

#[test]
fn deleted_user_loses_owned_and_requested_tokens_and_gets_no_new_ones() {
    let mechanism = ScramMechanism::Sha256;
    let change_user = |cluster: &mut TestCluster, upserts, deletions| {
        let changes = SecurityChanges {
            users: vec![UserChange {
                name: "alice".to_owned(),
                upserts,
                deletions,
                only_if_absent: false,
            }],
            ..SecurityChanges::default()
        };
        cluster.commit(change_security(&cluster.image, &changes).unwrap());
    };
    let mut cluster = TestCluster::with_brokers(0);
    let credential = ScramCredential::from_salted_password(mechanism, &[1], vec![1], 4_096);
    change_user(&mut cluster, vec![(mechanism, credential)], Vec::new());
    for change in [
        create("a", "alice", "bob", 0),
        create("b", "carol", "alice", 0),
        create("c", "bob", "bob", 0),
    ] {
        apply(&mut cluster, change).unwrap();
    }
    change_user(&mut cluster, Vec::new(), vec![mechanism]);
    assert_eq!(ids(&cluster), ["c"]);

    let mut late = create("d", "alice", "alice", 0);
    if let Change::Create { users, .. } = &mut late {
        users.push("alice".to_owned());
    }
    assert_eq!(apply(&mut cluster, late), Err(KafkaError::InvalidRequest));
}

#[test]
fn tokens_need_level_11_and_prevent_a_downgrade() {
    let change = create("a", "alice", "alice", 0);
    let mut earlier = TestCluster::at_level(MetadataVersion::V10, 0);
    assert_eq!(
        apply(&mut earlier, change.clone()),
        Err(KafkaError::UnsupportedVersion)
    );

    let mut cluster = TestCluster::with_brokers(0);
    apply(&mut cluster, change).unwrap();
    let request = UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion::V10),
        allow_downgrade: true,
        validate_only: false,
    };
    let error = expect_error(update_features(
        &cluster.image,
        &request,
        &SupportedLevels::default(),
    ));
    assert!(error.message.contains("delegation tokens"), "{error}");
}
