//! [`Settings`]: the size and the configuration of a cluster, drawn from the seed or at defaults.

use std::time::Duration;

use super::{CONTROLLER_PORT, CONTROLLERS, HTTP_PORT, INTER_NODE_PORT, KAFKA_PORT, LOG_DIR};
use crate::runtime::random;

/// The values from which a seed chooses each broker setting.
const BROKER_CHOICES: &[(&str, &[u64])] = &[
    ("broker.heartbeat.interval.ms", &[100, 250, 500]),
    ("replica.lag.time.max.ms", &[2_000, 5_000, 20_000]),
    ("replica.fetch.wait.max.ms", &[200, 500]),
    ("request.timeout.ms", &[3_000, 10_000, 30_000]),
    ("controlled.shutdown.timeout.ms", &[1_000, 10_000, 30_000]),
    ("num.recovery.threads.per.data.dir", &[1, 8]),
    ("log.journal.bytes", &[0, 1 << 20, 1 << 20]),
    ("log.initial.task.delay.ms", &[0, 5_000]),
    ("log.retention.check.interval.ms", &[1_000, 10_000]),
    ("log.cleaner.backoff.ms", &[500, 5_000]),
    ("log.cleaner.threads", &[1, 2]),
    ("log.cleaner.dedupe.buffer.size", &[2 << 20]),
    ("log.scrub.interval.ms", &[20_000, 60_000]),
    ("offsets.topic.num.partitions", &[1, 3]),
    ("transaction.state.log.num.partitions", &[1, 3]),
    ("group.consumer.session.timeout.ms", &[6_000, 12_000]),
    ("group.consumer.heartbeat.interval.ms", &[1_000, 2_000]),
];

/// The values from which a seed chooses each controller setting.
const CONTROLLER_CHOICES: &[(&str, &[u64])] = &[
    ("controller.quorum.election.timeout.ms", &[400, 1_000]),
    ("controller.request.timeout.ms", &[3_000, 30_000]),
    ("leader.imbalance.check.interval.seconds", &[5, 30, 300]),
    ("metadata.log.entries.between.snapshots", &[10, 50, 20_000]),
    ("metadata.log.entries.kept", &[0, 20, 20_000]),
    ("metadata.feed.cache.bytes", &[64 << 10, 32 << 20]),
];

/// The values from which a seed chooses each topic setting.
const TOPIC_CHOICES: &[(&str, &[u64])] = &[
    ("min.insync.replicas", &[2]),
    ("segment.bytes", &[2 << 10, 8 << 10, 1 << 20]),
    ("segment.ms", &[10_000, 60_000, 604_800_000]),
    ("index.interval.bytes", &[64, 4_096]),
    ("file.delete.delay.ms", &[0, 1_000, 60_000]),
];

/// Keys with their values.
type Properties = Vec<(String, String)>;

/// Everything that distinguishes one cluster from another.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) brokers: u32,
    /// The longest delay of a packet on a healthy link.
    pub(crate) network_latency_max: Duration,
    pub(crate) socket_buffer_bytes: usize,
    /// The longest delay of a healthy disk.
    pub(crate) disk_latency_max: Duration,
    /// The settings with which the clients create topics.
    pub(crate) topic: Properties,
    broker: Properties,
    controller: Properties,
}

impl Settings {
    /// Draws all settings.
    pub(crate) fn draw() -> Self {
        let session = draw(&[("broker.session.timeout.ms", &[2_000, 4_000, 9_000])]);
        let mut topic = draw(TOPIC_CHOICES);
        topic.push(("preallocate".to_owned(), random::one_in(2).to_string()));
        Self {
            brokers: random::pick(&[3, 3, 4, 4, 5, 6]),
            network_latency_max: Duration::from_millis(random::pick(&[0, 10, 30])),
            socket_buffer_bytes: random::pick(&[2 << 10, 64 << 10, 256 << 10]),
            disk_latency_max: Duration::from_millis(random::pick(&[2, 8, 25])),
            topic,
            broker: [draw(BROKER_CHOICES), session.clone()].concat(),
            controller: [draw(CONTROLLER_CHOICES), session].concat(),
        }
    }

    /// Returns the product's defaults, with a fast network and fast disks.
    pub(crate) const fn defaults(brokers: u32) -> Self {
        Self {
            brokers,
            network_latency_max: Duration::ZERO,
            socket_buffer_bytes: 4 << 20,
            disk_latency_max: Duration::from_millis(1),
            topic: Vec::new(),
            broker: Vec::new(),
            controller: Vec::new(),
        }
    }

    /// Returns the configuration file of a controller.
    pub(super) fn controller_file(&self, id: u32) -> String {
        let voter = |id| format!("{id}@controller-{id}:{CONTROLLER_PORT}");
        let voters: Vec<String> = (1..=CONTROLLERS).map(voter).collect();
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
        let address = |id| format!("controller-{id}:{CONTROLLER_PORT}");
        let controllers: Vec<String> = (1..=CONTROLLERS).map(address).collect();
        format!(
            "node.id={id}\n\
             allow_insecure=true\n\
             log.dirs={LOG_DIR}\n\
             listeners.client=broker-{id}:{HTTP_PORT}\n\
             listeners.kafka=broker-{id}:{KAFKA_PORT}\n\
             listeners.inter_node=broker-{id}:{INTER_NODE_PORT}\n\
             advertised.listeners.client=broker-{id}:{HTTP_PORT}\n\
             advertised.listeners.kafka=broker-{id}:{KAFKA_PORT}\n\
             advertised.listeners.inter_node=broker-{id}:{INTER_NODE_PORT}\n\
             initial.broker.registration.timeout.ms=86400000\n\
             controller.quorum.bootstrap.servers={}\n{}",
            controllers.join(","),
            lines(&self.broker)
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
        for _ in 0..200 {
            let settings = Settings::draw();
            BrokerConfig::from_settings(parse(settings.broker_file(1))).unwrap();
            ControllerConfig::from_settings(parse(settings.controller_file(1))).unwrap();
        }
    }
}
