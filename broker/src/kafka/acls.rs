//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31): return `SECURITY_DISABLED`, as
//! Kafka does without an authoriser. Kafka's tools recognise that error.

use trimaran_kafka_wire::security::create_acls::{
    AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use trimaran_kafka_wire::security::delete_acls::{
    DeleteAclsRequest, DeleteAclsResponse, FilterResult,
};
use trimaran_kafka_wire::security::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use trimaran_types::KafkaError;

use super::{Context, NoResponse, Request};

const MESSAGE: &str =
    "this cluster has no access control lists: all clients may perform all operations";

/// The value that the enumerations of an ACL reserve for "unknown".
const UNKNOWN: i8 = 0;

/// Checks the resource type, pattern type, operation and permission of an ACL or an ACL filter.
fn check_elements(elements: [i8; 4]) -> Result<(), NoResponse> {
    if elements.contains(&UNKNOWN) {
        return Err(NoResponse::UnknownAclElement);
    }
    Ok(())
}

pub(super) async fn describe(
    _: &Context,
    request: Request<DescribeAclsRequest>,
) -> Result<DescribeAclsResponse, NoResponse> {
    let filter = request.body;
    check_elements([
        filter.resource_type_filter,
        filter.pattern_type_filter,
        filter.operation,
        filter.permission_type,
    ])?;
    Ok(DescribeAclsResponse {
        error_code: KafkaError::SecurityDisabled.into(),
        error_message: Some(MESSAGE.to_owned()),
        ..Default::default()
    })
}

pub(super) async fn create(
    _: &Context,
    request: Request<CreateAclsRequest>,
) -> Result<CreateAclsResponse, NoResponse> {
    let mut response = CreateAclsResponse::default();
    for acl in request.body.creations {
        check_elements([
            acl.resource_type,
            acl.resource_pattern_type,
            acl.operation,
            acl.permission_type,
        ])?;
        response.results.push(AclCreationResult {
            error_code: KafkaError::SecurityDisabled.into(),
            error_message: Some(MESSAGE.to_owned()),
        });
    }
    Ok(response)
}

pub(super) async fn delete(
    _: &Context,
    request: Request<DeleteAclsRequest>,
) -> Result<DeleteAclsResponse, NoResponse> {
    let mut response = DeleteAclsResponse::default();
    for filter in request.body.filters {
        check_elements([
            filter.resource_type_filter,
            filter.pattern_type_filter,
            filter.operation,
            filter.permission_type,
        ])?;
        response.filter_results.push(FilterResult {
            error_code: KafkaError::SecurityDisabled.into(),
            error_message: Some(MESSAGE.to_owned()),
            matching_acls: Vec::new(),
        });
    }
    Ok(response)
}
