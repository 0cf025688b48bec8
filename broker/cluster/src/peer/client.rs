//! [`PeerClient`]: sends requests to the inter-node listeners of other brokers.

use std::time::Duration;

use http::HeaderValue;
use serde::de::DeserializeOwned;
use trimaran_api::headers;
use trimaran_api::rpc::{CallError, Connector, Request, Response};
use trimaran_metadata::BrokerRegistration;
use trimaran_transport::Upgraded;
use trimaran_types::{BrokerId, ClusterId, KafkaError};

/// How long to wait for the other broker to accept a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// A broker that does not respond to a best-effort query within this time is treated as having no data.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The client for all requests to other brokers. Each request names the cluster and the broker that it
/// is meant for, so that any other process at the address rejects it. With TLS, the request is sent only
/// to the holder of that broker's certificate. Clones share their connections.
#[derive(Debug, Clone)]
pub struct PeerClient {
    connector: Connector,
    cluster_id: HeaderValue,
}

impl PeerClient {
    /// Creates a client for the brokers of the cluster `cluster_id`.
    pub fn new(connector: Connector, cluster_id: ClusterId) -> Self {
        let cluster_id = HeaderValue::try_from(cluster_id.to_string());
        Self {
            connector,
            cluster_id: cluster_id.expect("a cluster id is printed as base64"),
        }
    }

    /// Returns a client with its own connections for the requests that this broker forwards. They cannot
    /// take the file descriptors that replication needs.
    #[must_use]
    pub fn for_clients(&self) -> Self {
        Self {
            connector: self.connector.clone().for_clients(),
            cluster_id: self.cluster_id.clone(),
        }
    }

    /// Sends one request to `broker_id` at `address`, and decodes the response.
    ///
    /// # Errors
    /// Returns the broker's rejection, or the reason why no valid response arrived.
    pub async fn call<T: DeserializeOwned>(
        &self,
        broker_id: BrokerId,
        address: &str,
        request: Request,
    ) -> Result<T, CallError> {
        let request = self.identify(request, broker_id);
        let result = request.call(&self.connector, address).await;
        result.map_err(|error| classify_error(error, address))
    }

    /// Sends one request, and returns a successful response with its body unread.
    ///
    /// # Errors
    /// Returns the broker's rejection, or the reason why no response arrived.
    pub async fn send(
        &self,
        broker_id: BrokerId,
        address: &str,
        request: Request,
    ) -> Result<Response, CallError> {
        let request = self.identify(request, broker_id);
        let result = request.send(&self.connector, address).await;
        result.map_err(|error| classify_error(error, address))
    }

    /// Sends `GET path` to `broker`, for data that the caller can do without. Returns `None` if the
    /// request fails.
    pub async fn query<T: DeserializeOwned>(
        &self,
        broker: &BrokerRegistration,
        path: &str,
    ) -> Option<T> {
        let (id, request) = (broker.broker_id, Request::get(path).timeout(QUERY_TIMEOUT));
        let response = self.call(id, &broker.inter_node_address, request).await;
        response
            .inspect_err(
                |error| tracing::debug!(broker = %id, path, %error, "failed to query broker"),
            )
            .ok()
    }

    /// Opens a stream by upgrading a request for `path` to `protocol`.
    ///
    /// # Errors
    /// Fails if the broker is unreachable, rejects the upgrade or does not respond in time. In all
    /// cases, no frame has been sent.
    pub(super) async fn open_stream(
        &self,
        broker_id: BrokerId,
        address: &str,
        path: &str,
        protocol: &'static str,
    ) -> Result<Upgraded, CallError> {
        let request = self.identify(Request::get(path).timeout(OPEN_TIMEOUT), broker_id);
        let result = request.upgrade(&self.connector, address, protocol).await;
        result.map_err(|error| classify_error(error, address))
    }

    fn identify(&self, request: Request, broker_id: BrokerId) -> Request {
        request
            .header(headers::CLUSTER_ID, self.cluster_id.clone())
            .header(headers::TARGET_NODE, format!("broker-{broker_id}"))
            .header(headers::FORWARDED, HeaderValue::from_static("1"))
    }
}

/// Treats a rejection by another node at the broker's address like a failed connection, as it is with
/// TLS. The broker has not seen the request, and its name may soon resolve to its new address.
fn classify_error(error: CallError, address: &str) -> CallError {
    match error {
        CallError::Refused(rejection)
            if rejection.body.kafka_error == Some(KafkaError::InconsistentClusterId) =>
        {
            CallError::Unreachable {
                address: address.to_owned(),
                cause: rejection.body.message,
            }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::ApiError;

    use super::*;

    #[test]
    fn only_a_rejection_by_another_node_counts_as_unreachable() {
        let rejection = |code| CallError::Refused(ApiError::kafka(code, "this is broker-2"));
        let expected = CallError::Unreachable {
            address: "b1:8083".to_owned(),
            cause: "this is broker-2".to_owned(),
        };
        let wrong_node = rejection(KafkaError::InconsistentClusterId);
        assert_eq!(classify_error(wrong_node, "b1:8083"), expected);
        let other = rejection(KafkaError::InvalidRequest);
        assert_eq!(classify_error(other.clone(), "b1:8083"), other);
    }
}
