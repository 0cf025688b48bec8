//! `/v1/whoami` and `/v1/acls/check`: who the caller is, and what a principal may do.

use std::net::IpAddr;

use trimaran_api::ApiError;
use trimaran_broker_ops::security::acls::AclCheckRequest;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::{QueryArgs, bad_request};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_security::Principal;
use trimaran_security::acl::{CLUSTER_NAME, Operation, Resource, ResourceType};

use super::acl_query::parse_choice;

/// Describes the caller.
pub(super) async fn whoami(Caller { ops, context, .. }: Caller) -> HttpResult {
    json_response(&ops.security.describe_caller(&context))
}

/// Returns whether a principal may perform an operation, and which rule decides.
pub(super) async fn check(Caller { ops, context, .. }: Caller, query: QueryArgs) -> HttpResult {
    json_response(&ops.security.check_acls(&context, &parse_check(&query)?)?)
}

fn parse_check(query: &QueryArgs) -> Result<AclCheckRequest<'_>, ApiError> {
    let missing = |name: &str| bad_request(format!("the parameter '{name}' is required"));
    let mut operations = Operation::VALUES.to_vec();
    operations.retain(|operation| *operation != Operation::All);
    let operation = parse_choice(query, "operation", &operations)?;
    let resource_type = parse_choice(query, "resource_type", ResourceType::VALUES)?;
    let resource_type = resource_type.ok_or_else(|| missing("resource_type"))?;
    let resource = match (resource_type, query.text("resource_name")) {
        (ResourceType::Cluster, None | Some(CLUSTER_NAME)) => Resource::CLUSTER,
        (ResourceType::Cluster, Some(_)) => {
            let message =
                format!("the cluster's 'resource_name' must be {CLUSTER_NAME} or omitted");
            return Err(bad_request(message));
        }
        (_, Some(name)) => Resource::new(resource_type, name),
        (_, None) => return Err(missing("resource_name")),
    };
    let principal = query.text("principal").map(str::parse::<Principal>);
    let principal = principal.transpose();
    let address = query.text("host").map(str::parse::<IpAddr>).transpose();
    Ok(AclCheckRequest {
        principal: principal.map_err(|error| bad_request(error.to_string()))?,
        address: address.map_err(|_| bad_request("'host' must be an IP address".to_owned()))?,
        operation: operation.ok_or_else(|| missing("operation"))?,
        resource,
    })
}
