//! [`Probe`]: writes to every partition of its own topic every few seconds, and checks that the writes
//! succeed when they should and that `/v1/health` agrees with their results.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::task::spawn_local;
use tokio::time::sleep;
use trimaran_api::paths;
use trimaran_types::{BrokerId, PartitionIndex};

use super::wait_for;
use crate::cluster::{Cluster, Node};
use crate::runtime::{Violation, elapsed, random, violation};

pub(crate) const PROBE_TOPIC: &str = "probe";
/// The time in which writes must succeed again. It covers the slowest failovers in sequence: an
/// election, a session timeout, a lagging follower and an isolated leader.
pub(crate) const WRITE_LIMIT: Duration = Duration::from_secs(90);
/// The time in which all replicas must be in sync after the last fault has ended.
const RECOVERY_LIMIT: Duration = Duration::from_secs(300);
/// How long `/v1/health` may contradict the clients.
const HEALTH_LIMIT: Duration = Duration::from_secs(60);
const HEALTH_CHECK: &str = "health-agrees";
const PARTITIONS: usize = 3;

pub(crate) struct Probe {
    cluster: Rc<Cluster>,
    /// The time at which each partition's last acknowledged write was sent.
    last_writes: [Cell<Duration>; PARTITIONS],
    is_stopped: Cell<bool>,
}

impl Probe {
    /// Creates the topic. Nothing is written until [`Self::start`].
    pub(crate) async fn create(cluster: &Rc<Cluster>) -> Result<Rc<Self>, Violation> {
        cluster.create_topic(PROBE_TOPIC, PARTITIONS as u32).await?;
        Ok(Rc::new(Self {
            cluster: Rc::clone(cluster),
            last_writes: Default::default(),
            is_stopped: Cell::new(false),
        }))
    }

    /// Starts the periodic writes and health requests.
    pub(crate) fn start(self: &Rc<Self>) {
        for partition in 0..PARTITIONS {
            let probe = Rc::clone(self);
            spawn_local(async move {
                // Brokers take turns, because a random choice may hit a faulty one many times in a row.
                let brokers = random::shuffled(probe.cluster.brokers.iter());
                for broker in brokers
                    .iter()
                    .cycle()
                    .take_while(|_| !probe.is_stopped.get())
                {
                    let sent = elapsed();
                    if probe.write(broker, partition).await.is_ok() {
                        probe.last_writes[partition].set(sent);
                    }
                    sleep(random::seconds(1, 5)).await;
                }
            });
        }
        spawn_local(Rc::clone(self).watch_health());
    }

    pub(crate) fn stop(&self) {
        self.is_stopped.set(true);
    }

    /// Writes one record with `acks=all` through `broker`.
    pub(crate) async fn write(&self, broker: &Node, partition: usize) -> Result<(), String> {
        let path = format!("/topics/{PROBE_TOPIC}/partitions/{partition}");
        let body = json!({ "records": [{ "value": elapsed().as_secs_f64() }] });
        let (admin, content_type) = (&self.cluster.admin, "application/vnd.kafka.json.v2+json");
        let response = admin.post_as(broker, &path, content_type, &body).await?;
        if response["offsets"][0]["offset"].as_u64().is_none() {
            return Err(format!("{} rejected a write: {response}", broker.name()));
        }
        Ok(())
    }

    /// Waits until every partition and the metadata log have accepted a new write, and the brokers
    /// have applied the new metadata.
    pub(crate) async fn expect_writes(&self, check: &str) -> Result<(), Violation> {
        let (since, commits) = (elapsed(), self.cluster.metadata_commits());
        wait_for(check, WRITE_LIMIT, async || {
            match self.stalled_partition(since) {
                Some(partition) => Err(format!("{PROBE_TOPIC}-{partition} accepts no write")),
                None => {
                    self.cluster.commit_metadata().await?;
                    self.cluster.check_brokers_follow(commits).await
                }
            }
        })
        .await
    }

    /// Waits until all nodes run, all replicas are in sync and writes succeed, and then until
    /// `/v1/health` says so too.
    pub(crate) async fn expect_recovery(&self) -> Result<(), Violation> {
        let (cluster, check) = (&*self.cluster, "cluster-recovers");
        wait_for(check, RECOVERY_LIMIT, async || check_in_sync(cluster)).await?;
        self.expect_writes(check).await?;
        // The first wait may have seen the metadata from before a fault that has just ended.
        wait_for(check, RECOVERY_LIMIT, async || {
            check_nodes_ready(cluster).await?;
            check_in_sync(cluster)
        })
        .await?;
        wait_for(HEALTH_CHECK, HEALTH_LIMIT, async || {
            let health = self.health().await?;
            if health["state"] == "critical" || health["partitions"]["under_replicated"] != 0 {
                return Err(format!("the cluster works, but reports {health}"));
            }
            Ok(())
        })
        .await
    }

    /// Writes steadily until `straggler` has left the ISR of every partition that can do without it. The limit depends on its role.
    pub(crate) async fn expect_bypass(
        self: &Rc<Self>,
        straggler: &Node,
        follower_limit: Duration,
        leader_limit: Duration,
    ) -> Result<(), Violation> {
        let id = BrokerId(straggler.id);
        let state_of = |partition: usize| {
            let image = self.cluster.metadata.image();
            let topic = image
                .topics
                .iter()
                .find(|it| it.name.as_str() == PROBE_TOPIC)?;
            topic
                .partition(PartitionIndex(partition as u32))
                .filter(|it| it.isr.len() > 2 && it.isr.contains(&id))
                .cloned()
        };
        let waits = (0..PARTITIONS).map(async |partition| {
            let before = state_of(partition);
            let leads = before.is_some_and(|it| it.leader == Some(id) || it.replicas[0] == id);
            wait_for(
                "straggler-leaves",
                if leads {
                    leader_limit.max(follower_limit)
                } else {
                    follower_limit
                },
                async || {
                    let Some(state) = state_of(partition) else {
                        return Ok(());
                    };
                    if let Some(leader) = self
                        .cluster
                        .brokers
                        .iter()
                        .find(|it| Some(BrokerId(it.id)) == state.leader)
                    {
                        let (probe, leader) = (Rc::clone(self), Rc::clone(leader));
                        spawn_local(async move { probe.write(&leader, partition).await });
                    }
                    Err(format!(
                        "{} is still in {PROBE_TOPIC}-{partition}: {state:?}",
                        straggler.name()
                    ))
                },
            )
            .await
        });
        try_join_all(waits).await.map(drop)
    }

    /// Waits until `/v1/health` reports a problem. `subject` must be down meanwhile.
    pub(crate) async fn expect_unhealthy(&self, subject: &str) -> Result<(), Violation> {
        wait_for(HEALTH_CHECK, HEALTH_LIMIT, async || {
            let health = self.health().await?;
            if health["state"] == "healthy" {
                return Err(format!(
                    "{subject} is down, but the cluster reports {health}"
                ));
            }
            Ok(())
        })
        .await
    }

    /// Returns a partition that has accepted no write that was sent after `since`.
    fn stalled_partition(&self, since: Duration) -> Option<usize> {
        self.last_writes.iter().position(|sent| sent.get() <= since)
    }

    async fn health(&self) -> Result<Value, String> {
        let broker = random::pick(&self.cluster.brokers);
        self.cluster.admin.get(&broker, paths::HEALTH).await
    }

    /// Reports a violation if the cluster claims to be healthy while a partition accepts no write.
    async fn watch_health(self: Rc<Self>) {
        let mut healthy_since = elapsed();
        while !self.is_stopped.get() {
            let health = self.health().await;
            if !health.is_ok_and(|health| health["state"] == "healthy") {
                healthy_since = elapsed();
            } else if elapsed() > healthy_since + HEALTH_LIMIT
                && let Some(partition) = self.stalled_partition(elapsed() - HEALTH_LIMIT)
            {
                let detail = format!(
                    "the cluster reports `healthy`, but {PROBE_TOPIC}-{partition} has accepted no \
                     write for {HEALTH_LIMIT:?}"
                );
                violation(HEALTH_CHECK, detail);
            }
            sleep(Duration::from_secs(5)).await;
        }
    }
}

/// Fails if `broker` is still in service although it has been silent for much longer than its session lasts.
pub(crate) fn check_fenced(
    cluster: &Cluster,
    broker: &Node,
    silence: Duration,
) -> Result<(), Violation> {
    let image = cluster.metadata.image();
    if silence > cluster.settings.fencing_limit() && image.brokers.is_active(BrokerId(broker.id)) {
        let detail = format!(
            "{} is in service after {silence:?} of silence",
            broker.name()
        );
        return Err(Violation::new("sessions-expire", detail));
    }
    Ok(())
}

/// Succeeds if all brokers are in service, and all partitions have a leader and a full ISR.
pub(crate) fn check_in_sync(cluster: &Cluster) -> Result<(), String> {
    let image = cluster.metadata.image();
    let active = image.brokers.iter().filter(|it| it.is_active()).count();
    if active < cluster.brokers.len() {
        return Err(format!("only {active} brokers are in service"));
    }
    // The replicas of a deleted topic are not repaired, so the next fault must wait for its return.
    if image
        .deleted_topics
        .iter()
        .any(|it| crate::workloads::awaits_undelete(&it.topic))
    {
        return Err("a topic has not been restored".to_owned());
    }
    for partition in image.partitions() {
        let state = partition.state;
        let is_moving = !state.adding_replicas.is_empty() || !state.removing_replicas.is_empty();
        if state.leader.is_none() || state.isr.len() < state.replicas.len() || is_moving {
            let (topic, index) = (&partition.topic.name, partition.partition.0);
            return Err(format!("{topic}-{index} is not in sync: {state:?}"));
        }
    }
    Ok(())
}

/// Succeeds if every node is ready, every controller has caught up, and so has the model.
async fn check_nodes_ready(cluster: &Cluster) -> Result<(), String> {
    for node in cluster.nodes() {
        cluster.admin.expect_success(node, paths::READYZ).await?;
    }
    let (_, quorum) = cluster.active_controller().await?;
    let caught_up = quorum.voters.iter().filter(|voter| voter.lag == Some(0));
    if caught_up.count() < cluster.controllers.len() {
        return Err(format!("a controller lags: {quorum:?}"));
    }
    if quorum.applied_index > Some(cluster.metadata.image().position.index) {
        return Err("the metadata feed lags behind the active controller".to_owned());
    }
    Ok(())
}
