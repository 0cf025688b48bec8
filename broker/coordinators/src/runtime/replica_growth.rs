//! [`ReplicaGrowth`]: adds replicas to an internal topic until it has its replication factor (ADR 0032).
//!
//! An internal topic is created on the brokers that exist at that moment. When more brokers appear, each
//! broker starts ordinary reassignments for the partitions that it leads. Replicas are never removed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_api::controller::{ReassignRequest, ReassignResponse, Reassignment};
use trimaran_api::paths;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::rpc::Request;
use trimaran_broker_cluster::ControllerClient;
use trimaran_metadata::{BrokerRegistration, MetadataImage, MetadataVersion, TopicImage};
use trimaran_types::BrokerId;

use super::internal_topic::{InternalTopicConfig, find_topic};

/// The replication factor if none is configured. The controllers use the same default for new topics.
const REPLICATION_FACTOR_DEFAULT: usize = 3;
/// The delay between a metadata change and the next plan. Brokers that start together are added in one step.
const SETTLE_DELAY: Duration = Duration::from_secs(1);
/// The backoff after a failed request.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of reassignments per request, because a request must fit into one metadata entry.
const REASSIGNMENTS_MAX: usize = 500;

/// Brings the partitions of one internal topic that this broker leads to their replication factor.
#[derive(Debug)]
pub struct ReplicaGrowth {
    broker_id: BrokerId,
    config: InternalTopicConfig,
    images: watch::Receiver<Arc<MetadataImage>>,
    controllers: Arc<ControllerClient>,
    /// Why the last request failed; `None` after a success.
    last_error: Mutex<Option<String>>,
}

impl ReplicaGrowth {
    /// Creates the state; [`ReplicaGrowth::run`] does the work.
    pub const fn new(
        broker_id: BrokerId,
        config: InternalTopicConfig,
        images: watch::Receiver<Arc<MetadataImage>>,
        controllers: Arc<ControllerClient>,
    ) -> Self {
        Self {
            broker_id,
            config,
            images,
            controllers,
            last_error: Mutex::new(None),
        }
    }

    /// Follows the metadata and starts reassignments until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut images = self.images.clone();
        loop {
            tokio::time::sleep(SETTLE_DELAY).await;
            let image = Arc::clone(&images.borrow_and_update());
            let error = self.grow(&image).await.err();
            self.last_error.lock().clone_from(&error);
            if let Some(error) = error {
                let topic = self.config.name;
                tracing::warn!(
                    topic,
                    error,
                    "cannot add replicas to an internal topic; retrying"
                );
                tokio::time::sleep(RETRY_BACKOFF).await;
            } else if images.changed().await.is_err() {
                // The broker is stopping and will drop this future.
                std::future::pending::<()>().await;
            }
        }
    }

    async fn grow(&self, image: &MetadataImage) -> Result<(), String> {
        let Some(topic) = self.topic(image) else {
            return Ok(());
        };
        let mut reassignments = plan(image, topic, self.replication_factor(image));
        reassignments.retain(|it| {
            let state = topic.partition(it.partition);
            state.is_some_and(|state| state.leader == Some(self.broker_id))
        });
        reassignments.truncate(REASSIGNMENTS_MAX);
        if reassignments.is_empty() {
            return Ok(());
        }
        let partitions = reassignments.len();
        let request = ReassignRequest {
            reassignments,
            planned_for: None,
            validate_only: false,
        };
        // A repeated request is harmless: each reassignment names the replicas that it starts from.
        let request = Request::post(paths::REASSIGNMENTS).json(&request);
        let response = self.controllers.query(request, REQUEST_TIMEOUT);
        let _: ReassignResponse = response.await.map_err(|error| error.to_string())?;
        let topic = self.config.name;
        tracing::info!(topic, partitions, "adding replicas to an internal topic");
        Ok(())
    }

    /// The topic, if it exists and the metadata version allows reassignments.
    fn topic<'a>(&self, image: &'a MetadataImage) -> Option<&'a TopicImage> {
        find_topic(image, self.config.name)
            .filter(|_| image.metadata_version() >= MetadataVersion::V2)
    }

    /// The replication factor that the topic would be created with if there were enough brokers.
    fn replication_factor(&self, image: &MetadataImage) -> usize {
        let cluster_default = || {
            let mut settings = image.configs.cluster();
            let (_, value) = settings.find(|(name, _)| *name == "default.replication.factor")?;
            value.parse().ok()
        };
        let configured = self.config.replication_factor;
        configured
            .and_then(|factor| usize::try_from(factor).ok())
            .or_else(cluster_default)
            .unwrap_or(REPLICATION_FACTOR_DEFAULT)
    }

    /// Reports the partitions that this broker leads and that have too few replicas. This is only a note
    /// while the cluster has no broker that could take another replica.
    pub fn problem(&self) -> Option<Problem> {
        let image = Arc::clone(&self.images.borrow());
        let (name, factor) = (self.config.name, self.replication_factor(&image));
        let states = self.topic(&image)?.partitions().map(|(_, state)| state);
        let lacking: Vec<_> = states
            .filter(|it| it.leader == Some(self.broker_id) && it.settled_replicas() < factor)
            .collect();
        let fewest = lacking.iter().map(|it| it.settled_replicas()).min()?;
        let can_grow = lacking.iter().any(|state| {
            let mut others = eligible_brokers(&image);
            state.is_reassigning() || others.any(|it| !state.replicas.contains(&it.broker_id))
        });
        let (severity, cause, remedy) = if can_grow {
            let waiting =
                "the new replicas are still being copied, or their brokers are out of service";
            (
                Severity::Degraded,
                self.last_error
                    .lock()
                    .as_deref()
                    .unwrap_or(waiting)
                    .to_owned(),
                "start every registered broker; `trimaran reassign list` shows the progress",
            )
        } else {
            (
                Severity::Note,
                "the cluster has no other broker that can take a replica".to_owned(),
                "add brokers; replicas are then added automatically",
            )
        };
        Some(Problem {
            kind: kinds::INTERNAL_TOPIC_REPLICAS.to_owned(),
            severity,
            summary: format!(
                "{} partitions of {name} have only {fewest} of {factor} replicas",
                lacking.len()
            ),
            cause,
            remedy: remedy.to_owned(),
            partitions: lacking.len(),
        })
    }
}

/// The registered brokers that may take new replicas once they are in service.
fn eligible_brokers(image: &MetadataImage) -> impl Iterator<Item = &BrokerRegistration> {
    let brokers = image.brokers.iter();
    brokers.filter(|it| !it.directories.is_empty() && !image.is_cordoned(it.broker_id))
}

/// Plans a reassignment for every partition that has fewer than `factor` replicas and can get another now.
///
/// New replicas go to the least used rack, then to the broker with the fewest replicas of the topic. The
/// preferred leaders are spread too, or the first broker would remain the coordinator of every group.
fn plan(image: &MetadataImage, topic: &TopicImage, factor: usize) -> Vec<Reassignment> {
    let (growing, others): (Vec<_>, Vec<_>) = topic.partitions().partition(|(_, state)| {
        state.replicas.len() < factor && state.leader.is_some() && !state.is_reassigning()
    });
    if growing.is_empty() {
        return Vec::new();
    }
    let mut replica_counts = count(topic.partitions().flat_map(|(_, state)| &state.replicas));
    let mut leader_counts = count(others.iter().filter_map(|(_, it)| it.replicas.first()));
    let rack_of = |broker: BrokerId| image.brokers.get(broker)?.rack.as_ref();
    let mut reassignments = Vec::new();
    for (partition, state) in growing {
        let mut replicas = state.replicas.clone();
        while replicas.len() < factor {
            let active = eligible_brokers(image).filter(|it| it.is_active());
            let candidates = active.map(|it| it.broker_id);
            let candidates = candidates.filter(|broker| !replicas.contains(broker));
            let Some(chosen) = candidates.min_by_key(|broker| {
                let in_rack = |other: &&BrokerId| rack_of(**other) == rack_of(*broker);
                let rack_count = replicas.iter().filter(in_rack).count();
                (rack_count, replica_counts.get(broker).copied())
            }) else {
                break;
            };
            *replica_counts.entry(chosen).or_default() += 1;
            replicas.push(chosen);
        }
        if replicas == state.replicas {
            continue;
        }
        let preferred = (0..replicas.len()).min_by_key(|at| leader_counts.get(&replicas[*at]));
        replicas.rotate_left(preferred.unwrap_or_default());
        *leader_counts.entry(replicas[0]).or_default() += 1;
        reassignments.push(Reassignment {
            topic: topic.name.clone(),
            partition,
            from: Some(state.replicas.clone()),
            to: Some(replicas),
        });
    }
    reassignments
}

fn count<'a>(brokers: impl Iterator<Item = &'a BrokerId>) -> BTreeMap<BrokerId, usize> {
    let mut counts = BTreeMap::new();
    for broker in brokers {
        *counts.entry(*broker).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::record::{Partition, RegisterBroker, Topic};
    use trimaran_metadata::{ChangeReason, FenceReason, LeaderRecovery, MetadataRecord};
    use trimaran_types::{
        BrokerEpoch, DirectoryId, IncarnationId, LeaderEpoch, PartitionEpoch, PartitionIndex,
        TopicId, TopicName,
    };
    use uuid::Uuid;

    use super::*;

    fn uuid(number: u32) -> Uuid {
        Uuid::from_u128(0xffff + u128::from(number))
    }

    /// Plans for six partitions on broker 1. `brokers` lists the rack of brokers 1, 2, …, and whether each is
    /// fenced.
    fn targets(brokers: &[(&str, bool)], factor: usize) -> Vec<Vec<u32>> {
        let register = |(id, (rack, fenced)): (u32, &(&str, bool))| RegisterBroker {
            broker_id: BrokerId(id),
            incarnation_id: IncarnationId::from_uuid(uuid(id)),
            broker_epoch: BrokerEpoch(id.into()),
            client_address: format!("127.0.0.1:{}", 8000 + id),
            inter_node_address: format!("127.0.0.1:{}", 9000 + id),
            kafka_address: None,
            listeners: Vec::new(),
            rack: Some((*rack).to_owned()),
            directories: vec![DirectoryId::from_uuid(uuid(id))],
            fenced: *fenced,
            in_controlled_shutdown: false,
            reason: FenceReason::Registered,
            origin: None,
        };
        let (name, topic_id) = (TopicName::new("t").unwrap(), TopicId::from_uuid(uuid(99)));
        let partition = |index| Partition {
            topic_id,
            partition: PartitionIndex(index),
            directories: vec![DirectoryId::from_uuid(uuid(1))],
            replicas: vec![BrokerId(1)],
            isr: vec![BrokerId(1)],
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            leader_recovery: LeaderRecovery::Recovered,
            history: trimaran_metadata::record::ReplicaHistory::default(),
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
            eligible_leader_replicas: Vec::new(),
            last_known_eligible: Vec::new(),
            reason: ChangeReason::Created,
            reason_broker: None,
            origin: None,
        };
        let brokers = (1..).zip(brokers).map(|it| register(it).into());
        let mut records: Vec<MetadataRecord> = brokers.collect();
        records.push(Topic::new(name, topic_id).into());
        records.extend((0..6).map(|index| MetadataRecord::from(partition(index))));
        let image = MetadataImage::default().replay_pending(&records).unwrap();
        let planned = plan(&image, find_topic(&image, "t").unwrap(), factor);
        let ids = |it: Reassignment| it.to.unwrap().iter().map(|broker| broker.0).collect();
        planned.into_iter().map(ids).collect()
    }

    #[test]
    fn nothing_is_planned_without_another_active_broker_or_at_the_replication_factor() {
        assert!(targets(&[("a", false)], 3).is_empty());
        assert!(targets(&[("a", false), ("a", true)], 3).is_empty());
        assert!(targets(&[("a", false), ("a", false)], 1).is_empty());
    }

    #[test]
    fn partitions_grow_as_far_as_there_are_brokers_and_preferred_leaders_are_spread() {
        let two = targets(&[("a", false); 2], 3);
        assert_eq!(two, [[1, 2], [2, 1]].repeat(3));
        let three = targets(&[("a", false); 3], 3);
        assert_eq!(three, [[1, 2, 3], [2, 3, 1], [3, 1, 2]].repeat(2));
    }

    #[test]
    fn new_replicas_go_to_other_racks_and_are_balanced_there() {
        let brokers = [("a", false), ("a", false), ("b", false), ("b", false)];
        let all: Vec<u32> = targets(&brokers, 2).concat();
        let replicas_on = |broker| all.iter().filter(|it| **it == broker).count();
        assert_eq!([1, 2, 3, 4].map(replicas_on), [6, 0, 3, 3]);
    }
}
