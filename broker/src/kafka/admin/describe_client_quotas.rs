//! `DescribeClientQuotas` (48): validates the filter and returns no entries, because the cluster has no quotas.

use trimaran_types::KafkaError;

use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};

/// The match type that requires a name. Types 1 (the default entity) and 2 (any named entity) forbid one.
const MATCH_EXACT: i8 = 0;

/// One condition of a filter.
struct Component {
    entity_type: String,
    match_type: i8,
    has_name: bool,
}

fn read(body: &mut Reader, _version: i16) -> Result<Vec<Component>, DecodeError> {
    let components = body.structs(|body| {
        Ok(Component {
            entity_type: body.string()?,
            match_type: body.i8()?,
            has_name: body.nullable_string()?.is_some(),
        })
    })?;
    let _strict = body.bool()?;
    Ok(components)
}

pub(crate) async fn handle(_: &Context, mut request: Request, reply: &mut Writer) -> HandlerResult {
    let result = validate(&request.read(read)?);
    let (code, message) = error_code_and_message(&result);
    reply.i32(0);
    reply.i16(code);
    reply.nullable_string(message);
    match result {
        Ok(()) => reply.array::<()>([], |_, ()| {}),
        Err(_) => reply.null_array(),
    }
    reply.tags();
    Ok(())
}

fn validate(components: &[Component]) -> Result<(), ResponseError> {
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
        if component.has_name != (component.match_type == MATCH_EXACT) {
            return invalid("an exact match requires a name, and the other match types forbid one");
        }
        seen.push(entity_type);
    }
    if seen.contains(&"ip") && seen.len() > 1 {
        return invalid("the entity type ip cannot be combined with user or client-id");
    }
    Ok(())
}
