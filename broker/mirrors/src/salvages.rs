//! What a mirror does about the holes that a salvage leaves in either cluster (ADR 0073). A hole is no evidence of a
//! deletion, so the other cluster's records fill it, and it never replaces them.

use std::collections::BTreeSet;
use std::ops::Range;

use trimaran_broker_coordinators::runtime::partition_of_key;
use trimaran_broker_ops::OpResult;
use trimaran_metadata::record::{GroupPoint, Mirror};
use trimaran_metadata::{MirroredTopic, TopicImage};
use trimaran_mirror::rules::compare::first_missing;
use trimaran_mirror::rules::failover_points::SourceCut;
use trimaran_mirror::source::Boundary;
use trimaran_records::RecordBatch;
use trimaran_types::offset_ranges::covers;
use trimaran_types::{Offset, TopicIdPartition};

use super::leaders::{Duty, StepResult};
use super::source_queries::{SourceQuery, SourceSummary};
use super::status::StatusFacts;
use super::{MirrorOps, conflict, source_of};

/// The most groups that an omission names.
const NAMES_MAX: usize = 10;

impl StatusFacts {
    /// Returns the first offsets that a salvage has lost in a copy, unless they are deleted or have been copied again.
    pub(super) fn hole(&self, id: TopicIdPartition) -> Option<&Range<Offset>> {
        let lost = &self.image.partition(id)?.history.lost_offsets;
        let topic = self.image.mirrors.topic(id.topic_id);
        let topic = topic.filter(|topic| !topic.link.phase.is_writable())?;
        let replaced = &topic.partition(id.partition).replaced_losses;
        let start = self.partitions.get(&id).and_then(|it| it.log_start);
        lost.iter()
            .find(|hole| Some(hole.end) > start && !covers(replaced, hole))
    }
}

impl MirrorOps {
    /// Has each partition copied again that has a hole.
    pub(super) async fn fill_holes(&self, mirror: &Mirror) -> OpResult<()> {
        let image = self.metadata.image();
        let mut salvaged = Vec::new();
        for (_, topic) in image.mirrored_topics(&mirror.name) {
            let topic_id = topic.topic_id;
            for (partition, state) in topic.partitions() {
                if !state.history.lost_offsets.is_empty() {
                    salvaged.push((
                        &topic.name,
                        TopicIdPartition {
                            topic_id,
                            partition,
                        },
                    ));
                }
            }
        }
        if salvaged.is_empty() {
            return Ok(());
        }
        let facts = self.facts().await;
        let mut holes = salvaged
            .into_iter()
            .filter_map(|(name, id)| Some((name, id, facts.hole(id)?)));
        if !mirror.scope.keep_deleted_records {
            let ids: Vec<TopicIdPartition> = holes.map(|(_, id, _)| id).collect();
            return self.copy_again(mirror, &facts, &ids).await;
        }
        holes.next().map_or(Ok(()), |(name, id, hole)| {
            Err(conflict(format!(
                "a salvage has lost offsets {} to {} of {name}-{} here, and a second copy would lack the records that the source \
                 has deleted; to copy it again nevertheless, delete the topic here",
                hole.start,
                hole.end.plus(-1),
                id.partition
            )))
        })
    }

    /// Returns whether the source's log begins at `start` because it has lost segments, which an operator may put back.
    pub(super) async fn has_source_lost_start(
        &self,
        duty: Duty<'_>,
        start: Offset,
    ) -> StepResult<bool> {
        let link = &duty.topic.link;
        let mut source = source_of(&*self.mirror(&link.mirror)?).await?;
        let topic = (link.name.as_str(), link.source_topic_id);
        // The fetch also fails if the source has deleted further records, and with them the lost ones.
        let deleted_before = source
            .deleted_before(topic, duty.id.partition.0, start)
            .await;
        Ok(deleted_before.is_ok_and(|it| it < start))
    }

    /// Returns the first offset of the `old` log whose record its second `copy`, with the offsets `new`, lacks because the source has lost it.
    pub(super) async fn first_lost_in_source(
        &self,
        duty: Duty<'_>,
        copy: TopicIdPartition,
        old: Range<Offset>,
        new: Range<Offset>,
    ) -> StepResult<Option<Offset>> {
        let link = &duty.topic.link;
        let mut source = source_of(&*self.mirror(&link.mirror)?).await?;
        let name = link.name.as_str();
        // A second copy that was interrupted early begins with empty batches, below the source's start.
        let cluster = Box::pin(source.describe(Some(&[name]))).await?;
        let starts = Box::pin(source.offsets(&cluster, Boundary::Start)).await;
        let index = duty.id.partition.0 as usize;
        let source_start = starts.get(name).and_then(|it| *it.get(index)?);
        let source_start =
            source_start.ok_or("the source has not reported its log start offset")?;
        let new = new.start.max(source_start)..new.end;
        if old.start < new.start {
            let topic = (name, link.source_topic_id);
            let deleted_before = source
                .deleted_before(topic, duty.id.partition.0, new.end.max(new.start))
                .await?;
            let first_kept = deleted_before.max(old.start);
            if first_kept < new.start.min(old.end) {
                return Ok(Some(first_kept));
            }
        }
        let offsets = old.start.max(new.start)..old.end;
        let summary: Option<SourceSummary> = SourceQuery::Summary.try_send(&mut source).await?;
        let origin = (link.source_topic_id, duty.id.partition);
        let holes = summary
            .into_iter()
            .flat_map(|summary| summary.lost_offsets)
            .find(|(id, _)| (Some(id.topic_id), id.partition) == origin)
            .map_or_else(Vec::new, |(_, holes)| holes);
        let end_of = |batches: &[RecordBatch]| batches.last().map(|it| it.header().next_offset());
        for hole in holes {
            let (mut from, end) = (hole.start.max(offsets.start), hole.end.min(offsets.end));
            while from < end {
                let first = self.read_batches(duty.id, from).await?;
                let second = self.read_batches(copy, from).await?;
                let until = end_of(&first).min(end_of(&second));
                let until = until.ok_or("the records of its two copies cannot be read yet")?;
                if let Some(offset) = first_missing(&first, &second, from..until.min(end)) {
                    return Ok(Some(offset));
                }
                from = until;
            }
        }
        Ok(None)
    }

    /// Adds to a cut the positions of the failover points that the source may have lost, and describes them.
    pub(super) async fn keep_lost_positions(
        &self,
        mirror: &Mirror,
        cut: &mut SourceCut,
    ) -> OpResult<Option<String>> {
        let coordinators = cut.salvaged_coordinators.clone();
        let image = self.metadata.image();
        // A source whose brokers have returned to snapshots records no loss, but its logs show one.
        let has_truncated_topic = image
            .mirrored_topics(&mirror.name)
            .any(|(topic, state)| is_truncated_in_source(topic, state, cut));
        if !coordinators.contains(&true) && !has_truncated_topic {
            return Ok(None);
        }
        let local = self.selected_local_groups(mirror).await?;
        let local: BTreeSet<(&str, bool)> = local.iter().map(|it| (it.0.as_str(), it.1)).collect();
        let may_be_lost = |group: &&GroupPoint| {
            let coordinator = partition_of_key(&group.id, coordinators.len());
            (has_truncated_topic || coordinator.is_some_and(|index| coordinators[index.0 as usize]))
                && local.contains(&(group.id.as_str(), group.is_queue))
        };
        let mut kept = BTreeSet::new();
        for (topic, _) in image.mirrored_topics(&mirror.name) {
            let Some((point, origin)) = topic.point.as_ref().zip(topic.link.source_topic_id) else {
                continue;
            };
            for group in point.groups.iter().filter(may_be_lost) {
                if cut.add_missing_positions(origin, group) {
                    kept.insert(group.id.as_str());
                }
            }
        }
        let names: Vec<&str> = kept.into_iter().take(NAMES_MAX).collect();
        Ok((!names.is_empty()).then(|| {
            format!(
                "the removal of positions that the source may have lost; if these groups are obsolete, delete them here: {}",
                names.join(", ")
            )
        }))
    }
}

/// Returns whether a partition has stopped because its source's log differs, or ends in `cut` before its failover point.
fn is_truncated_in_source(topic: &MirroredTopic, state: &TopicImage, cut: &SourceCut) -> bool {
    // The cut lacks a topic that was deleted, or created again. That is no sign of a loss.
    let Some(in_cut) = topic
        .link
        .source_topic_id
        .and_then(|id| cut.topics.get(&id))
    else {
        return false;
    };
    state.partitions().any(|(index, _)| {
        let stop = topic.partition(index).stop.as_ref();
        let end = in_cut.partitions.get(index.0 as usize).copied().flatten();
        let earlier = topic.point.as_ref().map(|point| point.partition(index));
        stop.is_some_and(|it| !it.is_skippable)
            || end
                .zip(earlier)
                .is_some_and(|(now, earlier)| now.end < earlier.end)
    })
}
