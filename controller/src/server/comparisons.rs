//! [`compare_logs`]: runs the elections that wait for a comparison of the replicas' logs (ADR 0070).

use std::sync::Arc;
use std::time::Duration;

use trimaran_metadata::MetadataImage;
use trimaran_types::TopicIdPartition;

use crate::decide::partitions::{ComparedLogs, Comparisons, elect_by_comparison};
use crate::http::{Node, fetch_replica_ends};
use crate::proposer::Confirm;

/// The shortest time between two searches for such elections, each of which visits every partition.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);
/// The time after which waiting elections are tried again if the metadata has not changed.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The number of partitions in one query, for each of which a broker may have to read from its disk.
const QUERY_PARTITIONS_MAX: usize = 500;

/// Runs until the future is dropped.
pub(super) async fn compare_logs(node: &Node) {
    let (mut comparisons, mut applied) = (Comparisons::default(), node.raft.published().watch());
    loop {
        applied.borrow_and_update();
        let (image, now) = (node.raft.published().image(), node.raft.clock().now());
        let has_session = |broker| node.sessions.lock().is_valid(broker, now);
        let due = comparisons.due(&image, has_session, now);
        for partitions in due.chunks(QUERY_PARTITIONS_MAX) {
            compare(node, &image, partitions.to_vec()).await;
        }
        tokio::time::sleep(SEARCH_INTERVAL).await;
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_INTERVAL), if !comparisons.is_empty() => {}
        }
    }
}

async fn compare(
    node: &Node,
    image: &Arc<MetadataImage>,
    partitions: Vec<(TopicIdPartition, bool)>,
) {
    let queried = partitions
        .iter()
        .filter_map(|(id, _)| image.partition_ref(*id));
    let logs = ComparedLogs {
        ends: fetch_replica_ends(node, image, queried.collect()).await,
        image: Arc::clone(image),
        partitions,
    };
    let proposal = node.proposer.propose(Confirm::Nothing, move |view| {
        Ok(elect_by_comparison(view, &logs))
    });
    match proposal.await {
        Ok(0) => {}
        Ok(partitions) => {
            tracing::info!(partitions, "elected leaders after a comparison of the logs")
        }
        Err(error) => {
            tracing::warn!(%error, "cannot elect leaders after a comparison of the logs; trying again")
        }
    }
}
