//! [`Layout`]: the nodes, ports and file paths of a development cluster. It is saved at the first start, so that later starts resume the same cluster.

use std::fs;
use std::path::{Path, PathBuf};

use reqwest::Url;
use serde::{Deserialize, Serialize};
use trimaran_api::describe_json_error;
use trimaran_types::ClusterId;

use super::node_name::{DevNodeName, DevNodeRole};
use super::security::SecurityFiles;
use super::{node_config, ports};
use crate::connection::{Binding, Material, Scheme, ServerAddress, Target};
use crate::failure::{Failure, Result};

/// The version of the layout file format.
const FORMAT_VERSION: u32 = 1;
/// The version of a secure cluster's file. Earlier releases reject it, instead of starting the
/// cluster without security.
const SECURE_FORMAT_VERSION: u32 = 2;

/// Maximum number of nodes per role.
pub(super) const NODES_MAX: u32 = 20;

/// The name of the layout file in the cluster's directory.
const FILE_NAME: &str = "dev.json";

/// The requested cluster shape. `None` uses the existing value or the default.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LayoutOptions {
    pub(crate) controllers: Option<u32>,
    pub(crate) brokers: Option<u32>,
    pub(crate) base_port: Option<u16>,
    /// Whether the cluster must be secure. An existing secure cluster stays secure without this.
    pub(crate) secure: bool,
    /// Whether the cluster must have a bucket. An existing cluster gains one, or keeps it without this.
    pub(crate) tiered: bool,
}

/// The directory, nodes and ports of a development cluster.
#[derive(Debug, Clone)]
pub(crate) struct Layout {
    directory: PathBuf,
    file: LayoutFile,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct LayoutFile {
    format: u32,
    controllers: Vec<ControllerEntry>,
    brokers: Vec<BrokerEntry>,
    /// Whether the brokers have a bucket.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    tiered: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ControllerEntry {
    id: u32,
    port: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct BrokerEntry {
    id: u32,
    client_port: u16,
    inter_node_port: u16,
    /// The Kafka listener port. Layout files of earlier releases lack it, so the next start allocates one.
    #[serde(default)]
    kafka_port: Option<u16>,
    /// Whether `add-broker` added this broker, so that the original `--brokers` count excludes it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    added: bool,
}

/// The entries of a cluster's directory, which may also hold the user's own files.
const GIT_IGNORED: &str = "\
# A development cluster of Trimaran, with its records, keys and passwords.
/.gitignore
/dev.json
/dev.lock
/dev.sock
/broker-[0-9]*/
/bucket/
/certs/
/client/
/config/
/controller-[0-9]*/
/logs/
";

/// Keeps the cluster's files out of a repository. Rules of the user's own stay in front of ours.
fn hide_from_git(directory: &Path) -> std::io::Result<()> {
    let path = directory.join(".gitignore");
    let existing = match fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return fs::write(path, GIT_IGNORED);
        }
        existing => existing?,
    };
    let (heading, _) = GIT_IGNORED.split_once('\n').unwrap_or_default();
    if String::from_utf8_lossy(&existing).contains(heading) {
        return Ok(());
    }
    let rules = GIT_IGNORED.replace("/.gitignore\n", "");
    let mut file = fs::OpenOptions::new().append(true).open(path)?;
    std::io::Write::write_all(&mut file, format!("\n{rules}").as_bytes())
}

impl Layout {
    /// Opens the layout in `directory`, or creates one for a new cluster.
    pub(crate) fn open_or_create(directory: &Path, options: LayoutOptions) -> Result<Self> {
        fs::create_dir_all(directory.join("logs"))
            .and_then(|()| fs::create_dir_all(directory.join("config")))
            .and_then(|()| hide_from_git(directory))
            .map_err(|error| {
                Failure::failed(format!("cannot create {}: {error}", directory.display()))
            })?;
        let mut layout = match Self::open(directory)? {
            Some(layout) => layout
                .validate_options(options)?
                .with_kafka_ports(options.base_port)?,
            None => Self::create(directory, options)?,
        };
        if options.tiered && !layout.file.tiered {
            layout.file.tiered = true;
            layout.save()?;
        }
        layout.write_security_files()?;
        layout.write_configs()?;
        Ok(layout)
    }

    /// Opens the layout in `directory`, if there is one.
    pub(crate) fn open(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join(FILE_NAME);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(Failure::failed(format!(
                    "cannot read {}: {error}",
                    path.display()
                )));
            }
        };
        let unusable = |cause: String| {
            Failure::failed(format!("{} is not usable: {cause}", path.display()))
                .try_next("another directory: --data DIR")
        };
        let file: LayoutFile =
            serde_json::from_str(&text).map_err(|error| unusable(describe_json_error(&error)))?;
        if ![FORMAT_VERSION, SECURE_FORMAT_VERSION].contains(&file.format) {
            return Err(unusable(format!("unknown format version {}", file.format)));
        }
        let directory =
            std::path::absolute(directory).map_err(|error| unusable(error.to_string()))?;
        Ok(Some(Self { directory, file }))
    }

    fn create(directory: &Path, options: LayoutOptions) -> Result<Self> {
        let controllers = options.controllers.unwrap_or(3).min(NODES_MAX);
        let brokers = options.brokers.unwrap_or(3).min(NODES_MAX);
        let count = u16::try_from(controllers + 2 * brokers).unwrap_or(u16::MAX);
        let mut ports = ports::choose(count, options.base_port)?.into_iter();
        let mut take_ports =
            |count: u32| -> Vec<u16> { ports.by_ref().take(count as usize).collect() };
        let client_ports = take_ports(brokers);
        let mut inter_node_ports = take_ports(brokers);
        let controller_ports = take_ports(controllers);
        if options.base_port.is_none() && inter_node_ports == [ports::KAFKA_CONNECT] {
            let last = controller_ports.last().copied();
            inter_node_ports = ports::choose_after(last.unwrap_or(ports::KAFKA_CONNECT), 1, &[])?;
        }
        let file = LayoutFile {
            format: if options.secure {
                SECURE_FORMAT_VERSION
            } else {
                FORMAT_VERSION
            },
            controllers: (1..)
                .zip(controller_ports)
                .map(|(id, port)| ControllerEntry { id, port })
                .collect(),
            brokers: (1..)
                .zip(client_ports.into_iter().zip(inter_node_ports))
                .map(|(id, (client_port, inter_node_port))| BrokerEntry {
                    id,
                    client_port,
                    inter_node_port,
                    kafka_port: None,
                    added: false,
                })
                .collect(),
            tiered: options.tiered,
        };
        let directory = std::path::absolute(directory)
            .map_err(|error| Failure::failed(format!("{}: {error}", directory.display())))?;
        let layout = Self { directory, file };
        layout.validate_directory()?;
        layout.save()?;
        layout.with_kafka_ports(options.base_port)
    }

    /// Allocates an id and ports for a new broker and saves them for later starts.
    pub(super) fn add_broker(&mut self) -> Result<DevNodeName> {
        if self.file.brokers.len() >= NODES_MAX as usize {
            return Err(Failure::failed(format!(
                "a development cluster has {NODES_MAX} brokers at most"
            )));
        }
        let id = self.file.brokers.iter().map(|entry| entry.id).max();
        let id = id.unwrap_or(0) + 1;
        let (mut allocated, kafka) = (self.http_ports(), self.kafka_ports());
        let last = allocated.iter().copied().max().unwrap_or_default();
        let last_kafka_port = kafka.iter().copied().max().unwrap_or(last);
        allocated.extend(kafka);
        let new_http_ports = ports::choose_after(last, 2, &allocated)?;
        allocated.extend(&new_http_ports);
        let kafka = ports::choose_after(last_kafka_port, 1, &allocated)?;
        let (&[client_port, inter_node_port], &[kafka_port]) =
            (new_http_ports.as_slice(), kafka.as_slice())
        else {
            return Err(Failure::failed("no ports are free"));
        };
        let entry = BrokerEntry {
            id,
            client_port,
            inter_node_port,
            kafka_port: Some(kafka_port),
            added: true,
        };
        let mut updated = self.clone();
        updated.file.brokers.push(entry);
        let node = DevNodeName::broker(id);
        updated.write_security_files()?;
        updated.write_config(node)?;
        updated.save()?;
        *self = updated;
        Ok(node)
    }

    /// Returns all allocated Kafka ports, whether or not they are bound.
    fn kafka_ports(&self) -> Vec<u16> {
        let brokers = self.file.brokers.iter();
        brokers.filter_map(|entry| entry.kafka_port).collect()
    }

    /// Returns all allocated HTTP ports, whether or not they are bound.
    fn http_ports(&self) -> Vec<u16> {
        let controllers = self.file.controllers.iter().map(|entry| entry.port);
        let brokers = self.file.brokers.iter();
        let brokers = brokers.flat_map(|entry| [entry.client_port, entry.inter_node_port]);
        controllers.chain(brokers).collect()
    }

    /// Allocates Kafka ports unless every broker already has one.
    fn with_kafka_ports(mut self, base_port: Option<u16>) -> Result<Self> {
        if self
            .file
            .brokers
            .iter()
            .all(|entry| entry.kafka_port.is_some())
        {
            return Ok(self);
        }
        let others = self.http_ports();
        let count = u16::try_from(self.file.brokers.len()).unwrap_or(u16::MAX);
        let ports = ports::choose_for_kafka(count, base_port, &others)?;
        for (entry, port) in self.file.brokers.iter_mut().zip(ports) {
            entry.kafka_port = Some(port);
        }
        self.save()?;
        Ok(self)
    }

    /// Rejects a directory path that cannot be written to a node's configuration, in which commas
    /// separate list items.
    fn validate_directory(&self) -> Result {
        match self.directory.to_str() {
            Some(text) if !text.contains(',') && !text.chars().any(char::is_control) => Ok(()),
            _ => Err(Failure::failed(format!(
                "{} contains a comma, a control character or invalid Unicode",
                self.directory.display()
            ))
            .try_next("another directory: --data DIR")),
        }
    }

    fn validate_options(self, options: LayoutOptions) -> Result<Self> {
        if options.secure && !self.is_secure() {
            return Err(Failure::failed(format!(
                "{} holds a cluster that was created without --secure",
                self.directory.display()
            ))
            .try_next("another directory: trimaran dev --secure --data DIR"));
        }
        let existing = (self.file.controllers.len(), self.file.brokers.len());
        let initial_brokers = self.file.brokers.iter().filter(|entry| !entry.added);
        let initial_brokers = initial_brokers.count();
        let requested = (
            options
                .controllers
                .map_or(existing.0, |count| count as usize),
            match options.brokers.map(|count| count as usize) {
                Some(count) if count != initial_brokers => count,
                _ => existing.1,
            },
        );
        let base_port = self.file.brokers.first().map(|broker| broker.client_port);
        let base_port_differs = options.base_port.is_some() && options.base_port != base_port;
        if requested != existing || base_port_differs {
            return Err(Failure::failed(format!(
                "{} holds a cluster of {} controllers and {} brokers with base port {}",
                self.directory.display(),
                existing.0,
                existing.1,
                base_port.unwrap_or(0)
            ))
            .try_next(
                "the same command without these options; `trimaran dev add-broker` while it \
                 runs; or another directory: --data DIR",
            ));
        }
        Ok(self)
    }

    fn save(&self) -> Result {
        let path = self.directory.join(FILE_NAME);
        let written = serde_json::to_vec_pretty(&self.file)
            .map_err(std::io::Error::from)
            .and_then(|bytes| write_atomically(&path, &bytes));
        written
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }

    fn write_security_files(&self) -> Result {
        self.security().map_or(Ok(()), |security| {
            security.write(
                &self.nodes(),
                &node_config::on_localhost(&self.bootstrap_servers()),
            )
        })
    }

    fn write_configs(&self) -> Result {
        let mut nodes = self.nodes().into_iter();
        nodes.try_for_each(|node| self.write_config(node))
    }

    fn write_config(&self, node: DevNodeName) -> Result {
        let path = self.config_path(node);
        let written = write_atomically(&path, node_config::render_toml(self, node).as_bytes());
        written
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }

    /// Returns all nodes, controllers first.
    pub(crate) fn nodes(&self) -> Vec<DevNodeName> {
        let controllers = self
            .file
            .controllers
            .iter()
            .map(|entry| DevNodeName::controller(entry.id));
        controllers
            .chain(
                self.file
                    .brokers
                    .iter()
                    .map(|entry| DevNodeName::broker(entry.id)),
            )
            .collect()
    }

    /// Returns the `host:port` of a broker's client listener or a controller's listener. Empty for
    /// an unknown node.
    pub(crate) fn address(&self, node: DevNodeName) -> String {
        let port = match node.role {
            DevNodeRole::Controller => self
                .file
                .controllers
                .iter()
                .find(|entry| entry.id == node.id)
                .map(|p| p.port),
            DevNodeRole::Broker => self
                .file
                .brokers
                .iter()
                .find(|entry| entry.id == node.id)
                .map(|p| p.client_port),
        };
        port.map(on_loopback).unwrap_or_default()
    }

    /// Returns the address of a broker's inter-node listener.
    pub(super) fn inter_node_address(&self, id: u32) -> String {
        let entry = self.file.brokers.iter().find(|entry| entry.id == id);
        entry
            .map(|entry| on_loopback(entry.inter_node_port))
            .unwrap_or_default()
    }

    /// Returns the address of a broker's Kafka listener.
    pub(super) fn kafka_address(&self, id: u32) -> String {
        let entry = self.file.brokers.iter().find(|entry| entry.id == id);
        let port = entry.and_then(|entry| entry.kafka_port);
        port.map(on_loopback).unwrap_or_default()
    }

    /// Returns the `bootstrap.servers` value for Kafka clients.
    pub(crate) fn bootstrap_servers(&self) -> String {
        let addresses = self.file.brokers.iter();
        let addresses = addresses.map(|entry| self.kafka_address(entry.id));
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Returns whether the cluster uses TLS, logins and ACLs.
    pub(crate) const fn is_secure(&self) -> bool {
        self.file.format == SECURE_FORMAT_VERSION
    }

    /// Returns the paths of the certificates and the client files, if the cluster is secure.
    pub(super) fn security(&self) -> Option<SecurityFiles> {
        self.is_secure()
            .then(|| SecurityFiles::new(&self.directory))
    }

    /// Returns the brokers' `remote.log.storage.url`, if the cluster has a bucket.
    pub(super) fn bucket_url(&self) -> Option<String> {
        let url = Url::from_file_path(self.directory.join("bucket")).ok();
        url.filter(|_| self.file.tiered).map(String::from)
    }

    /// Returns the HTTP listener of a node, with its scheme.
    pub(super) fn server(&self, node: DevNodeName) -> ServerAddress {
        let scheme = if self.is_secure() {
            Scheme::Https
        } else {
            Scheme::Http
        };
        ServerAddress::from_authority(&self.address(node)).with_default_scheme(scheme)
    }

    /// Returns the nodes of `role`, with the credentials of a super user.
    pub(super) fn target(&self, role: DevNodeRole) -> Target {
        let nodes = self.nodes().into_iter().filter(|node| node.role == role);
        let mut target = Target {
            servers: nodes.map(|node| self.server(node)).collect(),
            binding: self.cluster_id().map(Binding::Dev),
            ..Target::default()
        };
        if let Some(security) = self.security() {
            target.credentials = security.credentials(role);
            target.origin = Some(security.password_file.display().to_string());
            target.authorities = Some(Material::File(security.ca_file));
        }
        target
    }

    /// Returns the id that the nodes have stored, once the cluster has started.
    pub(super) fn cluster_id(&self) -> Option<ClusterId> {
        self.nodes().into_iter().find_map(|node| {
            let text = fs::read_to_string(self.data_path(node).join("meta.properties")).ok()?;
            text.lines()
                .find_map(|line| line.strip_prefix("cluster.id=")?.parse().ok())
        })
    }

    /// Fails if another program has a port of `node`. That program would otherwise respond to its probes.
    pub(super) fn check_ports(&self, node: DevNodeName) -> Result {
        let controllers = self
            .file
            .controllers
            .iter()
            .filter(|entry| node == DevNodeName::controller(entry.id));
        let brokers = self
            .file
            .brokers
            .iter()
            .filter(|entry| node == DevNodeName::broker(entry.id));
        let of_brokers = brokers.flat_map(|entry| {
            [entry.client_port, entry.inter_node_port]
                .into_iter()
                .chain(entry.kafka_port)
        });
        let mut own_ports = controllers.map(|entry| entry.port).chain(of_brokers);
        let Some(port) = own_ports.find(|port| ports::probe_range(*port, 1).is_err()) else {
            return Ok(());
        };
        Err(Failure::failed(format!("port {port} of {node} is in use, perhaps by the development cluster of another directory")).try_next(format!(
            "stop that program; or delete this cluster, so that the next start chooses free ports: trimaran dev reset --data {}",
            self.directory.display()
        )))
    }

    /// Returns the files and directories that hold the cluster's state. The layout file is the last.
    pub(super) fn own_paths(&self) -> Vec<PathBuf> {
        let of_node = |node| {
            [
                self.data_path(node),
                self.config_path(node),
                self.log_path(node),
                self.audit_log_path(node),
            ]
        };
        let bucket = self.file.tiered.then(|| self.directory.join("bucket"));
        self.nodes()
            .into_iter()
            .flat_map(of_node)
            .chain(bucket)
            .chain([self.directory.join(FILE_NAME)])
            .collect()
    }

    /// Returns the brokers, with the administrator's credentials.
    pub(crate) fn broker_target(&self) -> Target {
        self.target(DevNodeRole::Broker)
    }

    /// Returns the absolute path of the cluster's directory.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the path of the node's configuration file.
    pub(super) fn config_path(&self, node: DevNodeName) -> PathBuf {
        self.directory.join("config").join(format!("{node}.toml"))
    }

    /// Returns the node's data directory.
    pub(super) fn data_path(&self, node: DevNodeName) -> PathBuf {
        self.directory.join(node.to_string())
    }

    /// Returns the path of the node's log file.
    pub(super) fn log_path(&self, node: DevNodeName) -> PathBuf {
        self.directory.join("logs").join(format!("{node}.log"))
    }

    /// Returns the path of the node's audit log.
    pub(super) fn audit_log_path(&self, node: DevNodeName) -> PathBuf {
        self.log_path(node).with_extension("audit.log")
    }
}

fn on_loopback(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Replaces a file atomically.
fn write_atomically(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".new");
    fs::write(&temporary, bytes)?;
    fs::rename(&temporary, path)
}

#[cfg(test)]
#[path = "layout_test.rs"]
mod tests;
