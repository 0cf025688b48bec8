//! `EndTxn` (26): commits or aborts a transaction. The response is sent once the outcome is
//! decided, and the markers are written to the partitions afterwards.

use trimaran_coordinator::{EndTransaction, ProducerIdentity, TransactionVersion};
use trimaran_records::TransactionEnd;
use trimaran_types::KafkaError;

use super::{
    connection_id, downgrade_fenced_error, local_coordinator, read_identity, with_producer_id,
};
use crate::kafka::{Context, HandlerResult, Request, Writer, error_code};

/// The first version in which every transaction bumps the producer epoch (KIP-890).
const EPOCH_BUMP_FROM: i16 = 5;

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let (id, sender, commits) = (body.string()?, read_identity(body)?, body.bool()?);
    body.tags()?;
    let ended = end_transaction(context, version, &id, sender, commits).await;
    let ended = ended.map_err(|error| downgrade_fenced_error(error, version >= 2));
    reply.i32(0);
    reply.i16(error_code(&ended));
    if version >= EPOCH_BUMP_FROM {
        reply.i64(ended.map_or(-1, |next| next.producer.0));
        reply.i16(ended.map_or(-1, |next| next.epoch.0));
    }
    reply.tags();
    Ok(())
}

async fn end_transaction(
    context: &Context,
    version: i16,
    id: &str,
    sender: ProducerIdentity,
    commits: bool,
) -> Result<ProducerIdentity, KafkaError> {
    let (id, coordinator_handle) = local_coordinator(context, id)?;
    let request = EndTransaction {
        id,
        sender,
        end: match commits {
            true => TransactionEnd::Commit,
            false => TransactionEnd::Abort,
        },
        protocol: match version >= EPOCH_BUMP_FROM {
            true => TransactionVersion::V2,
            false => TransactionVersion(1),
        },
    };
    let connection = connection_id(context);
    with_producer_id(context, &coordinator_handle, move |shard, fresh| {
        shard.end(connection, &request, fresh)
    })
    .await
}
