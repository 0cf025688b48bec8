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

/// A member, its epoch, and what it holds.
struct Member {
    group: StrBytes,
    id: StrBytes,
    epoch: i32,
    held: Vec<TopicPartitions>,
}

/// Members whose groups one broker coordinates.
struct MemberPool {
    connection: KafkaConnection,
    members: Vec<Member>,
}

pub(super) async fn measure(options: &Options, cluster: &Cluster) -> Result<Vec<Figure>> {
    let length = options.row_duration().max(INTERVAL);
    let (began, cpu) = (Instant::now(), cpu_seconds(cluster)?);
    sleep(length).await;
    let idle = (cpu_seconds(cluster)? - cpu) / began.elapsed().as_secs_f64() * 100.0;
    let before = memory(cluster)?;

    let groups = options.idle_groups();
    let mut crowds = crowds(cluster, groups).await?;
    // Earlier members must revoke partitions for later ones.
    for _ in 0..MEMBERS {
        crowds = heartbeat_all(crowds, Duration::ZERO).await?;
    }
    let (began, cpu) = (Instant::now(), cpu_seconds(cluster)?);
    let mut rounds = 0.0;
    while began.elapsed() < length {
        crowds = heartbeat_all(crowds, INTERVAL).await?;
        rounds += 1.0;
    }
    let busy = (cpu_seconds(cluster)? - cpu) / began.elapsed().as_secs_f64() * 100.0;
    let beats: usize = crowds.iter().map(|crowd| crowd.members.len()).sum();
    let beats = f64::from(u32::try_from(beats)?) * rounds / began.elapsed().as_secs_f64();

    let of = format!("{groups} groups of {MEMBERS} idle members");
    Ok(vec![
        (format!("{of}: heartbeats"), beats, "/s"),
        (format!("{of}: processor time"), busy, "% of a core"),
        (format!("{of}: the same without them"), idle, "% of a core"),
        (
            format!("{of}: memory of three brokers"),
            memory(cluster)? - before,
            "MiB",
        ),
    ])
}

fn memory(cluster: &Cluster) -> Result<f64> {
    let brokers = cluster.names().into_iter();
    let brokers = brokers.filter(|name| matches!(name, NodeName::Broker(_)));
    brokers.map(|broker| resident_mib(cluster, broker)).sum()
}

/// All members, by the brokers that coordinate their groups.
async fn crowds(cluster: &Cluster, groups: usize) -> Result<Vec<MemberPool>> {
    let names: Vec<StrBytes> = (0..groups)
        .map(|group| StrBytes::from_string(format!("idle-{group}")))
        .collect();
    let mut any = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let request = FindCoordinatorRequest::default().with_coordinator_keys(names);
    let mut at: BTreeMap<String, MemberPool> = BTreeMap::new();
    for found in any.call(4, &request).await?.coordinators {
        ensure!(found.error_code == 0, "no coordinator: {found:?}");
        let address = format!("{}:{}", found.host.as_str(), found.port);
        if !at.contains_key(&address) {
            let connection = KafkaConnection::open(&address).await?;
            let members = Vec::new();
            at.insert(
                address.clone(),
                MemberPool {
                    connection,
                    members,
                },
            );
        }
        let crowd = at.get_mut(&address).context("it was just put there")?;
        crowd.members.extend((0..MEMBERS).map(|number| Member {
            group: found.key.clone(),
            id: StrBytes::from_string(format!("member-{number}")),
            epoch: 0,
            held: Vec::new(),
        }));
    }
    Ok(at.into_values().collect())
}

/// One heartbeat of each member, spread over `length`.
async fn heartbeat_all(crowds: Vec<MemberPool>, length: Duration) -> Result<Vec<MemberPool>> {
    let mut living = JoinSet::new();
    for crowd in crowds {
        living.spawn(crowd.send_heartbeats(length));
    }
    let mut crowds = Vec::new();
    while let Some(lived) = living.join_next().await {
        crowds.push(lived.context("a member panicked")??);
    }
    Ok(crowds)
}

impl MemberPool {
    async fn send_heartbeats(mut self, length: Duration) -> Result<Self> {
        let began = Instant::now();
        let count = u32::try_from(self.members.len().max(1))?;
        for (place, member) in (0..).zip(&mut self.members) {
            sleep_until(began + length / count * place).await;
            member.send_heartbeat(&mut self.connection).await?;
        }
        sleep_until(began + length).await;
        Ok(self)
    }
}

impl Member {
    async fn send_heartbeat(&mut self, connection: &mut KafkaConnection) -> Result<()> {
        let mut request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(self.group.clone().into())
            .with_member_id(self.id.clone())
            .with_member_epoch(self.epoch)
            .with_topic_partitions(Some(self.held.clone()));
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
            let held = assignment.topic_partitions.into_iter().map(|topic| {
                TopicPartitions::default()
                    .with_topic_id(topic.topic_id)
                    .with_partitions(topic.partitions)
            });
            self.held = held.collect();
        }
        Ok(())
    }
}
