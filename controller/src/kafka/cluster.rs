//! `DescribeCluster` (60), `UnregisterBroker` (64), `UpdateFeatures` (57), and the features in
//! `ApiVersions`.

use std::net::{IpAddr, SocketAddr};

use trimaran_api::paths;
use trimaran_kafka_admin::cluster::{
    CONTROLLERS, check_endpoint_type, error_response, parse_unregistration,
};
use trimaran_kafka_admin::features::{
    advertised_features, disables_queues, parse_updates, update_response,
};
use trimaran_kafka_admin::quorum::{listener, wire_controller_id};
use trimaran_kafka_admin::{ResponseError, error_fields};
use trimaran_kafka_wire::cluster::describe_cluster::{
    Broker, DescribeClusterRequest, DescribeClusterResponse,
};
use trimaran_kafka_wire::cluster::unregister_broker::{
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use trimaran_kafka_wire::cluster::update_features::{
    UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use trimaran_kafka_wire::connection::api_versions::ApiVersionsResponse;
use trimaran_security::acl::ResourceType;
use trimaran_types::{KafkaError, MetadataOffset};

use super::context::Context;

pub(super) async fn describe(
    context: &Context,
    request: &DescribeClusterRequest,
) -> DescribeClusterResponse {
    try_describe(context, request)
        .await
        .unwrap_or_else(error_response)
}

async fn try_describe(
    context: &Context,
    request: &DescribeClusterRequest,
) -> Result<DescribeClusterResponse, ResponseError> {
    let (node, status) = context.authorize().await?;
    check_endpoint_type(request.endpoint_type, CONTROLLERS)?;
    let controllers = status.voters.iter().map(|voter| {
        let listener = listener(voter);
        Broker {
            broker_id: wire_controller_id(voter.controller_id),
            host: match voter.controller_id == status.observed_by {
                true => reachable_host(listener.host, context.peer.local_address()),
                false => listener.host,
            },
            port: listener.port.into(),
            ..Default::default()
        }
    });
    // Clients wait for an active controller that is in the list, and send their requests there.
    let active = status.leader_id.filter(|id| {
        status.voters.iter().any(|it| it.controller_id == *id)
            && (*id != status.observed_by || node.is_active())
    });
    let operations = ResourceType::Cluster.operations().iter();
    Ok(DescribeClusterResponse {
        endpoint_type: CONTROLLERS,
        cluster_id: status.cluster_id.to_string(),
        controller_id: active.map_or(-1, wire_controller_id),
        brokers: controllers.collect(),
        cluster_authorized_operations: match request.include_cluster_authorized_operations {
            true => operations.fold(0, |bits, it| bits | (1 << it.code())),
            false => i32::MIN,
        },
        ..Default::default()
    })
}

/// Returns this controller's host for a client that has connected to `local`. A sole voter often
/// calls itself `localhost`, which would send a remote client to its own machine.
fn reachable_host(host: String, local: Option<SocketAddr>) -> String {
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
    match local.map(|it| it.ip().to_canonical()) {
        Some(ip) if is_loopback && !ip.is_loopback() => ip.to_string(),
        _ => host,
    }
}

/// Returns the feature fields of `ApiVersions`, if the caller may read them over HTTP too, and this
/// controller knows them. Java's `describeFeatures` repeats the request after its login.
pub(super) fn features(context: &Context) -> Option<ApiVersionsResponse> {
    let node = context.app.node().ok()?;
    let image = node.raft.published().image();
    let is_known = node.is_active() || image.position.next_offset > MetadataOffset::ZERO;
    let is_allowed = context.app.access().is_node_or_super_user(&context.peer);
    (is_known && is_allowed)
        .then(|| advertised_features(image.metadata_version(), image.position.next_offset))
}

pub(super) async fn update_features(
    context: &Context,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let result = apply_updates(context, &request).await;
    update_response(request, result)
}

async fn apply_updates(
    context: &Context,
    request: &UpdateFeaturesRequest,
) -> Result<(), ResponseError> {
    let (node, _) = context.authorize_on_active().await?;
    let current = node.raft.published().image().metadata_version();
    let Some(change) = parse_updates(request, current)? else {
        return Ok(());
    };
    if disables_queues(&change, current) {
        let message = "queues need metadata.version 6, and only brokers know whether there are any; \
                       send this downgrade to a broker";
        return Err(ResponseError::new(KafkaError::FeatureUpdateFailed, message));
    }
    context.post(paths::FEATURES, change).await.map(drop)
}

pub(super) async fn unregister_broker(
    context: &Context,
    request: &UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let result = async {
        context.authorize().await?;
        context
            .post(paths::BROKER_REMOVE, parse_unregistration(request)?)
            .await
    };
    let (error_code, error_message) = error_fields(&result.await);
    UnregisterBrokerResponse {
        error_code,
        error_message,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_client_is_not_sent_to_a_loopback_address() {
        for (host, local, expected) in [
            ("localhost", "192.0.2.1:9093", "192.0.2.1"),
            ("127.0.0.1", "[::ffff:192.0.2.1]:9093", "192.0.2.1"),
            ("localhost", "127.0.0.1:9093", "localhost"),
            ("controller", "192.0.2.1:9093", "controller"),
        ] {
            let reported = reachable_host(host.to_owned(), local.parse().ok());
            assert_eq!(reported, expected);
        }
    }
}
