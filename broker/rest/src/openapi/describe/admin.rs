//! Describes Trimaran's own routes for operators: views, cluster changes, diagnosis and health
//! checks.

use axum::http::Method;
use serde_json::{Value, json};
use trimaran_api::controller::{
    AddControllerRequest, BrokersResponse, ClusterStatus, FeaturesStatus, MetadataLogPage,
    QuorumChange, QuorumStatus, RebalancePlan, RemoveBrokerRequest, RemoveBrokerResponse,
    RemoveControllerRequest, TopicStatus, TopicsResponse, TransferLeadershipRequest,
    UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use trimaran_api::problems::{ClusterProblemsResponse, ProblemsResponse};
use trimaran_api::{Probe, headers, paths};
use trimaran_diagnosis::can_stop::{StopReport, StoppingNodes};
use trimaran_diagnosis::{Diagnosis, Explanation, LagReport, ProcessManager, Verdict};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};

use super::{ApiGroup, JSON, Operation, integer_schema};

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let sections = [
        view_operations(),
        changes(),
        diagnosis_operations(),
        broker_operations(),
    ];
    sections.into_iter().flatten().collect()
}

static VIEWS: ApiGroup = ApiGroup {
    name: "cluster",
    description: "The controllers' view of the cluster, including the reasons for its state, and \
         cluster-level changes.",
    media: &[JSON, headers::MSGPACK],
    error_media: &[JSON],
    error_statuses: &[500, 503],
};

/// Describes the controllers' views, which any broker relays.
fn view_operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&VIEWS, Method::GET, path, summary);
    [
        get(paths::CLUSTER, "The identity of this node and its cluster")
            .response_as::<ClusterStatus>(200, &[JSON]),
        get(
            paths::QUORUM,
            "The controllers and their replication progress",
        )
        .response::<QuorumStatus>(200),
        get(
            paths::BROKERS,
            "The brokers, and why each is or is not in service",
        )
        .response::<BrokersResponse>(200),
        get(
            paths::FEATURES,
            "The metadata.version of the cluster and the versions that each node supports",
        )
        .response::<FeaturesStatus>(200),
        get(
            paths::REBALANCE,
            "A plan for balancing partitions across the brokers",
        )
        .text(
            "Only computes a plan and changes nothing. `plan` can be sent as the body of a bulk \
             reassignment.",
        )
        .query(
            "without",
            integer_schema(u64::from(u32::MAX)),
            "A broker that should hold no replicas.",
        )
        .response::<RebalancePlan>(200)
        .errors(&[409]),
        get(
            paths::TOPICS,
            "The topics, with the state of each partition",
        )
        .query(
            "partitions",
            json!({ "type": "boolean" }),
            "With `false`, each topic has `counts` and no partitions.",
        )
        .response::<TopicsResponse>(200),
        get(paths::TOPIC, "A topic, with the state of each partition").response::<TopicStatus>(200),
    ]
    .into_iter()
    .chain(metadata_operations())
    .collect()
}

/// Describes the routes that read the metadata log and the metadata image.
fn metadata_operations() -> Vec<Operation> {
    const WITHOUT_PARTITIONS: &str = "With `false`, the partitions of the topics are omitted.";
    let get = |path, summary| Operation::new(&VIEWS, Method::GET, path, summary);
    vec![
        get(
            paths::METADATA_LOG,
            "The entries of the metadata log, in order",
        )
        .query(
            "from",
            integer_schema(u64::MAX),
            "The first index to return. Defaults to the oldest retained entry.",
        )
        .query(
            "max_bytes",
            integer_schema(READ_BYTES_MAX as u64),
            "The maximum size in bytes. The first entry is returned regardless of its size.",
        )
        .query(
            "wait_ms",
            integer_schema(LONG_POLL_MS_MAX),
            "How long to wait for an entry, in milliseconds.",
        )
        .response::<MetadataLogPage>(200),
        get(
            paths::METADATA_SNAPSHOT,
            "All metadata, as a snapshot of records",
        )
        .query(
            "at",
            integer_schema(u64::MAX),
            "Returns the metadata as of this log index. Defaults to the current state.",
        )
        .response::<Value>(200)
        .errors(&[404]),
        get(paths::METADATA_TREE, "All metadata, as a tree")
            .query(
                "partitions",
                json!({ "type": "boolean" }),
                WITHOUT_PARTITIONS,
            )
            .response::<Value>(200),
        get(paths::METADATA_GET, "A subtree of the metadata")
            .query(
                "partitions",
                json!({ "type": "boolean" }),
                WITHOUT_PARTITIONS,
            )
            .response::<Value>(200),
    ]
}

/// Returns the operations for cluster-level changes.
fn changes() -> Vec<Operation> {
    let post = |path, summary| Operation::new(&VIEWS, Method::POST, path, summary);
    vec![
        post(
            paths::FEATURES,
            "Switch the cluster to another metadata.version",
        )
        .text("If no version is given, switches to the newest one that every node supports.")
        .body::<UpdateFeaturesRequest>(json!({ "validate_only": true }))
        .response_as::<UpdateFeaturesResponse>(200, &[JSON])
        .errors(&[409]),
        post(
            paths::QUORUM_TRANSFER,
            "Transfer the leadership of the quorum",
        )
        .text("If no target is given, transfers to the controller with the most up-to-date log.")
        .body::<TransferLeadershipRequest>(json!({ "to": 2 }))
        .response_as::<QuorumChange>(200, &[JSON]),
        post(paths::QUORUM_ADD, "Add a controller to the quorum")
            .text(
                "The controller must be running. It replicates the metadata log before it \
                 becomes a voter.",
            )
            .body::<AddControllerRequest>(
                json!({ "controller_id": 4, "address": "controller-4:9093" }),
            )
            .response_as::<QuorumChange>(200, &[JSON]),
        post(paths::QUORUM_REMOVE, "Remove a controller from the quorum")
            .body::<RemoveControllerRequest>(json!({ "controller_id": 4 }))
            .response_as::<QuorumChange>(200, &[JSON]),
        post(paths::BROKER_REMOVE, "Unregister a broker permanently")
            .text("The broker must be stopped and hold no replicas.")
            .body::<RemoveBrokerRequest>(json!({ "broker_id": 4 }))
            .response_as::<RemoveBrokerResponse>(200, &[JSON])
            .errors(&[409]),
    ]
}

static DIAGNOSIS: ApiGroup = ApiGroup {
    name: "diagnosis",
    description: "The results of `trimaran health`, `trimaran explain` and `trimaran group lag`.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[500, 503],
};

/// Describes the routes for the cluster's health, explanations and group lag.
fn diagnosis_operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&DIAGNOSIS, Method::GET, path, summary);
    let diagnose = |path, summary| {
        get(path, summary).query(
            ProcessManager::PARAMETER,
            json!({ "enum": ProcessManager::ALL.map(ProcessManager::name) }),
            "The program that runs the nodes, for the suggested commands. Defaults to that of this broker.",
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
        can_stop_operation(),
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

fn can_stop_operation() -> Operation {
    let ids = json!({ "type": "string", "pattern": "^[0-9]+(,[0-9]+)*$", "examples": ["1"] });
    let summary = "Whether nodes can stop together without harm to partitions or the quorum";
    Operation::new(&DIAGNOSIS, Method::GET, paths::CAN_STOP, summary)
        .text("The query must name at least one node. The status is 200 whatever the `state` is.")
        .query(StoppingNodes::BROKERS, ids.clone(), "The brokers' ids.")
        .query(StoppingNodes::CONTROLLERS, ids, "The controllers' ids.")
        .response::<StopReport>(200)
}

static BROKER: ApiGroup = ApiGroup {
    name: "broker",
    description: "Health, metrics and documentation of this broker, available as soon as it starts.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[],
};

/// Describes the broker's own endpoints, which are available even before it is ready.
fn broker_operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&BROKER, Method::GET, path, summary);
    let open = |path, summary| get(path, summary).without_login();
    vec![
        open("/", "An empty object")
            .text("A browser is redirected to the console instead.")
            .response::<Value>(200),
        open(paths::HEALTHZ, "Liveness check").response::<Value>(200),
        open(
            paths::READYZ,
            "Readiness check, with the reasons if the broker is not ready",
        )
        .query(
            Probe::PARAMETER,
            json!({ "enum": [Probe::ROLLOUT, Probe::STOP] }),
            "`rollout` selects the check for rolling updates. It fails until the broker's replicas \
             are in sync, and while it is fenced or cut off. `stop` fails while stopping this node \
             would do harm that waiting can prevent.",
        )
        .query(
            Probe::CLUSTER_ID,
            json!({ "type": "string" }),
            "Fails the check if the node belongs to another cluster.",
        )
        .response::<Value>(200)
        .response::<Value>(503),
        get(
            paths::PROBLEMS,
            "The current problems of this broker, with causes and remedies",
        )
        .response::<ProblemsResponse>(200),
        get(
            paths::BROKER_PROBLEMS,
            "The current problems of all brokers in service",
        )
        .response::<ClusterProblemsResponse>(200)
        .response::<Value>(503),
        get(paths::METRICS, "Prometheus metrics")
            .response_as::<String>(200, &["text/plain", "application/openmetrics-text"]),
        open("/openapi.json", "This OpenAPI document").response::<Value>(200),
        open("/docs", "A page for browsing this OpenAPI document")
            .response_as::<String>(200, &["text/html"]),
        open("/console", "A redirect to the web console").empty_response(308),
        open("/console/", "The web console").response_as::<String>(200, &["text/html"]),
        open("/console/{*path}", "A page or a file of the web console")
            .response_as::<String>(200, &["text/html"]),
    ]
}
