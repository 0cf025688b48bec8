//! `/v3/clusters/{cluster}/brokers` and `…/brokers/{broker}`.

use axum::http::StatusCode;
use trimaran_api::ApiError;
use trimaran_api::rest::BrokerData;
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::BrokerId;

use super::cluster_request::ClusterPath;
use super::links::Links;
use super::response::{json, list};
use crate::rest::path_params::PathParams;
use crate::rest::{Caller, HttpResult};

/// Lists the brokers in service.
pub(in crate::rest) async fn brokers(request: ClusterPath) -> HttpResult {
    let service = &request.service;
    let image = service.image();
    let active = image.brokers.iter().filter(|broker| broker.is_active());
    let data = active.map(|broker| to_broker_data(service, broker));
    Ok(list(service, ("KafkaBrokerList", "/brokers"), data)?)
}

/// Returns one broker, even if it is not in service, because replicas on a fenced broker link to
/// it.
pub(in crate::rest) async fn broker(request: ClusterPath) -> HttpResult {
    let image = request.service.image();
    let broker = resolve_broker(&image, &request.path)?;
    Ok(json(
        StatusCode::OK,
        &to_broker_data(&request.service, broker),
    )?)
}

/// Returns the registered broker that the path names.
pub(super) fn resolve_broker<'a>(
    image: &'a MetadataImage,
    path: &PathParams,
) -> Result<&'a BrokerRegistration, ApiError> {
    let id = path.at(1).parse().ok().map(BrokerId);
    id.and_then(|id| image.brokers.get(id)).ok_or_else(|| {
        let truncated: String = path.at(1).chars().take(64).collect();
        ApiError::new(404, format!("Broker {truncated} cannot be found."))
    })
}

fn to_broker_data(service: &Caller, broker: &BrokerRegistration) -> BrokerData {
    let links = Links(service);
    let subpath = format!("/brokers/{}", broker.broker_id);
    let (host, port) = match broker.client_address.rsplit_once(':') {
        Some((host, port)) => (Some(host.to_owned()), port.parse().ok()),
        None => (None, None),
    };
    BrokerData {
        kind: "KafkaBroker".to_owned(),
        metadata: links.resource(&subpath, &format!("/broker={}", broker.broker_id)),
        cluster_id: service.cluster_id(),
        broker_id: broker.broker_id,
        host,
        port,
        rack: broker.rack.clone(),
        configs: links.related(&format!("{subpath}/configs")),
        partition_replicas: links.related(&format!("{subpath}/partition-replicas")),
    }
}
