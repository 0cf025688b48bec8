//! [`Topology`]: the roles of a node, its id, the controllers that it uses and its directories.

use std::path::{Path, PathBuf};

use trimaran_config::ConfigError;
use trimaran_controller::{CONTROLLER_SUBDIRECTORY, DynamicQuorum};

use super::Platform;
use super::host::Host;
use super::listeners::Listeners;
use super::quorum::{
    AUTO_JOIN, BOOTSTRAP_SERVERS, INITIAL_CONTROLLERS, Quorum, VOTERS, local_address, without_ids,
};
use super::values::{Values, elements};

const ROLES: &str = "process.roles";
pub(super) const METADATA_DIRECTORY: &str = "metadata.log.dir";

const DATA_DIRECTORY: &str = "trimaran-data";
const CONTAINER_DATA_DIRECTORY: &str = "/var/lib/kafka/data";
/// Compose files for Bitnami's image mount their volume at the parent of this directory.
const BITNAMI_DATA_DIRECTORY: &str = "/bitnami/kafka/data";
/// The defaults of Apache's image, with variables and without.
const TEMPORARY_DIRECTORIES: [&str; 2] = ["/tmp/kafka-logs", "/tmp/kraft-combined-logs"];
/// The `metadata.version` of the first release whose nodes accept Kafka's credentials.
const KAFKA_CREDENTIALS_VERSION: u16 = 9;
/// The `metadata.version` of the first release whose single nodes leave port 8083 to Kafka Connect.
const CONNECT_PORT_VERSION: u16 = 11;

/// `process.roles`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Roles {
    Broker,
    Controller,
    Combined,
}

impl Roles {
    /// Takes `process.roles`. Without it, the other settings show which roles they describe.
    pub(super) fn take(values: &mut Values, listeners: &Listeners) -> Result<Self, ConfigError> {
        let Some(entry) = values.take(ROLES) else {
            return Ok(Self::infer(values, listeners));
        };
        let text = entry.value.to_ascii_lowercase();
        let mut roles: Vec<&str> = elements(&text).collect();
        roles.sort_unstable();
        match roles[..] {
            ["broker"] => Ok(Self::Broker),
            ["controller"] => Ok(Self::Controller),
            ["broker", "controller"] => Ok(Self::Combined),
            _ => {
                let cause = "expected 'broker', 'controller' or 'broker,controller'";
                Err(ConfigError::invalid(ROLES, &entry.value, cause))
            }
        }
    }

    fn infer(values: &Values, listeners: &Listeners) -> Self {
        let has_log_directory = values.has("log.dirs") || values.has("log.dir");
        if !values.has(VOTERS) && !values.has(BOOTSTRAP_SERVERS) {
            Self::Combined
        } else if listeners.has_controller_listener() {
            match listeners.has_broker_listener() {
                true => Self::Combined,
                false => Self::Controller,
            }
        } else if values.has(METADATA_DIRECTORY) && !has_log_directory {
            Self::Controller
        } else {
            Self::Broker
        }
    }

    pub(super) fn has_broker(self) -> bool {
        self != Self::Controller
    }

    pub(super) fn has_controller(self) -> bool {
        self != Self::Broker
    }
}

/// The place of a node in its cluster, as settings of each role.
#[derive(Clone)]
pub(super) struct Topology {
    pub(super) roles: Roles,
    /// Whether the node has both roles and is the only voter.
    pub(super) is_single_node: bool,
    pub(super) dynamic_quorum: Option<DynamicQuorum>,
    /// The `metadata.version` with which the cluster in the metadata directory was founded, if there is one.
    founding_version: Option<u16>,
    pub(super) broker: Values,
    pub(super) controller: Values,
}

impl Topology {
    /// Takes the ids, the voters and the directories from `values`.
    pub(super) fn take(
        values: &mut Values,
        roles: Roles,
        listeners: &Listeners,
        platform: Platform,
        host: &dyn Host,
    ) -> Result<Self, ConfigError> {
        let mut topology = Self {
            roles,
            is_single_node: false,
            dynamic_quorum: None,
            founding_version: None,
            broker: Values::default(),
            controller: Values::default(),
        };
        if let Some(cluster_id) = values.take("cluster.id") {
            topology.broker.insert("cluster.id", cluster_id.clone());
            topology.controller.insert("cluster.id", cluster_id);
        }
        let node_id = take_node_id(values, roles)?;
        topology.broker.derive("node.id", node_id.to_string());
        topology.controller.derive("node.id", node_id.to_string());
        topology.take_controllers(values, node_id, listeners, platform, host)?;
        topology.take_directories(values, platform, host)?;
        topology.founding_version = topology.read_founding_version();
        Ok(topology)
    }

    fn take_controllers(
        &mut self,
        values: &mut Values,
        node_id: u32,
        listeners: &Listeners,
        platform: Platform,
        host: &dyn Host,
    ) -> Result<(), ConfigError> {
        if self.roles == Roles::Broker {
            values.take(INITIAL_CONTROLLERS);
            values.take(AUTO_JOIN);
            if let Some(mut entry) = values.take_either(VOTERS, BOOTSTRAP_SERVERS) {
                entry.value = without_ids(&entry.value);
                self.broker.insert(BOOTSTRAP_SERVERS, entry);
            }
            return Ok(());
        }
        let quorum = Quorum::take(values, node_id, listeners, platform, host)?;
        self.is_single_node = self.roles == Roles::Combined && quorum.servers.is_none();
        // A single node does not depend on its name, which may not resolve inside a container.
        let local = listeners.controller_listen_address();
        let servers = quorum.servers.or(local.map(|it| local_address(&it)));
        let servers = servers.unwrap_or_else(|| without_ids(&quorum.voters));
        self.broker.derive(BOOTSTRAP_SERVERS, servers);
        self.controller.derive(VOTERS, quorum.voters);
        self.dynamic_quorum = quorum.dynamic;
        Ok(())
    }

    fn take_directories(
        &mut self,
        values: &mut Values,
        platform: Platform,
        host: &dyn Host,
    ) -> Result<(), ConfigError> {
        let default = default_directory(platform, host);
        let log_dirs = log_directories(values, platform, host);
        values.take("log.dirs");
        values.take("log.dir");
        let directories: Vec<&Path> = elements(&log_dirs).map(Path::new).collect();
        // After an import, the controller's directory holds only the image from which it will start.
        let files = ["meta.properties", "recovery-image"];
        let holds_metadata = |it: &PathBuf| files.iter().any(|file| host.exists(&it.join(file)));
        let nested = |it: &Path| it.join(CONTROLLER_SUBDIRECTORY);
        // An existing metadata log is found again after a change of the roles or of the order.
        let existing = directories.iter().map(|it| nested(it)).find(holds_metadata);
        let configured = values.take(METADATA_DIRECTORY).map(|entry| entry.value);
        let base = configured
            .as_deref()
            .map(Path::new)
            .or(directories.first().copied());
        let base = base.unwrap_or(Path::new(default));
        let is_shared = self.roles.has_broker() && directories.contains(&base);
        let chosen = match is_shared || holds_metadata(&nested(base)) {
            true => nested(base),
            false => base.to_owned(),
        };
        let directory = match (existing, &configured) {
            (Some(existing), None) => existing,
            (Some(existing), Some(text))
                if self.roles.has_controller() && !holds_metadata(&chosen) =>
            {
                let cause = format!(
                    "this node's metadata log is in {}; move that directory to {}, or remove this key",
                    existing.display(),
                    chosen.display()
                );
                return Err(ConfigError::invalid(METADATA_DIRECTORY, text, cause));
            }
            _ => chosen,
        };
        self.controller
            .derive(METADATA_DIRECTORY, directory.to_string_lossy());
        self.broker.derive("log.dirs", log_dirs);
        Ok(())
    }

    /// Returns whether the metadata directory has a cluster that was founded before nodes accepted Kafka's
    /// credentials.
    pub(super) fn has_earlier_cluster(&self) -> bool {
        self.was_founded_before(KAFKA_CREDENTIALS_VERSION)
    }

    /// Returns whether the node may leave the usual inter-node port to Kafka Connect. Firewalls and other
    /// brokers may depend on the port of a cluster's member, or of a node that an earlier release set up.
    pub(super) fn leaves_port_to_connect(&self) -> bool {
        self.is_single_node
            && !self.broker.has("advertised.listeners.inter_node")
            && !self.was_founded_before(CONNECT_PORT_VERSION)
    }

    fn was_founded_before(&self, metadata_version: u16) -> bool {
        self.founding_version
            .is_some_and(|founded| founded < metadata_version)
    }

    fn read_founding_version(&self) -> Option<u16> {
        let directory = self.controller.get(METADATA_DIRECTORY).unwrap_or_default();
        let file = trimaran_config::read_file(&Path::new(directory).join("meta.properties"));
        let file = file.unwrap_or_default();
        let version = file.get("metadata.version").and_then(|it| it.parse().ok());
        file.contains_key("cluster.id")
            .then(|| version.unwrap_or(1))
    }

    /// Returns a warning for each data directory that would be lost with the container.
    pub(super) fn describe_volatile_directories(&self, host: &dyn Host) -> Vec<String> {
        let logs = self
            .broker
            .get("log.dirs")
            .filter(|_| self.roles.has_broker());
        let metadata = self
            .controller
            .get(METADATA_DIRECTORY)
            .filter(|_| self.roles.has_controller());
        let directories = logs.into_iter().flat_map(elements).chain(metadata);
        let volatile = directories.filter(|it| !host.is_on_volume(Path::new(it)));
        volatile
            .map(|it| format!("{it} is not on a volume, so its data is lost with the container"))
            .collect()
    }

    /// Describes the roles and directories, which may be defaults that the operator did not write.
    pub(super) fn describe(&self) -> String {
        let id = self.broker.get("node.id").unwrap_or_default();
        let logs = self.broker.get("log.dirs").unwrap_or_default();
        let metadata = self.controller.get(METADATA_DIRECTORY).unwrap_or_default();
        let controller = if self.is_single_node {
            "the only controller"
        } else {
            "a controller"
        };
        match self.roles {
            Roles::Broker => format!("node {id} is a broker, with its records in {logs}"),
            Roles::Controller => {
                format!("node {id} is a controller, with its metadata in {metadata}")
            }
            Roles::Combined => format!(
                "node {id} is a broker and {controller}, with its records in {logs} and its \
                 metadata in {metadata}"
            ),
        }
    }
}

/// Returns the value of `log.dirs`. As in Kafka, `log.dir` applies only if that is not set anywhere.
pub(super) fn log_directories(values: &Values, platform: Platform, host: &dyn Host) -> String {
    let configured = values.get("log.dirs").or_else(|| values.get("log.dir"));
    configured
        .unwrap_or_else(|| default_directory(platform, host))
        .to_owned()
}

/// Returns the default of `log.dirs`. In a container, it is the directory that has data, or else the one
/// with a volume. The image declares a volume for Apache's directory, so only one for another shows
/// the user's choice.
fn default_directory(platform: Platform, host: &dyn Host) -> &'static str {
    let candidates = default_directories(platform);
    if let [only] = candidates {
        return only;
    }
    // A container with a read-only root has a tmpfs at /tmp.
    let is_chosen = |it: &&&str| {
        let is_temporary = it.starts_with("/tmp/") && host.is_on_volume(Path::new("/tmp"));
        **it != CONTAINER_DATA_DIRECTORY && !is_temporary && host.is_on_volume(Path::new(it))
    };
    let with_data = candidates.iter().find(|it| has_data(host, it));
    let chosen = with_data.or_else(|| candidates.iter().find(is_chosen));
    chosen.map_or(CONTAINER_DATA_DIRECTORY, |it| it)
}

/// Returns the directories from which the default of `log.dirs` is chosen.
pub(super) const fn default_directories(platform: Platform) -> &'static [&'static str] {
    match platform {
        Platform::Machine => &[DATA_DIRECTORY],
        Platform::Container => &[
            CONTAINER_DATA_DIRECTORY,
            BITNAMI_DATA_DIRECTORY,
            TEMPORARY_DIRECTORIES[0],
            TEMPORARY_DIRECTORIES[1],
        ],
        Platform::BitnamiContainer => &[BITNAMI_DATA_DIRECTORY, CONTAINER_DATA_DIRECTORY],
    }
}

fn has_data(host: &dyn Host, directory: &str) -> bool {
    let files = ["meta.properties", "controller/meta.properties"];
    files
        .iter()
        .any(|file| host.exists(&Path::new(directory).join(file)))
}

/// Returns the default directory if it has data, and the setting would replace it with empty ones.
pub(super) fn abandoned_directory(
    key: &str,
    value: &str,
    platform: Platform,
    host: &dyn Host,
) -> Option<&'static str> {
    if !["log.dirs", "log.dir", METADATA_DIRECTORY].contains(&key)
        || elements(value).any(|it| has_data(host, it))
    {
        return None;
    }
    Some(default_directory(platform, host)).filter(|it| has_data(host, it))
}

/// Takes `node.id`. Only a node that names no other voter has a default.
fn take_node_id(values: &mut Values, roles: Roles) -> Result<u32, ConfigError> {
    // -1 is Kafka's default of `broker.id`, and leaves the id to `node.id`.
    if values.get("broker.id") == Some("-1") {
        values.take("broker.id");
    }
    let ids = [values.get("node.id"), values.get("broker.id")].map(|it| it.map(str::to_owned));
    let sources = ["node.id", "broker.id"].map(|key| values.precedence(key));
    if let [Some(node_id), Some(broker_id)] = &ids
        && node_id != broker_id
        && sources[0] == sources[1]
    {
        let cause = format!("'node.id' is the same setting, and is '{node_id}': keep one of them");
        return Err(ConfigError::invalid("broker.id", broker_id, cause));
    }
    if let Some(entry) = values.take_either("node.id", "broker.id") {
        let cause = "expected a whole number that is not negative";
        let id = entry.value.parse();
        return id.map_err(|_| ConfigError::invalid("node.id", &entry.value, cause));
    }
    let voters: Vec<&str> = elements(values.get(VOTERS).unwrap_or_default()).collect();
    let id = match voters[..] {
        [] => Some(1),
        [voter] => voter
            .split_once('@')
            .and_then(|(id, _)| id.trim().parse().ok()),
        _ => None,
    };
    id.filter(|_| roles.has_controller())
        .ok_or_else(|| ConfigError::Missing {
            key: "node.id".to_owned(),
            purpose: "set it to this node's unique id".to_owned(),
        })
}
