//! The choice of the cryptography behind TLS.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

/// Returns the cipher suites, key exchanges and signature algorithms of TLS connections.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but it needs no long C build"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
