//! A broker's inter-node listener admits callers by their certificates, and never by a password.

use anyhow::ensure;
use reqwest::Method;
use trimaran_api::paths;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use crate::access::TIMEOUT;
use crate::access::routes::cluster_id;

/// The kinds of caller, each of which may do what the previous one may.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Caller {
    WithoutCertificate,
    Client,
    SuperUser,
    Controller,
    Broker,
}

/// Each route with the least caller that it admits. The listener admits only brokers unless it makes an
/// exception for a path, which the last row shows for a path that is not listed.
#[rustfmt::skip]
const ROUTES: &[(Method, &str, Caller)] = &[
    (Method::GET, paths::HEALTHZ, Caller::WithoutCertificate),
    (Method::GET, paths::READYZ, Caller::WithoutCertificate),
    (Method::GET, paths::METRICS, Caller::SuperUser),
    (Method::GET, paths::PROBLEMS, Caller::SuperUser),
    (Method::GET, paths::CLUSTER, Caller::Controller),
    (Method::POST, paths::REPLICA_ENDS, Caller::Controller),
    (Method::GET, paths::LOAD_REPORT, Caller::Controller),
    (Method::GET, paths::TOP_REPORT, Caller::Broker),
    (Method::GET, paths::FENCED_BROKERS, Caller::Broker),
    (Method::GET, paths::DELETED_LOGS_REPORT, Caller::Controller),
    (Method::POST, paths::TOPIC_USERS_REPORT, Caller::Broker),
    (Method::GET, paths::MIRROR_REPORT, Caller::Broker),
    (Method::POST, paths::LOG_LEVELS, Caller::Broker),
    (Method::POST, paths::LOG_DIRS, Caller::Broker),
    (Method::GET, paths::REPLICA_FETCH, Caller::Broker),
    (Method::GET, paths::REPLICA_LEADERSHIPS, Caller::Broker),
    (Method::GET, paths::MOVING_REPLICAS, Caller::Broker),
    (Method::GET, paths::LARGE_REPLICAS, Caller::Broker),
    (Method::GET, paths::APPEND_STREAM, Caller::Broker),
    (Method::GET, paths::READ_STREAM, Caller::Broker),
    (Method::GET, paths::WATCH_STREAM, Caller::Broker),
    (Method::POST, paths::PARTITION_APPEND, Caller::Broker),
    (Method::GET, paths::PARTITION_READ, Caller::Broker),
    (Method::GET, paths::PARTITION_OFFSETS, Caller::Broker),
    (Method::POST, paths::PARTITION_DELETE_RECORDS, Caller::Broker),
    (Method::POST, paths::TRANSACTION_PARTITION, Caller::Broker),
    (Method::POST, paths::RUNNING_TRANSACTIONS, Caller::Broker),
    (Method::POST, paths::BACKUP_STEPS, Caller::Broker),
    (Method::POST, paths::END_HANGING_TRANSACTION, Caller::Broker),
    (Method::POST, paths::MISSING_MARKERS, Caller::Controller),
    (Method::GET, paths::COORDINATED_GROUPS, Caller::Broker),
    (Method::GET, paths::COORDINATED_QUEUES, Caller::Broker),
    (Method::GET, paths::LEADER_LOGS, Caller::Broker),
    (Method::GET, paths::TOPIC_LEADER_LOGS, Caller::Broker),
    (Method::GET, paths::GROUP_REPORT, Caller::Broker),
    (Method::GET, paths::USAGE_REPORT, Caller::Broker),
    (Method::GET, paths::SUPPORT_REPORT, Caller::Broker),
    (Method::GET, paths::FILE_SETTINGS, Caller::Broker),
    (Method::GET, paths::CLIENTS, Caller::Broker),
    (Method::POST, paths::DIAGNOSIS_QUORUM, Caller::Broker),
    (Method::POST, paths::DIAGNOSIS_VIEWS, Caller::Broker),
    (Method::POST, "/v1/group-operations/consume", Caller::Broker),
    (Method::POST, "/v1/group-operations/delete-group", Caller::Broker),
    (Method::POST, "/v1/group-operations/exchange-leases", Caller::Broker),
    (Method::POST, "/v1/group-operations/correct-leases", Caller::Broker),
    (Method::POST, "/v1/group-operations/release-leases", Caller::Broker),
    (Method::POST, "/v1/group-operations/requeue-records", Caller::Broker),
    (Method::POST, "/v1/group-operations/seek-queue", Caller::Broker),
    (Method::POST, "/v1/group-operations/describe-queue", Caller::Broker),
    (Method::POST, "/v1/group-operations/restore-group-offsets", Caller::Broker),
    (Method::POST, "/v1/group-operations/restore-queue-offsets", Caller::Broker),
    (Method::POST, "/v1/group-operations/copy-mirrored-queue", Caller::Broker),
    (Method::POST, "/v1/group-operations/commit-transaction", Caller::Broker),
    (Method::POST, "/v1/group-operations/stage-progress", Caller::Broker),
    (Method::GET, "/v1/unknown", Caller::Broker),
];

/// Returns the paths of the listener's GET routes.
pub(crate) fn readable_paths() -> impl Iterator<Item = &'static str> {
    ROUTES
        .iter()
        .filter(|route| route.0 == Method::GET)
        .map(|route| route.1)
}

#[test]
fn inter_node_routes_require_the_certificate_of_a_node() {
    scenario(&ClusterSpec::new(1, 1).secure(), async |cluster| {
        let node_login = |name| cluster.issue_node_keystore(name, 1).map(Login::Certificate);
        let callers = [
            (Caller::WithoutCertificate, Login::None),
            (
                Caller::WithoutCertificate,
                Login::password(ADMIN, ADMIN_PASSWORD),
            ),
            (Caller::Client, cluster.certificate_login("alice")?),
            // A node is identified by a subject alternative name, and not by its subject.
            (Caller::Client, cluster.certificate_login("broker-1")?),
            (Caller::SuperUser, cluster.certificate_login(ADMIN)?),
            (Caller::Controller, node_login(NodeName::Controller(1))?),
            (Caller::Broker, node_login(NodeName::Broker(2))?),
        ];
        let (broker, id) = (
            cluster.node(NodeName::Broker(1))?,
            cluster_id(cluster).await?,
        );
        let mut denials = 0;
        for (caller, login) in callers {
            let http = cluster.http_as(&login)?;
            for (method, path, least) in ROUTES {
                let url = cluster.url(broker.inter_node_address(), &paths::fill(path, &[&id, &0]));
                let request = http.request(method.clone(), url);
                let response = request
                    .header(trimaran_api::headers::CLUSTER_ID, &id)
                    .send()
                    .await?;
                let status = response.status().as_u16();
                let is_expected = match caller {
                    _ if caller >= *least => !matches!(status, 401 | 403),
                    Caller::WithoutCertificate => status == 401,
                    _ => status == 403,
                };
                let body = response.text().await?;
                ensure!(
                    is_expected,
                    "{method} {path} by {caller:?}: {status} {body}"
                );
                let is_bare = *path == paths::READYZ && caller < Caller::SuperUser;
                ensure!(
                    !is_bare || body == r#"{"ready":true}"#,
                    "{caller:?} is shown {body}"
                );
                denials += usize::from(caller < *least);
            }
        }
        until("an audit event for each denial", TIMEOUT, async || {
            let events = broker.log().matches(r#""event":"denied""#).count();
            ensure!(events == denials, "{events} events for {denials} denials");
            Ok(Some(()))
        })
        .await
    });
}
