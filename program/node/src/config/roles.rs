//! Distributes the settings to the roles, and has each role's parser validate its share.

use trimaran_broker::server::check_certificates;
use trimaran_broker::server::config::{
    BrokerConfig, ClientListenerConfig, INTER_NODE, LogFormat, LoggingConfig,
};
use trimaran_broker::server::logging::check_level;
use trimaran_config::{ConfigError, LISTENER_PREFIX, UnknownKey, listener_prefix};
use trimaran_controller::ControllerConfig;

use super::bootstrap::InitialUsers;
use super::catalog::{Treatment, classify};
use super::host::Host;
use super::listeners::Listeners;
use super::nodes::NodeProtection;
use super::topology::{Roles, Topology};
use super::values::{Entry, Source, Values, unusable};
use super::{NodeConfig, Platform, security};

const ALLOW_INSECURE: &str = "allow_insecure";
const CLIENT_AUTH: &str = "ssl.client.auth";

/// Builds the configuration of each role. `notes` are those about the environment. `is_toml` selects
/// Trimaran's strict rules instead of Kafka's.
pub(super) fn configure(
    mut values: Values,
    platform: Platform,
    is_toml: bool,
    host: &dyn Host,
    mut notes: Vec<String>,
) -> Result<NodeConfig, Vec<ConfigError>> {
    let one = |error| vec![error];
    let mut listeners = Listeners::take(&mut values).map_err(one)?;
    let roles = Roles::take(&mut values, &listeners).map_err(one)?;
    if platform.is_container() {
        listeners.apply_container_defaults(&values, roles);
    }
    let topology = Topology::take(&mut values, roles, &listeners, platform, host);
    let mut topology = topology.map_err(one)?;
    notes.insert(0, topology.describe());
    if platform.is_container() {
        notes.extend(topology.describe_volatile_directories(host));
    }
    let node = Node {
        logging: take_logging(&mut values, &mut topology.broker).map_err(one)?,
        is_consent_waived: take_consent(&mut values, platform, &listeners, &mut topology),
        users: InitialUsers::take(&mut values).map_err(one)?,
        listeners,
        is_toml,
        host,
    };
    if !topology.is_single_node {
        return node.configure(values, topology, notes, true);
    }
    // Further brokers may join the only controller. If this node's credentials do not allow for that,
    // it still runs alone. So does the node of an earlier release, because an upgrade must open no port.
    if node.listeners.is_controller_exposed()
        && !topology.has_earlier_cluster()
        && let Ok(config) = node.configure(values.clone(), topology.clone(), notes.clone(), true)
    {
        let adds_protection =
            |it: &&BrokerConfig| it.listeners.node_security.controller_protocol.is_some();
        match config
            .broker
            .as_ref()
            .filter(adds_protection)
            .map(check_certificates)
        {
            Some(Err(error)) => notes.push(format!("other brokers cannot join this one: {error}")),
            _ => return Ok(config),
        }
    }
    node.configure(values, topology, notes, false)
}

/// The decisions that precede the parsers of the roles.
struct Node<'a> {
    listeners: Listeners,
    logging: LoggingConfig,
    users: InitialUsers,
    is_consent_waived: bool,
    is_toml: bool,
    host: &'a dyn Host,
}

impl Node<'_> {
    /// Distributes and parses the remaining settings. Without `serves_brokers`, an inter-node listener that
    /// would need more protection than the controller's stays on loopback.
    fn configure(
        &self,
        mut values: Values,
        mut topology: Topology,
        mut notes: Vec<String>,
        serves_brokers: bool,
    ) -> Result<NodeConfig, Vec<ConfigError>> {
        let (one, listeners, roles) = (|error| vec![error], &self.listeners, topology.roles);
        let is_open = !self.is_toml && security::names_no_authorizer(&values);
        let (mut ignored, passwords) = (Vec::new(), &self.users.passwords);
        let nodes = if self.is_toml {
            NodeProtection::named(listeners, &topology)
        } else {
            ignored.extend(security::exempt_sasl_listeners(&mut values, listeners));
            ignored.extend(security::drop_unavailable_mechanisms(
                &mut values,
                listeners,
            ));
            NodeProtection::take(&mut values, listeners, &topology, passwords, serves_brokers)
        };
        let nodes = nodes.map_err(one)?;
        notes.extend(security::skip_unused(&mut values, listeners));
        let uses_tls = nodes.controllers_use_tls;
        let mut distributor = Distributor {
            // While a cluster migrates to TLS, its controllers accept both protocols.
            is_controller_plaintext: !uses_tls.unwrap_or_else(|| security::has_keystore(&values))
                && !values.has("ssl.allow.plaintext"),
            listeners,
            topology: &mut topology,
            notes: &mut notes,
            ignored: &mut ignored,
            is_toml: self.is_toml,
        };
        distributor.distribute(values)?;
        let controller = roles.has_controller();
        let controller = controller.then(|| self.controller(&mut topology, &nodes, is_open));
        let controller = controller.transpose().map_err(one)?;
        let broker = roles.has_broker();
        let broker = broker.then(|| self.broker(topology, &nodes, is_open, &mut notes));
        let mut broker = broker.transpose().map_err(one)?;
        if let Some(broker) = &mut broker {
            ignored.append(&mut broker.ignored_settings);
            broker.ignored_settings.clone_from(&ignored);
        }
        notes.extend(ignored.iter().map(|it| format!("warning: ignored {it}")));
        Ok(NodeConfig {
            controller,
            broker,
            logging: self.logging.clone(),
            import: None,
            notes,
        })
    }

    fn controller(
        &self,
        topology: &mut Topology,
        nodes: &NodeProtection,
        is_open: bool,
    ) -> Result<ControllerConfig, ConfigError> {
        self.listeners.configure_controller(topology)?;
        let settings = std::mem::take(&mut topology.controller).into_settings();
        let mut config = ControllerConfig::from_settings(settings)?;
        config.founds_open_cluster = is_open;
        config.has_kafka_defaults = !self.is_toml;
        let count = |key| topology.broker.get(key)?.parse().ok().filter(|it| *it > 0);
        config.default_partitions = count("num.partitions");
        config.default_replication_factor = count("default.replication.factor");
        config.initial_users = self.users.credentials.clone();
        config.dynamic_quorum = topology.dynamic_quorum.take();
        config.security.trust = nodes.controller_trust();
        Ok(config)
    }

    fn broker(
        &self,
        mut topology: Topology,
        nodes: &NodeProtection,
        is_open: bool,
        notes: &mut Vec<String>,
    ) -> Result<BrokerConfig, ConfigError> {
        let implied = self.listeners.configure_broker(&mut topology, nodes)?;
        let is_combined = topology.roles.has_controller();
        let mut config = match self.is_toml {
            true => BrokerConfig::from_settings(topology.broker.into_settings())?,
            false => BrokerConfig::from_kafka_settings(topology.broker.into_settings())?,
        };
        config.is_combined = is_combined;
        nodes.apply(&mut config.listeners.node_security);
        let has_http_logins = |it: &ClientListenerConfig| {
            let logins = &it.security.authentication;
            !logins.http_schemes.is_empty() && !logins.is_inherited
        };
        config.authorization.follows_cluster =
            is_open && !config.listeners.clients().any(has_http_logins);
        if self.is_consent_waived {
            security::keep_defaults_local(&mut config.listeners);
        }
        notes.extend(implied.complete(&mut config.listeners, self.host));
        if let Some(default) = config.defaults.get_mut("listeners.inter_node")
            && config.listeners.inter_node.is_default
        {
            *default = config.listeners.inter_node.listen.to_string();
        }
        notes.extend(security::describe_authorization(&config));
        Ok(config)
    }
}

/// Takes `allow_insecure`, and returns whether the platform waives it.
fn take_consent(
    values: &mut Values,
    platform: Platform,
    listeners: &Listeners,
    topology: &mut Topology,
) -> bool {
    let is_consent_waived = platform.is_container() && !values.has(ALLOW_INSECURE);
    if let Some(entry) = values.take(ALLOW_INSECURE) {
        topology.broker.insert(ALLOW_INSECURE, entry.clone());
        topology.controller.insert(ALLOW_INSECURE, entry);
    } else if is_consent_waived {
        // Only published ports leave a container, and each insecure listener logs a warning.
        topology.broker.derive(ALLOW_INSECURE, "true");
        if listeners.permits_plaintext_controller() {
            topology.controller.derive(ALLOW_INSECURE, "true");
        }
    }
    is_consent_waived
}

/// Takes the settings of the process log. The broker gets a copy, because it reports them.
fn take_logging(values: &mut Values, broker: &mut Values) -> Result<LoggingConfig, ConfigError> {
    let (level_key, format_key) = ("logging.level", "logging.format");
    let level = values.get(level_key).unwrap_or("info").to_owned();
    check_level(&level).map_err(|cause| ConfigError::invalid(level_key, &level, cause))?;
    let format = values.get(format_key).unwrap_or("text");
    let invalid = |cause: String| ConfigError::invalid(format_key, format, cause);
    let format: LogFormat = format.to_ascii_lowercase().parse().map_err(invalid)?;
    for key in [level_key, format_key] {
        if let Some(entry) = values.take(key) {
            broker.insert(key, entry);
        }
    }
    Ok(LoggingConfig { level, format })
}

/// Assigns the settings that `catalog` describes.
struct Distributor<'a> {
    listeners: &'a Listeners,
    topology: &'a mut Topology,
    is_controller_plaintext: bool,
    notes: &'a mut Vec<String>,
    /// The settings without an effect that `health` reports.
    ignored: &'a mut Vec<String>,
    is_toml: bool,
}

impl Distributor<'_> {
    /// Assigns all of `values`, and returns every setting that is rejected.
    fn distribute(&mut self, mut values: Values) -> Result<(), Vec<ConfigError>> {
        let explicit = values.clone();
        let mut errors = Vec::new();
        while let Some((key, entry)) = values.pop() {
            match classify(&key, &entry.value) {
                Treatment::Broker | Treatment::Both
                    if self.assign_to_controller_listener(&key, &entry) => {}
                Treatment::Broker => self.topology.broker.insert(&key, entry),
                Treatment::Controller => self.topology.controller.insert(&key, entry),
                Treatment::Both => self.assign_to_both(&key, entry),
                Treatment::Skip(reason) => self.notes.push(format!("skipped {key}: {reason}")),
                Treatment::Report(reason) => self.ignored.push(format!("{key}: {reason}")),
                Treatment::Unknown(advice) if !self.is_toml && entry.source != Source::Argument => {
                    let advice = advice.map(|it| format!("; {it}")).unwrap_or_default();
                    self.ignored
                        .push(format!("{key}: there is no such setting{advice}"));
                }
                Treatment::Replace(settings) => {
                    // As in Kafka, the JAAS entry of a mechanism replaces the section of a JAAS file.
                    let is_replaced =
                        |it: &str| !explicit.has(it) || it.ends_with(".sasl.jaas.config");
                    for (key, value) in settings.into_iter().filter(|(it, _)| is_replaced(it)) {
                        values.set(&key, value, entry.source.clone());
                    }
                }
                Treatment::Reject(cause) => errors.push(unusable(&key, cause)),
                Treatment::Unknown(advice) => errors.push(ConfigError::UnknownKeys {
                    keys: vec![UnknownKey { key, advice }],
                }),
            }
        }
        if errors.is_empty() {
            Ok(())
        } else {
            Err(errors)
        }
    }

    /// Assigns `key` if it has the prefix of the controller's listener, and returns whether it does. A
    /// broker uses those TLS settings for all of its connections to other nodes.
    fn assign_to_controller_listener(&mut self, key: &str, entry: &Entry) -> bool {
        let prefix = listener_prefix(self.listeners.controller_name());
        let Some(setting) = key.strip_prefix(&prefix) else {
            return false;
        };
        if !self.is_toml && !setting.starts_with("ssl.") {
            self.ignored
                .push(format!("{key}: the controller's listener has fixed limits"));
            return true;
        }
        self.topology.controller.insert(key, entry.clone());
        let node_key = format!("{}{setting}", listener_prefix(INTER_NODE));
        // Keys arrive in order, so an explicit one either is there already or replaces this one.
        if setting != CLIENT_AUTH && !self.topology.broker.has(&node_key) {
            self.topology.broker.insert(&node_key, entry.clone());
        }
        true
    }

    /// Assigns a setting that both roles read, unless it concerns only the broker's listeners here.
    fn assign_to_both(&mut self, key: &str, entry: Entry) {
        let needs_tls = key.starts_with("ssl.") || key == "super.users";
        let is_for_clients = key.starts_with(LISTENER_PREFIX)
            || (key == CLIENT_AUTH && self.topology.roles.has_broker())
            || (needs_tls && self.is_controller_plaintext);
        if !is_for_clients {
            self.topology.controller.insert(key, entry.clone());
        }
        self.topology.broker.insert(key, entry);
    }
}
