//! [`ServerAddress`]: a broker address parsed from the command line.

use std::net::IpAddr;
use std::str::FromStr;

/// The conventional port of a broker's client listener.
const PORT_DEFAULT: u16 = 8082;

/// Whether a server is reached in plaintext or with TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scheme {
    Http,
    Https,
}

/// A broker's address, parsed from `https://host:port/prefix`, `http://host:port/`, `host:port` or `host`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerAddress {
    /// `None` if the text had no scheme and none has been chosen yet.
    scheme: Option<Scheme>,
    authority: String,
    /// The path under which a proxy serves the brokers, without a trailing slash.
    prefix: String,
    /// Whether the text was `https://host`, which may mean a broker or a load balancer.
    has_implied_port: bool,
}

/// The error for a string that is not a valid server address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidServerAddress {
    /// The scheme is not HTTP or HTTPS.
    #[error("'{0}': only http:// and https:// are supported; name a broker's HTTP listener")]
    UnsupportedScheme(String),
    /// The host is missing, the port is invalid, or there is a query.
    #[error("'{0}' is not http://host:port or https://host:port")]
    Malformed(String),
    /// The address includes a user name or a password.
    #[error("an address cannot contain a login; use --user")]
    ContainsLogin,
}

impl ServerAddress {
    /// Creates an address without a scheme from a valid `host:port`.
    pub(crate) fn from_authority(authority: &str) -> Self {
        Self {
            scheme: None,
            authority: authority.to_owned(),
            prefix: String::new(),
            has_implied_port: false,
        }
    }

    /// Sets the scheme, unless the address has one.
    pub(crate) fn with_default_scheme(mut self, scheme: Scheme) -> Self {
        self.scheme.get_or_insert(scheme);
        self
    }

    /// Returns the address with port 443, if it was `https://host`.
    pub(crate) fn on_https_port(&self) -> Option<Self> {
        let (host, _) = self
            .authority
            .rsplit_once(':')
            .filter(|_| self.has_implied_port)?;
        Some(Self {
            authority: format!("{host}:443"),
            ..self.clone().with_fixed_port()
        })
    }

    /// Makes the current port the only one to try.
    pub(super) fn with_fixed_port(self) -> Self {
        Self {
            has_implied_port: false,
            ..self
        }
    }

    /// Returns the scheme, which defaults to plaintext.
    pub(crate) fn scheme(&self) -> Scheme {
        self.scheme.unwrap_or(Scheme::Http)
    }

    /// Returns whether the scheme is HTTPS.
    pub(crate) fn uses_tls(&self) -> bool {
        self.scheme() == Scheme::Https
    }

    /// Returns the address as `host:port`.
    pub(crate) fn authority(&self) -> &str {
        &self.authority
    }

    /// Returns the base URL, without a trailing slash.
    pub(crate) fn url(&self) -> String {
        let scheme = if self.uses_tls() { "https" } else { "http" };
        format!("{scheme}://{}{}", self.authority, self.prefix)
    }

    /// Returns the host name or the IP address, without brackets.
    pub(crate) fn host(&self) -> &str {
        self.host_and_port().0
    }

    fn host_and_port(&self) -> (&str, &str) {
        let parts = self.authority.rsplit_once(':');
        let (host, port) = parts.unwrap_or((&self.authority, ""));
        (host.trim_matches(['[', ']']), port)
    }

    /// Returns whether the server is on this machine.
    pub(crate) fn is_loopback(&self) -> bool {
        let host = self.host();
        host.eq_ignore_ascii_case("localhost")
            || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }

    /// Returns whether this address names the server `other`. An address without a scheme matches
    /// either scheme, and `localhost` matches `127.0.0.1`.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        let normalised = |address: &Self| {
            let (host, port) = address.host_and_port();
            match host.to_ascii_lowercase().as_str() {
                "localhost" => format!("127.0.0.1:{port}"),
                host => format!("{host}:{port}"),
            }
        };
        self.scheme.is_none_or(|scheme| scheme == other.scheme())
            && normalised(self) == normalised(other)
            && self.prefix == other.prefix
    }
}

impl FromStr for ServerAddress {
    type Err = InvalidServerAddress;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidServerAddress::Malformed(text.to_owned());
        if text.contains('@') {
            return Err(InvalidServerAddress::ContainsLogin);
        }
        let (scheme, rest) = match text.trim().split_once("://") {
            Some(("http", rest)) => (Some(Scheme::Http), rest),
            Some(("https", rest)) => (Some(Scheme::Https), rest),
            Some(_) => return Err(InvalidServerAddress::UnsupportedScheme(text.to_owned())),
            None => (None, text.trim()),
        };
        let rest = rest.trim_end_matches('/');
        let (rest, prefix) = rest.split_at(
            rest.find('/')
                .filter(|_| scheme.is_some())
                .unwrap_or(rest.len()),
        );
        if prefix.contains(['?', '#', ' ']) {
            return Err(invalid());
        }
        // Only a proxy has a prefix, so such a URL has its scheme's usual port.
        let default_port = match scheme {
            _ if prefix.is_empty() => PORT_DEFAULT,
            Some(Scheme::Https) => 443,
            _ => 80,
        };
        let is_bracketed = rest.starts_with('[');
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if !is_bracketed || host.ends_with(']') => {
                (host, port.parse().map_err(|_| invalid())?)
            }
            _ => (rest, default_port),
        };
        let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        let is_legal = match host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'))
        {
            Some(inner) => inner.parse::<std::net::Ipv6Addr>().is_ok(),
            None => !host.is_empty() && host.chars().all(legal),
        };
        if is_legal {
            let authority = format!("{host}:{port}");
            Ok(Self {
                scheme,
                authority,
                prefix: prefix.to_owned(),
                has_implied_port: scheme == Some(Scheme::Https)
                    && prefix.is_empty()
                    && host == rest,
            })
        } else {
            Err(invalid())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_addresses_are_normalised_and_invalid_ones_rejected() {
        for (text, expected) in [
            ("http://127.0.0.1:8082", "127.0.0.1:8082"),
            ("http://localhost:1/", "localhost:1"),
            ("broker-1:18082", "broker-1:18082"),
            ("localhost", "localhost:8082"),
            ("[::1]:9", "[::1]:9"),
            ("http://[::1]", "[::1]:8082"),
        ] {
            assert_eq!(text.parse::<ServerAddress>().unwrap().authority(), expected);
        }
        for text in [
            "",
            "http://",
            ":80",
            "a:b",
            "a:70000",
            "a/b",
            "http://a:1/x?y",
            "u@h:1",
            "::1",
        ] {
            assert!(text.parse::<ServerAddress>().is_err(), "{text}");
        }
        assert_eq!(
            "https://a/kafka/".parse::<ServerAddress>().unwrap().url(),
            "https://a:443/kafka"
        );
        let error = "SASL_SSL://a:1"
            .parse::<ServerAddress>()
            .unwrap_err()
            .to_string();
        assert!(error.contains("HTTP listener"), "{error}");
    }

    #[test]
    fn only_local_hosts_are_loopback() {
        for (text, expected) in [
            ("https://LocalHost", true),
            ("127.0.0.2:1", true),
            ("[::1]", true),
            ("localhost.example", false),
            ("127.0.0.1.example", false),
        ] {
            let address: ServerAddress = text.parse().unwrap();
            assert_eq!(address.is_loopback(), expected, "{text}");
        }
    }
}
