//! `DescribeClientQuotas` (48) and `AlterClientQuotas` (49).

use trimaran_api::rest::security::{QuotaData, QuotaEntityType};
use trimaran_broker_ops::security::quotas::{EntityParts, QuotaAlteration};
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_kafka_wire::security::alter_client_quotas::{
    self, AlterClientQuotasRequest, AlterClientQuotasResponse, QuotaAlterationResult,
};
use trimaran_kafka_wire::security::describe_client_quotas::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityComponent, FilterComponent,
    QuotaEntry, QuotaValue,
};
use trimaran_security::quota::{EntityName, NameFilter, QuotaEntity, QuotaFilter};
use trimaran_types::KafkaError;

use super::result_fields;
use crate::{Context, Request};

/// The match type that selects one name.
const MATCH_EXACT: i8 = 0;
/// The match type that selects the default entity.
const MATCH_DEFAULT: i8 = 1;
/// The match type that selects every name, and the default entity too.
const MATCH_ANY: i8 = 2;

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeClientQuotasRequest>,
) -> DescribeClientQuotasResponse {
    let filter = to_filter(request.body);
    let is_selected = |entity: &QuotaEntity| filter.as_ref().is_ok_and(|it| it.matches(entity));
    let quotas = context
        .ops
        .security
        .describe_quotas(&request.context, is_selected);
    // A missing permission takes precedence over an invalid filter.
    let quotas = quotas.and_then(|quotas| filter.map(|_| quotas));
    let (quotas, error_code, error_message) = result_fields(quotas);
    DescribeClientQuotasResponse {
        error_code,
        error_message,
        entries: quotas.map(|quotas| quotas.into_iter().map(to_entry).collect()),
        ..Default::default()
    }
}

fn to_filter(request: DescribeClientQuotasRequest) -> OpResult<QuotaFilter> {
    let mut filter = QuotaFilter {
        is_strict: request.strict,
        ..QuotaFilter::default()
    };
    for component in request.components {
        let part = match QuotaEntityType::from_name(&component.entity_type) {
            Some(QuotaEntityType::User) => &mut filter.user,
            Some(QuotaEntityType::ClientId) => &mut filter.client_id,
            Some(QuotaEntityType::Ip) => &mut filter.ip,
            None => {
                let code = match component.entity_type.as_str() {
                    "" => KafkaError::InvalidRequest,
                    _ => KafkaError::UnsupportedVersion,
                };
                let message = "the entity type must be user, client-id or ip";
                return Err(OpError::new(code, message));
            }
        };
        if part.replace(to_name_filter(component)?).is_some() {
            return Err(invalid("the filter has an entity type more than once"));
        }
    }
    if filter.ip.is_some() && (filter.user.is_some() || filter.client_id.is_some()) {
        let message = "Invalid entity filter component combination: the entity type ip cannot be combined with user or client-id";
        return Err(invalid(message));
    }
    Ok(filter)
}

fn to_name_filter(component: FilterComponent) -> OpResult<NameFilter> {
    match (component.match_type, component.r#match) {
        (MATCH_EXACT, Some(name)) => Ok(NameFilter::Exact(EntityName::Named(name))),
        (MATCH_DEFAULT, None) => Ok(NameFilter::Exact(EntityName::Default)),
        (MATCH_ANY, None) => Ok(NameFilter::Present),
        _ => Err(invalid(
            "the match type must be 0 (exact) with a name, or 1 (default) or 2 (any) without one",
        )),
    }
}

fn invalid(message: &str) -> OpError {
    OpError::new(KafkaError::InvalidRequest, message)
}

fn to_entry(quotas: QuotaData) -> QuotaEntry {
    let entity = quotas.entity.into_iter().map(|part| EntityComponent {
        entity_type: part.entity_type.name().to_owned(),
        entity_name: part.entity_name,
    });
    let values = quotas.values.into_iter();
    let values = values.map(|(key, value)| QuotaValue { key, value });
    QuotaEntry {
        entity: entity.collect(),
        values: values.collect(),
    }
}

pub(super) async fn alter(
    context: &Context,
    request: Request<AlterClientQuotasRequest>,
) -> AlterClientQuotasResponse {
    let (ops, body) = (&context.ops, &request.body);
    let alterations = body.entries.iter().map(to_alteration).collect();
    let results = ops
        .security
        .alter_quotas(&request.context, alterations, body.validate_only);
    let entries = match results.await {
        Ok(results) => {
            let results = results.into_iter();
            let results = results.map(|(entity, result)| to_result(to_components(entity), result));
            results.collect()
        }
        Err(error) => {
            let entities = body.entries.iter().map(|entry| entry.entity.clone());
            let results = entities.map(|entity| to_result(entity, Err(error.clone())));
            results.collect()
        }
    };
    AlterClientQuotasResponse {
        entries,
        ..Default::default()
    }
}

/// As in Kafka, the last name counts if an entity has a type twice.
fn to_alteration(entry: &alter_client_quotas::QuotaAlteration) -> QuotaAlteration<'_> {
    let (parts, operations) = (entry.entity.iter(), entry.ops.iter());
    let parts = parts.map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
    let values = operations.map(|it| (it.key.as_str(), (!it.remove).then_some(it.value)));
    QuotaAlteration {
        entity: parts.collect(),
        values: values.collect(),
    }
}

fn to_components(entity: EntityParts<'_>) -> Vec<EntityComponent> {
    let parts = entity.into_iter();
    let components = parts.map(|(entity_type, name)| EntityComponent {
        entity_type: entity_type.to_owned(),
        entity_name: name.map(str::to_owned),
    });
    components.collect()
}

fn to_result(entity: Vec<EntityComponent>, result: OpResult<()>) -> QuotaAlterationResult {
    let (_, error_code, error_message) = result_fields(result);
    QuotaAlterationResult {
        error_code,
        error_message,
        entity,
    }
}
