//! Tests the checks of administration, leadership, schemas and single responses.

use trimaran_types::{BrokerId, LeaderEpoch, Offset};

use super::Check;
use super::checker_test::{
    P, TOPIC, assert_anomalies, assert_legal, at, rejection, settings, timeout, valid_history,
};
use crate::history::{
    AdminRead, AdminWrite, Defect, History, InvalidRequest, Leadership, Outcome, SchemaLookup,
    SchemaRegistration, Secret, SubjectVersions, TopicSettings, UnreadableBatch,
};

/// Returns a history that writes one resource every ten seconds, and then reads `value`.
fn administered(writes: &[(Option<&str>, Outcome)], value: Option<&str>) -> History {
    let mut history = History::default();
    for (step, (written, outcome)) in (1_u64..).zip(writes) {
        history.push(AdminWrite {
            resource: "topic/orders".to_owned(),
            value: written.map(str::to_owned),
            invoked: at(step * 10),
            completed: at(step * 10 + 1),
            outcome: outcome.clone(),
        });
    }
    history.push(AdminRead {
        resource: "topic/orders".to_owned(),
        value: value.map(str::to_owned),
        invoked: at(100),
        completed: at(101),
        current: true,
    });
    history
}

#[test]
fn acknowledged_admin_operation_lasts_but_an_image_may_lag() {
    let created = [(Some("3"), Outcome::Acked)];
    assert_anomalies(&administered(&created, None), &[Check::LostAdminWrite]);
    let deleted = [(Some("3"), Outcome::Acked), (None, Outcome::Acked)];
    assert_legal(&administered(&deleted, None));
    let mut history = administered(&deleted, Some("3"));
    assert_anomalies(&history, &[Check::LostAdminWrite]);
    history.admin_reads[0].current = false;
    assert_legal(&history);
}

#[test]
fn unknown_admin_operation_may_apply_late_but_a_rejected_one_never() {
    let writes = |first| [(Some("3"), first), (Some("6"), Outcome::Acked)];
    assert_legal(&administered(&writes(timeout()), Some("3")));
    assert_anomalies(
        &administered(&writes(rejection()), Some("3")),
        &[Check::PhantomMetadata],
    );
}

fn leadership(epoch: i32, leader: u32) -> Leadership {
    Leadership {
        topic: TOPIC.to_owned(),
        partition: P,
        epoch: LeaderEpoch(epoch),
        leader: BrokerId(leader),
        unclean: false,
    }
}

#[test]
fn stale_leaders_may_be_reported_but_each_epoch_has_one() {
    let mut history = valid_history();
    history.leaderships = vec![leadership(1, 1), leadership(2, 3), leadership(1, 1)];
    assert_legal(&history);
    history.push(leadership(2, 1));
    assert_anomalies(&history, &[Check::TwoLeaders]);
}

#[test]
fn unclean_election_requires_a_topic_that_allows_it() {
    let mut history = valid_history();
    history.push(Leadership {
        unclean: true,
        ..leadership(1, 1)
    });
    assert_anomalies(&history, &[Check::UncleanElection]);
    history.push(TopicSettings {
        lossy: true,
        ..settings()
    });
    assert_legal(&history);
}

fn registration(schema: &str, id: Option<u32>) -> SchemaRegistration {
    SchemaRegistration {
        subject: "orders-value".to_owned(),
        schema: schema.to_owned(),
        id,
        incompatible_with: Vec::new(),
        invoked: at(10),
        completed: at(11),
        outcome: id.map_or_else(timeout, |_| Outcome::Acked),
    }
}

fn lookup(id: u32, schema: Option<&str>, invoked: u64) -> SchemaLookup {
    SchemaLookup {
        id,
        schema: schema.map(str::to_owned),
        invoked: at(invoked),
        completed: at(invoked + 1),
    }
}

fn versions(schemas: &[&str], is_final: bool) -> SubjectVersions {
    SubjectVersions {
        subject: "orders-value".to_owned(),
        schemas: schemas.iter().map(|&it| it.to_owned()).collect(),
        is_final,
    }
}

/// Returns a history in which `a` and `b` are registered, and `c`, which cannot follow `a`, may be.
fn registry() -> History {
    let mut history = History::default();
    history.push(registration("a", Some(1)));
    history.push(registration("b", Some(2)));
    let incompatible_with = vec!["a".to_owned()];
    history.push(SchemaRegistration {
        incompatible_with,
        ..registration("c", None)
    });
    history
}

#[test]
fn schema_id_names_one_schema_in_all_subjects() {
    let mut history = registry();
    history.push(SchemaRegistration {
        subject: "other".to_owned(),
        ..registration("a", Some(1))
    });
    history.push(lookup(3, Some("c"), 20));
    assert_legal(&history);
    history.push(lookup(2, Some("c"), 20));
    assert_anomalies(&history, &[Check::SchemaIdReused]);
}

#[test]
fn schema_resolves_once_its_registration_has_returned() {
    let mut history = registry();
    history.schema_lookups = vec![lookup(1, None, 11), lookup(3, None, 20)];
    assert_legal(&history);
    history.push(lookup(1, None, 12));
    assert_anomalies(&history, &[Check::SchemaUnresolved]);
}

#[test]
fn version_is_compatible_with_the_previous_one() {
    let mut history = registry();
    history.subject_versions = vec![versions(&["a", "b", "c"], true)];
    assert_legal(&history);
    history.subject_versions = vec![versions(&["a", "c", "b"], true)];
    assert_anomalies(&history, &[Check::IncompatibleVersion]);
}

#[test]
fn versions_only_grow_and_include_every_acknowledged_schema() {
    let mut history = registry();
    history.subject_versions = vec![versions(&["b", "a"], true), versions(&["b"], false)];
    assert_legal(&history);
    for listings in [
        vec![versions(&["b", "a"], true), versions(&["a"], false)],
        vec![versions(&["b"], true)],
        vec![versions(&["b", "a", "d"], true)],
    ] {
        history.subject_versions = listings;
        assert_anomalies(&history, &[Check::VersionChanged]);
    }
}

#[test]
fn detects_unreadable_batches_even_if_a_retry_succeeds() {
    for (checksum_mismatch, check) in [(true, Check::CorruptBatch), (false, Check::InvalidBatch)] {
        let mut history = valid_history();
        assert_legal(&history);
        history.push(UnreadableBatch {
            topic: TOPIC.to_owned(),
            partition: P,
            offset: Offset(1),
            checksum_mismatch,
            message: "cannot decode the batch".to_owned(),
        });
        assert_anomalies(&history, &[check]);
    }
}

fn invalid_request(defect: Defect, outcome: Outcome) -> InvalidRequest {
    InvalidRequest {
        defect,
        request: "POST /topics/orders".to_owned(),
        outcome,
    }
}

#[test]
fn invalid_request_may_time_out_but_not_succeed() {
    for (defect, check) in [
        (Defect::Unauthorized, Check::Unauthorized),
        (Defect::OverLimit, Check::LimitIgnored),
        (Defect::MalformedBatch, Check::InvalidBatch),
        (Defect::ReusedKey, Check::KeyReused),
    ] {
        let mut history = History::default();
        history.push(invalid_request(defect, rejection()));
        history.push(invalid_request(defect, timeout()));
        assert_legal(&history);
        history.push(invalid_request(defect, Outcome::Acked));
        assert_anomalies(&history, &[check]);
    }
}

#[test]
fn secret_may_be_in_a_request_but_not_in_an_error() {
    let mut history = administered(&[(Some("s3cret"), rejection())], None);
    history.push(Secret {
        text: "s3cret".to_owned(),
    });
    assert_legal(&history);
    history.admin_writes[0].outcome = Outcome::Rejected("s3cret is too short".to_owned());
    assert_anomalies(&history, &[Check::SecretRevealed]);
}
