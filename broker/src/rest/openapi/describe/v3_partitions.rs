//! Describes the partition, replica, election and reassignment routes of the v3 API.

use axum::http::Method;
use serde_json::json;
use trimaran_api::rest::{
    ElectionBody, ElectionData, PartitionData, PartitionOffsetsData, ReassignBody,
    ReassignmentData, ReassignmentPlan, ReplicaData, ResourceList, TruncateBody, TruncationData,
};

use super::{Operation, V3};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/topics/{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary);
    let truncate = "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}:truncate";
    vec![
        get("{topic}/partitions", "The partitions of a topic")
            .response::<ResourceList<PartitionData>>(200),
        get("{topic}/partitions/{partition}", "A partition").response::<PartitionData>(200),
        operation(
            Method::POST,
            "{topic}/partitions/{partition}",
            "Delete the oldest records of a partition",
        )
        .documented_as(truncate)
        .body::<TruncateBody>(json!({ "before_offset": 0 }))
        .response::<TruncationData>(200),
        get(
            "{topic}/partitions/{partition}/offset",
            "The start and end offsets of a partition",
        )
        .query(
            "offset_type",
            json!({ "type": "string", "enum": ["earliest_and_latest"] }),
            "Only `earliest_and_latest` is supported.",
        )
        .response::<PartitionOffsetsData>(200),
        get(
            "{topic}/partitions/{partition}/replicas",
            "The replicas of a partition",
        )
        .response::<ResourceList<ReplicaData>>(200),
        get(
            "{topic}/partitions/{partition}/replicas/{broker}",
            "A replica",
        )
        .response::<ReplicaData>(200),
    ]
}

/// Returns the operations for manual leader elections.
pub(super) fn elections() -> Vec<Operation> {
    let path = "/v3/clusters/{cluster}/topics/{topic}/partitions/{partition}/election";
    let elect = Operation::new(&V3, Method::POST, path.to_owned(), "Elect another leader");
    vec![
        elect
            .text(
                "`preferred` returns the leadership to the first replica. `unclean` elects the \
                 replica with the most data for a leaderless partition, and reports what may be \
                 lost.",
            )
            .body::<ElectionBody>(json!({ "election_type": "preferred" }))
            .response::<ElectionData>(200)
            .errors(&[409]),
    ]
}

/// Returns the operations for partition reassignments.
pub(super) fn reassignments() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/topics/{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary);
    vec![
        get("-/partitions/-/reassignment", "All ongoing reassignments")
            .response::<ResourceList<ReassignmentData>>(200),
        get(
            "{topic}/partitions/-/reassignment",
            "The ongoing reassignments of a topic",
        )
        .response::<ResourceList<ReassignmentData>>(200),
        get(
            "{topic}/partitions/{partition}/reassignment",
            "The ongoing reassignment of a partition",
        )
        .response::<ReassignmentData>(200),
        operation(
            Method::POST,
            "{topic}/partitions/{partition}/reassignment",
            "Reassign a partition to other brokers",
        )
        .text(
            "Responds once the reassignment has started. It completes automatically when every \
             new replica is in sync, and only then are the old replicas removed. Nothing changes \
             if the partition is already on these brokers.",
        )
        .body::<ReassignBody>(json!({ "replicas": [1] }))
        .response::<ReassignmentData>(200)
        .errors(&[409]),
        operation(
            Method::DELETE,
            "{topic}/partitions/{partition}/reassignment",
            "Cancel the reassignment of a partition",
        )
        .empty_response(204)
        .errors(&[409]),
        operation(
            Method::POST,
            "-/partitions/-/reassignment",
            "Reassign several partitions atomically",
        )
        .body::<ReassignmentPlan>(json!({
            "data": [{ "topic_name": "orders", "partition_id": 0, "replicas": [1] }]
        }))
        .response::<ResourceList<ReassignmentData>>(200)
        .errors(&[409]),
    ]
}
