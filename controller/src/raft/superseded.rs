//! Notices that the voters in this controller's log are outdated, so that it would lead a second history (ADR 0075).
//!
//! After `trimaran quorum recover`, the lost controllers are still a majority of the old voters. So is a
//! controller whose volume returns to a time when it was the only voter.

use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_metadata::is_recovered_term;
use trimaran_types::ControllerId;

use super::membership::quorum_status;
use super::node::RaftNode;
use crate::config::{VoterAddress, controller_name, pinning_headers};

/// The interval between the checks, and the timeout of each query.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Waits until another member reports a recovered quorum of which this controller is no part, and returns a description.
///
/// The first check precedes the first election, which waits for an election timeout.
pub(crate) async fn wait_until_superseded(node: &RaftNode) -> String {
    loop {
        wait_until_member(node).await;
        let own = quorum_status(node);
        // A follower relies on its leader, which checks the voters that do not respond to it.
        let is_led = node.leader().is_some() && !node.is_leader();
        let silent = own.voters.iter().filter(|voter| {
            let silence = voter.last_contact_ms.map(Duration::from_millis);
            !is_led
                && voter.controller_id != own.observed_by
                && silence.is_none_or(|it| it > CHECK_INTERVAL)
        });
        let queries = silent.map(|voter| query(node, voter.controller_id, &voter.address));
        let mut others = join_all(queries).await.into_iter().flatten();
        if let Some(other) = others.find(|other| supersedes(other, &own, node)) {
            return format!(
                "the quorum was recovered without this controller, as controller {} reports",
                other.observed_by
            );
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Waits until this controller may stand for election: the membership has its directory, and if that has no other
/// voter, no `configured` controller reports that the quorum has grown since.
pub(super) async fn wait_until_electable(node: &RaftNode, configured: &[VoterAddress]) {
    loop {
        wait_until_member(node).await;
        let own = quorum_status(node);
        let [only] = &own.voters[..] else { return };
        let others = configured
            .iter()
            .filter(|it| it.controller_id != own.observed_by);
        let others = join_all(others.map(|it| query(node, it.controller_id, &it.address))).await;
        // A removed controller has a shorter log, and one from before a recovery an earlier term.
        let has_grown = |other: QuorumStatus| {
            other.cluster_id == own.cluster_id
                && other.leader_epoch >= own.leader_epoch
                && Some(other.high_watermark) > only.log_end
                && other
                    .voters
                    .iter()
                    .any(|it| it.directory_id != only.directory_id)
        };
        if !others.into_iter().flatten().any(has_grown) {
            return;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// The metrics are empty until Raft has loaded its state.
async fn wait_until_member(node: &RaftNode) {
    let mut metrics = node.handle().server_metrics();
    while !node.is_member() {
        if metrics.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

async fn query(node: &RaftNode, id: ControllerId, address: &str) -> Option<QuorumStatus> {
    let request = Request::get(paths::QUORUM)
        .headers(pinning_headers(node.connector(), controller_name(id.0)))
        .timeout(CHECK_INTERVAL);
    request.call(node.connector(), address).await.ok()
}

fn supersedes(other: &QuorumStatus, own: &QuorumStatus, node: &RaftNode) -> bool {
    let directory = node.identity().directory_id;
    other.cluster_id == own.cluster_id
        && is_recovered_term(other.leader_epoch, own.leader_epoch)
        && !other.voters.is_empty()
        && other.voters.iter().all(|it| it.directory_id != directory)
}
