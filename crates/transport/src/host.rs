//! Validates the `Host` header, which every HTTP/1.1 request must have exactly once (RFC 9112,
//! 3.2).

use axum::body::Body;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use axum::response::Response;

/// Returns an error message if the `Host` header is missing, duplicated or invalid.
pub(crate) fn validation_error(version: Version, headers: &HeaderMap) -> Option<&'static str> {
    let mut hosts = headers.get_all(header::HOST).iter();
    match (hosts.next(), hosts.next()) {
        (None, _) if version == Version::HTTP_11 => {
            Some("the request has no Host header, which HTTP/1.1 requires")
        }
        (None, _) => None,
        (Some(_), Some(_)) => Some("the request has more than one Host header"),
        (Some(host), None) if is_host(host) => None,
        (Some(_), None) => Some("the Host header is not a host with an optional port"),
    }
}

/// Returns whether `value` is a host with an optional port, or empty (for a target without an
/// authority).
fn is_host(value: &HeaderValue) -> bool {
    let value = value.as_bytes();
    value.is_empty() || (!value.contains(&b'@') && Authority::try_from(value).is_ok())
}

/// Builds the response to a request with an invalid `Host` header.
pub(crate) fn bad_request(message: &str) -> Response {
    error_response(StatusCode::BAD_REQUEST, 400, message)
}

/// Builds an error response in the API's JSON format. `message` must not contain characters that
/// JSON escapes.
pub(crate) fn error_response(status: StatusCode, error_code: u32, message: &str) -> Response {
    let body = format!(r#"{{"error_code":{error_code},"message":"{message}","retriable":false}}"#);
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requires_exactly_one_valid_host_header() {
        let check = |version, hosts: &[&'static str]| {
            let hosts = hosts.iter().map(|host| HeaderValue::from_static(host));
            let headers: HeaderMap = hosts.map(|host| (header::HOST, host)).collect();
            validation_error(version, &headers)
        };
        for host in [
            "",
            "localhost",
            "127.0.0.1:8082",
            "[::1]:8082",
            "a_b.example:80",
        ] {
            assert_eq!(check(Version::HTTP_11, &[host]), None, "{host}");
        }
        assert_eq!(check(Version::HTTP_10, &[]), None);
        for hosts in [&[][..], &["a", "a"], &["a b"], &["a/b"], &["user@a"]] {
            assert!(check(Version::HTTP_11, hosts).is_some(), "{hosts:?}");
        }
    }
}
