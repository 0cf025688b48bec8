//! [`Request`]: describes a request to another node, and sends it.

use std::fmt::{self, Display};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{ACCEPT, CONNECTION, CONTENT_TYPE, IntoHeaderName, UPGRADE};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_transport::{Body, Connector, NodeName, Upgraded};

use super::{CallError, Response};
use crate::{body, headers};

/// A request without an address. Clones share the body.
///
/// If a part cannot be encoded, sending fails with [`CallError::Unreachable`], because the other node
/// sees nothing. With TLS, a request with the header [`headers::TARGET_NODE`] is sent only to the
/// holder of that node's certificate.
#[derive(Clone)]
#[must_use]
pub struct Request {
    // Boxed, because every async function that passes a request on reserves room for it in its future.
    parts: Box<Parts>,
}

#[derive(Clone)]
struct Parts {
    method: Method,
    /// The path and the query.
    target: String,
    headers: HeaderMap,
    body: Bytes,
    timeout: Option<Duration>,
    encoding_error: Option<String>,
}

impl Request {
    /// Creates a request without a timeout. `path` is percent-encoded, and may include a query.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        let parts = Box::new(Parts {
            method,
            target: path.into(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            timeout: None,
            encoding_error: None,
        });
        Self { parts }
    }

    /// Creates a `GET` request.
    pub fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path)
    }

    /// Creates a `POST` request.
    pub fn post(path: impl Into<String>) -> Self {
        Self::new(Method::POST, path)
    }

    /// Creates a `DELETE` request.
    pub fn delete(path: impl Into<String>) -> Self {
        Self::new(Method::DELETE, path)
    }

    /// Appends the fields of a struct, or a list of pairs, to the query.
    pub fn query(mut self, query: &(impl Serialize + ?Sized)) -> Self {
        match serde_urlencoded::to_string(query) {
            Ok(query) if query.is_empty() => self,
            Ok(query) => {
                let separator = if self.parts.target.contains('?') {
                    '&'
                } else {
                    '?'
                };
                self.parts.target.push(separator);
                self.parts.target.push_str(&query);
                self
            }
            Err(error) => self.fail(&error),
        }
    }

    /// Adds a header. Earlier values of the same header remain.
    pub fn header<V>(mut self, name: impl IntoHeaderName, value: V) -> Self
    where
        V: TryInto<HeaderValue, Error: Display>,
    {
        match value.try_into() {
            Ok(value) => {
                self.parts.headers.append(name, value);
                self
            }
            Err(error) => self.fail(&error),
        }
    }

    /// Adds headers, which replace earlier values of the same names.
    pub fn headers(mut self, headers: HeaderMap) -> Self {
        self.parts.headers.extend(headers);
        self
    }

    /// Sets the body, without a content type.
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.parts.body = body.into();
        self
    }

    /// Sets a JSON body and its content type.
    pub fn json(self, value: &impl Serialize) -> Self {
        match serde_json::to_vec(value) {
            Ok(bytes) => self.header(CONTENT_TYPE, "application/json").body(bytes),
            Err(error) => self.fail(&error),
        }
    }

    /// Sets a MessagePack body and its content type.
    pub fn msgpack(self, value: &impl Serialize) -> Self {
        match body::to_msgpack(value) {
            Ok(bytes) => self.header(CONTENT_TYPE, headers::MSGPACK).body(bytes),
            Err(error) => self.fail(&error),
        }
    }

    /// Sets the time allowed for everything from connecting to the end of the response body.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.parts.timeout = Some(timeout);
        self
    }

    /// Attaches the context of the client for which the request is made, as the header
    /// [`headers::CLIENT_CONTEXT`].
    pub fn on_behalf_of(self, context: &impl Serialize) -> Self {
        match body::to_msgpack(context) {
            Ok(bytes) => self.header(headers::CLIENT_CONTEXT, URL_SAFE_NO_PAD.encode(bytes)),
            Err(error) => self.fail(&error),
        }
    }

    fn fail(mut self, error: &dyn Display) -> Self {
        self.parts.encoding_error = Some(error.to_string());
        self
    }

    /// Sends the request to `address` (`host:port`), and decodes the response.
    ///
    /// # Errors
    /// Fails as [`Request::send`] and [`Response::buffer`] do.
    pub async fn call<T: DeserializeOwned>(
        self,
        connector: &Connector,
        address: &str,
    ) -> Result<T, CallError> {
        self.send(connector, address)
            .await?
            .buffer()
            .await?
            .decode()
    }

    /// Sends the request, and returns a successful response with its body unread.
    ///
    /// # Errors
    /// Returns [`CallError::Refused`] for an error status, and another [`CallError`] if no response
    /// arrives.
    pub fn send<'a>(
        self,
        connector: &'a Connector,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Response, CallError>> {
        // The box keeps the HTTP client's future out of the future of every operation.
        Box::pin(async move {
            let response = self.exchange(connector, address).await?;
            response.require_success().await
        })
    }

    /// Sends the request, and returns the response whatever its status, for a caller that relays it.
    ///
    /// # Errors
    /// Fails if no response arrives.
    pub async fn exchange(
        mut self,
        connector: &Connector,
        address: &str,
    ) -> Result<Response, CallError> {
        let body = Body::from(std::mem::take(&mut self.parts.body));
        self.exchange_body(connector, address, body).await
    }

    /// Sends the request with a streamed `body`, and decodes the response.
    ///
    /// # Errors
    /// Fails as [`Request::call`] does.
    pub async fn call_streaming<T: DeserializeOwned>(
        self,
        connector: &Connector,
        address: &str,
        body: Body,
    ) -> Result<T, CallError> {
        let response = self.exchange_body(connector, address, body).await?;
        response.require_success().await?.buffer().await?.decode()
    }

    /// Upgrades the request's connection to `protocol`. The timeout applies only until then.
    ///
    /// # Errors
    /// Fails if the node is unreachable, rejects the upgrade or does not respond in time.
    pub async fn upgrade(
        self,
        connector: &Connector,
        address: &str,
        protocol: &'static str,
    ) -> Result<Upgraded, CallError> {
        let request = self.header(CONNECTION, "upgrade").header(UPGRADE, protocol);
        let response = request.send(connector, address).await?;
        let status = response.status();
        if status != StatusCode::SWITCHING_PROTOCOLS {
            return Err(response.unreadable(format!("{status} instead of a {protocol} upgrade")));
        }
        response.into_upgraded().await
    }

    async fn exchange_body(
        self,
        connector: &Connector,
        address: &str,
        body: Body,
    ) -> Result<Response, CallError> {
        let timeout = self.parts.timeout;
        let request = self
            .parts
            .into_http(body)
            .and_then(|request| pin_target(request, connector))
            .map_err(|cause| CallError::Unreachable {
                address: address.to_owned(),
                cause: format!("cannot encode the request: {cause}"),
            })?;
        match connector.send(address, request, timeout).await {
            Ok(response) => Ok(Response::new(address, response)),
            Err(error) => Err(CallError::from_transport(error, address)),
        }
    }
}

impl Parts {
    fn into_http(mut self, body: Body) -> Result<http::Request<Body>, String> {
        if let Some(error) = self.encoding_error {
            return Err(error);
        }
        let any_type = HeaderValue::from_static("*/*");
        self.headers.entry(ACCEPT).or_insert(any_type);
        let mut request = http::Request::new(body);
        *request.method_mut() = self.method;
        *request.uri_mut() = Uri::try_from(self.target).map_err(|error| error.to_string())?;
        *request.headers_mut() = self.headers;
        Ok(request)
    }
}

/// Makes a connector with TLS verify that it has reached the node that the request names.
fn pin_target(
    mut request: http::Request<Body>,
    connector: &Connector,
) -> Result<http::Request<Body>, String> {
    if connector.uses_tls()
        && let Some(target) = request.headers().get(headers::TARGET_NODE)
    {
        let node = target.to_str().unwrap_or_default().parse::<NodeName>();
        let node = node.map_err(|error| error.to_string())?;
        request.extensions_mut().insert(node);
    }
    Ok(request)
}

/// Omits the headers and the body, which may hold a client's data.
impl fmt::Debug for Request {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.parts.method, self.parts.target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(request: Request) -> Result<http::Request<Body>, String> {
        request.parts.into_http(Body::empty())
    }

    #[test]
    fn queries_are_escaped_and_joined() {
        let request = Request::get("/a")
            .query(&[("none", None::<u8>)])
            .query(&[("b", "c d&")])
            .query(&[("e", 7)]);
        assert_eq!(encode(request).unwrap().uri(), "/a?b=c+d%26&e=7");
    }

    #[test]
    fn any_media_type_is_accepted_unless_the_caller_names_one() {
        let accepted = |request| encode(request).unwrap().headers()[ACCEPT].clone();
        assert_eq!(accepted(Request::get("/")), "*/*");
        assert_eq!(accepted(Request::get("/").header(ACCEPT, "a/b")), "a/b");
    }

    #[test]
    fn client_context_may_hold_any_text() {
        let request = encode(Request::post("/").on_behalf_of(&"a\r\nü")).unwrap();
        let bytes = URL_SAFE_NO_PAD.decode(&request.headers()[headers::CLIENT_CONTEXT]);
        let context: String = body::from_msgpack(&bytes.unwrap()).unwrap();
        assert_eq!(context, "a\r\nü");
    }

    #[test]
    fn invalid_header_or_path_fails_the_request() {
        assert!(encode(Request::get("/").header(ACCEPT, "a\nb")).is_err());
        assert!(encode(Request::get("/a b")).is_err());
    }
}
