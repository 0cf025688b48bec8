//! Selects cipher suites by their standard names, which Java uses.

use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use trimaran_certificates::crypto_provider;

/// Returns the suites in the comma-separated `names` that belong to one of `versions`, in that order.
/// Lists for Java often have suites without forward secrecy or authenticated encryption too, which are
/// never offered.
///
/// # Errors
/// Fails if an element is not the name of a suite, or if no suite remains.
pub(super) fn select(
    names: &str,
    versions: &[&'static SupportedProtocolVersion],
) -> Result<Vec<SupportedCipherSuite>, String> {
    let mut available = crypto_provider().cipher_suites.clone();
    available.retain(|suite| versions.contains(&suite.version()));
    let mut selected = Vec::new();
    for name in names.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        if !name.starts_with("TLS_") && !name.starts_with("SSL_") {
            return Err(format!(
                "'{name}' is not a standard name such as TLS_AES_256_GCM_SHA384"
            ));
        }
        let suite = available
            .iter()
            .find(|suite| standard_name(**suite) == name);
        if let Some(suite) = suite.filter(|suite| !selected.contains(*suite)) {
            selected.push(*suite);
        }
    }
    if selected.is_empty() {
        let names: Vec<String> = available.into_iter().map(standard_name).collect();
        return Err(format!(
            "none of these suites is supported for the versions in ssl.enabled.protocols; add one \
             of {}",
            names.join(", ")
        ));
    }
    Ok(selected)
}

fn standard_name(suite: SupportedCipherSuite) -> String {
    let name = suite.suite().as_str().unwrap_or_default();
    name.replace("TLS13_", "TLS_")
}
