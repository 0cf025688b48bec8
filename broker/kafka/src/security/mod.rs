//! Handlers that manage ACLs, users, delegation tokens and quotas.

mod acls;
mod delegation_tokens;
mod quotas;
mod users;

#[cfg(test)]
mod acls_test;
#[cfg(test)]
mod quotas_test;
#[cfg(test)]
mod users_test;

use trimaran_broker_ops::OpResult;
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::security::alter_client_quotas::AlterClientQuotasRequest;
use trimaran_kafka_wire::security::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use trimaran_kafka_wire::security::create_acls::CreateAclsRequest;
use trimaran_kafka_wire::security::create_delegation_token::CreateDelegationTokenRequest;
use trimaran_kafka_wire::security::delete_acls::DeleteAclsRequest;
use trimaran_kafka_wire::security::describe_acls::DescribeAclsRequest;
use trimaran_kafka_wire::security::describe_client_quotas::DescribeClientQuotasRequest;
use trimaran_kafka_wire::security::describe_delegation_token::DescribeDelegationTokenRequest;
use trimaran_kafka_wire::security::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use trimaran_kafka_wire::security::expire_delegation_token::ExpireDelegationTokenRequest;
use trimaran_kafka_wire::security::renew_delegation_token::RenewDelegationTokenRequest;

use crate::ResponseError;
use crate::apis::{Api, api};
use crate::error::error_fields;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(DescribeAclsRequest, acls::describe),
    api!(CreateAclsRequest, acls::create),
    api!(DeleteAclsRequest, acls::delete),
    api!(DescribeClientQuotasRequest, quotas::describe),
    api!(AlterClientQuotasRequest, quotas::alter),
    api!(DescribeUserScramCredentialsRequest, users::describe),
    api!(AlterUserScramCredentialsRequest, users::alter),
    api!(CreateDelegationTokenRequest, delegation_tokens::create),
    api!(RenewDelegationTokenRequest, delegation_tokens::renew),
    api!(ExpireDelegationTokenRequest, delegation_tokens::expire),
    api!(DescribeDelegationTokenRequest, delegation_tokens::describe),
];

/// Splits a result into its value and the fields `error_code` and `error_message`.
pub(crate) fn result_fields<T>(result: OpResult<T>) -> (Option<T>, ErrorCode, Option<String>) {
    let result = result.map_err(ResponseError::from);
    let (error_code, error_message) = error_fields(&result);
    (result.ok(), error_code, error_message)
}
