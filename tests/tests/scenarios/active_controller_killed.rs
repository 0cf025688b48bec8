//! Kills the active controller while clients create topics and produce records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use tokio::sync::watch;
use tokio::task::JoinSet;
use trimaran_api::controller::{QuorumStatus, TopicStatus, TopicsResponse};
use trimaran_tests::client::{Admin, JsonResponse};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const CREATORS: usize = 4;
const PARTITIONS: u32 = 3;
const TIMEOUT: Duration = Duration::from_secs(60);

/// The response to each creation request, by topic name.
type Creations = BTreeMap<String, Result<JsonResponse, String>>;

#[test]
fn topic_creation_is_durable_and_atomic_across_controller_kill() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let mut workload = Workload::start(cluster, WorkloadPlan::new("load")).await?;
    let admin = workload.admin();
    let stop = watch::Sender::new(false);
    let created = Arc::new(AtomicUsize::new(0));
    let mut creators = JoinSet::new();
    let cluster_id = admin.cluster_id().await?;
    for creator in 0..CREATORS {
        creators.spawn(create_topics(
            admin.clone(),
            cluster_id.clone(),
            creator,
            created.clone(),
            stop.subscribe(),
        ));
    }
    wait_for_creations(&created, 10).await?;
    let killed = NodeName::Controller(admin.active_controller().await?);
    cluster.kill(killed)?;
    wait_for_creations(&created, 10).await?;
    workload.wait_for_progress(10).await?;
    cluster.restart(killed).await?;
    wait_for_leader_quorum_view(cluster, &admin).await?;
    // If the creators have already exited, joining them reports the cause.
    let _ = stop.send(true);
    let mut creations = Creations::new();
    while let Some(result) = creators.join_next().await {
        creations.extend(result.context("a creator panicked")??);
    }
    check_creations(&topics_of_all_controllers(cluster).await?, &creations)?;
    workload.finish().await?;
    Ok(())
}

/// Checks that every broker returns the leader's view of the quorum, since only the leader knows
/// each voter's lag.
async fn wait_for_leader_quorum_view(cluster: &Cluster, admin: &Admin) -> Result<()> {
    for broker in cluster.broker_addresses() {
        until("the leader's view of the quorum", TIMEOUT, async || {
            let response = admin.rest().get_at(&broker, "/v1/quorum").await?;
            let quorum: QuorumStatus = response.success()?;
            let is_from_leader = quorum.leader_id == Some(quorum.observed_by);
            let has_all_lags = quorum.voters.iter().all(|voter| voter.lag.is_some());
            Ok((is_from_leader && has_all_lags).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Creates uniquely named topics in sequence, without retries.
async fn create_topics(
    admin: Admin,
    cluster_id: String,
    creator: usize,
    created: Arc<AtomicUsize>,
    stop: watch::Receiver<bool>,
) -> Result<Creations> {
    let mut creations = Creations::new();
    for number in 0.. {
        if *stop.borrow() {
            break;
        }
        let name = format!("created-{creator}-{number}");
        let response = admin
            .try_create(&cluster_id, &name, PARTITIONS, 3, &[])
            .await;
        if response
            .as_ref()
            .is_ok_and(|response| response.status == 201)
        {
            created.fetch_add(1, Ordering::Relaxed);
        } else {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        creations.insert(name, response.map_err(|error| format!("{error:#}")));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(creations)
}

async fn wait_for_creations(created: &AtomicUsize, more: usize) -> Result<()> {
    let goal = created.load(Ordering::Relaxed) + more;
    until(
        &format!("{more} more topics to be created"),
        TIMEOUT,
        async || Ok((created.load(Ordering::Relaxed) >= goal).then_some(())),
    )
    .await
}

/// Waits until all controllers list the same topics, and returns them by name.
async fn topics_of_all_controllers(cluster: &Cluster) -> Result<BTreeMap<String, TopicStatus>> {
    let lists = until(
        "all controllers to list the same topics",
        TIMEOUT,
        async || {
            let mut lists = Vec::new();
            for address in cluster.controller_addresses() {
                let url = format!("http://{address}/v1/topics");
                let response = cluster.http().get(url).send().await?.error_for_status()?;
                let list: TopicsResponse = serde_json::from_slice(&response.bytes().await?)?;
                lists.push(list.topics);
            }
            Ok(lists
                .windows(2)
                .all(|pair| pair[0] == pair[1])
                .then_some(lists))
        },
    )
    .await?;
    let first = lists.into_iter().next().context("no controllers")?;
    Ok(first
        .into_iter()
        .map(|topic| (topic.name.to_string(), topic))
        .collect())
}

fn check_creations(topics: &BTreeMap<String, TopicStatus>, creations: &Creations) -> Result<()> {
    for (name, response) in creations {
        let exists = topics.contains_key(name);
        match response {
            Ok(response) if response.status == 201 => {
                ensure!(
                    exists,
                    "creating {name} returned 201, but it does not exist"
                );
            }
            Ok(response) if matches!(response.status, 400..=499) => {
                ensure!(
                    !exists,
                    "creating {name} returned {response}, but it exists"
                );
            }
            // The outcome is unknown, so the topic may or may not exist.
            Ok(_) | Err(_) => {}
        }
    }
    for (name, topic) in topics
        .iter()
        .filter(|(name, _)| name.starts_with("created-"))
    {
        let numbers: Vec<u32> = topic.partitions.iter().map(|it| it.partition.0).collect();
        let expected: Vec<u32> = (0..PARTITIONS).collect();
        if numbers != expected || topic.partitions.iter().any(|it| it.replicas.len() != 3) {
            bail!("{name} is only partly created: {topic:?}");
        }
        ensure!(
            creations.contains_key(name),
            "{name} exists but was never requested"
        );
    }
    Ok(())
}
