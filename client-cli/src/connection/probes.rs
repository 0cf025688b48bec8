//! Finds out what listens at an address that did not respond as expected. No probe carries credentials.

use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use trimaran_api::client::{TlsFailure, http_client};
use trimaran_api::paths;

use super::{CONNECT_TIMEOUT, ServerAddress, Target};
use crate::output::notice;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Kafka's ApiVersions request of version 0, with the correlation id 7 and without a client id.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];

/// Returns whether `server` serves `scheme`.
pub(super) async fn serves(server: &ServerAddress, scheme: &str) -> bool {
    let Ok(http) = http_client(PROBE_TIMEOUT) else {
        return false;
    };
    let url = format!("{scheme}://{}{}", server.authority(), paths::HEALTHZ);
    match http.get(url).timeout(PROBE_TIMEOUT).send().await {
        Ok(response) => response.status().is_success(),
        // The probe trusts no CA, so a server with TLS always causes a certificate error.
        Err(error) => TlsFailure::of(&error).is_some_and(|failure| failure != TlsFailure::NotTls),
    }
}

/// Returns whether `server` serves the Kafka protocol in plaintext.
pub(super) async fn serves_kafka(server: &ServerAddress) -> bool {
    let correlation_id = async {
        let mut stream = tokio::net::TcpStream::connect(server.authority()).await?;
        stream.write_all(&API_VERSIONS).await?;
        let _length = stream.read_u32().await?;
        stream.read_u32().await
    };
    matches!(
        tokio::time::timeout(PROBE_TIMEOUT, correlation_id).await,
        Ok(Ok(7))
    )
}

/// Moves each `https://HOST` to port 443 if its default port is closed, and Trimaran responds there.
pub(super) fn choose_https_ports(target: &mut Target) {
    for server in &mut target.servers {
        let Some(alternative) = server
            .on_https_port()
            .filter(|_| !accepts_connections(server))
        else {
            continue;
        };
        let anonymous = Target {
            servers: vec![alternative.clone()],
            authorities: target.authorities.clone(),
            ..Target::default()
        };
        // The caller cannot await, and its thread already has a runtime.
        let probe = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .ok()?;
            runtime.block_on(fetch_readiness(&anonymous))
        });
        if probe
            .join()
            .ok()
            .flatten()
            .is_some_and(|body| body["ready"].is_boolean() && body["reasons"].is_array())
        {
            *server = alternative;
        }
    }
}

fn accepts_connections(server: &ServerAddress) -> bool {
    let mut addresses = server.authority().to_socket_addrs().into_iter().flatten();
    addresses.any(|address| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_ok())
}

async fn fetch_readiness(target: &Target) -> Option<Value> {
    let url = format!("{}{}", target.servers.first()?.url(), paths::READYZ);
    let request = super::http_client(target)
        .ok()?
        .get(url)
        .timeout(CONNECT_TIMEOUT);
    let response = request.send().await.inspect_err(|error| {
        if let Some((server, failure)) = target.servers.first().zip(TlsFailure::of(error)) {
            notice(&format!(
                "warning: {} was tried too, but {failure}",
                server.url()
            ));
        }
    });
    response.ok()?.json().await.ok()
}
