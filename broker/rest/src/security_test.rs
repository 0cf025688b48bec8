//! Tests the REST routes for ACLs, permission checks, users and quotas.

use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use trimaran_broker_ops::security::{AuthorizerMode, Security};
use trimaran_security::Principal;
use trimaran_security::acl::{AclPolicy, Operation, Resource};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind, QuotaValue};
use trimaran_security::users::ScramCredential;
use trimaran_security::users::ScramMechanism::{Sha256, Sha512};
use trimaran_test_broker::controller::SecurityController;
use trimaran_test_broker::{TestBroker, cluster_id};

use crate::test_client::{HttpClient, TestResponse};

/// The error code of a valid change, since the test broker has no controller.
const NO_CONTROLLER: u64 = 50302;
const ANY_ACL: &str = "resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY";

async fn send(broker: &TestBroker, method: &str, path: &str, body: impl ToString) -> TestResponse {
    let request = Request::builder().method(method).uri(path);
    let request = request.body(Body::from(body.to_string())).unwrap();
    broker.request(request).await
}

fn acls_path(suffix: &str) -> String {
    format!("/v3/clusters/{}/acls{suffix}", cluster_id())
}

fn acl() -> Value {
    json!({
        "resource_type": "TOPIC", "resource_name": "t", "pattern_type": "LITERAL",
        "principal": "User:alice", "host": "*", "operation": "READ", "permission": "ALLOW",
    })
}

fn acl_with(field: &str, value: &str) -> Value {
    let mut acl = acl();
    acl[field] = value.into();
    acl
}

async fn reporting(policy: AclPolicy) -> TestBroker {
    TestBroker::with_security(Security {
        mode: AuthorizerMode::Report,
        policy,
        ..Security::default()
    })
    .await
}

fn credential() -> ScramCredential {
    ScramCredential::from_salted_password(Sha256, b"hash", vec![1], 5_000)
}

#[tokio::test]
async fn every_route_needs_its_permission_on_the_cluster() {
    use Operation::{Alter, AlterConfigs, Describe, DescribeConfigs};
    let quota = json!({ "entity": [{ "entity_type": "user" }] });
    let check = "/v1/acls/check?principal=User:a&operation=alter&resource_type=cluster";
    for (method, path, body, permission) in [
        ("GET", acls_path(""), Value::Null, Describe),
        ("POST", acls_path(""), acl(), Alter),
        ("POST", acls_path(":batch"), json!({ "data": [] }), Alter),
        (
            "DELETE",
            acls_path(&format!("?{ANY_ACL}")),
            Value::Null,
            Alter,
        ),
        ("GET", check.into(), Value::Null, Describe),
        ("GET", "/v1/users".into(), Value::Null, Describe),
        ("GET", "/v1/users/a".into(), Value::Null, Describe),
        (
            "PUT",
            "/v1/users/a".into(),
            json!({ "password": "" }),
            Alter,
        ),
        ("DELETE", "/v1/users/a".into(), Value::Null, Alter),
        ("GET", "/v1/quotas".into(), Value::Null, DescribeConfigs),
        ("POST", "/v1/quotas".into(), quota, AlterConfigs),
    ] {
        let denying = TestBroker::enforcing().await;
        denying.allow("ANONYMOUS", Operation::All, Resource::CLUSTER);
        denying.deny("ANONYMOUS", permission, Resource::CLUSTER);
        let response = send(&denying, method, &path, &body).await;
        assert_eq!(response.error_code(), 40301, "{method} {path}");
        let allowing = TestBroker::enforcing().await;
        allowing.allow("ANONYMOUS", permission, Resource::CLUSTER);
        let response = send(&allowing, method, &path, &body).await;
        assert_ne!(response.status, 403, "{method} {path}");
    }
}

#[tokio::test]
async fn disabled_authoriser_lists_no_acls_and_rejects_changes() {
    let broker = TestBroker::serving().await;
    broker.allow("alice", Operation::Read, Resource::topic("t"));
    let list = broker.get(&acls_path("?operation=UNKNOWN")).await.json();
    assert_eq!(
        (&list["kind"], &list["data"]),
        (&json!("KafkaAclList"), &json!([]))
    );
    let created = send(&broker, "POST", &acls_path(""), acl()).await;
    assert_eq!(created.error_code(), 40002);
    assert_eq!(created.json()["kafka_error"], "SECURITY_DISABLED");
}

#[tokio::test]
async fn link_of_an_acl_selects_exactly_that_acl() {
    let broker = reporting(AclPolicy::default()).await;
    broker.allow("CN=a b&c+d", Operation::Read, Resource::topic("t"));
    broker.allow("CN=a b&c+d", Operation::Write, Resource::topic("t"));
    let all = broker.get(&acls_path("")).await.json();
    assert_eq!(all["data"].as_array().unwrap().len(), 2);
    let first = &all["data"][0];
    assert_eq!(first["kind"], "KafkaAcl");
    let link = first["metadata"]["self"].as_str().unwrap();
    assert_eq!(broker.get(link).await.json()["data"], json!([first]));
}

#[tokio::test]
async fn invalid_acl_requests_do_not_reach_the_controllers() {
    let broker = reporting(AclPolicy::default()).await;
    let batch = |second: Value| json!({ "data": [acl(), second] });
    let (all, incomplete) = (format!("?{ANY_ACL}"), "?resource_type=ANY&pattern_type=ANY");
    for (method, suffix, body, error_code) in [
        ("GET", "?operation=UNKNOWN", Value::Null, 40002),
        ("POST", "", acl(), NO_CONTROLLER),
        ("POST", "", acl_with("operation", "ANY"), 40002),
        ("POST", "", acl_with("pattern_type", "MATCH"), 40002),
        ("POST", ":batch", batch(acl()), NO_CONTROLLER),
        ("POST", ":batch", batch(acl_with("principal", "a")), 40002),
        ("DELETE", all.as_str(), Value::Null, NO_CONTROLLER),
        ("DELETE", incomplete, Value::Null, 40002),
    ] {
        let response = send(&broker, method, &acls_path(suffix), &body).await;
        assert_eq!(
            response.error_code(),
            error_code,
            "{method} {suffix} {body}"
        );
    }
}

#[tokio::test]
async fn check_names_the_deciding_rule() {
    let broker = reporting(AclPolicy {
        super_users: [Principal::user("root")].into(),
        allow_if_no_acl: true,
    })
    .await;
    broker.allow("alice", Operation::Read, Resource::topic("t"));
    broker.deny("mallory", Operation::All, Resource::topic("t"));
    for (user, topic, allowed, reason, acl_operation) in [
        ("root", "t", true, "super_user", None),
        ("alice", "t", true, "allowed_by_acl", Some("READ")),
        ("bob", "u", true, "allow_everyone_if_no_acl_found", None),
        ("mallory", "t", false, "denied_by_acl", Some("ALL")),
        ("bob", "t", false, "no_matching_acl", None),
    ] {
        let path = format!(
            "/v1/acls/check?principal=User:{user}&operation=DESCRIBE&resource_type=TOPIC\
             &resource_name={topic}&host=10.0.0.1"
        );
        let check = broker.get(&path).await.json();
        assert_eq!(check["allowed"], allowed, "{check}");
        assert_eq!(check["reason"], reason, "{check}");
        assert_eq!(check["acl"]["operation"].as_str(), acl_operation, "{check}");
        assert_eq!(
            (&check["mode"], &check["host"]),
            (&json!("report"), &json!("10.0.0.1"))
        );
    }
}

#[tokio::test]
async fn callers_need_no_permission_to_ask_about_themselves() {
    let broker = TestBroker::enforcing().await;
    let caller = broker.get("/v1/whoami").await.json();
    assert_eq!(caller["principal"], "User:ANONYMOUS");
    assert_eq!(
        (&caller["super_user"], &caller["mode"]),
        (&json!(false), &json!("enforce"))
    );
    let path = "/v1/acls/check?operation=ALTER&resource_type=CLUSTER";
    assert_eq!(broker.get(path).await.json()["reason"], "no_matching_acl");
    let check = TestBroker::serving().await.get(path).await.json();
    assert_eq!(
        (&check["allowed"], &check["reason"]),
        (&json!(true), &json!("authorizer_off"))
    );
}

#[tokio::test]
async fn check_rejects_incomplete_and_ambiguous_queries() {
    let broker = TestBroker::serving().await;
    for query in [
        "resource_type=CLUSTER",
        "operation=ALL&resource_type=CLUSTER",
        "operation=READ&resource_type=TOPIC",
        "operation=ALTER&resource_type=CLUSTER&resource_name=other",
        "operation=ALTER&resource_type=CLUSTER&principal=alice",
        "operation=ALTER&resource_type=CLUSTER&host=localhost",
    ] {
        let response = broker.get(&format!("/v1/acls/check?{query}")).await;
        assert_eq!(response.error_code(), 40002, "{query}");
    }
}

#[tokio::test]
async fn new_password_replaces_every_old_credential() {
    let controller = SecurityController::start().await;
    let (broker, path) = (controller.broker().await, "/v1/users/a%2Fb%20%C3%A9");
    let created = send(&broker, "PUT", path, json!({ "password": "one" })).await;
    assert_eq!(created.status, 201, "{created:?}");
    let change = controller.last_changes().users.remove(0);
    assert_eq!((&*change.name, change.upserts.len()), ("a/b é", 2));
    for (mechanism, credential) in &change.upserts {
        assert!(credential.matches_password(*mechanism, b"one"));
    }
    assert_ne!(change.upserts[0].1.salt, change.upserts[1].1.salt);

    broker.edit_image(|image| image.users.insert("a/b é", Sha256, credential()));
    let body = json!({ "password": "two", "mechanisms": ["SCRAM-SHA-512"], "iterations": 4_100 });
    let replaced = send(&broker, "PUT", path, body).await;
    let credentials = json!([{ "mechanism": "SCRAM-SHA-512", "iterations": 4_100 }]);
    assert_eq!(replaced.status, 200);
    assert_eq!(
        replaced.json(),
        json!({ "name": "a/b é", "credentials": credentials })
    );
    assert_eq!(controller.last_changes().users[0].deletions, [Sha256]);
}

#[tokio::test]
async fn invalid_user_requests_are_rejected_without_quoting_the_password() {
    let broker = TestBroker::serving().await;
    for (name, body, status) in [
        ("ANONYMOUS", r#"{"password":"987654"}"#, 400),
        ("a%0Ab", r#"{"password":"987654"}"#, 400),
        ("a", r#"{"password":""}"#, 400),
        ("a", r#"{"password":"987654","iterations":4095}"#, 400),
        ("a", r#"{"password":"987654","mechanisms":[]}"#, 400),
        ("a", r#"{"password":987654}"#, 400),
        ("a", r#""987654""#, 400),
        ("a", r#"{"password":"x","mechanisms":["987654"]}"#, 400),
        ("a", r#"{"987654":"password"}"#, 422),
    ] {
        let response = send(&broker, "PUT", &format!("/v1/users/{name}"), body).await;
        assert_eq!(response.status, status, "{name} {body}");
        assert!(!response.text.contains("987654"), "{}", response.text);
    }
}

#[tokio::test]
async fn users_are_listed_without_secrets_and_the_first_administrator_stays() {
    let broker = TestBroker::with_security(Security {
        bootstrap_admin: Some("admin".to_owned()),
        ..Security::default()
    })
    .await;
    broker.edit_image(|image| image.users.insert("admin", Sha256, credential()));
    let credentials = json!([{ "mechanism": "SCRAM-SHA-256", "iterations": 5_000 }]);
    let admin = json!({ "name": "admin", "credentials": credentials });
    assert_eq!(
        broker.get("/v1/users").await.json(),
        json!({ "users": [admin] })
    );
    assert_eq!(broker.get("/v1/users/admin").await.json(), admin);
    assert_eq!(broker.get("/v1/users/nobody").await.status, 404);
    let deleted = send(&broker, "DELETE", "/v1/users/admin", "").await;
    assert_eq!(deleted.json()["kafka_error"], "POLICY_VIOLATION");
}

#[tokio::test]
async fn deletion_waits_for_a_user_who_was_created_through_another_broker() {
    let controller = SecurityController::committing_at(1_000).await;
    let (broker, mut changes) = (controller.broker().await, controller.changes.clone());
    let replicate = async {
        changes.changed().await.unwrap();
        broker.edit_image(|image| {
            image.users.insert("alice", Sha256, credential());
            image.position.index = 1_000;
        });
    };
    let (deleted, ()) = tokio::join!(send(&broker, "DELETE", "/v1/users/alice", ""), replicate);
    assert_eq!(deleted.status, 204, "{deleted:?}");
    assert_eq!(
        controller.last_changes().users[0].deletions,
        [Sha256, Sha512]
    );
    let unknown = send(&broker, "DELETE", "/v1/users/nobody", "").await;
    assert_eq!(unknown.status, 404);
}

#[tokio::test]
async fn quota_change_returns_all_resulting_quotas_of_the_entity() {
    let controller = SecurityController::start().await;
    let broker = controller.broker().await;
    let stored = QuotaEntity {
        user: Some(EntityName::Default),
        ..QuotaEntity::default()
    };
    for kind in [QuotaKind::ConsumerByteRate, QuotaKind::RequestPercentage] {
        let value = QuotaValue::try_from(7.0).ok();
        broker.edit_image(|image| image.quotas.set(&stored, kind, value));
    }
    let entity = json!([{ "entity_type": "user", "entity_name": null }]);
    let values = json!({ "consumer_byte_rate": 7.0, "request_percentage": 7.0 });
    assert_eq!(
        broker.get("/v1/quotas").await.json(),
        json!({ "quotas": [{ "entity": entity, "values": values }] })
    );
    let body = json!({
        "entity": entity, "set": { "producer_byte_rate": 9 }, "remove": ["request_percentage"],
    });
    assert_eq!(
        send(&broker, "POST", "/v1/quotas", body).await.json()["values"],
        json!({ "consumer_byte_rate": 7.0, "producer_byte_rate": 9.0 })
    );
    assert_eq!(controller.last_changes().quotas[0].entity, stored);
    for invalid in [
        json!({ "entity": entity, "set": { "unknown_rate": 1 } }),
        json!({ "entity": entity, "remove": ["producer_rate"] }),
        json!({ "entity": [entity[0], entity[0]] }),
    ] {
        let response = send(&broker, "POST", "/v1/quotas", &invalid).await;
        assert_eq!(response.error_code(), 40002, "{invalid}");
    }
}
