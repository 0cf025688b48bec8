//! Tests the APIs for SCRAM credentials.

use bytes::Bytes;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use trimaran_broker_ops::security::Security;
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::users::ScramMechanism::{Sha256, Sha512};
use trimaran_security::users::{ScramCredential, ScramMechanism};
use trimaran_test_broker::TestBroker;
use trimaran_test_broker::controller::SecurityController;

use crate::test_client::{Client, NO_CONTROLLER, text};

fn add_credential(broker: &TestBroker, name: &str, mechanism: ScramMechanism) {
    let credential = ScramCredential::from_salted_password(mechanism, b"hash", vec![1], 5_000);
    broker.edit_image(|image| image.users.insert(name, mechanism, credential));
}

fn deletion(name: &str, mechanism: i8) -> ScramCredentialDeletion {
    ScramCredentialDeletion::default()
        .with_name(text(name))
        .with_mechanism(mechanism)
}

fn upsertion(name: &str, mechanism: i8) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion::default()
        .with_name(text(name))
        .with_mechanism(mechanism)
        .with_iterations(4_096)
        .with_salt(Bytes::from_static(b"salt"))
        .with_salted_password(Bytes::from_static(b"hash"))
}

/// Returns `name=error_code` for each user.
async fn alter(
    client: &mut Client,
    deletions: Vec<ScramCredentialDeletion>,
    upsertions: Vec<ScramCredentialUpsertion>,
) -> Vec<String> {
    let request = AlterUserScramCredentialsRequest::default()
        .with_deletions(deletions)
        .with_upsertions(upsertions);
    let results = client.call(0, &request).await.results.into_iter();
    let results = results.map(|it| format!("{}={}", it.user, it.error_code));
    results.collect()
}

/// Returns the top-level error code, and `name=error_code credentials` for each user.
async fn describe(client: &mut Client, names: &[&str]) -> (i16, Vec<String>) {
    let users = names
        .iter()
        .map(|it| UserName::default().with_name(text(it)));
    let request = DescribeUserScramCredentialsRequest::default().with_users(Some(users.collect()));
    let response = client.call(0, &request).await;
    let results = response.results.iter().map(|result| {
        let infos = result.credential_infos.iter();
        let infos: Vec<_> = infos.map(|it| (it.mechanism, it.iterations)).collect();
        format!("{}={} {infos:?}", result.user, result.error_code)
    });
    (response.error_code, results.collect())
}

#[tokio::test]
async fn describe_reports_missing_and_repeated_users() {
    let mut client = Client::connected().await;
    add_credential(&client.broker, "alice", Sha512);
    add_credential(&client.broker, "bob", Sha256);
    let (_, all) = describe(&mut client, &[]).await;
    assert_eq!(all, ["alice=0 [(2, 5000)]", "bob=0 [(1, 5000)]"]);
    let (error_code, named) = describe(&mut client, &["bob", "carol", "alice", "bob"]).await;
    assert_eq!(error_code, 0);
    assert_eq!(named, ["alice=0 [(2, 5000)]", "bob=92 []", "carol=91 []"]);
}

#[tokio::test]
async fn reading_users_needs_describe_and_changing_them_needs_alter() {
    let mut client = Client::with_broker(TestBroker::enforcing().await).await;
    let denied = describe(&mut client, &["alice"]).await;
    assert_eq!(denied, (31, vec!["=31 []".to_owned()]));
    client
        .broker
        .allow("ANONYMOUS", Operation::Describe, Resource::CLUSTER);
    assert_eq!(describe(&mut client, &[]).await.0, 0);
    let (deletions, upsertions) = (
        vec![deletion("a", 1)],
        vec![upsertion("a", 2), upsertion("b", 9)],
    );
    assert_eq!(
        alter(&mut client, deletions, upsertions).await,
        ["a=31", "b=31"]
    );
}

#[tokio::test]
async fn each_user_gets_its_own_error_and_only_valid_changes_are_committed() {
    let controller = SecurityController::start().await;
    let mut client = Client::with_broker(controller.broker().await).await;
    add_credential(&client.broker, "deleted", Sha256);
    let deletions = vec![deletion("deleted", 1), deletion("missing", 1)];
    let upsertions = vec![
        upsertion("", 1),
        upsertion("ANONYMOUS", 1),
        upsertion("created", 2),
        upsertion("few", 1).with_iterations(4_095),
        upsertion("many", 1).with_iterations(16_385),
        upsertion("mechanism", 3),
        upsertion("missing", 1),
        upsertion("twice", 1),
        upsertion("twice", 2),
    ];
    assert_eq!(
        alter(&mut client, deletions, upsertions).await.join(" "),
        "=93 ANONYMOUS=93 created=0 deleted=0 few=93 many=93 mechanism=33 missing=91 twice=92"
    );
    let users = controller.last_changes().users;
    let credential = ScramCredential::from_salted_password(Sha512, b"hash", b"salt".into(), 4_096);
    assert_eq!(users.len(), 2);
    assert_eq!(users[0].upserts, [(Sha512, credential)]);
    assert_eq!(
        (&*users[1].name, &*users[1].deletions),
        ("deleted", &[Sha256][..])
    );
}

#[tokio::test]
async fn last_credential_of_the_first_administrator_cannot_be_deleted() {
    let broker = TestBroker::with_security(Security {
        bootstrap_admin: Some("admin".to_owned()),
        ..Security::default()
    })
    .await;
    let mut client = Client::with_broker(broker).await;
    add_credential(&client.broker, "admin", Sha256);
    let results = alter(&mut client, vec![deletion("admin", 1)], Vec::new()).await;
    assert_eq!(results, ["admin=44"]);
    add_credential(&client.broker, "admin", Sha512);
    let results = alter(&mut client, vec![deletion("admin", 1)], Vec::new()).await;
    assert_eq!(results, [format!("admin={}", NO_CONTROLLER.code())]);
}
