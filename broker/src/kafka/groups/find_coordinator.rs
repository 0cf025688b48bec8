//! `FindCoordinator` (10): which broker a group or a transactional id belongs to. The first question makes the
//! topic that holds them all.

use futures_util::future::join_all;
use trimaran_types::{BrokerId, KafkaError};

use crate::coordination::Coordinator;
use crate::http::Service;
use crate::kafka::metadata::{kafka_address, number};
use crate::kafka::{Answer, Context, Malformed, Reader, Refused, Request, Writer, told};

/// The first version that asks for several at once.
const SEVERAL_FROM: i16 = 4;

/// What a key stands for (`CoordinatorType`).
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// A broker's id, host and port.
type Place = (i32, String, u16);

pub(crate) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let (version, (kind, keys)) = (request.version, request.read(read)?);
    let found = join_all(keys.iter().map(|key| find(context, kind, key))).await;
    if version >= 1 {
        reply.i32(0);
    }
    if version >= SEVERAL_FROM {
        reply.structs(keys.iter().zip(&found), |reply, (key, found)| {
            reply.string(key);
            write_place(reply, found);
            let (code, message) = told(found);
            reply.i16(code);
            reply.nullable_string(message);
        });
    } else if let Some(found) = found.first() {
        let (code, message) = told(found);
        reply.i16(code);
        if version >= 1 {
            reply.nullable_string(message);
        }
        write_place(reply, found);
    }
    reply.tags();
    Ok(())
}

fn read(body: &mut Reader, version: i16) -> Result<(i8, Vec<String>), Malformed> {
    let mut keys = Vec::new();
    if version < SEVERAL_FROM {
        keys.push(body.string()?);
    }
    let kind = if version >= 1 { body.i8()? } else { GROUP };
    if version >= SEVERAL_FROM {
        keys = body.array(Reader::string)?;
    }
    Ok((kind, keys))
}

fn write_place(reply: &mut Writer, found: &Result<Place, Refused>) {
    let (id, host, port) = match found {
        Ok((id, host, port)) => (*id, host.as_str(), i32::from(*port)),
        Err(_) => (-1, "", -1),
    };
    reply.i32(id);
    reply.string(host);
    reply.i32(port);
}

async fn find(context: &Context, kind: i8, key: &str) -> Result<Place, Refused> {
    let service = &context.service;
    let broker = match kind {
        GROUP => broker_of(service, service.groups().find(key).await?),
        TRANSACTION => broker_of(service, service.transactions().find(key).await?),
        _ => {
            let message = format!(
                "coordinator type {kind} is unknown: expected 0 (group) or 1 (transaction)"
            );
            return Err(Refused::new(KafkaError::InvalidRequest, message));
        }
    };
    let image = service.image();
    let address = image.brokers.get(broker).and_then(kafka_address);
    let (host, port) = address.ok_or_else(|| {
        let message = format!("the coordinator, broker {broker}, is not in service");
        Refused::new(KafkaError::CoordinatorNotAvailable, message)
    })?;
    Ok((number(broker), host.to_owned(), port))
}

fn broker_of<S>(service: &Service, coordinator: Coordinator<S>) -> BrokerId {
    match coordinator {
        Coordinator::Here(_) => service.broker_id(),
        Coordinator::There { broker_id, .. } => broker_id,
    }
}
