//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31).
//!
//! The enumerations of an ACL are treated as Kafka treats them:
//!
//! - The code 0, which is reserved for "unknown", closes the connection.
//! - An unassigned code selects nothing in `DescribeAcls`, and fails its item in the other APIs.
//! - A code that only filters may have fails all items of `CreateAcls` with `UNKNOWN_SERVER_ERROR`.
//!
//! Kafka has no resource type for subjects, so these APIs neither list nor delete their ACLs.

use trimaran_kafka_wire::security::create_acls::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use trimaran_kafka_wire::security::delete_acls::{
    self, DeleteAclsRequest, DeleteAclsResponse, FilterResult, MatchingAcl,
};
use trimaran_kafka_wire::security::describe_acls::{
    DescribeAclsRequest, DescribeAclsResponse, ResponseAcl, ResponseResource,
};
use trimaran_security::acl::{
    Acl, AclFilter, Operation, PatternFilter, PatternType, Permission, Resource, ResourceType,
};
use trimaran_types::KafkaError;

use crate::{ResponseError, error_fields};

/// The code for "unknown" in every enumeration.
const UNKNOWN: i8 = 0;
/// The code with which a filter selects any value of an enumeration.
const ANY: i8 = 1;
/// The pattern type with which a filter selects the ACLs that apply to a resource.
const MATCH: i8 = 2;

/// The error for a request with the code 0, after which the caller closes the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnknownAclElement;

/// One result for each item of a request.
pub type Items<T> = Vec<Result<T, ResponseError>>;

/// Returns the test for the ACLs that a `DescribeAcls` request selects.
///
/// # Errors
/// Fails if the request has the code 0.
pub fn parse_selection(
    request: DescribeAclsRequest,
) -> Result<impl Fn(&Acl) -> bool, UnknownAclElement> {
    let filter = delete_acls::AclFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    };
    reject_unknown(filter_codes(&filter))?;
    let filter = to_filter(filter);
    Ok(move |acl: &Acl| filter.as_ref().is_some_and(|filter| filter.matches(acl)))
}

/// Returns the response that lists `acls`.
pub fn describe_response(acls: Result<Vec<Acl>, ResponseError>) -> DescribeAclsResponse {
    let (error_code, error_message) = error_fields(&acls);
    DescribeAclsResponse {
        error_code,
        error_message,
        resources: group_by_pattern(acls.unwrap_or_default()),
        ..Default::default()
    }
}

/// Converts the ACLs of a `CreateAcls` request.
///
/// # Errors
/// Fails if the request has the code 0.
pub fn parse_creations(request: CreateAclsRequest) -> Result<Items<Acl>, UnknownAclElement> {
    let creations = request.creations;
    let codes = || creations.iter().flat_map(creation_codes);
    reject_unknown(codes())?;
    let has_filter_code = codes().any(|code| code == ANY)
        || creations.iter().any(|it| it.resource_pattern_type == MATCH);
    let items = creations.into_iter().map(|creation| {
        if has_filter_code {
            let message =
                "an ACL in the request has the value ANY or MATCH, which only filters allow";
            return Err(ResponseError::new(KafkaError::UnknownServerError, message));
        }
        to_acl(creation).ok_or_else(unassigned_code)
    });
    Ok(items.collect())
}

/// Returns the response with the result of each creation.
pub fn create_response(results: Items<()>) -> CreateAclsResponse {
    let results = results.iter().map(|result| {
        let (error_code, error_message) = error_fields(result);
        AclCreationResult {
            error_code,
            error_message,
        }
    });
    CreateAclsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

/// Converts the filters of a `DeleteAcls` request.
///
/// # Errors
/// Fails if the request has the code 0.
pub fn parse_deletions(request: DeleteAclsRequest) -> Result<Items<AclFilter>, UnknownAclElement> {
    reject_unknown(request.filters.iter().flat_map(filter_codes))?;
    let filters = request.filters.into_iter().map(to_filter);
    Ok(filters.map(|it| it.ok_or_else(unassigned_code)).collect())
}

/// Returns the response with the ACLs that each filter has deleted.
pub fn delete_response(results: Items<Vec<Acl>>) -> DeleteAclsResponse {
    let results = results.into_iter().map(|acls| {
        let (error_code, error_message) = error_fields(&acls);
        FilterResult {
            error_code,
            error_message,
            matching_acls: acls.into_iter().flatten().map(to_matching_acl).collect(),
        }
    });
    DeleteAclsResponse {
        filter_results: results.collect(),
        ..Default::default()
    }
}

/// Returns `acl` if it may be stored.
///
/// # Errors
/// Returns `INVALID_REQUEST`.
pub fn validated(acl: Acl) -> Result<Acl, ResponseError> {
    let Err(cause) = acl.validate() else {
        return Ok(acl);
    };
    let resource = Resource::new(acl.resource_type, &acl.resource_name);
    let message = format!("invalid ACL for {resource}: {cause}");
    Err(ResponseError::new(KafkaError::InvalidRequest, message))
}

const fn creation_codes(acl: &AclCreation) -> [i8; 4] {
    [
        acl.resource_type,
        acl.resource_pattern_type,
        acl.operation,
        acl.permission_type,
    ]
}

const fn filter_codes(filter: &delete_acls::AclFilter) -> [i8; 4] {
    [
        filter.resource_type_filter,
        filter.pattern_type_filter,
        filter.operation,
        filter.permission_type,
    ]
}

fn reject_unknown(codes: impl IntoIterator<Item = i8>) -> Result<(), UnknownAclElement> {
    if codes.into_iter().any(|code| code == UNKNOWN) {
        return Err(UnknownAclElement);
    }
    Ok(())
}

fn unassigned_code() -> ResponseError {
    let message = "the resource type, pattern type, operation or permission has an unknown code";
    ResponseError::new(KafkaError::InvalidRequest, message)
}

fn to_resource_type(code: i8) -> Option<ResourceType> {
    ResourceType::from_code(code).filter(|resource_type| resource_type.exists_in_kafka())
}

/// Returns `None` if a code is unassigned.
fn to_acl(creation: AclCreation) -> Option<Acl> {
    Some(Acl {
        resource_type: to_resource_type(creation.resource_type)?,
        resource_name: creation.resource_name,
        pattern_type: PatternType::from_code(creation.resource_pattern_type)?,
        principal: creation.principal,
        host: creation.host,
        operation: Operation::from_code(creation.operation)?,
        permission: Permission::from_code(creation.permission_type)?,
    })
}

/// Returns `None` if a code is unassigned.
fn to_filter(filter: delete_acls::AclFilter) -> Option<AclFilter> {
    Some(AclFilter {
        resource_type: match filter.resource_type_filter {
            ANY => None,
            code => Some(to_resource_type(code)?),
        },
        resource_name: filter.resource_name_filter,
        pattern_type: PatternFilter::from_code(filter.pattern_type_filter)?,
        principal: filter.principal_filter,
        host: filter.host_filter,
        operation: match filter.operation {
            ANY => None,
            code => Some(Operation::from_code(code)?),
        },
        permission: match filter.permission_type {
            ANY => None,
            code => Some(Permission::from_code(code)?),
        },
        kafka_types_only: filter.resource_type_filter == ANY,
    })
}

fn group_by_pattern(mut acls: Vec<Acl>) -> Vec<ResponseResource> {
    fn pattern(acl: &Acl) -> (ResourceType, &str, PatternType) {
        (acl.resource_type, &acl.resource_name, acl.pattern_type)
    }
    // The fields of the pattern come first in the order of ACLs.
    acls.sort_unstable();
    let groups = acls.chunk_by(|left, right| pattern(left) == pattern(right));
    let resources = groups.map(|group| {
        let (resource_type, name, pattern_type) = pattern(&group[0]);
        let acls = group.iter().map(|acl| ResponseAcl {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        });
        ResponseResource {
            resource_type: resource_type.code(),
            resource_name: name.to_owned(),
            pattern_type: pattern_type.code(),
            acls: acls.collect(),
        }
    });
    resources.collect()
}

fn to_matching_acl(acl: Acl) -> MatchingAcl {
    MatchingAcl {
        resource_type: acl.resource_type.code(),
        resource_name: acl.resource_name,
        pattern_type: acl.pattern_type.code(),
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_filter_selects_an_acl_on_a_subject() {
        let filter = |resource_type_filter| {
            to_filter(delete_acls::AclFilter {
                resource_type_filter,
                resource_name_filter: None,
                pattern_type_filter: ANY,
                principal_filter: None,
                host_filter: None,
                operation: ANY,
                permission_type: ANY,
            })
        };
        let acl = |resource_type| Acl {
            resource_type,
            resource_name: "orders".to_owned(),
            pattern_type: PatternType::Literal,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        assert!(filter(ANY).unwrap().matches(&acl(ResourceType::Topic)));
        assert!(!filter(ANY).unwrap().matches(&acl(ResourceType::Subject)));
        assert_eq!(filter(ResourceType::Subject.code()), None);
    }
}
