//! `/v1/partitions/alter`, `/v1/leaders` and `/v1/reassignments`: ISR changes, leader elections on
//! request, and moves of replicas between brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use futures_util::future::join_all;
use trimaran_api::controller::{
    AlterPartitionsRequest, ElectLeadersRequest, ElectLeadersResponse, ElectionType, LoadReport,
    ReassignRequest, RebalanceRequest, UncleanElection,
};
use trimaran_api::replica::ReplicaEnd;
use trimaran_api::{ApiError, headers, paths, rpc};
use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, KafkaError, TopicIdPartition};

use super::app::{App, Node};
use super::codec::{HandlerResult, HttpError};
use super::forward::{ADMIN_WAIT, LeaderCall, ensure_active, on_leader};
use crate::decide::partitions::{self, ReplicaEnds, ReportedLogs, UncleanElectionOutcome};
use crate::decide::{Decision, DecisionError, FollowUp, rebalance};
use crate::proposer::Confirm;

/// The timeout for fetching a broker's log ends or load.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for a broker's search of its leader's log, which it limits to three seconds.
const MARKERS_TIMEOUT: Duration = Duration::from_secs(5);

type PartitionFilter = Arc<Option<BTreeSet<TopicIdPartition>>>;

/// Handles a leader's ISR changes, and responds once the accepted ones are committed.
pub(super) async fn alter(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: AlterPartitionsRequest = call.message()?;
        let node = Arc::clone(&call.node);
        let proposal = call.propose(Confirm::Quorum, move |view| {
            let unresponsive = node.sessions.lock().expired(node.raft.clock().now());
            partitions::alter_partitions(view, &unresponsive, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}

/// Runs the requested elections, and responds once all are committed.
pub(super) async fn elect(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: ElectLeadersRequest = call.message()?;
        let only: PartitionFilter = Arc::new(request.partitions.map(BTreeSet::from_iter));
        let elected = match request.election_type {
            ElectionType::Preferred => {
                elect_preferred(&call, &only).await?;
                Vec::new()
            }
            ElectionType::Unclean => elect_unclean(&call, &only, request.validate_only).await?,
            ElectionType::Recover => {
                let mut logs = fetch_reported_logs(&call.node, &only).await?;
                add_missing_markers(&call.node, &mut logs).await?;
                let decide = partitions::recover_kept_records;
                resolve_kept_records(&call, logs, decide, request.validate_only).await?
            }
            ElectionType::Discard => {
                let logs = fetch_reported_logs(&call.node, &only).await?;
                let decide = partitions::discard_kept_records;
                resolve_kept_records(&call, logs, decide, request.validate_only).await?
            }
        };
        let metadata_end = call.node.raft.published().image().position.next_offset;
        call.respond(&ElectLeadersResponse {
            metadata_end,
            elected,
        })
    })
    .await
}

async fn elect_preferred(call: &LeaderCall, only: &PartitionFilter) -> Result<(), HttpError> {
    loop {
        let lacking = call.node.sessions.lock().full_replicas();
        let connectivity = call.node.sessions.lock().connectivity();
        let only = Arc::clone(only);
        let decided = call.propose(Confirm::Quorum, move |view| {
            Ok(partitions::elect_preferred(
                view,
                &lacking,
                &connectivity,
                |it| {
                    only.as_ref()
                        .as_ref()
                        .is_none_or(|only| only.contains(&it.id()))
                },
            ))
        });
        // Repeat immediately if the changes did not fit into one decision.
        if decided.await? != FollowUp::DecideAgain {
            return Ok(());
        }
    }
}

async fn elect_unclean(
    call: &LeaderCall,
    only: &PartitionFilter,
    is_dry: bool,
) -> Result<Vec<UncleanElection>, HttpError> {
    ensure_active(&call.node)?;
    let image = call.node.raft.published().image();
    let leaderless = partitions::select_leaderless(&image, only.as_ref().as_ref()).collect();
    let ends = Arc::new(fetch_replica_ends(&call.node, &image, leaderless).await);
    let mut elected = Vec::new();
    loop {
        let (only, ends) = (Arc::clone(only), Arc::clone(&ends));
        let decided = call.propose(Confirm::Quorum, move |view| {
            let only = only.as_ref().as_ref();
            Ok(partitions::elect_unclean(view, only, &ends, is_dry))
        });
        let UncleanElectionOutcome {
            elected: news,
            follow_up,
        } = decided.await?;
        elected.extend(news);
        if follow_up != FollowUp::DecideAgain {
            return Ok(elected);
        }
    }
}

/// Fetches the log ends of the one requested partition.
async fn fetch_reported_logs(
    node: &Node,
    only: &PartitionFilter,
) -> Result<ReportedLogs, HttpError> {
    ensure_active(node)?;
    let requested: Vec<TopicIdPartition> = only.iter().flatten().copied().collect();
    let [partition] = requested[..] else {
        return Err(ApiError::new(400, "this type of election needs exactly one partition").into());
    };
    let image = node.raft.published().image();
    let existing = image.partition_ref(partition).into_iter().collect();
    Ok(ReportedLogs {
        partition,
        leader_epoch: image.partition(partition).map(|state| state.leader_epoch),
        ends: fetch_replica_ends(node, &image, existing).await,
        missing_markers: BTreeMap::new(),
    })
}

/// Asks the replica that a recovery would elect for the markers that only the leader has.
async fn add_missing_markers(node: &Node, logs: &mut ReportedLogs) -> Result<(), HttpError> {
    let image = node.raft.published().image();
    let state = image.partition(logs.partition);
    let has_leader = state.is_some_and(|state| state.leader.is_some());
    // If the recovery is rejected, the decision reports why.
    let preview = partitions::recover_kept_records(&image, logs).ok();
    let holder = preview.and_then(|decision| image.brokers.get(decision.response.leader?));
    let Some(holder) = holder.filter(|_| has_leader) else {
        return Ok(());
    };
    let broker = holder.broker_id;
    let end_of = |broker| logs.ends.get(&(logs.partition, broker));
    let leader_end = state.and_then(|state| end_of(state.leader?));
    let kept_from = end_of(broker).and_then(|end| end.kept_from);
    // Such a leader has no marker of its own, and serves no reads if it waits for records in the bucket.
    if leader_end.is_some_and(|end| Some(end.log_end) <= kept_from) {
        return Ok(());
    }
    let markers = to_broker(node, broker, rpc::Request::post(paths::MISSING_MARKERS))
        .timeout(MARKERS_TIMEOUT)
        .json(&logs.partition)
        .call(&node.connector, &holder.inter_node_address)
        .await;
    let markers = markers.map_err(|error| {
        let message = format!(
            "broker {broker} cannot learn from the leader how its open transactions have ended: \
             {error}; try again, or stop the leader"
        );
        ApiError::kafka(KafkaError::EligibleLeadersNotAvailable, message)
    })?;
    logs.missing_markers.insert(broker, markers);
    Ok(())
}

/// Recovers or discards the kept records of one partition.
async fn resolve_kept_records(
    call: &LeaderCall,
    logs: ReportedLogs,
    decide: fn(&MetadataImage, &ReportedLogs) -> Result<Decision<UncleanElection>, DecisionError>,
    is_dry: bool,
) -> Result<Vec<UncleanElection>, HttpError> {
    let election = call.propose(Confirm::Quorum, move |view| {
        let mut decision = decide(view, &logs)?;
        if is_dry {
            decision.records.clear();
        }
        Ok(decision)
    });
    Ok(vec![election.await?])
}

/// Fetches the log ends of `partitions` from their active brokers.
pub(crate) async fn fetch_replica_ends(
    node: &Node,
    image: &MetadataImage,
    partitions: Vec<PartitionRef<'_>>,
) -> ReplicaEnds {
    let mut by_broker: BTreeMap<BrokerId, Vec<TopicIdPartition>> = BTreeMap::new();
    for partition in partitions {
        for replica in &partition.state.replicas {
            by_broker.entry(*replica).or_default().push(partition.id());
        }
    }
    let requests = by_broker.into_iter().filter_map(|(broker, partitions)| {
        let known = image.brokers.get(broker).filter(|it| it.is_active())?;
        let address = known.inter_node_address.clone();
        let request = to_broker(node, broker, rpc::Request::post(paths::REPLICA_ENDS))
            .timeout(QUERY_TIMEOUT)
            .json(&partitions);
        Some(async move {
            let ends = request
                .call::<Vec<ReplicaEnd>>(&node.connector, &address)
                .await;
            if let Err(error) = &ends {
                tracing::warn!(%broker, %error, "cannot fetch the log ends of a broker's replicas");
            }
            let ends = ends.unwrap_or_default().into_iter();
            ends.map(move |end| ((end.partition, broker), end))
        })
    });
    join_all(requests).await.into_iter().flatten().collect()
}

/// Starts or cancels reassignments, and responds after the commit.
pub(super) async fn reassign(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: ReassignRequest = call.message()?;
        let full_replicas = call.node.sessions.lock().full_replicas();
        let proposal = call.propose(Confirm::Quorum, move |view| {
            partitions::reassign(view, &full_replicas, &request)
        });
        call.respond(&proposal.await?)
    })
    .await
}

/// Computes a plan that balances partitions across brokers, without applying it.
pub(super) async fn plan(State(app): State<Arc<App>>, request: Request) -> HandlerResult {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: RebalanceRequest = call.message()?;
        ensure_active(&call.node)?;
        let image = call.node.raft.published().image();
        let loads = fetch_loads(&call.node, &image).await;
        // Planning iterates over all partitions many times, which takes seconds for 100,000
        // partitions, so it runs on a blocking thread.
        let full_replicas = call.node.sessions.lock().full_replicas();
        let lost = call.node.sessions.lock().lost(
            call.node.proposer.active_term(),
            &image,
            call.node.raft.clock().now(),
        );
        let observed = rebalance::Observations {
            lost,
            loads,
            full_replicas,
            slow: Vec::new(),
        };
        let planned =
            trimaran_runtime::spawn_blocking(move || rebalance::plan(&image, &observed, &request));
        let planned = planned
            .await
            .map_err(|error| ApiError::new(500, format!("the planning task failed: {error}")))?;
        let plan =
            planned.map_err(|rejection| ApiError::kafka(rejection.error, rejection.message))?;
        call.respond(&plan)
    })
    .await
}

/// Returns the reports of the active brokers that respond.
pub(crate) async fn fetch_loads(
    node: &Node,
    image: &MetadataImage,
) -> BTreeMap<BrokerId, LoadReport> {
    let mut queries = Vec::new();
    for broker in image.brokers.iter().filter(|broker| broker.is_active()) {
        let request = rpc::Request::get(paths::LOAD_REPORT).timeout(QUERY_TIMEOUT);
        let request = to_broker(node, broker.broker_id, request);
        queries.push(async move {
            Some((
                broker.broker_id,
                request
                    .call(&node.connector, &broker.inter_node_address)
                    .await
                    .ok()?,
            ))
        });
    }
    join_all(queries).await.into_iter().flatten().collect()
}

/// Adds the headers with which a broker rejects a request for another broker or cluster.
fn to_broker(node: &Node, broker: BrokerId, request: rpc::Request) -> rpc::Request {
    let cluster = node.raft.identity().cluster_id.to_string();
    request
        .header(headers::CLUSTER_ID, cluster)
        .header(headers::TARGET_NODE, format!("broker-{broker}"))
}
