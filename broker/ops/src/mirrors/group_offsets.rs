//! Copies the committed offsets of the source's groups.
//!
//! They are committed without a leader epoch. With the source's epoch, a Java consumer would rewind or
//! wait for ever, because this cluster has its own epochs.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use trimaran_broker_coordinators::groups::{
    CommitOffsets, CoordinatorHandle, SnapshotGroup, ensure_none_rejected,
};
use trimaran_coordinator::{
    CommitOptions, CommittedOffset, Committer, GroupId, OffsetCommit, OffsetToCommit,
};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{Mirror, MirrorPhase};
use trimaran_mirror::rules::group_offsets::{LocalOffset, may_be_removed, replaces};
use trimaran_mirror::source::SourceGroup;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, TopicIdPartition, TopicPartition};

use super::status::PartitionReports;
use super::sync::link_of;
use super::{INTERNAL_TIMEOUT, MirrorOps, invalid};
use crate::fan_out::join_changes;
use crate::forwarding::GroupOperation;
use crate::groups::{GroupOps, parse_group_id_allowing_empty};
use crate::security::Access;
use crate::{OpError, OpResult, RequestContext};

/// What became of the source's groups.
#[derive(Debug, Default)]
pub(super) struct CopiedGroups {
    /// The groups whose offsets are here.
    pub copied: Vec<String>,
    /// The groups that have members in this cluster, and were left alone.
    pub moved: Vec<String>,
    pub errors: Vec<String>,
}

impl MirrorOps {
    /// Commits the offsets of `groups`, limited to the records that are copied and committed. Only the
    /// final copy applies to topics that are being promoted.
    pub(super) async fn copy_offsets(
        &self,
        mirror: &Mirror,
        groups: &[SourceGroup],
        is_final: bool,
    ) -> CopiedGroups {
        let groups: Vec<_> = groups
            .iter()
            .filter(|it| !it.offsets.as_ref().is_ok_and(Vec::is_empty))
            .collect();
        let mut result = CopiedGroups::default();
        if groups.is_empty() {
            return result;
        }
        let reports = self.partition_reports().await;
        let copies = (0..groups.len())
            .map(|index| Box::pin(self.copy_group(mirror, groups[index], &reports, is_final)));
        for (group, outcome) in groups.iter().zip(join_changes(copies).await) {
            match outcome {
                Ok(true) => result.copied.push(group.id.clone()),
                Ok(false) => result.moved.push(group.id.clone()),
                Err(error) => result.errors.push(format!(
                    "cannot copy the offsets of group {}: {error}",
                    group.id
                )),
            }
        }
        result
    }

    /// Moves the offsets that point into records which a reversal removes back to where those begin.
    /// The new source may have no offset that would replace them.
    pub(super) fn rewind_groups(&self) -> BoxFuture<'_, OpResult<()>> {
        Box::pin(async move {
            let context = RequestContext::internal(INTERNAL_TIMEOUT);
            let groups = self.groups.list_groups(&context).await?;
            let rewinds = groups.into_iter().map(|listed| {
                Box::pin(async move {
                    let group = parse_group_id_allowing_empty(&listed.overview.group_id)?;
                    self.commit_at_coordinator(CopyOffsets {
                        group,
                        offsets: Vec::new(),
                        is_final: false,
                    })
                    .await
                })
            });
            join_changes(rewinds)
                .await
                .into_iter()
                .try_for_each(|result| result.map(drop))
        })
    }

    async fn commit_at_coordinator(&self, operation: CopyOffsets) -> OpResult<bool> {
        let (groups, context) = (&*self.groups, RequestContext::internal(INTERNAL_TIMEOUT));
        groups
            .forwarder
            .run_at_coordinator(groups, &context, &operation)
            .await
    }

    async fn copy_group(
        &self,
        mirror: &Mirror,
        group: &SourceGroup,
        reports: &PartitionReports,
        is_final: bool,
    ) -> OpResult<bool> {
        let (image, mut offsets) = (self.metadata.image(), Vec::new());
        for (name, partition, offset, metadata) in group
            .offsets
            .clone()
            .map_err(|it| invalid(it.to_string()))?
        {
            let Some(link) = link_of(&image, mirror, &name).map(|it| &it.link) else {
                continue;
            };
            let id = TopicIdPartition {
                topic_id: link.topic_id,
                partition,
            };
            let end = match reports.get(&id).and_then(|it| it.committed_end) {
                Some(end) => end,
                None if is_final && image.partition(id).is_some() => {
                    return Err(invalid(format!(
                        "the leader of {name}-{partition} does not respond"
                    )));
                }
                None => continue,
            };
            let offset = OffsetToCommit {
                next_offset: offset.min(end),
                leader_epoch: None,
                metadata,
            };
            offsets.push((
                TopicPartition {
                    topic: link.name.clone(),
                    partition,
                },
                offset,
            ));
        }
        let group = parse_group_id_allowing_empty(&group.id)?;
        self.commit_at_coordinator(CopyOffsets {
            group,
            offsets,
            is_final,
        })
        .await
    }
}

/// Commits those offsets of the source that replace the group's own, and rewinds those that a reversal
/// has made invalid. It returns `false` if the group
/// has members.
#[derive(Debug, Serialize, Deserialize)]
pub struct CopyOffsets {
    group: GroupId,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
    is_final: bool,
}

impl GroupOperation for CopyOffsets {
    const NAME: &'static str = "copy-mirrored-offsets";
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
        let snapshot = match coordinator
            .send(SnapshotGroup { group })
            .await
            .map_err(OpError::from)
        {
            Ok(snapshot) if !snapshot.description.members.is_empty() => return Ok(false),
            Err(error) if error.code == KafkaError::GroupIdNotFound => None,
            snapshot => Some(snapshot?),
        };
        let had_members = snapshot
            .as_ref()
            .is_some_and(|it| !it.description.protocol_type.is_empty());
        let (image, mut offsets) = (ops.metadata.image(), BTreeMap::new());
        for (partition, local) in snapshot.iter().flat_map(|it| &it.offsets) {
            offsets.extend(rewound(&image, partition, local).map(|it| (partition.clone(), it)));
        }
        for (partition, offset) in &self.offsets {
            let topic = match image
                .mirrors
                .topic(ops.metadata.partition_id(partition)?.topic_id)
            {
                Some(topic) if self.is_final || topic.link.phase == MirrorPhase::Mirroring => topic,
                // A late round must not replace the final offsets.
                _ => continue,
            };
            let cut = topic.partition(partition.partition).cut;
            let local = snapshot
                .as_ref()
                .and_then(|it| it.offsets.get(partition))
                .map(|it| LocalOffset {
                    offset: it.next_offset,
                    committed_at: it.committed_at,
                    has_consumers: (had_members || it.leader_epoch >= Some(0))
                        && !may_be_removed(it.next_offset, it.leader_epoch, cut),
                });
            if replaces(offset.next_offset, local, topic.link.joined_at) {
                offsets.insert(partition.clone(), offset.clone());
            }
        }
        if !offsets.is_empty() {
            let (group, committer) = (self.group.clone(), Committer::Standalone);
            let request = CommitOffsets {
                commit: OffsetCommit {
                    group,
                    committer,
                    offsets: offsets.into_iter().collect(),
                },
                options: CommitOptions::default(),
                always_creates_group: false,
            };
            ensure_none_rejected(coordinator.send(request).await?)?;
        }
        Ok(true)
    }
}

/// Returns the replacement of an offset in the records that a reversal removes.
fn rewound(
    image: &MetadataImage,
    partition: &TopicPartition,
    local: &CommittedOffset,
) -> Option<OffsetToCommit> {
    let topic = image
        .mirrors
        .topic(image.topics.by_name(&partition.topic)?.topic_id)?;
    let state = topic.partition(partition.partition);
    let common_end = state.reversed_from.as_ref()?.offset;
    // Copied offsets have no leader epoch, so only an epoch proves that a later commit is outdated.
    let is_outdated = local.committed_at < topic.link.joined_at
        || (local.leader_epoch >= Some(0)
            && may_be_removed(local.next_offset, local.leader_epoch, state.cut));
    (is_outdated && local.next_offset > common_end).then(|| OffsetToCommit {
        next_offset: common_end,
        leader_epoch: None,
        metadata: local.metadata.clone(),
    })
}
