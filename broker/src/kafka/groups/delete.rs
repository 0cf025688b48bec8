//! `DeleteGroups` (42): deletes empty groups. Each group succeeds or fails independently.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use trimaran_types::KafkaError;

use crate::kafka::group_coordinator::coordinator_allowing_empty_id;
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer, error_code};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let mut names = request.read(|body, _| body.array(Reader::string))?;
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    let deleted = join_all(names.iter().map(|name| delete(context, name))).await;
    reply.i32(0);
    reply.structs(names.iter().zip(&deleted), |reply, (name, deleted)| {
        reply.string(name);
        reply.i16(error_code(deleted));
    });
    reply.tags();
    Ok(())
}

async fn delete(context: &Context, name: &str) -> Result<(), KafkaError> {
    let (group, coordinator_handle) = coordinator_allowing_empty_id(context, name)?;
    let deleted = coordinator_handle.call(move |shard| shard.delete_group(&group));
    deleted.await.map_err(|error| error.to_admin_error())
}
