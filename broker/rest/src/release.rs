//! Ends the requests of producers and consumers while the broker is cut off from its cluster.
//!
//! Each response closes its connection, so that a load balancer sends the retry to another broker.
//! The routes that an operator needs for a diagnosis keep working.

use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use axum::body::{Body, HttpBody as _};
use axum::http::{HeaderValue, Request, header};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, with_outcome};
use trimaran_broker_ops::readiness::Readiness;
use trimaran_types::KafkaError;

use crate::usage::byte_quota;

/// Returns whether the request comes from a producer, a consumer or a queue worker.
pub(super) fn applies_to(request: &Request<Body>) -> bool {
    let path = request.uri().path();
    let prefixes = ["/topics/", "/consumers/", "/v1/queues/"];
    prefixes.iter().any(|prefix| path.starts_with(prefix))
        || (request.method().as_str() == "POST" && path.starts_with("/v1/groups/"))
        || byte_quota(request.method(), path).is_some()
}

/// Returns the response that sends a client to another broker.
pub(super) fn rejection(reason: &str, outcome: WriteOutcome) -> Response {
    let message = format!("{reason}; use another broker");
    let error = ApiError::kafka(KafkaError::BrokerNotAvailable, message).retriable();
    let mut response: Response = with_outcome(error, outcome).to_response();
    response
        .headers_mut()
        .insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Runs a handler, and streams its response, until the broker releases its clients.
pub(super) async fn serve(
    readiness: &Arc<Readiness>,
    handler: Pin<&mut impl Future<Output = Response>>,
) -> Response {
    tokio::select! {
        biased;
        response = handler => response.map(|body| abort_stream_on_release(readiness, body)),
        reason = readiness.wait_for_release() => rejection(reason, WriteOutcome::Unknown),
    }
}

fn abort_stream_on_release(readiness: &Arc<Readiness>, body: Body) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    let readiness = Arc::clone(readiness);
    let mut release = stream::once(async move { readiness.wait_for_release().await }).boxed();
    let mut chunks = body.into_data_stream();
    Body::from_stream(stream::poll_fn(move |cx| {
        match release.poll_next_unpin(cx) {
            Poll::Ready(reason) => Poll::Ready(reason.map(|reason| Err(axum::Error::new(reason)))),
            Poll::Pending => chunks.poll_next_unpin(cx),
        }
    }))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::poll;
    use tower::ServiceExt as _;
    use trimaran_broker_ops::readiness::isolation::{IsolationCause, NetworkIsolation};
    use trimaran_metadata::MetadataVersion;
    use trimaran_test_broker::TestBroker;

    use super::*;
    use crate::test_client::HttpClient;

    fn isolate(broker: &TestBroker, releases_clients: bool) {
        let cause = IsolationCause::NoOtherNode;
        broker.app.readiness.set_isolation(Some(NetworkIsolation {
            cause,
            quorum_may_exist: true,
            releases_clients,
        }));
    }

    #[tokio::test]
    async fn release_rejects_writes_but_not_monitoring() {
        let broker = TestBroker::serving().await;
        let write = || {
            let body = r#"{"records":[{"partition":0,"value":1}]}"#;
            broker.post("/topics/t", "application/vnd.kafka.json.v2+json", body)
        };
        isolate(&broker, true);
        let response = write().await;
        assert_eq!(response.status, 503);
        assert_eq!(response.headers["connection"], "close");
        assert_eq!(response.json()["details"]["outcome"], "nothing-written");
        for (path, status) in [
            ("/readyz", 503),
            ("/healthz", 200),
            ("/metrics", 200),
            ("/v1/problems", 200),
        ] {
            assert_eq!(broker.get(path).await.status, status, "{path}");
        }
        isolate(&broker, false);
        assert_eq!(write().await.json()["offsets"][0]["offset"], 0);
        assert_eq!(broker.get("/readyz").await.status, 200);
    }

    #[tokio::test(start_paused = true)]
    async fn release_ends_waiting_requests_and_streams() {
        let broker = TestBroker::serving().await;
        let image = broker
            .images
            .borrow()
            .replay_pending(&[MetadataVersion::LATEST.record().into()]);
        broker.images.send_replace(Arc::new(image.unwrap()));
        let request =
            Request::get("/v1/topics/t/records?partition=0").header("accept", "text/event-stream");
        let stream = broker
            .client_routes()
            .oneshot(request.body(Body::empty()).unwrap());
        let mut chunks = stream.await.unwrap().into_body().into_data_stream();
        chunks.next().await.unwrap().unwrap();
        let mut read = pin!(broker.get("/topics/t/partitions/0/records?offset=0&timeout=20000"));
        assert!(poll!(&mut read).is_pending());
        isolate(&broker, true);
        assert_eq!(read.await.json()["details"]["outcome"], "unknown");
        chunks.next().await.unwrap().unwrap_err();
    }
}
