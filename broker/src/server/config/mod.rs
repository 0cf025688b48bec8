//! [`BrokerConfig`]: the broker's configuration. Settings that have a Kafka equivalent use Kafka's name.
//!
//! Unknown keys and out-of-range values are rejected. Times are in milliseconds in the file and are
//! a [`Duration`] here.
//!
//! `kafka` first translates the Kafka settings that have another name or form in Trimaran.
//! `addresses` reads the listeners, with the help of `listener_names`, `listener_security` and `undeclared`.
//! `authorization`, `logs`, `remote`, `topic_defaults` and `coordinators` read the settings of their subject, and
//! this file reads the rest.

mod addresses;
mod authorization;
mod coordinators;
mod kafka;
mod kerberos;
mod listener_names;
mod listener_security;
mod logs;
mod remote;
pub(super) mod topic_defaults;
mod undeclared;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use trimaran_config::{ConfigError, Resources, Settings};
use trimaran_data_plane::config::{LogCleanerConfig, LogScrubConfig, ReplicationConfig};
use trimaran_types::limits::REPLICATION_FACTOR_MAX;
use trimaran_types::{BrokerId, ClusterId};

pub use addresses::{
    AddressLimitsConfig, ClientListenerConfig, ListenerAddresses, ListenersConfig,
};
pub use authorization::AuthorizationConfig;
pub use kerberos::KerberosSettings;
pub use listener_names::INTER_NODE;
pub use listener_security::{ClientSecurityConfig, HTTP_AUTHENTICATION, NodeSecurityConfig};
pub use logs::LogsConfig;
pub use remote::RemoteConfig;
pub use trimaran_metadata::settings::{descriptions, group_setting};

use trimaran_broker_cluster::session::SessionConfig;
use trimaran_broker_coordinators::groups::GroupsConfig;
use trimaran_broker_coordinators::transactions::TransactionsConfig;
use trimaran_broker_ops::{RequestsConfig, TelemetryConfig, TopicDefaults};
use trimaran_broker_rest::RestCompat;

use crate::server::logging;

/// The configuration of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerConfig {
    /// `node.id`: unique among the brokers of the cluster.
    pub broker_id: BrokerId,
    /// `cluster.id`: the only cluster that the broker may join; by default, that of its controllers.
    pub cluster_id: Option<ClusterId>,
    /// `broker.rack`: the failure domain, for the placement and the selection of replicas.
    pub rack: Option<String>,
    /// Whether the process also runs the controller with this id. It has no setting.
    pub is_combined: bool,
    /// The log directories and their maintenance.
    pub logs: LogsConfig,
    /// `controller.quorum.bootstrap.servers`: at least one controller address, as `host:port`.
    pub controllers: Vec<String>,
    /// The listeners and their advertised addresses.
    pub listeners: ListenersConfig,
    /// The authoriser, the first administrator and the audit log.
    pub authorization: AuthorizationConfig,
    /// The session with the controllers.
    pub session: SessionConfig,
    /// The replication of partitions.
    pub replication: ReplicationConfig,
    /// The settings of client requests.
    pub requests: RequestsConfig,
    /// `rest.compat`: the proxy that the v2 API imitates unless a request selects one; default
    /// `confluent`.
    pub rest_compat: RestCompat,
    /// `num.network.threads`: the threads that serve connections and own partitions. The default is
    /// half of the processors, and at least 1. Syncs run on separate threads.
    pub network_threads: usize,
    /// The defaults for new topics.
    pub topics: TopicDefaults,
    /// The group coordinator.
    pub groups: GroupsConfig,
    /// The transaction coordinator.
    pub transactions: TransactionsConfig,
    /// Log compaction.
    pub log_cleaner: LogCleanerConfig,
    /// The background check of logs for corruption.
    pub log_scrub: LogScrubConfig,
    /// Tiered storage and the backup, if the broker has a bucket.
    pub remote: Option<RemoteConfig>,
    /// The memory and processors from which the defaults were derived.
    pub resources: Resources,
    /// The level and format of the process log.
    pub logging: LoggingConfig,
    /// The settings given explicitly in the file or on the command line, by name, with values
    /// stripped of unit suffixes. Sensitive values are replaced by a placeholder.
    pub explicit_settings: BTreeMap<String, String>,
    /// The settings that have no effect although the operator expects one, each with the reason.
    pub ignored_settings: Vec<String>,
    /// The default value of each setting on this machine, by name.
    pub defaults: BTreeMap<String, String>,
}

/// The level and format of the process log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoggingConfig {
    /// `logging.level`: `error`, `warn`, `info`, `debug`, or a filter such as
    /// `info,trimaran_broker=debug`; default `info`.
    pub level: String,
    /// `logging.format`: `text` (default) or `json`.
    pub format: LogFormat,
}

/// The format of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl std::fmt::Display for LogFormat {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Text => "text",
            Self::Json => "json",
        })
    }
}

impl std::str::FromStr for LogFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err("expected 'text' or 'json'".to_owned()),
        }
    }
}

impl BrokerConfig {
    /// Reads the file at `path`. The key-value pairs in `overrides` take precedence over it.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn load(path: &Path, overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        Self::from_settings(Settings::load(path, overrides)?)
    }

    /// Parses and validates untyped settings.
    ///
    /// # Errors
    /// Returns the first invalid setting or unknown key.
    pub fn from_settings(settings: Settings) -> Result<Self, ConfigError> {
        Self::parse(settings, Resources::detect(), UnusedSettings::Reject)
    }

    /// Parses settings that were written for Kafka, which ignores the security settings that no listener
    /// uses. They are listed in `ignored_settings`.
    ///
    /// # Errors
    /// Returns the first invalid setting or unknown key.
    pub fn from_kafka_settings(settings: Settings) -> Result<Self, ConfigError> {
        let unused = UnusedSettings::Report(Vec::new());
        Self::parse(settings, Resources::detect(), unused)
    }

    fn parse(
        mut settings: Settings,
        resources: Resources,
        mut unused: UnusedSettings,
    ) -> Result<Self, ConfigError> {
        kafka::translate(&mut settings)?;
        let lists = [listener_names::LISTENERS, listener_names::ADVERTISED]
            .map(|key| Some((key.to_owned(), settings.peek(key)?.to_owned())));
        let listeners = ListenersConfig::from_settings(&mut settings, resources, &mut unused)?;
        let request_timeout =
            duration_setting(&settings, "request.timeout.ms", 30_000, 100, 600_000)?;
        let cluster_id: Option<String> = settings.optional("cluster.id")?;
        let network_threads = network_threads(&settings, resources)?;
        let mut config = Self {
            broker_id: BrokerId(settings.required("node.id", "set it to this broker's unique id")?),
            cluster_id: cluster_id.as_deref().map(ClusterId::from_setting),
            rack: settings.optional("broker.rack")?,
            is_combined: false,
            logs: LogsConfig::from_settings(&settings, resources)?,
            controllers: addresses::controllers(&settings)?,
            authorization: AuthorizationConfig::from_settings(&settings, &listeners, &mut unused)?,
            listeners,
            session: session_config(&settings)?,
            replication: replication_config(&settings, resources, network_threads)?,
            requests: requests_config(&settings, request_timeout, resources)?,
            rest_compat: settings.or("rest.compat", RestCompat::default())?,
            network_threads,
            topics: TopicDefaults {
                partitions: settings
                    .peek("num.partitions")
                    .is_some()
                    .then_some(settings.bounded("num.partitions", 1, 1, 10_000)?),
                replication_factor: replication_factor(&settings, "default.replication.factor")?,
                auto_create: settings.or("auto.create.topics.enable", true)?,
                delete_enabled: settings.or("delete.topic.enable", true)?,
            },
            groups: coordinators::groups_config(&settings, request_timeout)?,
            transactions: coordinators::transactions_config(&settings, request_timeout)?,
            log_cleaner: logs::cleaner_config(&settings, resources)?,
            log_scrub: logs::scrub_config(&settings)?,
            remote: remote::remote_config(&settings, resources)?,
            resources,
            logging: LoggingConfig {
                level: log_level(&settings)?,
                format: settings.or("logging.format", LogFormat::Text)?,
            },
            explicit_settings: BTreeMap::new(),
            ignored_settings: unused.into_reported(),
            defaults: settings.defaults(),
        };
        config.explicit_settings = settings.finish()?;
        if !config.listeners.others.is_empty() {
            // Only the lists describe the listeners that have no keys of their own.
            config.explicit_settings.extend(lists.into_iter().flatten());
        }
        // Topics inherit the defaults under these names, whichever units the file uses.
        let topic_defaults = config.logs.topic_defaults.clone();
        config.explicit_settings.extend(topic_defaults);
        Ok(config)
    }
}

/// The treatment of valid security settings that have no effect.
enum UnusedSettings {
    Reject,
    Report(Vec<String>),
}

impl UnusedSettings {
    /// Returns `error`, or records it and counts its setting as read.
    fn add(&mut self, settings: &Settings, error: ConfigError) -> Result<(), ConfigError> {
        match (self, error) {
            (
                Self::Report(lines),
                ConfigError::Unusable { key, cause } | ConfigError::Value { key, cause, .. },
            ) => {
                settings.secret(&key);
                lines.push(format!("{key}: {cause}"));
                Ok(())
            }
            (_, error) => Err(error),
        }
    }

    fn into_reported(self) -> Vec<String> {
        match self {
            Self::Reject => Vec::new(),
            Self::Report(lines) => lines,
        }
    }
}

const NETWORK_THREADS_MAX: usize = 1_024;

/// The default is half of the processors. The other half is left for syncs, kernel networking and other
/// processes.
fn network_threads(settings: &Settings, resources: Resources) -> Result<usize, ConfigError> {
    let default = (resources.processors / 2).clamp(1, NETWORK_THREADS_MAX);
    settings.bounded("num.network.threads", default, 1, NETWORK_THREADS_MAX)
}

/// The default is one shard for each thread up to four, and one for every four threads up to 16. A broker
/// follows several leaders, and each shard takes two connections to each of them.
fn fetch_shards(settings: &Settings, network_threads: usize) -> Result<usize, ConfigError> {
    let default = (network_threads / 4).clamp(network_threads.min(4), 16);
    settings.bounded("replica.fetch.shards", default, 1, 64)
}

const MIB: usize = 1024 * 1024;
const INT_MAX: usize = i32::MAX as usize;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// Ten years: the upper bound of times that Kafka lets an operator set to "never".
const NEVER_MS: u64 = 10 * 365 * DAY_MS;

fn requests_config(
    settings: &Settings,
    timeout: Duration,
    resources: Resources,
) -> Result<RequestsConfig, ConfigError> {
    Ok(RequestsConfig {
        timeout,
        body_bytes_max: request_bytes_max(settings, resources)?,
        response_bytes_max: settings.limit(
            "queued.max.response.bytes",
            resources.budget(256 * MIB, 32 * MIB),
            32 * MIB,
            64 * 1024 * MIB,
        )?,
        fetch_bytes_max: settings.limit(
            "fetch.max.bytes",
            RequestsConfig::FETCH_BYTES_MAX,
            1024,
            INT_MAX,
        )?,
        share_sessions_max: settings.limit(
            "group.share.max.share.sessions",
            RequestsConfig::SHARE_SESSIONS_DEFAULT,
            1,
            INT_MAX,
        )?,
        fetch_session_bytes_max: resources.budget(64 * MIB, MIB),
        work_bytes_max: resources.budget(512 * MIB, 32 * MIB),
        codec_bytes_max: resources.memory_bytes.map_or(u64::MAX, |it| it / 2),
        replica_selector: settings
            .optional("replica.selector.class")?
            .unwrap_or_default(),
        zero_copy: settings.or("fetch.zero.copy.enable", false)?,
        telemetry: telemetry(settings, resources)?,
    })
}

fn telemetry(settings: &Settings, resources: Resources) -> Result<TelemetryConfig, ConfigError> {
    let default = TelemetryConfig::DEFAULT;
    let default_interval_ms = default.default_interval_ms.unwrap_or(0);
    let key = "telemetry.default.interval.ms";
    let interval_ms = settings.bounded(key, default_interval_ms, 0, 3_600_000)?;
    let push_bytes = settings.limit("telemetry.max.bytes", default.push_bytes_max, 1, INT_MAX)?;
    Ok(TelemetryConfig {
        // No subscription has an interval below 100 ms.
        default_interval_ms: (interval_ms > 0).then_some(interval_ms.max(100)),
        push_bytes_max: push_bytes.min(TelemetryConfig::PUSH_BYTES_MAX),
        series_bytes_max: resources.budget(default.series_bytes_max, MIB),
    })
}

/// Parses `queued.max.request.bytes`. In Kafka, -1 and 0 mean unlimited; here they select the
/// largest budget.
fn request_bytes_max(settings: &Settings, resources: Resources) -> Result<usize, ConfigError> {
    let (key, largest) = ("queued.max.request.bytes", 64 * 1024 * MIB);
    match settings.limit(
        key,
        resources.budget(256 * MIB, 16 * MIB),
        16 * MIB,
        largest,
    ) {
        Err(_) if matches!(settings.peek(key), Some("-1" | "0")) => Ok(largest),
        result => result,
    }
}

fn duration_setting(
    settings: &Settings,
    key: &str,
    default: u64,
    min: u64,
    max: u64,
) -> Result<Duration, ConfigError> {
    settings
        .limit(key, default, min, max)
        .map(Duration::from_millis)
}

/// Reads an optional replication factor and checks its range.
fn replication_factor(settings: &Settings, key: &str) -> Result<Option<i64>, ConfigError> {
    settings.optional_bounded(key, 1, i64::from(REPLICATION_FACTOR_MAX))
}

/// Reads `logging.level`, and rejects a value that would silence the log by mistake.
fn log_level(settings: &Settings) -> Result<String, ConfigError> {
    let key = "logging.level";
    let level = settings.or(key, "info".to_owned())?;
    match logging::check_level(&level) {
        Ok(()) => Ok(level),
        Err(cause) => Err(ConfigError::Value {
            key: key.to_owned(),
            value: level,
            cause,
        }),
    }
}

fn replication_config(
    settings: &Settings,
    resources: Resources,
    network_threads: usize,
) -> Result<ReplicationConfig, ConfigError> {
    Ok(ReplicationConfig {
        detects_stragglers: settings.or("replica.straggler.detection.enable", true)?,
        lag_time_max: duration_setting(settings, "replica.lag.time.max.ms", 20_000, 100, NEVER_MS)?,
        lag_bytes_max: settings.limit(
            "replica.lag.bytes.max",
            16 * MIB as u64,
            64 * 1024,
            64 * 1024 * MIB as u64,
        )?,
        fetch_wait_max: duration_setting(settings, "replica.fetch.wait.max.ms", 500, 1, 60_000)?,
        fetch_shards: fetch_shards(settings, network_threads)?,
        append_bytes_max: settings.limit(
            "queued.append.max.bytes",
            resources.budget(64 * MIB, 16 * MIB),
            16 * MIB,
            64 * 1024 * MIB,
        )?,
        producer_bytes_max: settings.limit(
            "producer.state.max.bytes",
            resources.budget(128 * MIB, 32 * MIB),
            64 * 1024,
            64 * 1024 * MIB,
        )?,
    })
}

fn session_config(settings: &Settings) -> Result<SessionConfig, ConfigError> {
    let session = SessionConfig {
        heartbeat_interval: duration_setting(
            settings,
            "broker.heartbeat.interval.ms",
            250,
            10,
            60_000,
        )?,
        session_timeout: duration_setting(
            settings,
            "broker.session.timeout.ms",
            9_000,
            100,
            600_000,
        )?,
        registration_timeout: duration_setting(
            settings,
            "initial.broker.registration.timeout.ms",
            60_000,
            100,
            NEVER_MS,
        )?,
        shutdown_timeout: duration_setting(
            settings,
            "controlled.shutdown.timeout.ms",
            30_000,
            0,
            600_000,
        )?,
    };
    if session.heartbeat_interval * 2 > session.session_timeout {
        return Err(ConfigError::Value {
            key: "broker.heartbeat.interval.ms".to_owned(),
            value: session.heartbeat_interval.as_millis().to_string(),
            cause: "must be at most half of broker.session.timeout.ms, or one late heartbeat \
                    fences the broker"
                .to_owned(),
        });
    }
    Ok(session)
}

#[cfg(test)]
mod config_test;
#[cfg(test)]
mod security_test;
