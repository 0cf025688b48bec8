//! [`CopyOffsets`] and [`CopyQueue`]: give one group the source's positions, at its coordinator.
//!
//! Offsets are committed without a leader epoch. With the source's epoch, a Java consumer would rewind or
//! wait for ever, because this cluster has its own epochs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_api::rest::mirrors::OffsetConflict;
use trimaran_broker_coordinators::groups::queues::{ImportQueue, SnapshotQueue};
use trimaran_broker_coordinators::groups::{
    CommitOffsets, CoordinationError, CoordinatorHandle, DeleteGroup, DeleteOffsets, GroupSnapshot,
    RewindGroup, SnapshotGroup, WithoutMembers, ensure_none_rejected,
};
use trimaran_broker_ops::forwarding::GroupOperation;
use trimaran_broker_ops::groups::GroupOps;
use trimaran_broker_ops::security::Access;
use trimaran_broker_ops::{OpError, OpResult, RequestContext};
use trimaran_coordinator::{
    CommitOptions, CommittedOffset, Committer, GroupId, OffsetCommit, OffsetToCommit,
    SharePartitionDescription, ShareTotals,
};
use trimaran_metadata::record::{GroupPosition, MirrorPhase};
use trimaran_metadata::{MetadataImage, MirroredTopic};
use trimaran_mirror::rules::group_offsets::{LocalCommit, Members, classify, may_be_removed};
use trimaran_recovery::position::{Decision, LocalOffset, Offer, Precedence, decide};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Offset, TopicId, TopicIdPartition, TopicPartition};

/// The topics to which a copy applies. A late request must not replace newer positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// Those that are being copied.
    Mirroring,
    /// Also those that are being promoted.
    Final,
    /// Those that are being copied, but only where the group may have consumed here.
    Undo,
    /// Those that return to their failover points.
    Rewind,
    /// Those that were reversed. Their queues return to the end of the common records.
    Reversal,
}

/// A group's position in the source.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct CopiedPosition {
    pub partition: TopicIdPartition,
    /// The position, limited to the records here; `None` while their end is unknown.
    pub copied: Option<GroupPosition>,
    /// The first unfinished offset without that limit.
    pub source_offset: Offset,
    /// Whether its precedence is not [`Precedence::Further`]. Brokers of earlier releases read this form.
    pub is_forced: bool,
}

/// The positions that a standby's group loses, because it has none there in the source.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Removal {
    pub mirror: String,
    /// The topics of the mirror for which the source's positions are unknown.
    pub except: BTreeSet<TopicId>,
    /// Whether the source has or had the group. Another consumer group only reads the standby, and keeps its offsets.
    pub is_followed: bool,
    /// Whether the source is known not to have had the group, although its offsets may look like copied ones.
    #[serde(default)]
    pub is_local: bool,
}

/// What one group gets.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct GroupCopy {
    pub stage: Stage,
    pub positions: Vec<CopiedPosition>,
    pub removal: Option<Removal>,
    /// The sender's position in the metadata log.
    pub metadata_index: u64,
    /// Whether members that would keep the group from getting its positions are removed.
    #[serde(default)]
    pub removes_members: bool,
}

/// What has become of one group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GroupOutcome {
    /// Whether members here have prevented a change.
    pub(super) has_members: bool,
    #[serde(default)]
    pub(super) has_removed_members: bool,
    /// The positions that remain different.
    pub(super) conflicts: Vec<OffsetConflict>,
    /// The positions that were further here, and have been replaced.
    pub(super) replaced: Vec<OffsetConflict>,
}

impl GroupCopy {
    fn topic<'a>(
        &self,
        image: &'a MetadataImage,
        id: TopicIdPartition,
    ) -> Option<&'a MirroredTopic> {
        image.partition(id)?;
        image
            .mirrors
            .topic(id.topic_id)
            .filter(|topic| match self.stage {
                Stage::Mirroring | Stage::Undo => topic.link.phase == MirrorPhase::Mirroring,
                Stage::Final => true,
                Stage::Rewind => topic.link.awaits_groups(),
                Stage::Reversal => matches!(
                    topic.link.phase,
                    MirrorPhase::Reversing | MirrorPhase::Mirroring
                ),
            })
    }

    /// Returns the ends of the logs that have returned to their failover points, and await their groups.
    fn rewound_ends(&self, image: &MetadataImage) -> BTreeMap<TopicIdPartition, Offset> {
        let mut ends = BTreeMap::new();
        let standbys = image.mirrors.iter().filter(|_| self.stage == Stage::Rewind);
        for (mirrored, topic) in standbys.flat_map(|mirror| image.mirrored_topics(&mirror.name)) {
            for (partition, _) in topic.partitions().filter(|_| mirrored.link.awaits_groups()) {
                let id = TopicIdPartition {
                    topic_id: topic.topic_id,
                    partition,
                };
                ends.extend(
                    mirrored
                        .partition(partition)
                        .end
                        .as_ref()
                        .map(|end| (id, end.offset)),
                );
            }
        }
        ends
    }

    /// `copied` is the position's first unfinished offset, limited to the records here.
    fn decide(&self, local: LocalOffset, position: &CopiedPosition, copied: Offset) -> Decision {
        let precedence = match (self.stage, position.is_forced) {
            (Stage::Undo, _) => Precedence::Undo,
            (_, true) => Precedence::Offered,
            (_, false) => Precedence::Further,
        };
        decide(
            local,
            Offer {
                offset: position.source_offset,
                end: copied,
            },
            precedence,
        )
    }

    /// Returns whether a consumer group loses its `local` offset, for which the source has none.
    fn removes(
        &self,
        topic: &MirroredTopic,
        partition: &TopicPartition,
        local: &CommittedOffset,
        had_members: bool,
    ) -> bool {
        let is_copied = !had_members && local.leader_epoch < Some(0);
        let predates_reversal = topic.partition(partition.partition).reversed_from.is_some()
            && !topic.link.has_rejoined
            && local.committed_at < topic.link.joined_at;
        self.removal_in(topic)
            .is_some_and(|removal| match self.stage {
                Stage::Undo => removal.is_followed && !is_copied,
                Stage::Rewind => {
                    removal.is_followed || (is_copied && !removal.is_local) || predates_reversal
                }
                _ => removal.is_followed || predates_reversal,
            })
    }

    /// Returns the removal, if it applies to a topic.
    fn removal_in(&self, topic: &MirroredTopic) -> Option<&Removal> {
        let link = &topic.link;
        self.removal.as_ref().filter(|removal| {
            removal.mirror == link.mirror
                && !removal.except.contains(&link.topic_id)
                && !link.phase.is_writable()
        })
    }
}

impl GroupOutcome {
    /// Reports the `difference` if the decision requires it, and returns whether the source's position applies.
    fn record(
        &mut self,
        decision: Decision,
        difference: impl FnOnce() -> Option<OffsetConflict>,
    ) -> bool {
        match decision {
            Decision::Overwrite => self.replaced.extend(difference()),
            Decision::Conflict => self.conflicts.extend(difference()),
            Decision::Replace | Decision::Keep => {}
        }
        matches!(decision, Decision::Replace | Decision::Overwrite)
    }
}

fn difference(
    group: &GroupId,
    topic: &MirroredTopic,
    position: &CopiedPosition,
    local: LocalOffset,
) -> Option<OffsetConflict> {
    let (LocalOffset::Consumed(local_offset) | LocalOffset::InUse(local_offset)) = local else {
        return None;
    };
    Some(OffsetConflict {
        group: group.as_str().to_owned(),
        is_queue: false,
        topic: topic.link.name.clone(),
        partition: position.partition.partition,
        local_offset,
        source_offset: position.source_offset,
        has_members: matches!(local, LocalOffset::InUse(_)),
    })
}

/// Panics unless a mirror has the partition. Nothing can restore a position that is rewound or removed.
fn assert_mirrored(image: &MetadataImage, partition: TopicIdPartition) {
    assert!(
        image.mirrors.topic(partition.topic_id).is_some(),
        "a mirror would change a group's position in {partition}, which it does not copy"
    );
}

fn if_found<T>(result: Result<T, impl Into<OpError>>) -> OpResult<Option<T>> {
    match result.map_err(Into::into) {
        Err(error) if error.code == KafkaError::GroupIdNotFound => Ok(None),
        result => result.map(Some),
    }
}

fn to_commit(position: &GroupPosition) -> OffsetToCommit {
    OffsetToCommit {
        next_offset: position.next_offset,
        leader_epoch: None,
        metadata: position.metadata.clone(),
    }
}

/// Commits those offsets of the source that replace a consumer group's own, and rewinds those that a reversal has made invalid.
#[derive(Debug, Serialize, Deserialize)]
pub struct CopyOffsets {
    group: GroupId,
    /// With `is_final`, the form of `copy` that brokers of earlier releases send and read.
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
    is_final: bool,
    #[serde(default)]
    copy: Option<GroupCopy>,
}

/// The response to [`CopyOffsets`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum CopyResponse {
    /// From or for an earlier release: whether the group has no members.
    Brief(bool),
    /// The whole outcome.
    Full(GroupOutcome),
}

/// The new offset in each partition that changes. `None` deletes one.
type OffsetChanges = BTreeMap<TopicPartition, Option<OffsetToCommit>>;

impl CopyOffsets {
    pub(super) fn new(image: &MetadataImage, group: GroupId, copy: GroupCopy) -> Self {
        let offsets = copy.positions.iter().filter_map(|position| {
            let topic = image.topics.get(position.partition.topic_id)?.name.clone();
            Some((
                TopicPartition {
                    topic,
                    partition: position.partition.partition,
                },
                to_commit(position.copied.as_ref()?),
            ))
        });
        Self {
            group,
            offsets: offsets.collect(),
            is_final: copy.stage == Stage::Final,
            copy: Some(copy),
        }
    }

    fn copy_of_earlier_release(&self, image: &MetadataImage) -> GroupCopy {
        let positions = self.offsets.iter().filter_map(|(partition, offset)| {
            Some(CopiedPosition {
                partition: image.resolve_partition_id(partition)?,
                copied: Some(GroupPosition {
                    metadata: offset.metadata.clone(),
                    ..GroupPosition::at(offset.next_offset)
                }),
                source_offset: offset.next_offset,
                is_forced: false,
            })
        });
        GroupCopy {
            stage: if self.is_final {
                Stage::Final
            } else {
                Stage::Mirroring
            },
            positions: positions.collect(),
            removal: None,
            metadata_index: 0,
            removes_members: false,
        }
    }

    fn plan(
        &self,
        image: &MetadataImage,
        copy: &GroupCopy,
        snapshot: Option<&GroupSnapshot>,
    ) -> (OffsetChanges, GroupOutcome) {
        let has_members = snapshot.is_some_and(|group| !group.description.members.is_empty());
        let had_members = snapshot.is_some_and(|group| !group.description.protocol_type.is_empty());
        let members = match (has_members, had_members) {
            (true, _) => Members::Active,
            (false, true) => Members::Former,
            (false, false) => Members::Never,
        };
        let mut others = snapshot
            .map(|group| group.offsets.clone())
            .unwrap_or_default();
        let mut changes = OffsetChanges::new();
        let mut outcome = GroupOutcome::default();
        for position in &copy.positions {
            let Some(topic) = copy.topic(image, position.partition) else {
                continue;
            };
            let partition = TopicPartition {
                topic: topic.link.name.clone(),
                partition: position.partition.partition,
            };
            let local = others.remove(&partition);
            outcome.has_members |= has_members;
            let Some(copied) = &position.copied else {
                continue;
            };
            let cut = topic.partition(partition.partition).cut;
            let commit = local.as_ref().map(|local| LocalCommit {
                next_offset: local.next_offset,
                leader_epoch: local.leader_epoch,
                committed_at: local.committed_at,
            });
            let origin = classify(commit, members, topic.link.joined_at, cut);
            let decision = copy.decide(origin, position, copied.next_offset);
            let is_admitted = outcome.record(decision, || {
                difference(&self.group, topic, position, origin)
            });
            if is_admitted
                && local.is_none_or(|local| {
                    local.next_offset != copied.next_offset || local.metadata != copied.metadata
                })
            {
                changes.insert(partition, Some(to_commit(copied)));
            }
        }
        for (partition, local) in others {
            let topic = image
                .resolve_partition_id(&partition)
                .and_then(|id| copy.topic(image, id));
            if topic.is_some_and(|topic| copy.removes(topic, &partition, &local, had_members)) {
                changes.insert(partition, None);
            } else if let Some(offset) = rewound(image, &partition, &local) {
                changes.insert(partition, Some(offset));
            }
        }
        if has_members {
            changes.clear();
        }
        (changes, outcome)
    }

    async fn apply(
        &self,
        coordinator: &CoordinatorHandle,
        changes: OffsetChanges,
        removes_members: bool,
    ) -> OpResult<()> {
        let mut offsets = Vec::new();
        let mut removed = Vec::new();
        for (partition, offset) in changes {
            match offset {
                Some(offset) => offsets.push((partition, offset)),
                None => removed.push(partition),
            }
        }
        let commit = CommitOffsets {
            commit: OffsetCommit {
                group: self.group.clone(),
                committer: Committer::Standalone,
                offsets,
            },
            options: CommitOptions::default(),
            always_creates_group: false,
        };
        if removes_members {
            let request = WithoutMembers {
                commit,
                deleted: removed,
            };
            return Ok(ensure_none_rejected(coordinator.send(request).await?)?);
        }
        if !commit.commit.offsets.is_empty() {
            ensure_none_rejected(coordinator.send(commit).await?)?;
        }
        if !removed.is_empty() {
            let request = DeleteOffsets {
                group: self.group.clone(),
                partitions: Some(removed),
            };
            ensure_none_rejected(coordinator.send(request).await?)?;
        }
        Ok(())
    }
}

impl GroupOperation for CopyOffsets {
    const NAME: &'static str = "copy-mirrored-offsets";
    type Subject = GroupOps;
    type Output = CopyResponse;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Alter, Resource::CLUSTER)
    }

    async fn run(
        &self,
        ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<CopyResponse> {
        let group = self.group.clone();
        let mut snapshot = if_found(coordinator.send(SnapshotGroup { group }).await)?;
        let image = current_image(ops, self.copy.as_ref()).await?;
        let copy = self
            .copy
            .clone()
            .unwrap_or_else(|| self.copy_of_earlier_release(&image));
        let (mut changes, mut outcome) = self.plan(&image, &copy, snapshot.as_ref());
        let removes_members = copy.removes_members && outcome.has_members;
        if let Some(group) = snapshot.as_mut().filter(|_| removes_members) {
            group.description.members.clear();
            (changes, outcome) = self.plan(&image, &copy, Some(group));
            outcome.has_removed_members = true;
        }
        let has_members = snapshot
            .as_ref()
            .is_some_and(|group| !group.description.members.is_empty());
        assert!(
            !has_members || changes.is_empty(),
            "a mirror would move the offsets of an active group"
        );
        for partition in changes
            .keys()
            .filter_map(|partition| image.resolve_partition_id(partition))
        {
            assert_mirrored(&image, partition);
        }
        let removals = changes.values().filter(|offset| offset.is_none()).count();
        if copy.positions.is_empty()
            && removals > 0
            && snapshot.is_some_and(|group| group.offsets.len() == removals)
        {
            let group = self.group.clone();
            coordinator.send(DeleteGroup { group }).await?;
        } else {
            self.apply(coordinator, changes, removes_members).await?;
        }
        let (group, ends) = (self.group.clone(), copy.rewound_ends(&image));
        if !ends.is_empty() {
            coordinator.send(RewindGroup { group, ends }).await?;
        }
        Ok(match self.copy {
            Some(_) => CopyResponse::Full(outcome),
            None => CopyResponse::Brief(!outcome.has_members),
        })
    }
}

/// Returns metadata that is at least as new as the sender's. With older phases, the copy would skip topics unnoticed.
async fn current_image(
    ops: &GroupOps,
    copy: Option<&GroupCopy>,
) -> OpResult<std::sync::Arc<MetadataImage>> {
    let index = copy.map_or(0, |copy| copy.metadata_index);
    ops.metadata
        .wait_until(|image| image.position.index >= index)
        .await;
    let image = Some(ops.metadata.image()).filter(|image| image.position.index >= index);
    image.ok_or_else(|| {
        OpError::new(
            KafkaError::CoordinatorNotAvailable,
            "the coordinator's metadata is behind",
        )
    })
}

/// Returns the replacement of an offset in the records that a reversal or a consistent failover removes.
fn rewound(
    image: &MetadataImage,
    partition: &TopicPartition,
    local: &CommittedOffset,
) -> Option<OffsetToCommit> {
    let topic = image
        .mirrors
        .topic(image.topics.by_name(&partition.topic)?.topic_id)?;
    let state = topic.partition(partition.partition);
    let end = if topic.link.awaits_groups() {
        topic.point.as_ref()?.partition(partition.partition).end
    } else {
        // Copied offsets have no leader epoch, so only an epoch proves that a later commit is outdated.
        let is_outdated = local.committed_at < topic.link.joined_at
            || (local.leader_epoch >= Some(0)
                && may_be_removed(local.next_offset, local.leader_epoch, state.cut));
        state.reversed_from.as_ref().filter(|_| is_outdated)?.offset
    };
    (local.next_offset > end).then(|| OffsetToCommit {
        next_offset: end,
        leader_epoch: None,
        metadata: local.metadata.clone(),
    })
}

/// Gives a queue the progress that it has in the source.
#[derive(Debug, Serialize, Deserialize)]
pub struct CopyQueue {
    pub(super) group: GroupId,
    pub(super) copy: GroupCopy,
}

impl CopyQueue {
    fn plan(
        &self,
        image: &MetadataImage,
        local: &[SharePartitionDescription],
        has_members: bool,
    ) -> (Vec<(TopicIdPartition, Option<GroupPosition>)>, GroupOutcome) {
        let mut others: BTreeMap<_, _> =
            local.iter().map(|state| (state.partition, state)).collect();
        // Copied progress has neither leases nor counters.
        others.retain(|_, state| {
            self.copy.stage != Stage::Undo
                || state.leased > 0
                || state.totals != ShareTotals::default()
        });
        let mut changes = Vec::new();
        let mut outcome = GroupOutcome::default();
        for position in &self.copy.positions {
            let local = others.remove(&position.partition);
            outcome.has_members |= has_members;
            let Some((topic, copied)) = self
                .copy
                .topic(image, position.partition)
                .zip(position.copied.as_ref())
            else {
                continue;
            };
            let reached = if has_members {
                LocalOffset::InUse
            } else {
                LocalOffset::Consumed
            };
            let origin = match local {
                None => LocalOffset::Absent,
                // A worker that has received records here may have finished any of them.
                Some(local) if local.next_offset > copied.next_offset => reached(local.next_offset),
                Some(local) => reached(local.start_offset),
            };
            let decision = self.copy.decide(origin, position, copied.start());
            let is_admitted = outcome.record(decision, || {
                Some(OffsetConflict {
                    is_queue: true,
                    ..difference(&self.group, topic, position, origin)?
                })
            });
            changes.extend(is_admitted.then(|| (position.partition, Some(copied.clone()))));
        }
        for (id, local) in others {
            let Some(topic) = self.copy.topic(image, id) else {
                continue;
            };
            let common = topic
                .partition(id.partition)
                .reversed_from
                .as_ref()
                .filter(|_| self.copy.stage == Stage::Reversal);
            if self.copy.removal_in(topic).is_some() {
                changes.push((id, None));
            } else if let Some(common) = common.filter(|common| local.next_offset > common.offset) {
                changes.push((
                    id,
                    Some(GroupPosition::at(local.start_offset.min(common.offset))),
                ));
            }
        }
        (changes, outcome)
    }
}

impl GroupOperation for CopyQueue {
    const NAME: &'static str = "copy-mirrored-queue";
    type Subject = GroupOps;
    type Output = GroupOutcome;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Alter, Resource::CLUSTER)
    }

    async fn run(
        &self,
        ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<GroupOutcome> {
        let group = self.group.clone();
        let snapshot = if_found(coordinator.send(SnapshotQueue { group }).await)?;
        let is_active = snapshot
            .as_ref()
            .is_some_and(|queue| !queue.description.members.is_empty());
        let has_members = is_active && !self.copy.removes_members;
        let local = snapshot
            .map(|queue| queue.description.partitions)
            .unwrap_or_default();
        let image = current_image(ops, Some(&self.copy)).await?;
        let (positions, mut outcome) = self.plan(&image, &local, has_members);
        if positions.is_empty() || has_members {
            return Ok(outcome);
        }
        outcome.has_removed_members = is_active;
        for (partition, _) in &positions {
            assert_mirrored(&image, *partition);
        }
        let group = self.group.clone();
        let is_deleted = positions.len() == local.len()
            && positions.iter().all(|(_, position)| position.is_none());
        let import = ImportQueue {
            group: group.clone(),
            positions,
            removes_members: self.copy.removes_members || self.copy.stage == Stage::Rewind,
        };
        let has_workers =
            |error: &CoordinationError| error.kafka_error() == KafkaError::NonEmptyGroup;
        let result = match is_deleted {
            true => match coordinator.send(DeleteGroup { group }).await {
                Err(error) if has_workers(&error) && import.removes_members => {
                    coordinator.send(import).await
                }
                result => result,
            },
            false => coordinator.send(import).await,
        };
        match result {
            Err(error) if has_workers(&error) => Ok(self.plan(&image, &local, true).1),
            result => Ok(result.map(|()| outcome)?),
        }
    }
}
