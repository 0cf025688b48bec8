//! Notices that `trimaran quorum recover` has continued the cluster without this controller (ADR 0075).
//!
//! If the lost controllers return, they are a majority of the old voters, and would lead a second history.

use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_metadata::is_recovered_term;

use super::membership::quorum_status;
use super::node::RaftNode;
use crate::config::{controller_name, pinning_headers};

/// The interval between the checks, and the timeout of each query.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Waits until another member reports a recovered quorum of which this controller is no part, and returns a description.
///
/// The first check precedes the first election, which waits for an election timeout.
pub(crate) async fn wait_until_superseded(node: &RaftNode) -> String {
    let mut metrics = node.handle().server_metrics();
    loop {
        // The metrics are empty until Raft has loaded its state.
        while !node.is_member() {
            if metrics.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
        let own = quorum_status(node);
        // A follower relies on its leader, which checks the voters that do not respond to it.
        let is_led = node.leader().is_some() && !node.is_leader();
        let silent = own.voters.iter().filter(|voter| {
            let silence = voter.last_contact_ms.map(Duration::from_millis);
            !is_led
                && voter.controller_id != own.observed_by
                && silence.is_none_or(|it| it > CHECK_INTERVAL)
        });
        let queries = silent.map(|voter| {
            let name = controller_name(voter.controller_id.0);
            Request::get(paths::QUORUM)
                .headers(pinning_headers(node.connector(), name))
                .timeout(CHECK_INTERVAL)
                .call::<QuorumStatus>(node.connector(), &voter.address)
        });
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

fn supersedes(other: &QuorumStatus, own: &QuorumStatus, node: &RaftNode) -> bool {
    let directory = node.identity().directory_id;
    other.cluster_id == own.cluster_id
        && is_recovered_term(other.leader_epoch, own.leader_epoch)
        && !other.voters.is_empty()
        && other.voters.iter().all(|it| it.directory_id != directory)
}
