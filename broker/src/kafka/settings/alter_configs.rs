//! `AlterConfigs` (33): replaces all dynamic settings of a resource with those in the request. Old
//! clients have no other way to change settings. Concurrent requests overwrite each other's
//! changes.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::controller::ConfigEntry;
use trimaran_metadata::MetadataImage;

use super::config_resource::{
    ConfigResource, ResolvedResource, check_no_null, check_unique_names, check_unique_resource,
    find_duplicates, write_alter_response,
};
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer};

type RequestedConfigs = Vec<(String, Option<String>)>;

fn read_resource(body: &mut Reader) -> Result<(ConfigResource, RequestedConfigs), DecodeError> {
    let resource = ConfigResource::read(body)?;
    let requested = body.structs(|body| Ok((body.string()?, body.nullable_string()?)))?;
    Ok((resource, requested))
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let body = &mut request.body;
    let (resources, requested): (Vec<_>, Vec<_>) = body.structs(read_resource)?.into_iter().unzip();
    let validate_only = body.bool()?;
    body.tags()?;
    let repeated = find_duplicates(&resources);
    let altered = resources
        .iter()
        .zip(&requested)
        .map(|(resource, requested)| {
            let repeated = &repeated;
            async move {
                check_unique_resource(repeated, resource)?;
                check_unique_names(requested.iter().map(|(name, _)| name.as_str()))?;
                let nulls = requested.iter().filter(|(_, value)| value.is_none());
                check_no_null(nulls.map(|(name, _)| name))?;
                let owner = resource.owner_to_alter(context).await?;
                let entries = entries(&context.ops.image(), &owner, requested);
                owner.alter(context, entries, validate_only).await
            }
        });
    let altered: Vec<Result<(), ResponseError>> = join_all(altered).await;
    write_alter_response(reply, &resources, &altered);
    Ok(())
}

/// Returns the changes that replace the current settings with the requested ones.
fn entries(
    image: &MetadataImage,
    owner: &ResolvedResource,
    requested: &RequestedConfigs,
) -> Vec<ConfigEntry> {
    let unset = |(name, _): (&str, &str)| (name.to_owned(), None);
    let mut entries: BTreeMap<String, Option<String>> = match owner {
        ResolvedResource::Topic(name) => image.configs.topic(name).map(unset).collect(),
        ResolvedResource::Broker(id) => image.configs.broker(*id).map(unset).collect(),
        ResolvedResource::AllBrokers => image.configs.cluster().map(unset).collect(),
    };
    entries.extend(requested.iter().cloned());
    let entries = entries.into_iter();
    entries
        .map(|(name, value)| ConfigEntry { name, value })
        .collect()
}
