//! `AlterConfigs` (33): what is set becomes what the request says, and nothing else. Old clients know no
//! other way; two of them at once undo each other's changes.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use trimaran_api::controller::ConfigEntry;
use trimaran_metadata::MetadataImage;

use super::config_resource::{
    ConfigResource, Owner, check_names, check_no_null, check_once, repeated, write_altered,
};
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer};

type Wanted = Vec<(String, Option<String>)>;

fn read(body: &mut Reader) -> Result<(ConfigResource, Wanted), Malformed> {
    let resource = ConfigResource::read(body)?;
    let wanted = body.structs(|body| Ok((body.string()?, body.nullable_string()?)))?;
    Ok((resource, wanted))
}

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let body = &mut request.body;
    let (resources, wanted): (Vec<_>, Vec<_>) = body.structs(read)?.into_iter().unzip();
    let validate_only = body.bool()?;
    body.tags()?;
    let repeated = repeated(&resources);
    let altered = resources.iter().zip(&wanted).map(|(resource, wanted)| {
        let repeated = &repeated;
        async move {
            check_once(repeated, resource)?;
            check_names(wanted.iter().map(|(name, _)| name.as_str()))?;
            let nulls = wanted.iter().filter(|(_, value)| value.is_none());
            check_no_null(nulls.map(|(name, _)| name))?;
            let owner = resource.owner_to_alter(context).await?;
            let entries = entries(&context.service.image(), &owner, wanted);
            owner.alter(context, entries, validate_only).await
        }
    });
    let altered: Vec<Result<(), Refused>> = join_all(altered).await;
    write_altered(reply, &resources, &altered);
    Ok(())
}

/// The changes that lead from what is set to what is wanted.
fn entries(image: &MetadataImage, owner: &Owner, wanted: &Wanted) -> Vec<ConfigEntry> {
    let unset = |(name, _): (&str, &str)| (name.to_owned(), None);
    let mut entries: BTreeMap<String, Option<String>> = match owner {
        Owner::Topic(name) => image.configs.topic(name).map(unset).collect(),
        Owner::Broker(id) => image.configs.broker(*id).map(unset).collect(),
        Owner::AllBrokers => image.configs.cluster().map(unset).collect(),
    };
    entries.extend(wanted.iter().cloned());
    let entries = entries.into_iter();
    entries
        .map(|(name, value)| ConfigEntry { name, value })
        .collect()
}
