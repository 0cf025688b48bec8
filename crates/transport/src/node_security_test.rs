//! Tests which callers count as nodes if their credentials name none.

use axum::Router;
use axum::routing::get;
use http::Request;
use tokio_util::sync::CancellationToken;
use trimaran_certificates::{NodeRole, valid_for_days};
use trimaran_security::{NodeLogin, Principal, Secret};

use super::*;
use crate::tls::fixture::{LONG, Pki, V1_KEYSTORE};
use crate::{Body, Connector};

fn load(tls: Option<&TlsSettings>, trust: &NodeTrust) -> NodeSecurity {
    NodeSecurity::load(tls, Some(trust), NodeName::broker(1)).unwrap()
}

/// Returns whether `server` takes `client` for a node, or the reason why the client cannot connect.
async fn is_admitted(server: &NodeSecurity, client: &NodeSecurity) -> Result<bool, String> {
    let security = server.clone();
    let handler = async move |peer: Peer| match security.caller(&peer) {
        Caller::AnyNode => http::StatusCode::OK,
        _ => http::StatusCode::FORBIDDEN,
    };
    let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (limits, stop) = (server.protect(Limits::default()), CancellationToken::new());
    let _stop = stop.clone().drop_guard();
    let router = Router::new().route("/", get(handler));
    tokio::spawn(crate::serve(listener, router, limits, stop));
    let connector = Connector::new(LONG).secured(client, NodeRole::Broker);
    let request = Request::get("/").body(Body::empty()).unwrap();
    match connector.send(&address, request, Some(LONG)).await {
        Ok(response) => Ok(response.status().is_success()),
        Err(error) => Err(error.to_string()),
    }
}

fn logging_in(user: &str, password: &str) -> NodeTrust {
    let others = ["alice", "second"].map(|name| (name.to_owned(), Secret::new(name)));
    NodeTrust {
        super_users: [Principal::user("second")].into(),
        login: Some(NodeLogin {
            user: user.to_owned(),
            password: Secret::new(password),
            other_users: others.into(),
        }),
        ..NodeTrust::default()
    }
}

#[tokio::test]
async fn only_the_own_user_and_super_users_log_in_as_nodes() {
    let keystore = TlsSettings::from_pem(V1_KEYSTORE, Some(V1_KEYSTORE));
    for tls in [None, Some(&keystore)] {
        let server = load(tls, &logging_in("a,b=c", "pässword"));
        for (user, password) in [("a,b=c", "pässword"), ("second", "second")] {
            let client = load(tls, &logging_in(user, password));
            assert_eq!(is_admitted(&server, &client).await, Ok(true));
        }
        for (user, password) in [("a,b=c", "wrong"), ("alice", "alice"), ("nobody", "")] {
            let client = load(tls, &logging_in(user, password));
            let error = is_admitted(&server, &client).await.unwrap_err();
            assert!(error.contains("rejected the login"), "{error}");
        }
        let without_login = load(tls, &NodeTrust::default());
        assert_eq!(is_admitted(&server, &without_login).await, Ok(false));
        let error = is_admitted(&without_login, &server).await.unwrap_err();
        assert!(error.contains("accepts no login"), "{error}");
    }
}

#[tokio::test]
async fn ordinary_certificates_need_the_own_subject_or_that_of_a_super_user() {
    let pki = Pki::new();
    let settings = |name| {
        let issued = pki.0.issue_client(name, valid_for_days(1)).unwrap();
        TlsSettings::from_pem(&issued.keystore_pem(), Some(pki.0.certificate_pem()))
    };
    let mut trust = NodeTrust {
        super_users: [Principal::user("CN=second")].into(),
        skips_host_check: true,
        ..NodeTrust::default()
    };
    let server = load(Some(&settings("first")), &trust);
    for (name, expected) in [("first", true), ("second", true), ("alice", false)] {
        let client = load(Some(&settings(name)), &trust);
        assert_eq!(is_admitted(&server, &client).await, Ok(expected), "{name}");
    }
    trust.skips_host_check = false;
    let error = is_admitted(&server, &load(Some(&settings("second")), &trust)).await;
    assert!(error.unwrap_err().contains("does not name 127.0.0.1"));
    let foreign = TlsSettings::from_pem(V1_KEYSTORE, Some(V1_KEYSTORE));
    let error = is_admitted(&server, &load(Some(&foreign), &trust)).await;
    assert!(error.unwrap_err().contains("the peer's certificate"));
}

#[tokio::test]
async fn node_with_a_named_certificate_admits_no_ordinary_one() {
    let pki = Pki::new();
    let trust = NodeTrust {
        admits_everyone: true,
        ..NodeTrust::default()
    };
    let server = load(Some(&pki.settings("broker-1")), &trust);
    let keystore = pki.client_keystore(valid_for_days(1));
    let client = TlsSettings::from_pem(&keystore, Some(pki.0.certificate_pem()));
    let client = load(Some(&client), &trust);
    assert_eq!(is_admitted(&server, &client).await, Ok(false));
}
