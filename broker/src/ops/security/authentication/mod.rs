//! Verifies the credentials of clients.

mod config;

use std::sync::Arc;

use prometheus_client::registry::Registry;
use trimaran_security::SecurityProtocol;

pub use config::{AuthenticationConfig, HttpScheme, JwksUrl, TokenConfig};

/// A failure to fetch an identity provider's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JwksProblem {
    /// The key set's URL, without its query.
    pub url: String,
    /// Why the latest fetch failed.
    pub cause: String,
    /// Whether the keys of an earlier fetch are still in use.
    pub has_keys: bool,
}

/// A client listener's name and protocol, and its means of authentication.
#[derive(Debug)]
pub(crate) struct ListenerSecurity {
    /// The listener's name, in upper case.
    pub name: Arc<str>,
    /// The listener's protocol.
    pub protocol: SecurityProtocol,
    /// The listener's settings.
    pub config: AuthenticationConfig,
}

// TRANSITION: the front ends do not verify credentials yet.
impl ListenerSecurity {
    /// Describes a listener. The caller must also run [`Self::refresh_keys`].
    pub(crate) fn new(
        name: &str,
        protocol: SecurityProtocol,
        config: AuthenticationConfig,
    ) -> Arc<Self> {
        let name = name.into();
        Arc::new(Self {
            name,
            protocol,
            config,
        })
    }

    /// Describes a listener without authentication, which is named after its protocol.
    pub(crate) fn open(protocol: SecurityProtocol) -> Arc<Self> {
        Self::new(protocol.name(), protocol, AuthenticationConfig::default())
    }

    /// Keeps the identity provider's keys up to date. Never returns.
    pub(crate) async fn refresh_keys(self: Arc<Self>) {
        std::future::pending().await
    }

    /// Returns why the latest fetch of the identity provider's keys failed, if it did.
    pub(crate) fn jwks_problem(&self) -> Option<JwksProblem> {
        None
    }

    /// Adds the login counters of `listeners` to the root registry of the metrics page.
    pub(crate) fn register_metrics(_listeners: &[Arc<Self>], _registry: &mut Registry) {}
}
