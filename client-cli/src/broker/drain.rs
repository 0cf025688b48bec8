//! `trimaran broker drain`: moves all replicas off a broker, or cancels a drain.

use trimaran_api::controller::ConfigEntry;
use trimaran_api::paths;
use trimaran_api::problems::{ClusterProblemsResponse, Severity, kinds};
use trimaran_api::rest::ReassignmentData;
use trimaran_metadata::settings::CORDONED;
use trimaran_types::{BrokerId, KafkaError, TopicPartition};

use super::fetch_brokers;
use crate::config::ConfigResource;
use crate::connection::Connection;
use crate::elect::for_each_partition;
use crate::failure::{Failure, Result};
use crate::output::notice;
use crate::{reassign, rebalance};

/// Drains a broker and returns the number of partitions moved. Starts nothing unless every replica
/// can be moved.
///
/// # Errors
/// Fails if a request fails or if the drain is cancelled while it runs.
pub(super) async fn drain(connection: &Connection, broker: BrokerId) -> Result<usize> {
    rebalance::fetch_feasible_plan(connection, Some(broker)).await?;
    set_cordon(connection, broker, Some("*")).await?;
    notice(&format!(
        "broker {broker} gets no new partitions; to undo: trimaran broker drain {broker} --cancel"
    ));
    let mut moved = 0;
    loop {
        let next = rebalance::fetch_feasible_plan(connection, Some(broker)).await?;
        if next.plan.data.is_empty() {
            // Reassignments started by an earlier run may still be in progress.
            let earlier = outgoing_partitions(connection, broker).await?.len();
            if earlier == 0 {
                return Ok(moved);
            }
            rebalance::wait_for_reassignments(connection, earlier, |reassignment| {
                removes_broker(reassignment, broker)
            })
            .await?;
            moved += earlier;
        } else {
            moved += rebalance::execute_plan(connection, &next.plan).await?;
        }
        // Cancelled and completed reassignments both disappear from the list, so check the cordon
        // to distinguish them.
        if !is_cordoned(connection, broker).await? {
            let message = format!("the drain was cancelled: broker {broker} is no longer cordoned");
            return Err(Failure::failed(message));
        }
    }
}

/// The result of cancelling a drain.
#[derive(Debug)]
pub(super) struct CancelOutcome {
    /// Whether a drain was active. If not, any reassignments off the broker were started manually
    /// and continue.
    pub(super) was_draining: bool,
    /// The number of reassignments that were cancelled.
    pub(super) moves: usize,
    /// The errors of reassignments that could not be cancelled.
    pub(super) failed: Vec<Failure>,
}

pub(super) async fn cancel(connection: &Connection, broker: BrokerId) -> Result<CancelOutcome> {
    let was_draining = is_cordoned(connection, broker).await?;
    // Remove the cordon first, so that a drain running in another process starts no further
    // reassignments.
    set_cordon(connection, broker, None).await?;
    let moves = match was_draining {
        true => outgoing_partitions(connection, broker).await?,
        false => Vec::new(),
    };
    let (ended, failed) =
        for_each_partition(&moves, |it| cancel_reassignment(connection, it)).await;
    Ok(CancelOutcome {
        was_draining,
        moves: ended.into_iter().filter(|was_moving| *was_moving).count(),
        failed,
    })
}

/// Cancels a reassignment and returns whether it was still in progress.
async fn cancel_reassignment(connection: &Connection, partition: &TopicPartition) -> Result<bool> {
    match reassign::cancel(connection, partition).await {
        Err(failure) if failure.has_kafka_error(KafkaError::NoReassignmentInProgress) => Ok(false),
        Err(failure) => Err(failure.try_next(format!("trimaran reassign cancel {partition}"))),
        Ok(()) => Ok(true),
    }
}

/// Returns the partitions that are being reassigned off a broker.
async fn outgoing_partitions(
    connection: &Connection,
    broker: BrokerId,
) -> Result<Vec<TopicPartition>> {
    let moves = reassign::fetch_reassignments(connection).await?.into_iter();
    let leaving = moves.filter(|reassignment| removes_broker(reassignment, broker));
    let partition = |reassignment: ReassignmentData| TopicPartition {
        topic: reassignment.topic_name,
        partition: reassignment.partition_id,
    };
    Ok(leaving.map(partition).collect())
}

fn removes_broker(reassignment: &ReassignmentData, broker: BrokerId) -> bool {
    reassignment.removing_replicas.contains(&broker)
}

async fn is_cordoned(connection: &Connection, broker: BrokerId) -> Result<bool> {
    let brokers = fetch_brokers(connection).await?.brokers;
    let broker_status = brokers.iter().find(|status| status.broker_id == broker);
    // Controllers of earlier releases report a cordoned broker as `drained`.
    Ok(broker_status.is_some_and(|status| status.cordoned || status.drained))
}

async fn set_cordon(connection: &Connection, broker: BrokerId, value: Option<&str>) -> Result {
    let entry = ConfigEntry {
        name: CORDONED.name.to_owned(),
        value: value.map(str::to_owned),
    };
    let owner = ConfigResource::Broker(broker);
    owner.alter(connection, &[entry], false).await
}

/// Fails if the broker has set aside committed records that their partitions lack, because `health` stops reporting them
/// once it is removed. Other logs that it has set aside cause a notice.
pub(crate) async fn check_kept_logs(connection: &Connection, broker: BrokerId) -> Result {
    let response: Option<ClusterProblemsResponse> =
        connection.get_optional(paths::BROKER_PROBLEMS, &[]).await?;
    let brokers = response.unwrap_or_default().brokers.into_iter();
    let problems = brokers
        .filter(|it| it.broker_id == broker)
        .flat_map(|it| it.problems);
    let kept_kinds = [kinds::SET_ASIDE_LOGS, kinds::COMMITTED_RECORDS];
    for problem in problems.filter(|it| kept_kinds.contains(&it.kind.as_str())) {
        let message = format!(
            "broker {broker} has no replicas any more, but its disk may have the only copy of some records: {}",
            problem.summary
        );
        if problem.severity > Severity::Note {
            return Err(Failure::failed(message).try_next(problem.remedy));
        }
        notice(&format!(
            "{message}; see `trimaran health` before you remove it"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use trimaran_api::ApiError;

    use super::*;

    const DRAINED: BrokerId = BrokerId(3);

    /// A fake cluster that plans to move one partition off broker 3 and reports `moves` as in
    /// progress.
    #[derive(Debug, Clone, Copy)]
    struct FakeCluster {
        is_cordoned: bool,
        moves: &'static [&'static str],
    }

    impl FakeCluster {
        async fn connect(self) -> Connection {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    self.serve(stream).await;
                }
            });
            Connection::open(vec![address]).unwrap()
        }

        /// Serves one request, using only its request line.
        async fn serve(self, mut stream: TcpStream) {
            let mut request = vec![0; 16 * 1024];
            let read = stream.read(&mut request).await.unwrap();
            let text = String::from_utf8_lossy(&request[..read]);
            let mut head = text.split([' ', '?']);
            let (method, path) = (head.next().unwrap(), head.next().unwrap());
            let (status, body) = self.handle(method, path);
            let body = body.to_string();
            let length = body.len();
            let response = format!(
                "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
            );
            stream.write_all(response.as_bytes()).await.unwrap();
            stream.shutdown().await.unwrap();
            // Closing with unread request data could reset the connection and discard the response.
            while stream.read(&mut request).await.is_ok_and(|read| read > 0) {}
        }

        fn handle(self, method: &str, path: &str) -> (u16, Value) {
            let (link, cluster) = (json!({ "related": "x" }), "AAAAAAAAAAAAAAAAAAAAAg");
            let list = |data: Vec<Value>| {
                let metadata = json!({ "self": "x" });
                (
                    200,
                    json!({ "kind": "x", "metadata": metadata, "data": data }),
                )
            };
            let moving = |name: &&str| {
                json!({
                    "kind": "x", "metadata": { "self": "x" }, "cluster_id": cluster,
                    "topic_name": name, "partition_id": 0, "adding_replicas": [1],
                    "removing_replicas": [3], "replicas": link,
                })
            };
            match (method, path.rsplit('/').next().unwrap()) {
                ("GET", "clusters") => list(vec![json!({
                    "kind": "x", "metadata": { "self": "x" }, "cluster_id": cluster, "acls": link,
                    "brokers": link, "broker_configs": link, "consumer_groups": link,
                    "topics": link, "partition_reassignments": link,
                })]),
                ("GET", "brokers") => {
                    let broker = json!({
                        "broker_id": 3, "broker_epoch": 17, "state": "active", "reason": "x",
                        "client_address": "h:1", "inter_node_address": "h:2", "rack": null,
                        "cordoned": self.is_cordoned, "leaders": 0, "replicas": 2, "in_sync": 2,
                        "last_contact_ms": 1, "metadata_end": 40,
                    });
                    (200, json!({ "brokers": [broker] }))
                }
                ("GET", "rebalance") => {
                    let planned = json!({ "topic_name": "a", "partition_id": 0, "replicas": [1] });
                    let plan = json!({ "planned_for": [1, 3], "data": [planned] });
                    let planned = json!({
                        "plan": plan, "has_more": false, "brokers": [], "stuck": [],
                    });
                    (200, planned)
                }
                ("GET", "reassignment") => list(self.moves.iter().map(moving).collect()),
                ("DELETE", _) if path.contains("/a/") => {
                    let error = ApiError::kafka(KafkaError::NotEnoughReplicas, "a-0 needs it");
                    (409, serde_json::to_value(&error.body).unwrap())
                }
                _ => (200, Value::Null),
            }
        }
    }

    #[tokio::test]
    async fn drain_stops_when_cancelled_by_another_process() {
        let cancelled = FakeCluster {
            is_cordoned: false,
            moves: &[],
        };
        let connection = cancelled.connect().await;
        let drained = tokio::time::timeout(Duration::from_secs(20), drain(&connection, DRAINED));
        let failure = drained.await.expect("the drain should stop").unwrap_err();
        assert!(failure.message().contains("was cancelled"), "{failure:?}");
    }

    #[tokio::test]
    async fn cancel_requires_an_active_drain_and_continues_after_errors() {
        for (is_cordoned, moves, failed) in [(true, 2, 1), (false, 0, 0)] {
            let fake = FakeCluster {
                is_cordoned,
                moves: &["b", "a", "c"],
            };
            let cancelled = cancel(&fake.connect().await, DRAINED).await.unwrap();
            assert_eq!(cancelled.was_draining, is_cordoned);
            assert_eq!((cancelled.moves, cancelled.failed.len()), (moves, failed));
        }
    }
}
