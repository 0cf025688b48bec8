//! [`ClientConfig`]: the settings of a client, under the names that Kafka's Java client uses.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use java_properties::PropertiesIter;
use trimaran_config::jaas;
use trimaran_security::SecurityProtocol;

use crate::ConfigError;
use crate::login::Login;
use crate::tls::{self, Tls};

const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";

/// The content of a Java properties file. It has no `Debug` output, because it holds passwords.
#[derive(Clone, Default)]
pub struct Properties(pub BTreeMap<String, String>);

impl Properties {
    /// Reads a file in UTF-8, or else in Java's Latin-1. This function blocks.
    ///
    /// # Errors
    /// Fails if the file is unreadable or malformed.
    pub fn read(path: &str) -> Result<Self, ConfigError> {
        let content = std::fs::read(path).map_err(|error| ConfigError::new(path, error))?;
        let encoding = match str::from_utf8(&content) {
            Ok(_) => encoding_rs::UTF_8,
            Err(_) => encoding_rs::WINDOWS_1252,
        };
        let mut properties = Self::default();
        PropertiesIter::new_with_encoding(&content[..], encoding)
            .read_into(|key, value| properties.set(&key, &value))
            .map_err(|_| ConfigError::new(path, "it is not a Java properties file"))?;
        Ok(properties)
    }

    /// Sets or replaces a value.
    pub fn set(&mut self, key: &str, value: &str) {
        self.0.insert(key.to_owned(), value.to_owned());
    }

    /// Returns a value without the white space around it, unless it is missing or empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        let value = self.0.get(key).map(|it| it.trim());
        value.filter(|it| !it.is_empty())
    }

    /// Returns a setting in milliseconds.
    ///
    /// # Errors
    /// Fails if the value is not a number.
    pub fn duration(&self, key: &str, default_ms: u64) -> Result<Duration, ConfigError> {
        let ms = self.get(key).map_or(Ok(default_ms), str::parse);
        let ms = ms.map_err(|_| ConfigError::new(key, "expected a number of milliseconds"))?;
        // Kafka's clients accept Long.MAX_VALUE, which would overflow a deadline.
        Ok(Duration::from_millis(ms.min(u32::MAX.into())))
    }

    /// Replaces the truststores and keystores with PEM text and removes their passwords, so that another
    /// machine can use the settings. This covers the stores for the brokers, for a schema registry, and
    /// for a token endpoint. This function blocks.
    ///
    /// # Errors
    /// Fails if a store cannot be read.
    pub fn inline_stores(&mut self) -> Result<(), ConfigError> {
        const JAAS: &str = "sasl.jaas.config";
        tls::inline_stores(self, "")?;
        tls::inline_stores(self, "schema.registry.")?;
        // A malformed entry is reported when the settings are used.
        let options = self.get(JAAS).and_then(|it| jaas::client_options(it).ok());
        let mut options = Self(options.unwrap_or_default());
        let is_oauth =
            (self.get("sasl.mechanism")).is_some_and(|it| it.eq_ignore_ascii_case("OAUTHBEARER"));
        if is_oauth && options.0.keys().any(|it| it.starts_with("ssl.")) {
            tls::inline_stores(&mut options, "")?;
            let mut entry = format!("{OAUTH_MODULE} required");
            for (key, value) in options.0 {
                let value = value
                    .replace('\\', "\\\\")
                    .replace('"', "\\\"")
                    .replace('\n', "\\n");
                entry += &format!(" {key}=\"{value}\"");
            }
            self.set(JAAS, &format!("{entry};"));
        }
        Ok(())
    }
}

/// The address of a broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// A host name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Endpoint {
    /// Returns the address that a response names. An invalid port becomes 0, to which nothing connects.
    pub fn new(host: &str, port: i32) -> Self {
        let (host, port) = (host.to_owned(), port.try_into().unwrap_or(0));
        Self { host, port }
    }

    /// Parses `[LISTENER://]host:port`.
    fn parse(text: &str) -> Option<Self> {
        let address = text.split_once("://").map_or(text, |(_, rest)| rest);
        let (host, port) = address.rsplit_once(':')?;
        let (host, port) = (host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?);
        // Java resolves an empty host to the loopback address.
        let host = Some(host).filter(|it| !it.is_empty());
        let host = host.unwrap_or_else(|| "localhost".to_owned());
        Some(Self { host, port })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(formatter, "[{}]:{}", self.host, self.port),
            false => write!(formatter, "{}:{}", self.host, self.port),
        }
    }
}

/// The validated settings of a client.
pub struct ClientConfig {
    pub(crate) bootstrap_servers: Vec<Endpoint>,
    pub(crate) client_id: String,
    pub(crate) tls: Option<Tls>,
    pub(crate) login: Option<Login>,
    pub(crate) connect_timeout: Duration,
    /// The limit on one request: `request.timeout.ms`.
    pub request_timeout: Duration,
    /// The time after which a [`Client`](crate::Client) stops retrying: `default.api.timeout.ms`.
    pub retry_timeout: Duration,
    /// The name of the client's software in `ApiVersions`.
    pub software_name: &'static str,
    /// Whether the bootstrap servers are controllers. A [`Client`](crate::Client) then sends every
    /// request to the active one (KIP-919).
    pub targets_controllers: bool,
}

impl ClientConfig {
    /// Validates the settings and reads the stores. As in Kafka, unknown keys have no effect.
    /// This function blocks.
    ///
    /// Without `sasl.jaas.config`, the login is the section `KafkaClient` of `jaas_file`.
    ///
    /// # Errors
    /// Fails if a setting is invalid or missing, or if a file cannot be used.
    pub fn new(properties: &Properties, jaas_file: Option<&str>) -> Result<Self, ConfigError> {
        const SERVERS: &str = "bootstrap.servers";
        const PROTOCOL: &str = "security.protocol";
        let servers = properties.get(SERVERS).unwrap_or_default().split(',');
        let servers = servers.map(str::trim).filter(|it| !it.is_empty());
        let servers: Option<Vec<_>> = servers.map(Endpoint::parse).collect();
        let bootstrap_servers = servers.filter(|it| !it.is_empty()).ok_or_else(|| {
            ConfigError::new(SERVERS, "expected host:port, or several with commas")
        })?;
        let protocol = properties.get(PROTOCOL).unwrap_or("PLAINTEXT").parse();
        let protocol = protocol.ok().filter(|it: &SecurityProtocol| !it.is_http());
        let protocol = protocol.ok_or_else(|| {
            ConfigError::new(PROTOCOL, "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
        })?;
        let tls = protocol.uses_tls().then(|| Tls::new(properties));
        let login = (protocol.uses_sasl()).then(|| Login::new(properties, jaas_file));
        Ok(Self {
            bootstrap_servers,
            client_id: properties.get("client.id").unwrap_or("trimaran").to_owned(),
            tls: tls.transpose()?,
            login: login.transpose()?,
            connect_timeout: properties.duration("socket.connection.setup.timeout.ms", 10_000)?,
            request_timeout: properties.duration("request.timeout.ms", 30_000)?,
            retry_timeout: properties.duration("default.api.timeout.ms", 60_000)?,
            targets_controllers: false,
            software_name: "trimaran",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bootstrap_servers_have_the_forms_that_java_accepts() {
        for (text, expected) in [
            ("kafka:9092", Some("kafka:9092")),
            ("SASL_SSL://kafka:1", Some("kafka:1")),
            ("[::1]:9092", Some("[::1]:9092")),
            (":9092", Some("localhost:9092")),
            ("kafka", None),
            ("kafka:65536", None),
        ] {
            let parsed = Endpoint::parse(text).map(|it| it.to_string());
            assert_eq!(parsed.as_deref(), expected, "{text}");
        }
    }

    const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../certificates/tests/data");

    #[test]
    fn java_stores_become_pem_without_locations_and_passwords() {
        for (prefix, keystore, key_password, truststore) in [
            ("", "keytool.jks", "key-secret", "trust.jks"),
            ("schema.registry.", "keytool-java8.p12", "", "trust.p12"),
        ] {
            let mut properties = Properties::default();
            for (key, value) in [
                (
                    "ssl.keystore.location",
                    format!("{STORES}/{keystore}").as_str(),
                ),
                ("ssl.keystore.password", "store-secret"),
                ("ssl.keystore.type", "JKS"),
                ("ssl.key.password", key_password),
                (
                    "ssl.truststore.location",
                    format!("{STORES}/{truststore}").as_str(),
                ),
                ("ssl.truststore.password", "store-secret"),
                ("ssl.protocol", "TLSv1.3"),
            ] {
                properties.set(&format!("{prefix}{key}"), value);
            }
            properties.inline_stores().unwrap();
            let unprefixed = |(key, value): (String, _)| (key[prefix.len()..].to_owned(), value);
            let inline = Properties(properties.0.into_iter().map(unprefixed).collect());
            let expected = [
                "ssl.keystore.certificate.chain",
                "ssl.keystore.key",
                "ssl.protocol",
                "ssl.truststore.certificates",
            ];
            assert_eq!(inline.0.keys().collect::<Vec<_>>(), expected);
            assert!(Tls::new(&inline).is_ok());
        }
    }

    #[test]
    fn truststore_of_a_token_endpoint_becomes_pem() {
        let mut properties = Properties::default();
        properties.set("sasl.mechanism", "OAUTHBEARER");
        let options =
            format!(r#"clientSecret="a\"\\b" ssl.truststore.location="{STORES}/trust.jks""#);
        properties.set(
            "sasl.jaas.config",
            &format!("{OAUTH_MODULE} required {options};"),
        );
        properties.inline_stores().unwrap();
        let options = Properties(jaas::client_options(&properties.0["sasl.jaas.config"]).unwrap());
        assert_eq!(options.get("clientSecret"), Some(r#"a"\b"#));
        assert_eq!(options.get("ssl.truststore.location"), None);
        assert_eq!(tls::trusted(&options).unwrap().len(), 1);
    }
}
