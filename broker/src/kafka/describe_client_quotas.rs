//! `DescribeClientQuotas` (48): validates the filter and returns no entries, because the cluster has no quotas.

use trimaran_kafka_wire::security::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, FilterComponent,
};
use trimaran_types::KafkaError;

use super::error::error_fields;
use super::{Context, Request, ResponseError};

/// The match type that requires a name. Types 1 (the default entity) and 2 (any named entity) forbid one.
const MATCH_EXACT: i8 = 0;

pub(super) async fn handle(
    _: &Context,
    request: Request<DescribeClientQuotasRequest>,
) -> DescribeClientQuotasResponse {
    let result = validate(&request.body.components);
    let (error_code, error_message) = error_fields(&result);
    DescribeClientQuotasResponse {
        error_code,
        error_message,
        entries: result.is_ok().then(Vec::new),
        ..Default::default()
    }
}

fn validate(components: &[FilterComponent]) -> Result<(), ResponseError> {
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
