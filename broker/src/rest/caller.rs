//! [`Caller`]: the client of a REST request, and the operations that its handler may call.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use trimaran_transport::Peer;

use super::HttpError;
use super::origin::origin;
use crate::ops::{App, ClientListener, Ops, RequestContext};

/// The client of a request. Extracting it fails until the broker accepts requests.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) ops: Arc<Ops>,
    pub(super) context: RequestContext,
    /// The `scheme://host:port` that the client connected to, if its request names a host.
    origin: Option<String>,
}

impl Caller {
    /// Identifies the caller of a request whose response contains no links.
    pub(super) fn without_links(request: &Parts, app: &App) -> Result<Self, HttpError> {
        let ops = Arc::clone(app.ready_ops()?);
        let connection: Peer = request.extensions.get().cloned().unwrap_or_default();
        let context = RequestContext::new(ClientListener::Http, connection, ops.request_timeout());
        Ok(Self {
            ops,
            context,
            origin: None,
        })
    }

    /// Returns the absolute URL of a path on this broker, under the name that the client used.
    pub(super) fn url(&self, path: &str) -> String {
        match &self.origin {
            Some(origin) => format!("{origin}{path}"),
            None => format!("http://{}{path}", self.ops.client_address()),
        }
    }
}

impl FromRequestParts<Arc<App>> for Caller {
    type Rejection = HttpError;

    async fn from_request_parts(request: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        let mut caller = Self::without_links(request, app)?;
        caller.origin = origin(request);
        Ok(caller)
    }
}
