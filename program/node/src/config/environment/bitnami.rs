//! The variables of Bitnami's image that define users and certificates, instead of naming a setting.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

use trimaran_config::{ConfigError, listener_prefix};

use super::super::bootstrap::SCRAM_PREFIX;
use super::{Environment, PREFIX, unusable, value_of};

const CERTIFICATE_DIRECTORIES: [&str; 2] = [
    "/opt/bitnami/kafka/config/certs",
    "/bitnami/kafka/config/certs",
];

/// The variables, and a function that reads the files that they name.
pub(super) struct Bitnami<'a> {
    pub(super) variables: &'a BTreeMap<String, String>,
    pub(super) read_file: &'a dyn Fn(&Path) -> io::Result<String>,
}

impl Bitnami<'_> {
    /// Adds the settings that follow from the variables, unless another variable sets them.
    pub(super) fn add_settings(&self, environment: &mut Environment) -> Result<(), ConfigError> {
        let settings = self.logins()?.into_iter().chain(self.certificates()?);
        for (suffix, key, value) in settings {
            if environment.settings.iter().all(|it| it.key != key) {
                environment.add(&format!("{PREFIX}{suffix}"), key, &value)?;
            }
        }
        Ok(())
    }

    /// Returns `KAFKA_<suffix>`, or the content of the file that `KAFKA_<suffix>_FILE` names.
    fn get(&self, suffix: &str) -> Result<Option<String>, ConfigError> {
        let file_suffix = format!("{suffix}_FILE");
        let Some(path) = value_of(&file_suffix, self.variables) else {
            return Ok(value_of(suffix, self.variables).map(str::to_owned));
        };
        match (self.read_file)(Path::new(path)) {
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) => Err(unusable(
                &format!("{PREFIX}{file_suffix}"),
                format!("cannot read the file: {error}"),
            )),
        }
    }

    /// The image's default password is public, so a user exists only if its password is given.
    fn client_users(&self) -> Result<Vec<(String, String)>, ConfigError> {
        let split = |text: String| -> Vec<String> {
            let words = text.split([',', ';', ' ']).filter(|it| !it.is_empty());
            words.map(str::to_owned).collect()
        };
        let passwords = self.get("CLIENT_PASSWORDS")?.map(split).unwrap_or_default();
        let default = (!passwords.is_empty()).then(|| "user".to_owned());
        let names = self.get("CLIENT_USERS")?.or(default);
        let names = names.map(split).unwrap_or_default();
        if names.len() != passwords.len() {
            let cause = "KAFKA_CLIENT_PASSWORDS must have one password for each user".to_owned();
            return Err(unusable("KAFKA_CLIENT_USERS", cause));
        }
        Ok(names.into_iter().zip(passwords).collect())
    }

    fn logins(&self) -> Result<Vec<Setting>, ConfigError> {
        let (clients, mut settings) = (self.client_users()?, Vec::new());
        let mut add = |key: &str, value| settings.push(("CLIENT_USERS", key.to_owned(), value));
        if !clients.is_empty() {
            add("sasl.jaas.config", jaas_entry(None, &clients));
            let mechanisms = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
            add("sasl.enabled.mechanisms", mechanisms.to_owned());
        }
        for (index, (name, password)) in clients.iter().enumerate() {
            for bits in [256, 512] {
                let value = format!("SCRAM-SHA-{bits}=[name={name},password={password}]");
                add(&format!("{SCRAM_PREFIX}client.{index}.{bits}"), value);
            }
        }
        let listener = |suffix| value_of(suffix, self.variables)?.split(',').next();
        let inter_broker = listener("INTER_BROKER_LISTENER_NAME");
        let inter_broker = inter_broker.or(listener("SECURITY_INTER_BROKER_PROTOCOL"));
        let controller = listener("CONTROLLER_LISTENER_NAMES");
        for (role, default_user, listener, others) in [
            ("INTER_BROKER", "user", inter_broker, &clients[..]),
            ("CONTROLLER", "controller_user", controller, &[]),
        ] {
            let user = self.get(&format!("{role}_USER"))?;
            let password = self.get(&format!("{role}_PASSWORD"))?;
            if let (Some(listener), Some(password)) = (listener, password) {
                let own = (user.unwrap_or_else(|| default_user.to_owned()), password);
                let key = format!("{}sasl.jaas.config", listener_prefix(listener));
                settings.push((role, key, jaas_entry(Some(&own), others)));
            }
        }
        Ok(settings)
    }

    fn certificates(&self) -> Result<Vec<Setting>, ConfigError> {
        let is_absent = |it: io::Error| it.kind() == ErrorKind::NotFound;
        let find = |file: &str| {
            let mut paths = CERTIFICATE_DIRECTORIES
                .iter()
                .map(|it| format!("{it}/{file}"));
            paths.find(|it| !(self.read_file)(Path::new(it)).is_err_and(is_absent))
        };
        let kind = value_of("TLS_TYPE", self.variables).unwrap_or("JKS");
        let extension = kind.to_ascii_lowercase();
        let keystore = find(&format!("kafka.keystore.{extension}"));
        let truststore = value_of("TLS_TRUSTSTORE_FILE", self.variables).map(str::to_owned);
        let truststore = truststore.or_else(|| find(&format!("kafka.truststore.{extension}")));
        let password = self.get("CERTIFICATE_PASSWORD")?;
        let is_named = value_of("SSL_KEYSTORE_LOCATION", self.variables).is_some();
        let map = value_of("LISTENER_SECURITY_PROTOCOL_MAP", self.variables).unwrap_or_default();
        let listeners = value_of("LISTENERS", self.variables).unwrap_or_default();
        let uses_tls = map.contains("SSL") || listeners.contains("SSL");
        let (mut defaults, is_found) = (Vec::new(), keystore.is_some() && uses_tls && !is_named);
        if is_found {
            let key_file = find("kafka.keystore.key").filter(|_| extension == "pem");
            defaults.extend([
                ("ssl.keystore.location", keystore),
                ("ssl.keystore.key.location", key_file),
                ("ssl.truststore.location", truststore),
                ("ssl.client.auth", Some("required".to_owned())),
            ]);
        }
        let keys = [
            "ssl.keystore.password",
            "ssl.truststore.password",
            "ssl.key.password",
        ];
        defaults.extend(keys.map(|key| (key, password.clone())));
        let defaults = defaults
            .into_iter()
            .filter_map(|(key, it)| Some((key.to_owned(), it?)));
        let overrides = self.variables.iter().filter_map(|(name, value)| {
            let listener = name
                .strip_prefix("KAFKA_TLS_")?
                .strip_suffix("_CLIENT_AUTH")?;
            Some((
                format!("{}ssl.client.auth", listener_prefix(listener)),
                value.clone(),
            ))
        });
        let settings = defaults.chain(overrides);
        Ok(settings
            .map(|(key, value)| ("TLS_TYPE", key, value))
            .collect())
    }
}

/// The variable without [`PREFIX`] that errors name, the key and the value.
type Setting = (&'static str, String, String);

/// Returns an entry of `PlainLoginModule` that logs in as `own`, and accepts it and `others`.
fn jaas_entry(own: Option<&(String, String)>, others: &[(String, String)]) -> String {
    let quote = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    let mut options = Vec::new();
    if let Some((user, password)) = own {
        options.push(format!(
            "username={} password={}",
            quote(user),
            quote(password)
        ));
    }
    for (user, password) in others.iter().chain(own) {
        options.push(format!(
            "{}={}",
            quote(&format!("user_{user}")),
            quote(password)
        ));
    }
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    format!("{module} required {};", options.join(" "))
}
