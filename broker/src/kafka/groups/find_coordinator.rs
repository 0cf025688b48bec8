//! `FindCoordinator` (10): returns the coordinator of a group or transactional id. The first
//! request creates the internal topic that stores the coordinator state.

use futures_util::future::join_all;
use trimaran_kafka_wire::groups::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use trimaran_types::KafkaError;

use crate::kafka::error::error_fields;
use crate::kafka::fields::{kafka_address, wire_broker_id};
use crate::kafka::{Context, Request, ResponseError};
use crate::ops::groups::CoordinatorKind;
use crate::ops::{Ops, RequestContext};

/// The first version that can look up several keys in one request.
const FIRST_BATCHED_VERSION: i16 = 4;

/// Kafka's ids for the key type (`CoordinatorType`).
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

pub(super) async fn handle(
    context: &Context,
    request: Request<FindCoordinatorRequest>,
) -> FindCoordinatorResponse {
    let (caller, body) = (&request.context, request.body);
    let key_type = body.key_type;
    let look_up = |key| look_up(&context.ops, caller, key_type, key);
    if request.version >= FIRST_BATCHED_VERSION {
        return FindCoordinatorResponse {
            coordinators: join_all(body.coordinator_keys.into_iter().map(look_up)).await,
            ..Default::default()
        };
    }
    let coordinator = look_up(body.key).await;
    FindCoordinatorResponse {
        error_code: coordinator.error_code,
        error_message: coordinator.error_message,
        node_id: coordinator.node_id,
        host: coordinator.host,
        port: coordinator.port,
        ..Default::default()
    }
}

async fn look_up(ops: &Ops, caller: &RequestContext, key_type: i8, key: String) -> Coordinator {
    let endpoint = find_endpoint(ops, caller, key_type, &key).await;
    let (error_code, error_message) = error_fields(&endpoint);
    let (node_id, host, port) = endpoint.unwrap_or((-1, String::new(), -1));
    Coordinator {
        key,
        node_id,
        host,
        port,
        error_code,
        error_message,
    }
}

/// Returns the coordinator's broker id, host and port.
async fn find_endpoint(
    ops: &Ops,
    caller: &RequestContext,
    key_type: i8,
    key: &str,
) -> Result<(i32, String, i32), ResponseError> {
    let kind = match key_type {
        GROUP => CoordinatorKind::Group,
        TRANSACTION => CoordinatorKind::Transaction,
        _ => {
            let message = format!(
                "coordinator type {key_type} is unknown: expected 0 (group) or 1 (transaction)"
            );
            return Err(ResponseError::new(KafkaError::InvalidRequest, message));
        }
    };
    let coordinator = ops.find_coordinator(caller, kind, key).await?;
    let broker = coordinator.broker_id;
    let address = coordinator.registration.as_ref().and_then(kafka_address);
    let (host, port) = address.ok_or_else(|| {
        let message = format!("the coordinator, broker {broker}, is not in service");
        ResponseError::new(KafkaError::CoordinatorNotAvailable, message)
    })?;
    Ok((wire_broker_id(broker), host.to_owned(), port.into()))
}
