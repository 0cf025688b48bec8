//! Counts HTTP requests against their client's quotas, and lists the client.
//!
//! The request that exceeds a quota is served. Until the client has waited long enough, its later
//! requests of that kind get 429 with `Retry-After`, and its open streams pause.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, headers};
use trimaran_security::quota::QuotaKind;
use trimaran_transport::Peer;

use super::authentication::Identity;
use super::caller::request_context;
use super::request_body;
use crate::ops::Ops;
use crate::ops::security::{Allowance, ListedConnection};

/// What a connection remembers between its requests.
#[derive(Debug, Default)]
struct ConnectionUsage {
    listed: Mutex<Option<ListedConnection>>,
    /// Whether the connection has passed the quota on new connections.
    is_admitted: AtomicBool,
}

fn connection_usage(request: &Parts) -> Option<&ConnectionUsage> {
    request.extensions.get::<Peer>()?.attachment()
}

/// Lists the request's connection under the principal of its latest request.
pub(super) fn list_client(ops: &Ops, request: &Parts) {
    let (Some(usage), Some(identity)) = (
        connection_usage(request),
        request.extensions.get::<Identity>(),
    ) else {
        return;
    };
    let mut listed = usage.listed.lock();
    if listed
        .as_ref()
        .is_none_or(|listed| listed.principal() != identity.principal())
        && let Ok(caller) = request_context(request, Duration::ZERO)
    {
        let agent = request.headers.get(header::USER_AGENT);
        let agent = String::from_utf8_lossy(agent.map_or(&[][..], HeaderValue::as_bytes));
        *listed = ops.list_connection(&caller, &agent);
    }
}

/// Passes the request to `serve` unless its client is over a quota, and counts what it uses.
pub(super) async fn serve_within_quotas<F: Future<Output = Response>>(
    ops: &Ops,
    request: Request,
    serve: impl FnOnce(Request) -> F,
) -> Result<Response, Box<Response>> {
    let (head, body) = request.into_parts();
    let (time, bytes) = match admit(ops, &head).await {
        Ok(allowances) => allowances,
        Err(rejection) => {
            request_body::discard(body);
            return Err(rejection);
        }
    };
    let (produced, fetched) = match bytes {
        Some(bytes) if bytes.kind() == QuotaKind::ProducerByteRate => (Some(bytes), None),
        bytes => (None, bytes),
    };
    // The other routes read a whole body within a time limit, which a pause could exceed.
    let is_stream = head.uri.path().trim_end_matches('/').ends_with("/records")
        && !head.headers.contains_key(headers::IDEMPOTENCY_KEY);
    let body = count_body(produced, body, is_stream);
    let response = serve(Request::from_parts(head, body));
    let response = match time {
        Some(time) => time.spend_time(response).await.0,
        None => response.await,
    };
    Ok(response.map(|body| count_body(fetched, body, true)))
}

/// Returns the caller's allowances of time and of bytes for this request, unless one is used up.
async fn admit(
    ops: &Ops,
    request: &Parts,
) -> Result<(Option<Allowance>, Option<Allowance>), Box<Response>> {
    // The handler rejects a request that has no caller.
    let Ok(caller) = request_context(request, Duration::ZERO) else {
        return Ok((None, None));
    };
    if let (Some(usage), Some(address)) = (connection_usage(request), caller.peer_address)
        && !usage.is_admitted.load(Ordering::Relaxed)
    {
        if !ops.admit_connection(address.ip()).await {
            return Err(throttled(QuotaKind::ConnectionCreationRate, Duration::ZERO));
        }
        usage.is_admitted.store(true, Ordering::Relaxed);
    }
    let time = ops.allowance(&caller, QuotaKind::RequestPercentage);
    let bytes = byte_quota(&request.method, request.uri.path());
    let bytes = bytes.and_then(|kind| ops.allowance(&caller, kind));
    let waits = time
        .iter()
        .chain(&bytes)
        .map(|allowance| (allowance.wait(), allowance.kind()));
    match waits.max() {
        Some((wait, kind)) if !wait.is_zero() => Err(throttled(kind, wait)),
        _ => Ok((time, bytes)),
    }
}

/// Returns the quota that applies to the records of a route, if it transfers records.
fn byte_quota(method: &Method, path: &str) -> Option<QuotaKind> {
    let path = path.strip_prefix("/kafka").unwrap_or(path);
    let segments: Vec<&str> = path.trim_end_matches('/').split('/').skip(1).collect();
    let is_post = method == Method::POST;
    match segments[..] {
        ["topics", _]
        | ["topics", _, "partitions", _]
        | [
            "v3",
            "clusters",
            _,
            "topics",
            _,
            "records" | "records:batch",
        ] => is_post.then_some(QuotaKind::ProducerByteRate),
        ["topics", _, "partitions", _, "records" | "messages"]
        | ["consumers", _, "instances", _, "records"]
        | ["consumers", _, "instances", _, "topics", _] => Some(QuotaKind::ConsumerByteRate),
        _ => None,
    }
}

/// Counts the bytes of `body`: at once if its length is known, and otherwise as they pass. If
/// `may_pause` is set, each chunk waits until the client is within its quota again.
fn count_body(allowance: Option<Allowance>, body: Body, may_pause: bool) -> Body {
    let Some(allowance) = allowance else {
        return body;
    };
    if let Some(bytes) = body.size_hint().exact() {
        allowance.spend_bytes(usize::try_from(bytes).unwrap_or(usize::MAX));
        return body;
    }
    let state = (body.into_data_stream(), allowance, Duration::ZERO);
    Body::from_stream(
        stream::unfold(state, move |(mut chunks, allowance, wait)| async move {
            if may_pause && !wait.is_zero() {
                tokio::time::sleep(wait).await;
            }
            let chunk = chunks.next().await?;
            let wait = allowance.spend_bytes(chunk.as_ref().map_or(0, |bytes| bytes.len()));
            Some((chunk, (chunks, allowance, wait)))
        })
        .fuse(),
    )
}

fn throttled(kind: QuotaKind, wait: Duration) -> Box<Response> {
    let seconds = (wait.as_secs_f64().ceil() as u64).max(1);
    let message = format!("the client exceeds its {kind} quota; retry in {seconds} s");
    let error =
        trimaran_api::with_outcome(ApiError::throttled(message), WriteOutcome::NothingWritten);
    let mut response: Response = error.to_response();
    response
        .headers_mut()
        .insert(header::RETRY_AFTER, seconds.into());
    Box::new(response)
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use trimaran_security::quota::{EntityName, QuotaEntity};

    use super::*;
    use crate::rest::test_client::TestBroker;

    const JSON_V2: &str = "application/vnd.kafka.json.v2+json";

    fn broker_with_quota(kind: QuotaKind) -> TestBroker {
        let entity = QuotaEntity {
            user: Some(EntityName::Default),
            ..QuotaEntity::default()
        };
        let broker = TestBroker::serving();
        broker.edit_image(|image| image.quotas.set(&entity, kind, 10.0.try_into().ok()));
        broker
    }

    fn records() -> String {
        format!(r#"{{"records":[{{"value":"{}"}}]}}"#, "x".repeat(374))
    }

    #[tokio::test(start_paused = true)]
    async fn producer_over_its_quota_gets_429_until_it_has_waited() {
        let (broker, body) = (broker_with_quota(QuotaKind::ProducerByteRate), records());
        assert_eq!(body.len(), 400);
        let produce = || broker.post("/topics/t/partitions/0", JSON_V2, &body);
        assert_eq!(produce().await.status, StatusCode::OK);
        for throttled in [
            produce().await,
            broker.post("/topics/t", JSON_V2, &body).await,
        ] {
            assert_eq!(throttled.error_code(), 42901);
            assert_eq!(throttled.headers["retry-after"], "30");
        }
        assert_eq!(broker.get("/topics/t").await.status, StatusCode::OK);
        tokio::time::advance(Duration::from_secs(30)).await;
        assert_eq!(produce().await.status, StatusCode::OK);
    }

    #[tokio::test]
    async fn consumer_over_its_quota_gets_429_and_can_still_produce() {
        let (broker, body) = (broker_with_quota(QuotaKind::ConsumerByteRate), records());
        let produce = || broker.post("/topics/t/partitions/0", JSON_V2, &body);
        let read = || broker.get("/topics/t/partitions/0/records?offset=0");
        produce().await;
        assert_eq!(read().await.status, StatusCode::OK);
        assert_eq!(read().await.status, StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(produce().await.status, StatusCode::OK);
    }

    #[test]
    fn byte_quotas_apply_to_the_routes_that_transfer_records() {
        let (produce, fetch) = (QuotaKind::ProducerByteRate, QuotaKind::ConsumerByteRate);
        for (method, path, expected) in [
            (Method::POST, "/topics/t//", Some(produce)),
            (Method::GET, "/topics/records", None),
            (
                Method::POST,
                "/kafka/v3/clusters/c/topics/t/records:batch",
                Some(produce),
            ),
            (Method::POST, "/v3/clusters/c/topics/records", None),
            (Method::GET, "/topics/t/partitions/0/messages", Some(fetch)),
            (
                Method::GET,
                "/consumers/g/instances/i/topics/t",
                Some(fetch),
            ),
            (Method::GET, "/consumers/g/instances/records/offsets", None),
        ] {
            assert_eq!(byte_quota(&method, path), expected, "{method} {path}");
        }
    }
}
