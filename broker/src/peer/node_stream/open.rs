//! The client side of a stream upgrade.

use std::time::Duration;

use http::header::{CONNECTION, UPGRADE};
use reqwest::{Client, StatusCode, Upgraded};
use trimaran_api::client::{CallError, call_bytes};
use trimaran_api::headers;
use trimaran_types::{BrokerId, ClusterId};

/// How long to wait for the other broker to accept the upgrade.
const OPENING_TIMEOUT: Duration = Duration::from_secs(3);

/// The destination and protocol of a stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StreamTarget<'a> {
    pub(crate) cluster_id: ClusterId,
    pub(crate) broker_id: BrokerId,
    /// `host:port`.
    pub(crate) address: &'a str,
    pub(crate) path: &'static str,
    pub(crate) protocol: &'static str,
}

/// Opens a stream.
///
/// # Errors
/// Fails if the broker is unreachable, rejects the upgrade or does not respond in time. In all
/// cases, no frame has been sent.
pub(crate) async fn open(http: &Client, target: StreamTarget<'_>) -> Result<Upgraded, CallError> {
    let StreamTarget {
        cluster_id,
        broker_id,
        address,
        path,
        protocol,
    } = target;
    let request = http
        .get(format!("http://{address}{path}"))
        .header(headers::CLUSTER_ID, cluster_id.to_string())
        .header(headers::TARGET_NODE, format!("broker-{broker_id}"))
        .header(headers::FORWARDED, "1")
        .header(CONNECTION, "upgrade")
        .header(UPGRADE, protocol);
    let opened = async {
        let response = call_bytes(request, address).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(CallError::Unreadable {
                address: address.to_owned(),
                cause: format!("{} instead of a {protocol} upgrade", response.status()),
            });
        }
        response.upgrade().await.map_err(|error| CallError::Broken {
            address: address.to_owned(),
            cause: error.to_string(),
        })
    };
    match tokio::time::timeout(OPENING_TIMEOUT, opened).await {
        Ok(opened) => opened,
        Err(_) => Err(CallError::TimedOut {
            address: address.to_owned(),
        }),
    }
}
