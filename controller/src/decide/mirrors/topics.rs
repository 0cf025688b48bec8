//! Moves the topics of a mirror through their phases.
//!
//! An operator starts a transition, and the partitions' leaders complete it with their reports, so it
//! needs no further request.

use std::collections::BTreeSet;

use trimaran_api::controller::{AddPartitionsRequest, CreateTopicRequest};
use trimaran_metadata::record::{
    CopyEnd, Mirror, MirrorPartition, MirrorPartitionState, MirrorPhase, MirrorTopic, Replacement,
    RetiredSchemaId, SavedTail,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, MirroredTopic, NO_FINGERPRINT, TopicImage};
use trimaran_security::acl::Operation;
use trimaran_types::limits::IMPORTED_SCHEMA_ID_MAX;
use trimaran_types::schemas::{ContextName, SchemaId};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};

use super::{MirrorInputs, Records, conflict, edit, has_version_1, has_version_2};
use crate::decide::topics::{create_topic, extend_topic};

/// The end of the cause with which a copy stops if its source has lost the last copied batch.
const KEPT_RECORD_CAUSE: &str = "which the copy keeps";

/// Creates a topic that is read-only from its first moment.
pub(super) fn add(
    view: &MetadataImage,
    mirror: &Mirror,
    request: &CreateTopicRequest,
    (source_topic_id, trimmed_partitions): (Option<TopicId>, Option<Vec<PartitionIndex>>),
    inputs: MirrorInputs,
) -> Records {
    if !mirror.adds_topics {
        return Err(conflict(format!("mirror '{}' is promoted", mirror.name)));
    }
    let mut request = request.clone();
    let mut cluster_settings = view.configs.cluster();
    if cluster_settings.all(|(name, _)| name != "default.replication.factor") {
        let default = inputs.default_replication_factor;
        request.replication_factor = request.replication_factor.or(default);
    }
    let mut created = create_topic(view, &request, inputs.topic_id, inputs.seed)?;
    let link = MirrorTopic {
        mirror: mirror.name.clone(),
        topic_id: inputs.topic_id,
        name: created.response.topic.name,
        source_topic_id,
        joined_at: inputs.now,
        phase: MirrorPhase::Mirroring,
        trimmed_partitions: trimmed_partitions.filter(|_| has_version_1(view)),
        fence: Vec::new(),
        rewind: None,
        diverged: None,
        replaces: None,
        has_rejoined: false,
    };
    created.records.push(link.into());
    Ok(created.records)
}

/// Adds the partitions that the source has added.
pub(super) fn grow(view: &MetadataImage, id: TopicId, count: u32, seed: u64) -> Records {
    let is_mirroring = view.mirrors.read_only_phase(id) == Some(MirrorPhase::Mirroring);
    let topic = view.topics.get(id).filter(|_| is_mirroring);
    let Some(topic) = topic.filter(|it| it.partition_count() < count as usize) else {
        return Ok(Vec::new());
    };
    let request = AddPartitionsRequest {
        partitions: count.into(),
        assignments: None,
        validate_only: false,
    };
    Ok(extend_topic(view, &topic.name, &request, seed)?.records)
}

/// Lets the stopped partitions of the topics `ids` try again.
pub(super) fn resume(
    view: &MetadataImage,
    mirror: &Mirror,
    ids: &[TopicId],
    accept_loss: bool,
) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    let second_copies = view
        .mirrors
        .second_copies()
        .filter(|side| side.link.replaces.is_some_and(|id| ids.contains(&id)));
    let ids: Vec<TopicId> = second_copies
        .map(|side| side.link.topic_id)
        .chain(ids.iter().copied())
        .collect();
    for (mirrored, topic) in selected(view, mirror, &ids) {
        for (index, partition) in topic.partitions() {
            let mut state = mirrored.partition(index).clone();
            if let Some(stop) = state.stop.take() {
                state.accepts_loss_at = (accept_loss && stop.is_skippable).then_some(stop.at);
                // Such a stop skips no record, so accepting it must not cover the next deletion in the source.
                let keeps_records = state.needs_new_copy || stop.cause.ends_with(KEPT_RECORD_CAUSE);
                state.skips_until = state.accepts_loss_at.filter(|_| keeps_records);
                if std::mem::take(&mut state.needs_new_copy) && has_version_2(view) {
                    match state.accepts_loss_at {
                        Some(_) => state.replaced_losses = partition.history.lost_offsets.to_vec(),
                        None => state.replacement = Some(Replacement::Copying),
                    }
                }
                records.push(partition_record(topic.topic_id, index, state));
            }
        }
    }
    records
}

/// Starts the promotion or the failover of the topics `ids`. Those that have started stay as they are.
pub(super) fn end(
    view: &MetadataImage,
    mirror: &Mirror,
    ids: &[TopicId],
    phase: MirrorPhase,
    is_final: bool,
) -> Records {
    let ending: BTreeSet<&TopicId> = ids.iter().collect();
    let copies_more = view.mirrored_topics(&mirror.name).any(|(mirrored, topic)| {
        matches!(
            mirrored.link.phase,
            MirrorPhase::Mirroring | MirrorPhase::Reversing
        ) && !ending.contains(&topic.topic_id)
    });
    // A cluster whose topics have all moved must not give up its own catalog for the source's.
    let is_final = is_final || (mirror.scope.standby && !copies_more);
    let mut records = edit(mirror, |mirror| {
        mirror.adds_topics &= !is_final;
        // Nothing is left to pause, and the mirror must watch its source.
        mirror.is_paused &= !is_final;
    });
    if is_final && phase == MirrorPhase::FailingOver && mirror.is_active_standby() {
        records.extend(skip_schema_ids(view));
    }
    for (mirrored, topic) in selected(view, mirror, ids).filter(|_| phase.is_ending()) {
        match mirrored.link.phase {
            MirrorPhase::Mirroring => records.push(phase_record(mirrored, phase)),
            MirrorPhase::Reversing => {
                return Err(conflict(format!(
                    "topic '{}' is still being reversed; try again when that has ended",
                    topic.name
                )));
            }
            _ => {}
        }
    }
    Ok(records)
}

/// Keeps the ids of a context that the source has created since the last sync from being assigned again. Every new
/// context begins after an id that was retired without a schema.
fn skip_schema_ids(view: &MetadataImage) -> Option<MetadataRecord> {
    /// Less than the distance that mirrors keep between the ids of two clusters.
    const SKIPPED_IDS: i32 = 50_000;
    let context = ContextName::DEFAULT;
    let id = view
        .schemas
        .highest_id(&context)
        .0
        .checked_add(SKIPPED_IDS)
        .filter(|id| *id <= IMPORTED_SCHEMA_ID_MAX)?;
    Some(
        RetiredSchemaId {
            context,
            id: SchemaId(id),
            fingerprint: NO_FINGERPRINT,
        }
        .into(),
    )
}

/// Makes a writable topic read-only, so that its leaders save and remove what lies beyond `ends`.
pub(super) fn reverse(
    view: &MetadataImage,
    mirror: &Mirror,
    (topic_id, source_topic_id): (TopicId, TopicId),
    (ends, saved_tails): (&[CopyEnd], &[Option<SavedTail>]),
    (needs_new_copy, has_rejoined): (bool, bool),
    now: Timestamp,
) -> Records {
    let topic = view.topics.get(topic_id);
    let topic = topic.ok_or_else(|| conflict(format!("topic {topic_id} does not exist")))?;
    if let Some(MirroredTopic { link, .. }) = view.mirrors.topic(topic_id) {
        match link.phase.is_writable() {
            true => {}
            // The request is a repetition.
            false if link.mirror == mirror.name => return Ok(Vec::new()),
            false => {
                let (name, other) = (&topic.name, &link.mirror);
                return Err(conflict(format!(
                    "topic '{name}' belongs to mirror '{other}'"
                )));
            }
        }
    }
    let mut records = edit(mirror, |it| it.adds_topics = true);
    records.push(MetadataRecord::from(MirrorTopic {
        mirror: mirror.name.clone(),
        topic_id,
        name: topic.name.clone(),
        source_topic_id: Some(source_topic_id),
        joined_at: now,
        phase: MirrorPhase::Reversing,
        trimmed_partitions: has_version_1(view).then(Vec::new),
        fence: Vec::new(),
        rewind: None,
        diverged: None,
        replaces: None,
        has_rejoined: has_rejoined && has_version_2(view),
    }));
    records.extend(topic.partitions().map(|(index, _)| {
        // The other cluster has nothing of a partition that it never saw.
        let end = ends.get(index.0 as usize).cloned().unwrap_or(CopyEnd {
            offset: Offset::ZERO,
            open_transactions: Vec::new(),
            start: None,
            last_crc: None,
        });
        let state = MirrorPartitionState {
            reversed_from: Some(end),
            needs_new_copy,
            saved_tail: saved_tails
                .get(index.0 as usize)
                .cloned()
                .flatten()
                .filter(|_| has_version_2(view)),
            ..MirrorPartitionState::default()
        };
        let state = if has_version_1(view) {
            state
        } else {
            state.to_version_0()
        };
        partition_record(topic_id, index, state)
    }));
    Ok(records)
}

/// Records which ACLs of a fence each topic has in the source.
pub(super) fn set_fences(
    view: &MetadataImage,
    fences: &[(TopicId, Vec<Operation>)],
) -> Vec<MetadataRecord> {
    let changed = fences.iter().filter_map(|(id, fence)| {
        let link = &view.mirrors.topic(*id)?.link;
        (link.fence != *fence).then(|| {
            MirrorTopic {
                fence: fence.clone(),
                ..link.clone()
            }
            .into()
        })
    });
    changed.collect()
}

pub(super) fn selected<'a>(
    view: &'a MetadataImage,
    mirror: &'a Mirror,
    ids: &'a [TopicId],
) -> impl Iterator<Item = (&'a MirroredTopic, &'a TopicImage)> {
    let topics =
        (ids.iter()).filter_map(|id| Some((view.mirrors.topic(*id)?, view.topics.get(*id)?)));
    topics.filter(|(mirrored, _)| mirrored.link.mirror == mirror.name)
}

pub(super) fn phase_record(topic: &MirroredTopic, phase: MirrorPhase) -> MetadataRecord {
    let link = topic.link.clone();
    MirrorTopic { phase, ..link }.into()
}

pub(super) fn partition_record(
    topic_id: TopicId,
    partition: PartitionIndex,
    state: MirrorPartitionState,
) -> MetadataRecord {
    let partition = TopicIdPartition {
        topic_id,
        partition,
    };
    MirrorPartition { partition, state }.into()
}
