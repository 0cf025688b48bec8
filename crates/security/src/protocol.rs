//! [`SecurityProtocol`]: what a client listener speaks.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The protocol of a client listener: Kafka's four security protocols, and the two of the REST API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SecurityProtocol {
    /// The Kafka protocol without encryption or login.
    Plaintext,
    /// The Kafka protocol over TLS. A client certificate may identify the client.
    Ssl,
    /// The Kafka protocol with a SASL login, without encryption.
    SaslPlaintext,
    /// The Kafka protocol with a SASL login, over TLS.
    SaslSsl,
    /// The REST API without encryption.
    Http,
    /// The REST API over TLS.
    Https,
}

impl SecurityProtocol {
    /// All protocols.
    pub const ALL: [Self; 6] = [
        Self::Plaintext,
        Self::Ssl,
        Self::SaslPlaintext,
        Self::SaslSsl,
        Self::Http,
        Self::Https,
    ];

    /// Returns the name used in settings.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
            Self::Http => "HTTP",
            Self::Https => "HTTPS",
        }
    }

    /// Returns whether connections are encrypted.
    pub const fn uses_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl | Self::Https)
    }

    /// Returns whether clients log in with SASL.
    pub const fn uses_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }

    /// Returns whether the listener serves the REST API instead of the Kafka protocol.
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Https)
    }
}

impl FromStr for SecurityProtocol {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_named = |protocol: &Self| protocol.name().eq_ignore_ascii_case(text.trim());
        Self::ALL.into_iter().find(is_named).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("unknown security protocol {text:?}; use one of {names}")
        })
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}
