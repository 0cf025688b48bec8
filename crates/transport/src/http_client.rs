//! [`http_client_builder`]: the basis of every HTTP client except the connector between nodes.

use std::error::Error;
use std::io;
use std::sync::Once;

use reqwest::ClientBuilder;
use reqwest::redirect::Policy;

/// Returns the builder of a client that follows no redirect and ignores the proxy variables, so that
/// credentials reach only the server that the caller names. Only [`get_document`](crate::get_document)
/// adds a proxy.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but builds much faster than the alternative"
)]
pub fn http_client_builder() -> ClientBuilder {
    // reqwest is built without a cryptography provider, and panics unless the process has one.
    static INSTALL_PROVIDER: Once = Once::new();
    INSTALL_PROVIDER.call_once(|| {
        // This fails only if the process already has a provider.
        let _ = rustls::crypto::ring::default_provider().install_default();
    });
    ClientBuilder::new().no_proxy().redirect(Policy::none())
}

/// Returns the TLS error among the causes of a failed request, if there is one.
pub fn tls_cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    // The `source` of an I/O error skips the error that it wraps.
    let wrapped = error
        .downcast_ref::<io::Error>()
        .and_then(io::Error::get_ref);
    match wrapped {
        Some(wrapped) => tls_cause(wrapped),
        None => error.downcast_ref().or_else(|| tls_cause(error.source()?)),
    }
}
