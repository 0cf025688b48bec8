//! [`query_broker`]: a best-effort request to another broker, for data that a response can omit.

use std::time::Duration;

use serde::de::DeserializeOwned;
use trimaran_api::client::call;
use trimaran_api::headers;
use trimaran_metadata::BrokerRegistration;

use super::Ops;

/// A broker that does not respond within this time is treated as having no data.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Sends `GET path` to the inter-node listener of `broker`. Returns `None` if the request fails.
pub(super) async fn query_broker<T: DeserializeOwned>(
    service: &Ops,
    broker: &BrokerRegistration,
    path: &str,
) -> Option<T> {
    let (id, address) = (broker.broker_id, &broker.inter_node_address);
    let http = service.controllers().http();
    let request = http
        .get(format!("http://{address}{path}"))
        .timeout(TIMEOUT)
        .header(headers::CLUSTER_ID, service.cluster_id().to_string())
        .header(headers::TARGET_NODE, format!("broker-{id}"));
    let response = call(request, address).await;
    response
        .inspect_err(|error| tracing::debug!(broker = %id, path, %error, "failed to query broker"))
        .ok()
}
