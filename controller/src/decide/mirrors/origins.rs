//! Records where a topic and its origin have parted, so that positions in the origin keep their meaning without the mirror.

use trimaran_api::controller::MirrorChange;
use trimaran_metadata::record::{Divergence, MirrorPhase};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::{LeaderEpoch, Offset, TopicId};

/// Returns the new origins of the topics that `records` make writable or reverse. `after` includes those records.
pub(super) fn changed_origins(
    after: &MetadataImage,
    records: &[MetadataRecord],
    change: &MirrorChange,
) -> Vec<MetadataRecord> {
    if after.metadata_version() < MetadataVersion::V12 {
        return Vec::new();
    }
    let is_reversal = matches!(change, MirrorChange::Reverse { .. });
    let changed = records.iter().filter_map(|record| match record {
        MetadataRecord::MirrorTopic(link) if link.replaces.is_some() => None,
        MetadataRecord::MirrorTopic(link) if link.phase.is_writable() => Some(link.topic_id),
        MetadataRecord::MirrorTopic(link)
            if is_reversal && link.phase == MirrorPhase::Reversing =>
        {
            Some(link.topic_id)
        }
        _ => None,
    });
    changed
        .filter_map(|id| origin_record(after, id, change))
        .collect()
}

fn origin_record(
    after: &MetadataImage,
    id: TopicId,
    change: &MirrorChange,
) -> Option<MetadataRecord> {
    let (topic, mirrored) = (after.topics.get(id)?, after.mirrors.topic(id)?);
    let mut origin = after.current_origin(topic)?;
    let known = topic
        .origin
        .as_ref()
        .filter(|known| known.origin_id == origin.origin_id);
    for ((index, state), divergence) in topic.partitions().zip(&mut origin.partitions) {
        let position = index.0 as usize;
        let before = known
            .and_then(|known| known.partitions.get(position))
            .copied()
            .unwrap_or_default();
        let common_end = mirrored
            .partition(index)
            .reversed_from
            .as_ref()
            .map(|end| end.offset);
        *divergence = match (change, common_end) {
            // The origin has kept its records.
            (
                MirrorChange::Reverse {
                    source_epochs: None,
                    ..
                },
                end,
            ) => before.rejoined(
                end.unwrap_or(Offset::ZERO),
                LeaderEpoch(state.leader_epoch.0.saturating_add(1)),
            ),
            (
                MirrorChange::Reverse {
                    source_epochs: Some(epochs),
                    source_rejoins,
                    ..
                },
                Some(end),
            ) => Divergence {
                origin_rejoin: source_rejoins
                    .get(position)
                    .copied()
                    .flatten()
                    .or(before.origin_rejoin),
                ..before.reversed(end, epochs.get(position).copied().unwrap_or(LeaderEpoch(0)))
            },
            // The reversal predates the records of origins.
            (_, Some(_)) if known.is_none() => return None,
            _ => Divergence {
                end: divergence.end,
                ..before
            },
        };
    }
    Some(origin.into())
}
