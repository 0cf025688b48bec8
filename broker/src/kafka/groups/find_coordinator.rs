//! `FindCoordinator` (10): returns the coordinator of a group or transactional id. The first
//! request creates the internal topic that stores the coordinator state.

use futures_util::future::join_all;
use trimaran_types::{BrokerId, KafkaError};

use crate::coordinators::runtime::CoordinatorLocation;
use crate::kafka::brokers::{kafka_address, wire_broker_id};
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};
use crate::ops::Ops;

/// The first version that can look up several keys in one request.
const FIRST_BATCHED_VERSION: i16 = 4;

/// Kafka's ids for the key type (`CoordinatorType`).
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// A broker's id, host and port.
type Endpoint = (i32, String, u16);

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, (key_type, keys)) = (request.version, request.read(read_request)?);
    let results = join_all(
        keys.iter()
            .map(|key| find_coordinator(context, key_type, key)),
    )
    .await;
    if version >= 1 {
        reply.i32(0);
    }
    if version >= FIRST_BATCHED_VERSION {
        reply.structs(keys.iter().zip(&results), |reply, (key, result)| {
            reply.string(key);
            write_endpoint(reply, result);
            let (code, message) = error_code_and_message(result);
            reply.i16(code);
            reply.nullable_string(message);
        });
    } else if let Some(result) = results.first() {
        let (code, message) = error_code_and_message(result);
        reply.i16(code);
        if version >= 1 {
            reply.nullable_string(message);
        }
        write_endpoint(reply, result);
    }
    reply.tags();
    Ok(())
}

fn read_request(body: &mut Reader, version: i16) -> Result<(i8, Vec<String>), DecodeError> {
    let mut keys = Vec::new();
    if version < FIRST_BATCHED_VERSION {
        keys.push(body.string()?);
    }
    let key_type = if version >= 1 { body.i8()? } else { GROUP };
    if version >= FIRST_BATCHED_VERSION {
        keys = body.array(Reader::string)?;
    }
    Ok((key_type, keys))
}

fn write_endpoint(reply: &mut Writer, result: &Result<Endpoint, ResponseError>) {
    let (id, host, port) = match result {
        Ok((id, host, port)) => (*id, host.as_str(), i32::from(*port)),
        Err(_) => (-1, "", -1),
    };
    reply.i32(id);
    reply.string(host);
    reply.i32(port);
}

async fn find_coordinator(
    context: &Context,
    key_type: i8,
    key: &str,
) -> Result<Endpoint, ResponseError> {
    let service = &context.ops;
    let broker = match key_type {
        GROUP => coordinator_broker_id(service, service.groups().find(key).await?),
        TRANSACTION => coordinator_broker_id(service, service.transactions().find(key).await?),
        _ => {
            let message = format!(
                "coordinator type {key_type} is unknown: expected 0 (group) or 1 (transaction)"
            );
            return Err(ResponseError::new(KafkaError::InvalidRequest, message));
        }
    };
    let image = service.image();
    let address = image.brokers.get(broker).and_then(kafka_address);
    let (host, port) = address.ok_or_else(|| {
        let message = format!("the coordinator, broker {broker}, is not in service");
        ResponseError::new(KafkaError::CoordinatorNotAvailable, message)
    })?;
    Ok((wire_broker_id(broker), host.to_owned(), port))
}

fn coordinator_broker_id<S>(service: &Ops, coordinator: CoordinatorLocation<S>) -> BrokerId {
    match coordinator {
        CoordinatorLocation::Local(_) => service.broker_id(),
        CoordinatorLocation::Remote { broker_id, .. } => broker_id,
    }
}
