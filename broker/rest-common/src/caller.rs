//! [`Caller`]: the client of a REST request, the operations that its handler may call, and the
//! address under which the client knows this broker.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, header};
use trimaran_broker_ops::{App, ClientListener, Ops, RequestContext};
use trimaran_transport::Peer;

use super::HttpError;
use super::authentication::Identity;

/// The client of a request. Extracting it fails until the broker accepts requests, and for a request
/// that has not been authenticated.
#[derive(Debug, Clone)]
pub struct Caller {
    pub ops: Arc<Ops>,
    pub context: RequestContext,
    /// The `scheme://host:port` that the client connected to, if its request names a host.
    origin: Option<String>,
}

impl Caller {
    /// Identifies the caller of a request whose response contains no links.
    pub fn without_links(request: &Parts, app: &App) -> Result<Self, HttpError> {
        let ops = Arc::clone(app.ready_ops()?);
        let context = request_context(request, ops.request_timeout)?;
        Ok(Self {
            ops,
            context,
            origin: None,
        })
    }

    /// Returns the absolute URL of a path on this broker, under the name that the client used.
    pub fn url(&self, path: &str) -> String {
        match &self.origin {
            Some(origin) => format!("{origin}{path}"),
            None => {
                let scheme = scheme(self.context.connection.is_tls());
                format!("{scheme}://{}{path}", self.ops.client_address)
            }
        }
    }
}

/// The context of a request whose route works before the broker is ready.
#[derive(Debug)]
pub struct ClientContext(pub RequestContext);

impl From<ClientContext> for RequestContext {
    fn from(ClientContext(context): ClientContext) -> Self {
        context
    }
}

impl FromRequestParts<Arc<App>> for ClientContext {
    type Rejection = HttpError;

    async fn from_request_parts(request: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        let timeout = app.ops().map_or(Duration::ZERO, |ops| ops.request_timeout);
        Ok(Self(request_context(request, timeout)?))
    }
}

/// Describes the caller of a request that has been authenticated.
pub fn request_context(request: &Parts, timeout: Duration) -> Result<RequestContext, HttpError> {
    let (principal, listener_name) = Identity::of(request)?;
    let connection: Peer = request.extensions.get().cloned().unwrap_or_default();
    Ok(RequestContext {
        principal,
        listener_name,
        token: request.extensions.get().and_then(Identity::token),
        uses_provider_token: (request.extensions.get()).is_some_and(Identity::uses_provider_token),
        ..RequestContext::new(ClientListener::Http, connection, timeout)
    })
}

impl FromRequestParts<Arc<App>> for Caller {
    type Rejection = HttpError;

    async fn from_request_parts(request: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        let mut caller = Self::without_links(request, app)?;
        caller.origin = origin(request);
        Ok(caller)
    }
}

/// Returns the `scheme://host:port` that the client used, with a proxy's path prefix, or `None` if the
/// request names no host.
///
/// A client may connect through a forwarded port, a name local to its network or a proxy, so the
/// broker's own address may be unreachable for it. A proxy's `Forwarded` (RFC 7239) or
/// `X-Forwarded-*` headers take precedence over `Host`, as in Confluent's REST Proxy. The value is
/// only echoed to the client that sent it and is used for nothing else.
fn origin(request: &Parts) -> Option<String> {
    let headers = &request.headers;
    let host = forwarded_param(headers, "host")
        .or_else(|| first_header_item(headers, "x-forwarded-host"))
        .filter(|host| is_host(host))
        .or_else(|| request.uri.authority().map(Authority::as_str))
        .or_else(|| headers.get(header::HOST)?.to_str().ok())
        .filter(|host| is_host(host))?;
    let forwarded = forwarded_param(headers, "proto")
        .or_else(|| first_header_item(headers, "x-forwarded-proto"));
    let is_secure = match forwarded {
        Some(scheme) => scheme.eq_ignore_ascii_case("https"),
        None => request.extensions.get().is_some_and(Peer::is_tls),
    };
    let prefix = first_header_item(headers, "x-forwarded-prefix")
        .filter(|prefix| is_path(prefix))
        .unwrap_or_default();
    Some(format!(
        "{}://{host}{}",
        scheme(is_secure),
        prefix.trim_end_matches('/')
    ))
}

const fn scheme(is_secure: bool) -> &'static str {
    if is_secure { "https" } else { "http" }
}

fn is_path(text: &str) -> bool {
    text.starts_with('/')
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"/-._~%:@+".contains(&byte))
}

fn is_host(text: &str) -> bool {
    !text.contains('@') && text.parse::<Authority>().is_ok()
}

/// Returns a `Forwarded` parameter of the first hop, which is the one the client connected to.
fn forwarded_param<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let hop = first_header_item(headers, header::FORWARDED.as_str())?;
    hop.split(';').find_map(|pair| {
        let (key, value) = pair.split_once('=')?;
        let is_match = key.trim().eq_ignore_ascii_case(name);
        is_match.then_some(value.trim().trim_matches('"'))
    })
}

/// Returns the first item of a comma-separated header.
fn first_header_item<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let list = headers.get(name)?.to_str().ok()?;
    let item = list.split(',').next()?.trim();
    (!item.is_empty()).then_some(item)
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    fn origin_of(uri: &str, headers: &[(&str, &str)]) -> Option<String> {
        let mut request = Request::get(uri);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        origin(&request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn origin_prefers_forwarded_headers_over_host() {
        let host = ("host", "a.example:8082");
        for (headers, expected) in [
            (&[host][..], "http://a.example:8082"),
            (&[("host", "[::1]:8082")], "http://[::1]:8082"),
            (
                &[host, ("x-forwarded-proto", "https")],
                "https://a.example:8082",
            ),
            (
                &[
                    host,
                    ("x-forwarded-host", "b.example, c"),
                    ("x-forwarded-proto", "HTTPS, http"),
                ],
                "https://b.example",
            ),
            (
                &[
                    host,
                    (
                        "forwarded",
                        r#"for=1.2.3.4;Proto=https;host="d.example:1", host=e"#,
                    ),
                    ("x-forwarded-host", "b.example"),
                ],
                "https://d.example:1",
            ),
            (
                &[
                    host,
                    ("x-forwarded-host", "a b"),
                    ("x-forwarded-proto", "file"),
                ],
                "http://a.example:8082",
            ),
        ] {
            assert_eq!(
                origin_of("/", headers).as_deref(),
                Some(expected),
                "{headers:?}"
            );
        }
        assert_eq!(
            origin_of("http://f:1/", &[host]).as_deref(),
            Some("http://f:1")
        );
        assert_eq!(origin_of("/", &[]), None);
        assert_eq!(origin_of("/", &[("host", "")]), None);
    }
}
