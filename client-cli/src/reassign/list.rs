//! `trimaran reassign list`: shows ongoing reassignments and their progress.

use std::time::Duration;

use indicatif::HumanBytes;
use trimaran_api::rest::{ReassignmentData, ResourceList};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{list, table};

/// Fetches all ongoing reassignments.
pub(crate) async fn fetch_reassignments(connection: &Connection) -> Result<Vec<ReassignmentData>> {
    let cluster_id = connection.cluster_id().await?;
    let path = format!("v3/clusters/{cluster_id}/topics/-/partitions/-/reassignment");
    let reassignments: ResourceList<ReassignmentData> = connection.get(&path, &[]).await?;
    Ok(reassignments.data)
}

/// Formats the reassignments as a table.
pub(super) fn format_reassignments(reassignments: &[ReassignmentData]) -> String {
    if reassignments.is_empty() {
        return "no partition is being moved".to_owned();
    }
    let row = |reassignment: &ReassignmentData| {
        vec![
            format!("{}-{}", reassignment.topic_name, reassignment.partition_id),
            list(&reassignment.adding_replicas),
            list(&reassignment.removing_replicas),
            progress(reassignment),
            reassignment.seconds_left.map_or_else(
                || "-".to_owned(),
                |seconds| humantime::format_duration(Duration::from_secs(seconds)).to_string(),
            ),
        ]
    };
    let header = ["PARTITION", "ADDING", "REMOVING", "COPIED", "TIME LEFT"];
    table(&header, reassignments.iter().map(row).collect())
}

/// Formats how many of the bytes have been replicated.
fn progress(reassignment: &ReassignmentData) -> String {
    let (Some(total), Some(left)) = (reassignment.bytes_total, reassignment.bytes_left) else {
        return "-".to_owned();
    };
    let done = total.saturating_sub(left);
    let percent = done.saturating_mul(100).checked_div(total).unwrap_or(100);
    format!("{} of {} ({percent}%)", HumanBytes(done), HumanBytes(total))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_reassignment_progress() {
        let link = serde_json::json!({ "related": "x" });
        let mut data: ReassignmentData = serde_json::from_value(serde_json::json!({
            "kind": "KafkaReassignment", "metadata": { "self": "x" },
            "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "topic_name": "orders", "partition_id": 3,
            "adding_replicas": [4], "removing_replicas": [1], "replicas": link,
            "bytes_total": 4_194_304, "bytes_left": 1_048_576, "seconds_left": 7,
        }))
        .unwrap();
        let text = format_reassignments(std::slice::from_ref(&data));
        assert!(
            text.contains("orders-3   4       1         3.00 MiB of 4.00 MiB (75%)  7s"),
            "{text}"
        );
        data.bytes_left = None;
        assert_eq!(progress(&data), "-");
        assert_eq!(
            super::format_reassignments(&[]),
            "no partition is being moved"
        );
    }
}
