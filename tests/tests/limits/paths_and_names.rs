//! Cases with unknown resources, illegal names and out-of-range values.

use super::case::Case;
use super::request::{JSON_V2, Request};
use super::table::TOPIC;

const GOOD_BODY: &str = r#"{"records":[{"value":1}]}"#;

pub(crate) fn cases(cluster_id: &str) -> Vec<Case> {
    let mut cases = unknown_resources(cluster_id);
    cases.extend(invalid_produce_targets());
    cases.extend(illegal_names());
    cases.extend(offsets());
    cases.extend(methods(cluster_id));
    cases
}

fn unknown_resources(cluster_id: &str) -> Vec<Case> {
    let partition = |rest: &str| format!("/topics/{TOPIC}/partitions/{rest}");
    let rows = [
        (
            "an unknown topic",
            "/topics/nowhere".to_owned(),
            (404, 40403),
            "nowhere",
        ),
        (
            "partitions of an unknown topic",
            "/topics/nowhere/partitions".to_owned(),
            (404, 40403),
            "nowhere",
        ),
        (
            "an unknown topic in v1",
            "/v1/topics/nowhere".to_owned(),
            (404, 40403),
            "nowhere",
        ),
        (
            "an unknown topic in v3",
            format!("/v3/clusters/{cluster_id}/topics/nowhere"),
            (404, 40403),
            "nowhere",
        ),
        ("an unknown partition", partition("2"), (404, 40402), "2"),
        (
            "offsets of an unknown partition",
            partition("2/offsets"),
            (404, 40402),
            "2",
        ),
        (
            "records of an unknown partition",
            partition("99/records?offset=0&timeout=0"),
            (404, 40402),
            "99",
        ),
        ("a partition below 0", partition("-1"), (404, 40402), "-1"),
        ("a non-numeric partition", partition("x"), (404, 404), ""),
        (
            "a partition number that overflows",
            partition("99999999999999999999"),
            (404, 404),
            "",
        ),
        (
            "an unknown path",
            "/nothing/here".to_owned(),
            (404, 404),
            "/nothing/here",
        ),
        (
            "an unknown cluster",
            "/v3/clusters/nobody/topics".to_owned(),
            (404, 404),
            "nobody",
        ),
    ];
    rows.into_iter()
        .map(|(what, path, codes, fragment)| {
            Case::rejected(what, Request::get(&path), codes, fragment)
        })
        .collect()
}

fn invalid_produce_targets() -> Vec<Case> {
    let post = |path: &str, body: &str| Request::post(path, JSON_V2, body);
    let unknown_topic = post("/topics/nowhere", GOOD_BODY);
    let unknown_partition = post(&format!("/topics/{TOPIC}/partitions/2"), GOOD_BODY);
    let after_valid_record = post(
        &format!("/topics/{TOPIC}"),
        r#"{"records":[{"value":1,"partition":0},{"value":2,"partition":2}]}"#,
    );
    let contradiction = post(
        &format!("/topics/{TOPIC}/partitions/0"),
        r#"{"records":[{"value":1},{"value":2,"partition":1}]}"#,
    );
    vec![
        Case::rejected(
            "a record for an unknown topic",
            unknown_topic,
            (404, 40401),
            "nowhere",
        ),
        Case::rejected(
            "a record for an unknown partition",
            unknown_partition,
            (404, 40402),
            "2",
        ),
        Case::rejected(
            "a record for an unknown partition after a valid record",
            after_valid_record,
            (404, 40402),
            "2",
        ),
        Case::rejected(
            "a record partition that differs from the path",
            contradiction,
            (422, 422),
            "1",
        ),
    ]
}

fn illegal_names() -> Vec<Case> {
    let long = "x".repeat(250);
    let names = [
        ("two dots", "%2e%2e", "'..'"),
        ("two dots, capital", "%2E%2E", "'..'"),
        ("a NUL", "a%00b", "character"),
        ("a slash", "a%2fb", "character"),
        ("a space", "a%20b", "character"),
        ("a non-ASCII letter", "%C3%A9", "character"),
        ("250 letters", long.as_str(), "249"),
    ];
    let mut cases = Vec::new();
    for (what, name, fragment) in names {
        let path = format!("/topics/{name}");
        let produce = Request::post(&path, JSON_V2, GOOD_BODY);
        cases.push(Case::rejected(
            &format!("a record for a name with {what}"),
            produce,
            (400, 40002),
            fragment,
        ));
    }
    cases.push(Case::rejected(
        "a name that is not valid UTF-8",
        Request::get("/topics/%ff%fe"),
        (400, 400),
        "",
    ));
    cases
}

fn offsets() -> Vec<Case> {
    let read = |query: &str| Request::get(&format!("/topics/{TOPIC}/partitions/0/records?{query}"));
    let rejected = |name: &str, query: &str, fragment| {
        Case::rejected(name, read(query), (400, 40002), fragment)
    };
    vec![
        rejected(
            "an offset beyond the end",
            "offset=1000&timeout=0&max_bytes=1000",
            "1000",
        ),
        rejected(
            "the maximum offset",
            "offset=9223372036854775807&timeout=0&max_bytes=1000",
            "9223372036854775807",
        ),
        rejected(
            "an offset below zero",
            "offset=-5&timeout=0&max_bytes=1000",
            "-5",
        ),
        rejected(
            "a non-numeric offset",
            "offset=first&timeout=0&max_bytes=1000",
            "offset",
        ),
        rejected(
            "an offset that overflows",
            "offset=99999999999999999999&timeout=0&max_bytes=1000",
            "offset",
        ),
        rejected(
            "a non-numeric timeout",
            "offset=0&timeout=soon&max_bytes=1000",
            "timeout",
        ),
        rejected(
            "a negative size",
            "offset=0&timeout=0&max_bytes=-1",
            "max_bytes",
        ),
    ]
}

fn methods(cluster_id: &str) -> Vec<Case> {
    let not_allowed = |name: &str, method: &'static str, path: &str| {
        Case::rejected(name, Request::bare(method, path), (405, 405), method)
    };
    vec![
        not_allowed(
            "an unsupported method on the topic list",
            "PATCH",
            "/topics",
        ),
        not_allowed(
            "a topic deleted through v2",
            "DELETE",
            &format!("/topics/{TOPIC}"),
        ),
        not_allowed(
            "a PUT on a cluster",
            "PUT",
            &format!("/v3/clusters/{cluster_id}"),
        ),
    ]
}
