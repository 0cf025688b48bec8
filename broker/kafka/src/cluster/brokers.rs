//! `DescribeCluster` (60) returns the cluster id and the brokers, and `UnregisterBroker` (64)
//! permanently removes a broker's registration.

use trimaran_kafka_admin::cluster::{
    BROKERS, check_endpoint_type, error_response, parse_unregistration,
};
use trimaran_kafka_wire::cluster::describe_cluster::{
    Broker, DescribeClusterRequest, DescribeClusterResponse,
};
use trimaran_kafka_wire::cluster::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use trimaran_security::acl::Operation;

use super::{BrokerAddresses, reject_if_denied};
use crate::error::error_fields;
use crate::fields::{operations_if, wire_broker_id};
use crate::{Context, Request, ResponseError};

pub(super) async fn describe_cluster(
    context: &Context,
    request: Request<DescribeClusterRequest>,
) -> DescribeClusterResponse {
    let body = &request.body;
    if let Err(failure) = check_endpoint_type(body.endpoint_type, BROKERS) {
        return error_response(failure);
    }
    let registrations = context.ops.cluster.list_brokers(&request.context);
    let listed = (registrations.iter()).filter(|it| body.include_fenced_brokers || !it.fenced);
    let addresses = BrokerAddresses::of(&request.context);
    let brokers = listed.filter_map(|broker| {
        let (host, port) = addresses.registered(broker)?;
        Some(Broker {
            broker_id: wire_broker_id(broker.broker_id),
            host: host.to_owned(),
            port: port.into(),
            rack: broker.rack.clone(),
            is_fenced: broker.fenced,
        })
    });
    let brokers: Vec<Broker> = brokers.collect();
    // Every broker forwards requests to the controllers, so this one names itself if it is listed.
    let own_id = wire_broker_id(context.ops.metadata.broker_id());
    let is_listed = brokers.iter().any(|broker| broker.broker_id == own_id);
    DescribeClusterResponse {
        cluster_id: context.ops.metadata.cluster_id().to_string(),
        controller_id: if is_listed { own_id } else { -1 },
        brokers,
        cluster_authorized_operations: operations_if(
            body.include_cluster_authorized_operations,
            context.ops.cluster.cluster_operations(&request.context),
        ),
        ..Default::default()
    }
}

pub(super) async fn unregister(
    context: &Context,
    request: Request<UnregisterBrokerRequest>,
) -> UnregisterBrokerResponse {
    let (error_code, error_message) = error_fields(&remove_broker(context, &request).await);
    UnregisterBrokerResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

async fn remove_broker(
    context: &Context,
    request: &Request<UnregisterBrokerRequest>,
) -> Result<(), ResponseError> {
    reject_if_denied(context, request, Operation::Alter)?;
    let change = parse_unregistration(&request.body)?;
    context
        .ops
        .cluster
        .remove_broker(&request.context, &change)
        .await?;
    Ok(())
}
