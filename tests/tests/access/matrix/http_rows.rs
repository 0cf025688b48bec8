//! The rows for the routes of the HTTP listener.
//!
//! A route needs the permissions of the corresponding Kafka request. The security guide lists those of
//! the other routes. A row without needs requires only a login.

use super::fixtures::Fixture::{
    Acl, Assignment, Consumer, DeadLetterTopic, DeletedTopic, GroupLease, Lease, NoTopic, Offsets,
    OtherPreferredLeader, OtherToken, OwnToken, Poll, Queue, Reassignment, Schema, SubjectLevel,
    SubjectMode, Subscription, Topic, User,
};
use super::fixtures::SCHEMA;
use super::row::Consequence::{DenialWith, NotFound};
use super::row::{HttpRequest, Request, Row};

pub(super) fn rows() -> Vec<Row> {
    let tables = [
        status(),
        cluster(),
        security(),
        topics(),
        records(),
        native(),
        application(),
        settings(),
        groups(),
        consumers(),
        queues(),
        schemas(),
        mirrors(),
        backup(),
    ];
    tables.into_iter().flatten().collect()
}

/// Creates a row from a method and a path, and puts `prefix` before the path.
fn under(prefix: &str, line: &str) -> Row {
    let (method, path) = line.split_once(' ').unwrap_or((line, ""));
    Row::new(Request::Http(HttpRequest {
        method: method.parse().expect("a method"),
        target: format!("{prefix}{path}"),
        setting: "retention.ms",
        body: None,
        header: None,
    }))
}

fn http(line: &str) -> Row {
    under("", line)
}

fn v3(line: &str) -> Row {
    under("/v3/clusters/{cluster}", line)
}

fn topic(line: &str) -> Row {
    under("/v3/clusters/{cluster}/topics/{topic}", line)
}

#[rustfmt::skip]
fn status() -> Vec<Row> {
    vec![
        http("GET /").open(),
        http("GET /docs").open(),
        http("GET /console").open().fails_with(308),
        http("GET /console/").open(),
        http("GET /console/{path}").open(),
        http("GET /openapi.json").open(),
        http("GET /healthz").open(),
        http("GET /readyz").open(),
        http("GET /metrics").needs("Describe C"),
        http("GET /v1/problems").needs("Describe C"),
        http("GET /v1/brokers/problems").needs("Describe C"),
        http("GET /v1/health").needs("Describe C"),
        http("GET /v1/can-stop?brokers=1").needs("Describe C"),
        http("GET /v1/clients").needs("Describe C"),
        http("GET /v1/top").needs("Describe C"),
        http("GET /v1/support/nodes").needs("Alter C, DescribeConfigs C"),
        http("GET /v1/support/report?node=controller-1&file=settings.json").needs("Alter C, DescribeConfigs C"),
        http("GET /v1/log-levels?node=controller-1").needs("DescribeConfigs C"),
        http("POST /v1/log-levels?node=broker-1").body(r#"{"levels": {"root": "INFO"}}"#).needs("AlterConfigs C").audits("change_log_levels"),
        http("GET /v1/brokers/{broker}/log-dirs").needs("Describe C"),
        http("POST /v1/brokers/{broker}/log-dirs").body(r#"{"topic": "{topic}", "partition": 0, "path": "{log_dir}"}"#)
            .needs("Alter C").given(&[Topic]).audits("move_replica"),
        http("POST /v1/hanging-transactions/end").body(r#"{"topic": "{topic}", "partition": 0, "first_offset": 0, "outcome": "abort"}"#)
            .needs("Alter C").given(&[Topic]).fails_with(404).audits("abort_transaction"),
        http("GET /v1/summary/brokers").needs("Describe C"),
        http("GET /v1/explain/quorum").needs("Describe C"),
        http("GET /v1/explain/brokers/{broker}").needs("Describe C"),
        http("GET /v1/explain/topics/{topic}/partitions/{partition}").needs("Describe C").given(&[Topic]),
        http("GET /v1/explain/topics/{topic}/partitions/{partition}/reassignment").needs("Describe C").given(&[Reassignment]),
        http("GET /v1/metadata/log?max_bytes=1000").needs("Describe C, DescribeConfigs C"),
        http("GET /v1/metadata/snapshot").needs("Describe C, DescribeConfigs C"),
        http("GET /v1/metadata/get").needs("Describe C, DescribeConfigs C"),
        http("GET /v1/metadata/get/{path}").needs("Describe C, DescribeConfigs C"),
    ]
}

#[rustfmt::skip]
fn cluster() -> Vec<Row> {
    const PLAN: &str = r#"{"data": [{"topic_name": "{topic}", "partition_id": 0, "replicas": [2]}]}"#;
    vec![
        http("GET /brokers"),
        http("GET /v1/cluster"),
        http("GET /v3/clusters"),
        v3("GET"),
        v3("GET /brokers"),
        v3("GET /brokers/{broker}"),
        http("GET /v1/brokers").needs("Describe C"),
        http("GET /v1/quorum").needs("Describe C"),
        http("GET /v1/features").needs("Describe C"),
        http("GET /v1/rebalance").needs("Describe C"),
        http("POST /v1/quorum/transfer").body(r#"{"to": 1}"#).needs("Alter C").audits("transfer_quorum_leadership"),
        http("POST /v1/quorum/add").body(r#"{"controller_id": 1, "address": "{controller}"}"#).needs("Alter C").audits("add_controller"),
        // The controller rejects these changes: broker 3 is down, and there is no node 4.
        http("POST /v1/features").body("{}").needs("Alter C").audits("update_features").fails_with(409),
        http("POST /v1/quorum/remove").body(r#"{"controller_id": 4}"#).needs("Alter C").audits("remove_controller").fails_with(400),
        http("POST /v1/brokers/remove").body(r#"{"broker_id": 4}"#).needs("Alter C").audits("remove_broker").fails_with(409),

        v3("GET /topics/-/partitions/-/reassignment").shows("{topic}", "Describe C | Describe T").given(&[Reassignment]),
        topic("GET /partitions/-/reassignment").needs("Describe C | Describe T").given(&[Reassignment]),
        topic("GET /partitions/{partition}/reassignment").needs("Describe C | Describe T").given(&[Reassignment]),
        v3("POST /topics/-/partitions/-/reassignment").body(PLAN).needs("Alter C").given(&[Topic]).audits("reassign_partitions"),
        topic("POST /partitions/{partition}/reassignment").body(r#"{"replicas": [2]}"#).needs("Alter C").given(&[Topic]).audits("reassign_partitions"),
        topic("DELETE /partitions/{partition}/reassignment").needs("Alter C").given(&[Reassignment]).audits("reassign_partitions"),
        topic("POST /partitions/{partition}/election").body(r#"{"election_type": "preferred"}"#).needs("Alter C").given(&[OtherPreferredLeader]).audits("elect_leaders"),
    ]
}

#[rustfmt::skip]
fn security() -> Vec<Row> {
    macro_rules! acl {
        () => { r#"{"resource_type": "TOPIC", "resource_name": "t", "pattern_type": "LITERAL", "principal": "User:{user}", "host": "*", "operation": "READ", "permission": "ALLOW"}"# };
    }
    const QUOTA: &str = r#"{"entity": [{"entity_type": "user", "entity_name": "{user}"}], "set": {"producer_byte_rate": 1000}}"#;
    vec![
        http("GET /v1/whoami"),
        http("GET /v1/acls/check?operation=ALTER&resource_type=CLUSTER"),
        http("GET /v1/acls/check?operation=ALTER&resource_type=CLUSTER&principal=User:{user}").needs("Describe C"),
        v3("GET /acls?principal=User:{user}").needs("Describe C").given(&[Acl]),
        v3("POST /acls").body(acl!()).needs("Alter C").audits("create_acl"),
        v3("POST /acls:batch").body(concat!(r#"{"data": ["#, acl!(), "]}")).needs("Alter C").audits("create_acl"),
        v3("DELETE /acls?principal=User:{user}&resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY").needs("Alter C").given(&[Acl]).audits("delete_acl"),
        http("GET /v1/users").needs("Describe C"),
        http("GET /v1/users/{user}").needs("Describe C").given(&[User]),
        http("PUT /v1/users/{user}").body(r#"{"password": "new"}"#).needs("Alter C").audits("set_password"),
        http("DELETE /v1/users/{user}").needs("Alter C").given(&[User]).audits("delete_user"),
        http("GET /v1/quotas").needs("DescribeConfigs C"),
        http("POST /v1/quotas").body(QUOTA).needs("AlterConfigs C").audits("alter_quotas"),
    ]
}

#[rustfmt::skip]
fn topics() -> Vec<Row> {
    vec![
        http("GET /topics").shows("{topic}", "Describe T"),
        http("GET /v1/topics").shows("{topic}", "Describe T"),
        http("GET /v1/summary/topics").shows("{topic}", "Describe T"),
        v3("GET /topics").shows("{topic}", "Describe T"),
        v3("GET /brokers/{broker}/partition-replicas").shows("{topic}", "Describe T"),
        http("GET /topics/{topic}").needs("Describe T").shows("retention.ms", "DescribeConfigs T"),
        http("GET /v1/topics/{topic}").needs("Describe T").shows("retention.ms", "DescribeConfigs T"),
        http("GET /v1/summary/topics/{topic}").needs("Describe T"),
        http("GET /topics/{topic}/partitions").needs("Describe T"),
        http("GET /topics/{topic}/partitions/{partition}").needs("Describe T"),
        http("GET /topics/{topic}/partitions/{partition}/offsets").needs("Describe T"),
        http("GET /topics/{topic}/partitions/{partition}/offsets?timestamp=0").needs("Describe T"),
        topic("GET").needs("Describe T"),
        topic("GET /partitions").needs("Describe T"),
        topic("GET /partitions/{partition}").needs("Describe T"),
        topic("GET /partitions/{partition}/offset").needs("Describe T"),
        topic("GET /partitions/{partition}/replicas").needs("Describe T"),
        topic("GET /partitions/{partition}/replicas/{broker}").needs("Describe T"),
        v3("POST /topics").body(r#"{"topic_name": "{topic}"}"#).needs("Create C | Create T").given(&[NoTopic]).audits("create_topic"),
        v3("POST /topics").body(r#"{"topic_name": "{topic}"}"#).needs("Create C | Create T").fails_with(400),
        topic("PATCH").body(r#"{"partitions_count": 2}"#).needs("Alter T").audits("create_partitions"),
        topic("DELETE").needs("Delete C | Describe T, Delete C | Delete T").audits("delete_topic"),
        http("GET /v1/deleted-topics").shows("{topic}", "Describe T").given(&[DeletedTopic]),
        http("DELETE /v1/deleted-topics/{topic}").needs("Delete C | Delete T").given(&[DeletedTopic]).audits("purge_topic"),
        http("POST /v1/deleted-topics/{topic}/undelete").body("{}")
            .needs("Create C | Create T, Delete C | Delete T").given(&[DeletedTopic]).audits("undelete_topic"),
        topic("POST /partitions/{partition}:truncate").body(r#"{"before_offset": 1}"#).needs("Delete T").audits("delete_records"),
    ]
}

#[rustfmt::skip]
fn records() -> Vec<Row> {
    const V2: &str = r#"{"records": [{"value": 1}]}"#;
    const RECORD: &str = r#"{"value": {"type": "STRING", "data": "1"}}"#;
    const BATCH: &str = r#"{"entries": [{"id": "1", "value": {"type": "STRING", "data": "1"}}]}"#;
    vec![
        // This request takes the fast path, except with a trailing slash or the compatibility header.
        http("POST /topics/{topic}").body(V2).needs("Write T").repeatable(true),
        http("POST /topics/{topic}").body(V2).header("kafka-rest-compat", "confluent").needs("Write T").repeatable(true),
        http("POST /topics/{topic}").body(V2).header("kafka-acks", "none").needs("Write T").repeatable(true),
        http("POST /topics/{topic}").body(V2).header("idempotency-key", "1").needs("Write T").repeatable(true),
        http("POST /topics/{topic}/partitions/{partition}").body(V2).needs("Write T").repeatable(true),
        topic("POST /records").body(RECORD).needs("Write T").repeatable(true),
        topic("POST /records").body(RECORD).header("idempotency-key", "1").needs("Write T").repeatable(true),
        topic("POST /records:batch").body(BATCH).needs("Write T").repeatable(true),
        http("GET /topics/{topic}/partitions/{partition}/records?offset=0").needs("Read T"),
        http("GET /topics/{topic}/partitions/{partition}/records?offset=earliest").needs("Read T"),
        http("GET /topics/{topic}/partitions/{partition}/records?timestamp=0").needs("Read T"),
        http("GET /topics/{topic}/partitions/{partition}/messages?offset=0").needs("Read T"),
        http("POST /v1/topics/{topic}/search").body("{}").needs("Read T").repeatable(true),
    ]
}

#[rustfmt::skip]
fn native() -> Vec<Row> {
    const RECORDS: &str = r#"{"records": [{"topic": "{topic}", "value": 1}]}"#;
    const PROGRESS: &str = r#"{"consumer": {"group": "{group}", "instance": "{instance}", "token": "{consumer_token}"}}"#;
    let write = |line| http(line).body("1").needs("Write T").repeatable(true);
    let read = || http("GET /v1/topics/{topic}/records?max_records=1").needs("Read T");
    let issue = |body| http("POST /v1/tokens").body(body).audits("issue_token");
    vec![
        write("POST /v1/topics/{topic}/records"),
        write("POST /v1/topics/{topic}/records?batch=lines").header("idempotency-key", "1"),
        write("POST /v1/topics/{topic}/records?expected_offset=0").fails_with(412),
        http("OPTIONS /v1/topics/{topic}/records").header("webhook-request-origin", "sender.example").needs("Write T").repeatable(true),
        read(),
        http("GET /v1/topics/{topic}/records?last=1").needs("Read T"),
        read().header("accept", "application/x-ndjson"),
        read().header("accept", "text/event-stream"),
        http("POST /v1/transactions").body(RECORDS).needs("Write T").repeatable(true),
        http("POST /v1/transactions").body(PROGRESS).needs("Read G, Read T").given(&[Offsets, Consumer, Subscription, Poll]),
        issue(r#"{"topic": "{topic}", "permission": "read"}"#).needs("Read T"),
        issue(r#"{"topic": "{topic}", "permission": "write"}"#).needs("Write T"),
        issue(r#"{"topic_prefix": "{topic}", "permission": "read"}"#).needs("Read T"),
        http("GET /v1/tokens").shows("{token_id}", "Describe C").given(&[OtherToken]),
        http("DELETE /v1/tokens/{token_id}").given(&[OwnToken]).audits("revoke_token"),
        http("DELETE /v1/tokens/{token_id}").needs_or("Alter C", NotFound).given(&[OtherToken]).audits("revoke_token"),
    ]
}

#[rustfmt::skip]
fn application() -> Vec<Row> {
    const SETTINGS: &str = r#"{"settings": {"retention.ms": 172800000}}"#;
    const RECEIPT: &str = r#"{"receipt": "{receipt}"}"#;
    let topic = |method| under("/v1/topics/{topic}", method);
    let group = |line| under("/v1/groups/{group}", line).given(&[Offsets]);
    let with_receipt = |line| group(line).body(RECEIPT).needs("Read G, Read T").given(&[GroupLease]);
    vec![
        http("GET /v1"),
        topic("PUT").body("{}").needs("Create C | Create T").given(&[NoTopic]).audits("create_topic"),
        topic("PUT").body(SETTINGS).needs("Describe T").repeatable(true),
        topic("PATCH").body(r#"{"partitions": 2}"#).needs("Alter T").audits("create_partitions"),
        topic("PATCH").body(r#"{"settings": {"retention.ms": 86400000}}"#).needs("Describe T, AlterConfigs T").audits("alter_configs"),
        topic("DELETE").needs("Delete C | Describe T, Delete C | Delete T").audits("delete_topic"),
        http("GET /v1/groups").shows("{group}", "Describe C | Describe G").given(&[Offsets]),
        group("GET").needs("Describe G").shows("{topic}", "Describe T"),
        group("DELETE").needs("Delete G").audits("delete_group"),
        group("POST /seek").body(r#"{"topic": "{topic}", "to": "latest"}"#).needs("Read G, Read T").audits("set_offsets"),
        group("POST /receive").body(r#"{"topic": "{topic}", "wait_ms": 0}"#).needs("Read G, Read T"),
        group("POST /receive").body(r#"{"topic": "{topic}", "wait_ms": 0, "member": "{instance}"}"#).needs("Read G, Read T").given(&[GroupLease]),
        with_receipt("POST /acknowledge"),
        with_receipt("POST /extend"),
        with_receipt("POST /release"),
        http("POST /v1/transactions").body(r#"{"acknowledge": "{receipt}"}"#).needs("Read G, Read T").given(&[Offsets, GroupLease]),
    ]
}

#[rustfmt::skip]
fn settings() -> Vec<Row> {
    const VALUE: &str = r#"{"value": "86400000"}"#;
    const OF_TOPIC: &str = r#"{"data": [{"name": "retention.ms", "value": "86400000"}]}"#;
    const OF_TOPICS: &str = r#"{"data": [{"topic_name": "{topic}", "configs": [{"name": "retention.ms", "value": "86400000"}]}]}"#;
    const OF_BROKER: &str = r#"{"data": [{"name": "log.retention.ms", "value": "86400000"}]}"#;
    let broker = |line| v3(line).setting("log.retention.ms");
    vec![
        v3("GET /topics/-/configs").shows("{topic}", "DescribeConfigs T"),
        topic("GET /configs").needs("DescribeConfigs T"),
        topic("GET /configs/{name}").needs("DescribeConfigs T"),
        topic("PUT /configs/{name}").body(VALUE).needs("AlterConfigs T").audits("alter_configs"),
        topic("DELETE /configs/{name}").needs("AlterConfigs T").audits("alter_configs"),
        topic("POST /configs:alter").body(OF_TOPIC).needs("AlterConfigs T").audits("alter_configs"),
        v3("POST /topics/-/configs:alter").body(OF_TOPICS).needs_or("AlterConfigs T", DenialWith(207)).audits("alter_configs"),

        broker("GET /brokers/-/configs").needs("DescribeConfigs C"),
        broker("GET /brokers/{broker}/configs").needs("DescribeConfigs C"),
        broker("GET /brokers/{broker}/configs/{name}").needs("DescribeConfigs C"),
        broker("PUT /brokers/{broker}/configs/{name}").body(VALUE).needs("AlterConfigs C").audits("alter_configs"),
        broker("DELETE /brokers/{broker}/configs/{name}").needs("AlterConfigs C").audits("alter_configs"),
        broker("POST /brokers/{broker}/configs:alter").body(OF_BROKER).needs("AlterConfigs C").audits("alter_configs"),

        broker("GET /broker-configs").needs("DescribeConfigs C"),
        broker("GET /broker-configs/{name}").setting("default.replication.factor").needs("DescribeConfigs C"),
        broker("PUT /broker-configs/{name}").body(VALUE).needs("AlterConfigs C").audits("alter_configs"),
        broker("DELETE /broker-configs/{name}").needs("AlterConfigs C").audits("alter_configs"),
        broker("POST /broker-configs:alter").body(OF_BROKER).needs("AlterConfigs C").audits("alter_configs"),
    ]
}

#[rustfmt::skip]
fn groups() -> Vec<Row> {
    const OFFSETS: &str = r#"{"data": [{"topic_name": "{topic}", "partition_id": 0, "next_offset": 1}]}"#;
    let group = |line| under("/v3/clusters/{cluster}/consumer-groups/{group}", line).given(&[Offsets]);
    let view = |line| group(line).needs("Describe G");
    let member = |line| view(line).given(&[Consumer, Subscription]);
    vec![
        v3("GET /consumer-groups").shows("{group}", "Describe C | Describe G").given(&[Offsets]),
        http("GET /v1/summary/groups").shows("{group}", "Describe C | Describe G").given(&[Offsets]),
        http("GET /v1/summary/groups").shows("{topic}", "Describe G, Describe T").given(&[Offsets]),
        http("GET /v1/groups/{group}/lag").needs("Describe G").shows("{topic}", "Describe T").given(&[Offsets]),
        view("GET"),
        view("GET /offsets").shows("{topic}", "Describe T"),
        member("GET /lags").shows("{topic}", "Describe T"),
        member("GET /lag-summary").shows("{topic}", "Describe T"),
        member("GET /lags/{topic}/partitions/{partition}").needs_or("Describe T", NotFound),
        member("GET /consumers"),
        member("GET /consumers/{consumer}"),
        member("GET /consumers/{consumer}/assignments").shows("{topic}", "Describe T"),
        member("GET /consumers/{consumer}/assignments/{topic}/partitions/{partition}").needs_or("Describe T", NotFound),
        group("DELETE /consumers/{consumer}").needs("Read G").given(&[Consumer, Subscription]).audits("remove_member"),
        group("DELETE").needs("Delete G").audits("delete_group"),
        group("PUT /offsets").body(OFFSETS).needs("Read G, Read T").audits("set_offsets"),
        group("DELETE /offsets?topic_name={topic}&partition_id=0").needs("Delete G, Read T").audits("delete_offsets"),
    ]
}

#[rustfmt::skip]
fn consumers() -> Vec<Row> {
    const PARTITIONS: &str = r#"{"partitions": [{"topic": "{topic}", "partition": 0}]}"#;
    const OFFSETS: &str = r#"{"offsets": [{"topic": "{topic}", "partition": 0, "offset": 0}]}"#;
    let instance = |line| under("/consumers/{group}/instances/{instance}", line).needs("Read G").given(&[Offsets, Consumer]);
    vec![
        http("POST /consumers/{group}").body("{}").needs("Read G").given(&[Offsets]),
        instance("DELETE"),
        instance("GET /subscription").given(&[Subscription]),
        instance("POST /subscription").body(r#"{"topics": ["{topic}"]}"#).needs("Read T"),
        instance("DELETE /subscription").given(&[Subscription]),
        instance("GET /assignments").given(&[Assignment]),
        instance("POST /assignments").body(PARTITIONS).needs("Read T"),
        instance("GET /records?timeout=0").needs("Read T").given(&[Subscription]),
        instance("GET /records?timeout=0").needs("Read T").given(&[Assignment]),
        instance("GET /topics/{topic}").needs("Read T").repeatable(false),
        instance("GET /offsets").shows("{topic}", "Describe T"),
        instance("GET /offsets?topic={topic}&partition=0").needs("Describe T"),
        instance("POST /offsets").needs("Read T").given(&[Subscription]),
        instance("POST /offsets").body(OFFSETS).needs("Read T").given(&[Subscription]),
        instance("POST /positions").body(OFFSETS).needs("Read T").given(&[Assignment]),
        instance("POST /positions/beginning").body(PARTITIONS).needs("Read T").given(&[Assignment]),
        instance("POST /positions/end").body(PARTITIONS).needs("Read T").given(&[Assignment]),
    ]
}

#[rustfmt::skip]
fn queues() -> Vec<Row> {
    let queue = |line| under("/v1/queues/{group}", line);
    let with_receipt = |line| queue(line).body(r#"{"receipts": ["{receipt}"]}"#).needs("Read G, Read T").given(&[Lease]);
    vec![
        http("GET /v1/queues").shows("{group}", "Describe C | Describe G").given(&[Queue]),
        http("GET /v1/queues").shows("{topic}", "Describe C | Describe G, Describe T").given(&[Queue]),
        queue("GET").needs("Describe G").shows("{topic}", "Describe T").given(&[Queue]),
        queue("DELETE").needs("Delete G").given(&[Queue]).audits("delete_group"),
        queue("POST /receive").body(r#"{"topic": "{topic}", "wait_ms": 0}"#).needs("Read G, Read T"),
        with_receipt("POST /acknowledge"),
        with_receipt("POST /extend"),
        with_receipt("POST /release"),
        with_receipt("POST /reject"),
        queue("POST /redrive").needs("Read G, Read T").given(&[Queue, DeadLetterTopic]).audits("redrive_queue"),
        queue("POST /seek").body(r#"{"topic": "{topic}", "to": "latest"}"#).needs("Read G, Read T").given(&[Queue]).audits("seek_queue"),
        queue("POST /purge").body(r#"{"topic": "{topic}"}"#).needs("Read G, Read T").given(&[Queue]).audits("seek_queue"),
        queue("GET /settings").needs("DescribeConfigs G"),
        queue("PUT /settings").body(r#"{"share.delivery.count.limit": 3}"#).needs("AlterConfigs G").audits("alter_configs"),
        queue("PUT /settings").body(r#"{"errors.deadletterqueue.topic.name": "{topic}"}"#).needs("AlterConfigs G, Write T").audits("alter_configs"),
    ]
}

#[rustfmt::skip]
fn schemas() -> Vec<Row> {
    const LEVEL: &str = r#"{"compatibility": "BACKWARD"}"#;
    const MODE: &str = r#"{"mode": "READWRITE"}"#;
    let registered = |line| http(line).given(&[Schema]);
    let read = |line| registered(line).needs("Read S").repeatable(true);
    vec![
        http("GET /schemas/types"),
        http("GET /contexts"),
        http("DELETE /contexts/{context}"),
        http("GET /v1/metadata/id"),
        registered("GET /subjects").shows("{subject}", "Describe S"),
        registered("GET /schemas").shows("{subject}", "Read S"),
        registered("GET /subjects/{subject}/versions").needs("Describe S"),
        read("GET /subjects/{subject}/versions/{version}"),
        read("GET /subjects/{subject}/versions/{version}/schema"),
        read("GET /subjects/{subject}/versions/{version}/referencedby"),
        read("GET /subjects/{subject}/metadata?key=a&value=b"),
        read("GET /schemas/ids/{id}"),
        read("GET /schemas/ids/{id}/schema"),
        read("GET /schemas/ids/{id}/subjects"),
        read("GET /schemas/ids/{id}/versions"),
        read("GET /schemas/guids/{guid}"),
        read("GET /schemas/guids/{guid}/ids"),
        read("POST /subjects/{subject}").body(SCHEMA),
        read("POST /compatibility/subjects/{subject}/versions").body(SCHEMA),
        read("POST /compatibility/subjects/{subject}/versions/{version}").body(SCHEMA),
        http("POST /subjects/{subject}/versions").body(SCHEMA).needs("Write S").audits("register_schema"),
        registered("DELETE /subjects/{subject}").needs("Delete S").audits("delete_subject"),
        registered("DELETE /subjects/{subject}/versions/{version}").needs("Delete S").audits("delete_schema_version"),

        http("GET /config").needs("DescribeConfigs C"),
        http("PUT /config").body(LEVEL).needs("AlterConfigs C").audits("set_compatibility"),
        http("DELETE /config").needs("AlterConfigs C").audits("set_compatibility"),
        http("GET /config/{subject}").needs("DescribeConfigs S").given(&[SubjectLevel]),
        http("PUT /config/{subject}").body(LEVEL).needs("AlterConfigs S").audits("set_compatibility"),
        http("DELETE /config/{subject}").needs("AlterConfigs S").given(&[SubjectLevel]).audits("set_compatibility"),
        http("GET /mode").needs("DescribeConfigs C"),
        http("PUT /mode").body(MODE).needs("AlterConfigs C").audits("set_registry_mode"),
        http("DELETE /mode").needs("AlterConfigs C").audits("set_registry_mode"),
        http("GET /mode/{subject}").needs("DescribeConfigs S").given(&[SubjectMode]),
        http("PUT /mode/{subject}").body(MODE).needs("AlterConfigs S").audits("set_registry_mode"),
        http("DELETE /mode/{subject}").needs("AlterConfigs S").given(&[SubjectMode]).audits("set_registry_mode"),
    ]
}

/// A running mirror would change the cluster's state, so the permitted requests fail after their check.
#[rustfmt::skip]
fn mirrors() -> Vec<Row> {
    let change = |line, action, status| http(line).needs("Alter C").audits(action).fails_with(status);
    vec![
        http("GET /v1/mirrors").needs("Describe C"),
        http("GET /v1/mirrors/{mirror}").needs("Describe C").fails_with(404),
        http("POST /v1/mirrors/{mirror}/verify").needs("Alter C").fails_with(404),
        change("POST /v1/mirror-check", "check_mirror", 400).body(r#"{"source": ""}"#),
        change("POST /v1/mirrors", "create_mirror", 400).body(r#"{"name": "m", "source": ""}"#),
        change("PATCH /v1/mirrors/{mirror}", "update_mirror", 404).body("{}"),
        change("DELETE /v1/mirrors/{mirror}", "delete_mirror", 404),
        change("POST /v1/mirrors/{mirror}/pause", "pause_mirror", 404),
        change("POST /v1/mirrors/{mirror}/resume", "resume_mirror", 404),
        change("POST /v1/mirrors/{mirror}/promote", "promote_mirror", 404),
        change("POST /v1/mirrors/{mirror}/failover", "fail_over_mirror", 404),
        change("POST /v1/mirrors/{mirror}/reverse", "reverse_mirror", 400).body(r#"{"source": "", "topics": []}"#),
    ]
}

/// The cluster has no bucket, so the permitted requests fail after their check.
#[rustfmt::skip]
fn backup() -> Vec<Row> {
    let partition = r#"{"topic_id": "AAAAAAAAAAAAAAAAAAAAAg", "partition": 0}"#;
    vec![
        http("GET /v1/backup").needs("Describe C").fails_with(409),
        http("POST /v1/backup/verify").body(partition).needs("Alter C").fails_with(409),
        http("GET /v1/backup/checkpoints").needs("Describe C").fails_with(409),
        http("POST /v1/backup/checkpoints").needs("Alter C").fails_with(409),
        http("POST /v1/backup/repair").body(partition).needs("Alter C").audits("repair_backup").fails_with(409),
        http("POST /v1/backup/purge").body(r#"{"topic": "old"}"#).needs("Alter C").audits("purge_backup").fails_with(409),
        http("POST /v1/restore").body(r#"{"from": "file:///missing"}"#).needs("Alter C").audits("restore_backup").fails_with(409),
        http("GET /v1/backup/purge?topic={topic}").needs("Delete C | Delete T"),
        http("DELETE /v1/restore").needs("Alter C").audits("give_up_restores").fails_with(409),
        http("POST /v1/restore/compare").body(r#"{"source": "127.0.0.1:1"}"#).needs("Alter C").audits("compare_restore").fails_with(409),
    ]
}
