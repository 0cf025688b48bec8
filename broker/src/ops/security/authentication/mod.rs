//! Verifies the credentials of clients.

use std::sync::Arc;

use trimaran_security::SecurityProtocol;

/// How the clients of one listener log in.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuthenticationConfig {}

/// A client listener's name and protocol, and its means of authentication.
#[derive(Debug)]
pub(crate) struct ListenerSecurity {
    /// The listener's name, in upper case.
    pub name: Arc<str>,
    /// The listener's protocol.
    pub protocol: SecurityProtocol,
}

impl ListenerSecurity {
    /// Describes a listener without authentication, which is named after its protocol.
    pub(crate) fn open(protocol: SecurityProtocol) -> Arc<Self> {
        let name = protocol.name().into();
        Arc::new(Self { name, protocol })
    }
}
