//! [`Address`]: a host and port, parsed from a setting or a command-line argument.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

/// A listen or connect address. Displayed as `host:port`, with brackets around an IPv6 address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    host: String,
    port: u16,
}

/// The reason why a string is not a valid address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAddress {
    /// The string is not in `host:port` form.
    #[error("expected host:port, such as localhost:{port}")]
    Form {
        /// An example port for the message.
        port: u16,
    },
    /// The last component could be either part of an IPv6 address or the port.
    #[error("an IPv6 address must be in brackets before its port: [{host}]:{port}")]
    NoBrackets {
        /// The host, assuming that the last component is the port.
        host: String,
        /// The last component, as a port.
        port: u16,
    },
    /// The address has a secure scheme, which the caller would not honour.
    #[error(
        "'{scheme}://' has no effect here: remove the prefix; nodes use TLS between each other as \
         soon as ssl.keystore.location is set"
    )]
    Scheme {
        /// The text before `://`.
        scheme: String,
    },
    /// The host is a wildcard, which is valid for listening but not for connecting.
    #[error(
        "clients and peers cannot reach a node at {host}: use the host name or IP address of its \
         machine"
    )]
    Wildcard {
        /// The wildcard host.
        host: String,
        /// The port.
        port: u16,
    },
}

impl Address {
    /// Parses a listen address, using `port` as the default port. A bare port means `localhost`. As
    /// in Kafka, `:port` means all interfaces, as do `*`, `0.0.0.0` and `[::]`.
    ///
    /// # Errors
    /// Returns any [`InvalidAddress`] except `Wildcard`.
    pub fn parse_listen(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        let plain = without_scheme(text)?;
        if let Ok(port) = plain.parse() {
            return Ok(Self::new("localhost", port));
        }
        match plain.strip_prefix(':').map(str::parse) {
            Some(Ok(port)) => Ok(Self::new("*", port)),
            _ => parse(plain, port),
        }
    }

    /// Parses an address to connect to, using `port` as the default port.
    ///
    /// # Errors
    /// Returns [`InvalidAddress`] if the address is malformed or a wildcard.
    pub fn parse_connect(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        let address = parse(without_scheme(text)?, port)?;
        if address.is_wildcard() {
            let Self { host, port } = address;
            return Err(InvalidAddress::Wildcard { host, port });
        }
        Ok(address)
    }

    /// Parses an advertised address. Unlike in [`Address::parse_connect`], the host may be empty,
    /// as in Kafka's `PLAINTEXT://:9092`; the node then fills in its default host.
    ///
    /// # Errors
    /// Returns [`InvalidAddress`] if the address is malformed or a wildcard.
    pub fn parse_advertised(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        match without_scheme(text)?.strip_prefix(':').map(str::parse) {
            Some(Ok(port)) => Ok(Self::new("", port)),
            _ => Self::parse_connect(text, port),
        }
    }

    /// Returns `localhost` with the given port.
    pub fn localhost(port: u16) -> Self {
        Self::new("localhost", port)
    }

    fn new(host: &str, port: u16) -> Self {
        let host = host.to_owned();
        Self { host, port }
    }

    /// Returns an address with the same host and the given port.
    pub fn with_port(&self, port: u16) -> Self {
        Self::new(&self.host, port)
    }

    /// Returns the host: a name, an IP address without brackets, or `*`. It is empty in an
    /// advertised address that specifies only a port.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the port; 0 selects any free port.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the host as an IP address, or `None` if it is a name.
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// Returns whether the host is a wildcard for all interfaces.
    pub fn is_wildcard(&self) -> bool {
        self.host == "*"
            || self
                .ip()
                .is_some_and(|ip| ip.to_canonical().is_unspecified())
    }

    /// Returns whether the host is a wildcard or a non-loopback IP address. Host names are not
    /// resolved.
    pub fn is_open(&self) -> bool {
        self.host == "*" || self.ip().is_some_and(|ip| !ip.to_canonical().is_loopback())
    }
}

impl From<IpAddr> for Address {
    /// Creates an address with port 0.
    fn from(ip: IpAddr) -> Self {
        Self::new(&ip.to_string(), 0)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

/// Splits `NAME://host:port` into the listener name or protocol, if there is one, and the address.
/// A caller that honours secure schemes parses the second part as an [`Address`].
pub fn split_scheme(text: &str) -> (Option<&str>, &str) {
    let text = text.trim();
    match text.split_once("://") {
        Some((scheme, rest)) => (Some(scheme), rest.strip_suffix('/').unwrap_or(rest)),
        None => (None, text),
    }
}

/// Strips a listener name or protocol prefix (`PLAINTEXT://`, `http://`).
fn without_scheme(text: &str) -> Result<&str, InvalidAddress> {
    let (scheme, rest) = split_scheme(text);
    let scheme = scheme.unwrap_or_default();
    let is_secure = ["https", "ssl", "sasl_ssl", "sasl_plaintext"]
        .iter()
        .any(|secure| scheme.eq_ignore_ascii_case(secure));
    if is_secure {
        let scheme = scheme.to_owned();
        return Err(InvalidAddress::Scheme { scheme });
    }
    Ok(rest)
}

fn parse(text: &str, port: u16) -> Result<Address, InvalidAddress> {
    let invalid = InvalidAddress::Form { port };
    if let Some(rest) = text.strip_prefix('[') {
        let (host, rest) = rest.split_once(']').ok_or_else(|| invalid.clone())?;
        let host: Ipv6Addr = host.parse().map_err(|_| invalid.clone())?;
        let port = match rest.strip_prefix(':') {
            Some(port) => port.parse().map_err(|_| invalid)?,
            None if rest.is_empty() => port,
            None => return Err(invalid),
        };
        return Ok(Address::new(&host.to_string(), port));
    }
    let parts = text.rsplit_once(':');
    if let Ok(host) = text.parse::<Ipv6Addr>() {
        let split = parts.and_then(|(host, port)| {
            let host = host.parse::<Ipv6Addr>().ok()?;
            Some((host.to_string(), port.parse().ok()?))
        });
        // `2001:db8::1:9093` is a valid IPv6 address, but the last component is probably meant as a
        // port.
        return match split {
            Some((host, port)) => Err(InvalidAddress::NoBrackets { host, port }),
            None => Ok(Address::new(&host.to_string(), port)),
        };
    }
    let (host, port) = match parts {
        Some((host, port)) => (host, port.parse().map_err(|_| invalid.clone())?),
        None => (text, port),
    };
    let is_valid_char = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_host = host == "*"
        || host.parse::<Ipv6Addr>().is_ok()
        || (!host.is_empty()
            && host.chars().all(is_valid_char)
            && !host.bytes().all(|b| b.is_ascii_digit()));
    if is_host {
        Ok(Address::new(host, port))
    } else {
        Err(invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listen(text: &str) -> String {
        Address::parse_listen(text, 8082)
            .map_or_else(|error| error.to_string(), |address| address.to_string())
    }

    fn connect(text: &str) -> String {
        Address::parse_connect(text, 8082)
            .map_or_else(|error| error.to_string(), |address| address.to_string())
    }

    #[test]
    fn parses_all_address_forms() {
        for (text, expected) in [
            ("127.0.0.1:9", "127.0.0.1:9"),
            (" localhost:9 ", "localhost:9"),
            ("localhost", "localhost:8082"),
            ("broker-1.example", "broker-1.example:8082"),
            ("[::1]:9", "[::1]:9"),
            ("[::1]", "[::1]:8082"),
            ("::1", "[::1]:8082"),
            ("2001:db8::5", "[2001:db8::5]:8082"),
            ("1:2:3:4:5:6:7:8:9093", "[1:2:3:4:5:6:7:8]:9093"),
            ("http://h:9/", "h:9"),
            ("PLAINTEXT://h:9", "h:9"),
        ] {
            assert_eq!(listen(text), expected, "{text}");
            assert_eq!(connect(text), expected, "{text}");
        }
        assert_eq!(listen("9"), "localhost:9");
    }

    #[test]
    fn wildcard_is_valid_only_as_a_listen_address() {
        for (text, expected) in [
            (":9", "*:9"),
            ("*:9", "*:9"),
            ("CONTROLLER://:9", "*:9"),
            ("0.0.0.0:9", "0.0.0.0:9"),
            ("0.0.0.0", "0.0.0.0:8082"),
            ("[::]:9", "[::]:9"),
            ("::", "[::]:8082"),
            ("[::ffff:0.0.0.0]:9", "[::ffff:0.0.0.0]:9"),
        ] {
            assert_eq!(listen(text), expected);
            let address = Address::parse_listen(text, 8082).unwrap();
            assert!(address.is_wildcard() && address.is_open(), "{text}");
            let message = connect(text);
            let is_rejected = message.contains("cannot reach") || message.contains("expected");
            assert!(is_rejected, "{text}: {message}");
        }
    }

    #[test]
    fn invalid_address_error_includes_an_example() {
        let form = "expected host:port, such as localhost:8082";
        for text in [
            "", "h:x", "h:70000", "u@h:1", "h/p", "h:1/p", "a b:1", "[h]:1", "[::1", "[::1]9", "h:",
        ] {
            assert_eq!(listen(text), form, "{text}");
            assert_eq!(connect(text), form, "{text}");
        }
        assert_eq!(connect("8082"), form);
        assert!(
            listen("::1:9093").contains("[::1]:9093"),
            "{}",
            listen("::1:9093")
        );
        assert!(listen("https://h:1").contains("TLS"));
        assert!(listen("SASL_SSL://h:1").contains("TLS"));
        assert_eq!(split_scheme(" https://h:1/"), (Some("https"), "h:1"));
        assert_eq!(split_scheme("h:1"), (None, "h:1"));
    }
}
