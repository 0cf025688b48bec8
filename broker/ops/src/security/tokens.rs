//! Issues, lists and revokes scoped tokens, and confines their holders to their scopes.

use std::sync::Arc;

use ring::rand::{SecureRandom as _, SystemRandom};
use serde_json::json;
use trimaran_api::controller::{SecurityChanges, TokenChange};
use trimaran_api::limits::Limit;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::rest::tokens::{IssueTokenBody, TokenData, TokenPermission};
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::acl::{Operation, Resource, ResourceType};
use trimaran_security::tokens::{TokenGrant, TokenId, new_token};
use trimaran_types::{KafkaError, Timestamp, TopicName};

use super::audit::request_fields;
use super::{Authorizer, Security, SecurityOps};
use crate::{OpError, OpResult, Reason, RequestContext};

const LIFETIME_MS_DEFAULT: u64 = 60 * 60 * 1_000;
/// The longest lifetime that the setting can allow: ten years.
pub const LIFETIME_MS_MAX: u64 = 10 * 366 * 24 * LIFETIME_MS_DEFAULT;
/// The setting that bounds the lifetime of new tokens.
pub const LIFETIME_SETTING: &str = "scoped.token.max.lifetime.ms";
const KEY_BYTES_MAX: usize = 512;

impl Security {
    /// Returns the longest lifetime of a token. An identity provider cannot revoke the tokens of a person
    /// whose access it ends, so by default they last no longer than a delegation token.
    fn token_lifetime_ms_max(&self, uses_provider_token: bool) -> u64 {
        let default = match uses_provider_token {
            true => self.delegation_tokens.lifetime_ms_max.min(LIFETIME_MS_MAX),
            false => LIFETIME_MS_MAX,
        };
        self.scoped_token_lifetime_ms_max.unwrap_or(default)
    }

    /// Reports the valid tokens that could not be issued today. A grant does not record its issuer's login, so
    /// if this broker `accepts_provider_tokens`, every issuer that is not a stored user counts as a provider's.
    pub fn long_lived_tokens(
        &self,
        image: &MetadataImage,
        accepts_provider_tokens: bool,
    ) -> Option<Problem> {
        let now = wall_clock::now();
        let mut beyond = image.tokens.iter().filter(|(_, grant)| {
            let is_external =
                accepts_provider_tokens && image.users.get(grant.issuer.name()).is_none();
            let lifetime_ms = grant.expires_at.0.abs_diff(grant.issued_at.0);
            now < grant.expires_at && lifetime_ms > self.token_lifetime_ms_max(is_external)
        });
        let (id, grant) = beyond.next()?;
        let summary = match beyond.count() {
            0 => format!("the scoped token {id} of {:?} lasts", grant.issuer),
            others => format!(
                "the scoped token {id} of {:?} and {others} more last",
                grant.issuer
            ),
        };
        Some(Problem {
            kind: kinds::LONG_LIVED_TOKENS.to_owned(),
            severity: Severity::Note,
            summary: format!("{summary} longer than a new token may"),
            cause: format!(
                "a token keeps its expiry when {LIFETIME_SETTING} or its default becomes lower"
            ),
            remedy: format!(
                "review `trimaran token list`, and run `trimaran token revoke ID`; or raise {LIFETIME_SETTING}"
            ),
            partitions: 0,
        })
    }
}

impl SecurityOps {
    /// Issues a token that acts as the caller. Only this result has the secret.
    ///
    /// # Errors
    /// Fails without the delegated permission on the topic, or for a prefix on any topic.
    pub async fn issue_token(
        &self,
        context: &RequestContext,
        request: IssueTokenBody,
    ) -> OpResult<TokenData> {
        let lifetime_ms_max =
            (self.authorizer.security).token_lifetime_ms_max(context.uses_provider_token);
        let grant = to_grant(context, request, self.metadata.now(), lifetime_ms_max)?;
        let access = self.authorizer.access(context);
        match grant.is_prefix {
            true => access.require_on_any(grant.operation, ResourceType::Topic)?,
            false => access.require(grant.operation, Resource::topic(&grant.topic))?,
        }
        self.metadata
            .require_version(MetadataVersion::V11, "a scoped token")?;
        let mut random = [0; 32];
        let filled = SystemRandom::new().fill(&mut random);
        filled.map_err(|_| {
            OpError::new(
                KafkaError::UnknownServerError,
                "the system has no source of randomness",
            )
        })?;
        let secret = new_token(random);
        let id = TokenId::of(&secret);
        let data = token_data(&id, &grant);
        let is_issuer_a_user = self
            .metadata
            .image()
            .users
            .get(grant.issuer.name())
            .is_some();
        self.commit_token(
            context,
            "issue_token",
            TokenChange::Issue {
                id,
                grant,
                is_issuer_a_user,
            },
            &data,
        )
        .await?;
        Ok(TokenData {
            token: Some(secret.expose().to_owned()),
            ..data
        })
    }

    /// Returns the caller's tokens, or with Describe on the cluster all of them, oldest first.
    pub fn list_tokens(&self, context: &RequestContext) -> Vec<TokenData> {
        let sees_all = self
            .authorizer
            .access(context)
            .is_visible(Operation::Describe, Resource::CLUSTER);
        let image = self.metadata.image();
        let visible = image
            .tokens
            .iter()
            .filter(|(_, grant)| sees_all || grant.issuer == context.principal);
        let mut tokens: Vec<_> = visible.map(|(id, grant)| token_data(id, grant)).collect();
        tokens.sort_by_key(|token| token.issued_at);
        tokens
    }

    /// Revokes a token of the caller, or with Alter on the cluster any token.
    ///
    /// # Errors
    /// Fails if there is no such token, or if the controllers fail.
    pub async fn revoke_token(&self, context: &RequestContext, id: TokenId) -> OpResult<()> {
        let find = || {
            self.metadata
                .with_image(|image| image.tokens.get(&id).cloned())
        };
        if find().is_none() {
            self.catch_up(context).await?;
        }
        let is_revocable = |grant: &Arc<TokenGrant>| {
            grant.issuer == context.principal
                || self
                    .authorizer
                    .require_on_cluster(context, Operation::Alter)
                    .is_ok()
        };
        let Some(grant) = find().filter(is_revocable) else {
            let message = format!(
                "{} has no token with this id; revoking that of another issuer needs Alter on the cluster",
                context.principal
            );
            return Err(
                OpError::new(KafkaError::ResourceNotFound, message).with_reason(Reason::NotFound)
            );
        };
        let data = token_data(&id, &grant);
        self.commit_token(context, "revoke_token", TokenChange::Revoke(id), &data)
            .await
    }

    async fn commit_token(
        &self,
        context: &RequestContext,
        action: &'static str,
        change: TokenChange,
        data: &TokenData,
    ) -> OpResult<()> {
        let changes = SecurityChanges {
            token: Some(change),
            ..SecurityChanges::default()
        };
        let result = self.commit_security_changes(context, &changes).await;
        let topic = data
            .topic
            .as_deref()
            .or(data.topic_prefix.as_deref())
            .unwrap_or_default();
        self.authorizer.audit_change(
            context,
            action,
            Resource::topic(topic),
            json!(data),
            &result,
        );
        result.map(drop)
    }
}

impl Authorizer {
    /// Returns the grant of a token, unless it is unknown or has expired.
    pub(crate) fn valid_grant(&self, id: &TokenId) -> OpResult<Arc<TokenGrant>> {
        let cause = match self
            .metadata
            .with_image(|image| image.tokens.get(id).cloned())
        {
            Some(grant) if wall_clock::now() < grant.expires_at => return Ok(grant),
            Some(_) => "the token has expired",
            None => "the token is unknown, revoked or expired",
        };
        Err(OpError::new(KafkaError::SaslAuthenticationFailed, cause))
    }

    /// Checks that the caller's token, if there is one, is still valid and covers the request. The scope
    /// applies in every `authorizer.mode`.
    pub(crate) fn check_scope(
        &self,
        context: &RequestContext,
        operation: Operation,
        topic: &TopicName,
    ) -> OpResult<()> {
        match &context.token {
            Some(token) if !self.valid_grant(&token.id)?.covers(operation, topic) => Err(self
                .deny_scope(
                    context,
                    Resource::topic(topic.as_str()),
                    format!("the token does not allow {operation} on topic {topic}"),
                )),
            _ => Ok(()),
        }
    }

    /// Audits a request beyond the scope of its token, and returns the error.
    pub fn deny_scope(
        &self,
        context: &RequestContext,
        resource: Resource<'_>,
        cause: String,
    ) -> OpError {
        let mut fields = request_fields(context, resource);
        fields["cause"] = json!(cause);
        self.security.audit.record("denied", fields);
        OpError::new(resource.resource_type.denial_error(), cause)
    }
}

fn to_grant(
    context: &RequestContext,
    request: IssueTokenBody,
    issued_at: Timestamp,
    lifetime_ms_max: u64,
) -> OpResult<TokenGrant> {
    let invalid = |message: &str| Err(OpError::new(KafkaError::InvalidRequest, message));
    let (topic, is_prefix) = match (request.topic, request.topic_prefix) {
        (Some(topic), None) => (topic.to_string(), false),
        (None, Some(prefix)) if TopicName::new(&prefix).is_ok() => (prefix, true),
        (None, Some(_)) => {
            return invalid("`topic_prefix` must be the start of a topic name, without a wildcard");
        }
        _ => return invalid("a token needs either `topic` or `topic_prefix`"),
    };
    let lifetime_ms = request
        .expires_in_ms
        .unwrap_or_else(|| LIFETIME_MS_DEFAULT.min(lifetime_ms_max));
    if !(1..=LIFETIME_MS_MAX).contains(&lifetime_ms) {
        if lifetime_ms > 0 {
            Limit::ValueSize.report("a token was requested for more than ten years");
        }
        return invalid("`expires_in_ms` must be positive, and at most ten years");
    }
    if lifetime_ms > lifetime_ms_max {
        return invalid(&format!(
            "`expires_in_ms` may be at most {lifetime_ms_max} for this login; an operator can raise {LIFETIME_SETTING}"
        ));
    }
    if request
        .key
        .as_ref()
        .is_some_and(|key| key.len() > KEY_BYTES_MAX)
    {
        return invalid(&format!("`key` may have at most {KEY_BYTES_MAX} bytes"));
    }
    Ok(TokenGrant {
        issuer: context.principal.clone(),
        operation: match request.permission {
            TokenPermission::Read => Operation::Read,
            TokenPermission::Write => Operation::Write,
        },
        topic,
        is_prefix,
        key: request.key,
        issued_at,
        expires_at: Timestamp(issued_at.0.saturating_add_unsigned(lifetime_ms)),
    })
}

fn token_data(id: &TokenId, grant: &TokenGrant) -> TokenData {
    TokenData {
        token: None,
        id: id.to_string(),
        issuer: grant.issuer.to_string(),
        topic: (!grant.is_prefix).then(|| grant.topic.clone()),
        topic_prefix: grant.is_prefix.then(|| grant.topic.clone()),
        permission: match grant.operation {
            Operation::Write => TokenPermission::Write,
            _ => TokenPermission::Read,
        },
        key: grant.key.clone(),
        issued_at: grant.issued_at,
        expires_at: grant.expires_at,
    }
}
