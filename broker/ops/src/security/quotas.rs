//! Lists and changes client quotas. A quota that the broker does not enforce is rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde_json::json;
use trimaran_api::controller::{QuotaChange, SecurityChanges};
use trimaran_api::rest::security::{QuotaData, QuotaEntityPart, QuotaEntityType};
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaKind, QuotaValue};
use trimaran_types::KafkaError;

use super::SecurityOps;
use crate::{OpError, OpResult, RequestContext};

/// An entity as a client names it: the name for each entity type, or `None` for the type's default.
pub type EntityParts<'a> = BTreeMap<&'a str, Option<&'a str>>;

/// A client's changes to the quotas of one entity, before validation.
#[derive(Debug, Clone)]
pub struct QuotaAlteration<'a> {
    pub entity: EntityParts<'a>,
    /// The new limits by quota name. `None` removes the quota.
    pub values: Vec<(&'a str, Option<f64>)>,
}

impl SecurityOps {
    /// Returns the quotas of the entities that `is_selected` accepts.
    ///
    /// # Errors
    /// Fails without `DescribeConfigs` on the cluster.
    pub fn describe_quotas(
        &self,
        context: &RequestContext,
        is_selected: impl Fn(&QuotaEntity) -> bool,
    ) -> OpResult<Vec<QuotaData>> {
        let access = self.authorizer.access(context);
        access.require(Operation::DescribeConfigs, Resource::CLUSTER)?;
        let image = self.metadata.image();
        let selected = image.quotas.iter().filter(|(it, _)| is_selected(it));
        let described = selected.map(|(entity, values)| {
            let values = values.iter().map(|(kind, value)| (*kind, *value));
            quota_data(entity, values)
        });
        Ok(described.collect())
    }

    /// Applies the valid alterations, and returns one result for each distinct entity. An entity that
    /// appears twice is an error, and stays unchanged.
    ///
    /// # Errors
    /// Fails without `AlterConfigs` on the cluster.
    pub async fn alter_quotas<'a>(
        &self,
        context: &RequestContext,
        alterations: Vec<QuotaAlteration<'a>>,
        validate_only: bool,
    ) -> OpResult<BTreeMap<EntityParts<'a>, OpResult<()>>> {
        let access = self.authorizer.access(context);
        access.require(Operation::AlterConfigs, Resource::CLUSTER)?;
        let mut validated = BTreeMap::new();
        for alteration in alterations {
            let change = if validated.contains_key(&alteration.entity) {
                Err(invalid("the request names this entity more than once"))
            } else {
                to_change(&alteration)
            };
            validated.insert(alteration.entity, change);
        }
        let committed = if validate_only {
            Ok(())
        } else {
            let valid = validated.values().flatten().cloned().collect();
            self.commit_quotas(context, valid).await
        };
        let results = validated.into_iter();
        let results = results.map(|(entity, change)| (entity, change.and(committed.clone())));
        Ok(results.collect())
    }

    /// Changes the quotas of one entity, and returns its resulting quotas. A caller who is denied
    /// `DescribeConfigs` sees only those that it has set.
    ///
    /// # Errors
    /// Fails without `AlterConfigs` on the cluster, if the alteration is invalid, or if the
    /// controllers fail.
    pub async fn alter_entity_quotas(
        &self,
        context: &RequestContext,
        alteration: &QuotaAlteration<'_>,
    ) -> OpResult<QuotaData> {
        let access = self.authorizer.access(context);
        access.require(Operation::AlterConfigs, Resource::CLUSTER)?;
        let may_describe = access.is_visible(Operation::DescribeConfigs, Resource::CLUSTER);
        let change = to_change(alteration)?;
        self.commit_quotas(context, vec![change.clone()]).await?;
        let image = self.metadata.image();
        let values = QuotaKind::ALL.into_iter().filter_map(|kind| {
            let value = match change.values.iter().find(|(changed, _)| *changed == kind) {
                Some((_, value)) => *value,
                None if may_describe => image.quotas.get(&change.entity, kind),
                None => None,
            };
            Some((kind, value?))
        });
        Ok(quota_data(&change.entity, values))
    }

    async fn commit_quotas(
        &self,
        context: &RequestContext,
        mut quotas: Vec<QuotaChange>,
    ) -> OpResult<()> {
        quotas.retain(|change| !change.values.is_empty());
        if quotas.is_empty() {
            return Ok(());
        }
        let changes = SecurityChanges {
            quotas,
            ..SecurityChanges::default()
        };
        let result = self.commit_security_changes(context, &changes).await;
        for QuotaChange { entity, values } in &changes.quotas {
            let values: BTreeMap<_, _> = values.iter().copied().collect();
            let details = json!({ "entity": entity, "values": values });
            self.authorizer.audit_change(
                context,
                "alter_quotas",
                Resource::CLUSTER,
                details,
                &result,
            );
        }
        result.map(drop)
    }
}

/// Validates an alteration. As in Kafka, removing a quota that the entity cannot have is no error.
fn to_change(alteration: &QuotaAlteration<'_>) -> OpResult<QuotaChange> {
    let entity = to_entity(&alteration.entity)?;
    let (mut names, mut values) = (BTreeSet::new(), Vec::new());
    for &(name, value) in &alteration.values {
        if !names.insert(name) {
            let name = &name[..name.floor_char_boundary(100)];
            return Err(invalid(format!("the quota {name:?} appears twice")));
        }
        let kind = name.parse::<QuotaKind>();
        if let Some(value) = value {
            let kind = kind.map_err(invalid)?;
            let value = QuotaValue::try_from(value);
            let value = value.map_err(|cause| invalid(format!("invalid {kind}: {cause}")))?;
            entity.validate_quota(kind, Some(value)).map_err(invalid)?;
            values.push((kind, Some(value)));
        } else if let Ok(kind) = kind
            && entity.validate_quota(kind, None).is_ok()
        {
            values.push((kind, None));
        }
    }
    Ok(QuotaChange { entity, values })
}

fn to_entity(parts: &EntityParts<'_>) -> OpResult<QuotaEntity> {
    let mut entity = QuotaEntity::default();
    for (&entity_type, &name) in parts {
        let part = match QuotaEntityType::from_name(entity_type) {
            Some(QuotaEntityType::User) => &mut entity.user,
            Some(QuotaEntityType::ClientId) => &mut entity.client_id,
            Some(QuotaEntityType::Ip) => &mut entity.ip,
            None => return Err(invalid("the entity type must be user, client-id or ip")),
        };
        *part = Some(match name {
            None => EntityName::Default,
            Some("") => {
                let message = format!("the {entity_type} is empty; use null for the default");
                return Err(invalid(message));
            }
            Some(name) => EntityName::Named(name.to_owned()),
        });
    }
    entity.validate().map_err(invalid)?;
    Ok(entity)
}

fn quota_data(
    entity: &QuotaEntity,
    values: impl Iterator<Item = (QuotaKind, QuotaValue)>,
) -> QuotaData {
    let parts = [
        (QuotaEntityType::User, &entity.user),
        (QuotaEntityType::ClientId, &entity.client_id),
        (QuotaEntityType::Ip, &entity.ip),
    ];
    let parts = parts.into_iter().filter_map(|(entity_type, name)| {
        let entity_name = match name.as_ref()? {
            EntityName::Default => None,
            EntityName::Named(name) => Some(name.clone()),
        };
        Some(QuotaEntityPart {
            entity_type,
            entity_name,
        })
    });
    let values = values.map(|(kind, value)| (kind.name().to_owned(), value.get()));
    QuotaData {
        entity: parts.collect(),
        values: values.collect(),
    }
}

fn invalid(cause: impl Display) -> OpError {
    OpError::new(KafkaError::InvalidRequest, cause.to_string())
}
