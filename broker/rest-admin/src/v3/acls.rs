//! `/v3/clusters/{cluster}/acls`: lists, creates and deletes ACLs. A change responds once it is
//! committed and in force on this broker.

use axum::http::header::LOCATION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::rest::Metadata;
use trimaran_api::rest::security::{AclBinding, AclData, AclQuery, CreateAclsBody, DeletedAcls};
use trimaran_broker_rest_common::cluster_request::{ClusterPath, ClusterRequest};
use trimaran_broker_rest_common::json::json_with_status;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_security::acl::{Acl, AclFilter};
use trimaran_types::KafkaError;

use super::links::Links;
use super::response::list;
use crate::security::parse_acl_query;

/// Lists the ACLs that match the query. With the authoriser off, the list is empty for any query.
pub(crate) async fn acls(request: ClusterPath, query: QueryArgs) -> HttpResult {
    let caller = &request.caller;
    let filter = parse_acl_query(&query).map(AclFilter::from);
    let is_selected = |acl: &Acl| filter.as_ref().is_ok_and(|filter| filter.matches(acl));
    let acls = match caller
        .ops
        .security
        .describe_acls(&caller.context, is_selected)
    {
        Ok(acls) => filter.map(|_| acls)?,
        Err(error) if error.code == KafkaError::SecurityDisabled => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let data = acls.into_iter().map(|acl| to_acl_data(caller, acl));
    Ok(list(caller, "KafkaAclList", "/acls", data)?)
}

/// Creates one ACL.
pub(crate) async fn create_acl(mut request: ClusterRequest) -> HttpResult {
    let binding: AclBinding = request.read_body().await?;
    let caller = &request.caller;
    let acls = vec![to_acl(binding.clone())?];
    caller
        .ops
        .security
        .create_all_acls(&caller.context, acls)
        .await?;
    let mut response = StatusCode::CREATED.into_response();
    if let Ok(location) = HeaderValue::try_from(acl_url(caller, binding)) {
        response.headers_mut().insert(LOCATION, location);
    }
    Ok(response)
}

/// Creates several ACLs. Confluent's REST Proxy responds with 204, although it documents 201.
pub(crate) async fn create_acls(mut request: ClusterRequest) -> HttpResult {
    let body: CreateAclsBody = request.read_body().await?;
    let acls: Result<Vec<Acl>, ApiError> = body.data.into_iter().map(to_acl).collect();
    let caller = &request.caller;
    caller
        .ops
        .security
        .create_all_acls(&caller.context, acls?)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Deletes the ACLs that match the query, and returns them.
pub(crate) async fn delete_acls(request: ClusterPath, query: QueryArgs) -> HttpResult {
    let query = parse_acl_query(&query)?;
    let is_complete = query.resource_type.is_some()
        && query.pattern_type.is_some()
        && query.operation.is_some()
        && query.permission.is_some();
    if !is_complete {
        let message = "deleting ACLs requires the parameters resource_type, pattern_type, \
                       operation and permission; use ANY to match every value";
        return Err(bad_request(message.to_owned()).into());
    }
    let caller = &request.caller;
    let filters = vec![Ok(query.into())];
    let mut data = Vec::new();
    for deleted in caller
        .ops
        .security
        .delete_acls(&caller.context, filters)
        .await?
    {
        data.extend(deleted?.into_iter().map(|acl| to_acl_data(caller, acl)));
    }
    Ok(json_with_status(StatusCode::OK, &DeletedAcls { data })?)
}

fn to_acl(binding: AclBinding) -> Result<Acl, ApiError> {
    binding.into_acl().ok_or_else(|| {
        let message = "ANY and MATCH are allowed only in filters; to cover everything, use the \
                       operation ALL or the literal resource name *";
        bad_request(message.to_owned())
    })
}

/// Returns the URL of the query for exactly this ACL, which has no id.
fn acl_url(caller: &Caller, acl: AclBinding) -> String {
    Links(caller).url(&format!("/acls?{}", AclQuery::from(acl).encode()))
}

fn to_acl_data(caller: &Caller, acl: Acl) -> AclData {
    let acl = AclBinding::from(acl);
    AclData {
        kind: "KafkaAcl".to_owned(),
        metadata: Metadata {
            this: acl_url(caller, acl.clone()),
            resource_name: None,
        },
        cluster_id: caller.ops.metadata.cluster_id(),
        resource_type: acl.resource_type,
        resource_name: acl.resource_name,
        pattern_type: acl.pattern_type,
        principal: acl.principal,
        host: acl.host,
        operation: acl.operation,
        permission: acl.permission,
    }
}
