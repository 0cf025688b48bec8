//! [`ControllerConfig`]: every setting of a controller, with its default and its bounds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use trimaran_config::{Address, ConfigError, Resources, Settings, split_scheme};
use trimaran_metadata::settings::HEALING_MODE;
use trimaran_security::users::UserSet;
use trimaran_transport::AllowedHost;
use trimaran_types::{ClusterId, ControllerId};

use super::security::SecurityConfig;
use super::voter_address::{PORT_DEFAULT, VoterAddress};

/// The subdirectory of a log directory in which a node that is also a broker keeps its metadata log.
pub const CONTROLLER_SUBDIRECTORY: &str = "controller";

/// The settings of a controller that knows the other controllers only by their addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DynamicQuorum {
    /// `controller.quorum.bootstrap.servers`, as `host:port`.
    pub servers: Vec<String>,
    /// Whether the servers found a cluster together if none of them has one.
    pub may_found: bool,
    /// `controller.quorum.auto.join.enable`: whether the controller adds itself to an existing quorum.
    pub joins_automatically: bool,
}

/// The settings of one controller. A setting that has Kafka's meaning uses Kafka's key.
#[derive(Debug, Clone)]
pub struct ControllerConfig {
    /// `node.id`: the id of this controller among the voters.
    pub node_id: ControllerId,
    /// `controller.quorum.voters`: `id@host:port` of every initial voter, including this one.
    pub voters: Vec<VoterAddress>,
    /// How to find the other voters, if `voters` has only this controller for that reason.
    pub dynamic_quorum: Option<DynamicQuorum>,
    /// `metadata.log.dir`: the directory of the metadata log; created if missing.
    pub metadata_directory: PathBuf,
    /// `listeners`: `host:port` to listen on; default: this voter's own address.
    pub listen_address: Address,
    /// `cluster.id`: the cluster's id; by default generated at the cluster's first start.
    pub cluster_id: Option<ClusterId>,
    /// `allow_insecure`: permits listening on a non-loopback address that accepts plaintext.
    pub allow_insecure: bool,
    /// TLS, super users and the audit log.
    pub security: SecurityConfig,
    /// `http.allowed.hosts`: further host names under which browsers may reach the listener.
    pub allowed_hosts: Vec<AllowedHost>,
    /// `controller.quorum.heartbeat.interval.ms`: the interval between leader heartbeats, and the
    /// timeout for a heartbeat response. Defaults to a quarter of the election timeout, at most 250
    /// ms.
    pub raft_heartbeat: Duration,
    /// `controller.quorum.election.timeout.ms`: a follower starts an election after three to four
    /// times this long without contact from the leader. Default 1 s.
    pub election_timeout: Duration,
    /// `broker.session.timeout.ms`: the time without a heartbeat after which a broker is fenced.
    /// Default 9 s.
    pub broker_session_timeout: Duration,
    /// `leader.imbalance.check.interval.seconds`: the interval between preferred leader elections;
    /// default 300. `None` if `auto.leader.rebalance.enable` is false.
    pub leader_check_interval: Option<Duration>,
    /// `delete.topic.enable`: whether this controller deletes topics while it is active. Default true.
    pub delete_topic_enabled: bool,
    /// `controller.request.timeout.ms`: how long a change may wait for its commit. Default 30 s.
    pub request_timeout: Duration,
    /// `metadata.log.entries.between.snapshots`: the number of log entries after which a snapshot
    /// is taken. Default 20,000.
    pub snapshot_every_entries: u64,
    /// `metadata.log.entries.kept`: the number of entries retained before a snapshot. Default
    /// 20,000.
    pub log_entries_retained: u64,
    /// `metadata.feed.cache.bytes`: recent entries kept in memory for the feed. Default 32 MiB, or less
    /// on a small machine.
    pub feed_cache_bytes_max: usize,
    /// `initial.self.healing.mode`: the `self.healing.mode` of a cluster that this controller
    /// forms. It has no effect on an existing cluster.
    pub initial_healing_mode: Option<String>,
    /// Whether a cluster that this controller founds has Kafka's default of no authoriser.
    pub founds_open_cluster: bool,
    /// Whether the configuration was written for Kafka, whose default of `min.insync.replicas` is 1.
    pub has_kafka_defaults: bool,
    /// The first producer id of a cluster that this controller founds, or 0 for random ones. It has
    /// no setting: the simulator uses it to get the low ids of a cluster from an earlier release.
    pub first_producer_id: u64,
    /// `num.partitions`, for a new topic if neither the request, its broker nor the cluster has a value.
    pub default_partitions: Option<i64>,
    /// `default.replication.factor`, under the same condition.
    pub default_replication_factor: Option<i64>,
    /// The SCRAM users of a cluster that this controller founds.
    pub initial_users: UserSet,
    /// Whether the process also runs a broker. The controller then waits instead of exiting if its
    /// disk was replaced.
    pub shares_process: bool,
    /// The configured or default value of each setting. Sensitive values are placeholders.
    pub effective_settings: BTreeMap<String, String>,
}

impl ControllerConfig {
    /// Builds the configuration from `settings`.
    ///
    /// # Errors
    /// Fails if a key is unknown, missing or out of bounds, or if this node is not among the
    /// voters.
    pub fn from_settings(mut settings: Settings) -> Result<Self, ConfigError> {
        apply_kafka_aliases(&mut settings)?;
        let node_id = ControllerId(
            settings.required("node.id", "identifies this controller among the voters")?,
        );
        let voters: Vec<VoterAddress> = settings.list("controller.quorum.voters")?;
        let own = own_address(node_id, &voters)?.to_owned();
        let listen_address = listen_address(&settings, &own)?;
        let directory: String =
            settings.required("metadata.log.dir", "sets the directory of the metadata log")?;
        let milliseconds = |key, default, low, high| {
            settings
                .limit::<u64>(key, default, low, high)
                .map(Duration::from_millis)
        };
        let election_timeout = milliseconds(
            "controller.quorum.election.timeout.ms",
            ELECTION_TIMEOUT_MS,
            50,
            300_000,
        )?;
        let mut config = Self {
            node_id,
            voters,
            dynamic_quorum: None,
            metadata_directory: PathBuf::from(directory),
            listen_address,
            cluster_id: cluster_id(&settings)?,
            allow_insecure: settings.or("allow_insecure", false)?,
            security: SecurityConfig::from_settings(&settings, node_id)?,
            allowed_hosts: settings.list("http.allowed.hosts")?,
            raft_heartbeat: milliseconds(
                "controller.quorum.heartbeat.interval.ms",
                default_heartbeat_ms(election_timeout),
                10,
                60_000,
            )?,
            election_timeout,
            broker_session_timeout: milliseconds("broker.session.timeout.ms", 9_000, 100, 600_000)?,
            leader_check_interval: leader_check_interval(&settings)?,
            initial_healing_mode: initial_healing_mode(&settings)?,
            founds_open_cluster: false,
            has_kafka_defaults: false,
            first_producer_id: 0,
            default_partitions: None,
            default_replication_factor: None,
            initial_users: UserSet::default(),
            shares_process: false,
            delete_topic_enabled: settings.or("delete.topic.enable", true)?,
            request_timeout: milliseconds("controller.request.timeout.ms", 30_000, 100, 600_000)?,
            snapshot_every_entries: settings.bounded(
                "metadata.log.entries.between.snapshots",
                20_000,
                10,
                10_000_000,
            )?,
            log_entries_retained: settings.bounded(
                "metadata.log.entries.kept",
                20_000,
                0,
                10_000_000,
            )?,
            feed_cache_bytes_max: feed_cache_bytes(&settings)?,
            // This field is last, because reading a setting records its default.
            effective_settings: settings.defaults(),
        };
        config.effective_settings.extend(settings.finish()?);
        config.check()?;
        Ok(config)
    }

    /// Validates the constraints between settings.
    fn check(&self) -> Result<(), ConfigError> {
        if self.election_timeout < self.raft_heartbeat * 3 {
            return Err(ConfigError::Value {
                key: "controller.quorum.election.timeout.ms".to_owned(),
                value: self.election_timeout.as_millis().to_string(),
                cause: format!(
                    "must be at least 3 times controller.quorum.heartbeat.interval.ms ({})",
                    self.raft_heartbeat.as_millis()
                ),
            });
        }
        Ok(())
    }

    /// Returns this node's address in the voter list, which other nodes connect to.
    pub fn own_address(&self) -> &str {
        own_address(self.node_id, &self.voters).unwrap_or_default()
    }
}

fn feed_cache_bytes(settings: &Settings) -> Result<usize, ConfigError> {
    let default = Resources::detect().budget(32 << 20, 1 << 20);
    settings.bounded("metadata.feed.cache.bytes", default, 64 << 10, 1 << 30)
}

fn cluster_id(settings: &Settings) -> Result<Option<ClusterId>, ConfigError> {
    let text: Option<String> = settings.optional("cluster.id")?;
    Ok(text.as_deref().map(ClusterId::from_setting))
}

fn initial_healing_mode(settings: &Settings) -> Result<Option<String>, ConfigError> {
    let key = "initial.self.healing.mode";
    let parse = |text: String| {
        HEALING_MODE.values.normalise(&text).map_err(|error| {
            ConfigError::invalid(key, &text, format!("expected {}", error.expected))
        })
    };
    settings.optional(key)?.map(parse).transpose()
}

fn leader_check_interval(settings: &Settings) -> Result<Option<Duration>, ConfigError> {
    let key = "leader.imbalance.check.interval.seconds";
    let interval = Duration::from_secs(settings.limit(key, 300, 1, CHECK_INTERVAL_SECONDS_MAX)?);
    let is_enabled = settings.or("auto.leader.rebalance.enable", true)?;
    Ok(is_enabled.then_some(interval))
}

/// The maximum interval, ten years. Kafka's "unlimited" values are clamped to it.
const CHECK_INTERVAL_SECONDS_MAX: u64 = 10 * 365 * 24 * 60 * 60;
const ELECTION_TIMEOUT_MS: u64 = 1_000;

/// Returns the default heartbeat interval. Several heartbeats must fit into one election timeout.
fn default_heartbeat_ms(election_timeout: Duration) -> u64 {
    let quarter = u64::try_from((election_timeout / 4).as_millis()).unwrap_or(u64::MAX);
    quarter.clamp(10, 250)
}

/// Maps Kafka settings to their equivalents here, and validates `process.roles`.
fn apply_kafka_aliases(settings: &mut Settings) -> Result<(), ConfigError> {
    settings.unset_if_empty(&[
        "cluster.id",
        "controller.listener.names",
        "listener.security.protocol.map",
        "listeners",
        "log.dir",
        "log.dirs",
        "metadata.log.dir",
    ]);
    let unchanged = |value: &str| Ok(value.to_owned());
    settings.resolve_alias("broker.id", "node.id", unchanged)?;
    match settings.optional::<String>("process.roles")? {
        Some(roles) if roles.trim() != "controller" => {
            return Err(ConfigError::Value {
                key: "process.roles".to_owned(),
                value: roles,
                cause:
                    "must be 'controller'; trimaran-server runs both roles, and trimaran-broker \
                     runs a broker"
                        .to_owned(),
            });
        }
        _ => {}
    }
    // A Kafka controller stores its metadata log in the first log directory.
    let first_directory =
        |dirs: &str| Ok(dirs.split(',').next().unwrap_or_default().trim().to_owned());
    settings.resolve_alias("log.dir", "metadata.log.dir", first_directory)?;
    settings.resolve_alias("log.dirs", "metadata.log.dir", first_directory)
}

/// Returns the configured listen address, or by default this voter's own address.
fn listen_address(settings: &Settings, own: &str) -> Result<Address, ConfigError> {
    let key = "listeners";
    let configured: Option<String> = settings.optional(key)?;
    let text = configured.as_deref().unwrap_or(own);
    // `SecurityConfig` interprets the scheme.
    let port = own.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    Address::parse_listen(split_scheme(text).1, port.unwrap_or(PORT_DEFAULT)).map_err(|cause| {
        ConfigError::Value {
            key: key.to_owned(),
            value: text.to_owned(),
            cause: cause.to_string(),
        }
    })
}

fn own_address(node_id: ControllerId, voters: &[VoterAddress]) -> Result<&str, ConfigError> {
    let invalid_voters = |cause: String| ConfigError::Value {
        key: "controller.quorum.voters".to_owned(),
        value: voters
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(","),
        cause,
    };
    for (index, voter) in voters.iter().enumerate() {
        let conflicts = |other: &&VoterAddress| {
            other.controller_id == voter.controller_id || other.address == voter.address
        };
        if let Some(other) = voters[index + 1..].iter().find(conflicts) {
            return Err(invalid_voters(format!(
                "'{voter}' and '{other}' share an id or an address"
            )));
        }
    }
    voters
        .iter()
        .find(|voter| voter.controller_id == node_id)
        .map(|voter| voter.address.as_str())
        .ok_or_else(|| invalid_voters(format!("node.id {node_id} is not among the voters")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINIMAL_CONFIG: &str = "node.id = 2\nmetadata.log.dir = 'data'\n\
        controller.quorum.voters = ['1@127.0.0.1:1', '2@127.0.0.1:2']\n";

    fn read(text: &str) -> Result<ControllerConfig, ConfigError> {
        ControllerConfig::from_settings(Settings::parse(text, &[])?)
    }

    #[test]
    fn minimal_config_uses_documented_defaults() {
        let config = read(MINIMAL_CONFIG).unwrap();
        assert_eq!(config.listen_address.to_string(), "127.0.0.1:2");
        assert_eq!(config.broker_session_timeout, Duration::from_secs(9));
        assert_eq!(config.raft_heartbeat, Duration::from_millis(250));
        // The heartbeat interval is derived from the election timeout unless it is set.
        for (timeout, heartbeat) in [(50, 12), (500, 125), (60_000, 250)] {
            let line = format!("controller.quorum.election.timeout.ms = {timeout}\n");
            let config = read(&format!("{MINIMAL_CONFIG}{line}")).unwrap();
            assert_eq!(config.raft_heartbeat, Duration::from_millis(heartbeat));
        }
        assert!(!config.allow_insecure);
    }

    #[test]
    fn accepts_a_kafka_properties_file() {
        let config = read(
            "process.roles=controller\nnode.id=2\nlog.dirs=/data/a,/data/b\n\
             listeners=CONTROLLER://:9095\ncontroller.quorum.voters=1@c1:9093,2@c2:9095\n",
        )
        .unwrap();
        assert_eq!(config.metadata_directory, PathBuf::from("/data/a"));
        assert_eq!(config.listen_address.to_string(), "*:9095");
        assert_eq!(config.own_address(), "c2:9095");
        let wildcard = MINIMAL_CONFIG.replace("2@127.0.0.1:2", "2@0.0.0.0:2");
        let error = read(&wildcard).unwrap_err().to_string();
        assert!(error.contains("cannot reach a node at 0.0.0.0"), "{error}");
    }

    #[test]
    fn unlimited_and_empty_values_are_accepted() {
        let config = read(
            "node.id=2\nbroker.id=-1\ncontroller.quorum.voters=2@127.0.0.1:2\nlog.dirs=/data\n\
             metadata.log.dir=\ncontroller.quorum.bootstrap.servers=\nbroker.rack=\nlisteners=\n\
             leader.imbalance.check.interval.seconds=9223372036854775807\n\
             max.connections=2147483647\nqueued.max.request.bytes=-1\ndelete.topic.enable=false\n",
        )
        .unwrap();
        assert_eq!(config.metadata_directory, PathBuf::from("/data"));
        assert_eq!(config.listen_address.to_string(), "127.0.0.1:2");
        let never = Duration::from_secs(CHECK_INTERVAL_SECONDS_MAX);
        assert_eq!(config.leader_check_interval, Some(never));
        assert!(!config.delete_topic_enabled);
        assert!(read(MINIMAL_CONFIG).unwrap().delete_topic_enabled);
    }

    #[test]
    fn config_errors_name_the_cause() {
        let cases = [
            (
                "controller.qourum.voters = '3@h:1'",
                "did you mean 'controller.quorum.voters'?",
            ),
            (
                "controller.quorum.election.timeout.ms = 100\n\
                 controller.quorum.heartbeat.interval.ms = 50",
                "at least 3 times",
            ),
            ("broker.session.timeout.ms = 1", "must lie between"),
            ("process.roles = 'broker,controller'", "trimaran-broker"),
            ("num.partitions = 3", "unknown key 'num.partitions'"),
        ];
        for (line, expected) in cases {
            let error = read(&format!("{MINIMAL_CONFIG}{line}\n"))
                .unwrap_err()
                .to_string();
            assert!(error.contains(expected), "{error}");
        }
        let absent = MINIMAL_CONFIG.replace("node.id = 2", "node.id = 9");
        let error = read(&absent).unwrap_err().to_string();
        assert!(
            error.contains("node.id 9 is not among the voters"),
            "{error}"
        );
        let duplicate = MINIMAL_CONFIG.replace("127.0.0.1:2", "127.0.0.1:1");
        assert!(
            read(&duplicate)
                .unwrap_err()
                .to_string()
                .contains("share an id or an address")
        );
    }
}
