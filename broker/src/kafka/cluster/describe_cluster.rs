//! `DescribeCluster` (60): returns the cluster id and the brokers.

use trimaran_types::KafkaError;

use crate::kafka::authorized_operations::{CLUSTER_OPERATIONS, operations_if};
use crate::kafka::brokers::{registered_address, wire_broker_id};
use crate::kafka::{
    Context, DecodeError, HandlerResult, Reader, Request, ResponseError, Writer,
    error_code_and_message,
};

/// Kafka's `EndpointType` codes.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

struct DescribeClusterRequest {
    include_operations: bool,
    endpoint_type: i8,
    include_fenced: bool,
}

fn read_request(body: &mut Reader, version: i16) -> Result<DescribeClusterRequest, DecodeError> {
    Ok(DescribeClusterRequest {
        include_operations: body.bool()?,
        endpoint_type: if version >= 1 { body.i8()? } else { BROKERS },
        include_fenced: version >= 2 && body.bool()?,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let version = request.version;
    let request = request.read(read_request)?;
    let result = check_endpoint_type(request.endpoint_type);
    let image = context.ops.image();
    let brokers = image.brokers.iter();
    let brokers = brokers.filter(|it| result.is_ok() && (request.include_fenced || !it.fenced));
    let brokers: Vec<_> = brokers
        .filter_map(|it| Some((it, registered_address(it)?)))
        .collect();
    let (code, message) = error_code_and_message(&result);
    reply.i32(0);
    reply.i16(code);
    reply.nullable_string(message);
    if version >= 1 {
        reply.i8(BROKERS);
    }
    match result {
        Ok(()) => reply.string(&context.ops.cluster_id().to_string()),
        Err(_) => reply.string(""),
    }
    // Every broker forwards requests to the controllers, so this one names itself if it is listed.
    let own_id = context.ops.broker_id();
    let is_listed = brokers.iter().any(|(it, _)| it.broker_id == own_id);
    reply.i32(if is_listed {
        wire_broker_id(own_id)
    } else {
        -1
    });
    reply.structs(brokers, |reply, (broker, (host, port))| {
        reply.i32(wire_broker_id(broker.broker_id));
        reply.string(host);
        reply.i32(port.into());
        reply.nullable_string(broker.rack.as_deref());
        if version >= 2 {
            reply.bool(broker.fenced);
        }
    });
    let include_operations = request.include_operations && result.is_ok();
    reply.i32(operations_if(include_operations, CLUSTER_OPERATIONS));
    reply.tags();
    Ok(())
}

fn check_endpoint_type(endpoint_type: i8) -> Result<(), ResponseError> {
    match endpoint_type {
        BROKERS => Ok(()),
        CONTROLLERS => Err(ResponseError::new(
            KafkaError::MismatchedEndpointType,
            "this is a broker, and controllers do not serve the Kafka protocol; use bootstrap.servers",
        )),
        _ => Err(ResponseError::new(
            KafkaError::UnsupportedEndpointType,
            format!("unknown endpoint type {endpoint_type}; use 1 for brokers"),
        )),
    }
}
