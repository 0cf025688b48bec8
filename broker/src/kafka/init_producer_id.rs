//! `InitProducerId` (22): an id for an idempotent producer, by which the logs know what it repeats; and for one
//! that writes in transactions, whoever had its transactional id before being fenced.

use trimaran_coordinator::{Initialize, ProducerIdentity};
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use super::transactions::{as_known_before, coordinator, read_identity, with_producer_id};
use super::{Answer, Context, Malformed, Reader, Request, Writer, code};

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

fn read(body: &mut Reader, version: i16) -> Result<InitProducerId, Malformed> {
    Ok(InitProducerId {
        transactional_id: body.nullable_string()?,
        timeout_ms: body.i32()?,
        current: match version {
            3.. => read_identity(body)?,
            _ => NO_PRODUCER,
        },
    })
}

pub(super) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let given = initialize(context, request.read(read)?).await;
    let given = given.map_err(|error| as_known_before(error, request.version >= 4));
    reply.i32(0);
    reply.i16(code(&given));
    reply.i64(given.map_or(-1, |given| given.producer.0));
    reply.i16(given.map_or(-1, |given| given.epoch.0));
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
        let (producer, epoch) = (draw(context).await?, ProducerEpoch(0));
        return Ok(ProducerIdentity { producer, epoch });
    };
    let (id, handle) = coordinator(context, transactional_id)?;
    let request = Initialize {
        id,
        timeout_ms: request.timeout_ms,
        current: has_id.then_some(request.current),
    };
    let given = with_producer_id(context, &handle, move |shard, fresh| {
        shard.initialize(&request, fresh)
    });
    given.await
}

async fn draw(context: &Context) -> Result<ProducerId, KafkaError> {
    context.service.draw_producer_id().await.map_err(|error| {
        tracing::warn!(
            %error,
            "the controllers gave no producer ids; idempotent producers ask again"
        );
        // What Kafka says while it has none: every client asks again.
        KafkaError::CoordinatorLoadInProgress
    })
}
