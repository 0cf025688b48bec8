//! [`Address`]: a host and a port, as people write them.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

/// Where a node listens, or is reached; shown as `host:port`, with brackets around an IPv6 address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    host: String,
    port: u16,
}

/// A text that is no address, or not one for this purpose.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAddress {
    /// It has another form.
    #[error("expected host:port, such as localhost:{port}")]
    Form {
        /// One that would fit.
        port: u16,
    },
    /// The last part may belong to the host or be the port.
    #[error("an IPv6 address stands in brackets before its port: [{host}]:{port}")]
    NoBrackets {
        /// The host, if the port is one.
        host: String,
        /// The port, if it is one.
        port: u16,
    },
    /// It asks for TLS.
    #[error("'{scheme}' asks for TLS or authentication, and there is none yet: leave it out")]
    Scheme {
        /// What stands before `://`.
        scheme: String,
    },
    /// It means every address of a machine, which is a place to listen at and none to go to.
    #[error("others cannot reach a node at {host}: write the name or address of its machine")]
    Wildcard {
        /// As written.
        host: String,
        /// The port.
        port: u16,
    },
}

impl Address {
    /// A place to listen at. Without a port it gets `port`; a port alone means `localhost`; a port
    /// after a colon every address of the machine, as in Kafka, and so do `*`, `0.0.0.0` and `[::]`.
    ///
    /// # Errors
    /// [`InvalidAddress`], but no wildcard.
    pub fn to_listen(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        let plain = without_scheme(text)?;
        if let Ok(port) = plain.parse() {
            return Ok(Self::new("localhost", port));
        }
        match plain.strip_prefix(':').map(str::parse) {
            Some(Ok(port)) => Ok(Self::new("*", port)),
            _ => parse(plain, port),
        }
    }

    /// A place to go to, which is no wildcard. Without a port it gets `port`.
    ///
    /// # Errors
    /// [`InvalidAddress`].
    pub fn to_reach(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        let address = parse(without_scheme(text)?, port)?;
        if address.is_wildcard() {
            let Self { host, port } = address;
            return Err(InvalidAddress::Wildcard { host, port });
        }
        Ok(address)
    }

    /// An address to advertise. Like [`Address::to_reach`], but the host may be empty, as in Kafka's
    /// `PLAINTEXT://:9092`; the node then fills in its default host.
    ///
    /// # Errors
    /// [`InvalidAddress`].
    pub fn to_advertise(text: &str, port: u16) -> Result<Self, InvalidAddress> {
        match without_scheme(text)?.strip_prefix(':').map(str::parse) {
            Some(Ok(port)) => Ok(Self::new("", port)),
            _ => Self::to_reach(text, port),
        }
    }

    fn new(host: &str, port: u16) -> Self {
        let host = host.to_owned();
        Self { host, port }
    }

    /// The same host with another port.
    pub fn with_port(&self, port: u16) -> Self {
        Self::new(&self.host, port)
    }

    /// The host: a name, an IP address without brackets, or `*`. It is empty in an advertised address that
    /// gives only a port.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port; 0 is any that is free.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The host, where it is an IP address and no name.
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// Whether it means every address of a machine.
    pub fn is_wildcard(&self) -> bool {
        self.host == "*"
            || self
                .ip()
                .is_some_and(|ip| ip.to_canonical().is_unspecified())
    }

    /// Whether it is known, without asking for a name, to be reachable from other machines.
    pub fn is_open(&self) -> bool {
        self.host == "*" || self.ip().is_some_and(|ip| !ip.to_canonical().is_loopback())
    }
}

impl From<IpAddr> for Address {
    /// The machine, at any port.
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

/// What stands behind the name of a listener or protocol (`PLAINTEXT://`, `http://`).
fn without_scheme(text: &str) -> Result<&str, InvalidAddress> {
    let text = text.trim();
    let Some((scheme, rest)) = text.split_once("://") else {
        return Ok(text);
    };
    let is_secure = ["https", "ssl", "sasl_ssl", "sasl_plaintext"]
        .iter()
        .any(|secure| scheme.eq_ignore_ascii_case(secure));
    if is_secure {
        let scheme = scheme.to_owned();
        return Err(InvalidAddress::Scheme { scheme });
    }
    Ok(rest.strip_suffix('/').unwrap_or(rest))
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
        // `2001:db8::1:9093` is an address, but hardly what was meant.
        return match split {
            Some((host, port)) => Err(InvalidAddress::NoBrackets { host, port }),
            None => Ok(Address::new(&host.to_string(), port)),
        };
    }
    let (host, port) = match parts {
        Some((host, port)) => (host, port.parse().map_err(|_| invalid.clone())?),
        None => (text, port),
    };
    let legal = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_');
    let is_host = host == "*"
        || host.parse::<Ipv6Addr>().is_ok()
        || (!host.is_empty()
            && host.chars().all(legal)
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
        Address::to_listen(text, 8082).map_or_else(|error| error.to_string(), |it| it.to_string())
    }

    fn reach(text: &str) -> String {
        Address::to_reach(text, 8082).map_or_else(|error| error.to_string(), |it| it.to_string())
    }

    #[test]
    fn every_way_to_write_a_place() {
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
            assert_eq!(reach(text), expected, "{text}");
        }
        assert_eq!(listen("9"), "localhost:9");
    }

    #[test]
    fn a_wildcard_is_for_listening_only() {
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
            let address = Address::to_listen(text, 8082).unwrap();
            assert!(address.is_wildcard() && address.is_open(), "{text}");
            let refusal = reach(text);
            let is_refused = refusal.contains("cannot reach") || refusal.contains("expected");
            assert!(is_refused, "{text}: {refusal}");
        }
    }

    #[test]
    fn what_is_no_place_is_answered_with_one() {
        let form = "expected host:port, such as localhost:8082";
        for text in [
            "", "h:x", "h:70000", "u@h:1", "h/p", "h:1/p", "a b:1", "[h]:1", "[::1", "[::1]9", "h:",
        ] {
            assert_eq!(listen(text), form, "{text}");
            assert_eq!(reach(text), form, "{text}");
        }
        assert_eq!(reach("8082"), form);
        assert!(
            listen("::1:9093").contains("[::1]:9093"),
            "{}",
            listen("::1:9093")
        );
        assert!(listen("https://h:1").contains("TLS"));
        assert!(listen("SASL_SSL://h:1").contains("TLS"));
    }
}
