//! Creates, renews, expires and lists delegation tokens, with Kafka's rules.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use trimaran_api::controller::{DelegationTokenChange, SecurityChanges};
use trimaran_api::limits::Limit;
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::MetadataVersion;
use trimaran_security::Principal;
use trimaran_security::acl::{Operation, Resource, ResourceType};
use trimaran_security::delegation::{DelegationKey, TokenInformation};
use trimaran_types::{KafkaError, Timestamp};

use super::SecurityOps;
use super::audit::request_fields;
use crate::{OpError, OpResult, RequestContext};

const HOUR_MS: u64 = 60 * 60 * 1_000;
const RENEWERS_MAX: usize = 100;
/// The maximum total length of a token's owner, requester and renewers.
const PRINCIPALS_BYTES_MAX: usize = 2_048;
/// The only type of principal that can log in.
pub const USER_TYPE: &str = "User";
pub(super) const TOKENS_DISABLED: &str =
    "delegation tokens are off, because the broker has no delegation.token.secret.key";

/// The settings `delegation.token.*`. The default has no key, which turns the tokens off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DelegationTokenConfig {
    /// `secret.key`: it must be the same on all brokers.
    pub key: Option<DelegationKey>,
    /// `max.lifetime.ms`: the time after its creation beyond which no token can be renewed.
    pub lifetime_ms_max: u64,
    /// `expiry.time.ms`: the longest time for which a creation or a renewal makes a token valid.
    pub renew_period_ms_max: u64,
    /// `expiry.check.interval.ms`: the interval at which expired tokens are removed.
    pub check_interval_ms: u64,
}

impl Default for DelegationTokenConfig {
    fn default() -> Self {
        Self {
            key: None,
            lifetime_ms_max: 7 * 24 * HOUR_MS,
            renew_period_ms_max: 24 * HOUR_MS,
            check_interval_ms: HOUR_MS,
        }
    }
}

/// A principal as a request names it, whose type has not been checked.
#[derive(Debug, Clone, Copy)]
pub struct RequestedPrincipal<'a> {
    pub principal_type: &'a str,
    pub name: &'a str,
}

impl RequestedPrincipal<'_> {
    fn to_user(self) -> OpResult<Principal> {
        if self.principal_type == USER_TYPE {
            return Ok(Principal::user(self.name));
        }
        let message = "the owner and the renewers of a delegation token must have the type User";
        Err(OpError::new(KafkaError::InvalidPrincipalType, message))
    }
}

/// A request to create a token.
#[derive(Debug)]
pub struct NewDelegationToken<'a> {
    /// The owner, or `None` for the caller.
    pub owner: Option<RequestedPrincipal<'a>>,
    pub renewers: Vec<RequestedPrincipal<'a>>,
    /// The maximum lifetime, if it should be shorter than the configured one.
    pub lifetime_ms_max: Option<u64>,
}

/// A token with its secret. It has no `Debug`, so that no log can show the secret.
pub struct DelegationToken {
    pub id: String,
    pub hmac: Vec<u8>,
    pub information: Arc<TokenInformation>,
}

impl SecurityOps {
    /// Creates a token.
    ///
    /// # Errors
    /// Fails for another owner than the caller without CreateTokens on that user, if a principal is
    /// not a user, or if a limit is exceeded.
    pub async fn create_delegation_token(
        &self,
        context: &RequestContext,
        request: NewDelegationToken<'_>,
    ) -> OpResult<DelegationToken> {
        check_caller(context)?;
        let owner = request.owner.map(RequestedPrincipal::to_user).transpose()?;
        let owner = owner.unwrap_or_else(|| context.principal.clone());
        if owner != context.principal {
            let access = self.authorizer.access(context);
            access.require(Operation::CreateTokens, Resource::user(owner.as_str()))?;
        }
        let renewers = request
            .renewers
            .into_iter()
            .map(RequestedPrincipal::to_user);
        let renewers = renewers.collect::<OpResult<_>>()?;
        let key = self.key_for_changes()?;

        let config = &self.authorizer.security.delegation_tokens;
        let lifetime_ms = at_most(request.lifetime_ms_max, config.lifetime_ms_max);
        let now = wall_clock::now();
        let after = |period_ms| Timestamp(now.0.saturating_add_unsigned(period_ms));
        let token = TokenInformation {
            owner,
            requester: context.principal.clone(),
            renewers,
            issued_at: now,
            expires_at: after(lifetime_ms.min(config.renew_period_ms_max)),
            expires_at_max: after(lifetime_ms),
        };
        check_size(&token)?;
        let id = format!("{:032x}", rand::random::<u128>());
        let image = self.metadata.image();
        let names = [token.owner.name(), token.requester.name()].into_iter();
        let users = names.filter(|name| image.users.get(name).is_some());
        let change = DelegationTokenChange::Create {
            id: id.clone(),
            token: token.clone(),
            users: users.map(str::to_owned).collect(),
        };
        self.commit_and_audit(context, "create_delegation_token", &id, &token, change)
            .await?;
        Ok(DelegationToken {
            hmac: key.hmac(&id),
            id,
            information: Arc::new(token),
        })
    }

    /// Makes a token valid for `period_ms`, or by default for the configured time. Returns the new expiry.
    ///
    /// # Errors
    /// Fails if the token is unknown or has expired, or if the caller is neither its owner nor a renewer.
    pub async fn renew_delegation_token(
        &self,
        context: &RequestContext,
        hmac: &[u8],
        period_ms: Option<u64>,
    ) -> OpResult<Timestamp> {
        let (id, token) = self.find_renewable(context, hmac).await?;
        let config = &self.authorizer.security.delegation_tokens;
        let period_ms = at_most(period_ms, config.renew_period_ms_max);
        self.set_expiry(
            context,
            "renew_delegation_token",
            &id,
            &token,
            Some(period_ms),
        )
        .await
    }

    /// Makes a token expire after `period_ms`, or removes it if that is `None`. Returns the new expiry.
    ///
    /// # Errors
    /// Fails as a renewal does, except that an expired token can be removed.
    pub async fn expire_delegation_token(
        &self,
        context: &RequestContext,
        hmac: &[u8],
        period_ms: Option<u64>,
    ) -> OpResult<Timestamp> {
        let (id, token) = self.find_renewable(context, hmac).await?;
        self.set_expiry(context, "expire_delegation_token", &id, &token, period_ms)
            .await
    }

    /// Returns the tokens of which one of `principals` is the owner, the requester or a renewer, or
    /// all tokens if that is `None`.
    ///
    /// A token in which the caller has none of these roles is listed only with Describe on the token,
    /// or DescribeTokens on its owner.
    ///
    /// # Errors
    /// Fails if the caller may not make requests about tokens, or if they are off.
    pub fn describe_delegation_tokens(
        &self,
        context: &RequestContext,
        principals: Option<&[RequestedPrincipal<'_>]>,
    ) -> OpResult<Vec<DelegationToken>> {
        check_caller(context)?;
        let key = self.key()?;
        let selected: Option<HashSet<&str>> = principals.map(|principals| {
            let users = principals
                .iter()
                .filter(|principal| principal.principal_type == USER_TYPE);
            users.map(|user| user.name).collect()
        });
        let is_selected = |principal: &Principal| {
            selected
                .as_ref()
                .is_none_or(|names| names.contains(principal.name()))
        };
        let access = self.authorizer.access(context);
        let is_visible = |id: &str, token: &TokenInformation| {
            token
                .principals()
                .any(|principal| *principal == context.principal)
                || access.is_visible(Operation::Describe, token_resource(id))
                || access.is_visible(
                    Operation::DescribeTokens,
                    Resource::user(token.owner.as_str()),
                )
        };
        let image = self.metadata.image();
        let tokens = image
            .delegation_tokens
            .iter()
            .filter(|(id, token)| token.principals().any(is_selected) && is_visible(id, token))
            .map(|(id, token)| DelegationToken {
                id: id.clone(),
                hmac: key.hmac(id),
                information: Arc::clone(token),
            });
        Ok(tokens.collect())
    }

    /// Removes expired tokens at the configured interval, also while the tokens are off. Never returns.
    pub async fn remove_expired_delegation_tokens(self) {
        let interval_ms = self.authorizer.security.delegation_tokens.check_interval_ms;
        loop {
            let now = self.metadata.expiry_time();
            // A standby would copy the tokens again, until its source removes them.
            let is_due = self.metadata.with_image(|image| {
                image.delegation_tokens.expired(now).next().is_some()
                    && image
                        .mirrors
                        .standby()
                        .is_none_or(|mirror| mirror.is_paused)
            });
            if is_due {
                let context = RequestContext::internal(self.request_timeout);
                let change = DelegationTokenChange::RemoveExpired { now };
                if let Err(error) = self.commit_delegation_token(&context, change).await {
                    tracing::info!(%error, "cannot remove expired delegation tokens; the next check tries again");
                }
            }
            tokio::time::sleep(Duration::from_millis(interval_ms)).await;
        }
    }

    fn key(&self) -> OpResult<&DelegationKey> {
        let key = self.authorizer.security.delegation_tokens.key.as_ref();
        key.ok_or_else(|| OpError::new(KafkaError::DelegationTokenAuthDisabled, TOKENS_DISABLED))
    }

    fn key_for_changes(&self) -> OpResult<&DelegationKey> {
        let key = self.key()?;
        self.metadata
            .require_version(MetadataVersion::V11, "a delegation token")?;
        Ok(key)
    }

    /// Returns the id and the information of the token with this HMAC, if the caller may change its expiry.
    async fn find_renewable(
        &self,
        context: &RequestContext,
        hmac: &[u8],
    ) -> OpResult<(String, Arc<TokenInformation>)> {
        check_caller(context)?;
        let key = self.key_for_changes()?;
        let find = || {
            let image = self.metadata.image();
            let mut index = self.delegation_token_index.lock();
            let id = index.find(key, &image.delegation_tokens, hmac)?;
            Some((id.to_owned(), Arc::clone(image.delegation_tokens.get(id)?)))
        };
        if find().is_none() {
            // Another broker may have created the token a moment ago.
            self.catch_up(context).await?;
        }
        let Some((id, token)) = find() else {
            let message = "no delegation token has this HMAC";
            return Err(OpError::new(KafkaError::DelegationTokenNotFound, message));
        };
        if !token.is_renewable_by(&context.principal) {
            let cause = "the caller is neither the owner nor a renewer of the delegation token";
            let mut fields = request_fields(context, token_resource(&id));
            fields["cause"] = json!(cause);
            self.authorizer.security.audit.record("denied", fields);
            return Err(OpError::new(
                KafkaError::DelegationTokenOwnerMismatch,
                cause,
            ));
        }
        Ok((id, token))
    }

    /// Sets the expiry to `period_ms` from now, or removes the token. The controller rejects the former
    /// for an expired token, because this broker may not know of the latest renewal.
    async fn set_expiry(
        &self,
        context: &RequestContext,
        action: &'static str,
        id: &str,
        token: &TokenInformation,
        period_ms: Option<u64>,
    ) -> OpResult<Timestamp> {
        let now = wall_clock::now();
        let changed = TokenInformation {
            expires_at: period_ms.map_or(now, |period_ms| token.expiry_after(now, period_ms)),
            ..token.clone()
        };
        let change = match period_ms {
            Some(period_ms) => DelegationTokenChange::SetExpiry {
                id: id.to_owned(),
                now,
                period_ms,
            },
            None => DelegationTokenChange::Remove { id: id.to_owned() },
        };
        self.commit_and_audit(context, action, id, &changed, change)
            .await?;
        Ok(changed.expires_at)
    }

    async fn commit_and_audit(
        &self,
        context: &RequestContext,
        action: &'static str,
        id: &str,
        token: &TokenInformation,
        change: DelegationTokenChange,
    ) -> OpResult<()> {
        let result = self.commit_delegation_token(context, change).await;
        self.authorizer
            .audit_change(context, action, token_resource(id), json!(token), &result);
        result
    }

    async fn commit_delegation_token(
        &self,
        context: &RequestContext,
        change: DelegationTokenChange,
    ) -> OpResult<()> {
        let changes = SecurityChanges {
            delegation_token: Some(change),
            ..SecurityChanges::default()
        };
        self.commit_security_changes(context, &changes)
            .await
            .map(drop)
    }
}

/// Rejects anonymous callers, and the holders of delegation tokens and scoped tokens. Those could
/// otherwise obtain a credential that outlives or exceeds their own.
fn check_caller(context: &RequestContext) -> OpResult<()> {
    if context.principal.is_anonymous() || context.uses_delegation_token || context.token.is_some()
    {
        let message = "requests about delegation tokens need a login with SASL or a client certificate, \
                       and not one with a delegation token or a scoped token";
        return Err(OpError::new(
            KafkaError::DelegationTokenRequestNotAllowed,
            message,
        ));
    }
    Ok(())
}

fn check_size(token: &TokenInformation) -> OpResult<()> {
    let bytes: usize = token
        .principals()
        .map(|principal| principal.as_str().len())
        .sum();
    if token.renewers.len() <= RENEWERS_MAX && bytes <= PRINCIPALS_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "a delegation token may have {RENEWERS_MAX} renewers, and its principals may have \
         {PRINCIPALS_BYTES_MAX} bytes in total"
    );
    Limit::ValueSize.report(&message);
    Err(OpError::new(KafkaError::InvalidRequest, message))
}

fn at_most(requested_ms: Option<u64>, limit_ms: u64) -> u64 {
    requested_ms.map_or(limit_ms, |requested_ms| requested_ms.min(limit_ms))
}

const fn token_resource(id: &str) -> Resource<'_> {
    Resource::new(ResourceType::DelegationToken, id)
}
