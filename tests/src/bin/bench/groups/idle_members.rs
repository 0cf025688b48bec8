//! Measures the cost of idle members that only send ConsumerGroupHeartbeat requests.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, FindCoordinatorRequest};
use kafka_protocol::protocol::StrBytes;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, NodeName};

use super::Figure;
use crate::options::Options;
use crate::resources::{cpu_seconds, resident_mib};

const TOPIC: &str = "few";
const MEMBERS: usize = 10;
/// The heartbeat interval that brokers request once an assignment is stable.
const INTERVAL: Duration = Duration::from_secs(5);

/// A group member with its epoch and assigned partitions.
struct Member {
    group: StrBytes,
    id: StrBytes,
    epoch: i32,
    owned_partitions: Vec<TopicPartitions>,
}

/// Members of groups that share one coordinator.
struct MemberPool {
    connection: KafkaConnection,
    members: Vec<Member>,
}

pub(super) async fn measure(options: &Options, cluster: &Cluster) -> Result<Vec<Figure>> {
    let duration = options.row_duration().max(INTERVAL);
    let (start, cpu) = (Instant::now(), cpu_seconds(cluster)?);
    sleep(duration).await;
    let idle = (cpu_seconds(cluster)? - cpu) / start.elapsed().as_secs_f64() * 100.0;
    let memory_before = broker_memory_mib(cluster)?;

    let groups = options.idle_groups();
    let mut pools = pools(cluster, groups).await?;
    // Earlier members must revoke partitions for later ones.
    for _ in 0..MEMBERS {
        pools = heartbeat_all(pools, Duration::ZERO).await?;
    }
    let (start, cpu) = (Instant::now(), cpu_seconds(cluster)?);
    let mut rounds = 0.0;
    while start.elapsed() < duration {
        pools = heartbeat_all(pools, INTERVAL).await?;
        rounds += 1.0;
    }
    let busy = (cpu_seconds(cluster)? - cpu) / start.elapsed().as_secs_f64() * 100.0;
    let heartbeats: usize = pools.iter().map(|pool| pool.members.len()).sum();
    let heartbeats = f64::from(u32::try_from(heartbeats)?) * rounds / start.elapsed().as_secs_f64();

    let label = format!("{groups} groups of {MEMBERS} idle members");
    Ok(vec![
        (format!("{label}: heartbeats"), heartbeats, "/s"),
        (format!("{label}: processor time"), busy, "% of a core"),
        (
            format!("{label}: processor time without the members"),
            idle,
            "% of a core",
        ),
        (
            format!("{label}: memory of three brokers"),
            broker_memory_mib(cluster)? - memory_before,
            "MiB",
        ),
    ])
}

fn broker_memory_mib(cluster: &Cluster) -> Result<f64> {
    let brokers = cluster.names().into_iter();
    let brokers = brokers.filter(|name| matches!(name, NodeName::Broker(_)));
    brokers.map(|broker| resident_mib(cluster, broker)).sum()
}

/// Creates all members, pooled by the broker that coordinates their groups.
async fn pools(cluster: &Cluster, groups: usize) -> Result<Vec<MemberPool>> {
    let names: Vec<StrBytes> = (0..groups)
        .map(|group| StrBytes::from_string(format!("idle-{group}")))
        .collect();
    let mut bootstrap = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let request = FindCoordinatorRequest::default().with_coordinator_keys(names);
    let mut pools_by_address: BTreeMap<String, MemberPool> = BTreeMap::new();
    for coordinator in bootstrap.call(4, &request).await?.coordinators {
        ensure!(
            coordinator.error_code == 0,
            "no coordinator: {coordinator:?}"
        );
        let address = format!("{}:{}", coordinator.host.as_str(), coordinator.port);
        if !pools_by_address.contains_key(&address) {
            let connection = KafkaConnection::open(&address).await?;
            let members = Vec::new();
            pools_by_address.insert(
                address.clone(),
                MemberPool {
                    connection,
                    members,
                },
            );
        }
        let pool = pools_by_address
            .get_mut(&address)
            .context("the pool was inserted above")?;
        pool.members.extend((0..MEMBERS).map(|number| Member {
            group: coordinator.key.clone(),
            id: StrBytes::from_string(format!("member-{number}")),
            epoch: 0,
            owned_partitions: Vec::new(),
        }));
    }
    Ok(pools_by_address.into_values().collect())
}

/// Sends one heartbeat for each member, spread evenly over `duration`.
async fn heartbeat_all(pools: Vec<MemberPool>, duration: Duration) -> Result<Vec<MemberPool>> {
    let mut tasks = JoinSet::new();
    for pool in pools {
        tasks.spawn(pool.send_heartbeats(duration));
    }
    let mut pools = Vec::new();
    while let Some(result) = tasks.join_next().await {
        pools.push(result.context("a member panicked")??);
    }
    Ok(pools)
}

impl MemberPool {
    async fn send_heartbeats(mut self, duration: Duration) -> Result<Self> {
        let start = Instant::now();
        let count = u32::try_from(self.members.len().max(1))?;
        for (position, member) in (0..).zip(&mut self.members) {
            sleep_until(start + duration / count * position).await;
            member.send_heartbeat(&mut self.connection).await?;
        }
        sleep_until(start + duration).await;
        Ok(self)
    }
}

impl Member {
    async fn send_heartbeat(&mut self, connection: &mut KafkaConnection) -> Result<()> {
        let mut request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.group.clone().into())
            .with_member_id(self.id.clone())
            .with_member_epoch(self.epoch)
            .with_topic_partitions(Some(self.owned_partitions.clone()));
        if self.epoch == 0 {
            let topic = StrBytes::from_static_str(TOPIC).into();
            request = request
                .with_rebalance_timeout_ms(60_000)
                .with_subscribed_topic_names(Some(vec![topic]));
        }
        let response = connection.call(1, &request).await?;
        ensure!(response.error_code == 0, "{response:?}");
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            let owned_partitions = assignment.topic_partitions.into_iter().map(|topic| {
                TopicPartitions::default()
                    .with_topic_id(topic.topic_id)
                    .with_partitions(topic.partitions)
            });
            self.owned_partitions = owned_partitions.collect();
        }
        Ok(())
    }
}
