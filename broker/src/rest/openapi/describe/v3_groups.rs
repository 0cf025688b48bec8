//! Describes the consumer group routes of the v3 API.

use axum::http::Method;
use serde_json::json;
use trimaran_api::rest::{
    GroupData, GroupMemberData, GroupOffsetData, LagData, LagSummaryData, MemberAssignmentData,
    ResourceList, SetGroupOffsetsBody,
};

use super::{Operation, V3, integer_schema};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/consumer-groups{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary).errors(&[404]);
    let offset = json!({ "topic_name": "t", "partition_id": 0, "next_offset": 21 });
    vec![
        operation(Method::GET, "", "Consumer groups").response::<ResourceList<GroupData>>(200),
        get("/{group}", "A consumer group").response::<GroupData>(200),
        operation(Method::DELETE, "/{group}", "Delete a group without members")
            .empty_response(204)
            .errors(&[409]),
        get("/{group}/consumers", "The members of a group")
            .response::<ResourceList<GroupMemberData>>(200),
        get("/{group}/consumers/{consumer}", "A member of a group")
            .response::<GroupMemberData>(200),
        get(
            "/{group}/consumers/{consumer}/assignments",
            "The partitions assigned to a member",
        )
        .response::<ResourceList<MemberAssignmentData>>(200),
        get(
            "/{group}/consumers/{consumer}/assignments/{topic}/partitions/{partition}",
            "A partition assigned to a member",
        )
        .response::<MemberAssignmentData>(200),
        get("/{group}/lag-summary", "The lag summary of a group").response::<LagSummaryData>(200),
        get("/{group}/lags", "The lag of a group, by partition")
            .text(
                "Lag is given in records and in seconds; the latter is the age of the next \
                 record to read.",
            )
            .response::<ResourceList<LagData>>(200),
        get(
            "/{group}/lags/{topic}/partitions/{partition}",
            "The lag of a group in one partition",
        )
        .response::<LagData>(200),
        get("/{group}/offsets", "The offsets that a group has committed")
            .response::<ResourceList<GroupOffsetData>>(200),
        operation(Method::PUT, "/{group}/offsets", "Set offsets of a group")
            .text(
                "`next_offset` is the next record to read. The request is rejected while the \
                 group has members. A group that does not exist is created with these offsets.",
            )
            .body::<SetGroupOffsetsBody>(json!({ "data": [offset] }))
            .empty_response(204)
            .errors(&[409]),
        operation(
            Method::DELETE,
            "/{group}/offsets",
            "Delete offsets of a group",
        )
        .text("Deletes all offsets, or only the offset of one partition.")
        .query("topic_name", json!({ "type": "string" }), "The topic.")
        .query(
            "partition_id",
            integer_schema(i32::MAX as u64),
            "The partition.",
        )
        .empty_response(204)
        .errors(&[409]),
    ]
}
