//! Identifies the holder of a scoped token, and admits it only to the route for records.

use std::time::Duration;

use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Uri, header};
use axum::response::Response;
use parking_lot::Mutex;
use trimaran_api::{ApiError, paths};
use trimaran_broker_ops::RequestContext;
use trimaran_broker_ops::security::authentication::{LoginClient, LoginError};
use trimaran_security::Secret;
use trimaran_security::acl::Resource;
use trimaran_security::tokens::{TOKEN_PREFIX, TokenId};
use trimaran_transport::Peer;

use crate::authentication::{Authenticator, Identity};
use crate::params::records_topic;

const PARAMETER: &str = "access_token=";
/// The mechanism of these logins in the logs and the metrics.
const MECHANISM: &str = "scoped_token";

/// A connection's latest token and whether it was valid, so that repetitions are logged once.
#[derive(Default)]
struct LatestToken(Mutex<Option<(TokenId, bool)>>);

/// Returns the hash of the request's scoped token, and removes the token from the URL, so that nothing can log it.
///
/// The URL takes precedence, because the sender of a webhook may add an `Authorization` header of its own.
pub fn take_token(request: &mut Request) -> Option<TokenId> {
    take_from_query(request.uri_mut()).or_else(|| {
        let mut values = request.headers().get_all(header::AUTHORIZATION).iter();
        let only = values.next().filter(|_| values.next().is_none())?;
        let (scheme, token) = only.as_bytes().split_at_checked("Bearer ".len())?;
        let token = token.trim_ascii();
        let is_scoped =
            scheme.eq_ignore_ascii_case(b"Bearer ") && token.starts_with(TOKEN_PREFIX.as_bytes());
        is_scoped.then(|| TokenId::of(&Secret::new(String::from_utf8_lossy(token))))
    })
}

fn take_from_query(uri: &mut Uri) -> Option<TokenId> {
    let query = uri
        .query()
        .filter(|query| query.contains(PARAMETER) && records_topic(uri.path()).is_some())?;
    let (tokens, others): (Vec<&str>, Vec<&str>) = query
        .split('&')
        .partition(|pair| pair.starts_with(PARAMETER));
    // Several tokens together are not a valid one.
    let id = TokenId::of(&Secret::new(tokens.concat().strip_prefix(PARAMETER)?));
    *uri = format!("{}?{}", uri.path(), others.join("&"))
        .parse()
        .ok()?;
    Some(id)
}

impl Authenticator<'_> {
    /// Verifies a scoped token.
    ///
    /// # Errors
    /// Returns the response for a token that is not valid, or for a route that takes none.
    pub async fn log_in_with_token(
        self,
        request: &Parts,
        id: TokenId,
    ) -> Result<Identity, Box<Response>> {
        let connection: Peer = request.extensions.get().cloned().unwrap_or_default();
        let verified = self.app.verify_scoped_token(&id).await;
        let attempt = (id, verified.is_ok());
        let previous = connection
            .attachment::<LatestToken>()
            .and_then(|latest| latest.0.lock().replace(attempt.clone()));
        if previous != Some(attempt) {
            let client = LoginClient {
                address: connection.address(),
                ..LoginClient::default()
            };
            let result = verified.as_ref().map(|token| &token.grant.issuer);
            self.listener
                .record_login(&self.app.logins, MECHANISM, client, result);
        }
        let token = verified.map_err(|error| self.token_rejection(error))?;
        if records_topic(request.uri.path()).is_some() {
            return Ok(self.token_identity(token));
        }
        let context = RequestContext {
            principal: token.grant.issuer.clone(),
            peer_address: connection.address(),
            listener_name: Some(self.listener.name.clone()),
            token: Some(token),
            ..RequestContext::internal(Duration::ZERO)
        };
        let cause = format!("a scoped token is valid only for {}", paths::RECORDS);
        let (Ok(error) | Err(error)) = self.app.started_ops().map(|ops| {
            ops.authorizer
                .deny_scope(&context, Resource::CLUSTER, cause)
        });
        Err(Box::new(ApiError::from(error).to_response()))
    }

    /// Replaces the listener's challenges, for one of which a browser would show its login dialog.
    fn token_rejection(self, error: LoginError) -> Box<Response> {
        let mut response = self.rejection(error);
        if response.status().is_client_error() {
            let challenge =
                HeaderValue::from_static(r#"Bearer realm="trimaran", error="invalid_token""#);
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, challenge);
        }
        response
    }
}
