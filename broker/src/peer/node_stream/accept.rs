//! The server side of a stream upgrade.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONNECTION, UPGRADE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::sync::Semaphore;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, with_outcome};

/// Returns whether the request is for an upgrade to `protocol`.
pub(crate) fn requests_upgrade(headers: &HeaderMap, protocol: &str) -> bool {
    headers
        .get(UPGRADE)
        .is_some_and(|requested| requested.as_bytes() == protocol.as_bytes())
}

/// Accepts the upgrade and runs `serve` in a new task. The task holds one of the `permits`, because
/// an upgraded connection no longer counts towards the listener's limit. `serve` returns the reason
/// why the stream ended.
///
/// # Errors
/// Fails if the request is not for an upgrade to `protocol`, or no permit is available.
pub(crate) fn accept<S, F>(
    mut request: Request,
    protocol: &'static str,
    permits: &Arc<Semaphore>,
    serve: S,
) -> Result<Response, ApiError>
where
    S: FnOnce(TokioIo<Upgraded>) -> F + Send + 'static,
    F: Future<Output = String> + Send + 'static,
{
    let reject = |api_error| with_outcome(api_error, WriteOutcome::NothingWritten);
    if !requests_upgrade(request.headers(), protocol) {
        let message = format!("this endpoint requires an upgrade to {protocol}");
        return Err(reject(ApiError::new(426, message)));
    }
    let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
        let message = "too many open broker streams; try again in a moment";
        return Err(reject(ApiError::new(503, message).retriable()));
    };
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        match upgrade.await {
            Ok(stream) => {
                let cause = serve(TokioIo::new(stream)).await;
                tracing::debug!(protocol, cause, "broker stream closed");
            }
            Err(error) => tracing::debug!(protocol, %error, "broker stream upgrade failed"),
        }
        drop(permit);
    });
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static(protocol));
    Ok(response)
}
