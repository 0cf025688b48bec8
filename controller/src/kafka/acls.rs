//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31).

use std::sync::Arc;

use trimaran_api::controller::{SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_kafka_admin::ResponseError;
use trimaran_kafka_admin::acls::{self, UnknownAclElement};
use trimaran_kafka_wire::security::create_acls::{CreateAclsRequest, CreateAclsResponse};
use trimaran_kafka_wire::security::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use trimaran_kafka_wire::security::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::acl::AclFilter;
use trimaran_types::KafkaError;

use super::context::{Context, decode};

pub(super) async fn describe(
    context: &Context,
    request: DescribeAclsRequest,
) -> Result<DescribeAclsResponse, UnknownAclElement> {
    let is_selected = acls::parse_selection(request)?;
    let selected = authorize(context).await.map(|image| {
        let selected = image.acls.iter().filter(|acl| is_selected(acl));
        selected.cloned().collect()
    });
    Ok(acls::describe_response(selected))
}

pub(super) async fn create(
    context: &Context,
    request: CreateAclsRequest,
) -> Result<CreateAclsResponse, UnknownAclElement> {
    let items = acls::parse_creations(request)?;
    if let Err(denial) = authorize(context).await {
        return Ok(acls::create_response(vec![Err(denial); items.len()]));
    }
    let items: Vec<_> = items.into_iter().map(|it| acls::validated(it?)).collect();
    let changes = SecurityChanges {
        create_acls: items.iter().flatten().cloned().collect(),
        ..SecurityChanges::default()
    };
    let committed = context.post(paths::SECURITY, changes).await.map(drop);
    let results = items.into_iter().map(|it| it.and(committed.clone()));
    Ok(acls::create_response(results.collect()))
}

pub(super) async fn delete(
    context: &Context,
    request: DeleteAclsRequest,
) -> Result<DeleteAclsResponse, UnknownAclElement> {
    let filters = acls::parse_deletions(request)?;
    let has_subjects = match authorize(context).await {
        Ok(image) => image.metadata_version() >= MetadataVersion::V5,
        Err(denial) => return Ok(acls::delete_response(vec![Err(denial); filters.len()])),
    };
    // Controllers of earlier releases reject the field, and store no ACLs on subjects.
    let sent = filters.iter().flatten().map(|filter| AclFilter {
        kafka_types_only: filter.kafka_types_only && has_subjects,
        ..filter.clone()
    });
    let changes = SecurityChanges {
        delete_acls: sent.collect(),
        ..SecurityChanges::default()
    };
    let committed = context.post(paths::SECURITY, changes).await;
    let committed = committed.and_then(|body| decode::<SecurityChanged>(&body));
    let mut deleted = committed.map(|it| it.deleted_acls.into_iter());
    let results = filters.into_iter().map(|filter| {
        filter?;
        let deleted = deleted.as_mut().map_err(|error| error.clone())?;
        Ok(deleted.next().unwrap_or_default())
    });
    Ok(acls::delete_response(results.collect()))
}

/// Returns the image, unless the caller is denied or the cluster has no authoriser. The first ACL in
/// such a cluster would make its brokers deny clients after their next start.
async fn authorize(context: &Context) -> Result<Arc<MetadataImage>, ResponseError> {
    let (node, _) = context.authorize_on_active().await?;
    let image = node.raft.published().image();
    let is_optional = image.features.level(MetadataVersion::OPTIONAL_AUTHORIZER) > 0;
    if node.config.founds_open_cluster && is_optional && image.acls.is_empty() {
        let message = "this controller's configuration names no authoriser; set \
                       authorizer.class.name, or send the request to a broker that has one";
        return Err(ResponseError::new(KafkaError::SecurityDisabled, message));
    }
    Ok(image)
}
