//! Creates and removes the topics that a mirror keeps beside its own: for diverged records, and for second copies.

use trimaran_api::controller::{CreateTopicRequest, SideTopic};
use trimaran_metadata::record::{Mirror, MirrorPhase, MirrorTopic, RemoveTopic, Replacement};
use trimaran_metadata::{MetadataImage, MetadataRecord, MirroredTopic};
use trimaran_types::{TopicId, TopicIdPartition, TopicName};

use super::topics::selected;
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

/// Removes the second copies of `view` that no partition needs `after` a change.
pub(super) fn remove_unused(view: &MetadataImage, after: &MetadataImage) -> Vec<MetadataRecord> {
    let is_needed = |side: &MirroredTopic| {
        let live = side
            .link
            .replaces
            .filter(|id| after.topics.get(*id).is_some());
        let original = live.and_then(|id| after.mirrors.topic(id));
        original.is_some_and(|original| {
            original.replacements().any(|(partition, _)| {
                let topic_id = original.link.topic_id;
                let copy = after.second_copy_partition(TopicIdPartition {
                    topic_id,
                    partition,
                });
                copy.is_some_and(|(_, id)| id.topic_id == side.link.topic_id)
            })
        })
    };
    let unused = view.mirrors.second_copies().filter(|side| !is_needed(side));
    unused
        .map(|side| {
            RemoveTopic {
                topic_id: side.link.topic_id,
            }
            .into()
        })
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
        .chain(view.mirrors.second_copies());
    replaced
        .next()
        .map_or(Ok(()), |MirroredTopic { link, .. }| {
            Err(format!(
                "mirror '{}' is copying topic '{}' again; wait until that has ended",
                link.mirror, link.name
            ))
        })
}
