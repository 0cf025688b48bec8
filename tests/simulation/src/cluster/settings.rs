//! [`Settings`]: the size and the configuration of a cluster, drawn from the seed or at defaults.

use std::time::Duration;

use super::{
    CONTROLLER_PORT, CONTROLLERS, HTTP_PORT, INTER_NODE_PORT, KAFKA_PORT, LOG_DIR, LOG_DIRS,
};
use crate::runtime::random;

/// Settings, each with the values from which a seed chooses.
type Choices = &'static [(&'static str, &'static [u64])];

/// The intervals and timeouts that depend on each other.
#[derive(Debug)]
struct Timing {
    tick_ms: &'static [u64],
    session_timeout_ms: &'static [u64],
    broker: Choices,
    controller: Choices,
}

/// The product's defaults and closer timeouts, which a delay easily exceeds.
const CLOSE_TIMING: Timing = Timing {
    tick_ms: &[5],
    session_timeout_ms: &[2_000, 4_000, 9_000],
    broker: &[
        ("broker.heartbeat.interval.ms", &[100, 250, 500]),
        ("replica.lag.time.max.ms", &[2_000, 5_000, 20_000]),
        ("replica.fetch.wait.max.ms", &[200, 500]),
    ],
    controller: &[("controller.quorum.election.timeout.ms", &[400, 1_000])],
};

/// Few heartbeats and long ticks. Heartbeats cause most of a run's cost, so these seeds inject more
/// faults in the same CPU time.
const RELAXED_TIMING: Timing = Timing {
    tick_ms: &[10, 25, 25, 50],
    session_timeout_ms: &[6_000, 9_000],
    broker: &[
        ("broker.heartbeat.interval.ms", &[1_000, 2_000, 2_000]),
        ("replica.lag.time.max.ms", &[10_000, 20_000]),
        ("replica.fetch.wait.max.ms", &[2_000, 4_000]),
    ],
    controller: &[
        ("controller.quorum.election.timeout.ms", &[2_000, 3_000]),
        ("controller.quorum.heartbeat.interval.ms", &[650]),
    ],
};

const BROKER_CHOICES: Choices = &[
    ("request.timeout.ms", &[3_000, 10_000, 30_000]),
    ("controlled.shutdown.timeout.ms", &[1_000, 10_000, 30_000]),
    ("num.recovery.threads.per.data.dir", &[1, 8]),
    ("log.journal.bytes", &[0, 1 << 20, 1 << 20]),
    ("log.initial.task.delay.ms", &[0, 5_000]),
    ("log.retention.check.interval.ms", &[1_000, 10_000, 20_000]),
    ("log.cleaner.backoff.ms", &[500, 5_000, 15_000]),
    ("log.cleaner.threads", &[1, 2]),
    (
        "delete.topic.grace.ms",
        &[0, 60_000, 86_400_000, 86_400_000],
    ),
    ("self.healing.broker.timeout.ms", &[10_000, 60_000]),
    ("self.healing.interval.ms", &[2_000, 10_000]),
    ("log.cleaner.dedupe.buffer.size", &[2 << 20]),
    ("log.scrub.interval.ms", &[20_000, 60_000]),
    ("offsets.topic.num.partitions", &[1, 3]),
    ("transaction.state.log.num.partitions", &[1, 3]),
    ("group.consumer.session.timeout.ms", &[6_000, 12_000]),
    ("group.consumer.heartbeat.interval.ms", &[1_000, 2_000]),
];

const CONTROLLER_CHOICES: Choices = &[
    ("controller.request.timeout.ms", &[3_000, 30_000]),
    ("leader.imbalance.check.interval.seconds", &[5, 30, 300]),
    ("metadata.log.entries.between.snapshots", &[10, 50, 20_000]),
    ("metadata.log.entries.kept", &[0, 20, 20_000]),
    ("metadata.feed.cache.bytes", &[64 << 10, 32 << 20]),
];

const TOPIC_CHOICES: Choices = &[
    ("min.insync.replicas", &[2]),
    ("segment.bytes", &[2 << 10, 8 << 10, 1 << 20]),
    ("segment.ms", &[10_000, 60_000, 604_800_000]),
    ("index.interval.bytes", &[64, 4_096]),
    ("file.delete.delay.ms", &[0, 1_000, 60_000]),
];

/// Retention checks are frequent, so that they see a clock or a setting that is wrong only briefly.
const DISASTER_BROKER_CHOICES: Choices = &[
    ("log.initial.task.delay.ms", &[0, 1_000]),
    ("log.retention.check.interval.ms", &[500, 1_000, 2_000]),
    ("log.scrub.interval.ms", &[20_000]),
    ("log.cleaner.backoff.ms", &[15_000]),
    ("controlled.shutdown.timeout.ms", &[3_000, 10_000]),
];

const TIERED_BROKER_CHOICES: Choices = &[
    ("remote.log.manager.task.interval.ms", &[300, 1_000, 3_000]),
    ("remote.log.upload.interval.ms", &[3_000, 10_000, 30_000]),
    ("remote.log.backup.interval.ms", &[10_000, 60_000]),
    (
        "remote.log.backup.retention.ms",
        &[15_000, 240_000, 86_400_000],
    ),
    ("remote.log.cache.bytes", &[4 << 20]),
];

/// Records leave the disks within seconds, so that readers often need the bucket.
const TIERED_TOPIC_CHOICES: Choices = &[
    ("segment.bytes", &[2 << 10, 8 << 10]),
    ("segment.ms", &[5_000, 20_000, 604_800_000]),
    ("local.retention.ms", &[1_000, 5_000, 20_000]),
    ("local.retention.bytes", &[1, 2_000, 1 << 20]),
];

const FILE_RETENTION: &str = "log.retention.hours";

/// Keys with their values.
type Properties = Vec<(String, String)>;

/// Everything that distinguishes one cluster from another.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// The start of every host name, which tells several clusters apart.
    pub(crate) host_prefix: &'static str,
    pub(crate) controllers: u32,
    pub(crate) brokers: u32,
    /// The first producer id, or 0 for the product's random choice.
    pub(crate) first_producer_id: u64,
    /// The step of the simulated time, and the least latency of a packet.
    pub(crate) tick: Duration,
    /// The longest delay of a packet on a healthy link.
    pub(crate) network_latency_max: Duration,
    pub(crate) socket_buffer_bytes: usize,
    /// The longest delay of a healthy disk.
    pub(crate) disk_latency_max: Duration,
    /// The settings with which the clients create topics.
    pub(crate) topic: Properties,
    broker: Properties,
    controller: Properties,
    /// Whether each broker has two log directories.
    pub(crate) has_two_dirs: bool,
    /// Whether every small flush uses the journal. The clients are too few to contend for it often.
    pub(crate) prefers_journal: bool,
    /// Whether `self.healing.mode` is `auto`.
    pub(crate) heals: bool,
    /// Whether the brokers are in racks, of which one is lost before the clients start.
    pub(crate) has_racks: bool,
    /// Whether the brokers have a bucket, and the topics that are not compacted are tiered.
    pub(crate) is_tiered: bool,
    /// The longest delay of a request to a healthy store, and of its response.
    pub(crate) store_latency_max: Duration,
}

impl Settings {
    pub(crate) const RACKS: [&str; 3] = ["a", "b", "c"];

    /// The host prefix of the cluster that is a mirror first. Its bucket is the one that restores read.
    pub(crate) const STANDBY_PREFIX: &str = "b-";

    pub(crate) const BUCKET_URL: &str = "file:///bucket";

    /// Returns the settings of a single node with a prefix of its own, whose defaults would delete every record.
    pub(crate) fn for_restore(&self, host_prefix: &'static str) -> Self {
        let broker = [
            ("remote.log.storage.url", "file:///restored"),
            ("log.retention.ms", "1"),
            ("log.retention.bytes", "1"),
            ("log.retention.check.interval.ms", "1000"),
            ("log.initial.task.delay.ms", "0"),
            ("log.cleaner.dedupe.buffer.size", "2097152"),
            ("log.journal.bytes", "0"),
            ("offsets.topic.num.partitions", "1"),
        ];
        Self {
            host_prefix,
            controllers: 1,
            brokers: 1,
            is_tiered: true,
            tick: self.tick,
            broker: broker
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..Self::defaults()
        }
    }

    /// Draws all settings.
    pub(crate) fn draw() -> Self {
        Self::draw_with(if random::one_in(10) {
            &CLOSE_TIMING
        } else {
            &RELAXED_TIMING
        })
    }

    /// Draws the settings of a cluster that costs little to simulate.
    pub(crate) fn draw_small() -> Self {
        Self {
            controllers: random::pick(&[1, 1, 1, CONTROLLERS]),
            brokers: random::pick(&[3, 3, 3, 4]),
            tick: Duration::from_millis(random::pick(&[25, 50])),
            ..Self::draw_with(&RELAXED_TIMING)
        }
    }

    /// Draws the settings of a cheap cluster with small segments. In half of the seeds, the brokers'
    /// files keep records for a year instead of the default week.
    pub(crate) fn draw_for_disasters() -> Self {
        let mut settings = Self {
            controllers: random::pick(&[1, CONTROLLERS]),
            tick: Duration::from_millis(50),
            socket_buffer_bytes: 256 << 10,
            ..Self::draw_small()
        };
        let is_redrawn = |key: &str| DISASTER_BROKER_CHOICES.iter().any(|it| it.0 == key);
        settings.broker.retain(|(key, _)| !is_redrawn(key));
        settings.broker.extend(draw(DISASTER_BROKER_CHOICES));
        if random::one_in(2) {
            settings.broker.extend(draw(&[(FILE_RETENTION, &[8_760])]));
        }
        settings.topic.retain(|(key, _)| key != "segment.bytes");
        settings
            .topic
            .extend(draw(&[("segment.bytes", &[2 << 10])]));
        settings
    }

    /// Gives the cluster an id that it keeps when it loses all its disks.
    pub(crate) fn fix_cluster_id(&mut self) {
        self.controller
            .push(("cluster.id".to_owned(), "production".to_owned()));
    }

    /// Draws the settings of a standby without a bucket, on the same network as this cluster.
    pub(crate) fn draw_standby(&self) -> Self {
        Self {
            host_prefix: Self::STANDBY_PREFIX,
            controllers: 1,
            brokers: 3,
            network_latency_max: self.network_latency_max,
            store_latency_max: self.store_latency_max,
            ..Self::draw_for_disasters()
        }
    }

    /// Returns whether the brokers' files keep records for a year.
    pub(crate) fn has_long_retention(&self) -> bool {
        self.broker.iter().any(|(key, _)| key == FILE_RETENTION)
    }

    fn draw_with(timing: &Timing) -> Self {
        let session = draw(&[("broker.session.timeout.ms", timing.session_timeout_ms)]);
        let mut topic = draw(TOPIC_CHOICES);
        topic.push(("preallocate".to_owned(), random::one_in(2).to_string()));
        Self {
            has_two_dirs: random::one_in(3),
            prefers_journal: !random::one_in(3),
            heals: random::one_in(3),
            brokers: random::pick(&[3, 3, 4, 4, 5, 6]),
            tick: Duration::from_millis(random::pick(timing.tick_ms)),
            network_latency_max: Duration::from_millis(random::pick(&[0, 10, 30])),
            socket_buffer_bytes: random::pick(&[2 << 10, 64 << 10, 256 << 10]),
            disk_latency_max: Duration::from_millis(random::pick(&[2, 8, 25])),
            topic,
            broker: [draw(BROKER_CHOICES), draw(timing.broker), session.clone()].concat(),
            controller: [draw(CONTROLLER_CHOICES), draw(timing.controller), session].concat(),
            ..Self::defaults()
        }
    }

    /// Puts four or five brokers into three racks, and turns self-healing on.
    pub(crate) fn use_racks(&mut self) {
        self.has_racks = true;
        self.heals = true;
        self.brokers = self.brokers.clamp(4, 5);
        // Two directories would each count the free space of the disk that they share.
        self.has_two_dirs = false;
        self.socket_buffer_bytes = 256 << 10;
        // The journal alone would exceed the margin of these tiny disks.
        self.broker.retain(|(key, _)| key != "log.journal.bytes");
        self.broker
            .push(("log.journal.bytes".to_owned(), "0".to_owned()));
    }

    pub(crate) const fn rack_of(broker: u32) -> &'static str {
        Self::RACKS[(broker as usize - 1) % Self::RACKS.len()]
    }

    /// Gives the brokers a bucket, and draws the settings of their uploads.
    pub(crate) fn draw_bucket(&mut self) {
        self.store_latency_max = Duration::from_millis(random::pick(&[5, 50, 200]));
        self.broker.extend(draw(TIERED_BROKER_CHOICES));
        // The URL is only a label, because the brokers get the simulated store.
        let url = Self::BUCKET_URL.to_owned();
        self.broker.push(("remote.log.storage.url".to_owned(), url));
    }

    /// Turns tiered storage on, and draws its settings.
    pub(crate) fn draw_tiering(&mut self) {
        let property = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        self.is_tiered = true;
        self.draw_bucket();
        self.topic
            .retain(|(key, _)| TIERED_TOPIC_CHOICES.iter().all(|it| it.0 != key));
        self.topic.extend(draw(TIERED_TOPIC_CHOICES));
        self.topic.push(property("remote.storage.enable", "true"));
    }

    /// Returns the product's defaults, with a fast network and fast disks.
    pub(crate) const fn defaults() -> Self {
        Self {
            host_prefix: "",
            controllers: CONTROLLERS,
            brokers: 3,
            first_producer_id: 0,
            has_two_dirs: false,
            prefers_journal: false,
            heals: false,
            has_racks: false,
            is_tiered: false,
            store_latency_max: Duration::from_millis(1),
            tick: Duration::from_millis(5),
            network_latency_max: Duration::ZERO,
            socket_buffer_bytes: 4 << 20,
            disk_latency_max: Duration::from_millis(1),
            topic: Vec::new(),
            broker: Vec::new(),
            controller: Vec::new(),
        }
    }

    /// Returns how many entries a controller's log may hold: those since the last snapshot, those
    /// kept before it, and a batch that awaits its purge.
    pub(crate) fn metadata_entries_max(&self) -> u64 {
        let drawn = |key: &str| {
            let setting = self.controller.iter().find(|(name, _)| name == key);
            let value = setting.and_then(|(_, value)| value.parse::<u64>().ok());
            value.expect("every seed draws this setting")
        };
        2 * drawn("metadata.log.entries.between.snapshots") + drawn("metadata.log.entries.kept")
    }

    /// Returns the times in which a silent follower and a silent leader must have left the ISR.
    pub(crate) fn silence_limits(&self) -> (Duration, Duration) {
        let (heartbeat, poll) = (
            self.broker_duration("broker.heartbeat.interval.ms"),
            self.broker_duration("replica.fetch.wait.max.ms"),
        );
        let (second, step) = (
            Duration::from_secs(1),
            self.tick + self.network_latency_max + self.disk_latency_max,
        );
        let noticed = (poll + second).max(2 * heartbeat).max(2 * second);
        (second + 50 * step, noticed + heartbeat + 20 * step)
    }

    /// Returns the time in which a silent broker must have been fenced. It allows for one election, which renews all sessions.
    pub(crate) fn fencing_limit(&self) -> Duration {
        2 * self.broker_duration("broker.session.timeout.ms") + Duration::from_secs(5)
    }

    fn broker_duration(&self, key: &str) -> Duration {
        let setting = self.broker.iter().find(|(name, _)| name == key);
        let millis = setting.and_then(|(_, value)| value.parse().ok());
        Duration::from_millis(millis.expect("every seed draws this setting"))
    }

    /// Returns the configuration file of a controller.
    pub(super) fn controller_file(&self, id: u32) -> String {
        let prefix = self.host_prefix;
        let voter = |id| format!("{id}@{prefix}controller-{id}:{CONTROLLER_PORT}");
        let voters: Vec<String> = (1..=self.controllers).map(voter).collect();
        format!(
            "node.id={id}\n\
             allow_insecure=true\n\
             metadata.log.dir={LOG_DIR}\n\
             controller.quorum.voters={}\n{}",
            voters.join(","),
            lines(&self.controller)
        )
    }

    /// Returns the configuration file of a broker. The broker waits a day for the controllers,
    /// because a fault can keep them away for longer than the default.
    pub(super) fn broker_file(&self, id: u32) -> String {
        let prefix = self.host_prefix;
        let address = |id| format!("{prefix}controller-{id}:{CONTROLLER_PORT}");
        let controllers: Vec<String> = (1..=self.controllers).map(address).collect();
        let dirs = LOG_DIRS[..=usize::from(self.has_two_dirs)].join(",");
        let healing = if self.heals { "auto" } else { "suggest" };
        let mut properties = self.broker.clone();
        if self.has_racks {
            properties.push(("broker.rack".to_owned(), Self::rack_of(id).to_owned()));
        }
        format!(
            "node.id={id}\n\
             allow_insecure=true\n\
             log.dirs={dirs}\n\
             self.healing.mode={healing}\n\
             listeners.client={prefix}broker-{id}:{HTTP_PORT}\n\
             listeners.kafka={prefix}broker-{id}:{KAFKA_PORT}\n\
             listeners.inter_node={prefix}broker-{id}:{INTER_NODE_PORT}\n\
             advertised.listeners.client={prefix}broker-{id}:{HTTP_PORT}\n\
             advertised.listeners.kafka={prefix}broker-{id}:{KAFKA_PORT}\n\
             advertised.listeners.inter_node={prefix}broker-{id}:{INTER_NODE_PORT}\n\
             initial.broker.registration.timeout.ms=86400000\n\
             controller.quorum.bootstrap.servers={}\n{}",
            controllers.join(","),
            lines(&properties)
        )
    }
}

fn draw(choices: &[(&str, &[u64])]) -> Properties {
    let settings = choices.iter();
    let drawn = settings.map(|(key, values)| ((*key).to_owned(), random::pick(values).to_string()));
    drawn.collect()
}

fn lines(properties: &[(String, String)]) -> String {
    let lines = properties
        .iter()
        .map(|(key, value)| format!("{key}={value}"));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use trimaran_broker::server::config::BrokerConfig;
    use trimaran_controller::ControllerConfig;

    use super::*;

    #[test]
    fn nodes_accept_drawn_settings() {
        let parse = |file: String| trimaran_config::Settings::parse(&file, &[]).unwrap();
        for round in 0..200 {
            let mut settings = match round % 3 {
                0 => Settings::draw_for_disasters(),
                _ => Settings::draw(),
            };
            if round % 2 == 0 {
                settings.draw_tiering();
            }
            BrokerConfig::from_settings(parse(settings.broker_file(1))).unwrap();
            ControllerConfig::from_settings(parse(settings.controller_file(1))).unwrap();
        }
    }
}
