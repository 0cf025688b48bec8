//! Describes the routes for mirrors.

use axum::http::Method;
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CheckMirrorRequest, CreateMirrorRequest, FailOverMirrorRequest, MirrorCheck, MirrorList,
    MirrorStatus, PromoteMirrorRequest, Promotion, ResumeMirrorRequest, ReverseMirrorRequest,
    UpdateMirrorRequest, Verification, VerifyMirrorRequest,
};

use super::{ApiGroup, JSON, Operation};

static MIRRORS: ApiGroup = ApiGroup {
    name: "mirrors",
    description: "Mirrors copy topics from another cluster and keep their offsets. Status 502 means that a request to the source failed.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[400, 409, 500, 502, 503],
};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, path, summary| Operation::new(&MIRRORS, method, path, summary);
    let post = |path, summary| operation(Method::POST, path, summary);
    let source = "localhost:19092";
    vec![
        post(paths::MIRROR_CHECK, "Report what a mirror would copy")
            .body::<CheckMirrorRequest>(json!({ "source": source }))
            .response::<MirrorCheck>(200),
        operation(Method::GET, paths::MIRRORS, "The mirrors").response::<MirrorList>(200),
        post(paths::MIRRORS, "Create a mirror")
            .body::<CreateMirrorRequest>(
                json!({ "name": "old", "source": source, "options": { "topics": ["orders.*"] } }),
            )
            .response::<MirrorStatus>(201),
        operation(Method::GET, paths::MIRROR, "A mirror with its partitions")
            .response::<MirrorStatus>(200),
        operation(Method::PATCH, paths::MIRROR, "Change a mirror")
            .body::<UpdateMirrorRequest>(
                json!({ "options": { "throttle_bytes_per_second": 10_000_000 } }),
            )
            .response::<MirrorStatus>(200),
        operation(
            Method::DELETE,
            paths::MIRROR,
            "Delete a mirror whose topics are writable",
        )
        .empty_response(204),
        post(paths::MIRROR_PAUSE, "Pause a mirror").response::<MirrorStatus>(200),
        post(
            paths::MIRROR_RESUME,
            "Resume a mirror and its stopped partitions",
        )
        .body::<ResumeMirrorRequest>(json!({ "accept_loss": false }))
        .optional_body()
        .response::<MirrorStatus>(200),
        post(paths::MIRROR_VERIFY, "Compare a mirror with its source")
            .body::<VerifyMirrorRequest>(json!({ "topics": ["orders"] }))
            .optional_body()
            .response::<Verification>(200),
        post(
            paths::MIRROR_PROMOTE,
            "Make topics writable once they have everything of the source",
        )
        .body::<PromoteMirrorRequest>(json!({ "fence_source": false }))
        .optional_body()
        .response::<Promotion>(200),
        post(
            paths::MIRROR_FAILOVER,
            "Make topics writable without the source",
        )
        .body::<FailOverMirrorRequest>(json!({ "topics": ["orders"] }))
        .optional_body()
        .response::<Promotion>(200),
        post(
            paths::MIRROR_REVERSE,
            "Make a former source follow the cluster that replaced it",
        )
        .body::<ReverseMirrorRequest>(json!({ "source": source, "topics": [promoted_topic()] }))
        .response::<MirrorStatus>(200),
    ]
}

/// Returns an example of a topic in the status of the other cluster.
fn promoted_topic() -> Value {
    let partition = json!({ "partition": 0, "state": "promoted", "mirrored_end": 42, "aborted_transactions": [] });
    json!({
        "name": "orders",
        "topic_id": "LHn3QLrlSVWCoADl8KldYQ",
        "source_topic_id": "C9j8GdnNTl60NeWeVgBzVQ",
        "state": "promoted",
        "partition_count": 1,
        "diverged_records": 0,
        "partitions": [partition],
    })
}
