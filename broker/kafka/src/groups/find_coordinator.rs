//! `FindCoordinator` (10): returns the coordinator of a group or transactional id. The first
//! request creates the internal topic that stores the coordinator state.

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::groups::CoordinatorKind;
use trimaran_broker_ops::{Ops, RequestContext};
use trimaran_kafka_wire::groups::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use trimaran_types::KafkaError;

use crate::cluster::BrokerAddresses;
use crate::error::error_fields;
use crate::fields::wire_broker_id;
use crate::{Context, Request, ResponseError};

/// The first version that can look up several keys in one request.
const FIRST_BATCHED_VERSION: i16 = 4;
/// The first version that knows share groups.
const SHARE_KEYS_FROM: i16 = 6;

/// Kafka's ids for the key type (`CoordinatorType`).
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

pub(super) async fn handle(
    context: &Context,
    request: Request<FindCoordinatorRequest>,
) -> FindCoordinatorResponse {
    let (caller, body) = (&request.context, request.body);
    let kind = coordinator_kind(body.key_type, request.version);
    let look_up = |key| look_up(&context.ops, caller, kind.clone(), key);
    if request.version >= FIRST_BATCHED_VERSION {
        return FindCoordinatorResponse {
            coordinators: join_bounded(body.coordinator_keys.into_iter().map(look_up)).await,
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

fn coordinator_kind(key_type: i8, version: i16) -> Result<CoordinatorKind, ResponseError> {
    match key_type {
        GROUP => Ok(CoordinatorKind::Group),
        TRANSACTION => Ok(CoordinatorKind::Transaction),
        SHARE if version >= SHARE_KEYS_FROM => Ok(CoordinatorKind::Share),
        _ => {
            let message = format!(
                "coordinator type {key_type} is unknown: expected 0 (group) or 1 (transaction)"
            );
            Err(ResponseError::new(KafkaError::InvalidRequest, message))
        }
    }
}

async fn look_up(
    ops: &Ops,
    caller: &RequestContext,
    kind: Result<CoordinatorKind, ResponseError>,
    key: String,
) -> Coordinator {
    let endpoint = match kind {
        Ok(kind) => find_endpoint(ops, caller, kind, &key).await,
        Err(error) => Err(error),
    };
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
    kind: CoordinatorKind,
    key: &str,
) -> Result<(i32, String, i32), ResponseError> {
    let coordinator = ops.groups.find_coordinator(caller, kind, key).await?;
    let broker = coordinator.broker_id;
    let registration = coordinator.registration.as_ref();
    let address = registration.and_then(|it| BrokerAddresses::of(caller).in_service(it));
    let (host, port) = address.ok_or_else(|| {
        let message =
            format!("the coordinator, broker {broker}, is not in service on this listener");
        ResponseError::new(KafkaError::CoordinatorNotAvailable, message)
    })?;
    Ok((wire_broker_id(broker), host.to_owned(), port.into()))
}
