//! The TLS and authentication settings of each listener.
//!
//! A listener reads only the settings that apply to its protocol. [`find_unused`] then explains why
//! any remaining security setting has no effect.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use trimaran_broker_ops::security::authentication::{
    AuthenticationConfig, HttpScheme, TokenConfig,
};
use trimaran_config::{ConfigError, LISTENER_PREFIX, Settings, jaas, listener_prefix};
use trimaran_security::jwt::TokenRules;
use trimaran_security::kerberos::KerberosConfig;
use trimaran_security::sasl::SaslMechanism;
use trimaran_security::users::ScramMechanism;
use trimaran_security::{NodeTrust, PrincipalMapping, Secret, SecurityProtocol};
use trimaran_transport::{ClientAuth, TlsSettings};

use super::kerberos::{self, KerberosSettings};
use super::listener_names::{CONTROLLER, INTER_NODE, PROTOCOL_MAP, ProtocolMap};
use super::{
    ClientListenerConfig, DAY_MS, ListenersConfig, MIB, NEVER_MS, UnusedSettings, duration_setting,
};

const KEYSTORE: &str = "ssl.keystore.location";
const INLINE_KEY: &str = "ssl.keystore.key";
const CLIENT_AUTH: &str = "ssl.client.auth";
const MAPPING_RULES: &str = "ssl.principal.mapping.rules";
const NODE_PROTOCOL: &str = "security.inter.broker.protocol";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const SASL_FRAME: &str = "sasl.server.max.receive.size";
const REAUTHENTICATION: &str = "connections.max.reauth.ms";
const FAILURE_DELAY: &str = "connection.failed.authentication.delay.ms";
/// The setting with the logins of HTTP listeners.
pub const HTTP_AUTHENTICATION: &str = "http.authentication";
const JWKS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const JWKS_REFRESH: &str = "sasl.oauthbearer.jwks.endpoint.refresh.ms";
const JWKS_CA: &str = "sasl.oauthbearer.jwks.endpoint.ca.location";
const JWKS_CA_PASSWORD: &str = "sasl.oauthbearer.jwks.endpoint.ca.password";
const JWKS_TOKEN: &str = "sasl.oauthbearer.jwks.endpoint.token.location";
pub(super) const JAAS: &str = "sasl.jaas.config";
const IDLE_TIMEOUT: &str = "connections.max.idle.ms";
const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
const SUBJECT_CLAIM: &str = "sasl.oauthbearer.sub.claim.name";
const CLOCK_SKEW: &str = "sasl.oauthbearer.clock.skew.seconds";

const KEYSTORE_ADVICE: &str = "set it to a PEM file with a private key and its certificate chain; \
     'trimaran certs create-ca' and 'trimaran certs create-node' create one";

/// The security of one client listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSecurityConfig {
    /// The `ssl.*` settings, if the listener's protocol has TLS.
    pub tls: Option<TlsSettings>,
    /// How clients log in.
    pub authentication: AuthenticationConfig,
}

impl ClientSecurityConfig {
    pub(super) fn from_settings(
        settings: &Settings,
        name: &str,
        protocol: SecurityProtocol,
    ) -> Result<Self, ConfigError> {
        let reader = ListenerSettings { settings, name };
        let tls = protocol.uses_tls().then(|| reader.tls(protocol));
        let tls = tls.transpose()?;
        let mut config = AuthenticationConfig::default();
        if let Some(tls) = &tls {
            config.allows_plaintext = tls.allow_plaintext;
            config.principal_mapping = reader.principal_mapping()?;
        }
        if protocol.uses_sasl() {
            config.sasl_mechanisms = reader.sasl_mechanisms(protocol)?;
            config.kerberos = reader.kerberos(&config.sasl_mechanisms)?;
            let key = reader.key(JAAS);
            let users = jaas::plain_users(&settings.secret(&key).unwrap_or_default())
                .map_err(|cause| unusable(key, cause))?;
            config.plain_users = users
                .into_iter()
                .map(|(name, password)| (name, Secret::new(password)))
                .collect();
            let lifetime = reader.duration(REAUTHENTICATION, 0, 0, NEVER_MS)?;
            config.session_lifetime_max = Some(lifetime).filter(|it| !it.is_zero());
            config.mechanism_lifetimes = reader.mechanism_lifetimes(&config.sasl_mechanisms)?;
            config.sasl_frame_bytes_max = settings.limit(
                &reader.key(SASL_FRAME),
                config.sasl_frame_bytes_max,
                1_024,
                16 * MIB,
            )?;
        }
        if protocol.is_http() {
            config.http_schemes = reader.http_schemes(protocol)?;
        } else {
            // As in Kafka, a negative value disables the timeout.
            let idle_ms: i64 = settings.or(IDLE_TIMEOUT, 600_000)?;
            config.idle_timeout =
                Duration::from_millis(u64::try_from(idle_ms).unwrap_or(NEVER_MS).min(NEVER_MS));
        }
        if protocol.uses_sasl() || !config.http_schemes.is_empty() {
            config.failure_delay = duration_setting(settings, FAILURE_DELAY, 100, 0, 60_000)?;
        }
        if config.sasl_mechanisms.contains(&SaslMechanism::OAuthBearer)
            || config.http_schemes.contains(&HttpScheme::Bearer)
        {
            config.tokens = Some(reader.tokens()?);
        }
        Ok(Self {
            tls,
            authentication: config,
        })
    }

    /// Returns whether this is a TLS listener that also accepts plaintext.
    pub fn allows_plaintext(&self) -> bool {
        self.authentication.allows_plaintext
    }

    pub(super) fn requires_certificate(&self) -> bool {
        let tls = self.tls.as_ref();
        tls.is_some_and(|tls| tls.client_auth == ClientAuth::Required)
    }

    /// Returns whether clients must prove their identity.
    pub fn authenticates(&self) -> bool {
        self.requires_certificate()
            || !self.authentication.sasl_mechanisms.is_empty()
            || !self.authentication.http_schemes.is_empty()
    }
}

impl ClientListenerConfig {
    /// Returns why the listener is not safe beyond loopback, with the remedy, or `None` if it is safe.
    pub fn weakness(&self) -> Option<String> {
        let (security, is_http) = (&self.security, self.protocol.is_http());
        let weakness = if security.tls.is_none() && is_http {
            "is not encrypted; define it as HTTPS://host:port in 'listeners'"
        } else if security.tls.is_none() {
            "is not encrypted; define it with the protocol SASL_SSL in 'listeners'"
        } else if security.allows_plaintext() {
            "accepts plaintext without a login; remove ssl.allow.plaintext when all clients use TLS"
        } else if security.authenticates() {
            return None;
        } else if is_http {
            "does not authenticate clients; set http.authentication, or ssl.client.auth = required"
        } else {
            "does not authenticate clients; use SASL_SSL, or set ssl.client.auth = required"
        };
        Some(format!("the listener {} {weakness}", self.name))
    }
}

/// The security of the connections between nodes, in both directions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeSecurityConfig {
    /// The `ssl.*` settings of the listener `INTER_NODE`. They are absent without a keystore, and if
    /// `security.inter.broker.protocol` is `PLAINTEXT`.
    pub tls: Option<TlsSettings>,
    /// `ssl.principal.mapping.rules`: the principals of operators' certificates.
    pub principal_mapping: PrincipalMapping,
    /// The rules for credentials that name no node, which only a configuration for Kafka has.
    pub trust: Option<NodeTrust>,
    /// The controllers' protocol, if it lacks the TLS or the login that brokers use between each other.
    pub controller_protocol: Option<SecurityProtocol>,
}

impl NodeSecurityConfig {
    pub(super) fn from_settings(
        settings: &Settings,
        map: &ProtocolMap,
    ) -> Result<Self, ConfigError> {
        let name = INTER_NODE;
        let reader = ListenerSettings { settings, name };
        let protocol = match settings.optional(NODE_PROTOCOL)? {
            Some(protocol) => protocol,
            None if reader.is_set(KEYSTORE) || reader.is_set(INLINE_KEY) => SecurityProtocol::Ssl,
            None => SecurityProtocol::Plaintext,
        };
        if !matches!(
            protocol,
            SecurityProtocol::Plaintext | SecurityProtocol::Ssl
        ) {
            let cause = "must be SSL or PLAINTEXT, because nodes authenticate each other with \
                         certificates";
            return Err(ConfigError::invalid(NODE_PROTOCOL, protocol.name(), cause));
        }
        for name in [INTER_NODE, CONTROLLER] {
            if let Some(mapped) = map.protocol(name).filter(|mapped| *mapped != protocol) {
                let cause = format!(
                    "this broker uses {protocol} with all other nodes, which follows from \
                     {NODE_PROTOCOL} and {KEYSTORE}; change those settings, or remove this entry"
                );
                return Err(ConfigError::invalid(
                    PROTOCOL_MAP,
                    &format!("{name}:{mapped}"),
                    cause,
                ));
            }
        }
        settings.record_default(NODE_PROTOCOL, &protocol);
        if !protocol.uses_tls() {
            return Ok(Self::default());
        }
        let tls = reader.tls(protocol)?;
        if reader.has_override(CLIENT_AUTH) && tls.client_auth != ClientAuth::Required {
            let cause = "nodes always need a certificate; remove this key";
            return Err(unusable(reader.key(CLIENT_AUTH), cause));
        }
        Ok(Self {
            tls: Some(tls),
            principal_mapping: reader.principal_mapping()?,
            ..Self::default()
        })
    }

    /// Returns whether other brokers must prove that they are nodes.
    pub fn authenticates(&self) -> bool {
        self.tls.is_some() || self.logs_in()
    }

    fn logs_in(&self) -> bool {
        self.trust.as_ref().is_some_and(NodeTrust::logs_in)
    }

    /// Returns why the inter-node listener is not safe beyond loopback, with the remedy, or `None` if
    /// it is safe.
    pub fn weakness(&self) -> Option<String> {
        let weakness = match &self.tls {
            None if self.logs_in() => "is not encrypted; use SASL_SSL between nodes",
            None => {
                "is neither encrypted nor authenticated; give every node a certificate from \
                 'trimaran certs create-node' in ssl.keystore.location"
            }
            Some(tls) if tls.allow_plaintext => {
                "accepts plaintext; remove ssl.allow.plaintext when all nodes have certificates"
            }
            Some(_) => return None,
        };
        Some(format!("the listener {INTER_NODE} {weakness}"))
    }
}

/// The settings as they apply to one listener.
#[derive(Debug, Clone, Copy)]
struct ListenerSettings<'a> {
    settings: &'a Settings,
    name: &'a str,
}

impl ListenerSettings<'_> {
    fn key(&self, key: &str) -> String {
        self.settings.listener_key(self.name, key)
    }

    fn override_of(&self, key: &str) -> Option<&str> {
        let prefix = listener_prefix(self.name);
        self.settings.peek(&format!("{prefix}{key}"))
    }

    fn has_override(&self, key: &str) -> bool {
        self.override_of(key).is_some()
    }

    /// Returns whether `key` has a value, without counting it as used.
    fn is_set(&self, key: &str) -> bool {
        let value = self.override_of(key).or_else(|| self.settings.peek(key));
        value.is_some_and(|value| !value.is_empty())
    }

    fn optional<T>(&self, key: &str) -> Result<Option<T>, ConfigError>
    where
        T: FromStr<Err: Display + 'static>,
    {
        self.settings.optional_for_listener(self.name, key)
    }

    /// Returns the distinct elements of the list `key`.
    fn list<T>(&self, key: &str) -> Result<Vec<T>, ConfigError>
    where
        T: FromStr<Err: Display + 'static> + PartialEq,
    {
        let mut distinct = Vec::new();
        for element in self.settings.list(&self.key(key))? {
            if !distinct.contains(&element) {
                distinct.push(element);
            }
        }
        Ok(distinct)
    }

    fn duration(
        &self,
        key: &str,
        default: u64,
        min: u64,
        max: u64,
    ) -> Result<Duration, ConfigError> {
        duration_setting(self.settings, &self.key(key), default, min, max)
    }

    fn missing(&self, key: &str, reason: &str, advice: &str) -> ConfigError {
        ConfigError::Missing {
            key: self.key(key),
            purpose: format!("the listener {} {reason}; {advice}", self.name),
        }
    }

    fn tls(&self, protocol: SecurityProtocol) -> Result<TlsSettings, ConfigError> {
        let tls = TlsSettings::from_settings(self.settings, self.name)?;
        let reason = format!("uses {protocol}");
        let mut tls = tls.ok_or_else(|| self.missing(KEYSTORE, &reason, KEYSTORE_ADVICE))?;
        // As in Kafka, the general setting does not apply to SASL_SSL listeners. An operator who
        // requires certificates may not know that, and has to confirm it.
        if protocol.uses_sasl() && !self.has_override(CLIENT_AUTH) {
            if tls.client_auth == ClientAuth::Required {
                let prefix = listener_prefix(self.name);
                let cause = format!(
                    "as in Kafka, it does not apply to the SASL_SSL listener {}; set \
                     {prefix}{CLIENT_AUTH} to required or none",
                    self.name
                );
                return Err(ConfigError::invalid(CLIENT_AUTH, "required", cause));
            }
            tls.client_auth = ClientAuth::None;
        }
        Ok(tls)
    }

    fn principal_mapping(&self) -> Result<PrincipalMapping, ConfigError> {
        Ok(self.optional(MAPPING_RULES)?.unwrap_or_default())
    }

    fn sasl_mechanisms(
        &self,
        protocol: SecurityProtocol,
    ) -> Result<Vec<SaslMechanism>, ConfigError> {
        let configured = self.list(MECHANISMS)?;
        if !configured.is_empty() {
            return Ok(configured);
        }
        let mut mechanisms = ScramMechanism::ALL.map(SaslMechanism::Scram).to_vec();
        // PLAIN sends the password itself.
        mechanisms.extend(protocol.uses_tls().then_some(SaslMechanism::Plain));
        mechanisms.extend(self.is_set(JWKS_URL).then_some(SaslMechanism::OAuthBearer));
        let has_keytab = self.with_kerberos_settings(|settings| settings.has_keytab());
        mechanisms.extend(has_keytab.then_some(SaslMechanism::Gssapi));
        Ok(mechanisms)
    }

    /// Reads the values of `connections.max.reauth.ms` that have the prefix of a mechanism.
    fn mechanism_lifetimes(
        &self,
        mechanisms: &[SaslMechanism],
    ) -> Result<Vec<(SaslMechanism, Option<Duration>)>, ConfigError> {
        let mut lifetimes = Vec::new();
        for &mechanism in mechanisms {
            let key = format!(
                "{}.{REAUTHENTICATION}",
                mechanism.name().to_ascii_lowercase()
            );
            if self.has_override(&key) {
                let key = format!("{}{key}", listener_prefix(self.name));
                let lifetime = duration_setting(self.settings, &key, 0, 0, NEVER_MS)?;
                lifetimes.push((mechanism, Some(lifetime).filter(|it| !it.is_zero())));
            }
        }
        Ok(lifetimes)
    }

    fn kerberos(
        &self,
        mechanisms: &[SaslMechanism],
    ) -> Result<Option<KerberosConfig>, ConfigError> {
        // Kafka's defaults include the rules, so they count as used even without the mechanism.
        self.key(kerberos::RULES);
        if !mechanisms.contains(&SaslMechanism::Gssapi) {
            return Ok(None);
        }
        self.key(kerberos::KEYTAB);
        self.key(kerberos::PRINCIPAL);
        self.with_kerberos_settings(|settings| settings.read().map(Some))
    }

    /// The lookups of `read` count no key as used.
    fn with_kerberos_settings<T>(&self, read: impl FnOnce(KerberosSettings<'_>) -> T) -> T {
        let get = |key: &str| {
            let value = self.settings.peek(key).filter(|value| !value.is_empty());
            value.map(str::to_owned)
        };
        read(KerberosSettings {
            listener: self.name,
            get: &get,
        })
    }

    fn http_schemes(&self, protocol: SecurityProtocol) -> Result<Vec<HttpScheme>, ConfigError> {
        match self.optional::<String>(HTTP_AUTHENTICATION)? {
            Some(text) if text.eq_ignore_ascii_case("none") => Ok(Vec::new()),
            Some(_) => self.list(HTTP_AUTHENTICATION),
            None if !protocol.uses_tls() => Ok(Vec::new()),
            None if self.is_set(JWKS_URL) => Ok(vec![HttpScheme::Basic, HttpScheme::Bearer]),
            None => Ok(vec![HttpScheme::Basic]),
        }
    }

    fn tokens(&self) -> Result<TokenConfig, ConfigError> {
        let missing = |key, advice| self.missing(key, "accepts OAuth tokens", advice);
        let jwks_url = self
            .optional(JWKS_URL)?
            .ok_or_else(|| missing(JWKS_URL, "set it to the jwks_uri of the identity provider"))?;
        let issuer = self.optional(ISSUER)?;
        let issuer = issuer.ok_or_else(|| missing(ISSUER, "set it to the tokens' 'iss' claim"))?;
        let audiences = self.list(AUDIENCE)?;
        if audiences.is_empty() {
            return Err(missing(AUDIENCE, "set it to the tokens' 'aud' claim"));
        }
        let clock_skew = self.settings.bounded(&self.key(CLOCK_SKEW), 30, 0, 3_600)?;
        Ok(TokenConfig {
            jwks_url,
            ca_file: self.optional(JWKS_CA)?,
            ca_password: self.optional(JWKS_CA_PASSWORD)?,
            token_file: self.optional(JWKS_TOKEN)?,
            refresh_interval: self.duration(JWKS_REFRESH, 3_600_000, 1_000, 30 * DAY_MS)?,
            rules: TokenRules {
                issuer,
                audiences,
                subject_claim: self
                    .optional(SUBJECT_CLAIM)?
                    .unwrap_or_else(|| "sub".to_owned()),
                clock_skew: Duration::from_secs(clock_skew),
            },
        })
    }
}

/// The settings that only some listeners use, each group with a description of those listeners.
const CONDITIONAL_SETTINGS: &[(&[&str], &str)] = &[
    (
        &[
            MECHANISMS,
            SASL_FRAME,
            REAUTHENTICATION,
            JAAS,
            kerberos::RULES,
        ],
        "with the protocol SASL_SSL or SASL_PLAINTEXT",
    ),
    (
        &[
            JWKS_URL,
            JWKS_REFRESH,
            JWKS_CA,
            JWKS_CA_PASSWORD,
            JWKS_TOKEN,
            ISSUER,
            AUDIENCE,
            SUBJECT_CLAIM,
            CLOCK_SKEW,
        ],
        "that accept OAuth tokens (OAUTHBEARER in sasl.enabled.mechanisms, or bearer in \
         http.authentication)",
    ),
    (
        &[kerberos::KEYTAB, kerberos::PRINCIPAL],
        "with GSSAPI in sasl.enabled.mechanisms",
    ),
    (&[FAILURE_DELAY], "with SASL or http.authentication"),
    (&[HTTP_AUTHENTICATION], "with the protocol HTTP or HTTPS"),
    (
        &[
            KEYSTORE,
            INLINE_KEY,
            CLIENT_AUTH,
            MAPPING_RULES,
            "ssl.allow.plaintext",
            "ssl.cipher.suites",
            "ssl.enabled.protocols",
            "ssl.key.password",
            "ssl.keystore.certificate.chain",
            "ssl.keystore.key.location",
            "ssl.keystore.password",
            "ssl.keystore.type",
            "ssl.truststore.certificates",
            "ssl.truststore.location",
            "ssl.truststore.password",
            "ssl.truststore.type",
        ],
        "with TLS (the protocols SSL, SASL_SSL and HTTPS, and INTER_NODE once it has a keystore)",
    ),
];

/// Passes the security settings that no listener uses, and the prefixes that name no listener, to `unused`.
pub(super) fn find_unused(
    settings: &Settings,
    config: &ListenersConfig,
    unused: &mut UnusedSettings,
) -> Result<(), ConfigError> {
    let node_protocol = match config.node_security.tls {
        Some(_) => SecurityProtocol::Ssl,
        None => SecurityProtocol::Plaintext,
    };
    let clients = config.clients().map(|it| (it.name.as_str(), it.protocol));
    let listeners: Vec<_> = clients.chain([(INTER_NODE, node_protocol)]).collect();
    let described = listeners
        .iter()
        .map(|(name, protocol)| format!("{name} ({protocol})"));
    let described = described.collect::<Vec<_>>().join(", ");
    for key in settings.unread_keys("") {
        let mut prefixes = listeners.iter().map(|(name, _)| listener_prefix(name));
        let for_listener = prefixes.find_map(|prefix| key.strip_prefix(&prefix));
        if for_listener.is_none() && key.starts_with(LISTENER_PREFIX) {
            let cause = format!(
                "no listener has this name, which the key must have in lower case; the listeners \
                 are {described}"
            );
            unused.add(settings, unusable(key, &cause))?;
            continue;
        }
        let setting = for_listener.unwrap_or(&key);
        let mut groups = CONDITIONAL_SETTINGS.iter();
        if let Some((_, condition)) = groups.find(|(keys, _)| keys.contains(&setting)) {
            let cause = match for_listener {
                Some(FAILURE_DELAY) => {
                    "it applies to all listeners; remove the listener's prefix".to_owned()
                }
                _ => format!(
                    "it applies only to listeners {condition}, and the listeners are {described}; \
                     change 'listeners', or remove this key"
                ),
            };
            unused.add(settings, unusable(key, &cause))?;
        } else if for_listener.is_some() && matches!(unused, UnusedSettings::Report(_)) {
            let cause = "neither Kafka nor Trimaran reads it for this listener or mechanism";
            unused.add(settings, unusable(key, cause))?;
        }
    }
    let is_requested = settings
        .peek(CLIENT_AUTH)
        .is_some_and(|it| it.eq_ignore_ascii_case("requested"));
    let can_request =
        |it: &ClientListenerConfig| it.protocol.uses_tls() && !it.protocol.uses_sasl();
    if is_requested && !config.clients().any(can_request) {
        let cause = "it applies only to SSL and HTTPS listeners; for a SASL_SSL listener, prefix the \
                     key with listener.name.<name>.";
        unused.add(
            settings,
            ConfigError::invalid(CLIENT_AUTH, "requested", cause),
        )?;
    }
    Ok(())
}

fn unusable(key: String, cause: &str) -> ConfigError {
    let cause = cause.to_owned();
    ConfigError::Unusable { key, cause }
}
