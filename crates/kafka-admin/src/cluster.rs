//! `DescribeCluster` (60) and `UnregisterBroker` (64).

use trimaran_api::controller::RemoveBrokerRequest;
use trimaran_kafka_wire::cluster::describe_cluster::DescribeClusterResponse;
use trimaran_kafka_wire::cluster::unregister_broker::UnregisterBrokerRequest;
use trimaran_types::{BrokerId, KafkaError};

use crate::ResponseError;

/// Kafka's `EndpointType` code for brokers.
pub const BROKERS: i8 = 1;
/// Kafka's `EndpointType` code for controllers.
pub const CONTROLLERS: i8 = 2;

/// Checks that a request asks for the nodes of the responding node's type (KIP-919).
///
/// # Errors
/// Fails for the other type, and for an unknown one.
pub fn check_endpoint_type(requested: i8, own: i8) -> Result<(), ResponseError> {
    let (error, message) = match requested {
        _ if requested == own => return Ok(()),
        BROKERS => (
            KafkaError::MismatchedEndpointType,
            "this is a controller; use bootstrap.controllers, or the address of a broker"
                .to_owned(),
        ),
        CONTROLLERS => (
            KafkaError::MismatchedEndpointType,
            "this is a broker; use bootstrap.servers, or the address of a controller".to_owned(),
        ),
        _ => (
            KafkaError::UnsupportedEndpointType,
            format!("unknown endpoint type {requested}; use 1 for brokers or 2 for controllers"),
        ),
    };
    Err(ResponseError::new(error, message))
}

/// Returns the `DescribeCluster` response for a failure.
pub fn error_response(failure: ResponseError) -> DescribeClusterResponse {
    DescribeClusterResponse {
        error_code: failure.error.into(),
        error_message: Some(failure.message),
        ..Default::default()
    }
}

/// Converts an `UnregisterBroker` request.
///
/// # Errors
/// Returns `BROKER_ID_NOT_REGISTERED` for a negative id.
pub fn parse_unregistration(
    request: &UnregisterBrokerRequest,
) -> Result<RemoveBrokerRequest, ResponseError> {
    let id = request.broker_id;
    let broker_id = u32::try_from(id).map(BrokerId).map_err(|_| {
        let message = format!("broker {id} is not registered");
        ResponseError::new(KafkaError::BrokerIdNotRegistered, message)
    })?;
    Ok(RemoveBrokerRequest { broker_id })
}
