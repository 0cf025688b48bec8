//! [`follow_downgrades`]: after a downgrade, nothing that older nodes cannot read stays in this log.
//!
//! A snapshot has only what the cluster's level allows. The entries before it do not, and a controller of an
//! earlier release would end when it reads them; so they go as soon as a snapshot has taken their place.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use tokio_util::sync::CancellationToken;
use trimaran_types::Backoff;

use crate::node::Node;

/// Delays between checks of the snapshot, each of which requests the next step again.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// Until `stop`.
pub(crate) async fn follow_downgrades(node: Arc<Node>, stop: CancellationToken) {
    let mut applied = node.published().watch();
    let mut level = node.published().image().metadata_version();
    loop {
        let changed = tokio::select! {
            changed = applied.changed() => changed.is_ok(),
            () = stop.cancelled() => false,
        };
        if !changed {
            return;
        }
        applied.borrow_and_update();
        let image = node.published().image();
        let now = image.metadata_version();
        if now < level {
            let index = image.position.index;
            tokio::select! {
                () = replace_log(&node, index) => {
                    tracing::info!(
                        %now,
                        index,
                        "the metadata log is kept from here on, for earlier releases"
                    );
                }
                () = stop.cancelled() => return,
            }
        }
        level = now;
    }
}

/// Has a snapshot take the place of all entries up to `index`.
async fn replace_log(node: &Node, index: u64) {
    let mut backoff = RETRY_BACKOFF;
    loop {
        let (snapshot, purged) = {
            let metrics = node.raft().metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.purged)
        };
        if purged.is_some_and(|purged| purged.index >= index) {
            // Memory has them, too.
            node.published().forget_recent();
            return;
        }
        let asked = match snapshot {
            Some(snapshot) if snapshot.index >= index => {
                node.raft().trigger().purge_log(snapshot.index).await
            }
            _ => node.raft().trigger().snapshot().await,
        };
        if let Err(error) = asked {
            tracing::warn!(
                %error,
                "cannot replace the metadata log by a snapshot, which the earlier release needs; \
                 trying again"
            );
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
