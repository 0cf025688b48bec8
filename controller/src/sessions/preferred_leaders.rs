//! [`restore_leaders`]: the task that moves partition leadership back to the preferred replicas.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::decide::{FollowUp, partitions};
use crate::node::Node;
use crate::proposer::Confirm;

/// Runs preferred leader elections at the configured interval while this controller is active,
/// until `stop`.
pub(crate) async fn restore_leaders(node: Arc<Node>, stop: CancellationToken) {
    let Some(interval) = node.config().leader_check_interval else {
        return;
    };
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(interval) => {}
        }
        // Repeat immediately if the elections do not fit into one decision.
        while node.proposer().active_term().is_some() {
            let full_replicas = node.sessions().lock().full_replicas();
            let connectivity = node.sessions().lock().connectivity();
            let proposal = node.proposer().propose(Confirm::Nothing, move |view| {
                Ok(partitions::elect_preferred(
                    view,
                    &full_replicas,
                    &connectivity,
                    None,
                ))
            });
            match proposal.await {
                Ok(FollowUp::DecideAgain) => {}
                Ok(_) => break,
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot elect the preferred leaders; trying again"
                    );
                    break;
                }
            }
        }
    }
}
