//! The entries of `http.allowed.origins` and `http.allowed.hosts`.

use std::str::FromStr;

use axum::http::uri::Authority;

/// An origin in the form in which browsers send it, or `*` for every origin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedOrigin(String);

impl AllowedOrigin {
    pub(super) fn matches(&self, origin: &str) -> bool {
        self.0 == "*" || self.0.eq_ignore_ascii_case(origin)
    }
}

impl FromStr for AllowedOrigin {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "expected * or an origin without path or wildcard, such as https://app.example:8443";
        if text == "*" {
            return Ok(Self(text.to_owned()));
        }
        let text = text.to_ascii_lowercase();
        let (scheme, authority) = text.split_once("://").ok_or(EXPECTED)?;
        let authority = authority.strip_suffix('/').unwrap_or(authority);
        let parsed: Authority = authority.parse().map_err(|_| EXPECTED)?;
        let is_valid = !scheme.is_empty()
            && !text.contains(['@', '*'])
            && !parsed.host().is_empty()
            && (parsed.port_u16().is_some() || parsed.host() == authority);
        if !is_valid {
            return Err(EXPECTED);
        }
        // Browsers omit the default port.
        let authority = match (scheme, parsed.port_u16()) {
            ("http", Some(80)) | ("https", Some(443)) => parsed.host(),
            _ => authority,
        };
        Ok(Self(format!("{scheme}://{authority}")))
    }
}

/// A host name, `*.domain` for all names under a domain, or `*` for every name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedHost(String);

impl AllowedHost {
    /// The name in a node's own `host:port` or `host`; `None` if it has no name, as with a wildcard address.
    pub fn from_address(address: &str) -> Option<Self> {
        let name = super::host_name(address);
        name.parse().ok().filter(|_| !name.contains('*'))
    }

    /// `name` must be in lower case.
    pub(super) fn matches(&self, name: &str) -> bool {
        match self.0.strip_prefix('*') {
            Some(suffix) => name.ends_with(suffix),
            None => self.0 == name,
        }
    }
}

impl FromStr for AllowedHost {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.strip_suffix('.').unwrap_or(text);
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        let is_label = |label: &str| !label.is_empty() && label.bytes().all(is_name_byte);
        let name = text.strip_prefix("*.").unwrap_or(text);
        if text == "*" || name.split('.').all(is_label) {
            return Ok(Self(text.to_ascii_lowercase()));
        }
        Err(
            "expected a host name without scheme or port, such as kafka.example, *.example or *; \
             IP addresses are always allowed",
        )
    }
}
