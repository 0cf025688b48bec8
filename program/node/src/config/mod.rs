//! [`NodeConfig`]: the configuration of each role, derived from one set of Kafka-style settings.
//!
//! The steps, in order:
//!
//! 1. `values` merges the file, the variables that `environment` translates, and the command line.
//!    `providers` expands the placeholders in them, and `bootstrap` adds what `kafka-storage` has written.
//!    `import` redirects `log.dirs` if that is Kafka's directory.
//! 2. `topology` takes the settings that describe roles, ids, voters (`quorum`) and directories, and
//!    `listeners` those that describe listeners. Both fill in the defaults of a single node. `nodes` takes
//!    the credentials of the connections between nodes.
//! 3. `catalog` decides for every other setting which role reads it, or that it is skipped or rejected.
//! 4. `roles` passes the result to the parsers of the broker and the controller, which validate it.
//!    `security` adjusts what Kafka accepts, but their stricter rules would not.
//!
//! No step writes a file.

mod bootstrap;
mod catalog;
mod environment;
mod host;
mod import;
mod listeners;
mod nodes;
mod providers;
mod quorum;
mod roles;
mod security;
mod topology;
mod values;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use trimaran_broker::server::config::{BrokerConfig, LoggingConfig};
use trimaran_config::{ConfigError, Deployment};
use trimaran_controller::ControllerConfig;
use trimaran_kafka_import::ImportRequest;
use trimaran_kerberos::Keytab;

use host::{Host, ThisMachine};
use values::{Source, Values};

pub use catalog::RoleProgram;

/// The file that the apache/kafka image reads if it is mounted.
const CONTAINER_FILE: &str = "/mnt/shared/config/server.properties";

/// The other places at which users of Apache's, Confluent's and Bitnami's images mount their file, in
/// ascending order of precedence.
const OTHER_CONTAINER_FILES: [&str; 7] = [
    "/opt/kafka/config/server.properties",
    "/opt/kafka/config/kraft/server.properties",
    "/etc/kafka/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/kraft/server.properties",
    "/bitnami/kafka/config/kraft/server.properties",
    "/bitnami/kafka/config/server.properties",
];

/// The places that settings come from, in ascending order of precedence.
#[derive(Default)]
pub struct Sources {
    /// The configuration file.
    pub file: Option<PathBuf>,
    /// The environment of the process.
    pub variables: BTreeMap<String, String>,
    /// Whether `KAFKA_*` variables and `CLUSTER_ID` are ignored.
    pub ignores_variables: bool,
    /// The settings on the command line.
    pub overrides: Vec<(String, String)>,
}

impl Sources {
    fn deployment(&self) -> Deployment {
        Deployment::from_variables(|name| self.variables.get(name).cloned())
    }
}

/// The surroundings of a node, on which its defaults depend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Platform {
    Machine,
    Container,
    /// The image, with variables that were written for Bitnami's.
    BitnamiContainer,
}

impl Platform {
    fn detect(sources: &Sources) -> Self {
        let mut names = sources.variables.keys();
        if sources.deployment() == Deployment::Machine {
            Self::Machine
        } else if names.any(|name| name.starts_with("KAFKA_CFG_")) {
            Self::BitnamiContainer
        } else {
            Self::Container
        }
    }

    fn is_container(self) -> bool {
        self != Self::Machine
    }
}

/// The configuration of a node. It has at least one role.
#[derive(Debug)]
pub struct NodeConfig {
    pub(crate) controller: Option<ControllerConfig>,
    pub(crate) broker: Option<BrokerConfig>,
    pub(crate) logging: LoggingConfig,
    /// The import that must precede the start.
    pub(crate) import: Option<ImportRequest>,
    notes: Vec<String>,
}

/// Why a configuration cannot be used, with one line for each problem.
#[derive(Debug)]
pub struct InvalidConfig(String);

impl std::fmt::Display for InvalidConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for InvalidConfig {}

impl NodeConfig {
    /// Reads and validates the settings. The process must not have started a thread, because this
    /// function may set `KRB5_CONFIG`.
    ///
    /// # Errors
    /// Fails if a setting is unknown, invalid, or asks for something that Trimaran does not do.
    pub fn load(sources: &Sources) -> Result<Self, InvalidConfig> {
        let warning = select_kerberos_config(sources);
        let mut config = Self::load_on(sources, &ThisMachine).map_err(|error| {
            match sources.deployment().settings_advice() {
                Some(advice) => InvalidConfig(format!("{error}\n{advice}")),
                None => error,
            }
        })?;
        config.notes.extend(warning);
        Ok(config)
    }

    /// Checks the keytab with which this node logs in to others, if it has one.
    pub(crate) fn check_node_keytab(&self) -> Result<(), InvalidConfig> {
        let of_broker = (self.broker.iter()).map(|broker| &broker.listeners.node_security.trust);
        let of_controller = (self.controller.iter()).map(|controller| &controller.security.trust);
        let mut trusts = of_broker.chain(of_controller).flatten();
        let Some(config) = trusts.find_map(|trust| trust.kerberos.as_ref()) else {
            return Ok(());
        };
        let (path, principal) = (&config.keytab, &config.principal);
        let checked = Keytab { path, principal }.check();
        checked.map_err(|error| InvalidConfig(format!("nodes cannot log in with GSSAPI: {error}")))
    }

    fn load_on(sources: &Sources, host: &dyn Host) -> Result<Self, InvalidConfig> {
        let platform = Platform::detect(sources);
        let (mut values, mut notes) = read_files(sources.file.as_deref(), platform, host)?;
        let mut jvm_defaults = None;
        if !sources.ignores_variables {
            let read_file = |path: &Path| std::fs::read_to_string(path);
            let environment = environment::read(&sources.variables, &read_file);
            let environment = environment.map_err(|error| InvalidConfig(error.to_string()))?;
            for variable in environment.settings {
                values.set(
                    &variable.key,
                    variable.value,
                    Source::Variable(variable.name),
                );
            }
            notes.extend(describe_skipped(environment.skipped));
            jvm_defaults = Some(environment.jvm_defaults);
        }
        for (key, value) in &sources.overrides {
            values.set(key, value.clone(), Source::Argument);
        }
        if let Some(defaults) = jvm_defaults {
            defaults.apply(&mut values);
        }
        let original = values.clone();
        let explain = |errors: Vec<ConfigError>| InvalidConfig(original.explain(&errors));
        providers::expand(&mut values, &sources.variables).map_err(|error| explain(vec![error]))?;
        bootstrap::read_file(&mut values, platform, host)?;
        let kafka_directories = import::plan(&mut values, &sources.variables, platform, host)?;
        let is_toml = sources
            .file
            .as_deref()
            .and_then(Path::extension)
            .is_some_and(|it| it == "toml");
        let mut config =
            roles::configure(values, platform, is_toml, host, notes).map_err(explain)?;
        if let Some(directories) = kafka_directories {
            config.import = import::request(&config, directories)?;
        }
        Ok(config)
    }

    /// Returns what the operator should know about the way in which the settings were read: the roles
    /// and directories, and each setting that was skipped.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }
}

/// Gives the Kerberos library the file that an option of the JVM names. Returns a warning if that fails.
fn select_kerberos_config(sources: &Sources) -> Option<String> {
    let defaults = environment::JvmDefaults::read(&sources.variables).ok();
    let defaults = defaults.filter(|_| !sources.ignores_variables)?;
    let path = defaults.kerberos_config_file()?;
    let error = trimaran_kerberos::use_config_file(path).err()?;
    Some(format!(
        "warning: ignored {path}: {error}; name the file in KRB5_CONFIG"
    ))
}

/// Reads the file that the command line names, or else every file that is mounted into the container.
/// Also returns notes for the operator.
fn read_files(
    named: Option<&Path>,
    platform: Platform,
    host: &dyn Host,
) -> Result<(Values, Vec<String>), InvalidConfig> {
    let (mut values, mut notes) = (Values::default(), Vec::new());
    let mounted = OTHER_CONTAINER_FILES
        .iter()
        .chain([&CONTAINER_FILE])
        .map(Path::new);
    let mounted =
        mounted.filter(|it| platform.is_container() && named != Some(it) && host.exists(it));
    for path in mounted.chain(named) {
        let file = path.display();
        if named.is_some_and(|it| it != path) {
            notes.push(format!(
                "skipped {file}: the command line names another file"
            ));
            continue;
        }
        // Earlier releases did not read the other files, and stored their data in the default directory.
        let may_abandon_data = named.is_none() && path != Path::new(CONTAINER_FILE);
        let unusable = |error| InvalidConfig(format!("cannot use {file}: {error}"));
        for (key, value) in trimaran_config::read_file(path).map_err(unusable)? {
            if may_abandon_data
                && let Some(directory) = topology::abandoned_directory(&key, &value, platform, host)
            {
                notes.push(format!(
                    "skipped {key} in {file}: the data is in {directory}; move it to {value}"
                ));
            } else {
                values.set(&key, value, Source::File);
            }
        }
    }
    Ok((values, notes))
}

/// Returns one line for each reason, because Kubernetes injects dozens of variables for one reason.
fn describe_skipped(variables: Vec<(String, &'static str)>) -> impl Iterator<Item = String> {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, reason) in variables {
        by_reason.entry(reason).or_default().push(name);
    }
    let groups = by_reason.into_iter();
    groups.map(|(reason, names)| format!("skipped {}: {reason}", names.join(", ")))
}

#[cfg(test)]
mod config_test;
#[cfg(test)]
mod kafka_settings_test;
