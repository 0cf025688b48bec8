//! [`Admin`]: manages and inspects topics, brokers and the quorum through any broker.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::controller::{
    BrokerState, BrokerStatus, BrokersResponse, PartitionStatus, QuorumStatus, TopicStatus,
};
use trimaran_api::rest::{ClusterData, ResourceList};

use super::{JsonResponse, Rest};

/// Timeout for a metadata change in a healthy cluster.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// An admin client that sends requests to any broker.
#[derive(Debug, Clone)]
pub struct Admin {
    rest: Rest,
}

impl Admin {
    /// Creates an admin client that uses `rest`.
    pub const fn new(rest: Rest) -> Self {
        Self { rest }
    }

    /// Returns the underlying REST client.
    pub const fn rest(&self) -> &Rest {
        &self.rest
    }

    /// Returns the cluster id.
    pub async fn cluster_id(&self) -> Result<String> {
        let clusters: ResourceList<ClusterData> = self.rest.get("/v3/clusters").await?.success()?;
        let cluster = clusters
            .data
            .first()
            .context("the list of clusters is empty")?;
        Ok(cluster.cluster_id.to_string())
    }

    /// Sends one request to create a topic and returns the response unchecked.
    pub async fn try_create(
        &self,
        cluster_id: &str,
        topic: &str,
        partitions: u32,
        replication_factor: u32,
        configs: &[(&str, &str)],
    ) -> Result<JsonResponse> {
        let configs: Vec<Value> = configs
            .iter()
            .map(|(name, value)| json!({ "name": name, "value": value }))
            .collect();
        let body = json!({
            "topic_name": topic,
            "partitions_count": partitions,
            "replication_factor": replication_factor,
            "configs": configs,
        });
        self.rest
            .post(&format!("/v3/clusters/{cluster_id}/topics"), &body)
            .await
    }

    /// Sends one request to delete a topic and returns the response unchecked.
    pub async fn try_delete(&self, cluster_id: &str, topic: &str) -> Result<JsonResponse> {
        self.rest
            .delete(&format!("/v3/clusters/{cluster_id}/topics/{topic}"))
            .await
    }

    /// Creates a topic and waits until each partition has a leader.
    pub async fn create_topic(
        &self,
        topic: &str,
        partitions: u32,
        replication_factor: u32,
        configs: &[(&str, &str)],
    ) -> Result<()> {
        let cluster_id = self.cluster_id().await?;
        let create = self.try_create(&cluster_id, topic, partitions, replication_factor, configs);
        let response = create.await?;
        ensure!(
            response.status == 201,
            "creating {topic} returned {response}"
        );
        crate::until(&format!("leaders of {topic}"), CHANGE_TIMEOUT, async || {
            let topic = self.topic(topic).await?;
            Ok(topic
                .partitions
                .iter()
                .all(|it| it.leader.is_some())
                .then_some(()))
        })
        .await
    }

    /// Returns the status of a topic.
    pub async fn topic(&self, topic: &str) -> Result<TopicStatus> {
        self.rest
            .get(&format!("/v1/topics/{topic}"))
            .await?
            .success()
    }

    /// Returns the status of a partition.
    pub async fn partition(&self, topic: &str, partition: u32) -> Result<PartitionStatus> {
        let status = self.topic(topic).await?;
        let matching = status
            .partitions
            .into_iter()
            .find(|it| it.partition.0 == partition);
        matching.with_context(|| format!("{topic} has no partition {partition}"))
    }

    /// Reassigns a partition to the brokers in `to`, preferred leader first.
    pub async fn reassign(&self, topic: &str, partition: u32, to: &[u32]) -> Result<()> {
        let cluster_id = self.cluster_id().await?;
        let suffix = format!("topics/{topic}/partitions/{partition}/reassignment");
        let path = format!("/v3/clusters/{cluster_id}/{suffix}");
        let response = self.rest.post(&path, &json!({ "replicas": to })).await?;
        ensure!(
            response.status == 200,
            "reassigning {topic}-{partition} returned {response}"
        );
        Ok(())
    }

    /// Waits until a partition has exactly these replicas and all of them are in sync.
    pub async fn wait_for_replicas(
        &self,
        topic: &str,
        partition: u32,
        replicas: &[u32],
        timeout: Duration,
    ) -> Result<()> {
        let what = format!("{topic}-{partition} to be on brokers {replicas:?}");
        crate::until(&what, timeout, async || {
            let status = self.partition(topic, partition).await?;
            let replicas_match = status
                .replicas
                .iter()
                .map(|it| it.0)
                .eq(replicas.iter().copied());
            ensure!(
                replicas_match && status.isr.len() == replicas.len(),
                "{status:?}"
            );
            Ok(Some(()))
        })
        .await
    }

    /// Returns the status of every broker.
    pub async fn brokers(&self) -> Result<Vec<BrokerStatus>> {
        let brokers: BrokersResponse = self.rest.get("/v1/brokers").await?.success()?;
        Ok(brokers.brokers)
    }

    /// Returns the status of the controller quorum.
    pub async fn quorum(&self) -> Result<QuorumStatus> {
        self.rest.get("/v1/quorum").await?.success()
    }

    /// Waits for an active controller and returns its `node.id`.
    pub async fn active_controller(&self) -> Result<u32> {
        crate::until("an active controller", CHANGE_TIMEOUT, async || {
            let leader = self.quorum().await?.leader_id;
            Ok(leader.map(|id| u32::try_from(id.0)).transpose()?)
        })
        .await
    }

    /// Waits until a controller other than `previous` is active, and returns its id.
    pub async fn active_controller_other_than(
        &self,
        previous: u32,
        timeout: Duration,
    ) -> Result<u32> {
        crate::until("another active controller", timeout, async || {
            let active = self.active_controller().await?;
            Ok((active != previous).then_some(active))
        })
        .await
    }

    /// Waits until every replica of `topic` is in its ISR.
    pub async fn wait_for_full_isr(&self, topic: &str, timeout: Duration) -> Result<()> {
        let what = format!("every replica of {topic} to be in its ISR");
        crate::until(&what, timeout, async || {
            let status = self.topic(topic).await?;
            let under_replicated = status
                .partitions
                .iter()
                .find(|it| it.isr.len() < it.replicas.len());
            match under_replicated {
                None => Ok(Some(())),
                Some(partition) => Err(anyhow::anyhow!("{partition:?}")),
            }
        })
        .await
    }

    /// Waits until `broker` has left the ISR of every partition of `topic`.
    pub async fn wait_for_isr_without(
        &self,
        topic: &str,
        broker: u32,
        timeout: Duration,
    ) -> Result<()> {
        let what = format!("broker {broker} to leave every ISR of {topic}");
        crate::until(&what, timeout, async || {
            let status = self.topic(topic).await?;
            let is_in_isr = |it: &PartitionStatus| it.isr.iter().any(|member| member.0 == broker);
            Ok((!status.partitions.iter().any(is_in_isr)).then_some(()))
        })
        .await
    }

    /// Waits until a broker is in the given state.
    pub async fn wait_for_broker(
        &self,
        broker: u32,
        state: BrokerState,
        timeout: Duration,
    ) -> Result<()> {
        let what = format!("broker {broker} to be {state:?}");
        crate::until(&what, timeout, async || {
            let brokers = self.brokers().await?;
            let status = brokers.iter().find(|it| it.broker_id.0 == broker);
            Ok(status.is_some_and(|it| it.state == state).then_some(()))
        })
        .await
    }
}
