//! `CreateDelegationToken` (38), `RenewDelegationToken` (39), `ExpireDelegationToken` (40) and
//! `DescribeDelegationToken` (41).

use trimaran_broker_ops::security::delegation_tokens::{
    DelegationToken, NewDelegationToken, RequestedPrincipal, USER_TYPE,
};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::security::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, TokenPrincipal,
};
use trimaran_kafka_wire::security::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
};
use trimaran_kafka_wire::security::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use trimaran_kafka_wire::security::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use trimaran_types::{KafkaError, Timestamp};

use super::result_fields;
use crate::{Context, Request};

/// The time in a response without a token.
const NO_TIMESTAMP: i64 = -1;

pub(super) async fn create(
    context: &Context,
    request: Request<CreateDelegationTokenRequest>,
) -> CreateDelegationTokenResponse {
    let body = &request.body;
    let owner_name = body
        .owner_principal_name
        .as_deref()
        .filter(|name| !name.is_empty());
    let owner = owner_name.map(|name| RequestedPrincipal {
        principal_type: body.owner_principal_type.as_deref().unwrap_or_default(),
        name,
    });
    let new_token = NewDelegationToken {
        owner,
        renewers: body.renewers.iter().map(to_requested).collect(),
        lifetime_ms_max: positive(body.max_lifetime_ms),
    };
    let result = context
        .ops
        .security
        .create_delegation_token(&request.context, new_token)
        .await;
    let (token, error_code) = log_and_split(&request.context, result);
    let requester = request.context.principal.name();
    let response = CreateDelegationTokenResponse {
        error_code,
        principal_type: owner
            .map_or(USER_TYPE, |owner| owner.principal_type)
            .to_owned(),
        principal_name: owner_name.unwrap_or(requester).to_owned(),
        token_requester_principal_type: USER_TYPE.to_owned(),
        token_requester_principal_name: requester.to_owned(),
        issue_timestamp_ms: NO_TIMESTAMP,
        expiry_timestamp_ms: NO_TIMESTAMP,
        max_timestamp_ms: NO_TIMESTAMP,
        ..Default::default()
    };
    let Some(token) = token else {
        return response;
    };
    CreateDelegationTokenResponse {
        issue_timestamp_ms: token.information.issued_at.0,
        expiry_timestamp_ms: token.information.expires_at.0,
        max_timestamp_ms: token.information.expires_at_max.0,
        token_id: token.id,
        hmac: token.hmac.into(),
        ..response
    }
}

pub(super) async fn renew(
    context: &Context,
    request: Request<RenewDelegationTokenRequest>,
) -> RenewDelegationTokenResponse {
    let period_ms = positive(request.body.renew_period_ms);
    let security = &context.ops.security;
    let result = security
        .renew_delegation_token(&request.context, &request.body.hmac, period_ms)
        .await;
    let (expiry_timestamp_ms, error_code) = expiry_fields(&request.context, result);
    RenewDelegationTokenResponse {
        error_code,
        expiry_timestamp_ms,
        ..Default::default()
    }
}

pub(super) async fn expire(
    context: &Context,
    request: Request<ExpireDelegationTokenRequest>,
) -> ExpireDelegationTokenResponse {
    let period_ms = u64::try_from(request.body.expiry_time_period_ms).ok();
    let security = &context.ops.security;
    let result = security
        .expire_delegation_token(&request.context, &request.body.hmac, period_ms)
        .await;
    let (expiry_timestamp_ms, error_code) = expiry_fields(&request.context, result);
    ExpireDelegationTokenResponse {
        error_code,
        expiry_timestamp_ms,
        ..Default::default()
    }
}

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeDelegationTokenRequest>,
) -> DescribeDelegationTokenResponse {
    let owners = request.body.owners.as_ref();
    let owners: Option<Vec<_>> = owners.map(|owners| owners.iter().map(to_requested).collect());
    let result = context
        .ops
        .security
        .describe_delegation_tokens(&request.context, owners.as_deref());
    let (tokens, error_code) = log_and_split(&request.context, result);
    DescribeDelegationTokenResponse {
        error_code,
        tokens: tokens.into_iter().flatten().map(to_description).collect(),
        ..Default::default()
    }
}

fn to_description(token: DelegationToken) -> DescribedDelegationToken {
    let information = &token.information;
    let renewers = information.renewers.iter().map(|renewer| TokenPrincipal {
        principal_type: USER_TYPE.to_owned(),
        principal_name: renewer.name().to_owned(),
    });
    DescribedDelegationToken {
        principal_type: USER_TYPE.to_owned(),
        principal_name: information.owner.name().to_owned(),
        token_requester_principal_type: USER_TYPE.to_owned(),
        token_requester_principal_name: information.requester.name().to_owned(),
        issue_timestamp: information.issued_at.0,
        expiry_timestamp: information.expires_at.0,
        max_timestamp: information.expires_at_max.0,
        renewers: renewers.collect(),
        token_id: token.id,
        hmac: token.hmac.into(),
    }
}

fn to_requested(principal: &TokenPrincipal) -> RequestedPrincipal<'_> {
    RequestedPrincipal {
        principal_type: &principal.principal_type,
        name: &principal.principal_name,
    }
}

fn positive(period_ms: i64) -> Option<u64> {
    u64::try_from(period_ms)
        .ok()
        .filter(|period_ms| *period_ms > 0)
}

/// Returns the fields `expiry_timestamp_ms` and `error_code`. Kafka reports the time 0 with the errors
/// that its controller finds.
fn expiry_fields(caller: &RequestContext, result: OpResult<Timestamp>) -> (i64, ErrorCode) {
    let expiry_ms = match &result {
        Ok(expiry) => expiry.0,
        Err(error) if error.code == KafkaError::DelegationTokenRequestNotAllowed => NO_TIMESTAMP,
        Err(_) => 0,
    };
    (expiry_ms, log_and_split(caller, result).1)
}

/// Splits a result into its value and its error code. The cause of an error is logged, because these
/// responses have no field for it.
fn log_and_split<T>(caller: &RequestContext, result: OpResult<T>) -> (Option<T>, ErrorCode) {
    if let Err(error) = &result {
        tracing::info!(principal = ?caller.principal, cause = ?error.message, "rejected a request about delegation tokens");
    }
    let (value, error_code, _) = result_fields(result);
    (value, error_code)
}
