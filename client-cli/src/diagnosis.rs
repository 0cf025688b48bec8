//! Obtains the verdict of `trimaran health` and the explanations of `trimaran explain`.
//!
//! A broker normally makes the diagnosis. The command gathers the facts and applies the same rules
//! itself in two cases: the server is a controller or a broker of an earlier release, which lack the
//! routes; or the broker's diagnosis is partial. The broker may then be on the wrong side of a
//! network partition, and the command may reach nodes that the broker cannot. If the command
//! cannot gather the facts either, it fails, and shows the partial diagnosis after the error.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_api::problems::{BrokerProblems, ClusterProblemsResponse, ProblemsResponse};
use trimaran_config::Deployment;
use trimaran_diagnosis::{
    ClusterFacts, CopyProgress, Diagnosis, DiskReport, Explanation, ProcessManager, Subject,
    UnknownSubject, Verdict, add_possible_losses,
};
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, KafkaError, Timestamp, TopicPartition};

use crate::connection::{Connection, ServerAddress};
use crate::failure::{Failure, Result};
use crate::metadata::{Source, log_page};
use crate::{broker, dev, features, reassign};

/// The timeout of the feature status request. Each node may take a second to report its levels.
const FEATURES_TIMEOUT: Duration = Duration::from_secs(2);
/// How long another broker may take to report the quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a broker may take to collect the problems of all brokers.
const PROBLEMS_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout is short, because an unresponsive broker is diagnosed from its missing heartbeats.
const DISK_REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The note for a failure in which no server responded.
const CONTROLLER_NOTE: &str =
    "If no broker is running, a controller can report why: --server http://CONTROLLER:PORT";
/// The same note for a cluster with TLS, whose controllers accept only certificates.
const TLS_CONTROLLER_NOTE: &str = "If no broker is running, a controller can report why: --server \
     https://CONTROLLER:PORT --cert-file FILE, with a certificate in the controller's super.users";

/// Returns the health of the cluster.
pub(crate) async fn health(connection: &Connection) -> Result<Verdict> {
    let manager = process_manager(connection);
    match request_diagnosis(connection, paths::HEALTH, manager).await? {
        Some(diagnosis) if !diagnosis.is_partial => Ok(diagnosis.report),
        partial => match gather(connection, manager).await {
            Ok(facts) => Ok(Verdict::from_facts(&facts)),
            Err(failure) => Err(with_partial_diagnosis(failure, partial, Verdict::text)),
        },
    }
}

/// Explains the state of `subject`.
pub(crate) async fn explain(connection: &Connection, subject: &Subject) -> Result<Explanation> {
    let partition_path =
        |path, name: &TopicPartition| paths::fill(path, &[&name.topic, &name.partition]);
    let path = match subject {
        Subject::Quorum => paths::EXPLAIN_QUORUM.to_owned(),
        Subject::Broker(id) => paths::fill(paths::EXPLAIN_BROKER, &[id]),
        Subject::Partition(name) => partition_path(paths::EXPLAIN_PARTITION, name),
        Subject::Reassignment(name) => partition_path(paths::EXPLAIN_REASSIGNMENT, name),
    };
    let manager = process_manager(connection);
    match request_diagnosis(connection, &path, manager).await? {
        Some(diagnosis) if !diagnosis.is_partial => Ok(diagnosis.report),
        partial => match gather(connection, manager).await {
            Ok(facts) => explain_locally(connection, &facts, subject).await,
            Err(failure) => Err(with_partial_diagnosis(failure, partial, Explanation::text)),
        },
    }
}

/// Returns the time on this machine's clock.
pub(crate) fn now() -> Timestamp {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
    Timestamp(i64::try_from(since_1970.unwrap_or_default().as_millis()).unwrap_or(i64::MAX))
}

fn process_manager(connection: &Connection) -> ProcessManager {
    let targets = dev::running_targets(Path::new("."));
    let is_dev_broker = |address: &ServerAddress| {
        let brokers = targets.first();
        brokers.is_some_and(|brokers| brokers.covers(std::slice::from_ref(address)))
    };
    if connection.addresses().iter().any(is_dev_broker) {
        ProcessManager::Dev
    } else {
        ProcessManager::from_name(Deployment::detect().process_manager()).unwrap_or_default()
    }
}

/// Returns a broker's diagnosis, or `None` if the server responds with 404.
async fn request_diagnosis<T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    manager: ProcessManager,
) -> Result<Option<Diagnosis<T>>> {
    // A broker knows whether it runs in a container, but not whether `trimaran dev` has started it.
    let parameter = (ProcessManager::PARAMETER, manager.name().to_owned());
    let query = Vec::from_iter((manager == ProcessManager::Dev).then_some(parameter));
    match connection.get_optional(path, &query).await {
        Err(failure) if is_unavailable(&failure) => {
            let uses_tls = connection.addresses().iter().any(ServerAddress::uses_tls);
            Err(failure.with_note(if uses_tls {
                TLS_CONTROLLER_NOTE
            } else {
                CONTROLLER_NOTE
            }))
        }
        response => response,
    }
}

/// Returns whether no broker has responded, or only one that is still starting.
fn is_unavailable(failure: &Failure) -> bool {
    (!failure.is_api_error() && !failure.is_permanent())
        || failure.has_kafka_error(KafkaError::BrokerNotAvailable)
}

/// Adds what the broker knows to the failure of the command's own attempt.
fn with_partial_diagnosis<T>(
    failure: Failure,
    partial: Option<Diagnosis<T>>,
    to_text: fn(&T) -> String,
) -> Failure {
    match partial {
        Some(diagnosis) => failure.with_note(format!(
            "The broker's partial diagnosis, from metadata that may be stale:\n\n{}",
            to_text(&diagnosis.report)
        )),
        None => failure,
    }
}

async fn explain_locally(
    connection: &Connection,
    facts: &ClusterFacts,
    subject: &Subject,
) -> Result<Explanation> {
    let progress = match subject {
        Subject::Reassignment(name) => fetch_progress(connection, name).await?,
        _ => None,
    };
    let explanation = trimaran_diagnosis::explain(facts, subject, progress);
    let mut explanation = explanation.map_err(|unknown| {
        Failure::failed(unknown.to_string()).try_next(match unknown {
            UnknownSubject::Broker(_) => "trimaran broker list",
            UnknownSubject::Partition(_) => "trimaran topic list",
        })
    })?;
    if let Subject::Partition(name) = subject {
        let mut page = log_page(connection, None, Duration::ZERO).await?;
        while let Some(next) = add_possible_losses(facts, name, &page, &mut explanation) {
            page = log_page(connection, Some(next), Duration::ZERO).await?;
        }
    }
    Ok(explanation)
}

async fn fetch_progress(
    connection: &Connection,
    name: &TopicPartition,
) -> Result<Option<CopyProgress>> {
    let mut reassignments = reassign::fetch_reassignments(connection).await?.into_iter();
    let reassignment =
        reassignments.find(|it| it.topic_name == name.topic && it.partition_id == name.partition);
    Ok(reassignment.and_then(|data| {
        Some(CopyProgress {
            bytes_total: data.bytes_total?,
            bytes_left: data.bytes_left?,
        })
    }))
}

/// Collects the facts from the cluster. A broker may reach only controllers that have lost the
/// quorum, so the other brokers are tried before the quorum is reported as lost.
async fn gather(connection: &Connection, manager: ProcessManager) -> Result<ClusterFacts> {
    let facts = gather_through(connection, manager).await?;
    if facts.active_quorum().is_none()
        && let Some(other) = broker_with_quorum(connection, &facts.image).await
        && let Ok(newer) = gather_through(&other, manager).await
    {
        return Ok(newer);
    }
    Ok(facts)
}

async fn gather_through(
    connection: &Connection,
    process_manager: ProcessManager,
) -> Result<ClusterFacts> {
    let quorum = crate::quorum::fetch_status(connection).await?;
    let brokers = broker::fetch_brokers(connection).await?.brokers;
    let image = Source::Now.image(connection).await?;
    // The active controller queries every node for this, so do not wait for one that hangs.
    let request = tokio::time::timeout(FEATURES_TIMEOUT, features::fetch_status(connection));
    let features = match quorum.leader_id {
        Some(_) => request.await.ok().and_then(Result::ok),
        None => None,
    };
    let (disks, problems, of_inactive) = tokio::join!(
        fetch_disk_reports(connection, &image),
        fetch_problems(connection, &image),
        fetch_problems_of_inactive(connection, &image)
    );
    Ok(ClusterFacts {
        image,
        brokers,
        quorum: Ok(quorum),
        features,
        disks,
        problems: [problems?.brokers, of_inactive].concat(),
        now: now(),
        process_manager,
    })
}

/// Fetches the problems that the brokers report. A controller has no such route, so this queries a broker.
async fn fetch_problems(
    connection: &Connection,
    image: &MetadataImage,
) -> Result<ClusterProblemsResponse> {
    if let Some(problems) = connection.get_optional(paths::BROKER_PROBLEMS, &[]).await? {
        return Ok(problems);
    }
    for broker in image.brokers.iter().filter(|broker| broker.is_active()) {
        let Ok(connection) = connection.to_broker(&broker.client_address) else {
            continue;
        };
        let response = connection.try_once(|http, base| {
            http.get(format!("{base}{}", paths::BROKER_PROBLEMS))
                .timeout(PROBLEMS_TIMEOUT)
        });
        if let Ok(problems) = response.await {
            return Ok(problems);
        }
    }
    Ok(ClusterProblemsResponse::default())
}

/// Fetches the problems of the brokers that are out of service, but respond.
async fn fetch_problems_of_inactive(
    connection: &Connection,
    image: &MetadataImage,
) -> Vec<BrokerProblems> {
    let inactive = image.brokers.iter().filter(|broker| !broker.is_active());
    let requests = inactive.map(|broker| async {
        let connection = connection.to_broker(&broker.client_address).ok()?;
        let response = connection.try_once(|http, base| {
            let url = format!("{base}{}", paths::PROBLEMS);
            http.get(url).timeout(DISK_REPORT_TIMEOUT)
        });
        let ProblemsResponse { problems } = response.await.ok()?;
        Some(BrokerProblems {
            broker_id: broker.broker_id,
            problems,
        })
    });
    join_all(requests).await.into_iter().flatten().collect()
}

/// Returns a connection to a broker that can reach an active controller, if there is one.
async fn broker_with_quorum(connection: &Connection, image: &MetadataImage) -> Option<Connection> {
    let probes = image.brokers.iter().map(|broker| async {
        let connection = connection.to_broker(&broker.client_address).ok()?;
        let response = connection.try_once(|http, base| {
            let url = format!("{base}{}", paths::QUORUM);
            http.get(url).timeout(QUORUM_TIMEOUT)
        });
        let quorum: QuorumStatus = response.await.ok()?;
        quorum.leader_id.map(|_| connection)
    });
    join_all(probes).await.into_iter().flatten().next()
}

/// Fetches the report of every active broker, omitting those that do not respond.
async fn fetch_disk_reports(
    connection: &Connection,
    image: &MetadataImage,
) -> BTreeMap<BrokerId, DiskReport> {
    let in_service = image.brokers.iter().filter(|broker| broker.is_active());
    let requests = in_service.map(|broker| async {
        let connection = connection.to_broker(&broker.client_address).ok()?;
        let response = connection.try_once(|http, base| {
            let url = format!("{base}{}", paths::READYZ);
            http.get(url).timeout(DISK_REPORT_TIMEOUT)
        });
        let report: DiskReport = response.await.ok()?;
        Some((broker.broker_id, report))
    });
    join_all(requests).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use trimaran_metadata::Snapshot;

    use super::*;

    /// Starts a server with these responses by path. It responds with 404 to any other path.
    async fn server(responses: Vec<(&'static str, Value)>) -> Connection {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap().into());
                }
                let requested = head.split([' ', '?']).nth(1).unwrap();
                let response = match responses.iter().find(|(path, _)| *path == requested) {
                    Some((_, body)) => format!("HTTP/1.1 200 X\r\nconnection: close\r\n\r\n{body}"),
                    None => "HTTP/1.1 404 X\r\nconnection: close\r\n\r\n".to_owned(),
                };
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        Connection::open(vec![address]).unwrap()
    }

    /// Returns the views of a single controller in a cluster without brokers.
    fn controller_views() -> Vec<(&'static str, Value)> {
        let id = "AAAAAAAAAAAAAAAAAAAAAg";
        let quorum = json!({
            "cluster_id": id, "observed_by": 1, "leader_id": 1, "leader_epoch": 1,
            "high_watermark": 1, "log_start": 0,
            "voters": [{ "controller_id": 1, "directory_id": id, "address": "c:1", "role": "leader" }],
        });
        let snapshot = Snapshot::from_image(&MetadataImage::default());
        vec![
            (paths::QUORUM, quorum),
            (paths::BROKERS, json!({ "brokers": [] })),
            (
                paths::METADATA_SNAPSHOT,
                json!({ "cluster_id": id, "snapshot": snapshot }),
            ),
        ]
    }

    #[tokio::test]
    async fn brokers_diagnosis_is_used_unless_it_is_partial() {
        for (is_partial, expected) in [
            (false, "from the broker"),
            (true, "controller 1 leads, 1 of 1 controllers are reachable"),
        ] {
            let diagnosis = json!({
                "state": "from the broker", "causes": [], "effects": [], "try": [],
                "is_partial": is_partial,
            });
            let mut responses = controller_views();
            responses.push((paths::EXPLAIN_QUORUM, diagnosis));
            let explanation = explain(&server(responses).await, &Subject::Quorum).await;
            assert_eq!(explanation.unwrap().state, expected);
        }
    }

    #[tokio::test]
    async fn partial_diagnosis_follows_the_error_if_the_views_are_unavailable() {
        let diagnosis = json!({
            "state": "from the broker", "causes": [], "effects": [], "try": [], "is_partial": true,
        });
        let connection = server(vec![(paths::EXPLAIN_QUORUM, diagnosis)]).await;
        let failure = explain(&connection, &Subject::Quorum).await.unwrap_err();
        let text = failure.text();
        assert!(text.contains("may be stale:\n\nfrom the broker"), "{text}");
        assert!(!text.contains(CONTROLLER_NOTE), "{text}");
    }

    #[tokio::test]
    async fn unreachable_broker_suggests_a_controller() {
        let free = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connection = Connection::open(vec![free.local_addr().unwrap().to_string()]).unwrap();
        drop(free);
        let text = health(&connection).await.unwrap_err().text();
        assert!(text.ends_with(CONTROLLER_NOTE), "{text}");
    }

    #[tokio::test]
    async fn server_without_the_routes_is_diagnosed_from_its_views() {
        let connection = server(controller_views()).await;
        let summary = health(&connection).await.unwrap().summary;
        assert!(
            summary.ends_with("0 brokers in service; 1 of 1 controllers, 0 more may fail"),
            "{summary}"
        );
        let failure = explain(&connection, &Subject::Broker(BrokerId(7)))
            .await
            .unwrap_err();
        let expected =
            Failure::failed("no broker 7 is registered").try_next("trimaran broker list");
        assert_eq!(failure, expected);
    }
}
