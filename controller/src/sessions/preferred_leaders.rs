//! [`restore_leaders`]: the task that brings leaderships back to the preferred replicas.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::decide::{FollowUp, partitions};
use crate::node::Node;
use crate::proposer::Confirm;

/// Runs preferred leader elections at the configured interval while this controller is active,
/// until `stop`.
pub(crate) async fn restore_leaders(node: Arc<Node>, stop: CancellationToken) {
    let Some(pause) = node.config().leader_check_interval else {
        return;
    };
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(pause) => {}
        }
        // What does not fit into one decision follows at once.
        while node.proposer().active_term().is_some() {
            let lacking = node.sessions().lock().full_replicas();
            let connectivity = node.sessions().lock().connectivity();
            let decided = node.proposer().propose(Confirm::Nothing, move |view| {
                Ok(partitions::elect_preferred(
                    view,
                    &lacking,
                    &connectivity,
                    None,
                ))
            });
            match decided.await {
                Ok(FollowUp::DecideAgain) => {}
                Ok(_) => break,
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot give leaderships back to the preferred leaders; trying again"
                    );
                    break;
                }
            }
        }
    }
}
