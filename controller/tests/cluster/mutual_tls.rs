//! Tests a quorum with mutual TLS: who may use each route, who sees credentials, what is audited, and
//! the migration from plaintext.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::{Client, Method, RequestBuilder};
use serde_json::{Value, json};
use tempfile::TempDir;
use trimaran_api::body::to_msgpack;
use trimaran_api::client::{ClientSecurity, secure_http_client};
use trimaran_api::controller::{SNAPSHOT_STREAM, SecurityChanges, UserChange};
use trimaran_api::headers;
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_controller::Controller;
use trimaran_security::users::{ScramCredential, ScramMechanism};

use crate::support::{
    Cluster, broker_addresses, eventually, http, listeners, registration, send_request,
};

/// The caller that presents no certificate.
const NOBODY: &str = "nobody";
/// `alice` is an ordinary client, and `operator` is a super user.
const EVERYONE: &[&str] = &[
    NOBODY,
    "alice",
    "operator",
    "broker-1",
    "broker-2",
    "controller-1",
    "controller-2",
];
const CERTIFIED: &[&str] = EVERYONE.split_at(1).1;
const NODES_AND_OPERATOR: &[&str] = EVERYONE.split_at(2).1;

/// Every route with the callers that may use it, if the request claims to come from node 1.
const ROUTES: &[(&str, &str, &[&str])] = &[
    ("GET", "/healthz", EVERYONE),
    ("GET", "/readyz", EVERYONE),
    ("GET", "/metrics", CERTIFIED),
    ("GET", "/v1/bootstrap", NODES_AND_OPERATOR),
    ("GET", "/v1/cluster", NODES_AND_OPERATOR),
    ("GET", "/v1/quorum", NODES_AND_OPERATOR),
    ("GET", "/v1/brokers", NODES_AND_OPERATOR),
    ("GET", "/v1/can-stop", NODES_AND_OPERATOR),
    ("GET", "/v1/topics", NODES_AND_OPERATOR),
    ("GET", "/v1/topics/a", NODES_AND_OPERATOR),
    ("POST", "/v1/rebalance", NODES_AND_OPERATOR),
    ("GET", "/v1/features", NODES_AND_OPERATOR),
    ("GET", "/v1/metadata/log", NODES_AND_OPERATOR),
    ("GET", "/v1/metadata/snapshot", NODES_AND_OPERATOR),
    ("GET", "/v1/metadata/get", NODES_AND_OPERATOR),
    ("GET", "/v1/metadata/get/users", NODES_AND_OPERATOR),
    ("POST", "/v1/quorum/transfer", NODES_AND_OPERATOR),
    ("POST", "/v1/quorum/add", NODES_AND_OPERATOR),
    ("POST", "/v1/quorum/remove", NODES_AND_OPERATOR),
    ("POST", "/v1/brokers/remove", NODES_AND_OPERATOR),
    ("POST", "/v1/broker-configs", NODES_AND_OPERATOR),
    ("POST", "/v1/group-configs", NODES_AND_OPERATOR),
    ("POST", "/v1/client-metrics-configs", NODES_AND_OPERATOR),
    ("POST", "/v1/topics", NODES_AND_OPERATOR),
    ("DELETE", "/v1/topics/a", NODES_AND_OPERATOR),
    ("POST", "/v1/topics/a/configs", NODES_AND_OPERATOR),
    ("POST", "/v1/topics/a/partitions", NODES_AND_OPERATOR),
    ("POST", "/v1/reassignments", NODES_AND_OPERATOR),
    ("POST", "/v1/leaders", NODES_AND_OPERATOR),
    ("POST", "/v1/features", NODES_AND_OPERATOR),
    ("POST", "/v1/security", NODES_AND_OPERATOR),
    ("GET", "/v1/support/nodes", NODES_AND_OPERATOR),
    ("GET", "/v1/support/report", NODES_AND_OPERATOR),
    ("GET", "/v1/log-levels", NODES_AND_OPERATOR),
    ("POST", "/v1/log-levels", NODES_AND_OPERATOR),
    ("POST", "/v1/deleted-topics/a/undelete", NODES_AND_OPERATOR),
    ("DELETE", "/v1/deleted-topics/a", NODES_AND_OPERATOR),
    ("POST", "/v1/deferred-markers", &["broker-1", "broker-2"]),
    ("POST", "/v1/schemas", &["broker-1", "broker-2"]),
    ("POST", "/v1/remote-changes", &["broker-1", "broker-2"]),
    ("POST", "/v1/mirror-changes", &["broker-1", "broker-2"]),
    ("POST", "/v1/brokers", &["broker-1"]),
    ("POST", "/v1/brokers/heartbeat", &["broker-1"]),
    ("POST", "/v1/partitions/alter", &["broker-1"]),
    ("POST", "/v1/producer-ids", &["broker-1"]),
    ("GET", "/v1/brokers/1/session?broker_epoch=0", &["broker-1"]),
    ("POST", "/v1/bootstrap", &["controller-1"]),
    ("POST", "/raft/append", &["controller-1"]),
    ("POST", "/raft/vote", &["controller-1"]),
    ("POST", "/raft/pre-vote", &["controller-1"]),
    ("POST", "/raft/snapshot", &["controller-1"]),
    ("POST", "/raft/transfer-leader", &["controller-1"]),
    ("GET", "/raft/presence", &["controller-1"]),
];

/// A certificate authority, and a directory with the keystores of all callers and the audit logs.
struct Certificates {
    authority: Authority,
    directory: TempDir,
}

impl Certificates {
    fn create() -> Self {
        let authority = Authority::create("test authority", valid_for_days(100)).unwrap();
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        fs::write(directory.path().join("ca.pem"), authority.certificate_pem()).unwrap();
        let certificates = Self {
            authority,
            directory,
        };
        for name in CERTIFIED.iter().chain(&["controller-3"]) {
            certificates.issue(name, 10);
        }
        certificates
    }

    /// Writes the keystore of a node or a client.
    fn issue(&self, name: &str, days: u32) {
        let validity = valid_for_days(days);
        let issued = match name.parse() {
            Ok(node) => self
                .authority
                .issue_node(&[node], &["127.0.0.1".to_owned()], validity),
            Err(_) => self.authority.issue_client(name, validity),
        };
        self.write(&format!("{name}.pem"), &issued.unwrap().keystore_pem());
    }

    fn write(&self, file: &str, content: &str) {
        fs::write(self.directory.path().join(file), content).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap()
    }

    fn settings(&self) -> String {
        let directory = self.directory.path().display();
        format!(
            "ssl.keystore.location = '{directory}/controller-{{id}}.pem'\n\
             ssl.truststore.location = '{directory}/ca.pem'\n\
             audit.log = '{directory}/audit-{{id}}.log'\n\
             ssl.principal.mapping.rules = 'RULE:^CN=([^,]*).*$/$1/'\n\
             super.users = 'User:operator'\n"
        )
    }

    fn client(&self, caller: &str) -> Client {
        let security = ClientSecurity {
            ca_pem: Some(self.read("ca.pem")),
            identity_pem: (caller != NOBODY).then(|| self.read(&format!("{caller}.pem"))),
            ..ClientSecurity::default()
        };
        secure_http_client(Duration::from_secs(5), &security).unwrap()
    }

    /// Starts a quorum whose own client is the operator.
    async fn start_cluster(&self, count: usize) -> Cluster {
        Cluster::start_with_client(count, &self.settings(), "https", self.client("operator")).await
    }

    fn audit_events(&self, index: usize) -> Vec<Value> {
        let text = self.read(&format!("audit-{}.log", index + 1));
        text.lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

/// Builds a request to controller `index` with the identity headers of one from controller 1.
fn request(
    cluster: &Cluster,
    client: &Client,
    index: usize,
    method: &str,
    path: &str,
) -> RequestBuilder {
    let method = Method::from_bytes(method.as_bytes()).unwrap();
    cluster
        .with_cluster_id(client.request(method, cluster.url(index, path)))
        .header("trimaran-source-node", "controller-1")
        .header(headers::TARGET_NODE, format!("controller-{}", index + 1))
        .header(
            "trimaran-target-directory",
            cluster.property(index, "directory.id").unwrap(),
        )
        .header("trimaran-raft-format", "1")
}

/// Returns a body that names node 1 as its sender. Routes that need no sender get an invalid one, so
/// that they change nothing.
async fn body_for(path: &str) -> Value {
    const ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";
    match path {
        "/v1/brokers" => registration(1, broker_addresses(1).await[0]),
        "/v1/brokers/heartbeat" => json!({
            "broker_id": 1, "broker_epoch": 0, "metadata_end": 0, "want_fence": false,
            "want_shutdown": false,
        }),
        "/v1/partitions/alter" => json!({ "broker_id": 1, "broker_epoch": 0, "partitions": [] }),
        "/v1/producer-ids" => json!({ "broker_id": 1, "broker_epoch": 0 }),
        "/v1/bootstrap" => {
            let voter =
                |id| json!({ "controller_id": id, "address": "127.0.0.1:1", "directory_id": ID });
            json!({ "cluster_id": ID, "voters": [voter(2), voter(1)] })
        }
        _ => json!("invalid"),
    }
}

fn create_user(salt: &[u8]) -> Value {
    let mechanism = ScramMechanism::Sha256;
    let credential = ScramCredential::from_salted_password(mechanism, b"p", salt.to_vec(), 4_096);
    json!(SecurityChanges {
        users: vec![UserChange {
            name: "bob".to_owned(),
            upserts: vec![(mechanism, credential)],
            ..UserChange::default()
        }],
        ..SecurityChanges::default()
    })
}

#[test]
fn every_route_of_the_router_has_a_row() {
    let source = include_str!("../../src/http/router.rs");
    let handlers = [", get(", ", post(", ", put(", ", patch(", ", delete("];
    let count: usize = handlers
        .iter()
        .map(|handler| source.matches(handler).count())
        .sum();
    assert_eq!(count, ROUTES.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn each_route_admits_exactly_its_callers() {
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(3).await;
    for caller in EVERYONE {
        let client = certificates.client(caller);
        for (method, path, allowed) in ROUTES {
            let mut request = request(&cluster, &client, 2, method, path);
            if *method == "POST" {
                request = request.json(&body_for(path).await);
            }
            let response = request.send().await.unwrap();
            let status = response.status().as_u16();
            let expected = match *caller {
                _ if allowed.contains(caller) => None,
                NOBODY => Some(401),
                _ => Some(403),
            };
            let denial = Some(status).filter(|status| [401, 403].contains(status));
            assert_eq!(
                denial, expected,
                "{caller}: {method} {path} returned {status}"
            );
            assert_ne!(status, 405, "{method} {path}");
            if *caller == NOBODY {
                assert!(!response.headers().contains_key(headers::CONTROLLER_LEADER));
            }
        }
    }
    let plaintext = http().get(format!("http://{}/v1/quorum", cluster.addresses[2]));
    assert_ne!(send_request(plaintext).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn health_check_reveals_the_cluster_id_only_to_a_caller_with_a_certificate() {
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(1).await;
    cluster.leader().await;
    let cluster_id = cluster.property(0, "cluster.id").unwrap();
    for (caller, is_revealed) in [(NOBODY, false), ("operator", true)] {
        let request = certificates.client(caller).get(cluster.url(0, "/healthz"));
        let (status, body) = send_request(request.header(headers::CLUSTER_ID, "other")).await;
        assert_eq!(status, 409, "{body}");
        assert_eq!(
            body.to_string().contains(&cluster_id),
            is_revealed,
            "{body}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_controller_may_forward_the_request_of_a_broker() {
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(3).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let body = body_for("/v1/brokers").await;
    let register = |caller, index| {
        request(
            &cluster,
            &certificates.client(caller),
            index,
            "POST",
            "/v1/brokers",
        )
        .json(&body)
    };
    let (status, response) = send_request(register("broker-1", follower)).await;
    assert_eq!(status, 200, "{response}");
    for caller in ["broker-2", "operator"] {
        let forged = register(caller, leader).header(headers::FORWARDED, "1");
        assert_eq!(send_request(forged).await.0, 403, "{caller}");
    }
    let (_, denial) = send_request(register("broker-2", follower)).await;
    assert_eq!(
        denial["message"],
        "\"/v1/brokers\" requires the certificate of broker-1, but the caller presented that of broker-2"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_cannot_send_the_vote_of_another() {
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(3).await;
    let client = certificates.client("controller-1");
    for (sender, expected) in [(1, 200), (2, 403)] {
        // Term 0 is stale, so Raft ignores the messages that pass.
        let vote = |committed| json!({ "leader_id": { "term": 0, "voted_for": sender }, "committed": committed });
        let candidacy = json!({ "vote": vote(false), "last_log_id": null });
        let append = json!({ "vote": vote(true), "prev_log_id": null, "entries": [], "leader_commit": null });
        let transfer = json!({ "from_leader": vote(true), "to_node_id": 1, "last_log_id": null });
        for (path, body) in [
            ("/raft/vote", &candidacy),
            ("/raft/pre-vote", &candidacy),
            ("/raft/append", &append),
            ("/raft/transfer-leader", &transfer),
        ] {
            let request =
                request(&cluster, &client, 2, "POST", path).body(to_msgpack(body).unwrap());
            let (status, response) = send_request(request).await;
            assert_eq!(status, expected, "{path} from {sender}: {response}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn controller_does_not_accept_the_certificate_of_another_controller() {
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(2).await;
    let add = json!({ "controller_id": 3, "address": format!("localhost:{}", cluster.addresses[1].port()) });
    let (_, rejection) = cluster.post(0, "/v1/quorum/add", &add).await;
    assert!(
        rejection.to_string().contains("no controller responds"),
        "{rejection}"
    );

    certificates.write("controller-2.pem", &certificates.read("controller-1.pem"));
    let listener = listeners(1).await.remove(0);
    let error = Controller::start_on(cluster.config(1), listener)
        .await
        .err()
        .unwrap();
    assert!(
        error.needs_operator() && error.to_string().contains("controller-2"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_are_blank_unless_a_node_asks_for_them() {
    // MessagePack stores these bytes unchanged, and JSON as a list of numbers.
    const SALT: &[u8] = b"a recognisable salt";
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(3).await;
    let follower = cluster.follower().await;
    let (status, changed) = cluster
        .post(follower, "/v1/security", &create_user(SALT))
        .await;
    assert_eq!(status, 200, "{changed}");
    let index = changed["index"].as_u64().unwrap();
    eventually("the follower has applied the change", || async {
        (cluster.applied_end(follower).await > index).then_some(())
    })
    .await;
    let (json, earlier) = (
        "application/json",
        format!("/v1/metadata/snapshot?at={index}"),
    );
    let views = [
        ("/v1/metadata/log?from=0", json, true),
        ("/v1/metadata/log?from=0", headers::MSGPACK, true),
        ("/v1/metadata/snapshot", json, true),
        ("/v1/metadata/snapshot", SNAPSHOT_STREAM, true),
        (earlier.as_str(), json, true),
        ("/v1/metadata/get", json, false),
    ];
    for (caller, asks, is_entitled) in [
        ("broker-1", true, true),
        ("broker-1", false, false),
        ("operator", true, false),
    ] {
        let client = certificates.client(caller);
        for (path, accept, can_hold_credentials) in views {
            let mut request = client
                .get(cluster.url(follower, path))
                .header("accept", accept);
            if asks {
                request = request.header(headers::WITH_CREDENTIALS, "1");
            }
            let body = request.send().await.unwrap().bytes().await.unwrap();
            let has = |part: &[u8]| body.windows(part.len()).any(|window| window == part);
            assert!(has(b"bob"), "{caller}: {path}");
            let has_salt = has(SALT) || has(json!(SALT).to_string().as_bytes());
            assert_eq!(
                has_salt,
                is_entitled && can_hold_credentials,
                "{caller}: {path} as {accept}"
            );
        }
    }
    let malformed = json!({ "users": [{ "name": "bob", "upserts": "hunter2" }] });
    let (status, rejection) = cluster.post(follower, "/v1/security", &malformed).await;
    assert!(
        status == 400 && !rejection.to_string().contains("hunter2"),
        "{rejection}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_log_has_denials_failed_handshakes_and_direct_changes() {
    let certificates = Certificates::create();
    let mut cluster = certificates.start_cluster(2).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let change = |caller| {
        let request = certificates
            .client(caller)
            .post(cluster.url(follower, "/v1/security"));
        send_request(
            request
                .header(headers::CLIENT_CONTEXT, "x")
                .json(&create_user(b"salt")),
        )
    };
    for (caller, expected) in [("alice", 403), ("broker-1", 200), ("operator", 200)] {
        assert_eq!(change(caller).await.0, expected, "{caller}");
    }
    send_request(http().get(format!("http://{}/healthz", cluster.addresses[follower]))).await;
    eventually("the failed handshake is recorded", || async {
        let text = certificates.read(&format!("audit-{}.log", follower + 1));
        text.contains("login_failed").then_some(())
    })
    .await;
    cluster.stop(follower).await;
    cluster.stop(leader).await;
    let decisions = |index| {
        let events = certificates.audit_events(index).into_iter();
        let events = events.filter(|event| event["event"] != "login_failed");
        let summary = |it: Value| {
            json!([
                it["event"],
                it["principal"],
                it["path"],
                it["outcome"],
                it["details"]["users"]
            ])
        };
        events.map(summary).collect::<Vec<_>>()
    };
    let expected = [
        json!(["denied", "User:alice", "/v1/security", null, null]),
        json!([
            "change",
            "User:operator",
            "/v1/security",
            "success",
            ["bob"]
        ]),
    ];
    assert_eq!(decisions(follower), expected);
    assert_eq!(decisions(leader), Vec::<Value>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_metrics_follow_a_reloaded_certificate() {
    let certificates = Certificates::create();
    let cluster = certificates.start_cluster(1).await;
    let days_until = |seconds: u64| {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_secs();
        (seconds - now + 43_200) / 86_400
    };
    let status =
        || async { cluster.get(0, "/v1/features").await.1["nodes"][0]["certificate"].take() };
    let first = status().await;
    assert_eq!(
        days_until(first["expires_at"].as_u64().unwrap() / 1_000),
        10
    );
    assert_eq!(first["is_authority"], false);

    certificates.write("controller-1.pem", "not a keystore");
    let failed = eventually("the reload has failed", || async {
        Some(status().await).filter(|status| status["reload_error"].is_string())
    });
    assert_eq!(failed.await["expires_at"], first["expires_at"]);

    certificates.issue("controller-1", 200);
    let renewed = eventually("the authority expires first", || async {
        Some(status().await).filter(|status| status["is_authority"] == true)
    });
    assert_eq!(renewed.await["reload_error"], Value::Null);
    let metrics = cluster
        .http
        .get(cluster.url(0, "/metrics"))
        .send()
        .await
        .unwrap();
    let metrics = metrics.text().await.unwrap();
    assert!(
        metrics.contains("\ntrimaran_controller_active 1\n"),
        "{metrics}"
    );
    for (certificate, days) in [("own", 200), ("authority", 100)] {
        let name = format!(
            "trimaran_tls_certificate_expiry_timestamp_seconds{{listener=\"CONTROLLER\",certificate=\"{certificate}\"}} "
        );
        let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
        assert_eq!(days_until(value.expect(&metrics).parse().unwrap()), days);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plaintext_quorum_moves_to_tls_with_two_rolling_restarts() {
    let certificates = Certificates::create();
    let mut cluster = Cluster::start(3, "").await;
    for allows_plaintext in [true, false] {
        cluster.settings = format!(
            "{}ssl.allow.plaintext = {allows_plaintext}",
            certificates.settings()
        );
        if !allows_plaintext {
            (cluster.scheme, cluster.http) = ("https", certificates.client("operator"));
        }
        for index in 0..3 {
            cluster.stop(index).await;
            cluster.restart(index).await;
            cluster.leader().await;
            let salt = [u8::try_from(index).unwrap(), allows_plaintext.into()];
            let (status, changed) = cluster
                .post(index, "/v1/security", &create_user(&salt))
                .await;
            assert_eq!(status, 200, "{changed}");
            for other in 0..3 {
                eventually("every controller has applied the change", || async {
                    (Some(cluster.applied_end(other).await) > changed["index"].as_u64())
                        .then_some(())
                })
                .await;
            }
        }
    }
    let plaintext = http().get(format!("http://{}/v1/quorum", cluster.addresses[0]));
    assert_ne!(send_request(plaintext).await.0, 200);
}
