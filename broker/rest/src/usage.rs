//! Counts HTTP requests against their client's quotas, and lists the client.
//!
//! The request that exceeds a quota is served. Until the client has waited long enough, its later
//! requests of that kind get 429 with `Retry-After`, and its open streams pause.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_api::rest::WriteOutcome;
use trimaran_broker_ops::security::{Allowance, ListedConnection};
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_broker_rest_common::authentication::Identity;
use trimaran_broker_rest_common::caller::request_context;
use trimaran_broker_rest_common::params::idempotency_key;
use trimaran_broker_rest_common::params::records_topic;
use trimaran_broker_rest_common::request_body;
use trimaran_security::quota::QuotaKind;
use trimaran_transport::Peer;

use super::record_stream::StreamFormat;

/// How often a paused stream checks whether its quota has changed.
const QUOTA_CHECK_INTERVAL: Duration = Duration::from_secs(1);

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
        *listed = ops.security.list_connection(&caller, &agent);
    }
}

/// Returns whether the request may open a stream of records that has no predetermined end.
pub(super) fn is_unbounded_stream(request: &Parts) -> bool {
    let path = request.uri.path();
    if records_topic(path).is_some() {
        request.method != Method::POST && StreamFormat::from_accept(&request.headers).is_some()
    } else if request.method == Method::POST {
        is_records_path(path) && !request.headers.contains_key(header::CONTENT_LENGTH)
    } else {
        path.starts_with("/consumers/") && StreamFormat::from_accept(&request.headers).is_some()
    }
}

fn is_records_path(path: &str) -> bool {
    path.trim_end_matches('/').ends_with("/records") && records_topic(path).is_none()
}

/// Passes the request to `serve` unless its client is over a quota, and counts what it uses.
pub(super) async fn serve_within_quotas<F: Future<Output = Response>>(
    ops: &Arc<Ops>,
    request: Request,
    serve: impl FnOnce(Request) -> F,
) -> Result<Response, Box<Response>> {
    let (head, mut body) = request.into_parts();
    let (time, bytes) = match admit(ops, &head).await {
        Ok(admitted) => admitted,
        Err(rejection) => {
            request_body::discard(body);
            return Err(rejection);
        }
    };
    let (produced, fetched) = match bytes {
        Some(bytes) if bytes.kind == QuotaKind::ProducerByteRate => (Some(bytes), None),
        bytes => (None, bytes),
    };
    if let Some(meter) = produced {
        // The other routes read a whole body within a time limit, which a pause could exceed.
        let is_stream =
            is_records_path(head.uri.path()) && matches!(idempotency_key(&head.headers), Ok(None));
        // The declared length is not counted, because the client may never send that much.
        body = meter.count_chunks(body, is_stream);
    }
    let response = serve(Request::from_parts(head, body));
    let response = match time {
        Some(time) => time.spend_time(response).await.0,
        None => response.await,
    };
    Ok(match fetched {
        Some(meter) => response.map(|body| meter.count_response(body)),
        None => response,
    })
}

/// Counts the request's connection against the quota on new connections, unless it has passed it.
///
/// # Errors
/// Returns the response for a connection that exceeds the quota.
pub(super) async fn admit_connection(ops: &Ops, request: &Parts) -> Result<(), Box<Response>> {
    let address = request.extensions.get::<Peer>().and_then(Peer::address);
    if let (Some(usage), Some(address)) = (connection_usage(request), address)
        && !usage.is_admitted.load(Ordering::Relaxed)
    {
        if !ops.security.admit_connection(address.ip()).await {
            return Err(throttled(QuotaKind::ConnectionCreationRate, Duration::ZERO));
        }
        usage.is_admitted.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// Returns what counts the time and the bytes of this request, unless one of its quotas is used up.
async fn admit(
    ops: &Arc<Ops>,
    request: &Parts,
) -> Result<(Option<Allowance>, Option<ByteMeter>), Box<Response>> {
    // The handler rejects a request that has no caller.
    let Ok(caller) = request_context(request, Duration::ZERO) else {
        return Ok((None, None));
    };
    admit_connection(ops, request).await?;
    let time = ops
        .security
        .allowance(&caller, QuotaKind::RequestPercentage);
    let meter = byte_quota(&request.method, request.uri.path()).map(|kind| ByteMeter {
        ops: Arc::clone(ops),
        caller,
        kind,
    });
    let bytes = meter.as_ref().and_then(ByteMeter::allowance);
    let waits = time
        .iter()
        .chain(&bytes)
        .map(|allowance| (allowance.wait(), allowance.kind()));
    match waits.max() {
        Some((wait, kind)) if !wait.is_zero() => Err(throttled(kind, wait)),
        _ => Ok((time, meter)),
    }
}

/// Returns the quota that applies to the records of a route, if it transfers records.
pub(super) fn byte_quota(method: &Method, path: &str) -> Option<QuotaKind> {
    let path = path.strip_prefix("/kafka").unwrap_or(path);
    let segments: Vec<&str> = path.trim_end_matches('/').split('/').skip(1).collect();
    let is_post = method == Method::POST;
    match segments[..] {
        ["v1", "topics", _, "records"] | ["v1", "transactions"] if is_post => {
            Some(QuotaKind::ProducerByteRate)
        }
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
        | ["v1", "topics", _, "search" | "records"]
        | ["v1", "queues" | "groups", _, "receive"]
        | ["consumers", _, "instances", _, "records"]
        | ["consumers", _, "instances", _, "topics", _] => Some(QuotaKind::ConsumerByteRate),
        _ => None,
    }
}

/// Counts the bytes of a body against the quota that applies at each moment, if there is one.
struct ByteMeter {
    ops: Arc<Ops>,
    caller: RequestContext,
    kind: QuotaKind,
}

impl ByteMeter {
    fn allowance(&self) -> Option<Allowance> {
        self.ops.security.allowance(&self.caller, self.kind)
    }

    /// Counts bytes, and returns how long the client must wait now.
    fn spend(&self, bytes: usize) -> Duration {
        self.allowance()
            .map_or(Duration::ZERO, |allowance| allowance.spend_bytes(bytes))
    }

    /// Counts a complete response at once, and a streamed one as it passes.
    fn count_response(self, body: Body) -> Body {
        let Some(bytes) = body.size_hint().exact() else {
            return self.count_chunks(body, true);
        };
        self.spend(usize::try_from(bytes).unwrap_or(usize::MAX));
        body
    }

    /// Counts the chunks of `body` as they pass. If `may_pause` is set, each one waits until the
    /// client is within its quota again.
    fn count_chunks(self, body: Body, may_pause: bool) -> Body {
        if body.is_end_stream() {
            return body;
        }
        let next = move |(mut body, meter, wait): (Body, Self, Duration)| async move {
            if may_pause && !wait.is_zero() && !body.is_end_stream() {
                meter.pause(wait).await;
            }
            let frame = body.frame().await?;
            // No route reads or sends trailers.
            let chunk = frame.map(|frame| frame.into_data().unwrap_or_default());
            let wait = meter.spend(chunk.as_ref().map_or(0, |bytes| bytes.len()));
            Some((chunk, (body, meter, wait)))
        };
        Body::from_stream(stream::unfold((body, self, Duration::ZERO), next).fuse())
    }

    /// Waits for `wait`, or until the quota is changed or removed.
    async fn pause(&self, wait: Duration) {
        let end = Instant::now() + wait;
        while Instant::now() < end && self.allowance().is_some_and(|it| !it.wait().is_zero()) {
            tokio::time::sleep_until(end.min(Instant::now() + QUOTA_CHECK_INTERVAL)).await;
        }
    }
}

fn throttled(kind: QuotaKind, wait: Duration) -> Box<Response> {
    let seconds = (wait.as_secs_f64().ceil() as u64).max(1);
    let message = format!("the client exceeds its {kind} quota; retry in {seconds} s");
    Limit::Quota.report(&message);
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
    use trimaran_security::SecurityProtocol;
    use trimaran_security::quota::{EntityName, QuotaEntity};
    use trimaran_test_broker::{TestBroker, open_listener};

    use super::*;
    use crate::test_client::HttpClient;
    use trimaran_broker_rest_common::authentication::Authenticator;

    const JSON_V2: &str = "application/vnd.kafka.json.v2+json";

    fn set_quota(broker: &TestBroker, kind: QuotaKind, limit: f64) {
        let entity = QuotaEntity {
            user: Some(EntityName::Default),
            ..QuotaEntity::default()
        };
        broker.edit_image(|image| image.quotas.set(&entity, kind, limit.try_into().ok()));
    }

    async fn broker_with_quota(kind: QuotaKind) -> TestBroker {
        let broker = TestBroker::serving().await;
        set_quota(&broker, kind, 10.0);
        broker
    }

    /// Returns the body that the handler of a produce stream receives.
    async fn metered_request_body(broker: &TestBroker, body: Body) -> Body {
        let request = axum::http::Request::post("/v3/clusters/c/topics/t/records");
        let mut request = request.body(body).unwrap();
        let listener = open_listener(SecurityProtocol::Http);
        let authenticator = Authenticator {
            app: &broker.app,
            listener: &listener,
        };
        let identity = authenticator.known_identity(&request).unwrap();
        request.extensions_mut().insert(identity);
        let echo = |request: Request| std::future::ready(Response::new(request.into_body()));
        let response = serve_within_quotas(broker.app.ops().unwrap(), request, echo).await;
        response.unwrap().into_body()
    }

    fn records() -> String {
        format!(r#"{{"records":[{{"value":"{}"}}]}}"#, "x".repeat(374))
    }

    #[tokio::test(start_paused = true)]
    async fn producer_over_its_quota_gets_429_until_it_has_waited() {
        let (broker, body) = (
            broker_with_quota(QuotaKind::ProducerByteRate).await,
            records(),
        );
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

    #[tokio::test(start_paused = true)]
    async fn request_body_counts_only_as_it_is_read_and_its_end_is_not_delayed() {
        let (broker, start) = (
            broker_with_quota(QuotaKind::ProducerByteRate).await,
            Instant::now(),
        );
        drop(metered_request_body(&broker, Body::from(vec![0_u8; 100_000])).await);
        let body = metered_request_body(&broker, Body::from(records())).await;
        assert_eq!(axum::body::to_bytes(body, 400).await.unwrap().len(), 400);
        assert_eq!(start.elapsed(), Duration::ZERO);
        let throttled = broker.post("/topics/t", JSON_V2, &records()).await;
        assert_eq!(throttled.headers["retry-after"], "30");
    }

    #[tokio::test(start_paused = true)]
    async fn open_stream_follows_a_quota_that_is_set_and_raised() {
        let (broker, kind) = (TestBroker::serving().await, QuotaKind::ProducerByteRate);
        let chunks = stream::repeat(Ok::<_, std::convert::Infallible>(records()));
        let mut body = metered_request_body(&broker, Body::from_stream(chunks)).await;
        set_quota(&broker, kind, 10.0);
        body.frame().await.unwrap().unwrap();
        let paused = tokio::time::timeout(Duration::from_secs(5), body.frame()).await;
        assert!(paused.is_err());
        set_quota(&broker, kind, 1_000.0);
        let resumed = tokio::time::timeout(2 * QUOTA_CHECK_INTERVAL, body.frame()).await;
        assert!(resumed.is_ok());
    }

    #[test]
    fn unbounded_streams_are_recognised_by_their_headers() {
        let (produce, poll) = (
            "/v3/clusters/c/topics/t/records/",
            "/consumers/g/instances/i/records",
        );
        let chunked = ("transfer-encoding", "chunked");
        for (method, path, (name, value), expected) in [
            (Method::POST, produce, chunked, true),
            (Method::POST, produce, ("content-length", "9"), false),
            (Method::POST, "/topics/t", chunked, false),
            (Method::GET, poll, ("accept", "text/event-stream"), true),
            (Method::GET, poll, ("accept", JSON_V2), false),
        ] {
            let request = axum::http::Request::builder().method(method).uri(path);
            let (head, ()) = request.header(name, value).body(()).unwrap().into_parts();
            assert_eq!(is_unbounded_stream(&head), expected, "{path} {value}");
        }
    }

    #[tokio::test]
    async fn usage_metrics_have_the_broker_prefix() {
        let broker = broker_with_quota(QuotaKind::ProducerByteRate).await;
        let page = broker.get("/metrics").await.text;
        assert!(
            page.contains("trimaran_broker_quota_exceeded_total{"),
            "{page}"
        );
    }

    #[tokio::test]
    async fn consumer_over_its_quota_gets_429_and_can_still_produce() {
        let (broker, body) = (
            broker_with_quota(QuotaKind::ConsumerByteRate).await,
            records(),
        );
        let produce = || broker.post("/topics/t/partitions/0", JSON_V2, &body);
        let read = || broker.get("/topics/t/partitions/0/records?offset=0");
        produce().await;
        assert_eq!(read().await.status, StatusCode::OK);
        assert_eq!(read().await.status, StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(produce().await.status, StatusCode::OK);
    }

    #[tokio::test]
    async fn search_without_matches_counts_the_scanned_bytes() {
        let broker = TestBroker::serving().await;
        set_quota(&broker, QuotaKind::ConsumerByteRate, 100.0);
        let body = format!(r#"{{"records":[{{"value":"{}"}}]}}"#, "x".repeat(10_000));
        broker.post("/topics/t/partitions/0", JSON_V2, &body).await;
        let request = r#"{"ranges":[{"partition":0}],"filters":[{"type":"key","equals":"k"}]}"#;
        let search = || broker.post("/v1/topics/t/search", "application/json", request);
        assert_eq!(search().await.status, StatusCode::OK);
        assert_eq!(search().await.status, StatusCode::TOO_MANY_REQUESTS);
    }

    #[test]
    fn byte_quotas_apply_to_the_routes_that_transfer_records() {
        let (produce, fetch) = (QuotaKind::ProducerByteRate, QuotaKind::ConsumerByteRate);
        for (method, path, expected) in [
            (Method::POST, "/topics/t//", Some(produce)),
            (Method::GET, "/topics/records", None),
            (Method::POST, "/v1/topics/t/search", Some(fetch)),
            (Method::POST, "/v1/queues/g/receive", Some(fetch)),
            (Method::POST, "/v1/queues/g/acknowledge", None),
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
