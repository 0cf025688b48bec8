//! Decides on changes to delegation tokens. The broker has authorised them, and supplies the time.

use std::sync::Arc;

use trimaran_api::controller::DelegationTokenChange;
use trimaran_api::limits::Limit;
use trimaran_metadata::MetadataVersion;
use trimaran_metadata::record::DelegationToken;
use trimaran_security::delegation::TokenInformation;
use trimaran_types::{KafkaError, Timestamp};

use super::{Draft, SecurityLimits, invalid_request, quoted};
use crate::decide::DecisionError;
use crate::decide::features::require_level;

/// The maximum number of expired tokens that one change removes.
const EXPIRED_TOKENS_MAX: usize = 5_000;

impl Draft {
    pub(super) fn change_delegation_token(
        &mut self,
        change: &DelegationTokenChange,
        limits: SecurityLimits,
    ) -> Result<(), DecisionError> {
        require_level(&self.image, MetadataVersion::V11, "delegation tokens")?;
        match change {
            DelegationTokenChange::Create { id, token, users } => {
                if let Some(user) = users
                    .iter()
                    .find(|user| self.image.users.get(user).is_none())
                {
                    return Err(invalid_request(format!(
                        "user {} has been deleted",
                        quoted(user)
                    )));
                }
                self.create_delegation_token(id, token, limits)
            }
            DelegationTokenChange::SetExpiry { id, now, period_ms } => {
                self.set_delegation_token_expiry(id, *now, *period_ms)
            }
            DelegationTokenChange::Remove { id } => self.set_delegation_token(id, None),
            DelegationTokenChange::RemoveExpired { now } => {
                self.remove_expired_delegation_tokens(*now)
            }
        }
    }

    fn create_delegation_token(
        &mut self,
        id: &str,
        token: &TokenInformation,
        limits: SecurityLimits,
    ) -> Result<(), DecisionError> {
        // Expired tokens must not count against the limits.
        self.remove_expired_delegation_tokens(token.issued_at)?;
        self.set_delegation_token(id, Some(token.clone()))?;
        let tokens = &self.image.delegation_tokens;
        let of_owner = tokens.of_principal(&token.owner).len();
        let of_requester = tokens.of_principal(&token.requester).len();
        if tokens.len() > limits.delegation_tokens
            || of_owner.max(of_requester) > limits.delegation_tokens_of_principal
        {
            let message = format!(
                "a principal may own or request {} delegation tokens, and the cluster may have {}; \
                 expire unused tokens, or create them with a shorter lifetime",
                limits.delegation_tokens_of_principal, limits.delegation_tokens
            );
            return Err(DecisionError::over_limit(Limit::Tokens, message));
        }
        Ok(())
    }

    fn set_delegation_token_expiry(
        &mut self,
        id: &str,
        now: Timestamp,
        period_ms: u64,
    ) -> Result<(), DecisionError> {
        let Some(token) = self.image.delegation_tokens.get(id) else {
            let message = "the delegation token has been removed";
            return Err(DecisionError::new(
                KafkaError::DelegationTokenNotFound,
                message,
            ));
        };
        let expires_at = token.expiry_after(now, period_ms);
        // A request that has expired the token may be repeated.
        let is_repetition = expires_at == now && token.expires_at == now;
        if token.is_expired(now) && !is_repetition {
            let message = "the delegation token has expired; create a new one";
            return Err(DecisionError::new(
                KafkaError::DelegationTokenExpired,
                message,
            ));
        }
        let changed = TokenInformation {
            expires_at,
            ..TokenInformation::clone(token)
        };
        self.set_delegation_token(id, Some(changed))
    }

    fn remove_expired_delegation_tokens(&mut self, now: Timestamp) -> Result<(), DecisionError> {
        let tokens = self.image.delegation_tokens.clone();
        let mut expired = tokens.expired(now).take(EXPIRED_TOKENS_MAX);
        expired.try_for_each(|id| self.set_delegation_token(id, None))
    }

    fn set_delegation_token(
        &mut self,
        id: &str,
        token: Option<TokenInformation>,
    ) -> Result<(), DecisionError> {
        let token = token.map(Arc::new);
        if self.image.delegation_tokens.get(id) == token.as_ref() {
            return Ok(());
        }
        self.image.delegation_tokens.set(id, token.clone());
        self.push(DelegationToken {
            id: id.to_owned(),
            token,
        })
    }
}
