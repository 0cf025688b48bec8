//! Cases with malformed or oversized HTTP.

use super::case::Case;
use super::request::{JSON_V2, Request};
use super::table::TOPIC;

const BAD: &[u16] = &[400];
const TOO_LARGE: &[u16] = &[400, 414, 431];

const BODY: &str = r#"{"records":[{"value":1}]}"#;

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = request_lines();
    cases.extend(headers());
    cases.extend(framing());
    cases.extend(hosts());
    cases.push(unacceptable_media_type());
    cases
}

fn post(headers: &str, body: &str) -> Request {
    Request::raw(format!(
        "POST /topics/{TOPIC}/partitions/0 HTTP/1.1\r\nhost: x\r\ncontent-type: {JSON_V2}\r\n\
         {headers}\r\n{body}"
    ))
}

fn request_lines() -> Vec<Case> {
    let tls = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n";
    let nul = b"GET /topics/a\x00b HTTP/1.1\r\nhost: x\r\n\r\n";
    let line_end = "GET /a\r\nb HTTP/1.1\r\nhost: x\r\n\r\n";
    let long = Request::get(&format!("/{}", "x".repeat(1024 * 1024)));
    let http2 = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    let version = "GET / HTTP/9.9\r\n\r\n";
    vec![
        Case::protocol("no HTTP at all", Request::raw("hello?\r\n\r\n"), BAD),
        Case::protocol("TLS", Request::raw(tls), BAD),
        Case::protocol(
            "HTTP/2 without negotiation",
            Request::raw(http2),
            &[400, 505],
        ),
        Case::protocol(
            "an invalid HTTP version",
            Request::raw(version),
            &[400, 505],
        ),
        Case::protocol("a path with a NUL", Request::raw(nul), BAD),
        Case::protocol("a path with a line end", Request::raw(line_end), BAD),
        Case::protocol("a path of 1 MiB", long, TOO_LARGE),
    ]
}

fn headers() -> Vec<Case> {
    let many: String = (0..1_000)
        .map(|number| format!("h{number}: x\r\n"))
        .collect();
    let huge = format!("h: {}\r\n", "x".repeat(1024 * 1024));
    let space = "bad name: x\r\ncontent-length: 0\r\n";
    vec![
        Case::protocol("a header of 1 MiB", post(&huge, ""), TOO_LARGE),
        Case::protocol("1,000 headers", post(&many, ""), TOO_LARGE),
        Case::protocol("a header name with a space", post(space, ""), BAD),
    ]
}

fn framing() -> Vec<Case> {
    let chunk = |size: &str| {
        let body = format!("{size}\r\n{BODY}\r\n0\r\n\r\n");
        post("transfer-encoding: chunked\r\n", &body)
    };
    let length = |length: &str| post(&format!("content-length: {length}\r\n"), BODY);
    let two = post("content-length: 5\r\ncontent-length: 25\r\n", BODY);
    let huge = chunk("fffffffffffffffffffff");
    vec![
        Case::protocol("a non-numeric content length", length("ten"), BAD),
        Case::protocol("a negative length", length("-1"), BAD),
        Case::protocol("two lengths that differ", two, BAD),
        Case::protocol("a non-numeric chunk size", chunk("zz"), BAD),
        Case::protocol("a chunk size that overflows", huge, BAD),
    ]
}

fn hosts() -> Vec<Case> {
    let get = |hosts: &str| Request::raw(format!("GET /topics HTTP/1.1\r\n{hosts}\r\n"));
    let rejected = |name: &str, hosts: &str| Case::rejected(name, get(hosts), (400, 400), "Host");
    vec![
        rejected("no Host", ""),
        rejected("two Hosts", "host: a\r\nhost: b\r\n"),
        rejected("a malformed Host", "host: a b\r\n"),
    ]
}

fn unacceptable_media_type() -> Case {
    let request = post("accept: text/html\r\ncontent-length: 25\r\n", BODY);
    let name = "a produce request with an unsupported Accept header";
    Case::rejected(name, request, (406, 406), "text/html")
}

/// Returns valid requests that are cut short, as if the client had disconnected.
pub(crate) fn truncated_requests() -> Vec<Request> {
    let two_records = r#"{"records":[{"value":1},{"value":2}]}"#;
    let chunk = format!("{:x}\r\n{two_records}\r\n", two_records.len());
    vec![
        post("content-length: 1000\r\n", two_records),
        post("transfer-encoding: chunked\r\n", &chunk),
        post("content-length: 37\r\n", &two_records[..36]),
    ]
}
