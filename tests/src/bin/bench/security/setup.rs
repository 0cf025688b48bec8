//! Starts the clusters of the security part, with their topics and their user.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName};

use super::acls;

/// The user who sends the load. It owns the topics through the ACL [`acls::of_user`].
pub(super) const USER: &str = "team-250-app";
pub(super) const PASSWORD: &str = "benchmark-password";
/// The topic that receives the produce requests.
pub(super) const WRITTEN_TOPIC: &str = "team-250.orders.created";
/// The topic that is read. Each partition has a batch of one record, and then one of about 1 MiB.
pub(super) const READ_TOPIC: &str = "team-250.orders.shipped";
pub(super) const PARTITIONS: u32 = 6;

const TOPIC_CONFIGS: [(&str, &str); 6] = [
    ("flush.messages", "9223372036854775807"),
    ("preallocate", "false"),
    // The Kafka batches have a fixed timestamp far in the past.
    ("retention.ms", "-1"),
    // These bound the memory that the logs use.
    ("segment.bytes", "16777216"),
    ("retention.bytes", "16777216"),
    ("file.delete.delay.ms", "0"),
];
/// A read from a log's cache ends after one large batch, so a large read needs a single batch.
const LARGE_BATCH_RECORDS: usize = 1_000;
const ISR_TIMEOUT: Duration = Duration::from_secs(30);

fn spec(brokers: u32) -> ClusterSpec {
    ClusterSpec::for_benchmark(brokers, brokers)
        .broker_setting("log.retention.check.interval.ms", 200)
}

/// Starts `brokers` brokers and as many controllers, without any security.
pub(super) async fn start_plain(brokers: u32) -> Result<Cluster> {
    let cluster = Cluster::start(&spec(brokers)).await?;
    create_topics(&cluster, brokers).await?;
    Ok(cluster)
}

/// Starts `brokers` brokers and as many controllers, with TLS, logins and one enforced ACL.
pub(super) async fn start_secure(brokers: u32) -> Result<Cluster> {
    let cluster = Cluster::start(&spec(brokers).secure()).await?;
    create_topics(&cluster, brokers).await?;
    let http = cluster.http_as(&cluster.create_user(USER, PASSWORD).await?)?;
    let url = cluster.url(cluster.node(NodeName::Broker(1))?.address(), "/v1/whoami");
    let caller: Value = http.get(url).send().await?.json().await?;
    let is_checked = caller["super_user"] == false && caller["mode"] == "enforce";
    ensure!(is_checked, "the ACLs do not apply to the user: {caller}");
    acls::replace(&cluster, &[acls::of_user()]).await?;
    Ok(cluster)
}

/// Starts one broker without ACLs. Its HTTPS listener at `open_address` needs no login, and is
/// otherwise the same as its first one.
pub(super) async fn start_with_open_listener(open_address: &str) -> Result<Cluster> {
    let spec = spec(1)
        .secure()
        .broker_setting("authorizer.mode", "off")
        .broker_setting("listener.security.protocol.map", "OPEN:HTTPS")
        .broker_setting("listener.name.open.http.authentication", "none")
        .broker_setting("listener.name.open.ssl.client.auth", "requested");
    let cluster = Cluster::start_with_data(&spec, |cluster| {
        let broker = cluster.node(NodeName::Broker(1))?;
        let (http, kafka) = (broker.address(), broker.kafka_address());
        broker.unset("listeners.client")?;
        broker.unset("listeners.kafka")?;
        let listeners = format!("HTTPS://{http},OPEN://{open_address},SASL_SSL://{kafka}");
        broker.set("listeners", listeners)
    })
    .await?;
    create_topics(&cluster, 1).await?;
    cluster.create_user(USER, PASSWORD).await?;
    Ok(cluster)
}

/// Creates both topics. Writing to every partition also shows that its leader is serving.
async fn create_topics(cluster: &Cluster, replicas: u32) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    for topic in [WRITTEN_TOPIC, READ_TOPIC] {
        admin
            .create_topic(topic, PARTITIONS, replicas, &TOPIC_CONFIGS)
            .await?;
        admin.wait_for_full_isr(topic, ISR_TIMEOUT).await?;
        for partition in 0..PARTITIONS {
            append(cluster, topic, partition, 1).await?;
        }
    }
    for partition in 0..PARTITIONS {
        append(cluster, READ_TOPIC, partition, LARGE_BATCH_RECORDS).await?;
    }
    Ok(())
}

/// Appends one batch of JSON values of 1 KiB each.
async fn append(cluster: &Cluster, topic: &str, partition: u32, records: usize) -> Result<()> {
    let body = json!({ "records": vec![json!({ "value": "x".repeat(1_024) }); records] });
    let path = format!("/topics/{topic}/partitions/{partition}");
    let url = cluster.url(cluster.node(NodeName::Broker(1))?.address(), &path);
    let request = cluster.http().post(url).body(body.to_string());
    let request = request.header("content-type", "application/vnd.kafka.json.v2+json");
    request.send().await?.error_for_status()?;
    Ok(())
}
