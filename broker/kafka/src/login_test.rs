//! Tests SASL logins and their renewal over real connections.

use std::time::Duration;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{ApiVersionsRequest, MetadataRequest, SaslAuthenticateResponse};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};
use trimaran_broker_ops::security::authentication::AuthenticationConfig;
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::sasl::SaslMechanism;
use trimaran_security::users::ScramMechanism;
use trimaran_test_broker::TestBroker;
use trimaran_test_broker::credentials::{LoginFixture, scram_final, scram_first, token};

use super::test_client::{Client, fetch, name, text};

const UNSUPPORTED_SASL_MECHANISM: i16 = 33;
const ILLEGAL_SASL_STATE: i16 = 34;
const SASL_AUTHENTICATION_FAILED: i16 = 58;
const ALICE: &str = "\0alice\0secret";

async fn connect(edit: impl FnOnce(&mut AuthenticationConfig)) -> (LoginFixture, Client) {
    let fixture = LoginFixture::new();
    let mut config = fixture.config();
    edit(&mut config);
    let broker = fixture
        .broker(SecurityProtocol::SaslPlaintext, config)
        .await;
    (fixture, Client::with_broker(broker).await)
}

fn bearer(token: &str) -> String {
    format!("n,,\x01auth=Bearer {token}\x01\x01")
}

fn metadata_request() -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(name("t")));
    MetadataRequest::default().with_topics(Some(vec![topic]))
}

impl Client {
    async fn log_in(&mut self, mechanism: &str, message: &str) -> SaslAuthenticateResponse {
        assert_eq!(self.handshake(1, mechanism).await.error_code, 0);
        self.authenticate(message).await
    }

    async fn send_without_header(&mut self, message: &str) {
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        let frame = [&length, message.as_bytes()].concat();
        self.stream.write_all(&frame).await.unwrap();
    }

    /// Returns the error code of a metadata request for the topic `t`.
    async fn describe_topic(&mut self) -> i16 {
        self.call(9, &metadata_request()).await.topics[0].error_code
    }

    async fn assert_closed_without_response(&mut self) {
        let read = timeout(Duration::from_secs(20), self.stream.read_u8()).await;
        assert!(matches!(read, Ok(Err(_))), "{read:?}");
    }
}

#[tokio::test]
async fn scram_login_proves_both_sides() {
    let (fixture, first) = connect(|_| {}).await;
    for mechanism in ScramMechanism::ALL {
        let mut client = first.connect_again().await;
        assert_eq!(
            client
                .call(0, &ApiVersionsRequest::default())
                .await
                .error_code,
            0
        );
        let challenge = client.log_in(mechanism.name(), &scram_first("alice")).await;
        let (reply, expected) = scram_final(mechanism, "alice", "secret", &challenge.auth_bytes);
        let last = client.authenticate(&reply).await;
        assert_eq!((last.error_code, last.session_lifetime_ms), (0, 0));
        assert_eq!(last.auth_bytes, expected);
        assert_eq!(client.describe_topic().await, 0);
    }
    let expected = ["SCRAM-SHA-256 User:alice", "SCRAM-SHA-512 User:alice"];
    assert_eq!(fixture.audited_logins(), expected);
}

#[tokio::test]
async fn unknown_user_and_wrong_password_differ_only_in_the_log() {
    let delay = Duration::from_millis(50);
    let (fixture, first) = connect(|config| config.failure_delay = delay).await;
    let mut responses = Vec::new();
    for user in ["alice", "nobody"] {
        let mut client = first.connect_again().await;
        let challenge = client.log_in("SCRAM-SHA-256", &scram_first(user)).await;
        assert_eq!(challenge.error_code, 0);
        let (reply, _) = scram_final(ScramMechanism::Sha256, user, "wrong", &challenge.auth_bytes);
        let start = Instant::now();
        responses.push(client.authenticate(&reply).await);
        assert!(start.elapsed() >= delay);
        client.assert_closed_without_response().await;
    }
    assert_eq!(responses[0].error_code, SASL_AUTHENTICATION_FAILED);
    assert_eq!(responses[0], responses[1]);
    let expected = [
        "SCRAM-SHA-256 the password is wrong",
        "SCRAM-SHA-256 the user does not exist",
    ];
    assert_eq!(fixture.audited_logins(), expected);
}

#[tokio::test]
async fn failed_login_leaves_time_to_read_the_error_but_allows_no_retry() {
    let (_fixture, mut silent) = connect(|_| {}).await;
    let mut retrying = silent.connect_again().await;
    let start = Instant::now();
    for client in [&mut silent, &mut retrying] {
        let response = client.log_in("PLAIN", "\0alice\0wrong").await;
        assert_eq!(response.error_code, SASL_AUTHENTICATION_FAILED);
    }
    retrying.send(0, &ApiVersionsRequest::default()).await;
    retrying.assert_closed_without_response().await;
    silent.assert_closed_without_response().await;
    assert!(start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn requests_run_as_the_user_who_logged_in() {
    for (user, expected) in [("alice", 0), ("bob", 29)] {
        let broker = TestBroker::enforcing().await;
        broker.allow("alice", Operation::Describe, Resource::topic("t"));
        let mut client = Client::logged_in(broker, user).await;
        assert_eq!(client.describe_topic().await, expected, "{user}");
    }
}

#[tokio::test]
async fn handshake_version_0_is_followed_by_messages_without_headers() {
    let (_fixture, mut client) = connect(|_| {}).await;
    let mut wrong = client.connect_again().await;
    assert_eq!(client.handshake(0, "PLAIN").await.error_code, 0);
    client.send_without_header(ALICE).await;
    assert!(client.read_frame().await.is_empty());
    assert_eq!(client.describe_topic().await, 0);
    wrong.handshake(0, "PLAIN").await;
    wrong.send_without_header("\0alice\0wrong").await;
    wrong.assert_closed_without_response().await;
}

#[tokio::test]
async fn disabled_mechanism_is_rejected_with_the_enabled_ones() {
    let (_fixture, first) =
        connect(|config| config.sasl_mechanisms = vec![SaslMechanism::Plain]).await;
    for mechanism in ["SCRAM-SHA-256", "GSSAPI", "plain"] {
        let mut client = first.connect_again().await;
        let response = client.handshake(1, mechanism).await;
        assert_eq!(response.error_code, UNSUPPORTED_SASL_MECHANISM);
        assert_eq!(response.mechanisms, [text("PLAIN")]);
        client.assert_closed_without_response().await;
    }
}

#[tokio::test]
async fn only_one_successful_api_versions_may_precede_the_handshake() {
    let (fixture, mut client) = connect(|_| {}).await;
    let mut repeating = client.connect_again().await;
    client.send(9, &metadata_request()).await;
    client.assert_closed_without_response().await;
    let cause = &fixture.audited_logins()[0];
    assert!(
        cause.contains("`security.protocol` to SASL_PLAINTEXT"),
        "{cause}"
    );
    let unknown_version = "\0\x12\0\x09\0\0\0\x07\0\0";
    repeating.send_without_header(unknown_version).await;
    assert_eq!(repeating.read_frame().await[4..6], [0, 35]);
    // Version 3 is invalid without the name of the client's software.
    let request = ApiVersionsRequest::default();
    assert_eq!(repeating.call(3, &request).await.error_code, 42);
    assert_eq!(repeating.call(0, &request).await.error_code, 0);
    repeating.send(0, &request).await;
    repeating.assert_closed_without_response().await;
}

#[tokio::test]
async fn other_requests_after_the_handshake_close_the_connection() {
    let (_fixture, mut client) = connect(|_| {}).await;
    let mut fetching = client.connect_again().await;
    client.handshake(1, "PLAIN").await;
    assert_eq!(client.describe_topic().await, ILLEGAL_SASL_STATE);
    client.assert_closed_without_response().await;
    fetching.handshake(1, "PLAIN").await;
    fetching.send(12, &fetch(12, 0)).await;
    fetching.assert_closed_without_response().await;
}

#[tokio::test]
async fn sasl_requests_outside_a_login_fail_and_keep_the_connection() {
    let logged_in = Client::logged_in(TestBroker::serving().await, "alice").await;
    for mut client in [Client::connected().await, logged_in] {
        for version in [0, 1] {
            let response = client.handshake(version, "PLAIN").await;
            assert_eq!(response.error_code, ILLEGAL_SASL_STATE);
            assert!(response.mechanisms.is_empty());
        }
        assert_eq!(
            client.authenticate(ALICE).await.error_code,
            ILLEGAL_SASL_STATE
        );
        assert_eq!(client.describe_topic().await, 0);
    }
}

#[tokio::test]
async fn plaintext_on_a_tls_listener_needs_no_login_only_during_a_migration() {
    for allows_plaintext in [true, false] {
        let fixture = LoginFixture::new();
        let config = AuthenticationConfig {
            allows_plaintext,
            ..fixture.config()
        };
        let broker = fixture.broker(SecurityProtocol::SaslSsl, config).await;
        let mut client = Client::with_broker(broker).await;
        if allows_plaintext {
            assert_eq!(
                client.handshake(1, "PLAIN").await.error_code,
                ILLEGAL_SASL_STATE
            );
            assert_eq!(client.describe_topic().await, 0);
        } else {
            client.send(9, &metadata_request()).await;
            client.assert_closed_without_response().await;
        }
    }
}

#[tokio::test]
async fn oversized_request_is_rejected_from_its_length() {
    let (fixture, mut client) = connect(|config| config.sasl_frame_bytes_max = 100).await;
    client.stream.write_u32(101).await.unwrap();
    client.assert_closed_without_response().await;
    let cause = &fixture.audited_logins()[0];
    assert!(
        cause.contains("the limit is 100 (`sasl.server.max.receive.size`)"),
        "{cause}"
    );
}

#[tokio::test]
async fn exhausted_login_budget_stops_only_large_login_requests() {
    let (fixture, mut client) = connect(|_| {}).await;
    let budget = &client.broker.kafka_listener.login_budget;
    let mut share = budget.share();
    assert!(share.grow(budget.bytes_max()));
    let mut large = client.connect_again().await;
    large.stream.write_u32(100_000).await.unwrap();
    large.assert_closed_without_response().await;
    assert!(fixture.audited_logins()[0].contains("no memory"));
    assert_eq!(client.log_in("PLAIN", ALICE).await.error_code, 0);
}

#[tokio::test]
async fn unfinished_login_times_out() {
    let (fixture, mut client) = connect(|_| {}).await;
    client.handshake(1, "PLAIN").await;
    tokio::time::pause();
    let read = timeout(Duration::from_secs(3600), client.stream.read_u8()).await;
    assert!(matches!(read, Ok(Err(_))), "{read:?}");
    assert!(fixture.audited_logins()[0].contains("30 s"));
}

#[tokio::test]
async fn bad_token_gets_a_challenge_and_then_the_error() {
    let (fixture, mut client) = connect(|_| {}).await;
    let challenge = client
        .log_in("OAUTHBEARER", &bearer(&token(1, "bob", -5_000)))
        .await;
    assert_eq!(challenge.error_code, 0);
    assert_eq!(challenge.auth_bytes, r#"{"status":"invalid_token"}"#);
    let last = client.authenticate("\x01").await;
    assert_eq!(last.error_code, SASL_AUTHENTICATION_FAILED);
    assert!(last.error_message.unwrap().contains("expired"));
    client.assert_closed_without_response().await;
    let logins = fixture.audited_logins();
    assert!(
        matches!(&logins[..], [cause] if cause.contains("expired")),
        "{logins:?}"
    );
}

#[tokio::test]
async fn token_cannot_act_under_another_authorization_id() {
    let (_fixture, mut client) = connect(|_| {}).await;
    let message = bearer(&token(1, "bob", 60_000)).replace("n,,", "n,a=admin,");
    let response = client.log_in("OAUTHBEARER", &message).await;
    assert_eq!(response.error_code, SASL_AUTHENTICATION_FAILED);
}

#[tokio::test]
async fn session_lifetime_is_the_lesser_of_the_token_and_the_setting() {
    let lifetime_max = Some(Duration::from_secs(1_000));
    let (_fixture, first) = connect(|config| config.session_lifetime_max = lifetime_max).await;
    for (token_ms, expected) in [
        (100_000, 50_000..=100_000),
        (9_000_000, 1_000_000..=1_000_000),
    ] {
        let mut client = first.connect_again().await;
        let response = client
            .log_in("OAUTHBEARER", &bearer(&token(1, "bob", token_ms)))
            .await;
        assert!(response.auth_bytes.is_empty());
        assert!(
            expected.contains(&response.session_lifetime_ms),
            "{response:?}"
        );
    }
}

/// Moves the clock forward. Real time resumes, so that no timeout fires while a test waits for a
/// socket.
async fn advance(duration: Duration) {
    tokio::time::pause();
    tokio::time::advance(duration).await;
    tokio::time::resume();
}

#[tokio::test]
async fn expired_session_allows_only_a_renewal() {
    let lifetime = Duration::from_secs(100);
    let (_fixture, mut renewing) =
        connect(|config| config.session_lifetime_max = Some(lifetime)).await;
    let mut expiring = renewing.connect_again().await;
    for client in [&mut renewing, &mut expiring] {
        assert_eq!(
            client.log_in("PLAIN", ALICE).await.session_lifetime_ms,
            100_000
        );
    }
    advance(lifetime).await;
    expiring.send(9, &metadata_request()).await;
    expiring.assert_closed_without_response().await;
    for _ in 0..2 {
        assert_eq!(
            renewing.log_in("PLAIN", ALICE).await.session_lifetime_ms,
            100_000
        );
        assert_eq!(renewing.describe_topic().await, 0);
        advance(lifetime).await;
    }
}

#[tokio::test]
async fn renewal_keeps_the_principal_and_the_mechanism_and_is_rate_limited() {
    let lifetime = Some(Duration::from_secs(100));
    let (_fixture, mut client) = connect(|config| config.session_lifetime_max = lifetime).await;
    client.broker.add_user("bob", "secret");
    let (mut other_user, mut other_mechanism) =
        (client.connect_again().await, client.connect_again().await);
    for client in [&mut client, &mut other_user, &mut other_mechanism] {
        assert_eq!(client.log_in("PLAIN", ALICE).await.error_code, 0);
    }
    let response = other_user.log_in("PLAIN", "\0bob\0secret").await;
    assert_eq!(response.error_code, SASL_AUTHENTICATION_FAILED);
    other_user.assert_closed_without_response().await;
    assert_eq!(
        other_mechanism
            .handshake(1, "SCRAM-SHA-256")
            .await
            .error_code,
        0
    );
    other_mechanism.send(9, &metadata_request()).await;
    other_mechanism.assert_closed_without_response().await;
    let start = Instant::now();
    assert_eq!(client.log_in("PLAIN", ALICE).await.error_code, 0);
    let too_soon = client.handshake(1, "PLAIN").await.error_code;
    // A busy machine may take longer than the interval, after which a renewal is allowed.
    assert!(too_soon == ILLEGAL_SASL_STATE || start.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn deleting_a_user_closes_only_their_password_connections() {
    let (_fixture, mut idle) = connect(|_| {}).await;
    let mut polling = idle.connect_again().await;
    let (mut other_user, mut with_token) = (idle.connect_again().await, idle.connect_again().await);
    idle.broker.add_user("bob", "secret");
    idle.log_in("PLAIN", ALICE).await;
    polling.log_in("PLAIN", ALICE).await;
    other_user.log_in("PLAIN", "\0bob\0secret").await;
    with_token
        .log_in("OAUTHBEARER", &bearer(&token(1, "alice", 600_000)))
        .await;
    idle.broker.add_user("alice", "changed");
    assert_eq!(idle.describe_topic().await, 0);
    polling
        .send(12, &fetch(12, 0).with_max_wait_ms(60_000))
        .await;
    idle.broker.remove_user("alice");
    idle.assert_closed_without_response().await;
    polling.assert_closed_without_response().await;
    assert_eq!(other_user.describe_topic().await, 0);
    assert_eq!(with_token.describe_topic().await, 0);
}
