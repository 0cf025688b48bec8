//! Creates and ends the topics that a mirror keeps beside its own: for diverged records, and for second copies.

use trimaran_api::controller::{CreateTopicRequest, SideTopic};
use trimaran_metadata::record::{
    Mirror, MirrorPartitionState, MirrorPhase, MirrorTopic, RemoveTopic, Replacement,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, MirroredTopic};
use trimaran_types::{TopicId, TopicIdPartition, TopicName};

use super::topics::{partition_record, phase_record, selected};
use super::{MirrorInputs, Records, conflict};
use crate::decide::topics::create_topic;

/// Creates the side topic of the topic `id`, if that needs one. The metadata names it by id, so no client can supply its own.
pub(super) fn add(
    view: &MetadataImage,
    mirror: &Mirror,
    (id, purpose): (TopicId, SideTopic),
    request: &CreateTopicRequest,
    inputs: MirrorInputs,
) -> Records {
    let ids = [id];
    let Some((original, _)) =
        selected(view, mirror, &ids).find(|(topic, _)| lacks(view, topic, purpose))
    else {
        return Ok(Vec::new());
    };
    let name = free_name(view, &request.name).ok_or_else(|| {
        conflict(format!(
            "'{}' is not the name of a side topic",
            request.name
        ))
    })?;
    let request = CreateTopicRequest {
        name: name.to_string(),
        ..request.clone()
    };
    let mut records = create_topic(view, &request, inputs.topic_id, inputs.seed)?.records;
    let link = match purpose {
        SideTopic::Diverged => MirrorTopic {
            diverged: Some((inputs.topic_id, name)),
            ..original.link.clone()
        },
        SideTopic::Replacement => MirrorTopic {
            topic_id: inputs.topic_id,
            joined_at: inputs.now,
            phase: MirrorPhase::Mirroring,
            replaces: Some(id),
            ..original.link.to_version_0()
        },
    };
    records.push(link.into());
    Ok(records)
}

fn lacks(view: &MetadataImage, topic: &MirroredTopic, purpose: SideTopic) -> bool {
    let link = &topic.link;
    match purpose {
        SideTopic::Diverged => {
            let saves = link.phase == MirrorPhase::Reversing || link.awaits_groups();
            saves
                && link
                    .diverged
                    .as_ref()
                    .is_none_or(|(id, _)| view.topics.get(*id).is_none())
        }
        // A partition that is being filled must not mistake a new side topic for its own.
        SideTopic::Replacement => {
            let mut stages = topic.replacements().map(|(_, stage)| stage).peekable();
            stages.peek().is_some()
                && stages.all(|stage| stage == Replacement::Copying)
                && view.second_copy_of(link.topic_id).is_none()
        }
    }
}

/// Raises the number at the end of `name` until no topic has that name.
fn free_name(view: &MetadataImage, name: &str) -> Option<TopicName> {
    let (stem, number) = name.rsplit_once('-')?;
    let mut names = (number.parse().ok()?..u64::MAX)
        .map_while(|number| TopicName::new(&format!("{stem}-{number}")).ok());
    names.find(|name| view.topics.colliding_name(name).is_none())
}

/// What becomes of a second copy.
enum Fate {
    Continue,
    Remove,
    /// It may have the last copy of records that the source has received since the first copy ended.
    Keep,
}

/// Ends the second copies of `view` that no partition needs `after` a change.
pub(super) fn end_unused(view: &MetadataImage, after: &MetadataImage) -> Vec<MetadataRecord> {
    let sides = view.mirrors.second_copies();
    let mut records = Vec::new();
    for side in sides.filter(|side| side.link.phase == MirrorPhase::Mirroring) {
        let topic_id = side.link.topic_id;
        match fate(after, side) {
            Fate::Continue => {}
            Fate::Remove => records.push(RemoveTopic { topic_id }.into()),
            Fate::Keep => records.extend(fail_over(after, topic_id)),
        }
    }
    records
}

fn fate(after: &MetadataImage, side: &MirroredTopic) -> Fate {
    let original = side
        .link
        .replaces
        .and_then(|id| after.mirrors.topic(id).zip(after.topics.get(id)));
    let Some((original, topic)) = original else {
        return Fate::Remove;
    };
    let is_used = original.replacements().any(|(partition, _)| {
        let copy = after.second_copy_partition(TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        });
        copy.is_some_and(|(_, id)| id.topic_id == side.link.topic_id)
    });
    let is_unfinished = after.topics.get(side.link.topic_id).is_some()
        && topic.partitions().any(|(index, _)| {
            let state = original.partition(index);
            state.replacement == Some(Replacement::Copying)
                || (state.stop.is_some() && state.needs_new_copy)
        });
    match original.link.phase {
        _ if is_used => Fate::Continue,
        MirrorPhase::FailingOver | MirrorPhase::FailedOver if is_unfinished => Fate::Keep,
        // The operator decides about a stopped partition, unless another one needs a new side topic.
        MirrorPhase::Mirroring if is_unfinished && original.replacements().next().is_none() => {
            Fate::Continue
        }
        _ => Fate::Remove,
    }
}

/// Makes a side topic an ordinary topic, once its leaders have aborted its open transactions.
fn fail_over(after: &MetadataImage, id: TopicId) -> Vec<MetadataRecord> {
    let Some((side, topic)) = after.mirrors.topic(id).zip(after.topics.get(id)) else {
        return Vec::new();
    };
    let partitions = topic.partitions().map(|(index, _)| {
        let unsealed = MirrorPartitionState {
            end: None,
            is_sealed: false,
            ..side.partition(index).clone()
        };
        partition_record(id, index, unsealed)
    });
    std::iter::once(phase_record(side, MirrorPhase::FailingOver))
        .chain(partitions)
        .collect()
}

/// Returns what prevents a downgrade below `metadata.version` 12.
pub(in crate::decide) fn check_no_second_copies(view: &MetadataImage) -> Result<(), String> {
    let topics = view
        .mirrors
        .iter()
        .flat_map(|mirror| view.mirrors.topics_of(&mirror.name));
    let mut replaced = topics
        .filter(|topic| topic.replacements().next().is_some())
        .chain(
            view.mirrors
                .second_copies()
                .filter(|side| !side.link.phase.is_writable()),
        );
    replaced
        .next()
        .map_or(Ok(()), |MirroredTopic { link, .. }| {
            Err(format!(
                "mirror '{}' is copying topic '{}' again; wait until that has ended",
                link.mirror, link.name
            ))
        })
}
