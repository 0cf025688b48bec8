//! [`follow_downgrades`]: after a downgrade, purges log entries that older releases cannot read.
//!
//! A snapshot contains only what the current metadata version allows. Earlier entries may contain
//! newer records, which would make a controller of an older release exit, so they are purged as
//! soon as a snapshot covers them.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use tokio_util::sync::CancellationToken;
use trimaran_types::Backoff;

use super::node::RaftNode;

/// Delays between repeated requests to Raft to build the snapshot or purge the log.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);

/// Snapshots and purges the log whenever the metadata version decreases, until `stop` is cancelled.
pub(crate) async fn follow_downgrades(node: Arc<RaftNode>, stop: CancellationToken) {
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
                () = snapshot_and_purge(&node, index) => {
                    tracing::info!(
                        %now,
                        index,
                        "purged the metadata log up to the downgrade so that earlier releases \
                         can read it"
                    );
                }
                () = stop.cancelled() => return,
            }
        }
        level = now;
    }
}

/// Builds a snapshot and purges all entries up to `index`.
async fn snapshot_and_purge(node: &RaftNode, index: u64) {
    let mut backoff = RETRY_BACKOFF;
    loop {
        let (snapshot, purged) = {
            let metrics = node.handle().metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot, metrics.purged)
        };
        if purged.is_some_and(|purged| purged.index >= index) {
            // Clear the feed cache, which still holds the purged entries.
            node.published().clear_recent_entries();
            return;
        }
        let triggered = match snapshot {
            Some(snapshot) if snapshot.index >= index => {
                node.handle().trigger().purge_log(snapshot.index).await
            }
            _ => node.handle().trigger().snapshot().await,
        };
        if let Err(error) = triggered {
            tracing::warn!(
                %error,
                "cannot replace the metadata log with a snapshot, which the earlier release \
                 needs; retrying"
            );
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
