//! [`AuthenticationConfig`]: the settings that determine how the clients of one listener log in.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use http::Uri;
use trimaran_security::jwt::TokenRules;
use trimaran_security::kerberos::KerberosConfig;
use trimaran_security::sasl::SaslMechanism;
use trimaran_security::users::ScramMechanism;
use trimaran_security::{PrincipalMapping, Secret};

/// How the clients of one listener log in. The default demands no login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthenticationConfig {
    /// `sasl.enabled.mechanisms`: used only if the listener's protocol has SASL.
    pub sasl_mechanisms: Vec<SaslMechanism>,
    /// `http.authentication`: empty for `none`.
    pub http_schemes: Vec<HttpScheme>,
    /// Whether the listener is undeclared, and demands the logins of the declared ones. It admits no client if
    /// its protocol has none of them.
    pub is_inherited: bool,
    /// The stored credentials against which PLAIN and Basic verify a password. Only an undeclared listener omits one.
    pub password_mechanisms: Vec<ScramMechanism>,
    /// How tokens are verified, if OAUTHBEARER or Bearer is enabled.
    pub tokens: Option<TokenConfig>,
    /// How tickets are verified, if GSSAPI is enabled.
    pub kerberos: Option<KerberosConfig>,
    /// `ssl.principal.mapping.rules`: the principals of client certificates.
    pub principal_mapping: PrincipalMapping,
    /// `connections.max.reauth.ms`: the time after which a SASL client must log in again.
    pub session_lifetime_max: Option<Duration>,
    /// The mechanisms whose own `connections.max.reauth.ms` replaces that of the listener.
    pub mechanism_lifetimes: Vec<(SaslMechanism, Option<Duration>)>,
    /// `connection.failed.authentication.delay.ms`: how long the response to a failed login is
    /// delayed; default 100.
    pub failure_delay: Duration,
    /// `sasl.server.max.receive.size`: the largest request before a login; default 512 KiB.
    pub sasl_frame_bytes_max: usize,
    /// `ssl.allow.plaintext`: whether a connection without TLS to a TLS listener is anonymous,
    /// without a login.
    pub allows_plaintext: bool,
    /// `sasl.jaas.config`: the passwords of the users that are not stored in the cluster.
    pub plain_users: BTreeMap<String, Secret>,
    /// `connections.max.idle.ms`: how long a Kafka client may send nothing; default 10 minutes.
    pub idle_timeout: Duration,
}

impl Default for AuthenticationConfig {
    fn default() -> Self {
        Self {
            sasl_mechanisms: Vec::new(),
            http_schemes: Vec::new(),
            is_inherited: false,
            password_mechanisms: ScramMechanism::ALL.to_vec(),
            tokens: None,
            kerberos: None,
            principal_mapping: PrincipalMapping::default(),
            session_lifetime_max: None,
            mechanism_lifetimes: Vec::new(),
            failure_delay: Duration::from_millis(100),
            sasl_frame_bytes_max: 512 * 1024,
            allows_plaintext: false,
            plain_users: BTreeMap::new(),
            idle_timeout: Duration::from_secs(600),
        }
    }
}

impl AuthenticationConfig {
    /// Returns the time after which a client of `mechanism` must log in again.
    pub fn session_lifetime(&self, mechanism: SaslMechanism) -> Option<Duration> {
        let own = self
            .mechanism_lifetimes
            .iter()
            .find(|(it, _)| *it == mechanism);
        own.map_or(self.session_lifetime_max, |(_, lifetime)| *lifetime)
    }
}

/// A scheme of the `Authorization` header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpScheme {
    /// A user name and a password (RFC 7617).
    Basic,
    /// A JSON web token (RFC 6750).
    Bearer,
}

impl HttpScheme {
    /// Returns the name in `http.authentication`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Basic => "basic",
            Self::Bearer => "bearer",
        }
    }
}

impl fmt::Display for HttpScheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for HttpScheme {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let mut schemes = [Self::Basic, Self::Bearer].into_iter();
        let scheme = schemes.find(|scheme| scheme.name().eq_ignore_ascii_case(name));
        scheme.ok_or("expected none, or a list of basic and bearer")
    }
}

/// How a listener verifies tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenConfig {
    /// `sasl.oauthbearer.jwks.endpoint.url`: where the identity provider publishes its keys.
    pub jwks_url: JwksUrl,
    /// `sasl.oauthbearer.jwks.endpoint.ca.location`: a truststore with the authorities of that server.
    pub ca_file: Option<String>,
    /// `sasl.oauthbearer.jwks.endpoint.ca.password`: the password of that store.
    pub ca_password: Option<Secret>,
    /// `sasl.oauthbearer.jwks.endpoint.token.location`: a file with a bearer token for that server.
    pub token_file: Option<String>,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`: the interval between fetches of the keys.
    pub refresh_interval: Duration,
    /// What a token must claim.
    pub rules: TokenRules,
}

/// The location of a key set: an `https:`, `http:` or `file:` URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JwksUrl(String);

impl JwksUrl {
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the absolute path of a `file:` URL.
    pub(super) fn file_path(&self) -> Option<&str> {
        let rest = self.0.strip_prefix("file:")?;
        let path = rest.strip_prefix("//").unwrap_or(rest);
        path.starts_with('/').then_some(path)
    }

    /// Returns whether the keys travel over a network without TLS, where they could be replaced.
    pub(super) fn is_unprotected(&self) -> bool {
        let Ok(uri) = self.0.parse::<Uri>() else {
            return false;
        };
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_loopback = |address: std::net::IpAddr| address.is_loopback();
        uri.scheme_str() == Some("http")
            && host != "localhost"
            && !host.parse().is_ok_and(is_loopback)
    }
}

impl FromStr for JwksUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let url = Self(text.to_owned());
        let is_web_url = |uri: Uri| {
            matches!(uri.scheme_str(), Some("http" | "https"))
                && uri.authority().is_some_and(|it| !it.as_str().contains('@'))
        };
        if url.file_path().is_some() || text.parse().is_ok_and(is_web_url) {
            return Ok(url);
        }
        Err("expected https://host/path without a user name, or file:/absolute/path")
    }
}

/// Leaves out the query, which may hold an access key.
impl fmt::Display for JwksUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.split('?').next().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> JwksUrl {
        text.parse().unwrap()
    }

    #[test]
    fn jwks_url_is_a_web_url_or_an_absolute_file() {
        assert_eq!(url("file:/etc/keys").file_path(), Some("/etc/keys"));
        assert_eq!(url("file:///etc/keys").file_path(), Some("/etc/keys"));
        assert_eq!(url("https://idp/k?key=1").to_string(), "https://idp/k");
        for text in [
            "",
            "idp/keys",
            "ftp://idp/",
            "file:keys",
            "file://host/k",
            "https://a:b@idp/",
        ] {
            assert!(text.parse::<JwksUrl>().is_err(), "{text}");
        }
    }

    #[test]
    fn only_http_beyond_loopback_is_unprotected() {
        assert!(url("http://idp/keys").is_unprotected());
        for text in [
            "https://idp/",
            "http://localhost:1/",
            "http://[::1]:1/",
            "file:/k",
        ] {
            assert!(!url(text).is_unprotected(), "{text}");
        }
    }
}
