//! Consumers that name their rack read from the replica in that rack (KIP-392), and return to the
//! leader when that replica cannot serve them.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::protocol::StrBytes;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, configured_scenario, has_kcat};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "near";
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

fn rack_aware_cluster() -> ClusterSpec {
    ClusterSpec::new(1, 3).broker_setting("replica.selector.class", RACK_AWARE)
}

fn rack_of(broker: u32) -> String {
    format!("rack-{broker}")
}

fn set_racks(cluster: &Cluster) -> Result<()> {
    for broker in 1..=3 {
        let node = cluster.node(NodeName::Broker(broker))?;
        node.set("broker.rack", rack_of(broker))?;
    }
    Ok(())
}

/// What a fetch returned for the partition.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Records,
    Empty,
    Redirect(u32),
}

/// A consumer of the only partition, which sends each fetch to a broker that the test chooses.
struct Consumer<'a> {
    cluster: &'a Cluster,
    rack: String,
    wait_ms: i32,
}

impl<'a> Consumer<'a> {
    fn new(cluster: &'a Cluster, rack: &str) -> Self {
        Self {
            cluster,
            rack: rack.to_owned(),
            wait_ms: 0,
        }
    }

    async fn fetch(&self, broker: u32, offset: i64) -> Result<Outcome> {
        let partition = FetchPartition::default()
            .with_fetch_offset(offset)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default()
            .with_topic(StrBytes::from_static_str(TOPIC).into())
            .with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_rack_id(StrBytes::from_string(self.rack.clone()))
            .with_min_bytes(1)
            .with_max_wait_ms(self.wait_ms)
            .with_topics(vec![topic]);
        let mut connection = connect(self.cluster, broker).await?;
        let response = connection.call(11, &request).await?;
        let topic = response.responses.first().context("no topic")?;
        let partition = topic.partitions.first().context("no partition")?;
        ensure!(partition.error_code == 0, "{partition:?}");
        let has_records = partition.records.as_ref().is_some_and(|it| !it.is_empty());
        match u32::try_from(partition.preferred_read_replica.0) {
            Ok(replica) => {
                ensure!(!has_records, "a redirect has records: {partition:?}");
                Ok(Outcome::Redirect(replica))
            }
            Err(_) if has_records => Ok(Outcome::Records),
            Err(_) => Ok(Outcome::Empty),
        }
    }

    async fn expect(&self, broker: u32, offset: i64, expected: Outcome) -> Result<()> {
        let (outcome, rack) = (self.fetch(broker, offset).await?, &self.rack);
        ensure!(
            outcome == expected,
            "broker {broker}, offset {offset}, rack '{rack}': {outcome:?} instead of {expected:?}"
        );
        Ok(())
    }

    async fn wait_for(&self, broker: u32, offset: i64, expected: Outcome) -> Result<()> {
        let what = format!("{expected:?} from broker {broker} at offset {offset}");
        until(&what, TIMEOUT, async || {
            let outcome = self.fetch(broker, offset).await?;
            ensure!(outcome == expected, "{outcome:?}");
            Ok(Some(()))
        })
        .await
    }
}

async fn connect(cluster: &Cluster, broker: u32) -> Result<KafkaConnection> {
    KafkaConnection::open(cluster.node(NodeName::Broker(broker))?.kafka_address()).await
}

async fn produce(cluster: &Cluster, leader: u32) -> Result<()> {
    let mut connection = connect(cluster, leader).await?;
    connection.produce(TOPIC, b"record").await.map(drop)
}

/// Creates the topic with one record, and returns its leader and one of its followers.
async fn create_topic(cluster: &Cluster) -> Result<(u32, u32)> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 3, &[]).await?;
    let partition = admin.partition(TOPIC, 0).await?;
    let leader = partition.leader.context("no leader")?.0;
    produce(cluster, leader).await?;
    Ok((leader, leader % 3 + 1))
}

#[test]
fn consumers_read_from_the_replica_in_their_rack() {
    // A follower's long poll outlasts a consumer's, so the consumer gets a record only if the leader
    // sends the new high watermark without waiting for the end of that poll.
    let spec = rack_aware_cluster().broker_setting("replica.fetch.wait.max.ms", 60_000);
    configured_scenario(&spec, set_racks, async |cluster| {
        let cluster = &*cluster;
        let (leader, follower) = create_topic(cluster).await?;
        let mut near = Consumer::new(cluster, &rack_of(follower));
        near.wait_ms = 15_000;
        near.wait_for(leader, 0, Outcome::Redirect(follower))
            .await?;
        for rack in ["", "elsewhere", rack_of(leader).as_str()] {
            let other = Consumer::new(cluster, rack);
            other.expect(leader, 0, Outcome::Records).await?;
        }
        near.expect(follower, 0, Outcome::Records).await?;
        for offset in 1..=5 {
            let consume = near.expect(follower, offset, Outcome::Records);
            tokio::try_join!(consume, produce(cluster, leader))?;
        }
        // Only the leader may report an offset as out of range.
        near.expect(follower, 99, Outcome::Redirect(leader)).await?;
        let error = near.fetch(leader, 99).await.err().context("no error")?;
        ensure!(error.to_string().contains("error_code: 1,"), "{error}");
        check_kcat(cluster, follower)
    });
}

/// Checks that kcat receives all six records from the broker in its rack.
fn check_kcat(cluster: &Cluster, broker: u32) -> Result<()> {
    if !has_kcat() {
        return Ok(());
    }
    let output = Command::new("timeout")
        .args(["60", "kcat", "-C", "-J", "-e", "-t", TOPIC])
        .args(["-b", cluster.bootstrap_servers().as_str()])
        .args(["-X", format!("client.rack={}", rack_of(broker)).as_str()])
        .output()?;
    let records = String::from_utf8_lossy(&output.stdout);
    let from_broker = records.matches(&format!("\"broker\":{broker},")).count();
    ensure!(output.status.success() && from_broker == 6, "{output:?}");
    Ok(())
}

#[test]
fn disconnected_follower_returns_its_consumers_to_the_leader() {
    let spec = rack_aware_cluster().with_links();
    let spec = spec.broker_setting("replica.lag.time.max.ms", 3_000);
    configured_scenario(&spec, set_racks, async |cluster| {
        let cluster = &*cluster;
        let (leader, follower) = create_topic(cluster).await?;
        let near = Consumer::new(cluster, &rack_of(follower));
        near.wait_for(leader, 0, Outcome::Redirect(follower))
            .await?;
        near.wait_for(follower, 0, Outcome::Records).await?;

        // The partition is idle, so the follower does not lag. Both sides must notice the cut.
        let sides = ([NodeName::Broker(leader)], [NodeName::Broker(follower)]);
        cluster.cut(&sides.0, &sides.1)?;
        near.wait_for(follower, 1, Outcome::Redirect(leader))
            .await?;
        near.wait_for(leader, 1, Outcome::Empty).await?;

        // The next record removes the follower from the ISR, after which it serves no records.
        produce(cluster, leader).await?;
        near.wait_for(follower, 0, Outcome::Redirect(leader))
            .await?;
        near.expect(follower, 2, Outcome::Redirect(leader)).await?;
        near.expect(leader, 1, Outcome::Records).await?;

        cluster.heal(&sides.0, &sides.1)?;
        near.wait_for(leader, 1, Outcome::Redirect(follower))
            .await?;
        near.wait_for(follower, 1, Outcome::Records).await?;
        near.wait_for(follower, 2, Outcome::Empty).await
    });
}

#[test]
fn leader_serves_every_rack_without_the_selector() {
    configured_scenario(&ClusterSpec::new(1, 3), set_racks, async |cluster| {
        let cluster = &*cluster;
        let (leader, follower) = create_topic(cluster).await?;
        let near = Consumer::new(cluster, &rack_of(follower));
        near.expect(leader, 0, Outcome::Records).await
    });
}
