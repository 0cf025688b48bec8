//! Verifies the credentials of clients: passwords, tokens, Kerberos tickets and certificates.
//!
//! Each client listener has a [`ListenerSecurity`], to which its front end passes the credentials
//! that it receives. Listeners share no queue or cache, so that a flood of logins on one does not
//! delay another.
//!
//! - `config` holds the settings, and `login` the result of a verification.
//! - `sasl` runs the exchange of each SASL mechanism, and `delegation` verifies delegation tokens.
//! - `verifier` bounds the cost of verification, and caches its successes.
//! - `key_source` fetches the identity provider's keys.
//! - `user_connections` closes the connections of a deleted user or a revoked delegation token.

mod config;
mod delegation;
mod key_source;
mod login;
mod sasl;
mod user_connections;
mod verifier;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use trimaran_security::jwt::{KeySet, TokenError};
use trimaran_security::sasl::{SaslMechanism, quoted};
use trimaran_security::{Principal, Secret, SecurityProtocol, scram};
use trimaran_transport::Peer;

pub use config::{AuthenticationConfig, HttpScheme, JwksUrl, TokenConfig};
pub use key_source::JwksProblem;
pub use login::{Login, LoginError};
pub use sasl::{SaslExchange, SaslStep};
pub use user_connections::UserConnection;

use key_source::KeySource;
use trimaran_broker_cluster::wall_clock;
use user_connections::{StoredCredential, UserConnections};
use verifier::Verifier;

use super::{LoginAttempt, Security};
use crate::ByteBudget;
use crate::metadata::BrokerMetadata;
use crate::readiness::Readiness;

/// The memory for the large requests of one listener's clients that have not logged in.
const LOGIN_BUDGET_BYTES: usize = 32 * 1024 * 1024;

/// The mechanism of a login with a client certificate, in the logs and the metrics.
pub const CERTIFICATE_MECHANISM: &str = "certificate";
/// The mechanism of a login that failed before the client chose an enabled one.
pub const NO_MECHANISM: &str = "none";

/// The client that attempts to log in.
#[derive(Debug, Clone, Copy, Default)]
pub struct LoginClient<'a> {
    /// The client's address.
    pub address: Option<SocketAddr>,
    /// The user name that the client claims, if it is known.
    pub user: Option<&'a str>,
    /// The name that the client gives itself.
    pub client_id: Option<&'a str>,
}

/// The state that the logins on all listeners share.
#[derive(Debug)]
pub struct LoginContext {
    readiness: Arc<Readiness>,
    security: Arc<Security>,
    /// Holds the users' credentials, once the broker has started.
    metadata: OnceLock<Arc<BrokerMetadata>>,
}

impl LoginContext {
    pub(crate) const fn new(readiness: Arc<Readiness>, security: Arc<Security>) -> Self {
        Self {
            readiness,
            security,
            metadata: OnceLock::new(),
        }
    }

    /// Enables logins with the passwords in `metadata`.
    pub(crate) fn start(&self, metadata: Arc<BrokerMetadata>) {
        self.metadata.get_or_init(|| metadata);
    }
}

/// A client listener's name and protocol, and its means of authentication.
#[derive(Debug)]
pub struct ListenerSecurity {
    /// The listener's name, in upper case.
    pub name: Arc<str>,
    /// The listener's protocol.
    pub protocol: SecurityProtocol,
    /// The listener's settings.
    pub config: AuthenticationConfig,
    /// The memory budget for large requests before a login. It is separate from the budget for
    /// other requests, so that clients without credentials cannot exhaust that one.
    pub login_budget: Arc<ByteBudget>,
    passwords: Verifier,
    tokens: Verifier,
    tickets: Verifier,
    /// `None` if the listener accepts no tokens.
    keys: Option<KeySource>,
    user_connections: Arc<UserConnections>,
    /// The number of logins by mechanism and result.
    counts: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
}

impl ListenerSecurity {
    /// Describes a listener. The caller must also run [`Self::refresh_keys`].
    pub fn new(name: &str, protocol: SecurityProtocol, config: AuthenticationConfig) -> Arc<Self> {
        let accepts_tokens = match protocol.is_http() {
            true => config.http_schemes.contains(&HttpScheme::Bearer),
            false => {
                protocol.uses_sasl() && config.sasl_mechanisms.contains(&SaslMechanism::OAuthBearer)
            }
        };
        let tokens = config.tokens.clone().filter(|_| accepts_tokens);
        Arc::new(Self {
            name: name.into(),
            protocol,
            login_budget: ByteBudget::new(LOGIN_BUDGET_BYTES.max(config.sasl_frame_bytes_max)),
            config,
            passwords: Verifier::new(),
            tokens: Verifier::new(),
            tickets: Verifier::new(),
            keys: tokens.map(KeySource::new),
            user_connections: Arc::default(),
            counts: Mutex::default(),
        })
    }

    /// Returns whether a connection is exempt from logging in, because it uses plaintext on a
    /// listener that is migrating to TLS.
    pub fn is_exempt(&self, connection: &Peer) -> bool {
        self.config.allows_plaintext && self.protocol.uses_tls() && !connection.is_tls()
    }

    /// Keeps the identity provider's keys up to date. Never returns.
    pub async fn refresh_keys(self: Arc<Self>) {
        match &self.keys {
            Some(keys) => keys.refresh_forever().await,
            None => std::future::pending().await,
        }
    }

    /// Returns why the latest fetch of the identity provider's keys failed, if it did.
    pub(crate) fn jwks_problem(&self) -> Option<JwksProblem> {
        self.keys.as_ref()?.problem()
    }

    /// Returns whether the listener accepts tokens, but has never received the provider's key set.
    pub(crate) fn lacks_keys(&self) -> bool {
        self.keys.as_ref().is_some_and(|it| it.keys().is_none())
    }

    /// Verifies a password against the user's SCRAM credentials.
    pub async fn verify_password(
        &self,
        logins: &LoginContext,
        user: &str,
        password: Secret,
    ) -> Result<Arc<Login>, LoginError> {
        let images = logins
            .metadata
            .get()
            .ok_or_else(|| not_ready(logins))?
            .images();
        let key = self.passwords.cache_key(user, &password);
        // The hashes have a secret key, so the time that their comparison takes reveals nothing.
        if self
            .config
            .plain_users
            .get(user)
            .is_some_and(|it| self.passwords.cache_key(user, it) == key)
        {
            return Ok(Arc::new(Login::with_configured_password(user)));
        }
        let current_images = images.clone();
        let is_current =
            move |login: &Login| login.has_credential_in(&current_images.borrow().users);
        let user = user.to_owned();
        let mechanisms = self.config.password_mechanisms.clone();
        let verify = move || {
            let users = images.borrow().users.clone();
            let (mechanism, credential) =
                scram::verify_password(&users, &user, password.expose(), &mechanisms)?;
            Ok(Login::with_password(&user, mechanism, credential))
        };
        match self.passwords.verify(key, is_current, verify).await {
            // A broker that is not ready may not have the latest credentials.
            Err(_) if !logins.readiness.accepts_requests() => Err(not_ready(logins)),
            result => result,
        }
    }

    /// Verifies a token. If its key is unknown, this briefly waits for a fetch of the provider's keys.
    pub async fn verify_token(&self, token: &Secret) -> Result<Arc<Login>, LoginError> {
        let source = self.keys.as_ref().ok_or(LoginError::KeysUnavailable)?;
        let known = source.keys();
        if let Some(keys) = &known {
            match self.verify_token_with(source, keys, token).await {
                Err(LoginError::Token(TokenError::UnknownKey(_))) => {}
                result => return result,
            }
        }
        let keys = source.refreshed_keys().await;
        let keys = keys.ok_or(LoginError::KeysUnavailable)?;
        self.verify_token_with(source, &keys, token).await
    }

    async fn verify_token_with(
        &self,
        source: &KeySource,
        keys: &Arc<KeySet>,
        token: &Secret,
    ) -> Result<Arc<Login>, LoginError> {
        let key = self.tokens.cache_key("", token);
        let current_keys = Arc::clone(keys);
        let is_current = move |login: &Login| login.has_valid_token(&current_keys);
        let (rules, keys, token) = (source.rules(), Arc::clone(keys), token.clone());
        let verify = move || {
            let verified = rules.verify(token.expose(), &keys, wall_clock::now())?;
            Ok(Login::with_token(verified, keys))
        };
        self.tokens.verify(key, is_current, verify).await
    }

    /// Derives the principal from the subject of a certificate that the TLS handshake has verified.
    pub fn verify_certificate(&self, subject: &str) -> Result<Arc<Login>, LoginError> {
        match self.config.principal_mapping.principal(subject) {
            Some(principal) => Ok(Arc::new(Login::with_certificate(principal))),
            None => Err(LoginError::Invalid(format!(
                "no rule of ssl.principal.mapping.rules gives a name to the certificate's subject {}",
                quoted(subject)
            ))),
        }
    }

    /// Returns whether the credentials of an earlier login on this listener would still be accepted.
    pub fn is_current(&self, logins: &LoginContext, login: &Login) -> bool {
        if login.uses_password() {
            let metadata = logins.metadata.get();
            metadata.is_some_and(|metadata| {
                metadata.with_image(|image| login.has_credential_in(&image.users))
            })
        } else if login.uses_token() {
            let keys = self.keys.as_ref().and_then(KeySource::keys);
            keys.is_some_and(|keys| login.has_valid_token(&keys))
        } else {
            true
        }
    }

    /// Closes `connection` if the login's user or delegation token is deleted before the result is
    /// dropped. Other credentials do not depend on the cluster's metadata.
    pub fn close_on_deletion(
        &self,
        logins: &LoginContext,
        login: &Login,
        connection: &Peer,
    ) -> Option<UserConnection> {
        let credential = match login.delegation_token() {
            Some(token) => StoredCredential::DelegationToken(token.id.clone(), token.expires_at),
            None if login.uses_password() => {
                StoredCredential::User(login.principal.name().to_owned())
            }
            None => return None,
        };
        Some(
            self.user_connections
                .register(logins.metadata.get()?, credential, connection),
        )
    }

    /// Reports a login to the audit log and the metrics, and a failure also to the broker's log.
    pub fn record_login(
        &self,
        logins: &LoginContext,
        mechanism: &'static str,
        client: LoginClient<'_>,
        result: Result<&Principal, &LoginError>,
    ) {
        let label = if result.is_ok() { "success" } else { "failure" };
        *self.counts.lock().entry((mechanism, label)).or_default() += 1;
        let result = result.map_err(LoginError::to_string);
        if let Err(cause) = &result {
            tracing::warn!(
                listener = %self.name,
                address = client.address.map(tracing::field::display),
                mechanism,
                user = client.user.map(quoted).map(tracing::field::display),
                client = client.client_id.map(quoted).map(tracing::field::display),
                "a client failed to log in: {cause}"
            );
        }
        let attempt = LoginAttempt {
            listener: &self.name,
            address: client.address,
            mechanism,
            user: client.user,
            client_id: client.client_id,
        };
        let result = result.as_ref().copied().map_err(String::as_str);
        logins.security.audit_login(attempt, result);
    }

    /// Adds the login counters of `listeners` to the root registry of the metrics page.
    pub(crate) fn register_metrics(listeners: &[Arc<Self>], registry: &mut Registry) {
        let logins = Family::<[(&str, String); 3], Counter>::default();
        for listener in listeners {
            for (&(mechanism, result), &count) in listener.counts.lock().iter() {
                let labels = [
                    ("listener", listener.name.to_string()),
                    ("mechanism", mechanism.to_owned()),
                    ("result", result.to_owned()),
                ];
                logins.get_or_create(&labels).inc_by(count);
            }
        }
        let help = "Logins of clients, by listener, mechanism and result";
        registry.register("trimaran_broker_logins", help, logins);
    }
}

fn not_ready(logins: &LoginContext) -> LoginError {
    LoginError::NotReady(logins.readiness.not_ready_error_without_details())
}

#[cfg(test)]
mod authentication_test;
