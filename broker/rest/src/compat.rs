//! [`RestCompat`]: the REST proxies that the v2 API can emulate, and how they differ.
//!
//! Only differences that a client can observe are modelled. If one proxy accepts a request that
//! another rejects, the broker accepts it. If they use different error codes with the same HTTP
//! status for one mistake, the broker uses Confluent's.

use std::fmt;
use std::str::FromStr;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use tower::ServiceExt as _;
use trimaran_api::{ApiError, ErrorBody, headers};
use trimaran_broker_ops::consumers::OffsetReset;
use trimaran_broker_rest_common::params::bad_request;

/// Maximum size of an error body whose code is rewritten. All of the broker's error bodies are
/// smaller.
const ERROR_BODY_BYTES_MAX: usize = 1024 * 1024;

/// A REST proxy that the v2 API can emulate. Its string form is the name in lower case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RestCompat {
    /// Confluent's REST Proxy.
    #[default]
    Confluent,
    /// Redpanda's HTTP Proxy.
    Redpanda,
    /// Aiven's Karapace.
    Karapace,
    /// Strimzi's Kafka Bridge.
    Strimzi,
}

/// The behaviour that the clients of a proxy expect.
#[derive(Debug)]
pub(super) struct ProxyBehaviour {
    /// Added to a committed offset to get the next offset to read. It is 1 if clients commit the
    /// offset of the last processed record.
    pub(super) commit_offset_delta: i64,
    /// Whether a commit, with or without explicit `offsets`, returns 204 instead of a list of
    /// failures.
    pub(super) commit_returns_no_content: bool,
    /// The default offset reset policy of a consumer.
    pub(super) offset_reset: OffsetReset,
    /// The default timeout of a consumer's read, in milliseconds.
    pub(super) read_timeout_ms: u64,
    /// The HTTP status of a produce response in which some records were written and others were
    /// not.
    pub(super) partial_failure_status: StatusCode,
    /// Whether the `error_code` of an error response equals its HTTP status.
    pub(super) error_code_is_status: bool,
    /// Whether the subscription response includes the consumer's assigned partitions.
    pub(super) subscription_has_partitions: bool,
    /// Whether a commit with an empty `offsets` list commits all delivered records.
    pub(super) empty_commit_means_all: bool,
    /// Whether a new consumer may carry Kafka consumer settings that have no effect here.
    pub(super) accepts_extra_consumer_settings: bool,
}

impl RestCompat {
    const ALL: [Self; 4] = [
        Self::Confluent,
        Self::Redpanda,
        Self::Karapace,
        Self::Strimzi,
    ];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Confluent => "confluent",
            Self::Redpanda => "redpanda",
            Self::Karapace => "karapace",
            Self::Strimzi => "strimzi",
        }
    }

    #[rustfmt::skip]
    pub(super) const fn behaviour(self) -> ProxyBehaviour {
        use OffsetReset::{Earliest, Latest};
        const OK: StatusCode = StatusCode::OK;
        const UNPROCESSABLE: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;
        let (commit_offset_delta, commit_returns_no_content, offset_reset, read_timeout_ms, partial_failure_status) = match self {
            Self::Confluent => (1, false, Latest,    1_000, OK),
            Self::Redpanda  => (0, true,  Earliest,    100, OK),
            Self::Karapace  => (1, true,  Earliest, 11_000, UNPROCESSABLE),
            Self::Strimzi   => (0, true,  Latest,      100, OK),
        };
        let is_strimzi = matches!(self, Self::Strimzi);
        let is_karapace = matches!(self, Self::Karapace);
        ProxyBehaviour {
            commit_offset_delta, commit_returns_no_content, offset_reset, read_timeout_ms, partial_failure_status,
            error_code_is_status: is_strimzi, subscription_has_partitions: is_strimzi,
            empty_commit_means_all: is_karapace, accepts_extra_consumer_settings: is_karapace,
        }
    }

    /// Returns the proxy named in the `Kafka-Rest-Compat` header, or the default if the header is
    /// absent.
    ///
    /// # Errors
    /// Returns 400 for an unknown proxy name.
    pub(super) fn from_headers(headers: &HeaderMap) -> Result<Self, ApiError> {
        let Some(value) = headers.get(headers::REST_COMPAT) else {
            return Ok(Self::default());
        };
        let text = value.to_str().unwrap_or("unreadable").trim();
        text.to_ascii_lowercase().parse().map_err(|cause| {
            let truncated: String = text.chars().take(64).collect();
            bad_request(format!(
                "invalid Kafka-Rest-Compat header '{truncated}': {cause}"
            ))
        })
    }
}

impl fmt::Display for RestCompat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for RestCompat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let matching = Self::ALL.into_iter().find(|proxy| proxy.as_str() == text);
        matching.ok_or_else(|| "expected confluent, redpanda, karapace or strimzi".to_owned())
    }
}

/// Wraps `router` so that requests without a `Kafka-Rest-Compat` header use `default`.
pub(super) fn with_default_compat(router: Router, default: RestCompat) -> Router {
    if default == RestCompat::default() {
        return router;
    }
    let with_header = router.map_request(move |mut request: Request| {
        let headers = request.headers_mut();
        if !headers.contains_key(headers::REST_COMPAT) {
            let name = HeaderValue::from_static(default.as_str());
            headers.insert(headers::REST_COMPAT, name);
        }
        request
    });
    Router::new().fallback_service(with_header)
}

/// Replaces the `error_code` of an error response with its HTTP status.
pub(super) async fn with_status_as_code(response: Response) -> Response {
    let (mut parts, body) = response.into_parts();
    let bytes = to_bytes(body, ERROR_BODY_BYTES_MAX)
        .await
        .unwrap_or_default();
    let Ok(mut error_body) = serde_json::from_slice::<ErrorBody>(&bytes) else {
        return Response::from_parts(parts, Body::from(bytes));
    };
    error_body.error_code = parts.status.as_u16().into();
    parts.headers.remove(header::CONTENT_LENGTH);
    let bytes = serde_json::to_vec(&error_body).unwrap_or_default();
    Response::from_parts(parts, Body::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compat_header_selects_the_proxy_and_defaults_to_confluent() {
        assert_eq!(
            RestCompat::from_headers(&HeaderMap::new()),
            Ok(RestCompat::Confluent)
        );
        for proxy in RestCompat::ALL {
            assert_eq!(proxy.to_string().parse(), Ok(proxy));
        }
        let parse_header = |name| {
            let headers = [(
                headers::REST_COMPAT.parse().unwrap(),
                HeaderValue::from_static(name),
            )];
            RestCompat::from_headers(&HeaderMap::from_iter(headers))
        };
        assert_eq!(parse_header("Strimzi"), Ok(RestCompat::Strimzi));
        for name in ["", "kafka"] {
            let error = parse_header(name).unwrap_err();
            assert_eq!(error.status, 400);
            assert!(error.body.message.contains("karapace"), "{error}");
        }
    }
}
