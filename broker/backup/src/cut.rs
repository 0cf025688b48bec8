//! [`Cut`]: takes a consistent cut through the cluster, and collects its snapshots (ADR 0064).
//!
//! While no commit is being decided or marked, it reads the offsets of groups and then the high watermarks. The
//! offsets of queues come before, and the metadata after. So the cut has every output that an offset has passed,
//! and the schema of every record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_broker_coordinators::runtime::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use trimaran_broker_ops::OpResult;
use trimaran_metadata::settings::RemoteMode;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_remote_log::{DatedId, SnapshotState};
use trimaran_types::{BrokerId, Timestamp, TopicIdPartition};

use super::BackupOps;
use super::checkpoint::{Checkpoint, Inconsistency};
use super::document::{Backup, SavedGroup, SavedOffsets};
use super::participant::{BackupStep, PartitionCut, StepResult};

/// Partitions by their leaders. Those without one are under `None`.
pub(super) type ByLeader = BTreeMap<Option<BrokerId>, Vec<TopicIdPartition>>;

pub(super) fn by_leader(
    image: &MetadataImage,
    is_selected: impl Fn(&TopicImage) -> bool,
) -> ByLeader {
    let mut leaders = ByLeader::new();
    for topic in image.topics.iter().filter(|topic| is_selected(topic)) {
        for (partition, state) in topic.partitions() {
            let topic_id = topic.topic_id;
            leaders
                .entry(state.leader)
                .or_default()
                .push(TopicIdPartition {
                    topic_id,
                    partition,
                });
        }
    }
    leaders
}

fn partition_name(image: &MetadataImage, id: TopicIdPartition) -> String {
    let topic = image.topics.get(id.topic_id);
    topic.map_or_else(
        || id.to_string(),
        |topic| format!("{}-{}", topic.name, id.partition),
    )
}

fn mode_of(image: &MetadataImage, id: TopicIdPartition) -> Option<RemoteMode> {
    Some(RemoteMode::of(image, &image.topics.get(id.topic_id)?.name))
}

/// A cut whose checkpoint is not written yet.
#[derive(Debug)]
pub(super) struct Cut {
    id: DatedId,
    /// The newest checkpoint, if it is intact.
    pub previous: Option<Checkpoint>,
    pub started_at: Instant,
    /// How long commits were held.
    pub held: Duration,
    /// The metadata before the cut, and finally after it.
    image: Arc<MetadataImage>,
    /// The partitions whose snapshots are pending.
    pending: ByLeader,
    states: BTreeMap<TopicIdPartition, SnapshotState>,
    groups: Vec<SavedGroup>,
    /// The failures that concern all topics.
    failures: Vec<String>,
}

impl Cut {
    /// Prepares a cut, and notes the partitions that cannot take part.
    pub(super) fn new(
        id: DatedId,
        image: Arc<MetadataImage>,
        previous: Option<Checkpoint>,
    ) -> Self {
        let mut pending = by_leader(&image, |topic| {
            RemoteMode::of(&image, &topic.name) != RemoteMode::Local
        });
        let offline = pending.remove(&None).into_iter().flatten();
        let states = offline
            .map(|id| (id, SnapshotState::Failed("it has no leader".to_owned())))
            .collect();
        let mut coordinators = by_leader(&image, |topic| {
            [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&topic.name.as_str())
        });
        let offline = coordinators.remove(&None).into_iter().flatten();
        let failures = offline
            .map(|id| format!("{} has no leader", partition_name(&image, id)))
            .collect();
        Self {
            id,
            previous,
            started_at: Instant::now(),
            held: Duration::ZERO,
            image,
            pending,
            states,
            groups: Vec::new(),
            failures,
        }
    }

    /// Returns a partition that is still uploading.
    pub(super) fn waiting_for(&self) -> Option<String> {
        let id = self.pending.values().flatten().next()?;
        Some(partition_name(&self.image, *id))
    }

    /// Stops waiting for the remaining partitions.
    pub(super) fn give_up(&mut self) {
        for id in std::mem::take(&mut self.pending).into_values().flatten() {
            let cause = "its uploads are behind, or a large transaction is open".to_owned();
            self.states.insert(id, SnapshotState::Failed(cause));
        }
    }

    pub(super) fn inconsistencies(&self) -> Vec<Inconsistency> {
        let of_partitions = self.states.iter().filter_map(|(id, state)| match state {
            SnapshotState::Failed(cause) => Some(Inconsistency {
                topic: Some(id.topic_id),
                cause: format!(
                    "{} is not up to date: {cause}",
                    partition_name(&self.image, *id)
                ),
            }),
            _ => None,
        });
        let general = self.failures.iter().map(|cause| Inconsistency {
            topic: None,
            cause: cause.clone(),
        });
        of_partitions.chain(general).collect()
    }

    /// Returns the checkpoint. Whatever has missed the cut keeps its state from the previous one.
    pub(super) fn checkpoint(&self, now: Timestamp) -> Checkpoint {
        assert!(self.waiting_for().is_none(), "a snapshot is not written");
        let mut groups = self.groups.clone();
        if let Some(previous) = self.previous.as_ref().filter(|_| !self.failures.is_empty()) {
            let current: BTreeSet<&String> = self.groups.iter().map(|group| &group.id).collect();
            groups.extend(
                previous
                    .backup
                    .groups()
                    .iter()
                    .filter(|group| !current.contains(&group.id))
                    .cloned(),
            );
        }
        groups.retain(|group| !group.offsets.is_empty());
        groups.sort_by(|left, right| left.id.cmp(&right.id));
        let mut backup = Backup::of(&self.image, self.id.at);
        backup.offsets = Some(SavedOffsets {
            taken_at: self.id.at,
            groups,
        });
        let snapshots = self.states.iter().filter_map(|(id, state)| match state {
            SnapshotState::Written(snapshot) => Some((*id, *snapshot)),
            SnapshotState::Failed(_) => Some((*id, self.previous.as_ref()?.snapshot(*id)?)),
            SnapshotState::Empty | SnapshotState::Pending => None,
        });
        Checkpoint {
            id: self.id,
            written_at: now.max(self.id.at),
            backup,
            snapshots: snapshots.collect(),
            inconsistencies: self.inconsistencies(),
        }
    }

    fn coordinators(&self, name: &str) -> ByLeader {
        by_leader(&self.image, |topic| topic.name.as_str() == name)
    }

    fn record<T>(&mut self, action: &str, result: OpResult<T>) -> Option<T> {
        result
            .map_err(|error| self.failures.push(format!("cannot {action}: {error}")))
            .ok()
    }

    fn record_states(&mut self, results: Vec<(BrokerId, OpResult<StepResult>)>) {
        for (broker, result) in results {
            let requested = self.pending.remove(&Some(broker)).unwrap_or_default();
            let states = match result {
                Ok(result) => result.partitions,
                Err(error) => requested
                    .into_iter()
                    .map(|id| (id, SnapshotState::Failed(error.to_string())))
                    .collect(),
            };
            for (id, state) in states {
                if state == SnapshotState::Pending {
                    self.pending.entry(Some(broker)).or_default().push(id);
                }
                self.states.insert(id, state);
            }
        }
    }

    /// Takes the metadata from `image`, and notes the coordinators and partitions that the cut has overlooked.
    fn set_metadata(&mut self, image: Arc<MetadataImage>) {
        let before = std::mem::replace(&mut self.image, image);
        for name in [OFFSETS_TOPIC, TRANSACTIONS_TOPIC] {
            if self
                .coordinators(name)
                .values()
                .flatten()
                .any(|id| before.partition(*id).is_none())
            {
                self.failures
                    .push(format!("{name} was created during the cut"));
            }
        }
        let image = &self.image;
        let mut states = std::mem::take(&mut self.states);
        let backed_up = by_leader(image, |topic| {
            RemoteMode::of(image, &topic.name) != RemoteMode::Local
        });
        for id in backed_up.into_values().flatten() {
            let state = states
                .remove(&id)
                .filter(|_| mode_of(&before, id) == mode_of(image, id));
            self.states.insert(
                id,
                state.unwrap_or_else(|| {
                    SnapshotState::Failed("its topic has changed during the cut".to_owned())
                }),
            );
        }
        for partitions in self.pending.values_mut() {
            partitions.retain(|id| self.states.get(id) == Some(&SnapshotState::Pending));
        }
    }
}

impl BackupOps {
    pub(super) async fn run_at_leaders(
        &self,
        leaders: &ByLeader,
        step: &(dyn Fn(Vec<TopicIdPartition>) -> BackupStep + Sync),
    ) -> Vec<(BrokerId, OpResult<StepResult>)> {
        let mut calls = Vec::new();
        for (leader, partitions) in leaders {
            if let Some(broker) = *leader {
                let call = self.run_step_at(broker, step(partitions.clone()));
                calls.push(async move { (broker, call.await) });
            }
        }
        join_all(calls).await
    }

    /// Takes the cut. Unless it `accepts_inconsistency`, it stops at the first failure.
    pub(super) async fn take_cut(&self, cut: &mut Cut, accepts_inconsistency: bool) {
        let id = cut.id;
        let continues = |cut: &Cut| accepts_inconsistency || cut.inconsistencies().is_empty();
        if continues(cut) {
            let queues = self.save_queues().await;
            cut.groups = cut
                .record("read the offsets of queues", queues)
                .unwrap_or_default();
        }
        if !continues(cut) {
            return;
        }
        let mut coordinators = cut.coordinators(TRANSACTIONS_TOPIC);
        let held_at = (!coordinators.is_empty()).then(Instant::now);
        for (_, result) in self
            .run_at_leaders(&coordinators, &|partitions| {
                BackupStep::Hold(id, partitions)
            })
            .await
        {
            cut.record("hold the commits of transactions", result);
        }
        if continues(cut) {
            self.read_positions(cut).await;
        }
        // Every broker also reports its metadata, which has the schemas that it has given to clients.
        for broker in cut.image.brokers.iter().filter(|broker| broker.is_active()) {
            coordinators.entry(Some(broker.broker_id)).or_default();
        }
        let mut index = 0;
        for (_, result) in self
            .run_at_leaders(&coordinators, &|partitions| {
                BackupStep::Release(id, partitions)
            })
            .await
        {
            if let Some(result) = cut.record("confirm the cut", result) {
                index = index.max(result.metadata_index);
            }
        }
        cut.held = held_at.map_or(Duration::ZERO, |at| at.elapsed());
        if !continues(cut) {
            return;
        }
        self.metadata
            .wait_until(|image| image.position.index >= index)
            .await;
        cut.set_metadata(self.metadata.image());
        if cut.image.position.index < index {
            cut.failures
                .push("the metadata of the backup's writer is behind".to_owned());
        }
    }

    async fn read_positions(&self, cut: &mut Cut) {
        for (_, result) in self
            .run_at_leaders(&cut.coordinators(OFFSETS_TOPIC), &BackupStep::ReadOffsets)
            .await
        {
            if let Some(result) = cut.record("read the offsets of groups", result) {
                cut.groups.extend(result.groups);
            }
        }
        let describe = |id| PartitionCut {
            id,
            is_tiered: mode_of(&cut.image, id) == Some(RemoteMode::Tiered),
            previous: cut
                .previous
                .as_ref()
                .and_then(|previous| Some(previous.snapshot(id)?.id)),
        };
        let step = |partitions: Vec<TopicIdPartition>| {
            BackupStep::Cut(cut.id, partitions.into_iter().map(describe).collect())
        };
        let results = self.run_at_leaders(&cut.pending, &step).await;
        cut.record_states(results);
    }

    /// Asks the leaders for the snapshots that are pending.
    pub(super) async fn collect(&self, cut: &mut Cut) {
        let results = self
            .run_at_leaders(&cut.pending, &|partitions| {
                BackupStep::Collect(cut.id, partitions)
            })
            .await;
        cut.record_states(results);
    }

    /// Lets the leaders delete what only checkpoints before `oldest` need. A leader that misses this deletes later.
    pub(super) async fn announce_horizon(&self, oldest: &Checkpoint) {
        let leaders = by_leader(&self.metadata.image(), TopicImage::has_remote_partitions);
        let step = |partitions: Vec<TopicIdPartition>| {
            BackupStep::SetHorizons(
                partitions
                    .into_iter()
                    .map(|id| (id, oldest.horizon(id)))
                    .collect(),
            )
        };
        self.run_at_leaders(&leaders, &step).await;
    }
}
