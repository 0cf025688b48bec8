//! Describes the routes of the v3 API.

use axum::http::Method;
use schemars::JsonSchema;
use serde_json::json;
use trimaran_api::ErrorBody;
use trimaran_api::headers::{IDEMPOTENCY_KEY, KAFKA_ACKS};
use trimaran_api::rest::{
    AlterConfigsBody, AlterTopicsConfigsBody, BatchResults, BrokerConfigData, BrokerData,
    ClusterData, CreateTopicBody, ElectionBody, ElectionData, GroupData, GroupMemberData,
    GroupOffsetData, LagData, LagSummaryData, MemberAssignmentData, PartitionData,
    PartitionOffsetsData, PartitionsCountBody, ProducedRecord, ReassignBody, ReassignmentData,
    ReassignmentPlan, ReplicaData, ResourceList, SetConfigBody, SetGroupOffsetsBody,
    TopicConfigData, TopicConfigFailures, TopicData, TruncateBody, TruncationData,
};

use super::v2::{
    ACKS_DESCRIPTION, IDEMPOTENCY_KEY_DESCRIPTION, acks_schema, idempotency_key_schema,
};
use super::{Operation, V3, integer_schema};
use crate::openapi::produce_bodies::{Batch, StreamedRecord};

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let sections = [
        cluster_operations(),
        group_operations(),
        topic_operations(),
        produce_operations(),
        setting_operations(),
        partition_operations(),
        elections(),
        reassignments(),
    ];
    sections.into_iter().flatten().collect()
}

/// Describes the routes for the cluster and its brokers.
fn cluster_operations() -> Vec<Operation> {
    let get = |subpath: &str, summary| {
        Operation::new(&V3, Method::GET, format!("/v3/clusters{subpath}"), summary)
    };
    vec![
        get("", "The cluster, as a single-element list").response::<ResourceList<ClusterData>>(200),
        get("/{cluster}", "The cluster").response::<ClusterData>(200),
        get("/{cluster}/brokers", "The brokers in service")
            .response::<ResourceList<BrokerData>>(200),
        get("/{cluster}/brokers/{broker}", "A broker, in service or not")
            .response::<BrokerData>(200),
        get(
            "/{cluster}/brokers/{broker}/partition-replicas",
            "The replicas on a broker",
        )
        .response::<ResourceList<ReplicaData>>(200),
    ]
}

/// Describes the routes for consumer groups.
fn group_operations() -> Vec<Operation> {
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
        operation(Method::DELETE, "/{group}/consumers/{consumer}", "Remove a member from its group")
            .text(
                "Its partitions move to the other members at once, which receive its uncommitted records. An \
                 HTTP consumer is deleted, and a Kafka consumer that is still running joins again.",
            )
            .empty_response(204)
            .errors(&[404]),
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

const TOPICS: &str = "/v3/clusters/{cluster}/topics";
const TOPIC: &str = "/v3/clusters/{cluster}/topics/{topic}";

/// Describes the routes for topics.
fn topic_operations() -> Vec<Operation> {
    let get = |path, summary| {
        Operation::new(&V3, Method::GET, path, summary).query(
            "include_authorized_operations",
            json!({ "type": "boolean" }),
            "Reports the operations that the caller may perform on each topic. \
             `includeAuthorizedOperations` is accepted too.",
        )
    };
    vec![
        get(TOPICS, "The topics").response::<ResourceList<TopicData>>(200),
        Operation::new(&V3, Method::POST, TOPICS, "Create a topic")
            .text(
                "Returns 201 once the topic is usable. With `validate_only`, returns 200 and \
                 creates nothing.",
            )
            .body::<CreateTopicBody>(json!({
                "topic_name": "flights",
                "partitions_count": 3,
                "configs": [{ "name": "retention.ms", "value": "86400000" }],
            }))
            .response::<TopicData>(201)
            .response::<TopicData>(200),
        get(TOPIC, "A topic").response::<TopicData>(200),
        Operation::new(&V3, Method::PATCH, TOPIC, "Add partitions to a topic")
            .text(
                "Partitions can be added but not removed. Afterwards, most keys map to a \
                 different partition.",
            )
            .body::<PartitionsCountBody>(json!({ "partitions_count": 6 }))
            .response::<TopicData>(200),
        Operation::new(&V3, Method::DELETE, TOPIC, "Delete a topic with its data")
            .query(
                "purge",
                json!({ "type": "boolean" }),
                "Whether to skip the grace period, in which the topic can be restored.",
            )
            .empty_response(204),
    ]
}

/// Describes the routes for streaming and batch produce.
fn produce_operations() -> Vec<Operation> {
    let post = |subpath, summary| {
        let path = format!("/v3/clusters/{{cluster}}/topics/{{topic}}/{subpath}");
        Operation::new(&V3, Method::POST, path, summary)
            .header(KAFKA_ACKS, acks_schema(), ACKS_DESCRIPTION)
            .header(
                IDEMPOTENCY_KEY,
                idempotency_key_schema(),
                IDEMPOTENCY_KEY_DESCRIPTION,
            )
            .query(
                "readable",
                json!({ "type": "boolean" }),
                "Whether Avro data has its decimals, dates and UUIDs as text, and may omit the \
                 wrappers of unions. By default it is in Avro's JSON encoding.",
            )
    };
    vec![
        post("records", "Write a stream of records")
            .text(
                "The body is a sequence of JSON objects of any length, one per record. Each \
                 record gets its own response object while the stream continues; its \
                 `error_code` is 200 or identifies what is wrong with the record. With an \
                 `Idempotency-Key`, the response is sent only after the body has ended.",
            )
            .body::<StreamedRecord>(json!({
                "key": { "type": "STRING", "data": "LH400" },
                "value": { "type": "JSON", "data": { "delay": 12 } },
            }))
            .response::<Receipt>(200),
        post("records:batch", "Write several records")
            .text(
                "Each entry is written or rejected independently, and its result is reported \
                 under its id.",
            )
            .body::<Batch>(json!({
                "entries": [{ "id": "1", "value": { "type": "STRING", "data": "late" } }],
            }))
            .response::<BatchResults>(207),
    ]
}

/// The response to one record of a stream.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "only used to generate a schema")]
enum Receipt {
    Written(ProducedRecord),
    Rejected(ErrorBody),
}

/// Describes the routes for topic, broker and cluster-wide settings.
fn setting_operations() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary);
    vec![
        get("topics/{topic}/configs", "The settings of a topic")
            .response::<ResourceList<TopicConfigData>>(200),
        get("topics/{topic}/configs/{name}", "A setting of a topic")
            .response::<TopicConfigData>(200),
        operation(
            Method::PUT,
            "topics/{topic}/configs/{name}",
            "Set a setting of a topic",
        )
        .body::<SetConfigBody>(json!({ "value": "86400000" }))
        .empty_response(204),
        operation(
            Method::DELETE,
            "topics/{topic}/configs/{name}",
            "Reset a setting of a topic to its default",
        )
        .empty_response(204)
        .errors(&[400]),
        operation(
            Method::POST,
            "topics/{topic}/configs:alter",
            "Change several settings of a topic atomically",
        )
        .body::<AlterConfigsBody>(json!({ "data": [
            { "name": "retention.ms", "value": "86400000" },
            { "name": "cleanup.policy", "operation": "DELETE" },
        ] }))
        .empty_response(204),
        get("topics/-/configs", "The settings of every topic")
            .response::<ResourceList<TopicConfigData>>(200),
        operation(
            Method::POST,
            "topics/-/configs:alter",
            "Change settings of several topics, atomically per topic",
        )
        .text(
            "A 207 response lists the topics that were left unchanged; all other topics were \
             changed.",
        )
        .body::<AlterTopicsConfigsBody>(json!({ "data": [
            { "topic_name": "t", "configs": [{ "name": "retention.ms", "value": "86400000" }] },
        ] }))
        .empty_response(204)
        .response::<TopicConfigFailures>(207),
    ]
    .into_iter()
    .chain(broker_setting_operations())
    .collect()
}

/// Returns the operations for dynamic broker settings, both per broker and cluster-wide.
fn broker_setting_operations() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary);
    let set = |subpath: &str, summary| {
        let set = operation(Method::PUT, subpath, summary);
        set.body::<SetConfigBody>(json!({ "value": "86400000" }))
            .empty_response(204)
    };
    let unset = |subpath: &str, summary| {
        let unset = operation(Method::DELETE, subpath, summary);
        unset.empty_response(204).errors(&[400])
    };
    let alter = |subpath: &str, summary| {
        let changes = json!({ "data": [{ "name": "log.retention.ms", "value": "86400000" }] });
        let alter = operation(Method::POST, subpath, summary);
        alter.body::<AlterConfigsBody>(changes).empty_response(204)
    };
    let (broker_configs, broker_config) = (
        "brokers/{broker}/configs",
        "brokers/{broker}/configs/{name}",
    );
    let (cluster_configs, cluster_config) = ("broker-configs", "broker-configs/{name}");
    vec![
        get(broker_configs, "The settings of a broker")
            .response::<ResourceList<BrokerConfigData>>(200),
        get("brokers/-/configs", "The settings of every broker")
            .response::<ResourceList<BrokerConfigData>>(200),
        get(broker_config, "A setting of a broker").response::<BrokerConfigData>(200),
        set(broker_config, "Set a setting of a broker"),
        unset(
            broker_config,
            "Reset a setting of a broker to the cluster-wide value",
        ),
        alter(
            "brokers/{broker}/configs:alter",
            "Change several settings of a broker atomically",
        ),
        get(cluster_configs, "The cluster-wide broker settings")
            .response::<ResourceList<BrokerConfigData>>(200),
        get(cluster_config, "A cluster-wide broker setting").response::<BrokerConfigData>(200),
        set(cluster_config, "Set a cluster-wide broker setting"),
        unset(
            cluster_config,
            "Reset a cluster-wide broker setting to its default",
        ),
        alter(
            "broker-configs:alter",
            "Change several cluster-wide broker settings atomically",
        ),
    ]
}

/// Describes the routes for partitions and replicas.
fn partition_operations() -> Vec<Operation> {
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
fn elections() -> Vec<Operation> {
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
fn reassignments() -> Vec<Operation> {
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
