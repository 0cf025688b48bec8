//! Copies the positions of the source's consumer groups and queues.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::BoxFuture;
use trimaran_api::rest::mirrors::OffsetConflict;
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::groups::parse_group_id_allowing_empty;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{GroupPoint, Mirror};
use trimaran_mirror::rules::failover_points::SourceCut;
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::{Source, SourceCluster, SourceGroup};
use trimaran_recovery::position::Precedence;
use trimaran_types::{Offset, PartitionIndex, TopicIdPartition};

use super::group_operations::{
    CopiedPosition, CopyOffsets, CopyQueue, CopyResponse, GroupCopy, GroupOutcome, Removal, Stage,
};
use super::source_queries::SourceQuery;
use super::status::StatusFacts;
use super::sync::link_of;
use super::{INTERNAL_TIMEOUT, MirrorOps, invalid};

/// The selected groups of a source.
#[derive(Debug, Default)]
pub(super) struct SourceGroups {
    pub groups: Vec<SourceGroup>,
    /// The topics in which no other group has a position. Only a standby knows that.
    pub complete_topics: BTreeSet<String>,
    /// Why groups may be missing.
    pub error: Option<String>,
}

impl SourceGroups {
    /// Reads the groups in the topics of `cluster`.
    pub(super) async fn read(
        ops: &MirrorOps,
        source: &mut Source,
        cluster: &SourceCluster,
        mirror: &Mirror,
    ) -> OpResult<Self> {
        if mirror.is_active_standby() {
            let mut cut = SourceQuery::Cut {
                holds_commits: false,
            }
            .send(source)
            .await?;
            Box::pin(ops.keep_lost_positions(mirror, &mut cut)).await?;
            return Self::of_cut(&cut, cluster, mirror);
        }
        let groups =
            Box::pin(source.groups(cluster, &Selection::new(&mirror.scope)?.groups)).await?;
        Ok(Self {
            groups,
            ..Self::default()
        })
    }

    /// Returns the groups of a cut in the topics of `cluster`.
    pub(super) fn of_cut(
        cut: &SourceCut,
        cluster: &SourceCluster,
        mirror: &Mirror,
    ) -> OpResult<Self> {
        let topics = cluster.topics.iter().filter_map(|(name, topic)| {
            Some((name.as_str(), &cut.topics.get(&topic.id?)?.groups[..]))
        });
        let mut result = Self::of_topics(topics, &cut.groups);
        let patterns = Selection::new(&mirror.scope)?.groups;
        result.groups.retain(|group| patterns.selects(&group.id));
        if let Some(error) = &cut.groups_error {
            result.error = Some(format!("cannot read all groups of the source: {error}"));
            result.complete_topics.clear();
        }
        Ok(result)
    }

    /// Joins the groups of each topic with the `listed` ones, for which it is known whether they have members.
    pub(super) fn of_topics<'a>(
        topics: impl Iterator<Item = (&'a str, &'a [GroupPoint])>,
        listed: &BTreeMap<String, bool>,
    ) -> Self {
        let mut result = Self::default();
        let mut by_id: BTreeMap<&String, (bool, Vec<_>)> =
            listed.keys().map(|id| (id, (false, Vec::new()))).collect();
        for (name, groups) in topics {
            result.complete_topics.insert(name.to_owned());
            for group in groups {
                let (is_queue, positions) = by_id.entry(&group.id).or_default();
                *is_queue = group.is_queue;
                positions.extend(
                    group
                        .positions
                        .iter()
                        .map(|(index, position)| (name.to_owned(), *index, position.clone())),
                );
            }
        }
        for (id, (is_queue, positions)) in by_id {
            result.groups.push(SourceGroup {
                id: id.clone(),
                is_active: listed.get(id) == Some(&true),
                is_queue,
                offsets: Ok(positions),
            });
        }
        result
    }
}

/// The source's offsets in the previous round, by group.
#[derive(Debug, Default)]
pub(super) struct GroupMemory(BTreeMap<String, BTreeMap<(String, PartitionIndex), Offset>>);

impl GroupMemory {
    pub(super) fn remember(&mut self, source: &SourceGroups, copied: &CopiedGroups) {
        if copied.errors.is_empty() {
            self.0.clear();
        }
        for group in &source.groups {
            let positions = group
                .offsets
                .iter()
                .flatten()
                .map(|(topic, index, position)| ((topic.clone(), *index), position.start()));
            self.0.insert(group.id.clone(), positions.collect());
        }
    }

    fn has_moved(&self, group: &str, partition: &(String, PartitionIndex), offset: Offset) -> bool {
        self.0
            .get(group)
            .and_then(|offsets| offsets.get(partition))
            .is_some_and(|earlier| *earlier != offset)
    }
}

/// What became of the source's groups.
#[derive(Debug, Default)]
pub(super) struct CopiedGroups {
    /// The groups that have the source's positions.
    pub copied: Vec<String>,
    /// The groups that have members in this cluster, and were left alone.
    pub moved: Vec<String>,
    /// The groups whose members were removed.
    pub emptied: Vec<String>,
    /// Whether a position had to wait until the source confirms its partition.
    pub is_incomplete: bool,
    pub conflicts: Vec<OffsetConflict>,
    /// The positions that were further here, and have been replaced.
    pub replaced: Vec<OffsetConflict>,
    pub errors: Vec<String>,
}

/// A group's id, and whether it is a queue.
type GroupKey = (String, bool);

impl MirrorOps {
    /// Copies the positions of `source`, limited to the records that are copied and committed. When a standby becomes
    /// writable with its source's positions, it removes the members that have been waiting in those groups.
    pub(super) fn copy_groups<'a>(
        &'a self,
        mirror: &'a Mirror,
        source: &'a SourceGroups,
        (stage, precedence): (Stage, Precedence),
        memory: &'a GroupMemory,
    ) -> BoxFuture<'a, CopiedGroups> {
        Box::pin(async move {
            let mut result = CopiedGroups::default();
            result.errors.extend(source.error.clone());
            if source.groups.is_empty() && source.complete_topics.is_empty() {
                return result;
            }
            let facts = self.facts().await;
            let mut positions = BTreeMap::new();
            let removes = !source.complete_topics.is_empty()
                && (stage == Stage::Mirroring || precedence != Precedence::Further);
            if removes {
                match self.selected_local_groups(mirror).await {
                    Ok(local) => {
                        positions.extend(local.into_iter().map(|key| (key, Ok(Vec::new()))))
                    }
                    Err(error) => result
                        .errors
                        .push(format!("cannot list this cluster's groups: {error}")),
                }
            }
            for group in source
                .groups
                .iter()
                .filter(|group| !group.offsets.as_ref().is_ok_and(Vec::is_empty))
            {
                positions.insert(
                    (group.id.clone(), group.is_queue),
                    limited_positions(&facts, mirror, group, (stage, precedence), memory),
                );
            }
            let known = (stage == Stage::Rewind)
                .then(|| self.groups_since_points(&facts.image, mirror))
                .flatten();
            let removal_of = removals(&facts.image, mirror, source, memory, known);
            let removes_members = mirror.scope.standby
                && stage != Stage::Mirroring
                && precedence != Precedence::Further;
            result.is_incomplete = positions
                .values()
                .flatten()
                .flatten()
                .any(|it| it.copied.is_none());
            let metadata_index = facts.image.position.index;
            let copies = positions.into_iter().map(|(key, positions)| {
                let removal = removes.then(|| removal_of(&key.0));
                let copy = positions.map(|positions| GroupCopy {
                    stage,
                    positions,
                    removal,
                    metadata_index,
                    removes_members,
                });
                (key, copy)
            });
            self.run_copies(copies.collect(), &mut result).await;
            result
        })
    }

    /// Returns every group that the source has had since the failover points, if this broker has seen them all.
    fn groups_since_points(
        &self,
        image: &MetadataImage,
        mirror: &Mirror,
    ) -> Option<BTreeSet<String>> {
        let (since, groups) = self.local.lock().get(&mirror.name)?.source_groups.clone()?;
        let points = image
            .mirrored_topics(&mirror.name)
            .filter_map(|(topic, _)| topic.point.as_ref());
        (points.map(|point| point.taken_at).max()? >= since).then_some(groups)
    }

    async fn run_copies(
        &self,
        copies: Vec<(GroupKey, OpResult<GroupCopy>)>,
        result: &mut CopiedGroups,
    ) {
        let calls = copies.into_iter().map(|(key, copy)| {
            Box::pin(async move {
                let has_positions = copy.as_ref().is_ok_and(|copy| !copy.positions.is_empty());
                let outcome = async { self.copy_group(&key, copy?).await }.await;
                (key.0, has_positions, outcome)
            })
        });
        for (id, has_positions, outcome) in join_changes(calls).await {
            match outcome {
                Ok(outcome) => {
                    result
                        .emptied
                        .extend(outcome.has_removed_members.then(|| id.clone()));
                    if outcome.has_members {
                        result.moved.push(id);
                    } else if has_positions && outcome.conflicts.is_empty() {
                        result.copied.push(id);
                    }
                    result.conflicts.extend(outcome.conflicts);
                    result.replaced.extend(outcome.replaced);
                }
                Err(error) => result
                    .errors
                    .push(format!("cannot copy the offsets of group {id}: {error}")),
            }
        }
    }

    async fn copy_group(
        &self,
        (id, is_queue): &GroupKey,
        copy: GroupCopy,
    ) -> OpResult<GroupOutcome> {
        let group = parse_group_id_allowing_empty(id)?;
        let groups = &*self.groups;
        let context = RequestContext::internal(INTERNAL_TIMEOUT);
        if *is_queue {
            return Box::pin(groups.forwarder.run_at_coordinator(
                groups,
                &context,
                &CopyQueue { group, copy },
            ))
            .await;
        }
        let operation = CopyOffsets::new(&self.metadata.image(), group, copy);
        Ok(
            match Box::pin(
                groups
                    .forwarder
                    .run_at_coordinator(groups, &context, &operation),
            )
            .await?
            {
                CopyResponse::Brief(is_empty) => GroupOutcome {
                    has_members: !is_empty,
                    ..GroupOutcome::default()
                },
                CopyResponse::Full(outcome) => outcome,
            },
        )
    }

    async fn local_groups(&self) -> OpResult<Vec<GroupKey>> {
        let groups = Box::pin(
            self.groups
                .list_groups(&RequestContext::internal(INTERNAL_TIMEOUT)),
        )
        .await?;
        let queues = Box::pin(self.queues.all_queues()).await?;
        let groups = groups
            .into_iter()
            .map(|listed| (listed.overview.group_id, false));
        Ok(groups
            .chain(queues.into_iter().map(|queue| (queue.group, true)))
            .collect())
    }

    pub(super) async fn selected_local_groups(&self, mirror: &Mirror) -> OpResult<Vec<GroupKey>> {
        let patterns = Selection::new(&mirror.scope)?.groups;
        let mut groups = self.local_groups().await?;
        groups.retain(|(id, _)| patterns.selects(id));
        Ok(groups)
    }

    /// Moves the positions in records that a truncation removes back to where those begin. The source may have no
    /// position that would replace them.
    pub(super) fn rewind_local_groups(&self, stage: Stage) -> BoxFuture<'_, OpResult<()>> {
        Box::pin(async move {
            let copy = GroupCopy {
                stage,
                positions: Vec::new(),
                removal: None,
                metadata_index: self.metadata.image().position.index,
                removes_members: false,
            };
            let copies = self
                .local_groups()
                .await?
                .into_iter()
                .map(|key| (key, Ok(copy.clone())))
                .collect();
            let mut result = CopiedGroups::default();
            self.run_copies(copies, &mut result).await;
            result.errors.pop().map_or(Ok(()), |error| {
                Err(super::conflict(error).with_retriable(true))
            })
        })
    }
}

/// Returns a function that describes which positions a group loses.
fn removals<'a>(
    image: &'a MetadataImage,
    mirror: &'a Mirror,
    source: &'a SourceGroups,
    memory: &'a GroupMemory,
    source_groups: Option<BTreeSet<String>>,
) -> impl Fn(&String) -> Removal + 'a {
    let mut followed: BTreeSet<&String> = source
        .groups
        .iter()
        .map(|group| &group.id)
        .chain(memory.0.keys())
        .collect();
    let mut except = BTreeSet::new();
    for (mirrored, topic) in image.mirrored_topics(&mirror.name) {
        if source.complete_topics.contains(topic.name.as_str()) {
            followed.extend(
                mirrored
                    .point
                    .iter()
                    .flat_map(|point| &point.groups)
                    .map(|group| &group.id),
            );
        } else {
            except.insert(topic.topic_id);
        }
    }
    move |id| Removal {
        mirror: mirror.name.clone(),
        except: except.clone(),
        is_followed: followed.contains(id),
        is_local: source_groups
            .as_ref()
            .is_some_and(|groups| !groups.contains(id)),
    }
}

fn limited_positions(
    facts: &StatusFacts,
    mirror: &Mirror,
    group: &SourceGroup,
    (stage, precedence): (Stage, Precedence),
    memory: &GroupMemory,
) -> OpResult<Vec<CopiedPosition>> {
    let mut positions = Vec::new();
    for (name, partition, position) in group
        .offsets
        .clone()
        .map_err(|error| invalid(error.to_string()))?
    {
        let Some(topic) = link_of(&facts.image, mirror, &name) else {
            continue;
        };
        let id = TopicIdPartition {
            topic_id: topic.link.topic_id,
            partition,
        };
        // Until the source has confirmed the copy, its offsets may refer to other records.
        let is_confirmed = match &topic.partition(partition).stop {
            Some(stop) => stop.is_skippable,
            None => facts
                .partitions
                .get(&id)
                .is_some_and(|report| report.error.is_none() && report.source_end.is_some()),
        };
        let end = match stage {
            Stage::Mirroring if !is_confirmed => None,
            Stage::Rewind => topic
                .point
                .as_ref()
                .map(|point| point.partition(partition).end),
            _ => facts.kept_end(id),
        };
        if end.is_none() && stage != Stage::Mirroring && facts.image.partition(id).is_some() {
            return Err(invalid(format!(
                "the leader of {name}-{partition} does not respond"
            )));
        }
        let source_offset = position.start();
        // A group that still moves in the source has only rehearsed here.
        let is_forced = precedence != Precedence::Further
            || memory.has_moved(&group.id, &(name, partition), source_offset);
        positions.push(CopiedPosition {
            partition: id,
            copied: end.map(|end| position.limited_to(end)),
            source_offset,
            is_forced,
        });
    }
    Ok(positions)
}
