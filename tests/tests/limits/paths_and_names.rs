//! Cases with unknown resources, illegal names and out-of-range values.

use super::case::Case;
use super::request::{JSON_V2, Request};
use super::table::TOPIC;

const GOOD_BODY: &str = r#"{"records":[{"value":1}]}"#;

pub(crate) fn cases(cluster_id: &str) -> Vec<Case> {
    let mut cases = unknown(cluster_id);
    cases.extend(invalid_produce_targets());
    cases.extend(illegal_names());
    cases.extend(offsets());
    cases.extend(methods(cluster_id));
    cases
}

fn unknown(cluster_id: &str) -> Vec<Case> {
    let partition = |rest: &str| format!("/topics/{TOPIC}/partitions/{rest}");
    let rows = [
        (
            "an unknown topic",
            "/topics/nowhere".to_owned(),
            (404, 40403),
            "nowhere",
        ),
        (
            "its partitions",
            "/topics/nowhere/partitions".to_owned(),
            (404, 40403),
            "nowhere",
        ),
        (
            "it for operators",
            "/v1/topics/nowhere".to_owned(),
            (404, 40403),
            "nowhere",
        ),
        (
            "it in v3",
            format!("/v3/clusters/{cluster_id}/topics/nowhere"),
            (404, 40403),
            "nowhere",
        ),
        ("an unknown partition", partition("2"), (404, 40402), "2"),
        ("offsets of one", partition("2/offsets"), (404, 40402), "2"),
        (
            "records of one",
            partition("99/records?offset=0&timeout=0"),
            (404, 40402),
            "99",
        ),
        ("a partition below 0", partition("-1"), (404, 40402), "-1"),
        (
            "a partition that is no number",
            partition("x"),
            (404, 404),
            "",
        ),
        (
            "a partition beyond all numbers",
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
    let nowhere = post("/topics/nowhere", GOOD_BODY);
    let beyond = post(&format!("/topics/{TOPIC}/partitions/2"), GOOD_BODY);
    let behind_a_good_one = post(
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
            nowhere,
            (404, 40401),
            "nowhere",
        ),
        Case::rejected(
            "a record for an unknown partition",
            beyond,
            (404, 40402),
            "2",
        ),
        Case::rejected(
            "one behind a good record",
            behind_a_good_one,
            (404, 40402),
            "2",
        ),
        Case::rejected(
            "a partition beside the path's",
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
        ("a letter beyond ASCII", "%C3%A9", "character"),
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
        "a name whose bytes are no text",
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
            "the last offset of all",
            "offset=9223372036854775807&timeout=0&max_bytes=1000",
            "9223372036854775807",
        ),
        rejected(
            "an offset below zero",
            "offset=-5&timeout=0&max_bytes=1000",
            "-5",
        ),
        rejected(
            "an offset that is no number",
            "offset=first&timeout=0&max_bytes=1000",
            "offset",
        ),
        rejected(
            "an offset beyond all numbers",
            "offset=99999999999999999999&timeout=0&max_bytes=1000",
            "offset",
        ),
        rejected(
            "a time-out that is no number",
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
        not_allowed("a method that topics do not know", "PATCH", "/topics"),
        not_allowed(
            "a topic deleted through v2",
            "DELETE",
            &format!("/topics/{TOPIC}"),
        ),
        not_allowed(
            "clusters created",
            "PUT",
            &format!("/v3/clusters/{cluster_id}"),
        ),
    ]
}
