//! Moves the topics of a mirror through their phases.
//!
//! An operator starts a transition, and the partitions' leaders complete it with their reports, so it
//! needs no further request.

use std::collections::BTreeSet;

use trimaran_api::controller::{
    AddPartitionsRequest, CreateTopicRequest, MirrorEvent, MirrorLeaderReport,
};
use trimaran_metadata::record::{
    CopyEnd, Mirror, MirrorCut, MirrorPartition, MirrorPartitionState, MirrorPhase, MirrorTopic,
    PartitionChange, RemotePartition, RemoteState,
};
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord, MirroredTopic, TopicImage};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition};

use super::{MirrorInputs, Records, conflict};
use crate::decide::topics::{create_topic, extend_topic};
use crate::decide::view_with;

/// Creates a topic that is read-only from its first moment.
pub(super) fn add(
    view: &MetadataImage,
    mirror: &Mirror,
    request: &CreateTopicRequest,
    source_topic_id: Option<TopicId>,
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
    for (mirrored, topic) in selected(view, mirror, ids) {
        for (index, _) in topic.partitions() {
            let mut state = mirrored.partition(index).clone();
            if let Some(stop) = state.stop.take() {
                state.accepts_loss_at = (accept_loss && stop.is_skippable).then_some(stop.at);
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
) -> Records {
    let mut records = Vec::new();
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

/// Makes a writable topic read-only, so that its leaders save and remove what lies beyond `ends`.
pub(super) fn reverse(
    view: &MetadataImage,
    mirror: &Mirror,
    (topic_id, source_topic_id): (TopicId, TopicId),
    ends: &[CopyEnd],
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
    let mut records = super::edit(mirror, |it| it.adds_topics = true);
    records.push(MetadataRecord::from(MirrorTopic {
        mirror: mirror.name.clone(),
        topic_id,
        name: topic.name.clone(),
        source_topic_id: Some(source_topic_id),
        joined_at: now,
        phase: MirrorPhase::Reversing,
    }));
    records.extend(topic.partitions().map(|(index, _)| {
        // The other cluster has nothing of a partition that it never saw.
        let end = ends.get(index.0 as usize).cloned().unwrap_or(CopyEnd {
            offset: Offset::ZERO,
            open_transactions: Vec::new(),
        });
        let state = MirrorPartitionState {
            reversed_from: Some(end),
            ..MirrorPartitionState::default()
        };
        partition_record(topic_id, index, state)
    }));
    Ok(records)
}

/// Records the reports of current leaders, and advances each topic whose partitions are all done.
pub(super) fn record_reports(view: &MetadataImage, reports: &[MirrorLeaderReport]) -> Records {
    let mut records: Vec<_> = (reports.iter())
        .flat_map(|report| record_report(view, report).unwrap_or_default())
        .collect();
    let after = view_with(view, &records)?;
    let ids: BTreeSet<TopicId> = reports.iter().map(|it| it.partition.topic_id).collect();
    records.extend(ids.into_iter().filter_map(|id| advance(&after, id)));
    Ok(records)
}

fn record_report(view: &MetadataImage, report: &MirrorLeaderReport) -> Option<Vec<MetadataRecord>> {
    let TopicIdPartition {
        topic_id,
        partition: index,
    } = report.partition;
    let current = view.partition(report.partition)?;
    let leader = current
        .leader
        .filter(|_| current.leader_epoch == report.leader_epoch)?;
    let mirrored = view.mirrors.topic(topic_id)?;
    let (phase, mut state) = (mirrored.link.phase, mirrored.partition(index).clone());
    let mut records = Vec::new();
    match &report.event {
        MirrorEvent::Stopped(stop) if phase == MirrorPhase::Mirroring => {
            state.stop.get_or_insert_with(|| stop.clone());
        }
        // The first end stands, because a later leader's log may include markers.
        MirrorEvent::Ended(end) | MirrorEvent::Sealed(end) if phase.is_ending() => {
            state.end.get_or_insert_with(|| end.clone());
            state.is_sealed |= matches!(report.event, MirrorEvent::Sealed(_));
        }
        MirrorEvent::Saved {
            cut_at,
            records: saved_records,
        } if phase == MirrorPhase::Reversing
            && state.cut.is_none()
            && view.brokers.is_active(leader) =>
        {
            // A new leader epoch makes every replica begin its role again, and truncate before that.
            let mut change = PartitionChange::new(topic_id, index, ChangeReason::Elected);
            change.leader = Some(Some(leader));
            records.push(change.into());
            // A restored log would otherwise restart above the cut again.
            let remote = view.topics.get(topic_id)?.remote_state(index);
            records.extend(remote.map(|_| {
                let partition = TopicIdPartition {
                    topic_id,
                    partition: index,
                };
                let state = Some(RemoteState::Uploaded);
                MetadataRecord::from(RemotePartition { partition, state })
            }));
            state.cut = Some(MirrorCut {
                offset: *cut_at,
                leader_epoch: LeaderEpoch(current.leader_epoch.0.checked_add(1)?),
                saved_records: *saved_records,
            });
        }
        _ => {}
    }
    if state != *mirrored.partition(index) {
        records.push(partition_record(topic_id, index, state));
    }
    Some(records)
}

fn advance(view: &MetadataImage, id: TopicId) -> Option<MetadataRecord> {
    let (mirrored, topic) = (view.mirrors.topic(id)?, view.topics.get(id)?);
    let mut states = topic
        .partitions()
        .map(|(index, _)| mirrored.partition(index));
    let next = match mirrored.link.phase {
        MirrorPhase::Reversing if states.all(|it| it.cut.is_some()) => MirrorPhase::Mirroring,
        MirrorPhase::Promoting if states.all(|it| it.is_sealed) => MirrorPhase::Promoted,
        MirrorPhase::FailingOver if states.all(|it| it.is_sealed) => MirrorPhase::FailedOver,
        _ => return None,
    };
    Some(phase_record(mirrored, next))
}

fn selected<'a>(
    view: &'a MetadataImage,
    mirror: &'a Mirror,
    ids: &'a [TopicId],
) -> impl Iterator<Item = (&'a MirroredTopic, &'a TopicImage)> {
    let topics =
        (ids.iter()).filter_map(|id| Some((view.mirrors.topic(*id)?, view.topics.get(*id)?)));
    topics.filter(|(mirrored, _)| mirrored.link.mirror == mirror.name)
}

fn phase_record(topic: &MirroredTopic, phase: MirrorPhase) -> MetadataRecord {
    let link = topic.link.clone();
    MirrorTopic { phase, ..link }.into()
}

fn partition_record(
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
