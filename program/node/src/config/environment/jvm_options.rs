//! The system properties of the JVM that concern logins or TLS, in variables such as `KAFKA_OPTS`.

use std::collections::BTreeMap;

use trimaran_config::ConfigError;

use super::{PREFIX, Variable, unusable};
use crate::config::security::has_keystore;
use crate::config::values::{Source, Values};

/// The beginnings of the names of these properties.
const SECURITY_PREFIXES: [&str; 5] = [
    "java.security.auth.",
    KERBEROS_FILE,
    "java.security.properties",
    "javax.net.ssl.",
    "jdk.tls.",
];

const JAAS_FILE: &str = "java.security.auth.login.config";
const KERBEROS_FILE: &str = "java.security.krb5.conf";
const TRUSTSTORE: &str = "javax.net.ssl.trustStore";
const TRUSTSTORE_PASSWORD: &str = "javax.net.ssl.trustStorePassword";
const CIPHER_SUITES: &str = "jdk.tls.server.cipherSuites";

/// The beginnings of the properties that restrict nothing on Kafka's listeners, or only what Trimaran never
/// offers. Kafka replaces the JVM's protocols and keystore with its own settings, and Java reads
/// `jdk.tls.disabledAlgorithms` only from its security file.
const WITHOUT_EFFECT: [&str; 13] = [
    "javax.net.ssl.keyStore",
    "javax.net.ssl.sessionCacheSize",
    "javax.net.ssl.trustStoreProvider",
    "javax.net.ssl.trustStoreType",
    "jdk.tls.acknowledgeCloseNotify",
    "jdk.tls.client.enableSessionTicketExtension",
    "jdk.tls.client.protocols",
    "jdk.tls.disabledAlgorithms",
    "jdk.tls.ephemeralDHKeySize",
    "jdk.tls.maxHandshakeMessageSize",
    "jdk.tls.rejectClientInitiatedRenegotiation",
    "jdk.tls.server.enableSessionTicketExtension",
    "jdk.tls.server.protocols",
];

/// The properties that supply the defaults of settings. Each [`Variable`] has a property's name as its key.
#[derive(Default)]
pub(crate) struct JvmDefaults(Vec<Variable>);

impl JvmDefaults {
    /// Reads every variable whose name ends in `OPTS`, except that of JMX, which secures only JMX.
    ///
    /// # Errors
    /// Fails if a property asks for a restriction that Trimaran cannot apply.
    pub(in crate::config) fn read(
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, ConfigError> {
        let mut defaults = Vec::new();
        for (name, options) in variables {
            let suffix = name.strip_prefix(PREFIX).unwrap_or_default();
            if !suffix.ends_with("OPTS") || suffix == "JMX_OPTS" || suffix.contains("_ENV_") {
                continue;
            }
            for (property, value) in options.split_whitespace().filter_map(security_property) {
                let has_no_effect = WITHOUT_EFFECT.iter().any(|it| property.starts_with(it));
                if [
                    TRUSTSTORE,
                    TRUSTSTORE_PASSWORD,
                    CIPHER_SUITES,
                    KERBEROS_FILE,
                ]
                .contains(&property)
                {
                    defaults.push(Variable {
                        name: name.clone(),
                        key: property.to_owned(),
                        value: value.to_owned(),
                    });
                } else if !has_no_effect && (property, suffix) != (JAAS_FILE, "OPTS") {
                    let cause = format!(
                        "Trimaran cannot apply the JVM's option -D{property}; remove it. Only \
                         KAFKA_OPTS can name a JAAS file, and KAFKA_SSL_* variables configure TLS"
                    );
                    return Err(unusable(name, cause));
                }
            }
        }
        Ok(Self(defaults))
    }

    /// Returns whether the variable `name` supplies a default.
    pub(super) fn uses_variable(&self, name: &str) -> bool {
        self.0.iter().any(|property| property.name == name)
    }

    /// Returns the path of the file that replaces `/etc/krb5.conf`.
    pub(in crate::config) fn kerberos_config_file(&self) -> Option<&str> {
        let last = self
            .0
            .iter()
            .rfind(|property| property.key == KERBEROS_FILE);
        last.map(|property| property.value.as_str())
    }

    /// Sets the settings for which Kafka would fall back on the JVM's defaults.
    pub(in crate::config) fn apply(&self, values: &mut Values) {
        let is_set = |values: &Values, ending: &str| {
            let mut keys = values.iter().map(|(key, _)| key);
            keys.any(|key| key.ends_with(ending) && values.has(key))
        };
        let uses_tls = has_keystore(values);
        if uses_tls && !values.has("ssl.cipher.suites") {
            self.copy(CIPHER_SUITES, "ssl.cipher.suites", values);
        }
        let has_truststore = is_set(values, "ssl.truststore.location")
            || is_set(values, "ssl.truststore.certificates");
        if uses_tls && !has_truststore {
            self.copy_truststore("ssl.truststore", values);
        }
        if is_set(values, "jwks.endpoint.url") && !is_set(values, "jwks.endpoint.ca.location") {
            self.copy_truststore("sasl.oauthbearer.jwks.endpoint.ca", values);
        }
    }

    fn copy_truststore(&self, prefix: &str, values: &mut Values) {
        if self.copy(TRUSTSTORE, &format!("{prefix}.location"), values) {
            self.copy(TRUSTSTORE_PASSWORD, &format!("{prefix}.password"), values);
        }
    }

    /// Gives `key` the last value of `property`, and returns whether there is one.
    fn copy(&self, property: &str, key: &str, values: &mut Values) -> bool {
        let last = self.0.iter().rfind(|it| it.key == property);
        if let Some(Variable { name, value, .. }) = last {
            values.set(key, value.as_str(), Source::Variable(name.clone()));
        }
        last.is_some()
    }
}

/// Splits an option such as `-Dname=value`, if it concerns logins or TLS. Quotes are dropped.
fn security_property(option: &str) -> Option<(&str, &str)> {
    let (_, definition) = option.split_once("-D")?;
    let (property, value) = definition.split_once('=').unwrap_or((definition, ""));
    let concerns_security = SECURITY_PREFIXES.iter().any(|it| property.starts_with(it));
    concerns_security.then(|| (property, value.trim_matches(['"', '\''])))
}
