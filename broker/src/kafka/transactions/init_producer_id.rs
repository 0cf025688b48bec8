//! `InitProducerId` (22): allocates the producer id with which logs detect duplicate batches. For a
//! transactional producer, it also fences the previous owner of the transactional id.

use trimaran_coordinator::{Initialize, ProducerIdentity};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use super::{downgrade_fenced_error, local_coordinator, read_identity, with_producer_id};
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer, error_code};

struct InitProducerId {
    transactional_id: Option<String>,
    timeout_ms: i32,
    current: ProducerIdentity,
}

/// The id and epoch in the request of a producer that has none yet.
const NO_PRODUCER: ProducerIdentity = ProducerIdentity {
    producer: ProducerId(-1),
    epoch: ProducerEpoch(-1),
};

fn read(body: &mut Reader, version: i16) -> Result<InitProducerId, DecodeError> {
    Ok(InitProducerId {
        transactional_id: body.nullable_string()?,
        timeout_ms: body.i32()?,
        current: match version {
            3.. => read_identity(body)?,
            _ => NO_PRODUCER,
        },
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let result = initialize(context, request.read(read)?).await;
    let result = result.map_err(|error| downgrade_fenced_error(error, request.version >= 4));
    reply.i32(0);
    reply.i16(error_code(&result));
    reply.i64(result.map_or(-1, |result| result.producer.0));
    reply.i16(result.map_or(-1, |result| result.epoch.0));
    reply.tags();
    Ok(())
}

async fn initialize(
    context: &Context,
    request: InitProducerId,
) -> Result<ProducerIdentity, KafkaError> {
    let has_id = request.current.producer != NO_PRODUCER.producer;
    if has_id != (request.current.epoch != NO_PRODUCER.epoch) {
        return Err(KafkaError::InvalidRequest);
    }
    let Some(transactional_id) = &request.transactional_id else {
        // An idempotent producer always gets a new id, whatever it had before.
        let (producer, epoch) = (allocate_producer_id(context).await?, ProducerEpoch(0));
        return Ok(ProducerIdentity { producer, epoch });
    };
    let (id, coordinator_handle) = local_coordinator(context, transactional_id)?;
    let request = Initialize {
        id,
        timeout_ms: request.timeout_ms,
        current: has_id.then_some(request.current),
    };
    let result = with_producer_id(
        context,
        &coordinator_handle,
        move |shard, new_producer_id| shard.init_producer_id(&request, new_producer_id),
    );
    result.await
}

async fn allocate_producer_id(context: &Context) -> Result<ProducerId, KafkaError> {
    context.ops.allocate_producer_id().await.map_err(|error| {
        tracing::warn!(
            %error,
            "cannot allocate producer ids from the controllers; idempotent producers will retry"
        );
        // Kafka returns this error while it has no producer ids, and every client retries it.
        KafkaError::CoordinatorLoadInProgress
    })
}
