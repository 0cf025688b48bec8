//! Cases with invalid requests to create, alter or delete a topic.

use serde_json::{Value, json};

use super::case::Case;
use super::request::Request;
use super::table::TOPIC;

const BAD_REQUEST: (u16, u64) = (400, 40002);
const UNPROCESSABLE: (u16, u64) = (422, 422);

pub(crate) fn cases(cluster_id: &str) -> Vec<Case> {
    let mut cases = creations(cluster_id);
    cases.extend(names(cluster_id));
    cases.extend(settings(cluster_id));
    cases.push(Case::rejected(
        "an unknown topic deleted",
        Request::bare(
            "DELETE",
            &format!("/v3/clusters/{cluster_id}/topics/nowhere"),
        ),
        (404, 40403),
        "nowhere",
    ));
    cases.push(Case::rejected(
        "a topic deleted in an unknown cluster",
        Request::bare("DELETE", &format!("/v3/clusters/nobody/topics/{TOPIC}")),
        (404, 404),
        "nobody",
    ));
    cases
}

/// Returns cases with invalid changes to topic and cluster-wide broker settings.
fn settings(cluster_id: &str) -> Vec<Case> {
    let change = |owner: &str, name: &str, value: &str| {
        let path = format!("/v3/clusters/{cluster_id}/{owner}:alter");
        let body = json!({ "data": [{ "name": name, "value": value }] });
        Request::post(&path, "application/json", body.to_string())
    };
    let topic_configs = format!("topics/{TOPIC}/configs");
    let not_found = (404, 404);
    [
        (
            "a misspelt setting",
            change(&topic_configs, "retention.msec", "1"),
            not_found,
            "did you mean 'retention.ms'",
        ),
        (
            "a broker setting name used for a topic",
            change(&topic_configs, "log.retention.ms", "1"),
            not_found,
            "did you mean 'retention.ms'",
        ),
        (
            "a duration with a unit suffix",
            change(&topic_configs, "retention.ms", "7d"),
            BAD_REQUEST,
            "milliseconds",
        ),
        (
            "a topic setting name used for brokers",
            change("broker-configs", "retention.ms", "1"),
            not_found,
            "did you mean 'log.retention.ms'",
        ),
        (
            "a static broker setting",
            change("broker-configs", "log.dirs", "/d"),
            BAD_REQUEST,
            "restart the broker",
        ),
    ]
    .into_iter()
    .map(|(what, request, code, fragment)| Case::rejected(what, request, code, fragment))
    .collect()
}

fn create(cluster_id: &str, body: &Value) -> Request {
    let path = format!("/v3/clusters/{cluster_id}/topics");
    Request::post(&path, "application/json", body.to_string())
}

/// Returns a request body that creates the topic `new`, with one additional field.
fn body_with(key: &str, value: Value) -> Value {
    let mut body = json!({ "topic_name": "new" });
    body[key] = value;
    body
}

fn creations(cluster_id: &str) -> Vec<Case> {
    let setting =
        |name: &str, value: &str| body_with("configs", json!([{ "name": name, "value": value }]));
    let unknown_broker = body_with("replicas_assignments", json!({ "0": [1, 77] }));
    let rows = [
        (
            "a topic that exists",
            json!({ "topic_name": TOPIC }),
            "already exists",
        ),
        (
            "no partitions",
            body_with("partitions_count", json!(0)),
            "partition",
        ),
        (
            "negative partitions",
            body_with("partitions_count", json!(-3)),
            "partition",
        ),
        (
            "too many partitions",
            body_with("partitions_count", json!(10_000_000)),
            "partition",
        ),
        (
            "no replicas",
            body_with("replication_factor", json!(0)),
            "replication",
        ),
        (
            "more replicas than brokers",
            body_with("replication_factor", json!(5)),
            "replication",
        ),
        (
            "an unknown setting",
            setting("no.such.setting", "1"),
            "no.such.setting",
        ),
        (
            "a setting out of bounds",
            setting("min.insync.replicas", "0"),
            "min.insync.replicas",
        ),
        ("a replica on an unknown broker", unknown_broker, "77"),
    ];
    let mut cases: Vec<Case> = rows
        .into_iter()
        .map(|(what, body, fragment)| {
            Case::rejected(what, create(cluster_id, &body), BAD_REQUEST, fragment)
        })
        .collect();
    cases.extend(bodies(cluster_id));
    cases
}

fn bodies(cluster_id: &str) -> Vec<Case> {
    let unknown_field = create(cluster_id, &body_with("colour", json!("red")));
    let text = create(cluster_id, &body_with("partitions_count", json!("many")));
    let path = format!("/v3/clusters/{cluster_id}/topics");
    let invalid_json = Request::post(&path, "application/json", "{");
    let unknown_cluster = create("nobody", &json!({ "topic_name": "new" }));
    vec![
        Case::rejected("an unknown field", unknown_field, UNPROCESSABLE, "colour"),
        Case::rejected("a partition count that is a string", text, (400, 400), ""),
        Case::rejected(
            "a create request with invalid JSON",
            invalid_json,
            (400, 400),
            "JSON",
        ),
        Case::rejected(
            "a create request for an unknown cluster",
            unknown_cluster,
            (404, 404),
            "nobody",
        ),
    ]
}

fn names(cluster_id: &str) -> Vec<Case> {
    let long = "x".repeat(250);
    let names = [
        ("an empty name", "", "empty"),
        ("the name '.'", ".", "'.'"),
        ("the name '..'", "..", "'..'"),
        ("a name with a slash", "a/b", "character"),
        ("a name with a NUL", "a\0b", "character"),
        ("a non-ASCII name", "é", "character"),
        ("a name of 250 letters", long.as_str(), "249"),
    ];
    let rejected = |(what, name, fragment): (&str, &str, &'static str)| {
        let request = create(cluster_id, &json!({ "topic_name": name }));
        Case::rejected(what, request, (422, 42206), fragment)
    };
    names.into_iter().map(rejected).collect()
}
