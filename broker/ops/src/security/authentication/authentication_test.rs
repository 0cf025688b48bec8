//! Tests the verification of passwords, tokens and certificates, and the fetching of keys.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use tokio_util::sync::CancellationToken;
use trimaran_security::scram::CredentialError;
use trimaran_transport::{Limits, bind, serve};

use super::*;
use crate::test_broker::credentials::{LoginFixture, key_set, start_listener, token};
use crate::test_broker::{TestBroker, open_listener};

const HOUR_MS: i64 = 3_600_000;

fn with_tokens(
    fixture: &LoginFixture,
    edit: impl FnOnce(&mut TokenConfig),
) -> Arc<ListenerSecurity> {
    let mut config = fixture.config();
    edit(config.tokens.as_mut().unwrap());
    start_listener(SecurityProtocol::Http, config)
}

async fn verify(listener: &ListenerSecurity, key_id: u8) -> Result<Arc<Login>, LoginError> {
    let token = Secret::new(token(key_id, "bob", HOUR_MS));
    listener.verify_token(&token).await
}

fn unknown_key(key_id: &str) -> LoginError {
    TokenError::UnknownKey(key_id.to_owned()).into()
}

async fn wait_until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let result = tokio::time::timeout(Duration::from_secs(30), polling).await;
    result.expect("the condition holds in time");
}

#[tokio::test]
async fn cached_password_is_valid_only_while_the_credential_is_unchanged() {
    let (broker, listener) = (
        TestBroker::serving().await,
        open_listener(SecurityProtocol::Http),
    );
    let verify =
        |password| listener.verify_password(&broker.app.logins, "alice", Secret::new(password));
    broker.add_user("alice", "old");
    let login = verify("old").await.unwrap();
    assert_eq!(login.principal, Principal::user("alice"));
    broker.add_user("bob", "other");
    assert!(Arc::ptr_eq(&login, &verify("old").await.unwrap()));
    assert!(listener.is_current(&broker.app.logins, &login));
    broker.add_user("alice", "new");
    assert!(!listener.is_current(&broker.app.logins, &login));
    let wrong = verify("old").await.unwrap_err();
    assert_eq!(wrong, CredentialError::WrongPassword.into());
    verify("new").await.unwrap();
    broker.remove_user("alice");
    let unknown = verify("new").await.unwrap_err();
    assert_eq!(unknown, CredentialError::UnknownUser.into());
    assert_eq!(unknown.client_message(), wrong.client_message());
}

#[tokio::test]
async fn broker_that_is_not_ready_does_not_call_a_password_wrong() {
    let (broker, listener) = (
        TestBroker::starting().await,
        open_listener(SecurityProtocol::Http),
    );
    let verified = listener.verify_password(&broker.app.logins, "alice", Secret::new("secret"));
    assert!(matches!(verified.await, Err(LoginError::NotReady(_))));
}

#[tokio::test]
async fn unknown_key_causes_one_fetch_and_a_withdrawn_key_ends_cached_tokens() {
    let (fixture, broker) = (LoginFixture::new(), TestBroker::serving().await);
    let listener = with_tokens(&fixture, |_| {});
    let old_token = Secret::new(token(1, "bob", HOUR_MS));
    let old_login = listener.verify_token(&old_token).await.unwrap();
    let cached = listener.verify_token(&old_token).await.unwrap();
    assert!(Arc::ptr_eq(&old_login, &cached));
    fixture.publish(&key_set(&[2]));
    assert_eq!(verify(&listener, 2).await.unwrap().principal.name(), "bob");
    assert!(!listener.is_current(&broker.app.logins, &old_login));
    fixture.publish(&key_set(&[1, 2]));
    let within_rate_limit = listener.verify_token(&old_token).await;
    assert_eq!(within_rate_limit.unwrap_err(), unknown_key("1"));
}

#[tokio::test]
async fn failed_refresh_keeps_the_keys_and_is_a_problem_until_the_next_success() {
    let (fixture, broker) = (LoginFixture::new(), TestBroker::serving().await);
    let listener = with_tokens(&fixture, |tokens| {
        tokens.refresh_interval = Duration::from_millis(5);
    });
    let login = verify(&listener, 1).await.unwrap();
    fixture.publish("<html>");
    wait_until(|| listener.jwks_problem().is_some()).await;
    let problem = listener.jwks_problem().unwrap();
    assert!(
        problem.has_keys && problem.cause.contains("jwks_uri"),
        "{problem:?}"
    );
    verify(&listener, 1).await.unwrap();
    fixture.publish(&key_set(&[1]));
    wait_until(|| listener.jwks_problem().is_none()).await;
    assert!(listener.is_current(&broker.app.logins, &login));
}

#[tokio::test]
async fn endpoint_that_does_not_respond_fails_logins_before_the_fetch_times_out() {
    let silent = bind("127.0.0.1:0", false).await.unwrap();
    let url = format!("http://{}/keys", silent.local_addr().unwrap());
    let listener = with_tokens(&LoginFixture::new(), |tokens| {
        tokens.jwks_url = url.parse().unwrap();
    });
    assert_eq!(
        verify(&listener, 1).await.unwrap_err(),
        LoginError::KeysUnavailable
    );
    assert_eq!(listener.jwks_problem(), None);
    drop(silent);
    wait_until(|| {
        listener
            .jwks_problem()
            .is_some_and(|problem| !problem.has_keys)
    })
    .await;
}

#[tokio::test]
async fn invented_key_ids_do_not_flood_the_endpoint() {
    let fetches = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&fetches);
    let respond = move || {
        counter.fetch_add(1, Ordering::Relaxed);
        std::future::ready(key_set(&[1]))
    };
    let socket = bind("127.0.0.1:0", false).await.unwrap();
    let url = format!("http://{}/keys", socket.local_addr().unwrap());
    let routes = Router::new().route("/keys", get(respond));
    tokio::spawn(serve(
        socket,
        routes,
        Limits::default(),
        CancellationToken::new(),
    ));
    let listener = with_tokens(&LoginFixture::new(), |tokens| {
        tokens.jwks_url = url.parse().unwrap();
    });
    verify(&listener, 1).await.unwrap();
    for key_id in 2..10 {
        let error = verify(&listener, key_id).await.unwrap_err();
        assert_eq!(error, unknown_key(&key_id.to_string()));
    }
    assert_eq!(fetches.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn token_within_the_clock_skew_lives_until_the_tolerance_ends() {
    let fixture = LoginFixture::new();
    let listener = with_tokens(&fixture, |tokens| {
        tokens.rules.clock_skew = Duration::from_secs(600);
    });
    for (lifetime_ms, expected_seconds) in [(100_000, 70..=100), (-100_000, 470..=500)] {
        let token = Secret::new(token(1, "bob", lifetime_ms));
        let lifetime = listener.verify_token(&token).await.unwrap().lifetime();
        assert!(
            expected_seconds.contains(&lifetime.unwrap().as_secs()),
            "{lifetime:?}"
        );
    }
}

#[test]
fn certificate_without_a_matching_rule_is_rejected() {
    let config = AuthenticationConfig {
        principal_mapping: "RULE:^CN=(.*),O=Corp$/$1/".parse().unwrap(),
        ..AuthenticationConfig::default()
    };
    let listener = ListenerSecurity::new("SSL", SecurityProtocol::Ssl, config);
    let login = listener.verify_certificate("CN=carol,O=Corp").unwrap();
    assert_eq!(login.principal, Principal::user("carol"));
    let error = listener.verify_certificate("CN=carol\n").unwrap_err();
    assert!(
        error.to_string().ends_with(r"subject 'CN=carol\n'"),
        "{error}"
    );
}

#[tokio::test]
async fn logins_are_counted_by_listener_mechanism_and_result() {
    let (broker, listener) = (
        TestBroker::serving().await,
        open_listener(SecurityProtocol::Http),
    );
    let (principal, error) = (Principal::user("alice"), LoginError::Overloaded);
    for result in [Ok(&principal), Err(&error), Err(&error)] {
        listener.record_login(&broker.app.logins, "basic", LoginClient::default(), result);
    }
    let register =
        |registry: &mut Registry| ListenerSecurity::register_metrics(&[listener], registry);
    let page = broker.app.status.metrics.text(register);
    let series = r#"trimaran_broker_logins_total{listener="HTTP",mechanism="basic""#;
    for sample in [r#"result="success"} 1"#, r#"result="failure"} 2"#] {
        assert!(page.contains(&format!("{series},{sample}")), "{page}");
    }
}
