//! Converts configured node ids into the names that certificates prove.

use axum::http::{HeaderMap, HeaderValue};
use trimaran_api::headers;
use trimaran_transport::{Connector, NodeName};
use trimaran_types::BrokerId;

/// An id that no certificate can name. It stands for any id that is too large for a certificate.
const UNCERTIFIABLE_ID: i32 = -1;

/// Returns the name that the certificate of the controller with this Raft id has.
pub(crate) fn controller_name(id: u64) -> NodeName {
    NodeName::controller(i32::try_from(id).unwrap_or(UNCERTIFIABLE_ID))
}

/// Returns the name that the certificate of this broker has.
pub(crate) fn broker_name(id: BrokerId) -> NodeName {
    NodeName::broker(i32::try_from(id.0).unwrap_or(UNCERTIFIABLE_ID))
}

/// Returns the headers with which `connector` sends a request only to the holder of the certificate of
/// `node`. Without TLS there are none, and the caller finds the responder's identity in the response.
pub(crate) fn pinning_headers(connector: &Connector, node: NodeName) -> HeaderMap {
    let mut map = HeaderMap::new();
    // A node name is plain ASCII, so the conversion cannot fail.
    if connector.uses_tls()
        && let Ok(value) = HeaderValue::try_from(node.to_string())
    {
        map.insert(headers::TARGET_NODE, value);
    }
    map
}
