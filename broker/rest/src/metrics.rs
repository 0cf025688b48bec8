//! Records each HTTP request in the metrics, and for `trimaran top` if it is slow or rejected.

use std::net::SocketAddr;
use std::time::Duration;

use axum::http::request::Parts;
use axum::http::{Method, Uri};
use axum::response::Response;
use tokio::time::Instant;
use trimaran_api::{ErrorBody, paths};
use trimaran_broker_ops::notable::SLOW;
use trimaran_broker_ops::{App, RequestContext};
use trimaran_broker_rest_common::authentication::Identity;
use trimaran_security::Principal;
use trimaran_security::quota::QuotaKind;
use trimaran_security::tokens::hide_tokens;
use trimaran_transport::Peer;

use crate::usage::byte_quota;

/// What is needed of a request once its response exists.
#[derive(Debug)]
pub(super) struct RequestTimer {
    started: Instant,
    method: Method,
    uri: Uri,
    principal: Principal,
    peer_address: Option<SocketAddr>,
    is_from_node: bool,
}

impl RequestTimer {
    pub(super) fn start(request: &Parts) -> Self {
        let identity = request.extensions.get::<Identity>();
        Self {
            started: Instant::now(),
            method: request.method.clone(),
            uri: request.uri.clone(),
            principal: identity
                .map(Identity::principal)
                .cloned()
                .unwrap_or_default(),
            peer_address: request.extensions.get::<Peer>().and_then(Peer::address),
            is_from_node: false,
        }
    }

    /// Marks a request of another node. The broker that serves the client reports its errors.
    pub(super) const fn sent_by_node(mut self, is_from_node: bool) -> Self {
        self.is_from_node = is_from_node;
        self
    }

    /// Records the response under `route`, which must come from a fixed set.
    pub(super) fn finish(self, app: &App, route: &str, response: &Response) {
        let (metrics, status, duration) = (
            &app.status.metrics,
            response.status(),
            self.started.elapsed(),
        );
        metrics.requests.record_http(route, status, duration);
        let is_error = status.is_client_error() || status.is_server_error();
        if !(is_error || duration >= SLOW) || self.is_from_node || route == paths::READYZ {
            return;
        }
        let caller = RequestContext {
            principal: self.principal,
            peer_address: self.peer_address,
            ..RequestContext::internal(Duration::ZERO)
        };
        let (notable, method, path) = (
            &metrics.traffic.notable,
            self.method.as_str(),
            &*hide_tokens(self.uri.path()),
        );
        if is_error {
            let body = response.extensions().get::<Box<ErrorBody>>();
            if let Some(body) = body
                && let Some(limit) = body.exceeded_limit()
            {
                let message = hide_tokens(&body.message);
                limit.report(format_args!(
                    "{} sent {method} {path:.200}: {message}",
                    caller.principal
                ));
            }
            let error = body
                .and_then(|it| it.kafka_error)
                .map_or(status.as_str(), |it| it.name());
            metrics.requests.count_error("http", route, error);
            notable.record(
                Some(&caller),
                method,
                path,
                Some(error),
                &hide_tokens(
                    body.map(|it| it.message.as_str())
                        .or(status.canonical_reason())
                        .unwrap_or_default(),
                ),
            );
        } else if route != paths::METADATA_LOG
            && byte_quota(&self.method, path) != Some(QuotaKind::ConsumerByteRate)
        {
            notable.record_slow(&caller, method, path, duration);
        }
    }
}
