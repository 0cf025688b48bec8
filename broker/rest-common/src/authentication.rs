//! [`Authenticator`]: identifies the client of each request by its `Authorization` header or its
//! certificate, and rejects the request if it cannot.
//!
//! A request that passes gets an [`Identity`], without which no handler can extract its caller. A
//! connection remembers its logins, so that later requests cost one comparison and one lookup.

use std::sync::Arc;
use std::task::Poll;

use axum::Router;
use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use ring::digest;
use tokio::time::Instant;
use tower::util::MapRequestLayer;
use trimaran_api::{ApiError, paths};
use trimaran_broker_ops::security::ListenerSecurity;
use trimaran_broker_ops::security::authentication::{
    CERTIFICATE_MECHANISM, HttpScheme, Login, LoginClient, LoginError, NO_MECHANISM, UserConnection,
};
use trimaran_broker_ops::{App, TokenScope};
use trimaran_security::{Principal, Secret, secrets_equal};
use trimaran_transport::Peer;

/// The REST Proxy's code for a request without valid credentials.
const UNAUTHORIZED: u32 = 40101;
/// The REST Proxy's code for a service that is temporarily unavailable.
const UNAVAILABLE: u32 = 50302;
/// Why an undeclared listener admits no client.
const CLOSED: &str = "this listener serves only health checks, because it supports none of the logins that the \
                      broker's other listeners require; an operator can declare an HTTPS listener in 'listeners'";
/// The most logins that a connection remembers. A proxy sends several users' requests over one.
const CONNECTION_LOGINS_MAX: usize = 8;
/// The path of the console's first page, and the prefix of all its other paths.
pub const CONSOLE_BASE: &str = "/console/";
/// The paths that can be read without a login, without trailing slashes. So can the console's files.
const OPEN_PATHS: [&str; 6] = [
    "",
    paths::HEALTHZ,
    paths::READYZ,
    "/docs",
    "/openapi.json",
    "/console",
];

/// The client of a request that may proceed.
#[derive(Debug, Clone)]
pub struct Identity {
    principal: Principal,
    /// `None` on the inter-node listener.
    listener_name: Option<Arc<str>>,
    /// When the client's token expires, which ends a streamed response.
    expires_at: Option<Instant>,
    lacks_login: bool,
    token: Option<Arc<TokenScope>>,
}

impl Identity {
    /// Returns the principal and the listener name of a request.
    ///
    /// # Errors
    /// Returns 401 if the request has bypassed authentication.
    pub fn of(request: &Parts) -> Result<(Principal, Option<Arc<str>>), ApiError> {
        let identity = request.extensions.get::<Self>();
        let unknown = || ApiError::new(UNAUTHORIZED, "the request has not been authenticated");
        let identity = identity.ok_or_else(unknown)?;
        Ok((identity.principal.clone(), identity.listener_name.clone()))
    }

    pub fn token(&self) -> Option<Arc<TokenScope>> {
        self.token.clone()
    }

    pub const fn is_on_client_listener(&self) -> bool {
        self.listener_name.is_some()
    }

    pub const fn principal(&self) -> &Principal {
        &self.principal
    }

    pub const fn expires_at(&self) -> Option<Instant> {
        self.expires_at
    }

    /// Returns whether the client has logged in with a provider's token, the only HTTP login that expires.
    pub const fn uses_provider_token(&self) -> bool {
        self.expires_at.is_some()
    }

    /// Returns whether the request has reached an open route without the login that its listener
    /// demands. The permissions of the anonymous principal must then not apply.
    pub const fn lacks_login(&self) -> bool {
        self.lacks_login
    }
}

/// Makes every caller of `routes` anonymous. This is for the inter-node listener, on which brokers
/// of earlier releases relay their clients' requests.
pub fn anonymous_routes<S: Clone + Send + Sync + 'static>(routes: Router<S>) -> Router<S> {
    routes.layer(MapRequestLayer::new(|mut request: Request| {
        request.extensions_mut().insert(Identity {
            principal: Principal::anonymous(),
            listener_name: None,
            expires_at: None,
            lacks_login: false,
            token: None,
        });
        request
    }))
}

/// What a connection remembers between its requests.
#[derive(Default)]
struct ConnectionLogins(Mutex<Logins>);

/// The value of a request's `Authorization` header, if it has one.
type AuthorizationHeader = Option<Box<[u8]>>;

#[derive(Default)]
struct Logins {
    /// The logins with their `Authorization` headers, the latest first. A certificate has no header.
    accepted: Vec<(AuthorizationHeader, Arc<Login>)>,
    /// Closes the connection if the user of the latest login is deleted.
    user_connection: Option<UserConnection>,
    /// The hash of the latest rejected header and its cause, so that repetitions are logged once.
    rejected: Option<(Vec<u8>, LoginError)>,
}

/// The authentication of one client listener.
#[derive(Debug, Clone, Copy)]
pub struct Authenticator<'a> {
    pub app: &'a App,
    pub listener: &'a ListenerSecurity,
}

impl Authenticator<'_> {
    /// Returns the client's identity if no credentials have to be verified for it, because the
    /// connection needs no login or has already logged in with the same ones.
    pub fn known_identity(self, request: &Request) -> Option<Identity> {
        let config = &self.listener.config;
        let needs_header = !config.http_schemes.is_empty() || config.is_inherited;
        if !needs_header && !self.listener.protocol.uses_tls() {
            return Some(self.identity(None));
        }
        let no_connection = Peer::default();
        let connection = request.extensions().get().unwrap_or(&no_connection);
        if self.listener.is_exempt(connection)
            || !(needs_header || connection.certificate().is_some())
        {
            return Some(self.identity(None));
        }
        let offered = authorization(request.headers()).ok()?;
        let mut logins = connection.attachment::<ConnectionLogins>()?.0.lock();
        let position = logins.accepted.iter().position(|(header, login)| {
            let is_same = match (header, offered) {
                (Some(header), Some(offered)) => secrets_equal(header, offered),
                (header, offered) => header.is_none() && offered.is_none(),
            };
            is_same && self.listener.is_current(&self.app.logins, login)
        })?;
        if position > 0 {
            logins.accepted[..=position].rotate_right(1);
            self.follow_latest_user(&mut logins, connection);
        }
        Some(self.identity(Some(&logins.accepted[0].1)))
    }

    /// Verifies the credentials of a request for which [`Self::known_identity`] has none.
    ///
    /// # Errors
    /// Returns the response for a request that has no valid credentials and needs them.
    pub async fn log_in(self, request: &Parts) -> Result<Identity, Box<Response>> {
        let connection: Peer = request.extensions.get().cloned().unwrap_or_default();
        let header = authorization(&request.headers);
        let mut claim = Claim::default();
        // The header takes precedence, so that wrong credentials never act as the certificate's owner.
        let verified = match (&header, connection.certificate()) {
            (Ok(Some(header)), _) => self.verify_header(header, &mut claim).await,
            (Err(error), _) => Err(error.clone()),
            (Ok(None), Some(certificate)) => {
                claim.mechanism = Some(CERTIFICATE_MECHANISM);
                self.listener.verify_certificate(&certificate.subject)
            }
            (Ok(None), None) if is_open(request) => return Ok(self.identity_without_login()),
            // This is not a failed login: many clients send credentials only after a challenge.
            (Ok(None), None) => return Err(self.missing_credentials()),
        };
        if self.remember(&connection, header.unwrap_or_default(), &verified) {
            let client = LoginClient {
                address: connection.address(),
                user: claim.user.as_deref(),
                client_id: None,
            };
            let result = verified.as_ref().map(|login| &login.principal);
            let mechanism = claim.mechanism.unwrap_or(NO_MECHANISM);
            self.listener
                .record_login(&self.app.logins, mechanism, client, result);
        }
        match verified {
            Ok(login) => Ok(self.identity(Some(&login))),
            Err(error) => {
                tokio::time::sleep(self.listener.config.failure_delay).await;
                match is_open(request) {
                    true => Ok(self.identity_without_login()),
                    false => Err(self.rejection(error)),
                }
            }
        }
    }

    async fn verify_header(
        self,
        header: &[u8],
        claim: &mut Claim,
    ) -> Result<Arc<Login>, LoginError> {
        // The error must not quote the scheme, because a header without one starts with the secret.
        let unsupported = || {
            let message = match self.scheme_names() {
                None if self.listener.config.is_inherited => CLOSED.to_owned(),
                None => "this listener accepts no Authorization header: remove it".to_owned(),
                Some(names) => format!("the Authorization header must use the scheme {names}"),
            };
            LoginError::Invalid(message)
        };
        let text = str::from_utf8(header).ok();
        let (scheme, value) = text
            .and_then(|text| text.split_once(' '))
            .ok_or_else(unsupported)?;
        let scheme = scheme.parse::<HttpScheme>().ok();
        let scheme = scheme.filter(|scheme| self.listener.config.http_schemes.contains(scheme));
        let scheme = scheme.ok_or_else(unsupported)?;
        claim.mechanism = Some(scheme.name());
        match scheme {
            HttpScheme::Bearer => self.listener.verify_token(&Secret::new(value.trim())).await,
            HttpScheme::Basic => {
                let (user, password) = decode_basic(value.trim())?;
                let user = claim.user.insert(user);
                self.listener
                    .verify_password(&self.app.logins, user, password)
                    .await
            }
        }
    }

    /// Stores the result for the connection's next requests. Returns whether it must be logged,
    /// which it need not if the connection has had the same result for the same credentials.
    fn remember(
        self,
        connection: &Peer,
        header: Option<&[u8]>,
        verified: &Result<Arc<Login>, LoginError>,
    ) -> bool {
        let Some(logins) = connection.attachment::<ConnectionLogins>() else {
            return true;
        };
        let mut logins = logins.0.lock();
        match verified {
            Ok(login) => {
                logins.accepted.truncate(CONNECTION_LOGINS_MAX - 1);
                // The header is copied, because it shares the connection's read buffer.
                let entry = (header.map(Box::from), Arc::clone(login));
                logins.accepted.insert(0, entry);
                self.follow_latest_user(&mut logins, connection);
                true
            }
            Err(error) => {
                let hash = digest::digest(&digest::SHA256, header.unwrap_or_default());
                let rejected = (hash.as_ref().to_vec(), error.clone());
                let is_repeated = logins.rejected.as_ref() == Some(&rejected);
                logins.rejected = Some(rejected);
                !is_repeated
            }
        }
    }

    /// A connection serves one request at a time, so only the latest user's deletion concerns it.
    fn follow_latest_user(self, logins: &mut Logins, connection: &Peer) {
        let (_, latest) = &logins.accepted[0];
        logins.user_connection =
            self.listener
                .close_on_deletion(&self.app.logins, latest, connection);
    }

    fn identity(self, login: Option<&Login>) -> Identity {
        let lifetime = login.and_then(Login::lifetime);
        Identity {
            principal: login.map_or_else(Principal::anonymous, |login| login.principal.clone()),
            listener_name: Some(Arc::clone(&self.listener.name)),
            expires_at: lifetime.map(|lifetime| Instant::now() + lifetime),
            lacks_login: false,
            token: None,
        }
    }

    /// Returns the identity of the holder of a scoped token. The operations enforce its expiry.
    pub(crate) fn token_identity(self, token: Arc<TokenScope>) -> Identity {
        Identity {
            principal: token.grant.issuer.clone(),
            token: Some(token),
            ..self.identity(None)
        }
    }

    fn identity_without_login(self) -> Identity {
        Identity {
            lacks_login: true,
            ..self.identity(None)
        }
    }

    /// Returns the enabled schemes as text, such as "Basic or Bearer".
    fn scheme_names(self) -> Option<String> {
        let schemes = self.listener.config.http_schemes.iter();
        let names: Vec<&str> = schemes
            .map(|scheme| match scheme {
                HttpScheme::Basic => "Basic",
                HttpScheme::Bearer => "Bearer",
            })
            .collect();
        (!names.is_empty()).then(|| names.join(" or "))
    }

    fn missing_credentials(self) -> Box<Response> {
        let message = self.scheme_names().map_or_else(|| CLOSED.to_owned(), |names| format!(
            "this listener requires a login: send an Authorization header with the scheme {names}"
        ));
        self.respond(&ApiError::new(UNAUTHORIZED, message), false)
    }

    pub(crate) fn rejection(self, error: LoginError) -> Box<Response> {
        let message = format!("authentication failed: {}", error.client_message());
        let is_bad_token = matches!(error, LoginError::Token(_));
        let error = match error {
            LoginError::Credential(_)
            | LoginError::Token(_)
            | LoginError::Kerberos(_)
            | LoginError::Invalid(_) => ApiError::new(UNAUTHORIZED, message),
            // The credentials may be right, and another broker may be able to verify them.
            LoginError::KeysUnavailable | LoginError::Overloaded => {
                ApiError::new(UNAVAILABLE, message).retriable()
            }
            LoginError::NotReady(error) => error.into(),
        };
        self.respond(&error, is_bad_token)
    }

    /// Builds the response, with a challenge for each enabled scheme if its status is 401.
    fn respond(self, error: &ApiError, is_bad_token: bool) -> Box<Response> {
        let mut response: Response = error.to_response();
        let schemes = self.listener.config.http_schemes.iter();
        for scheme in schemes.filter(|_| error.status == StatusCode::UNAUTHORIZED) {
            let challenge = HeaderValue::from_static(match scheme {
                HttpScheme::Basic => r#"Basic realm="trimaran", charset="UTF-8""#,
                HttpScheme::Bearer if is_bad_token => {
                    r#"Bearer realm="trimaran", error="invalid_token""#
                }
                HttpScheme::Bearer => r#"Bearer realm="trimaran""#,
            });
            response
                .headers_mut()
                .append(header::WWW_AUTHENTICATE, challenge);
        }
        Box::new(response)
    }
}

/// What the logs may say about the credentials of a request.
#[derive(Debug, Default)]
struct Claim {
    mechanism: Option<&'static str>,
    user: Option<String>,
}

/// Returns the `Authorization` header. Several are an error, because a proxy may read another one.
fn authorization(headers: &HeaderMap) -> Result<Option<&[u8]>, LoginError> {
    let mut values = headers.get_all(header::AUTHORIZATION).into_iter();
    match (values.next(), values.next()) {
        (value, None) => Ok(value.map(HeaderValue::as_bytes)),
        _ => Err(LoginError::Invalid(
            "the request has several Authorization headers: send one".to_owned(),
        )),
    }
}

/// Returns whether the request needs no login.
pub fn is_open(request: &Parts) -> bool {
    let path = request.uri.path();
    matches!(request.method, Method::GET | Method::HEAD)
        && (OPEN_PATHS.contains(&path.trim_end_matches('/')) || path.starts_with(CONSOLE_BASE))
}

/// Decodes the base64 of `user:password`. Text that is not UTF-8 is read as Latin-1, which Python's
/// `requests` and some Java clients send.
fn decode_basic(value: &str) -> Result<(String, Secret), LoginError> {
    let malformed = || {
        let message = "Basic credentials must be the base64 of a user name, a colon and a password";
        LoginError::Invalid(message.to_owned())
    };
    let bytes = STANDARD_NO_PAD.decode(value.trim_end_matches('='));
    let text = String::from_utf8(bytes.map_err(|_| malformed())?)
        .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect());
    let credentials = text.split_once(':');
    // Like SASL PLAIN, Basic needs both parts.
    let credentials =
        credentials.filter(|(user, password)| !user.is_empty() && !password.is_empty());
    let (user, password) = credentials.ok_or_else(malformed)?;
    Ok((user.to_owned(), Secret::new(password)))
}

/// Aborts a streamed response when the client's token expires. The client then reconnects with a new
/// token, as after any other interruption.
pub fn abort_stream_at(expires_at: Instant, body: Body) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    let mut expiry = Box::pin(tokio::time::sleep_until(expires_at));
    let mut chunks = body.into_data_stream();
    Body::from_stream(stream::poll_fn(move |cx| match expiry.as_mut().poll(cx) {
        Poll::Ready(()) => Poll::Ready(Some(Err(axum::Error::new("the token has expired")))),
        Poll::Pending => chunks.poll_next_unpin(cx),
    }))
}
