//! Describes the routes for the cluster's health, explanations and group lag.

use axum::http::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_diagnosis::{Diagnosis, Explanation, LagReport, ProcessManager, Verdict};

use super::{ApiGroup, JSON, Operation, integer_schema};

static DIAGNOSIS: ApiGroup = ApiGroup {
    name: "diagnosis",
    description: "The results of `trimaran health`, `trimaran explain` and `trimaran group lag`.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[500, 503],
};

pub(super) fn operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&DIAGNOSIS, Method::GET, path, summary);
    let diagnose = |path, summary| {
        get(path, summary).query(
            ProcessManager::PARAMETER,
            json!({ "enum": ProcessManager::ALL.map(ProcessManager::name) }),
            "The program that runs the nodes, for the suggested commands. Defaults to `systemd`.",
        )
    };
    let explain = |path, summary| diagnose(path, summary).response::<Diagnosis<Explanation>>(200);
    vec![
        diagnose(
            paths::HEALTH,
            "The health of the cluster, with the cause and remedy of each problem",
        )
        .text(
            "The status is 200 whatever the `state` is. Without a quorum, the broker reports what \
                 it knows and sets `is_partial`.",
        )
        .response::<Diagnosis<Verdict>>(200),
        explain(
            paths::EXPLAIN_QUORUM,
            "Whether the controllers have a quorum, and how many more may fail",
        ),
        explain(
            paths::EXPLAIN_BROKER,
            "Why a broker is or is not in service",
        ),
        explain(
            paths::EXPLAIN_PARTITION,
            "Why a partition is leaderless or under-replicated",
        ),
        explain(
            paths::EXPLAIN_REASSIGNMENT,
            "The progress of a reassignment, and what delays it",
        ),
        get(
            paths::GROUP_LAG,
            "The lag of a group, in records and in seconds",
        )
        .query(
            "topic",
            json!({ "type": "string", "pattern": "^[a-zA-Z0-9._-]{1,249}$" }),
            "Reports only the partitions of this topic.",
        )
        .query(
            "partition",
            integer_schema(u64::from(u32::MAX)),
            "Reports only the partitions with this index.",
        )
        .response::<LagReport>(200),
    ]
}
