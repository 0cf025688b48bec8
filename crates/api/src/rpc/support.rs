//! Fetches a support report from another node, which may run an earlier release.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::StatusCode;
use trimaran_types::KafkaError;

use super::{CallError, Request, Response};
use crate::support::{NodeId, ReportKind, UNSUPPORTED_REPORT};
use crate::{ApiError, paths};

/// The timeout of the version, which every node that does not hang returns at once.
const VERSION_TIMEOUT: Duration = Duration::from_secs(5);
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends a request to the node whose report is needed.
pub type SendToNode<'a> = dyn Fn(Request) -> BoxFuture<'a, Result<Response, CallError>> + Sync + 'a;

/// Returns a report of `node`, or the equivalent that an earlier release has.
///
/// # Errors
/// Fails as [`fetch_path`] does.
pub async fn fetch_report(
    send: &SendToNode<'_>,
    node: NodeId,
    kind: ReportKind,
) -> Result<Bytes, ApiError> {
    let target = format!("{}?file={}", paths::SUPPORT_REPORT, kind.file_name());
    match fetch_path(send, &target, kind).await {
        Err(error) if error.status == StatusCode::NOT_FOUND => {
            let path = match (kind, node) {
                (ReportKind::Settings, NodeId::Broker(_)) => paths::FILE_SETTINGS,
                _ => kind.equivalent_path(node).ok_or(error)?,
            };
            fetch_path(send, path, kind).await
        }
        result => result,
    }
}

/// Returns the report that a node serves at `path`.
///
/// # Errors
/// Returns status 404 if the node lacks the route, and otherwise 503, so that the client cannot take
/// the node's rejection for one of its own login. `NETWORK_EXCEPTION` means that no response arrived.
pub async fn fetch_path(
    send: &SendToNode<'_>,
    path: &str,
    kind: ReportKind,
) -> Result<Bytes, ApiError> {
    let timeout = match kind {
        ReportKind::Version => VERSION_TIMEOUT,
        _ => REPORT_TIMEOUT,
    };
    let response = send(Request::get(path).timeout(timeout)).await;
    let body = response.map_err(relay_error)?.bytes().await;
    body.map_err(relay_error)
}

fn relay_error(error: CallError) -> ApiError {
    match error {
        CallError::Refused(rejection) if rejection.status == StatusCode::NOT_FOUND => {
            ApiError::new(404, UNSUPPORTED_REPORT)
        }
        CallError::Refused(rejection) => ApiError::new(503, rejection.body.message),
        error => no_response(error.to_string()),
    }
}

/// Returns the error for a node that cannot be reached. It is not retriable, because a bundle
/// records that state instead of waiting for it to end.
pub fn no_response(cause: String) -> ApiError {
    let mut error = ApiError::new(503, cause);
    error.body.kafka_error = Some(KafkaError::NetworkException);
    error
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use trimaran_types::BrokerId;

    use super::*;
    use crate::rpc::Connector;

    /// Starts a node without support reports, which denies its problems and echoes other paths.
    async fn start_earlier_release() -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap().into());
                }
                let path = head.split([' ', '?']).nth(1).unwrap();
                let status = match path {
                    paths::SUPPORT_REPORT => 404,
                    paths::PROBLEMS => 401,
                    _ => 200,
                };
                let response = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{path}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn earlier_release_provides_the_reports_that_have_an_equivalent() {
        let address = start_earlier_release().await;
        let connector = Connector::new(Duration::from_secs(30));
        let send = |request: Request| request.send(&connector, &address);
        for (kind, expected) in [
            (ReportKind::Version, Ok(paths::CLUSTER)),
            (ReportKind::Metrics, Ok(paths::METRICS)),
            (ReportKind::Settings, Ok(paths::FILE_SETTINGS)),
            (ReportKind::Log, Err(404)),
            (ReportKind::Problems, Err(503)),
        ] {
            let report = fetch_report(&send, NodeId::Broker(BrokerId(1)), kind).await;
            let report = report.map_err(|error| error.body.error_code);
            assert_eq!(report, expected.map(Bytes::from), "{kind:?}");
        }
    }
}
