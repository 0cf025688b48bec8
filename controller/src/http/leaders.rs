//! `/v1/leaders`: elections that somebody asks for: the preferred replicas lead again, or whoever is left does.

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

use super::forward::{ADMIN_WAIT, active, on_leader};
use super::{Answer, App, LeaderCall, Refusal};
use crate::decide::partitions::{ReplicaEnds, UncleanElections};
use crate::decide::{FollowUp, partitions};
use crate::node::Node;
use crate::proposer::Confirm;

/// How long a broker may take to say how far its replicas go.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

type Only = Arc<Option<BTreeSet<TopicIdPartition>>>;

/// Answered when every election that is possible is committed.
pub(super) async fn elect(State(app): State<Arc<App>>, request: Request) -> Answer {
    on_leader(&app, request, ADMIN_WAIT, |call| async move {
        let request: ElectLeadersRequest = call.message()?;
        let only: Only = Arc::new(request.partitions.map(BTreeSet::from_iter));
        let elected = match request.election_type {
            ElectionType::Preferred => {
                elect_preferred(&call, &only).await?;
                Vec::new()
            }
            ElectionType::Unclean => elect_unclean(&call, &only, request.validate_only).await?,
        };
        let metadata_end = call.node.published().image().position.next_offset;
        call.answer(&ElectLeadersResponse {
            metadata_end,
            elected,
        })
    })
    .await
}

async fn elect_preferred(call: &LeaderCall, only: &Only) -> Result<(), Refusal> {
    loop {
        let lacking = call.node.sessions().lock().lacking_space();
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
        // What does not fit into one decision follows at once.
        if decided.await? != FollowUp::DecideAgain {
            return Ok(());
        }
    }
}

async fn elect_unclean(
    call: &LeaderCall,
    only: &Only,
    is_dry: bool,
) -> Result<Vec<UncleanElection>, Refusal> {
    active(&call.node)?;
    let ends = Arc::new(ask_for_ends(&call.node, only).await);
    let mut elected = Vec::new();
    loop {
        let (only, ends) = (Arc::clone(only), Arc::clone(&ends));
        let decided = call.propose(Confirm::Quorum, move |view| {
            let only = only.as_ref().as_ref();
            Ok(partitions::elect_unclean(view, only, &ends, is_dry))
        });
        let UncleanElections {
            elected: news,
            follow_up,
        } = decided.await?;
        elected.extend(news);
        if follow_up != FollowUp::DecideAgain {
            return Ok(elected);
        }
    }
}

/// Asks every broker in service how far its replicas go of the partitions without a leader.
async fn ask_for_ends(node: &Node, only: &Only) -> ReplicaEnds {
    let image = node.published().image();
    let mut asked: BTreeMap<BrokerId, Vec<TopicIdPartition>> = BTreeMap::new();
    for found in partitions::without_leader(&image, only.as_ref().as_ref()) {
        for replica in &found.state.replicas {
            asked.entry(*replica).or_default().push(found.id());
        }
    }
    let cluster = node.identity().cluster_id.to_string();
    let questions = asked.into_iter().filter_map(|(broker, partitions)| {
        let known = image.brokers.get(broker).filter(|it| it.is_active())?;
        let address = known.inter_node_address.clone();
        let url = format!("http://{address}{}", paths::REPLICA_ENDS);
        let question = node
            .http()
            .post(url)
            .header(headers::CLUSTER_ID, &cluster)
            .header(headers::TARGET_NODE, format!("broker-{broker}"))
            .timeout(ANSWER_WAIT)
            .json(&partitions);
        Some(async move {
            let ends = call::<Vec<ReplicaEnd>>(question, &address).await;
            if let Err(error) = &ends {
                tracing::warn!(%broker, %error, "a broker does not say how far its replicas go");
            }
            let ends = ends.unwrap_or_default().into_iter();
            ends.map(move |end| ((end.partition, broker), end))
        })
    });
    join_all(questions).await.into_iter().flatten().collect()
}
