//! Saves and restores the offsets of consumer groups and queues.
//!
//! A queue is saved as its first unfinished offsets, so a restore delivers later records again.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use trimaran_broker_coordinators::groups::queues::{
    ResetShareOffsets, RestoreShareOffsets, SnapshotQueue,
};
use trimaran_broker_coordinators::groups::{CoordinatorHandle, RestoreOffsets};
use trimaran_broker_ops::forwarding::GroupOperation;
use trimaran_broker_ops::groups::{GroupOps, parse_group_id_allowing_empty};
use trimaran_broker_ops::security::Access;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_coordinator::{GroupId, OffsetToCommit};
use trimaran_metadata::record::RemoteState;
use trimaran_recovery::checkpoint::SavedGroup;
use trimaran_recovery::position::{Decision, LocalOffset, Offer, Precedence, decide};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Offset, TopicId, TopicIdPartition, TopicPartition};

use super::document::SavedOffsets;
use super::{BackupOps, INTERNAL_TIMEOUT, list_names};

/// How many groups are queried at once.
const GROUPS_AT_ONCE: usize = 16;

/// The topics in which a restore sets offsets.
#[derive(Debug, Default)]
pub(super) struct RestoredTopics {
    /// Each topic's id in this cluster, by its id in the backup.
    pub ids: BTreeMap<TopicId, TopicId>,
    /// The ids in this cluster of those that are downloaded from a copy.
    pub copied: BTreeSet<TopicId>,
    /// The ends of their partitions, as far as they were needed.
    pub ends: BTreeMap<TopicId, Vec<Offset>>,
}

/// What a restore has done for one group.
#[derive(Debug, Default)]
pub(super) struct RestoredGroup {
    /// Whether it has set any offset.
    pub has_offsets: bool,
    /// How many of them were lowered to the end of the restored records.
    pub lowered: usize,
    pub warnings: Vec<String>,
}

impl BackupOps {
    pub(super) async fn save_offsets(&self) -> OpResult<SavedOffsets> {
        let taken_at = self.metadata.now();
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        let listed = self.groups.list_groups(&context).await?;
        let saved =
            stream::iter(listed).map(|group| Box::pin(self.save_group(group.overview.group_id)));
        let mut groups: Vec<_> = saved.buffered(GROUPS_AT_ONCE).try_collect().await?;
        groups.extend(self.save_queues().await?);
        groups.retain(|group| !group.offsets.is_empty());
        Ok(SavedOffsets { taken_at, groups })
    }

    pub(super) async fn save_queues(&self) -> OpResult<Vec<SavedGroup>> {
        let image = self.metadata.image();
        let mut groups = Vec::new();
        for queue in self.queues.all_queues().await? {
            let offsets = queue.partitions.into_iter().filter_map(|state| {
                let topic = state.topic;
                let partition = state.partition;
                let id = image.resolve_partition_id(&TopicPartition { topic, partition })?;
                Some((id, state.start_offset, String::new()))
            });
            groups.push(SavedGroup {
                id: queue.group,
                is_queue: true,
                offsets: offsets.collect(),
            });
        }
        Ok(groups)
    }

    async fn save_group(&self, id: String) -> OpResult<SavedGroup> {
        let committed = self.committed(&parse_group_id_allowing_empty(&id)?).await?;
        let offsets = committed
            .into_iter()
            .map(|(id, (offset, metadata))| (id, offset, metadata));
        Ok(SavedGroup {
            id,
            is_queue: false,
            offsets: offsets.collect(),
        })
    }

    async fn committed(
        &self,
        group: &GroupId,
    ) -> OpResult<BTreeMap<TopicIdPartition, (Offset, String)>> {
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        let offsets = match self.groups.list_group_offsets(&context, group).await {
            Err(error) if error.code == KafkaError::GroupIdNotFound => Vec::new(),
            result => result?,
        };
        let image = self.metadata.image();
        let by_id = offsets.into_iter().filter_map(|(partition, offset)| {
            Some((
                image.resolve_partition_id(&partition)?,
                (offset.next_offset, offset.metadata),
            ))
        });
        Ok(by_id.collect())
    }

    /// Returns the ids of the consumer groups that have members.
    pub(super) async fn groups_with_members(&self) -> BTreeSet<String> {
        let image = self.metadata.image();
        let cut = Box::pin(self.cut_for_standby(&image, false)).await;
        let groups = cut.groups.into_iter();
        groups
            .filter_map(|(id, has_members)| has_members.then_some(id))
            .collect()
    }

    /// Gives a group its offsets in `topics`, wherever it has none.
    pub(super) async fn restore_group(
        &self,
        saved: &SavedGroup,
        topics: &mut RestoredTopics,
    ) -> OpResult<RestoredGroup> {
        let group = parse_group_id_allowing_empty(&saved.id)?;
        let mut restored = RestoredGroup::default();
        let mut selected = saved.offsets.clone();
        selected.retain(|(id, ..)| topics.ids.contains_key(&id.topic_id));
        // A queue's coordinator keeps the existing positions by itself.
        let existing = match saved.is_queue || selected.is_empty() {
            true => BTreeMap::new(),
            false => self.committed(&group).await?,
        };
        let (mut offsets, mut kept) = (Vec::new(), Vec::new());
        for (mut id, offset, metadata) in selected {
            id.topic_id = topics.ids[&id.topic_id];
            let Some((partition, end)) = self.restored_end(id, topics).await? else {
                continue;
            };
            let (own, offer) = (existing.get(&id).map(|it| it.0), Offer { offset, end });
            match decide(
                own.map_or(LocalOffset::Absent, LocalOffset::Consumed),
                offer,
                Precedence::Local,
            ) {
                Decision::Replace | Decision::Overwrite => {
                    restored.lowered += usize::from(offset > end)
                }
                Decision::Keep => continue,
                Decision::Conflict => {
                    kept.extend(own.map(|own| format!("{own} instead of {offset} in {partition}")));
                    continue;
                }
            }
            let next_offset = offer.limited();
            let offset = OffsetToCommit {
                next_offset,
                leader_epoch: None,
                metadata,
            };
            offsets.push((id, partition, offset));
        }
        if !kept.is_empty() {
            let kept = list_names(kept);
            restored.warnings.push(format!(
                "group '{}' keeps the offsets that it has in this cluster: {kept}",
                saved.id
            ));
        }
        if !offsets.is_empty() {
            self.set_restored_offsets((group, saved.is_queue), offsets, &mut restored)
                .await?;
        }
        Ok(restored)
    }

    async fn set_restored_offsets(
        &self,
        (group, is_queue): (GroupId, bool),
        offsets: Vec<(TopicIdPartition, TopicPartition, OffsetToCommit)>,
        restored: &mut RestoredGroup,
    ) -> OpResult<()> {
        let groups = &*self.groups;
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        if is_queue {
            let offsets = offsets
                .iter()
                .map(|(id, _, offset)| (*id, offset.next_offset));
            let operation = RestoreQueueOffsets {
                group,
                offsets: offsets.collect(),
            };
            restored.has_offsets = groups
                .forwarder
                .run_at_coordinator(groups, &context, &operation)
                .await?;
            restored.lowered *= usize::from(restored.has_offsets);
            return Ok(());
        }
        let image = self.metadata.image();
        let offsets = offsets
            .into_iter()
            .map(|(_, partition, offset)| (partition, offset));
        let (offsets, open): (Vec<_>, Vec<_>) =
            offsets.partition(|(it, _)| image.topics.is_closed(&it.topic));
        if !offsets.is_empty() {
            let operation = RestoreGroupOffsets {
                group: group.clone(),
                offsets,
            };
            groups
                .forwarder
                .run_at_coordinator(groups, &context, &operation)
                .await?;
        }
        if !open.is_empty() {
            groups.set_offsets(&context, &group, open).await?;
        }
        restored.has_offsets = true;
        Ok(())
    }

    /// Returns the partition's name, and the first offset after its restored records.
    async fn restored_end(
        &self,
        id: TopicIdPartition,
        topics: &mut RestoredTopics,
    ) -> OpResult<Option<(TopicPartition, Offset)>> {
        let image = self.metadata.image();
        let Some(topic) = image
            .topics
            .get(id.topic_id)
            .filter(|_| image.partition(id).is_some())
        else {
            return Ok(None);
        };
        let end = match topic.remote_state(id.partition) {
            Some(RemoteState::RestoredAt(end) | RemoteState::LoadingUntil(end)) => end,
            None if !topics.copied.contains(&id.topic_id) => Offset::ZERO,
            // The partition has downloaded its copy.
            Some(RemoteState::Uploaded) | None => {
                if let Entry::Vacant(entry) = topics.ends.entry(id.topic_id) {
                    let provenance = self.provenance(id.topic_id).await?;
                    entry.insert(provenance.map(|it| it.ends).unwrap_or_default());
                }
                match topics.ends[&id.topic_id].get(id.partition.0 as usize) {
                    Some(end) => *end,
                    None => self.router.offsets(id, None).await?.high_watermark,
                }
            }
        };
        let topic = topic.name.clone();
        let partition = id.partition;
        Ok(Some((TopicPartition { topic, partition }, end)))
    }
}

/// Sets a consumer group's offsets in closed topics.
#[derive(Debug, Serialize, Deserialize)]
pub struct RestoreGroupOffsets {
    group: GroupId,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
}

impl GroupOperation for RestoreGroupOffsets {
    const NAME: &'static str = "restore-group-offsets";
    type Subject = GroupOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Alter, Resource::CLUSTER)
    }

    async fn run(
        &self,
        _ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let (group, offsets) = (self.group.clone(), self.offsets.clone());
        Ok(coordinator.send(RestoreOffsets { group, offsets }).await?)
    }
}

/// Sets a queue's start offsets in the partitions where it has none. It returns whether there were any.
#[derive(Debug, Serialize, Deserialize)]
pub struct RestoreQueueOffsets {
    group: GroupId,
    offsets: Vec<(TopicIdPartition, Offset)>,
}

impl GroupOperation for RestoreQueueOffsets {
    const NAME: &'static str = "restore-queue-offsets";
    type Subject = GroupOps;
    type Output = bool;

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
    ) -> OpResult<bool> {
        let group = self.group.clone();
        let existing = match coordinator.send(SnapshotQueue { group }).await {
            Err(error) if error.kafka_error() == KafkaError::GroupIdNotFound => Vec::new(),
            result => result?.description.partitions,
        };
        let group = self.group.clone();
        let mut offsets = self.offsets.clone();
        offsets.retain(|(id, _)| existing.iter().all(|state| state.partition != *id));
        if offsets.is_empty() {
            return Ok(false);
        }
        let image = ops.metadata.image();
        let is_open = |id: &TopicIdPartition| {
            image
                .topics
                .get(id.topic_id)
                .is_some_and(|it| !it.is_closed)
        };
        let (open, offsets): (Vec<_>, Vec<_>) =
            offsets.into_iter().partition(|(id, _)| is_open(id));
        if !offsets.is_empty() {
            let group = group.clone();
            coordinator
                .send(RestoreShareOffsets { group, offsets })
                .await?;
        }
        if !open.is_empty() {
            coordinator
                .send(ResetShareOffsets {
                    group,
                    offsets: open,
                })
                .await?;
        }
        Ok(true)
    }
}
