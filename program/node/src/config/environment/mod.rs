//! Translates `KAFKA_*` variables to settings, as the container images of Apache Kafka, Confluent
//! and Bitnami do.
//!
//! The prefix `KAFKA_` or `KAFKA_CFG_` is dropped and the rest is written in lower case, with `-`
//! for `___`, `_` for `__` and `.` for `_`.

mod bitnami;
mod escapes;
mod jvm_options;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use trimaran_config::{ConfigError, LISTENER_PREFIX, is_sensitive, jaas, listener_prefix};

use super::catalog;
use bitnami::Bitnami;
pub(super) use jvm_options::JvmDefaults;

const PREFIX: &str = "KAFKA_";

/// The directory of the files that `KAFKA_SSL_*_FILENAME` and `KAFKA_SSL_*_CREDENTIALS` name.
const SECRETS_DIRECTORY: &str = "/etc/kafka/secrets";

/// A setting from the environment. It does not implement `Debug`, because it may be a password.
pub(crate) struct Variable {
    /// The name of the variable.
    pub(crate) name: String,
    /// The key of the setting.
    pub(crate) key: String,
    /// The value of the setting.
    pub(crate) value: String,
}

/// The meaning of the variables that concern the server.
#[derive(Default)]
pub(crate) struct Environment {
    /// The settings, each key at most once. The keys are not validated yet.
    pub(crate) settings: Vec<Variable>,
    /// The names of the variables that have no effect, each with the reason.
    pub(crate) skipped: Vec<(String, &'static str)>,
    /// The defaults that the JVM's options supply.
    pub(crate) jvm_defaults: JvmDefaults,
}

/// The meaning of a variable that does not follow the general mapping.
#[derive(Debug, Clone, Copy)]
enum Rule {
    /// The variable sets this key.
    Alias(&'static str),
    /// The variable names a file in [`SECRETS_DIRECTORY`], whose path is the value of this key.
    SecretPath(&'static str),
    /// The variable names a file in [`SECRETS_DIRECTORY`], whose content is the value of this key.
    SecretContent(&'static str),
    /// [`Bitnami`] reads the variable.
    Image,
    /// The variable has no effect, for this reason.
    Skip(&'static str),
    /// The variable is rejected with this cause and remedy.
    Reject(&'static str),
}

use Rule::{Alias, Image, Reject, SecretContent, SecretPath, Skip};

const JVM: Rule = Skip("it configures the JVM or Kafka's scripts");
const REST_PROXY: Rule = Skip("the REST API is part of the broker and needs no proxy");

/// Each rule with the names of its variables without [`PREFIX`], separated by whitespace. A name
/// that ends in `_` is a prefix, which does not cover settings and their misspellings. The first
/// match wins.
#[rustfmt::skip]
const RULES: &[(Rule, &str)] = &[
    (Alias("cluster.id"), "KRAFT_CLUSTER_ID"),
    (Alias("ssl.client.auth"), "TLS_CLIENT_AUTH"),
    (SecretPath("ssl.keystore.location"), "SSL_KEYSTORE_FILENAME"),
    (SecretPath("ssl.truststore.location"), "SSL_TRUSTSTORE_FILENAME"),
    (SecretContent("ssl.key.password"), "SSL_KEY_CREDENTIALS"),
    (SecretContent("ssl.keystore.password"), "SSL_KEYSTORE_CREDENTIALS"),
    (SecretContent("ssl.truststore.password"), "SSL_TRUSTSTORE_CREDENTIALS"),
    (JVM,
        "BASE_DIR CLASSPATH CONF_DIR DEBUG GC_LOG_OPTS HEAP_OPTS HOME JMX_ JVM_PERFORMANCE_OPTS
        MOUNTED_CONF_DIR OPTS SCALA_VERSION VERSION"),
    (Skip("it configures Log4j; KAFKA_LOGGING_LEVEL sets the log level"), "LOG4J_ TOOLS_LOG4J_"),
    (Skip("there is no ZooKeeper, and new log directories need no formatting"),
        "ENABLE_KRAFT KRAFT_MODE SKIP_KRAFT_STORAGE_INIT ZOOKEEPER_"),
    (Image,
        "CERTIFICATE_PASSWORD CERTIFICATE_PASSWORD_FILE CLIENT_PASSWORDS CLIENT_PASSWORDS_FILE
        CLIENT_USERS CLIENT_USERS_FILE CONTROLLER_PASSWORD CONTROLLER_PASSWORD_FILE CONTROLLER_USER
        INTER_BROKER_PASSWORD INTER_BROKER_PASSWORD_FILE INTER_BROKER_USER TLS_"),
    (Skip("every listener serves clients"), "CLIENT_LISTENER_NAME"),
    (REST_PROXY,
        "REST_ADVERTISED_LISTENERS REST_BOOTSTRAP_SERVERS REST_HOST_NAME REST_LOG4J_
        REST_SCHEMA_REGISTRY_URL"),
    (Skip("it configures a client"),
        "ADDR ADDRESS API_KEY API_SECRET BOOTSTRAP BOOTSTRAP_SERVER BOOTSTRAP_SERVERS BROKER
        BROKERS BROKER_ADDRESS BROKER_HOST BROKER_LIST BROKER_PORT BROKER_URL CLUSTERS_ CONNECT_
        CONSUMER_ ENABLED GROUP HOST HOSTS PASSWORD PRODUCER_ REST_PROXY_URL REST_URL SASL_PASSWORD
        SASL_USERNAME SERVER SERVERS TOPIC TOPICS TOPIC_ UI_ URL USER USERNAME"),
    (Reject("the REST API is part of the broker; remove this variable, and configure an HTTP or \
             HTTPS listener in KAFKA_LISTENERS"),
        "REST_"),
    (Reject("remove this variable, and name the data directory in KAFKA_LOG_DIRS"),
        "DATA_DIR VOLUME_DIR"),
];

const JAAS_PROPERTY: &str = "-Djava.security.auth.login.config=";

const BITNAMI_JAAS_FILE: &str = "/opt/bitnami/kafka/config/kafka_jaas.conf";

/// Kafka has no such setting, so no image has ever written this password into a properties file.
const LITERAL_KEY: &str = "bootstrap.admin.password";

/// Translates the variables that begin with `KAFKA_`, and `CLUSTER_ID`. `read_file` reads the
/// password files that they name.
///
/// # Errors
/// Fails if a variable asks for something that Trimaran cannot do, if a password file cannot be
/// read, or if two variables give one setting different values.
pub(crate) fn read(
    variables: &BTreeMap<String, String>,
    read_file: &dyn Fn(&Path) -> io::Result<String>,
) -> Result<Environment, ConfigError> {
    let mut environment = Environment {
        jvm_defaults: JvmDefaults::read(variables)?,
        ..Environment::default()
    };
    for (name, text) in variables {
        let Some(suffix) = name
            .strip_prefix(PREFIX)
            .or((name == "CLUSTER_ID").then_some("CLUSTER_ID"))
        else {
            continue;
        };
        let rule = if is_service_link(name, variables) {
            Some(Skip("Kubernetes or Docker set it to describe a service"))
        } else if is_outvoted(suffix, variables) {
            Some(Skip(
                "it is for another image, and the variable for this one has another value",
            ))
        } else {
            rule(suffix, text.trim(), variables)
        };
        let secret_path = || format!("{SECRETS_DIRECTORY}/{}", text.trim());
        let (key, value) = match rule {
            Some(Image) => continue,
            Some(Skip(_)) if suffix == "OPTS" && text.contains(JAAS_PROPERTY) => continue,
            Some(Skip(_)) if environment.jvm_defaults.uses_variable(name) => continue,
            Some(Skip(reason)) => {
                environment.skipped.push((name.clone(), reason));
                continue;
            }
            Some(_) if text.trim().is_empty() => continue,
            Some(Reject(advice)) => return Err(unusable(name, advice.to_owned())),
            Some(Alias(key)) => (key.to_owned(), text.clone()),
            Some(SecretPath(key)) => (key.to_owned(), secret_path()),
            Some(SecretContent(key)) => {
                let path = secret_path();
                let content = read_file(Path::new(&path)).map_err(|error| {
                    let remedy = "mount the file so that the server's user can read it";
                    // The path is left out, in case the variable holds the password itself.
                    let cause = format!("it must name a file in {SECRETS_DIRECTORY}");
                    unusable(name, format!("{cause} ({error}); {remedy}"))
                })?;
                (key.to_owned(), content)
            }
            None => (key_of(suffix, variables), text.clone()),
        };
        let value = match key == LITERAL_KEY {
            true => value,
            false => escapes::resolve(&value),
        };
        environment.add(name, key, &value)?;
    }
    environment.add_jaas_file(variables, read_file)?;
    Bitnami {
        variables,
        read_file,
    }
    .add_settings(&mut environment)?;
    Ok(environment)
}

impl Environment {
    /// Converts the sections `KafkaServer` and `LISTENER.KafkaServer` into `sasl.jaas.config`.
    fn add_jaas_file(
        &mut self,
        variables: &BTreeMap<String, String>,
        read_file: &dyn Fn(&Path) -> io::Result<String>,
    ) -> Result<(), ConfigError> {
        const NAME: &str = "KAFKA_OPTS";
        let Some((_, rest)) = variables
            .get(NAME)
            .and_then(|it| it.rsplit_once(JAAS_PROPERTY))
        else {
            return Ok(());
        };
        let path = rest
            .split_whitespace()
            .next()
            .unwrap_or_default()
            .trim_matches(['=', '"', '\''])
            .trim_start_matches("file:");
        let invalid =
            |cause: &str| unusable(NAME, format!("cannot use the JAAS file {path}: {cause}"));
        let text = match read_file(Path::new(path)) {
            // Bitnami's image once generated this file from its variables.
            Err(error) if error.kind() == io::ErrorKind::NotFound && path == BITNAMI_JAAS_FILE => {
                return Ok(());
            }
            result => result.map_err(|error| invalid(&error.to_string()))?,
        };
        for (section, entries) in jaas::sections(&text).map_err(invalid)? {
            let prefix = match section.strip_suffix(".KafkaServer") {
                Some(listener) => listener_prefix(listener),
                None if section == "KafkaServer" => String::new(),
                None => continue,
            };
            let key = format!("{prefix}sasl.jaas.config");
            // Kafka ignores a `sasl.jaas.config` that names no mechanism.
            self.settings.retain(|it| it.key != key);
            // The comment keeps a listener's section without PLAIN users from being skipped, and so inheriting some.
            self.add(NAME, key, &format!("/* {section} */ {entries}"))?;
        }
        Ok(())
    }

    fn add(&mut self, name: &str, key: String, value: &str) -> Result<(), ConfigError> {
        // Files written on Windows end their values with CR. A password may contain spaces.
        let value = match is_sensitive(&key) {
            true => value.trim_end_matches(['\r', '\n']),
            false => value.trim(),
        };
        // Compose turns an undefined `${NAME}` into an empty value, which must not erase the file's.
        // For one setting, the empty value is the only way to turn it off.
        if value.is_empty() && !key.ends_with("ssl.endpoint.identification.algorithm") {
            return Ok(());
        }
        let (name, value) = (name.to_owned(), value.to_owned());
        match self.settings.iter().find(|other| other.key == key) {
            None => self.settings.push(Variable { name, key, value }),
            Some(other) if other.value == value => {}
            Some(other) => {
                let other = &other.name;
                let cause = format!("{other} gives {key} a different value; keep one of them");
                return Err(unusable(&name, cause));
            }
        }
        Ok(())
    }
}

fn unusable(name: &str, cause: String) -> ConfigError {
    let key = name.to_owned();
    ConfigError::Unusable { key, cause }
}

/// Returns the rule for the variable `KAFKA_<suffix>`, or `None` if the general mapping applies.
fn rule(suffix: &str, value: &str, variables: &BTreeMap<String, String>) -> Option<Rule> {
    if suffix == "REST_LISTENERS" && value == "http://0.0.0.0:8082" {
        return Some(REST_PROXY);
    }
    let is_old_address = matches!(suffix, "ADVERTISED_HOST_NAME" | "ADVERTISED_PORT");
    if is_old_address && value_of("ADVERTISED_LISTENERS", variables).is_some() {
        return Some(Skip("KAFKA_ADVERTISED_LISTENERS takes precedence"));
    }
    let covers = |name: &str| {
        let is_prefix = name.ends_with('_') && suffix.starts_with(name);
        name == suffix || (is_prefix && !catalog::resembles_setting(&key_of(suffix, variables)))
    };
    let mut rules = RULES.iter();
    let (rule, _) = rules.find(|(_, names)| names.split_whitespace().any(covers))?;
    Some(*rule)
}

/// Returns whether `KAFKA_<suffix>` contradicts its counterpart with or without `CFG_`, whose form most
/// other variables have. Each image reads only one of the two forms.
fn is_outvoted(suffix: &str, variables: &BTreeMap<String, String>) -> bool {
    let (is_bitnamis, counterpart) = match suffix.strip_prefix("CFG_") {
        Some(plain) => (true, format!("{PREFIX}{plain}")),
        None => (false, format!("{PREFIX}CFG_{suffix}")),
    };
    let own = variables
        .get(&format!("{PREFIX}{suffix}"))
        .map(|it| it.trim());
    let other = variables.get(&counterpart).map(|it| it.trim());
    if other.is_none_or(str::is_empty) || other == own {
        return false;
    }
    let suffixes = variables.keys().filter_map(|it| it.strip_prefix(PREFIX));
    let settings = suffixes.filter(|it| catalog::is_setting(&key_of(it, variables)));
    let (same, others): (Vec<_>, Vec<_>) =
        settings.partition(|it| it.starts_with("CFG_") == is_bitnamis);
    2 * same.len() < others.len()
}

/// Returns the key that the variable `KAFKA_<suffix>` sets.
fn key_of(suffix: &str, variables: &BTreeMap<String, String>) -> String {
    let suffix = suffix.strip_prefix("CFG_").unwrap_or(suffix);
    let dotted = suffix.to_ascii_lowercase().replace('_', ".");
    let key = dotted.replace("...", "-").replace("..", "_");
    if let Some(rest) = key.strip_prefix(LISTENER_PREFIX) {
        return listener_key(rest, variables).unwrap_or(key);
    }
    // A single underscore is also accepted where one of Trimaran's own keys has an underscore.
    let own_key = catalog::names().find(|name| name.contains('_') && name.replace('_', ".") == key);
    own_key.map_or(key, str::to_owned)
}

/// Restores the underscores in a listener's name: `plaintext.host.ssl.client.auth` becomes
/// `listener.name.plaintext_host.ssl.client.auth`. The name ends where a setting begins.
fn listener_key(name_and_setting: &str, variables: &BTreeMap<String, String>) -> Option<String> {
    let protocol_map = value_of("LISTENER_SECURITY_PROTOCOL_MAP", variables).unwrap_or_default();
    let is_declared = |name: &str| {
        let mut entries = protocol_map.split(',').filter_map(|it| it.split_once(':'));
        entries.any(|(declared, _)| declared.trim().eq_ignore_ascii_case(name))
    };
    let candidates = name_and_setting.match_indices('.').map(|(index, _)| {
        let (name, setting) = name_and_setting.split_at(index);
        let name = name.replace('.', "_");
        (
            is_declared(&name),
            format!("{LISTENER_PREFIX}{name}{setting}"),
        )
    });
    // `A_PLAIN_SSL_CLIENT_AUTH` can belong to the listener `A_PLAIN` or to the mechanism `PLAIN`
    // of the listener `A`, so a declared name is preferred, and then the shortest one.
    let plausible = candidates.filter(|(_, key)| catalog::resembles_setting(key));
    let best = plausible.min_by_key(|(is_declared, key)| (!is_declared, !catalog::is_setting(key)));
    best.map(|(_, key)| key)
}

/// Returns the value of `KAFKA_<suffix>` or `KAFKA_CFG_<suffix>`, unless it is empty.
fn value_of<'a>(suffix: &str, variables: &'a BTreeMap<String, String>) -> Option<&'a str> {
    let names = [format!("{PREFIX}{suffix}"), format!("{PREFIX}CFG_{suffix}")];
    let values = names.iter().filter_map(|name| variables.get(name));
    values.map(|value| value.trim()).find(|it| !it.is_empty())
}

/// Returns whether Kubernetes or a Docker link has injected the variable `name`. They do so for
/// every service, so for `kafka` and `kafka-ui` the names begin like those of settings.
fn is_service_link(name: &str, variables: &BTreeMap<String, String>) -> bool {
    const PROTOCOLS: [&str; 3] = ["TCP", "UDP", "SCTP"];
    let words: Vec<&str> = name.split('_').collect();
    let describes_service = words
        .windows(2)
        .any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]));
    let describes_port = words.windows(3).any(|triple| {
        triple[0] == "PORT" && triple[1].parse::<u16>().is_ok() && PROTOCOLS.contains(&triple[2])
    });
    let scheme = variables.get(name).and_then(|url| url.split_once("://"));
    let is_url = name.ends_with("_PORT")
        && scheme.is_some_and(|(scheme, _)| PROTOCOLS.contains(&&*scheme.to_ascii_uppercase()));
    // A link sets `<ALIAS>_NAME=/<container>/<alias>`, and repeats the linked container's
    // variables as `<ALIAS>_ENV_<NAME>`.
    let alias = name.split_once("_ENV_").map(|(alias, _)| alias);
    let is_link = alias.or(name.strip_suffix("_NAME")).is_some_and(|alias| {
        let path = variables.get(&format!("{alias}_NAME"));
        let linked = path.and_then(|path| path.strip_prefix('/')?.split_once('/'));
        linked.is_some_and(|(_, linked)| linked.replace('-', "_").eq_ignore_ascii_case(alias))
    });
    describes_service || describes_port || is_url || is_link
}

#[cfg(test)]
mod environment_test;
