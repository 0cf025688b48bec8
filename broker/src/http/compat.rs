//! [`RestCompat`]: the REST proxies whose clients the v2 API serves, and in what these proxies differ.
//!
//! Only what a client notices is here. Where one proxy refuses what another takes, it is taken; where they give one
//! mistake different codes under the same status, Confluent's is given.

use std::fmt;
use std::str::FromStr;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use tower::ServiceExt as _;
use trimaran_api::{ApiError, ErrorBody, headers};

use super::query::bad;
use crate::groups::OffsetReset;

/// Longest refusal whose code is changed; all of ours are shorter.
const REFUSAL_BYTES_MAX: usize = 1024 * 1024;

/// A REST proxy whose clients exist. As text: its name in small letters.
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

/// What the clients of a proxy expect.
#[derive(Debug)]
pub(super) struct Expected {
    /// From the `offsets` of a commit to the next record: 1 where they name the last one that was dealt with.
    pub(super) commit_step: i64,
    /// Whether a commit of `offsets`, or of everything, is answered with 204, not with the list of what failed.
    pub(super) commit_is_silent: bool,
    /// Where a consumer begins that does not say.
    pub(super) offset_reset: OffsetReset,
    /// How long a consumer's read waits where nobody says, in milliseconds.
    pub(super) read_timeout_ms: u64,
    /// The status of an answer that tells of records that were not written, and of others that were.
    pub(super) some_failed: StatusCode,
    /// Whether the `error_code` of a refusal is its status.
    pub(super) status_is_code: bool,
    /// Whether a consumer's subscription is told with the partitions that it reads.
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
    pub(super) const fn expected(self) -> Expected {
        use OffsetReset::{Earliest, Latest};
        const OK: StatusCode = StatusCode::OK;
        const UNFIT: StatusCode = StatusCode::UNPROCESSABLE_ENTITY;
        let (commit_step, commit_is_silent, offset_reset, read_timeout_ms, some_failed) = match self {
            Self::Confluent => (1, false, Latest,    1_000, OK),
            Self::Redpanda  => (0, true,  Earliest,    100, OK),
            Self::Karapace  => (1, true,  Earliest, 11_000, UNFIT),
            Self::Strimzi   => (0, true,  Latest,      100, OK),
        };
        let is_strimzi = matches!(self, Self::Strimzi);
        let is_karapace = matches!(self, Self::Karapace);
        Expected {
            commit_step, commit_is_silent, offset_reset, read_timeout_ms, some_failed,
            status_is_code: is_strimzi, subscription_has_partitions: is_strimzi,
            empty_commit_means_all: is_karapace, accepts_extra_consumer_settings: is_karapace,
        }
    }

    /// Whose client sent a request.
    ///
    /// # Errors
    /// 400: a proxy that is not known.
    pub(super) fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        let Some(value) = headers.get(headers::REST_COMPAT) else {
            return Ok(Self::default());
        };
        let text = value.to_str().unwrap_or("unreadable").trim();
        text.to_ascii_lowercase().parse().map_err(|cause| {
            let shown: String = text.chars().take(64).collect();
            bad(format!(
                "the header Kafka-Rest-Compat '{shown}' is not usable: {cause}"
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
        let found = Self::ALL.into_iter().find(|it| it.as_str() == text);
        found.ok_or_else(|| "expected confluent, redpanda, karapace or strimzi".to_owned())
    }
}

/// The same routes, where requests that name no proxy are taken for those of clients of `default`.
pub(super) fn with_default(router: Router, default: RestCompat) -> Router {
    if default == RestCompat::default() {
        return router;
    }
    let named = router.map_request(move |mut request: Request| {
        let headers = request.headers_mut();
        if !headers.contains_key(headers::REST_COMPAT) {
            let name = HeaderValue::from_static(default.as_str());
            headers.insert(headers::REST_COMPAT, name);
        }
        request
    });
    Router::new().fallback_service(named)
}

/// Has a refusal say its status as `error_code`.
pub(super) async fn with_status_as_code(refusal: Response) -> Response {
    let (mut parts, body) = refusal.into_parts();
    let bytes = to_bytes(body, REFUSAL_BYTES_MAX).await.unwrap_or_default();
    let Ok(mut told) = serde_json::from_slice::<ErrorBody>(&bytes) else {
        return Response::from_parts(parts, Body::from(bytes));
    };
    told.error_code = parts.status.as_u16().into();
    parts.headers.remove(header::CONTENT_LENGTH);
    let bytes = serde_json::to_vec(&told).unwrap_or_default();
    Response::from_parts(parts, Body::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_its_proxy_or_means_confluent_s() {
        assert_eq!(RestCompat::of(&HeaderMap::new()), Ok(RestCompat::Confluent));
        for proxy in RestCompat::ALL {
            assert_eq!(proxy.to_string().parse(), Ok(proxy));
        }
        let named = |name| {
            let headers = [(
                headers::REST_COMPAT.parse().unwrap(),
                HeaderValue::from_static(name),
            )];
            RestCompat::of(&HeaderMap::from_iter(headers))
        };
        assert_eq!(named("Strimzi"), Ok(RestCompat::Strimzi));
        for name in ["", "kafka"] {
            let refusal = named(name).unwrap_err();
            assert_eq!(refusal.status, 400);
            assert!(refusal.body.message.contains("karapace"), "{refusal}");
        }
    }
}
