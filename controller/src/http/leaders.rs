//! `/v1/leaders`: preferred and unclean leader elections on request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use futures_util::future::join_all;
use trimaran_api::client::call;
use trimaran_api::controller::{
    ElectLeadersRequest, ElectLeadersResponse, ElectionType, UncleanElection,
};
use trimaran_api::replica::ReplicaEnd;
use trimaran_api::{headers, paths};
use trimaran_types::{BrokerId, TopicIdPartition};

use super::forward::{ADMIN_WAIT, ensure_active, on_leader};
use super::{App, HandlerResult, HttpError, LeaderCall};
use crate::decide::partitions::{ReplicaEnds, UncleanElectionOutcome};
use crate::decide::{FollowUp, partitions};
use crate::node::Node;
use crate::proposer::Confirm;

/// The timeout for fetching a broker's log ends.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

type PartitionFilter = Arc<Option<BTreeSet<TopicIdPartition>>>;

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
        };
        let metadata_end = call.node.published().image().position.next_offset;
        call.respond(&ElectLeadersResponse {
            metadata_end,
            elected,
        })
    })
    .await
}

async fn elect_preferred(call: &LeaderCall, only: &PartitionFilter) -> Result<(), HttpError> {
    loop {
        let lacking = call.node.sessions().lock().full_replicas();
        let connectivity = call.node.sessions().lock().connectivity();
        let only = Arc::clone(only);
        let decided = call.propose(Confirm::Quorum, move |view| {
            Ok(partitions::elect_preferred(
                view,
                &lacking,
                &connectivity,
                only.as_ref().as_ref(),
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
    let ends = Arc::new(fetch_replica_ends(&call.node, only).await);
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

/// Fetches the log ends of leaderless partitions from their active brokers.
async fn fetch_replica_ends(node: &Node, only: &PartitionFilter) -> ReplicaEnds {
    let image = node.published().image();
    let mut by_broker: BTreeMap<BrokerId, Vec<TopicIdPartition>> = BTreeMap::new();
    for partition in partitions::select_leaderless(&image, only.as_ref().as_ref()) {
        for replica in &partition.state.replicas {
            by_broker.entry(*replica).or_default().push(partition.id());
        }
    }
    let cluster = node.identity().cluster_id.to_string();
    let requests = by_broker.into_iter().filter_map(|(broker, partitions)| {
        let known = image.brokers.get(broker).filter(|it| it.is_active())?;
        let address = known.inter_node_address.clone();
        let url = format!("http://{address}{}", paths::REPLICA_ENDS);
        let request = node
            .http()
            .post(url)
            .header(headers::CLUSTER_ID, &cluster)
            .header(headers::TARGET_NODE, format!("broker-{broker}"))
            .timeout(QUERY_TIMEOUT)
            .json(&partitions);
        Some(async move {
            let ends = call::<Vec<ReplicaEnd>>(request, &address).await;
            if let Err(error) = &ends {
                tracing::warn!(%broker, %error, "cannot fetch the log ends of a broker's replicas");
            }
            let ends = ends.unwrap_or_default().into_iter();
            ends.map(move |end| ((end.partition, broker), end))
        })
    });
    join_all(requests).await.into_iter().flatten().collect()
}
