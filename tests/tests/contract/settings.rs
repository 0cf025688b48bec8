//! Checks that released node and topic settings are still accepted.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, find_binary, scenario};

const CONTROLLER: &[&str] = &[
    "node.id=1",
    "controller.quorum.voters=1@127.0.0.1:9093",
    "metadata.log.dir=/var/lib/trimaran/controller-1",
    "listeners=127.0.0.1:9093",
    "listeners=CONTROLLER://127.0.0.1:9093",
    "cluster.id=dUyufe-ETwafW0u2TPMV2Q",
    "controller.quorum.heartbeat.interval.ms=100",
    "controller.quorum.election.timeout.ms=1000",
    "broker.session.timeout.ms=9000",
    "controller.request.timeout.ms=10000",
    "metadata.log.entries.between.snapshots=1000",
    "metadata.log.entries.kept=1000",
    "metadata.feed.cache.bytes=1048576",
    "auto.leader.rebalance.enable=false",
    "leader.imbalance.check.interval.seconds=60",
    "process.roles=controller",
    "allow_insecure=true",
];

const BROKER: &[&str] = &[
    "node.id=1",
    "log.dirs=/var/lib/trimaran/a,/var/lib/trimaran/b",
    "controller.quorum.bootstrap.servers=127.0.0.1:9093,127.0.0.1:9094",
    "broker.rack=a",
    "listeners.client=127.0.0.1:8082",
    "listeners.inter_node=127.0.0.1:8083",
    "advertised.listeners.client=broker-1.example:8082",
    "advertised.listeners.inter_node=broker-1.example:8083",
    "max.connections=100",
    "broker.heartbeat.interval.ms=500",
    "broker.session.timeout.ms=9000",
    "initial.broker.registration.timeout.ms=30000",
    "controlled.shutdown.timeout.ms=10000",
    "replica.lag.time.max.ms=30000",
    "replica.lag.bytes.max=1048576",
    "replica.fetch.wait.max.ms=100",
    "num.network.threads=2",
    "queued.append.max.bytes=33554432",
    "queued.max.request.bytes=33554432",
    "queued.max.response.bytes=33554432",
    "request.timeout.ms=10000",
    "rest.compat=strimzi",
    "consumer.instance.timeout.ms=60000",
    "offsets.topic.num.partitions=50",
    "offsets.topic.replication.factor=3",
    "offsets.topic.segment.bytes=104857600",
    "offsets.retention.minutes=10080",
    "log.cleaner.enable=false",
    "log.cleaner.threads=2",
    "log.cleaner.dedupe.buffer.size=33554432",
    "log.cleaner.io.buffer.size=1048576",
    "log.cleaner.io.max.bytes.per.second=1048576",
    "log.cleaner.backoff.ms=1000",
    "log.scrub.interval.ms=86400000",
    "log.scrub.io.max.bytes.per.second=0",
    "producer.id.expiration.ms=3600000",
    "log.retention.check.interval.ms=60000",
    "log.initial.task.delay.ms=1000",
    "log.journal.bytes=0",
    "num.recovery.threads.per.data.dir=2",
    "num.partitions=3",
    "default.replication.factor=2",
    "logging.level=warn,trimaran_broker=debug",
    "logging.format=json",
    "listeners.kafka=127.0.0.1:9092",
    "advertised.listeners.kafka=broker-1.example:9092",
    "advertised.listeners=PLAINTEXT://broker-1.example:9092",
    "process.roles=broker",
    "broker.id=1",
    "auto.create.topics.enable=false",
    "group.consumer.heartbeat.interval.ms=1000",
    "group.consumer.session.timeout.ms=30000",
    "group.initial.rebalance.delay.ms=0",
    "group.min.session.timeout.ms=1000",
    "group.max.session.timeout.ms=600000",
    "group.max.size=100",
    "transaction.max.timeout.ms=60000",
    "transaction.state.log.num.partitions=10",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.segment.bytes=1048576",
    "transactional.id.expiration.ms=3600000",
    "transaction.state.log.min.isr=1",
    "cluster.id=MkU3OEVBNTcwNTJENDM2Qk",
    "log.retention.hours=168",
    "log.retention.ms=-1",
    "log.retention.bytes=-1",
    "log.flush.interval.messages=9223372036854775807",
    "min.insync.replicas=2",
    "allow_insecure=true",
];

const TOPIC: &[(&str, &str)] = &[
    ("cleanup.policy", "delete,compact"),
    ("compression.gzip.level", "9"),
    ("compression.type", "gzip"),
    ("compression.zstd.level", "-7"),
    ("delete.retention.ms", "1000"),
    ("file.delete.delay.ms", "1000"),
    ("flush.messages", "10"),
    ("flush.ms", "1000"),
    ("index.interval.bytes", "1024"),
    ("max.compaction.lag.ms", "3600000"),
    ("max.message.bytes", "1048588"),
    ("message.timestamp.after.max.ms", "60000"),
    ("message.timestamp.before.max.ms", "60000"),
    ("message.timestamp.type", "LogAppendTime"),
    ("min.cleanable.dirty.ratio", "0.25"),
    ("min.compaction.lag.ms", "1000"),
    ("min.insync.replicas", "1"),
    ("preallocate", "false"),
    ("retention.bytes", "1073741824"),
    ("retention.ms", "-1"),
    ("segment.bytes", "1048576"),
    ("segment.index.bytes", "1048576"),
    ("segment.jitter.ms", "10"),
    ("segment.ms", "3600000"),
    ("unclean.leader.election.enable", "false"),
];

#[test]
fn node_settings_are_still_accepted() {
    let cluster = Cluster::prepare(&ClusterSpec::new(1, 1)).unwrap();
    let mut errors = Vec::new();
    for (name, settings) in [
        (NodeName::Controller(1), CONTROLLER),
        (NodeName::Broker(1), BROKER),
    ] {
        let program = find_binary(name.program()).unwrap();
        for setting in settings {
            let mut check = Command::new(&program);
            check
                .arg("--config")
                .arg(cluster.node(name).unwrap().config_path());
            let checked = check
                .args(["--check-config", "--set", setting])
                .output()
                .unwrap();
            if !checked.status.success() {
                let stderr = String::from_utf8_lossy(&checked.stderr);
                errors.push(format!(
                    "{} rejects {setting}: {}",
                    name.program(),
                    stderr.trim()
                ));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
fn topic_settings_are_still_accepted_and_returned() {
    scenario(&ClusterSpec::new(1, 1), create_and_compare);
}

async fn create_and_compare(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("orders", 1, 1, TOPIC).await?;
    let response = rest.get("/topics/orders").await?;
    let configs = response
        .body
        .get("configs")
        .context("the response has no configs")?;
    for (name, value) in TOPIC {
        let actual = configs.get(name).and_then(Value::as_str);
        ensure!(
            actual == Some(*value),
            "{name} was set to {value} and is {actual:?}"
        );
    }
    Ok(())
}
