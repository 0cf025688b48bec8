//! [`SaslExchange`]: the server's side of one SASL login, for any mechanism.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use trimaran_kerberos::{SaslServer, ServerStep};
use trimaran_security::sasl::{BearerMessage, MessageError, PlainMessage, SaslMechanism};
use trimaran_security::scram::{ClientFirst, CredentialError, ScramExchange};
use trimaran_security::users::ScramMechanism;
use trimaran_transport::keytab;

use super::{ListenerSecurity, Login, LoginContext, LoginError, not_ready};
use crate::metadata::BrokerMetadata;

/// The randomness in the server's SCRAM nonce.
const NONCE_BYTES: usize = 24;

/// The server's reaction to a valid message.
#[derive(Debug)]
pub enum SaslStep {
    /// Send these bytes, and pass the client's reply to the exchange.
    Challenge(Vec<u8>),
    /// The client has logged in. Send these bytes, even if they are empty.
    Complete(Arc<Login>, Vec<u8>),
}

/// A login in progress.
#[derive(Debug)]
pub struct SaslExchange {
    mechanism: SaslMechanism,
    /// The lock only makes the exchange `Sync`, which the library's context is not.
    kerberos: Mutex<Option<SaslServer>>,
    user: Option<String>,
    scram: Option<ScramExchange>,
}

impl SaslExchange {
    /// Starts an exchange. The caller has checked that the listener offers the mechanism.
    pub const fn new(mechanism: SaslMechanism) -> Self {
        Self {
            mechanism,
            kerberos: Mutex::new(None),
            user: None,
            scram: None,
        }
    }

    pub const fn mechanism(&self) -> SaslMechanism {
        self.mechanism
    }

    /// Returns the user name that the client has claimed so far.
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// Processes the client's next message.
    ///
    /// # Errors
    /// Fails if the message is malformed or the credentials are wrong, which ends the exchange.
    pub async fn step(
        &mut self,
        listener: &ListenerSecurity,
        logins: &LoginContext,
        message: &[u8],
    ) -> Result<SaslStep, LoginError> {
        let login = match self.mechanism {
            SaslMechanism::Scram(mechanism) => {
                let token_exchange = self.scram.take_if(|exchange| exchange.uses_token());
                if let (Some(exchange), Some(id)) = (token_exchange, &self.user) {
                    return listener
                        .verify_delegation_token(logins, id, &exchange, message)
                        .await;
                }
                let metadata = logins.metadata.get().ok_or_else(|| not_ready(logins))?;
                return self.scram_step(mechanism, metadata, message);
            }
            SaslMechanism::Plain => {
                let PlainMessage { user, password } = PlainMessage::parse(message)?;
                let user = self.user.insert(user);
                listener.verify_password(logins, user, password).await?
            }
            SaslMechanism::OAuthBearer => {
                let message = BearerMessage::parse(message)?;
                let login = listener.verify_token(&message.token).await?;
                if (message.authorization_id).is_some_and(|id| id != login.principal.name()) {
                    return Err(MessageError::AuthorizationId.into());
                }
                login
            }
            SaslMechanism::Gssapi => return self.kerberos_step(listener, message).await,
        };
        Ok(SaslStep::Complete(login, Vec::new()))
    }

    async fn kerberos_step(
        &mut self,
        listener: &ListenerSecurity,
        message: &[u8],
    ) -> Result<SaslStep, LoginError> {
        let no_keytab = || LoginError::Invalid("the listener has no keytab".to_owned());
        let config = listener.config.kerberos.as_ref().ok_or_else(no_keytab)?;
        let server = self.kerberos.get_mut().take().unwrap_or_default();
        let (own, message) = (config.clone(), message.to_vec());
        let step = move || Ok(server.step(keytab(&own), &message)?);
        match listener.tickets.run(step).await? {
            ServerStep::Challenge(server, challenge) => {
                self.user = server.principal().map(str::to_owned);
                *self.kerberos.get_mut() = Some(server);
                Ok(SaslStep::Challenge(challenge))
            }
            ServerStep::Complete(client) => {
                let user = (config.rules).user(&client.principal, client.default_realm.as_deref());
                let user = user.map_err(|error| LoginError::Invalid(error.to_string()))?;
                let login = Arc::new(Login::with_kerberos_ticket(user));
                Ok(SaslStep::Complete(login, Vec::new()))
            }
        }
    }

    fn scram_step(
        &mut self,
        mechanism: ScramMechanism,
        metadata: &BrokerMetadata,
        message: &[u8],
    ) -> Result<SaslStep, LoginError> {
        let image = metadata.image();
        let users = &image.users;
        if let (Some(exchange), Some(user)) = (self.scram.take(), &self.user) {
            let server_final = exchange.finish(message, users)?;
            let credential = users.credential(user, mechanism);
            let credential = credential.ok_or(CredentialError::UnknownUser)?;
            let login = Arc::new(Login::with_password(user, mechanism, credential));
            return Ok(SaslStep::Complete(login, server_final.into_bytes()));
        }
        let first = ClientFirst::parse(message)?;
        self.user = Some(first.user().to_owned());
        // The nonce has no padding, because some clients split attributes at every equals sign.
        let nonce = URL_SAFE_NO_PAD.encode(rand::random::<[u8; NONCE_BYTES]>());
        // The cluster id is random, the same on all brokers, and not shown before a login.
        let decoy_key = metadata.cluster_id().to_string();
        let exchange = ScramExchange::start(mechanism, first, users, &nonce, decoy_key.as_bytes());
        let challenge = self.scram.insert(exchange).challenge();
        Ok(SaslStep::Challenge(challenge.into()))
    }
}
