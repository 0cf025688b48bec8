//! [`Cut`]: takes a consistent cut through the cluster, and collects its snapshots (ADR 0064).
//!
//! While no commit is being decided or marked, it reads the offsets of groups and then the high watermarks. The hold on
//! the records and the offsets of queues come before, and the metadata after. So the cut has every input that an offset
//! has not passed, the output of every other, and the schema of every record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_broker_coordinators::runtime::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use trimaran_broker_ops::OpResult;
use trimaran_metadata::record::{FailoverPoint, MirrorPhase, PartitionPoint};
use trimaran_metadata::settings::RemoteMode;
use trimaran_metadata::{MetadataImage, MetadataVersion, TopicImage};
use trimaran_recovery::checkpoint::{
    GroupsAtCut, Inconsistency, PartitionResult, SavedGroup, Tolerance,
};
use trimaran_remote_log::{DatedId, SnapshotState};
use trimaran_types::{BrokerId, Timestamp, TopicId, TopicIdPartition, TopicPartition};

use super::BackupOps;
use super::checkpoint::Checkpoint;
use super::document::{Backup, SavedOffsets};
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

/// Returns whether checkpoints have the topic's records. They omit a topic whose restore is unfinished.
fn is_backed_up(image: &MetadataImage, topic: &TopicImage) -> bool {
    RemoteMode::of(image, &topic.name) != RemoteMode::Local && !topic.is_closed
}

/// Returns the source's cut of each topic of a standby that has a complete one.
fn source_points(image: &MetadataImage) -> BTreeMap<TopicId, Arc<FailoverPoint>> {
    let standby = image.mirrors.standby().into_iter();
    let topics = standby.flat_map(|mirror| image.mirrored_topics(&mirror.name));
    let copied = topics.filter(|(mirrored, _)| mirrored.link.phase == MirrorPhase::Mirroring);
    let points = copied.filter_map(|(mirrored, _)| mirrored.point.clone());
    let complete = points.filter(|point| point.is_complete);
    complete.map(|point| (point.topic_id, point)).collect()
}

fn groups_at(point: &FailoverPoint) -> impl Iterator<Item = SavedGroup> {
    point.groups.iter().map(|group| {
        let offsets = group.positions.iter().map(|(partition, position)| {
            let id = TopicIdPartition {
                topic_id: point.topic_id,
                partition: *partition,
            };
            (id, position.start(), position.metadata.clone())
        });
        SavedGroup {
            id: group.id.clone(),
            is_queue: group.is_queue,
            offsets: offsets.collect(),
        }
    })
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
    copied_groups: BTreeSet<String>,
    /// The partitions that lack the marker of a committed transaction.
    unmarked: BTreeSet<TopicIdPartition>,
    /// The offsets of the partitions when their holds began. `None` below `metadata.version` 12.
    held_offsets: Option<BTreeMap<TopicIdPartition, PartitionPoint>>,
    /// The cuts at which the topics of a standby end.
    source_points: BTreeMap<TopicId, Arc<FailoverPoint>>,
    /// The topics that a mirror wrote when the cut began.
    mirrored: BTreeSet<TopicId>,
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
        let mut pending = by_leader(&image, |topic| is_backed_up(&image, topic));
        let backed_up = image
            .topics
            .iter()
            .filter(|topic| is_backed_up(&image, topic));
        let mirrored = backed_up
            .map(|topic| topic.topic_id)
            .filter(|id| image.mirrors.read_only_phase(*id).is_some());
        let mirrored = mirrored.collect();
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
            copied_groups: BTreeSet::new(),
            unmarked: BTreeSet::new(),
            held_offsets: None,
            source_points: BTreeMap::new(),
            mirrored,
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
        let of_partitions = self.states.iter().filter_map(|(id, state)| {
            let cause = match state {
                SnapshotState::Failed(cause) => cause,
                _ if self.unmarked.contains(id) => "a committed transaction lacks its marker",
                _ => return None,
            };
            Some(Inconsistency {
                topic: Some(id.topic_id),
                cause: format!(
                    "{} is not up to date: {cause}",
                    partition_name(&self.image, *id)
                ),
            })
        });
        let general = self.failures.iter().map(|cause| Inconsistency {
            topic: None,
            cause: cause.clone(),
        });
        of_partitions.chain(general).collect()
    }

    /// Returns the first inconsistency for which the cut must be abandoned.
    pub(super) fn objection(&self, tolerance: Tolerance) -> Option<String> {
        let mut inconsistencies = self.inconsistencies().into_iter();
        Some(inconsistencies.find(|it| !tolerance.accepts(it))?.cause)
    }

    /// Returns the checkpoint. Whatever has missed the cut keeps its state from the previous one.
    pub(super) fn checkpoint(&self, now: Timestamp) -> Checkpoint {
        assert!(self.waiting_for().is_none(), "a snapshot is not written");
        let closed = self.image.topics.iter().filter(|topic| topic.is_closed);
        let closed: BTreeSet<TopicId> = closed.map(|topic| topic.topic_id).collect();
        let mut backup = Backup::of(&self.image, self.id.at);
        backup
            .topics
            .retain(|topic| !closed.contains(&topic.topic_id));
        let previous = self.previous.as_ref().filter(|_| !self.failures.is_empty());
        let groups = GroupsAtCut {
            local: self.groups.clone(),
            copied: self.copied_groups.clone(),
            previous: previous.map_or_else(Vec::new, |it| it.backup.groups().to_vec()),
            source_topics: self.source_points.keys().copied().collect(),
            source: self
                .source_points
                .values()
                .flat_map(|point| groups_at(point))
                .collect(),
            omitted_topics: closed,
        };
        backup.offsets = Some(SavedOffsets {
            taken_at: self.id.at,
            groups: groups.into_groups(),
        });
        let snapshots = self.states.iter().filter_map(|(id, state)| {
            let result = match state {
                SnapshotState::Written(snapshot) => PartitionResult::Saved(*snapshot),
                SnapshotState::Empty => PartitionResult::Empty,
                SnapshotState::Failed(_) | SnapshotState::Pending => PartitionResult::Missed,
            };
            let previous = self.previous.as_ref().and_then(|it| it.snapshot(*id));
            Some((*id, result.snapshot(previous)?))
        });
        let uncut = self
            .mirrored
            .iter()
            .filter(|id| !self.source_points.contains_key(id));
        Checkpoint {
            id: self.id,
            written_at: now.max(self.id.at),
            backup,
            snapshots: snapshots.collect(),
            inconsistencies: self.inconsistencies(),
            uncut_copies: uncut.copied().collect(),
            source_cut_at: self.source_cut_at(),
        }
    }

    fn source_point(&self, id: TopicIdPartition) -> Option<PartitionPoint> {
        Some(
            self.source_points
                .get(&id.topic_id)?
                .partition(id.partition),
        )
    }

    /// Returns the time of the source's cut, if the standby has records after it. A point keeps its time while its
    /// topic is idle, so the newest one counts.
    fn source_cut_at(&self) -> Option<Timestamp> {
        let mut held = self.held_offsets.iter().flatten();
        let has_later =
            held.any(|(id, held)| self.source_point(*id).is_some_and(|it| it.end < held.end));
        let times = self.source_points.values().map(|point| point.taken_at);
        times.max().filter(|_| has_later)
    }

    /// Notes the partitions that lack a marker. That of the groups' offsets concerns all topics.
    fn record_unmarked(&mut self, partitions: Vec<TopicPartition>) {
        for partition in partitions {
            if partition.topic.as_str() == OFFSETS_TOPIC {
                self.failures.push(format!(
                    "a committed transaction lacks its marker in {partition}"
                ));
            }
            self.unmarked
                .extend(self.image.resolve_partition_id(&partition));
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
        let backed_up = by_leader(image, |topic| is_backed_up(image, topic));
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

    /// Has the leaders keep the records that the groups have yet to read. That also finds the leaders that do not
    /// respond, before any commit waits for them.
    async fn hold_records(&self, cut: &mut Cut) {
        let id = cut.id;
        let step = |partitions| BackupStep::HoldRecords(id, partitions);
        let results = self.run_at_leaders(&cut.pending, &step).await;
        let responses = results
            .iter()
            .filter_map(|(_, result)| result.as_ref().ok());
        let offsets = responses
            .clone()
            .flat_map(|result| result.exported_offsets.iter().copied());
        cut.held_offsets = Some(offsets.collect());
        let index = responses
            .map(|result| result.metadata_index)
            .max()
            .unwrap_or(0);
        cut.record_states(results);
        if !cut.mirrored.is_empty() {
            // A leader may have deleted or compacted up to the points in its own metadata.
            self.metadata
                .wait_until(|image| image.position.index >= index)
                .await;
            let image = self.metadata.image();
            if image.position.index >= index {
                cut.source_points = source_points(&image);
            }
        }
    }

    /// Takes the cut. It stops at the first failure beyond the `tolerance`.
    pub(super) async fn take_cut(&self, cut: &mut Cut, tolerance: Tolerance) {
        let id = cut.id;
        let continues = |cut: &Cut| cut.objection(tolerance).is_none();
        let has_holds = cut.image.metadata_version() >= MetadataVersion::V12;
        if continues(cut) && has_holds {
            self.hold_records(cut).await;
        }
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
        let hold = |partitions| match has_holds {
            true => BackupStep::HoldCommits(id, partitions),
            false => BackupStep::Hold(id, partitions),
        };
        for (_, result) in self.run_at_leaders(&coordinators, &hold).await {
            if let Some(result) = cut.record("hold the commits of transactions", result) {
                cut.record_unmarked(result.unmarked);
            }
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
                cut.copied_groups.extend(result.copied_groups);
            }
        }
        let describe = |id| PartitionCut {
            id,
            is_tiered: mode_of(&cut.image, id) == Some(RemoteMode::Tiered),
            previous: cut
                .previous
                .as_ref()
                .and_then(|previous| Some(previous.snapshot(id)?.id)),
            is_held: cut.held_offsets.is_some(),
            source: cut.source_point(id),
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
