//! Records what the leaders of mirrored partitions have found or done, and completes the transitions of their topics.

use std::collections::BTreeSet;

use trimaran_api::controller::{MirrorEvent, MirrorLeaderReport};
use trimaran_metadata::record::{
    FailoverPoint, MirrorCut, MirrorPhase, PartitionChange, RemotePartition, RemoteState,
    RemoveMirror,
};
use trimaran_metadata::{ChangeReason, MetadataImage, MetadataRecord};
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
        if report.event == MirrorEvent::CopyAgain && !recorded.is_empty() {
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

fn record_report(view: &MetadataImage, report: &MirrorLeaderReport) -> Option<Vec<MetadataRecord>> {
    let id = report.partition;
    let current = view.partition(id)?;
    let leader = current
        .leader
        .filter(|_| current.leader_epoch == report.leader_epoch)?;
    let mirrored = view.mirrors.topic(id.topic_id)?;
    let phase = mirrored.link.phase;
    let old = mirrored.partition(id.partition);
    let mut state = old.clone();
    let is_copied = phase == MirrorPhase::Mirroring && state.stop.is_none();
    let awaits_cut = state.is_rewinding || (phase == MirrorPhase::Reversing && state.cut.is_none());
    let leader_epoch = LeaderEpoch(current.leader_epoch.0.checked_add(1)?);
    let cut = |offset, saved_records| {
        Some(MirrorCut {
            offset,
            leader_epoch,
            saved_records,
        })
    };
    match &report.event {
        MirrorEvent::Stopped(stop) if is_copied => state.stop = Some(stop.clone()),
        MirrorEvent::Purged { from, until } if is_copied => {
            let counted_until = state
                .skips_until
                .map_or(*from, |earlier| earlier.max(*from));
            *state.purged_records.get_or_insert(0) +=
                until.distance_from(counted_until).unsigned_abs();
            state.accepts_loss_at = Some(*from);
            state.skips_until = Some(counted_until.max(*until));
        }
        MirrorEvent::CopyAgain if is_copied => {
            state.cut = cut(Offset::ZERO, old.cut.map_or(0, |cut| cut.saved_records));
            state.accepts_loss_at = None;
            state.skips_until = None;
        }
        // The first end stands, because a later leader's log may include markers.
        MirrorEvent::Ended(end) | MirrorEvent::Sealed(end) if phase.is_ending() && !awaits_cut => {
            state.end.get_or_insert_with(|| end.clone());
            state.is_sealed |= matches!(report.event, MirrorEvent::Sealed(_));
        }
        MirrorEvent::Saved {
            cut_at,
            records,
            tail,
        } if awaits_cut => {
            state.saved_tail = tail
                .clone()
                .filter(|_| state.is_rewinding && has_version_2(view));
            state.cut = cut(*cut_at, *records);
            state.is_rewinding = false;
        }
        _ => {}
    }
    let is_cut = state.cut != old.cut;
    if state == *old || (is_cut && !view.brokers.is_active(leader)) {
        return None;
    }
    let mut records = vec![partition_record(id.topic_id, id.partition, state)];
    if is_cut {
        records.extend(begin_epoch(view, id, leader));
    }
    Some(records)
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
    if mirror.is_temporary() {
        let name = mirror.name.clone();
        return Some(RemoveMirror { name }.into());
    }
    Some(phase_record(mirrored, next))
}
