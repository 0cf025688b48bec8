//! [`BrowserPolicy`]: protects a listener from the web pages that its users visit.
//!
//! A browser lets any page send requests to loopback and to private networks. Two checks prevent abuse:
//!
//! - **Host.** With DNS rebinding, a page makes its own host name resolve to this listener, and then reads and
//!   writes as the same origin. Browsers must therefore use an IP address, `localhost` or an allowed name.
//! - **Origin.** A request that changes state must come from this listener's own pages or an allowed origin.
//!   Other origins may send safe requests, but get no CORS headers and so cannot read the responses.
//!
//! Neither check applies to programs that are not browsers.

mod allowed;
#[cfg(test)]
mod browser_test;

use std::net::{Ipv4Addr, Ipv6Addr};

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, header};
use axum::response::Response;

pub use allowed::{AllowedHost, AllowedOrigin};

use crate::host::error_response;

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// The REST Proxy's code for a request that is not authorised.
const FORBIDDEN: u32 = 40301;
/// How long a browser may cache the result of a preflight request, in seconds.
const PREFLIGHT_MAX_AGE: &str = "600";
/// The most characters of a header that an error message repeats.
const QUOTED_CHARS_MAX: usize = 300;
/// By default, nginx replaces the header on which both checks depend.
const PROXY_HINT: &str =
    ". A proxy must pass on the browser's Host header; in nginx: proxy_set_header Host $http_host";

/// The requests that web pages may send to a listener. The default allows no foreign origin or host name.
#[derive(Debug, Clone)]
pub struct BrowserPolicy {
    /// The origins whose pages may read and write, with CORS.
    pub origins: Vec<AllowedOrigin>,
    /// The names under which browsers may reach the listener, in addition to IP addresses and `localhost`.
    pub hosts: Vec<AllowedHost>,
    /// Whether a `GET` of this path changes state, so that it needs the same protection as a `POST`.
    pub get_changes_state: fn(&str) -> bool,
}

impl Default for BrowserPolicy {
    fn default() -> Self {
        Self {
            origins: Vec::new(),
            hosts: Vec::new(),
            get_changes_state: |_| false,
        }
    }
}

/// The policy's decision about one request.
#[derive(Debug)]
pub(crate) enum Admission {
    /// Pass the request to the routes, and add these headers to the response.
    Serve(CorsHeaders),
    /// Send this response without calling the routes.
    Respond(Box<Response>),
}

/// The CORS headers of a response.
#[derive(Debug, Default)]
pub(crate) struct CorsHeaders {
    allowed_origin: Option<HeaderValue>,
    /// Whether another origin could get other headers, which caches need to know.
    varies_by_origin: bool,
}

impl CorsHeaders {
    pub(crate) fn add_to(self, headers: &mut HeaderMap) {
        if self.varies_by_origin {
            headers.append(header::VARY, HeaderValue::from_static("origin"));
        }
        if let Some(origin) = self.allowed_origin {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            // The wildcard is valid because credentials are never allowed.
            let all = HeaderValue::from_static("*");
            headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, all);
        }
    }
}

impl BrowserPolicy {
    /// Decides about a request whose `Host` header is syntactically valid.
    pub(crate) fn admit<B>(&self, request: &Request<B>) -> Admission {
        let headers = request.headers();
        let mut cors = CorsHeaders {
            allowed_origin: None,
            varies_by_origin: !self.origins.is_empty(),
        };
        if !is_from_browser(headers) {
            return Admission::Serve(cors);
        }
        let host = text(headers, &header::HOST).unwrap_or_default();
        if !self.allows_host(host) {
            return forbidden(&format!(
                "browsers may not use the host name '{}', because it could be a DNS rebinding attack: \
                 use localhost or an IP address, or add the name to http.allowed.hosts{PROXY_HINT}",
                quoted(host_name(host))
            ));
        }
        let origin = text(headers, &header::ORIGIN);
        let is_preflight = request.method() == Method::OPTIONS
            && headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        if origin.is_some_and(|origin| self.origins.iter().any(|it| it.matches(origin))) {
            cors.allowed_origin = headers.get(header::ORIGIN).cloned();
            if is_preflight {
                return Admission::Respond(Box::new(preflight_response(headers, cors)));
            }
        } else if (is_preflight || self.changes_state(request)) && is_cross_origin(headers, host) {
            return forbidden(&format!(
                "cross-origin request from '{}' rejected: a broker's client listener accepts such \
                 requests only from the origins in http.allowed.origins{PROXY_HINT}",
                quoted(origin.unwrap_or("another site"))
            ));
        }
        Admission::Serve(cors)
    }

    fn changes_state<B>(&self, request: &Request<B>) -> bool {
        match *request.method() {
            Method::GET | Method::HEAD => (self.get_changes_state)(request.uri().path()),
            Method::OPTIONS => false,
            _ => true,
        }
    }

    fn allows_host(&self, host: &str) -> bool {
        let name = host_name(host).to_ascii_lowercase();
        let ipv6 = name.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        // No outside DNS server controls IP addresses or `localhost`. Names under `localhost` are
        // reserved for loopback (RFC 6761).
        name == "localhost"
            || name.ends_with(".localhost")
            || name.parse::<Ipv4Addr>().is_ok()
            || ipv6.is_some_and(|it| it.parse::<Ipv6Addr>().is_ok())
            || self.hosts.iter().any(|it| it.matches(&name))
    }
}

/// Browsers send `Sec-Fetch-Site` only to HTTPS and loopback URLs, and omit `Origin` from a
/// same-origin `GET`. A read after DNS rebinding has neither header, so `User-Agent` is checked
/// too. `Sec-Fetch-Mode` is ignored, because Node.js also sends it.
fn is_from_browser(headers: &HeaderMap) -> bool {
    // PowerShell, WinHTTP and crawlers also begin with `Mozilla/`.
    let is_browser_agent = |agent: &str| {
        agent.starts_with("Mozilla/")
            && !agent.contains("PowerShell/")
            && !agent.contains("compatible;")
    };
    headers.contains_key(header::ORIGIN)
        || headers.contains_key(SEC_FETCH_SITE)
        || text(headers, &header::USER_AGENT).is_some_and(is_browser_agent)
}

/// `Sec-Fetch-Site` takes precedence over `Origin`, because it stays correct when a proxy rewrites `Host`.
fn is_cross_origin(headers: &HeaderMap, host: &str) -> bool {
    if let Some(site) = text(headers, &SEC_FETCH_SITE) {
        return !matches!(site, "same-origin" | "none");
    }
    text(headers, &header::ORIGIN).is_some_and(|origin| {
        let authority = origin.split_once("://").map(|(_, authority)| authority);
        !authority.is_some_and(|it| it.eq_ignore_ascii_case(host))
    })
}

/// The value of a header. A value that is not ASCII reads as empty, which no rule allows.
fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    Some(headers.get(name)?.to_str().unwrap_or_default())
}

/// The `Host` header without its port and without a trailing dot.
fn host_name(host: &str) -> &str {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    name.strip_suffix('.').unwrap_or(name)
}

/// Allows the method and the headers that the preflight request asks for.
fn preflight_response(request: &HeaderMap, cors: CorsHeaders) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    cors.add_to(headers);
    for (requested, allowed) in [
        (
            "access-control-request-method",
            "access-control-allow-methods",
        ),
        (
            "access-control-request-headers",
            "access-control-allow-headers",
        ),
        (
            "access-control-request-private-network",
            "access-control-allow-private-network",
        ),
    ] {
        if let Some(value) = request.get(requested) {
            headers.insert(allowed, value.clone());
        }
    }
    let max_age = HeaderValue::from_static(PREFLIGHT_MAX_AGE);
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, max_age);
    response
}

fn forbidden(message: &str) -> Admission {
    // Any web page can cause this, so it must not fill the log at the default level.
    tracing::debug!(reason = message, "rejected a browser request");
    let response = error_response(StatusCode::FORBIDDEN, FORBIDDEN, message);
    Admission::Respond(Box::new(response))
}

/// The start of a header value, without the characters that JSON would have to escape.
fn quoted(value: &str) -> String {
    let is_plain = |it: &char| !it.is_control() && !matches!(it, '"' | '\\');
    value
        .chars()
        .filter(is_plain)
        .take(QUOTED_CHARS_MAX)
        .collect()
}
