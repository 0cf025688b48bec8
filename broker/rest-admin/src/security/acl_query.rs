//! Parses the query parameters that name the elements of an ACL.

use std::fmt::Display;

use trimaran_api::ApiError;
use trimaran_api::rest::security::{
    AclOperation, AclPatternType, AclPermission, AclQuery, AclResourceType,
};
use trimaran_broker_rest_common::params::{QueryArgs, bad_request};

/// Parses all seven parameters. An empty parameter counts as omitted, as in Confluent's REST Proxy.
///
/// # Errors
/// Returns 40002 if an enumeration has an unknown value.
pub(crate) fn parse_acl_query(query: &QueryArgs) -> Result<AclQuery, ApiError> {
    let text = |name| query.text(name).map(str::to_owned);
    Ok(AclQuery {
        resource_type: parse_choice(query, "resource_type", AclResourceType::ALL)?,
        resource_name: text("resource_name"),
        pattern_type: parse_choice(query, "pattern_type", AclPatternType::ALL)?,
        principal: text("principal"),
        host: text("host"),
        operation: parse_choice(query, "operation", AclOperation::ALL)?,
        permission: parse_choice(query, "permission", AclPermission::ALL)?,
    })
}

/// Returns the choice that the parameter names in any case, if the parameter is present.
///
/// # Errors
/// Returns 40002 if the parameter names none of the choices.
pub(super) fn parse_choice<T: Copy + Display>(
    query: &QueryArgs,
    name: &str,
    choices: &[T],
) -> Result<Option<T>, ApiError> {
    let Some(text) = query.text(name) else {
        return Ok(None);
    };
    let names: Vec<String> = choices.iter().map(T::to_string).collect();
    match names
        .iter()
        .position(|name| name.eq_ignore_ascii_case(text))
    {
        Some(index) => Ok(Some(choices[index])),
        None => Err(bad_request(format!(
            "invalid value '{text:.64}' for '{name}': expected one of {}",
            names.join(", ")
        ))),
    }
}
