//! The APIs of the security features that Trimaran does not have.
//!
//! - `SaslHandshake` (17) is rejected as on a Kafka listener without SASL, so that both the client
//!   and the broker's log show the cause.
//! - `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31) return `SECURITY_DISABLED`, as
//!   Kafka does without an authoriser. Kafka's tools recognise that error.
//! - `DescribeClientQuotas` (48) validates the filter and returns no entries.

use trimaran_kafka_wire::security::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use trimaran_kafka_wire::security::delete_acls::{
    DeleteAclsRequest, DeleteAclsResponse, FilterResult,
};
use trimaran_kafka_wire::security::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use trimaran_kafka_wire::security::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, FilterComponent,
};
use trimaran_types::KafkaError;

use super::apis::{Api, api};
use super::error::error_fields;
use super::{Context, NoResponse, Request, ResponseError};

/// The APIs that manage ACLs, users and quotas.
pub(super) static APIS: &[Api] = &[
    api!(DescribeAclsRequest, describe_acls),
    api!(CreateAclsRequest, create_acls),
    api!(DeleteAclsRequest, delete_acls),
    api!(DescribeClientQuotasRequest, describe_client_quotas),
];

const NO_ACLS_MESSAGE: &str =
    "this cluster has no access control lists: all clients may perform all operations";

/// The value that the enumerations of an ACL reserve for "unknown".
const UNKNOWN_ACL_ELEMENT: i8 = 0;

/// Checks the resource type, pattern type, operation and permission of an ACL or an ACL filter.
fn check_acl_elements(elements: [i8; 4]) -> Result<(), NoResponse> {
    if elements.contains(&UNKNOWN_ACL_ELEMENT) {
        return Err(NoResponse::UnknownAclElement);
    }
    Ok(())
}

pub(super) async fn describe_acls(
    _: &Context,
    request: Request<DescribeAclsRequest>,
) -> Result<DescribeAclsResponse, NoResponse> {
    let filter = request.body;
    check_acl_elements([
        filter.resource_type_filter,
        filter.pattern_type_filter,
        filter.operation,
        filter.permission_type,
    ])?;
    Ok(DescribeAclsResponse {
        error_code: KafkaError::SecurityDisabled.into(),
        error_message: Some(NO_ACLS_MESSAGE.to_owned()),
        ..Default::default()
    })
}

pub(super) async fn create_acls(
    _: &Context,
    request: Request<CreateAclsRequest>,
) -> Result<CreateAclsResponse, NoResponse> {
    let mut response = CreateAclsResponse::default();
    for acl in request.body.creations {
        check_acl_elements([
            acl.resource_type,
            acl.resource_pattern_type,
            acl.operation,
            acl.permission_type,
        ])?;
        response.results.push(AclCreationResult {
            error_code: KafkaError::SecurityDisabled.into(),
            error_message: Some(NO_ACLS_MESSAGE.to_owned()),
        });
    }
    Ok(response)
}

pub(super) async fn delete_acls(
    _: &Context,
    request: Request<DeleteAclsRequest>,
) -> Result<DeleteAclsResponse, NoResponse> {
    let mut response = DeleteAclsResponse::default();
    for filter in request.body.filters {
        check_acl_elements([
            filter.resource_type_filter,
            filter.pattern_type_filter,
            filter.operation,
            filter.permission_type,
        ])?;
        response.filter_results.push(FilterResult {
            error_code: KafkaError::SecurityDisabled.into(),
            error_message: Some(NO_ACLS_MESSAGE.to_owned()),
            matching_acls: Vec::new(),
        });
    }
    Ok(response)
}

/// The match type that requires a name. Types 1 (the default entity) and 2 (any named entity) forbid one.
const MATCH_EXACT: i8 = 0;

pub(super) async fn describe_client_quotas(
    _: &Context,
    request: Request<DescribeClientQuotasRequest>,
) -> DescribeClientQuotasResponse {
    let result = validate_quota_filter(&request.body.components);
    let (error_code, error_message) = error_fields(&result);
    DescribeClientQuotasResponse {
        error_code,
        error_message,
        entries: result.is_ok().then(Vec::new),
        ..Default::default()
    }
}

fn validate_quota_filter(components: &[FilterComponent]) -> Result<(), ResponseError> {
    let invalid = |message: &str| Err(ResponseError::new(KafkaError::InvalidRequest, message));
    let mut seen = Vec::new();
    for component in components {
        let entity_type = component.entity_type.as_str();
        if entity_type.is_empty() || seen.contains(&entity_type) {
            return invalid("each component of the filter needs an entity type of its own");
        }
        if !["user", "client-id", "ip"].contains(&entity_type) {
            let message = "the entity type must be user, client-id or ip";
            return Err(ResponseError::new(KafkaError::UnsupportedVersion, message));
        }
        if !(0..=2).contains(&component.match_type) {
            return invalid("the match type must be 0 (exact), 1 (default) or 2 (any name)");
        }
        if component.r#match.is_some() != (component.match_type == MATCH_EXACT) {
            return invalid("an exact match requires a name, and the other match types forbid one");
        }
        seen.push(entity_type);
    }
    if seen.contains(&"ip") && seen.len() > 1 {
        return invalid("the entity type ip cannot be combined with user or client-id");
    }
    Ok(())
}
