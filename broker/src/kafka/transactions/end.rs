//! `EndTxn` (26): a producer commits or aborts its transaction. It is answered when that is decided; the
//! partitions learn of it right after.

use trimaran_coordinator::{EndTransaction, ProducerIdentity, Protocol};
use trimaran_records::TransactionEnd;
use trimaran_types::KafkaError;

use super::{as_known_before, connection_id, coordinator, read_identity, with_producer_id};
use crate::kafka::{Answer, Context, Request, Writer, code};

/// The first version whose senders go on in a new epoch (KIP-890).
const EPOCH_EACH_FROM: i16 = 5;

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, body) = (request.version, &mut request.body);
    let (id, sender, commits) = (body.string()?, read_identity(body)?, body.bool()?);
    body.tags()?;
    let ended = end(context, version, &id, sender, commits).await;
    let ended = ended.map_err(|error| as_known_before(error, version >= 2));
    reply.i32(0);
    reply.i16(code(&ended));
    if version >= EPOCH_EACH_FROM {
        reply.i64(ended.map_or(-1, |next| next.producer.0));
        reply.i16(ended.map_or(-1, |next| next.epoch.0));
    }
    reply.tags();
    Ok(())
}

async fn end(
    context: &Context,
    version: i16,
    id: &str,
    sender: ProducerIdentity,
    commits: bool,
) -> Result<ProducerIdentity, KafkaError> {
    let (id, handle) = coordinator(context, id)?;
    let request = EndTransaction {
        id,
        sender,
        end: match commits {
            true => TransactionEnd::Commit,
            false => TransactionEnd::Abort,
        },
        protocol: match version >= EPOCH_EACH_FROM {
            true => Protocol::EPOCH_EACH,
            false => Protocol(1),
        },
    };
    let connection = connection_id(context);
    with_producer_id(context, &handle, move |shard, fresh| {
        shard.end(connection, &request, fresh)
    })
    .await
}
