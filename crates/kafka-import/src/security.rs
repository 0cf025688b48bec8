//! Converts Kafka's SCRAM users, ACLs and quotas into metadata records.

use std::collections::BTreeSet;

use trimaran_metadata::record::{
    AccessControlEntry, ClientQuota, FeatureLevel, UserScramCredential,
};
use trimaran_metadata::{MetadataRecord, MetadataVersion};
use trimaran_security::quota::{EntityName, QuotaEntity, QuotaValue};

use crate::kraft::{KafkaMetadata, KafkaQuotaEntity};
use crate::report::ImportReport;

/// Returns the records, and adds their numbers and what has none to `report`.
pub(crate) fn convert(metadata: &KafkaMetadata, report: &mut ImportReport) -> Vec<MetadataRecord> {
    let acls: BTreeSet<_> = metadata.acls.values().cloned().collect();
    report.acls = acls.len();
    let mut records: Vec<MetadataRecord> = Vec::new();
    // Without ACLs, only the configuration tells whether Kafka had an authoriser. With some, the cluster
    // enforces them wherever clients log in.
    if acls.is_empty() {
        let feature = FeatureLevel {
            level_12_at: None,
            name: MetadataVersion::OPTIONAL_AUTHORIZER.to_owned(),
            level: 1,
            origin: None,
        };
        records.push(feature.into());
    }
    records.extend(
        acls.into_iter()
            .map(|acl| MetadataRecord::from(AccessControlEntry { acl })),
    );
    let users: BTreeSet<_> = metadata.credentials.keys().map(|(name, _)| name).collect();
    report.users = users.len();
    for ((name, mechanism), credential) in &metadata.credentials {
        let user = UserScramCredential {
            name: name.clone(),
            mechanism: *mechanism,
            credential: credential.clone(),
        };
        records.push(user.into());
    }
    for ((entity, name), value) in &metadata.quotas {
        match convert_quota(entity, name, *value) {
            Ok(quota) => {
                records.push(quota.into());
                report.quotas += 1;
            }
            Err(cause) => report
                .skipped
                .push(format!("the quota {name} of {entity:?}: {cause}")),
        }
    }
    if !metadata.delegation_tokens.is_empty() {
        let count = metadata.delegation_tokens.len();
        report.skipped.push(format!(
            "delegation tokens ({count}): create new ones after the import"
        ));
    }
    records
}

fn convert_quota(parts: &KafkaQuotaEntity, name: &str, value: f64) -> Result<ClientQuota, String> {
    let mut entity = QuotaEntity::default();
    for (kind, name) in parts {
        let part = match kind.as_str() {
            "user" => &mut entity.user,
            "client-id" => &mut entity.client_id,
            "ip" => &mut entity.ip,
            _ => return Err(format!("the entity type {kind} is unknown")),
        };
        *part = Some(name.clone().map_or(EntityName::Default, EntityName::Named));
    }
    let kind = name.parse()?;
    let value = Some(QuotaValue::try_from(value).map_err(|it| it.to_string())?);
    entity
        .validate_quota(kind, value)
        .map_err(|it| it.to_string())?;
    Ok(ClientQuota {
        entity,
        kind,
        value,
    })
}
