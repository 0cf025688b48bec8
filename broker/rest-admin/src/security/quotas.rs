//! `/v1/quotas`: lists and changes client quotas.

use trimaran_api::ApiError;
use trimaran_api::rest::security::{AlterQuotasBody, QuotaList};
use trimaran_broker_ops::security::quotas::{EntityParts, QuotaAlteration};
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::bad_request;
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_security::quota::QuotaKind;

/// Lists all quotas.
pub(super) async fn list(Caller { ops, context, .. }: Caller) -> HttpResult {
    let quotas = ops.security.describe_quotas(&context, |_| true)?;
    json_response(&QuotaList { quotas })
}

/// Sets and removes quotas of one entity, and returns its resulting quotas.
pub(super) async fn alter(
    Caller { ops, context, .. }: Caller,
    StrictBody(body): StrictBody<AlterQuotasBody>,
) -> HttpResult {
    let alteration = to_alteration(&body)?;
    json_response(
        &ops.security
            .alter_entity_quotas(&context, &alteration)
            .await?,
    )
}

/// Rejects two mistakes that the Kafka protocol tolerates: a repeated entity type, and the removal
/// of an unknown quota.
fn to_alteration(body: &AlterQuotasBody) -> Result<QuotaAlteration<'_>, ApiError> {
    let parts = body.entity.iter();
    let parts = parts.map(|part| (part.entity_type.name(), part.entity_name.as_deref()));
    let entity: EntityParts<'_> = parts.collect();
    if entity.len() < body.entity.len() {
        let message = "`entity` has an entity type more than once";
        return Err(bad_request(message.to_owned()));
    }
    for name in &body.remove {
        name.parse::<QuotaKind>().map_err(bad_request)?;
    }
    let set = body.set.iter();
    let set = set.map(|(name, value)| (name.as_str(), Some(*value)));
    let removed = body.remove.iter().map(|name| (name.as_str(), None));
    let values = set.chain(removed).collect();
    Ok(QuotaAlteration { entity, values })
}
