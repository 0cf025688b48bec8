//! Builds the HTTP client of the CLI and the tests.

use std::time::Duration;

/// Creates a client for requests to nodes. It uses no proxy, follows no redirects, and closes
/// idle connections soon.
///
/// A peer that was killed and restarted leaves dead connections in the pool. The short idle timeout
/// and the caller's retries keep them from hiding the new process.
///
/// # Errors
/// Fails if the system lacks the resources for the client.
pub fn http_client(connect_timeout: Duration) -> Result<reqwest::Client, reqwest::Error> {
    let provider = std::sync::Arc::new(rustls::crypto::ring::default_provider());
    let tls = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the ring provider supports the default protocol versions")
        .with_root_certificates(rustls::RootCertStore::empty())
        .with_no_client_auth();
    reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(connect_timeout)
        .tcp_nodelay(true)
        .tcp_keepalive(Duration::from_secs(10))
        .pool_idle_timeout(Duration::from_secs(20))
        .pool_max_idle_per_host(64)
        .build()
}
