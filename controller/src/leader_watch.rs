//! [`watch_leader`]: lets a follower detect the death of its leader immediately.
//!
//! The follower holds open a streaming response that the leader never ends. If the stream breaks
//! and the leader's port refuses connections, the process has died, and waiting for the election
//! timeout would only prolong the outage. `candidacy` then decides when each follower campaigns.
//! Raft's rules still determine the winner, and the election timeout still covers a hung leader or
//! a network partition.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio_util::sync::CancellationToken;

use crate::candidacy::stand_for_election;
use crate::node::Node;
use crate::probe::is_refused;
use crate::raft_network::PRESENCE;

/// The delay before reconnecting to the leader.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The timeout for the leader's response headers.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Watches the current leader until `stop` is cancelled.
pub(crate) async fn watch_leader(node: Arc<Node>, stop: CancellationToken) {
    tokio::select! {
        () = watch(&node) => {}
        () = stop.cancelled() => {}
    }
}

async fn watch(node: &Node) {
    let mut leadership = node.watch_leadership();
    loop {
        let followed = *leadership.borrow_and_update();
        let Some(leader) = followed.leader.filter(|_| !followed.is_leader) else {
            if leadership.changed().await.is_err() {
                return;
            }
            continue;
        };
        let Some(address) = node.address_of(leader) else {
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        };
        let was_open = tokio::select! {
            was_open = hold_presence_stream(node, leader, &address) => was_open,
            changed = leadership.changed() => {
                if changed.is_err() {
                    return;
                }
                continue;
            }
        };
        // A leader that this node never reached may be a stale id in Raft's state. In that case,
        // leave the election to the other followers.
        if was_open && is_refused(&address).await {
            stand_for_election(node, leader).await;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Holds the leader's presence stream open until it ends. Returns false if the stream never opened.
async fn hold_presence_stream(node: &Node, leader: u64, address: &str) -> bool {
    let Some(directory) = node.directory_of(leader) else {
        return false;
    };
    let request = node
        .http()
        .get(format!("http://{address}{PRESENCE}"))
        .headers(node.identity().headers_to(leader, directory))
        .send();
    let Ok(Ok(response)) = tokio::time::timeout(RESPONSE_TIMEOUT, request).await else {
        return false;
    };
    if !response.status().is_success() {
        return false;
    }
    let mut lines = response.bytes_stream();
    while let Some(Ok(_)) = lines.next().await {}
    true
}
