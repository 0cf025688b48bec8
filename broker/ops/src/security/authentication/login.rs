//! [`Login`] and [`LoginError`]: the results of verifying a client's credentials.

use std::sync::Arc;
use std::time::Duration;

use trimaran_broker_cluster::wall_clock;
use trimaran_kerberos::{ErrorKind, KerberosError};
use trimaran_security::Principal;
use trimaran_security::delegation::TokenInformation;
use trimaran_security::jwt::{KeySet, TokenError, VerifiedToken};
use trimaran_security::sasl::MessageError;
use trimaran_security::scram::{CredentialError, ScramError};
use trimaran_security::users::{ScramCredential, ScramMechanism, UserSet};
use trimaran_types::Timestamp;

use crate::OpError;

/// The longest lifetime of a token that is reported: ten years. Java clients convert it to
/// nanoseconds, which a longer one could overflow.
const LIFETIME_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A client's verified identity.
#[derive(Debug)]
pub struct Login {
    /// The identity.
    pub principal: Principal,
    evidence: Evidence,
}

/// What a login was verified against, which determines how long its credentials remain valid.
#[derive(Debug)]
enum Evidence {
    Password(ScramMechanism, ScramCredential),
    Token(VerifiedToken, Arc<KeySet>),
    DelegationToken(DelegationEvidence),
    Certificate,
    KerberosTicket,
    /// A password in the listener's configuration, which only a restart changes.
    ConfiguredPassword,
}

/// The delegation token of a login.
#[derive(Debug)]
pub(super) struct DelegationEvidence {
    pub(super) id: String,
    /// The expiry at the time of the login.
    pub(super) expires_at: Timestamp,
    pub(super) credential: ScramCredential,
}

impl Login {
    pub(super) fn with_password(
        user: &str,
        mechanism: ScramMechanism,
        credential: &ScramCredential,
    ) -> Self {
        Self {
            principal: Principal::user(user),
            evidence: Evidence::Password(mechanism, credential.clone()),
        }
    }

    pub(super) fn with_token(token: VerifiedToken, keys: Arc<KeySet>) -> Self {
        Self {
            principal: Principal::user(&token.subject),
            evidence: Evidence::Token(token, keys),
        }
    }

    pub(super) const fn with_certificate(principal: Principal) -> Self {
        Self {
            principal,
            evidence: Evidence::Certificate,
        }
    }

    pub(super) const fn with_kerberos_ticket(principal: Principal) -> Self {
        Self {
            principal,
            evidence: Evidence::KerberosTicket,
        }
    }

    pub(super) fn with_configured_password(user: &str) -> Self {
        Self {
            principal: Principal::user(user),
            evidence: Evidence::ConfiguredPassword,
        }
    }

    pub(super) fn with_delegation_token(
        id: String,
        token: &TokenInformation,
        credential: ScramCredential,
    ) -> Self {
        Self {
            principal: token.owner.clone(),
            evidence: Evidence::DelegationToken(DelegationEvidence {
                id,
                expires_at: token.expires_at,
                credential,
            }),
        }
    }

    pub(super) const fn delegation_token(&self) -> Option<&DelegationEvidence> {
        match &self.evidence {
            Evidence::DelegationToken(token) => Some(token),
            _ => None,
        }
    }

    /// Returns whether the client has logged in with a delegation token.
    pub const fn uses_delegation_token(&self) -> bool {
        self.delegation_token().is_some()
    }

    pub(super) const fn uses_password(&self) -> bool {
        matches!(self.evidence, Evidence::Password(..))
    }

    pub(super) const fn uses_token(&self) -> bool {
        matches!(self.evidence, Evidence::Token(..))
    }

    /// Returns whether the user still has the credential that the password matched.
    pub(super) fn has_credential_in(&self, users: &UserSet) -> bool {
        let Evidence::Password(mechanism, credential) = &self.evidence else {
            return false;
        };
        users.credential(self.principal.name(), *mechanism) == Some(credential)
    }

    /// Returns whether the token was verified with `current_keys` and has not expired.
    pub(super) fn has_valid_token(&self, current_keys: &Arc<KeySet>) -> bool {
        let Evidence::Token(token, keys) = &self.evidence else {
            return false;
        };
        Arc::ptr_eq(keys, current_keys) && wall_clock::now() < token.rejected_from
    }

    /// Returns the time until the token expires, or `None` for other credentials. A token that is
    /// accepted only because of the clock skew has the rest of that tolerance.
    pub fn lifetime(&self) -> Option<Duration> {
        let now = wall_clock::now();
        let end = match &self.evidence {
            Evidence::Token(token, _) if now < token.expires_at => token.expires_at,
            Evidence::Token(token, _) => token.rejected_from,
            Evidence::DelegationToken(token) => token.expires_at,
            _ => return None,
        };
        let remaining_ms = u64::try_from(end.0.saturating_sub(now.0)).unwrap_or(0);
        Some(Duration::from_millis(remaining_ms).min(LIFETIME_MAX))
    }
}

/// The reason why a login failed. Its `Display` is for the logs; a client gets
/// [`Self::client_message`].
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum LoginError {
    /// The user name or the password is wrong.
    #[error(transparent)]
    Credential(#[from] CredentialError),
    /// The token is not valid.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// The Kerberos exchange has failed.
    #[error(transparent)]
    Kerberos(#[from] KerberosError),
    /// The client violated the protocol or a rule of the listener.
    #[error("{0}")]
    Invalid(String),
    /// The broker has never obtained the identity provider's keys.
    #[error(
        "the broker cannot verify tokens, because it could not fetch the keys from \
         sasl.oauthbearer.jwks.endpoint.url"
    )]
    KeysUnavailable,
    /// Too many credentials are waiting to be verified.
    #[error("too many logins are waiting to be verified: try again in a moment")]
    Overloaded,
    /// The broker does not know its users yet.
    #[error(transparent)]
    NotReady(OpError),
}

impl LoginError {
    /// Returns the message for the client, which does not reveal whether a user exists.
    pub fn client_message(&self) -> String {
        match self {
            Self::Credential(_) => "invalid user name or password".to_owned(),
            Self::Kerberos(error) => error.kind().summary().to_owned(),
            error => error.to_string(),
        }
    }

    /// Returns whether the library took the client's request for a replay. Kafka lets such a client retry.
    pub fn is_kerberos_replay(&self) -> bool {
        matches!(self, Self::Kerberos(error) if error.kind() == ErrorKind::Replay)
    }
}

impl From<MessageError> for LoginError {
    fn from(error: MessageError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<ScramError> for LoginError {
    fn from(error: ScramError) -> Self {
        match error {
            ScramError::Message(error) => error.into(),
            ScramError::Credential(error) => error.into(),
        }
    }
}
