//! Tests HTTP authentication, in memory and over real connections.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::StreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use trimaran_broker_ops::readiness::Phase;
use trimaran_broker_ops::security::authentication::{AuthenticationConfig, HttpScheme};
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_security::SecurityProtocol;
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind};
use trimaran_test_broker::credentials::{LoginFixture, start_listener, token};
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_transport::{
    BrowserPolicy, ClientAuth, Connector, Limits, NodeName, NodeRole, Tls, TlsSettings, bind, serve,
};

use super::test_client::TestResponse;
use crate::test_client::HttpClient;

const TIMEOUT: Duration = Duration::from_secs(20);

async fn broker(edit: impl FnOnce(&mut AuthenticationConfig)) -> (LoginFixture, TestBroker) {
    let fixture = LoginFixture::new();
    let mut config = fixture.config();
    edit(&mut config);
    let broker = fixture.broker(SecurityProtocol::Http, config).await;
    (fixture, broker)
}

fn basic(credentials: impl AsRef<[u8]>) -> String {
    format!("Basic {}", STANDARD.encode(credentials))
}

fn get(path: &str, authorization: &[&str]) -> Request<Body> {
    let mut request = Request::get(path);
    for value in authorization {
        request = request.header(header::AUTHORIZATION, *value);
    }
    request.body(Body::empty()).unwrap()
}

fn produce(authorization: &str) -> Request<Body> {
    let request = Request::post("/topics/t/")
        .header(header::CONTENT_TYPE, "application/vnd.kafka.json.v2+json")
        .header(header::AUTHORIZATION, authorization);
    let body = r#"{"records":[{"value":1,"partition":0}]}"#;
    request.body(Body::from(body)).unwrap()
}

fn produce_on_fast_path(authorization: &str) -> Request<Body> {
    let mut request = produce(authorization);
    *request.uri_mut() = "/topics/t".parse().unwrap();
    request
}

fn challenges(response: &TestResponse) -> Vec<&str> {
    let values = response
        .headers
        .get_all(header::WWW_AUTHENTICATE)
        .into_iter();
    values.map(|value| value.to_str().unwrap()).collect()
}

/// Serves the broker's client routes on a socket, and returns its address.
async fn listen(broker: &TestBroker, limits: Limits) -> String {
    let listener = bind("127.0.0.1:0", false).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(serve(
        listener,
        broker.client_routes(),
        limits,
        CancellationToken::new(),
    ));
    address
}

/// Sends a request head, and returns the head of the response.
async fn exchange(stream: &mut TcpStream, request_line: &str, headers: &str) -> String {
    let request = format!("{request_line} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(
            timeout(TIMEOUT, stream.read_u8())
                .await
                .unwrap()
                .unwrap()
                .into(),
        );
    }
    head
}

/// Returns the status of a request that needs a login and has no response body.
async fn status_on(stream: &mut TcpStream, authorization: &str) -> u16 {
    let head = exchange(
        stream,
        "HEAD /topics",
        &format!("authorization: {authorization}"),
    )
    .await;
    head[9..12].parse().unwrap()
}

async fn assert_closed(stream: &mut TcpStream) {
    let read = timeout(TIMEOUT, stream.read_to_end(&mut Vec::new()))
        .await
        .map(drop);
    assert!(read.is_ok(), "the connection is still open");
}

#[tokio::test]
async fn request_without_credentials_is_challenged_but_is_no_failed_login() {
    let (fixture, broker) = broker(|_| {}).await;
    for path in [
        "/topics",
        "/metrics",
        "/unknown",
        "/healthz/../topics",
        "/readyz/x",
    ] {
        let response = broker.get(path).await;
        assert_eq!(response.error_code(), 40101, "{path}");
        let expected = [
            r#"Basic realm="trimaran", charset="UTF-8""#,
            r#"Bearer realm="trimaran""#,
        ];
        assert_eq!(challenges(&response), expected);
    }
    assert_eq!(
        broker.post("/", "application/json", "").await.error_code(),
        40101
    );
    assert!(fixture.audited_logins().is_empty());
}

#[tokio::test]
async fn open_routes_accept_missing_and_wrong_credentials() {
    let (fixture, broker) = broker(|_| {}).await;
    for path in [
        "/",
        "/healthz",
        "/healthz/",
        "/readyz",
        "/docs",
        "/openapi.json",
        "/console/",
        "/console/topics/t/records",
        "/console/assets/main.js",
    ] {
        assert_eq!(broker.get(path).await.status, StatusCode::OK, "{path}");
    }
    for (path, status) in [
        ("/console", StatusCode::PERMANENT_REDIRECT),
        ("/consoles", StatusCode::UNAUTHORIZED),
    ] {
        assert_eq!(broker.get(path).await.status, status, "{path}");
    }
    let response = broker
        .request(get("/healthz", &[&basic("alice:wrong")]))
        .await;
    assert_eq!(response.status, StatusCode::OK);
    assert_eq!(fixture.audited_logins(), ["basic the password is wrong"]);
}

#[tokio::test]
async fn readiness_details_need_a_login_even_if_no_acl_hides_them() {
    let (_fixture, broker) = broker(|_| {}).await;
    let problem = Some("cannot reach 192.0.2.1:9093".to_owned());
    broker.app.readiness.set_phase(Phase::Metadata { problem });
    let (right, wrong) = (basic("alice:secret"), basic("alice:wrong"));
    for (request, has_details) in [
        (get("/readyz", &[]), false),
        (get("/readyz", &[&wrong]), false),
        (get("/topics", &[&wrong]), false),
        (get("/readyz", &[&right]), true),
    ] {
        let response = broker.request(request).await;
        assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(
            response.text.contains("192.0.2.1"),
            has_details,
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn connection_quota_applies_before_the_password_is_verified() {
    let (fixture, broker) = broker(|_| {}).await;
    let entity = QuotaEntity {
        ip: Some(EntityName::Default),
        ..QuotaEntity::default()
    };
    let kind = QuotaKind::ConnectionCreationRate;
    broker.edit_image(|image| image.quotas.set(&entity, kind, 0.001.try_into().ok()));
    let address = listen(&broker, Limits::default()).await;
    let mut stream = TcpStream::connect(address).await.unwrap();
    assert_eq!(status_on(&mut stream, &basic("alice:wrong")).await, 429);
    assert!(fixture.audited_logins().is_empty());
}

#[tokio::test]
async fn fast_path_and_router_both_run_as_the_user() {
    let fixture = LoginFixture::new();
    let listener = start_listener(SecurityProtocol::Http, fixture.config());
    let broker = TestBroker::enforcing().await.with_listener(listener);
    broker.add_user("alice", "secret");
    broker.allow("alice", Operation::Write, Resource::topic("t"));
    for (authorization, status) in [
        (basic("alice:secret"), 200),
        (basic("alice:wrong"), 401),
        (format!("Bearer {}", token(1, "alice", 600_000)), 200),
        (format!("Bearer {}", token(1, "bob", 600_000)), 403),
    ] {
        for request in [
            produce(&authorization),
            produce_on_fast_path(&authorization),
        ] {
            let response = broker.request(request).await;
            assert_eq!(response.status, status, "{response:?}");
        }
    }
}

#[tokio::test]
async fn handler_rejects_a_request_that_bypassed_authentication() {
    let router = TestBroker::serving().await.client_routes().router;
    let response = TestBroker::request_via(router, get("/topics", &[])).await;
    assert_eq!(response.error_code(), 40101);
}

#[tokio::test]
async fn basic_accepts_both_encodings_colons_and_any_case_of_the_scheme() {
    let (_fixture, broker) = broker(|_| {}).await;
    broker.add_user("zoë", "pä:ss:");
    let utf8 = basic("zoë:pä:ss:");
    for authorization in [
        &basic(b"zo\xeb:p\xe4:ss:"),
        &utf8,
        &utf8.replace("Basic ", "bASIC  "),
        basic("alice:secret").trim_end_matches('='),
    ] {
        let response = broker.request(get("/topics", &[authorization])).await;
        assert_eq!(response.status, StatusCode::OK, "{authorization}");
    }
}

#[tokio::test]
async fn malformed_headers_are_rejected_without_being_quoted() {
    let (fixture, broker) = broker(|config| config.http_schemes = vec![HttpScheme::Basic]).await;
    let (valid, bearer) = (
        basic("alice:secret"),
        format!("Bearer {}", token(1, "bob", 600_000)),
    );
    for headers in [
        &["hunter2"][..],
        &["hunter2 x"],
        &["Basic hunter2!"],
        &[&basic("hunter2")],
        &[&basic("hunter2:")],
        &[&bearer],
        &[&valid, &valid],
    ] {
        let response = broker.request(get("/topics", headers)).await;
        assert_eq!(response.error_code(), 40101, "{headers:?}");
        assert!(!response.text.contains("hunter2"));
    }
    let logins = fixture.audited_logins();
    assert_eq!(logins.len(), 7);
    assert!(!logins.concat().contains("hunter2"));
}

#[tokio::test]
async fn wrong_password_and_unknown_user_get_the_same_delayed_response() {
    let delay = Duration::from_millis(200);
    let (_fixture, broker) = broker(|config| config.failure_delay = delay).await;
    let start = Instant::now();
    let wrong = broker
        .request(get("/topics", &[&basic("alice:wrong")]))
        .await;
    assert!(start.elapsed() >= delay);
    let unknown = broker
        .request(get("/topics", &[&basic("nobody:wrong")]))
        .await;
    assert_eq!(wrong.error_code(), 40101);
    assert_eq!((wrong.headers, wrong.text), (unknown.headers, unknown.text));
}

#[tokio::test]
async fn bad_token_gets_401_and_missing_keys_get_503() {
    let (_fixture, broker) = broker(|_| {}).await;
    let expired = format!("Bearer {}", token(1, "bob", -5_000));
    let response = broker.request(get("/topics", &[&expired])).await;
    assert!(response.text.contains("expired"), "{response:?}");
    assert!(challenges(&response)[1].ends_with(r#"error="invalid_token""#));
    let fixture = LoginFixture::new();
    fixture.publish("");
    let broker = fixture
        .broker(SecurityProtocol::Http, fixture.config())
        .await;
    let response = broker.request(get("/topics", &[&expired])).await;
    assert_eq!(response.error_code(), 50302);
    let response = broker
        .request(get("/topics", &[&basic("alice:secret")]))
        .await;
    assert_eq!(response.status, StatusCode::OK);
}

#[tokio::test]
async fn credentials_are_ignored_without_authentication_and_in_plaintext_during_a_migration() {
    let fixture = LoginFixture::new();
    let https = async |allows_plaintext| {
        let config = AuthenticationConfig {
            allows_plaintext,
            ..fixture.config()
        };
        fixture.broker(SecurityProtocol::Https, config).await
    };
    for (broker, status) in [
        (TestBroker::serving().await, 200),
        (https(true).await, 200),
        (https(false).await, 401),
    ] {
        let response = broker
            .request(get("/topics", &[&basic("alice:wrong")]))
            .await;
        assert_eq!(response.status, status);
    }
}

#[tokio::test]
async fn connection_logs_each_credential_once_and_notices_a_changed_password() {
    let (fixture, broker) = broker(|_| {}).await;
    broker.add_user("bob", "secret");
    let mut stream = TcpStream::connect(listen(&broker, Limits::default()).await)
        .await
        .unwrap();
    for _ in 0..3 {
        assert_eq!(status_on(&mut stream, &basic("alice:secret")).await, 200);
        assert_eq!(status_on(&mut stream, &basic("bob:secret")).await, 200);
        assert_eq!(status_on(&mut stream, &basic("alice:secreT")).await, 401);
    }
    let expected = [
        "basic User:alice",
        "basic User:bob",
        "basic the password is wrong",
    ];
    assert_eq!(fixture.audited_logins(), expected);
    let without_credentials = exchange(&mut stream, "HEAD /topics", "accept: */*").await;
    assert!(without_credentials.starts_with("HTTP/1.1 401"));
    broker.add_user("alice", "changed");
    assert_eq!(status_on(&mut stream, &basic("alice:secret")).await, 401);
}

#[tokio::test]
async fn deleting_a_user_closes_their_idle_connections_and_streams() {
    let (_fixture, broker) = broker(|_| {}).await;
    broker.add_user("bob", "secret");
    let address = listen(&broker, Limits::default()).await;
    let connect = async || TcpStream::connect(&address).await.unwrap();
    let (mut idle, mut streaming, mut proxy) = (connect().await, connect().await, connect().await);
    let (alice, bob) = (basic("alice:secret"), basic("bob:secret"));
    for authorization in [&alice, &bob, &alice] {
        assert_eq!(status_on(&mut idle, authorization).await, 200);
    }
    for authorization in [&alice, &bob] {
        assert_eq!(status_on(&mut proxy, authorization).await, 200);
    }
    let request_line = format!("POST /v3/clusters/{}/topics/t/records", cluster_id());
    let headers = format!(
        "authorization: {alice}\r\ncontent-type: application/json\r\ntransfer-encoding: chunked"
    );
    let head = exchange(&mut streaming, &request_line, &headers).await;
    assert!(head.starts_with("HTTP/1.1 200"), "{head}");
    broker.remove_user("alice");
    assert_closed(&mut idle).await;
    assert_closed(&mut streaming).await;
    assert_eq!(status_on(&mut proxy, &bob).await, 200);
    assert_eq!(status_on(&mut proxy, &alice).await, 401);
}

#[tokio::test]
async fn expired_token_aborts_a_stream() {
    let (_fixture, broker) = broker(|_| {}).await;
    let endless = futures_util::stream::pending::<std::io::Result<Vec<u8>>>();
    let request = Request::post(format!("/v3/clusters/{}/topics/t/records", cluster_id()))
        .header(header::CONTENT_TYPE, "application/json")
        .header(
            header::AUTHORIZATION,
            format!("Bearer {}", token(1, "bob", 20_000)),
        );
    let request = request.body(Body::from_stream(endless)).unwrap();
    let response = broker.client_routes().oneshot(request).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    tokio::time::pause();
    let first = response.into_body().into_data_stream().next().await;
    assert_eq!(
        first.unwrap().unwrap_err().to_string(),
        "the token has expired"
    );
}

#[tokio::test]
async fn allowed_origin_can_send_credentials_and_read_a_challenge() {
    let (_fixture, broker) = broker(|_| {}).await;
    let limits = Limits {
        browser_policy: std::sync::Arc::new(BrowserPolicy {
            origins: vec!["https://app.example".parse().unwrap()],
            ..BrowserPolicy::default()
        }),
        ..Limits::default()
    };
    let mut stream = TcpStream::connect(listen(&broker, limits).await)
        .await
        .unwrap();
    let origin = "origin: https://app.example";
    let preflight = format!(
        "{origin}\r\naccess-control-request-method: GET\r\naccess-control-request-headers: authorization"
    );
    let head = exchange(&mut stream, "OPTIONS /topics", &preflight).await;
    assert!(
        head.contains("access-control-allow-headers: authorization"),
        "{head}"
    );
    let head = exchange(&mut stream, "HEAD /topics", origin).await;
    assert!(
        head.starts_with("HTTP/1.1 401") && head.contains(origin),
        "{head}"
    );
}

/// Serves the broker over TLS. Returns the address, and a client whose certificate names `broker-2`.
async fn listen_with_tls(broker: &TestBroker) -> (String, Connector) {
    let authority = Authority::create("test", valid_for_days(1)).unwrap();
    let settings = |id| {
        let issued = authority.issue_node(&[NodeName::broker(id)], &[], valid_for_days(1));
        TlsSettings::from_pem(
            &issued.unwrap().keystore_pem(),
            Some(authority.certificate_pem()),
        )
    };
    let mut server = settings(1);
    server.client_auth = ClientAuth::Requested;
    let limits = Limits {
        tls: Some(Tls::load(&server).unwrap()),
        ..Limits::default()
    };
    let client = Tls::load_for_node(&settings(2), NodeName::broker(2)).unwrap();
    let connector = Connector::new(TIMEOUT).with_tls(Some(client), NodeRole::Broker);
    (listen(broker, limits).await, connector)
}

#[tokio::test]
async fn certificate_logs_in_unless_the_request_has_credentials() {
    for http_schemes in [vec![HttpScheme::Basic], Vec::new()] {
        let fixture = LoginFixture::new();
        let config = AuthenticationConfig {
            http_schemes,
            principal_mapping: "RULE:^.*CN=([^,]*).*$/$1/".parse().unwrap(),
            allows_plaintext: true,
            ..fixture.config()
        };
        let broker = fixture.broker(SecurityProtocol::Https, config).await;
        let (address, connector) = listen_with_tls(&broker).await;
        let send = async |authorization: &[&str]| {
            let request = get("/v3/clusters", authorization);
            connector
                .send(&address, request, Some(TIMEOUT))
                .await
                .unwrap()
        };
        let body = Body::from_stream(send(&[]).await.into_body());
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        let text = String::from_utf8_lossy(&body);
        assert!(text.contains(r#""self":"https://"#), "{text}");
        assert_eq!(fixture.audited_logins(), ["certificate User:broker-2"]);
        assert_eq!(send(&[&basic("alice:wrong")]).await.status(), 401);
    }
}
