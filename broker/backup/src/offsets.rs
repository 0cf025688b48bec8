//! Saves and restores the offsets of consumer groups and queues.
//!
//! A queue is saved as its first unfinished offsets, so a restore delivers later records again.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::groups::queues::{ResetShareOffsets, SnapshotQueue};
use trimaran_broker_ops::forwarding::GroupOperation;
use trimaran_broker_ops::groups::{GroupOps, parse_group_id_allowing_empty};
use trimaran_broker_ops::security::Access;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_coordinator::{GroupId, OffsetToCommit};
use trimaran_metadata::record::RemoteState;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Offset, TopicId, TopicIdPartition, TopicPartition};

use super::document::{SavedGroup, SavedOffsets};
use super::{BackupOps, INTERNAL_TIMEOUT};

/// How many groups are queried at once.
const GROUPS_AT_ONCE: usize = 16;

/// The topics in which a restore sets offsets.
#[derive(Debug, Default)]
pub(super) struct RestoredTopics {
    /// Each topic's id in this cluster, by its id in the backup.
    pub ids: BTreeMap<TopicId, TopicId>,
    /// The ids in this cluster of those that are downloaded from a copy.
    pub copied: BTreeSet<TopicId>,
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

    /// Gives a group its offsets in `topics`, unless it has some there. Returns `None` if there was none
    /// to set, and otherwise how many were lowered to the end of the restored records.
    pub(super) async fn restore_group(
        &self,
        saved: &SavedGroup,
        topics: &RestoredTopics,
    ) -> OpResult<Option<usize>> {
        let group = parse_group_id_allowing_empty(&saved.id)?;
        let mut selected = saved.offsets.clone();
        selected.retain(|(id, ..)| topics.ids.contains_key(&id.topic_id));
        for (id, ..) in &mut selected {
            id.topic_id = topics.ids[&id.topic_id];
        }
        if !saved.is_queue && !selected.is_empty() {
            let existing = self.committed(&group).await?;
            selected.retain(|(id, ..)| !existing.contains_key(id));
        }
        let mut offsets = Vec::new();
        let mut lowered = 0;
        for (id, offset, metadata) in selected {
            // A higher offset would skip the records that are produced after the restore.
            if let Some((partition, end)) = self
                .restored_end(id, topics.copied.contains(&id.topic_id))
                .await?
            {
                lowered += usize::from(offset > end);
                let offset = OffsetToCommit {
                    next_offset: offset.min(end),
                    leader_epoch: None,
                    metadata,
                };
                offsets.push((id, partition, offset));
            }
        }
        if offsets.is_empty() {
            return Ok(None);
        }
        let groups = &*self.groups;
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        if saved.is_queue {
            let offsets = offsets
                .iter()
                .map(|(id, _, offset)| (*id, offset.next_offset))
                .collect();
            let operation = RestoreQueueOffsets { group, offsets };
            let restored = groups
                .forwarder
                .run_at_coordinator(groups, &context, &operation);
            return Ok(restored.await?.then_some(lowered));
        }
        let offsets = offsets
            .into_iter()
            .map(|(_, partition, offset)| (partition, offset))
            .collect();
        groups.set_offsets(&context, &group, offsets).await?;
        Ok(Some(lowered))
    }

    /// Returns the partition's name, and the first offset after its restored records.
    async fn restored_end(
        &self,
        id: TopicIdPartition,
        was_copied: bool,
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
            None if !was_copied => Offset::ZERO,
            // A copy may have left this cluster's bucket after its download.
            Some(RemoteState::Uploaded) | None => {
                self.router.offsets(id, None).await?.high_watermark
            }
        };
        let topic = topic.name.clone();
        let partition = id.partition;
        Ok(Some((TopicPartition { topic, partition }, end)))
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
        _ops: &GroupOps,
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
        coordinator
            .send(ResetShareOffsets { group, offsets })
            .await?;
        Ok(true)
    }
}
