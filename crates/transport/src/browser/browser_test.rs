//! The browser policy against the headers that real browsers and other programs send.

use super::*;

const FIREFOX: (&str, &str) = (
    "user-agent",
    "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
);
const FOREIGN_ORIGIN: (&str, &str) = ("origin", "https://elsewhere.example");
const CROSS_SITE: (&str, &str) = ("sec-fetch-site", "cross-site");
const LOCAL: &str = "localhost:8082";

fn policy() -> BrowserPolicy {
    BrowserPolicy {
        origins: vec!["HTTPS://App.example:443/".parse().unwrap()],
        hosts: vec![
            "Kafka.example".parse().unwrap(),
            "*.corp.example".parse().unwrap(),
        ],
        get_changes_state: |path| path == "/poll",
    }
}

/// The response, as if the routes returned 200 for everything. `line` is the method and the path.
fn response(line: &str, host: &str, headers: &[(&str, &str)]) -> Response {
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("host", host);
    for (name, value) in headers {
        request = request.header(*name, value.as_bytes());
    }
    match policy().admit(&request.body(()).unwrap()) {
        Admission::Respond(response) => *response,
        Admission::Serve(cors) => {
            let mut response = Response::default();
            cors.add_to(response.headers_mut());
            response
        }
    }
}

#[test]
fn only_own_and_allowed_origins_change_state() {
    for (headers, status) in [
        (&[FOREIGN_ORIGIN][..], 403),
        (&[FOREIGN_ORIGIN, CROSS_SITE], 403),
        (&[CROSS_SITE], 403),
        (&[("origin", "null")], 403),
        (&[("origin", "http://localhost:3000")], 403),
        (
            &[
                ("origin", "http://localhost:3000"),
                ("sec-fetch-site", "same-site"),
            ],
            403,
        ),
        (&[("origin", "http://app.example")], 403),
        (&[("origin", "https://app.example.elsewhere.example")], 403),
        (&[("origin", "https://\u{e9}.example")], 403),
        (&[("origin", "https://app.example"), CROSS_SITE], 200),
        (&[("origin", "http://localhost:8082")], 200),
        (
            &[
                ("origin", "https://proxy.example"),
                ("sec-fetch-site", "same-origin"),
            ],
            200,
        ),
        (&[("sec-fetch-site", "none")], 200),
        (&[], 200),
    ] {
        for line in [
            "POST /",
            "PUT /",
            "PATCH /",
            "DELETE /",
            "GET /poll",
            "HEAD /poll",
        ] {
            assert_eq!(
                response(line, LOCAL, headers).status(),
                status,
                "{line} {headers:?}"
            );
        }
    }
}

#[test]
fn a_foreign_page_may_link_to_the_listener_but_not_read_the_response() {
    let response = response("GET /docs", LOCAL, &[FOREIGN_ORIGIN, CROSS_SITE]);
    assert_eq!(response.status(), 200);
    assert!(
        !response
            .headers()
            .contains_key("access-control-allow-origin")
    );
}

#[test]
fn browsers_must_use_an_address_or_an_allowed_host_name() {
    for (host, status) in [
        ("localhost", 200),
        ("LOCALHOST.:8082", 200),
        ("app.localhost:8082", 200),
        ("127.0.0.1:8082", 200),
        ("[::1]:8082", 200),
        ("[::1]", 200),
        ("kafka.EXAMPLE:8082", 200),
        ("a.b.corp.example", 200),
        ("rebound.example:8082", 403),
        ("localhost.rebound.example", 403),
        ("notlocalhost", 403),
        ("127.0.0.1.rebound.example", 403),
        ("notcorp.example", 403),
        ("a.kafka.example", 403),
    ] {
        let origin = format!("http://{host}");
        let forwarded = ("x-forwarded-host", LOCAL);
        for (line, headers) in [
            ("GET /", &[FIREFOX, forwarded][..]),
            ("GET /", &[("sec-fetch-site", "same-origin")]),
            ("POST /", &[("origin", &origin)]),
        ] {
            assert_eq!(
                response(line, host, headers).status(),
                status,
                "{host} {headers:?}"
            );
        }
    }
}

#[test]
fn other_programs_may_send_any_host() {
    let powershell = "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041";
    let winhttp = "Mozilla/4.0 (compatible; Win32; WinHttp.WinHttpRequest.5)";
    for headers in [
        &[][..],
        &[("user-agent", "curl/8.5.0")],
        &[
            ("user-agent", "node"),
            ("sec-fetch-mode", "cors"),
            ("accept-language", "*"),
        ],
        &[("user-agent", powershell)],
        &[("user-agent", winhttp)],
    ] {
        for line in ["GET /poll", "POST /"] {
            assert_eq!(
                response(line, "any.example", headers).status(),
                200,
                "{headers:?}"
            );
        }
    }
}

#[test]
fn preflight_succeeds_only_for_allowed_origins() {
    let method = ("access-control-request-method", "DELETE");
    let headers = (
        "access-control-request-headers",
        "content-type,idempotency-key",
    );
    let origin = ("origin", "https://app.example");
    let allowed = response("OPTIONS /", LOCAL, &[origin, method, headers]);
    assert_eq!(allowed.status(), 204);
    for (name, value) in [
        ("access-control-allow-origin", origin.1),
        ("access-control-allow-methods", method.1),
        ("access-control-allow-headers", headers.1),
        ("vary", "origin"),
    ] {
        assert_eq!(allowed.headers()[name], value);
    }
    assert!(
        !allowed
            .headers()
            .contains_key("access-control-allow-credentials")
    );
    let rejected = response("OPTIONS /", LOCAL, &[FOREIGN_ORIGIN, method]);
    assert_eq!(rejected.status(), 403);
    assert!(
        !rejected
            .headers()
            .contains_key("access-control-allow-origin")
    );
}

#[test]
fn entries_that_could_never_match_are_rejected() {
    for origin in [
        "app.example",
        "null",
        "https://",
        "https://*.example",
        "https://app.example/path",
        "https://user@app.example",
        "https://app.example:port",
    ] {
        assert!(origin.parse::<AllowedOrigin>().is_err(), "{origin}");
    }
    for host in [
        "",
        "a.example:8082",
        "http://a.example",
        "a*.example",
        "a..example",
    ] {
        assert!(host.parse::<AllowedHost>().is_err(), "{host}");
    }
    assert!("*".parse::<AllowedOrigin>().unwrap().matches("null"));
    assert!("*".parse::<AllowedHost>().unwrap().matches("a.example"));
}

#[test]
fn a_wildcard_listener_allows_no_host_name() {
    for address in ["*:8082", ":8082", "*", "[::]:8082"] {
        assert_eq!(AllowedHost::from_address(address), None, "{address}");
    }
    assert_eq!(
        AllowedHost::from_address("b1.example:8082"),
        "b1.example".parse().ok()
    );
}

#[test]
fn quoted_header_values_cannot_break_the_json_of_an_error() {
    assert_eq!(quoted("a\"b\\c\td"), "abcd");
}
