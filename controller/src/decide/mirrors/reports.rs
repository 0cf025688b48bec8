//! Records what the leaders of mirrored partitions have found or done, and completes the transitions of their topics.

use std::collections::BTreeSet;

use trimaran_api::controller::{HeartbeatRequest, MirrorEvent, MirrorLeaderReport};
use trimaran_metadata::record::{
    CopyEnd, FailoverPoint, MirrorCut, MirrorPartitionState, MirrorPhase, PartitionChange,
    RemotePartition, RemoteState, RemoveMirror, Replacement,
};
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord, MirroredTopic};
use trimaran_types::limits::SALVAGES_REPORTED_MAX;
use trimaran_types::{BrokerId, LeaderEpoch, Offset, TopicId, TopicIdPartition};

use super::topics::{partition_record, phase_record};
use super::{Records, has_version_2};
use crate::decide::view_with;

/// Records the reports of current leaders, and advances each topic whose partitions are all done.
pub(super) fn record_reports(view: &MetadataImage, reports: &[MirrorLeaderReport]) -> Records {
    let mut records = Vec::new();
    let mut restarted = BTreeSet::new();
    for report in reports {
        let recorded = record_report(view, report).unwrap_or_default();
        let is_cut = recorded
            .iter()
            .any(|it| matches!(it, MetadataRecord::PartitionChange(_)));
        if is_cut
            && matches!(
                report.event,
                MirrorEvent::CopyAgain | MirrorEvent::Replaceable(_)
            )
        {
            restarted.insert(report.partition.topic_id);
        }
        records.extend(recorded);
    }
    for point in restarted
        .into_iter()
        .filter_map(|id| view.mirrors.topic(id)?.point.as_deref())
    {
        records.push(
            FailoverPoint {
                is_complete: false,
                ..point.clone()
            }
            .into(),
        );
    }
    let after = view_with(view, &records)?;
    let ids: BTreeSet<TopicId> = reports
        .iter()
        .map(|report| report.partition.topic_id)
        .collect();
    records.extend(ids.into_iter().filter_map(|id| advance(&after, id)));
    Ok(records)
}

/// Returns the record for the first partition in which a salvage has lost offsets that a second copy had restored.
pub(in crate::decide) fn reopen_holes(
    view: &MetadataImage,
    request: &HeartbeatRequest,
) -> Option<MetadataRecord> {
    let mut salvages = request.salvaged_replicas.iter().take(SALVAGES_REPORTED_MAX);
    salvages.find_map(|salvage| {
        let id = salvage.partition;
        view.partition(id)
            .filter(|it| it.replicas.contains(&request.broker_id))?;
        let old = view.mirrors.topic(id.topic_id)?.partition(id.partition);
        let mut state = old.clone();
        state.replaced_losses.retain(|replaced| {
            let mut lost = salvage.lost_offsets.iter();
            lost.all(|it| it.end <= replaced.start || replaced.end <= it.start)
        });
        (state != *old).then(|| partition_record(id.topic_id, id.partition, state))
    })
}

fn record_report(view: &MetadataImage, report: &MirrorLeaderReport) -> Option<Vec<MetadataRecord>> {
    let id = report.partition;
    let current = view.partition(id)?;
    let leader = current
        .leader
        .filter(|_| current.leader_epoch == report.leader_epoch)?;
    let mirrored = view.mirrors.topic(id.topic_id)?;
    let next_epoch = LeaderEpoch(current.leader_epoch.0.checked_add(1)?);
    let (old, state) = (
        mirrored.partition(id.partition),
        state_after(view, mirrored, report, next_epoch),
    );
    let is_cut = state.cut != old.cut;
    if state == *old || (is_cut && !view.brokers.is_active(leader)) {
        return None;
    }
    let mut records = Vec::new();
    if state.replacement.is_none()
        && let Some((side, copy)) = view.second_copy_partition(id)
    {
        let used = MirrorPartitionState {
            is_sealed: true,
            ..side.partition(id.partition).clone()
        };
        records.push(partition_record(copy.topic_id, copy.partition, used));
    }
    records.push(partition_record(id.topic_id, id.partition, state));
    if is_cut {
        records.extend(begin_epoch(view, id, leader));
    }
    Some(records)
}

/// Returns a partition's state after a report. A truncation begins `leader_epoch`.
fn state_after(
    view: &MetadataImage,
    mirrored: &MirroredTopic,
    report: &MirrorLeaderReport,
    leader_epoch: LeaderEpoch,
) -> MirrorPartitionState {
    let (phase, index) = (mirrored.link.phase, report.partition.partition);
    let mut state = mirrored.partition(index).clone();
    let (replacement, is_side_topic) = (
        mirrored.replacement(index),
        mirrored.link.replaces.is_some(),
    );
    let is_running = phase == MirrorPhase::Mirroring && state.stop.is_none();
    let is_filling = matches!(replacement, Some(Replacement::Filling(_)));
    let is_copied = is_running && replacement.is_none();
    let awaits_cut = state.is_rewinding || (phase == MirrorPhase::Reversing && state.cut.is_none());
    let cut = |offset, saved_records| {
        Some(MirrorCut {
            offset,
            leader_epoch,
            saved_records,
        })
    };
    let empty = |state: &mut MirrorPartitionState| {
        state.cut = cut(Offset::ZERO, state.cut.map_or(0, |cut| cut.saved_records));
        (state.accepts_loss_at, state.skips_until, state.end) = (None, None, None);
    };
    match &report.event {
        MirrorEvent::Stopped(stop) if is_running && !is_filling => {
            state.needs_new_copy = replacement.is_some();
            (state.stop, state.replacement) = (Some(stop.clone()), None)
        }
        MirrorEvent::Purged { from, until } if is_copied => {
            let counted_until = state
                .skips_until
                .map_or(*from, |earlier| earlier.max(*from));
            *state.purged_records.get_or_insert(0) +=
                until.distance_from(counted_until).unsigned_abs();
            state.accepts_loss_at = Some(*from);
            state.skips_until = Some(counted_until.max(*until));
        }
        MirrorEvent::CopyAgain if is_copied => match has_version_2(view) && !is_side_topic {
            true => state.replacement = Some(Replacement::Copying),
            false => empty(&mut state),
        },
        MirrorEvent::CaughtUp(offset) if is_copied && is_side_topic => {
            state.end.get_or_insert(CopyEnd {
                offset: *offset,
                open_transactions: Vec::new(),
                start: None,
                last_crc: None,
            });
        }
        MirrorEvent::Replaceable(end)
            if is_running && replacement == Some(Replacement::Copying) =>
        {
            let copy = view.second_copy_partition(report.partition);
            if copy.is_some_and(|(side, _)| side.partition(index).end.is_some()) {
                empty(&mut state);
                state.replacement = Some(Replacement::Filling(*end));
                let current = view.partition(report.partition);
                state.replaced_losses =
                    current.map_or_else(Vec::new, |it| it.history.lost_offsets.to_vec());
            }
        }
        MirrorEvent::Replaced if is_filling => state.replacement = None,
        // The first end stands, because a later leader's log may include markers.
        MirrorEvent::Ended(end) | MirrorEvent::Sealed(end)
            if phase.is_ending() && !awaits_cut && !is_filling =>
        {
            state.end.get_or_insert_with(|| end.clone());
            state.is_sealed |= matches!(report.event, MirrorEvent::Sealed(_));
        }
        MirrorEvent::Saved {
            cut_at,
            records,
            tail,
            copies_again,
        } if awaits_cut => {
            state.saved_tail = tail
                .clone()
                .filter(|_| state.is_rewinding && has_version_2(view));
            state.cut = cut(*cut_at, *records);
            state.is_rewinding = false;
            state.replacement = copies_again.then_some(Replacement::Copying);
        }
        _ => {}
    }
    state
}

/// Makes every replica begin its role again, and truncate before that.
fn begin_epoch(
    view: &MetadataImage,
    partition: TopicIdPartition,
    leader: BrokerId,
) -> Vec<MetadataRecord> {
    let mut change = PartitionChange::new(
        partition.topic_id,
        partition.partition,
        ChangeReason::Elected,
    );
    change.leader = Some(Some(leader));
    let mut records = vec![change.into()];
    // A restored log would otherwise restart above the cut again.
    let topic = view.topics.get(partition.topic_id);
    if topic.is_some_and(|topic| topic.remote_state(partition.partition).is_some()) {
        let state = Some(RemoteState::Uploaded);
        records.push(RemotePartition { partition, state }.into());
    }
    records
}

/// Returns the record that ends a topic's transition, once nothing is left to do.
pub(super) fn advance(view: &MetadataImage, id: TopicId) -> Option<MetadataRecord> {
    let mirrored = view.mirrors.topic(id)?;
    let mut states = view
        .topics
        .get(id)?
        .partitions()
        .map(|(index, _)| mirrored.partition(index));
    let next = match mirrored.link.phase {
        _ if mirrored.link.awaits_groups() => return None,
        MirrorPhase::Reversing if states.all(|state| state.cut.is_some()) => MirrorPhase::Mirroring,
        MirrorPhase::Promoting if states.all(|state| state.is_sealed) => MirrorPhase::Promoted,
        MirrorPhase::FailingOver if states.all(|state| state.is_sealed) => MirrorPhase::FailedOver,
        _ => return None,
    };
    let mirror = view.mirrors.get(&mirrored.link.mirror)?;
    if mirror.is_temporary() && mirrored.link.replaces.is_none() {
        let name = mirror.name.clone();
        return Some(RemoveMirror { name }.into());
    }
    Some(phase_record(mirrored, next))
}
