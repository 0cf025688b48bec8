//! The changes of a standby: its catalog, its failover points, and the return to them (ADR 0065).

use trimaran_metadata::record::{
    FailoverPoint, Mirror, MirrorPhase, MirrorTopic, SourceHistory, TopicRewind,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, RecordClass, record_class};
use trimaran_types::{KafkaError, LeaderEpoch, Timestamp, TopicId};

use super::reports::advance;
use super::topics::{end, partition_record, selected};
use super::{Records, conflict, edit};
use crate::decide::{DecisionError, view_with};

/// Checks the mirrors after a change.
pub(super) fn check(after: &MetadataImage) -> Result<(), DecisionError> {
    if after
        .mirrors
        .iter()
        .filter(|mirror| mirror.is_active_standby())
        .count()
        > 1
    {
        return Err(conflict("this cluster is already a standby, and can follow the users, ACLs and schemas of only one source".to_owned()));
    }
    for mirror in after.mirrors.iter().filter(|mirror| !mirror.scope.standby) {
        if after
            .mirrors
            .topics_of(&mirror.name)
            .any(|topic| topic.link.rewind.is_some() && topic.link.phase.is_ending())
        {
            return Err(conflict(format!(
                "mirror '{}' must stay a standby until its failover has ended",
                mirror.name
            )));
        }
    }
    Ok(())
}

/// Accepts the records that make the catalog equal to the source's.
pub(super) fn follow_catalog(
    view: &MetadataImage,
    mirror: &Mirror,
    records: &[MetadataRecord],
) -> Records {
    if !mirror.is_active_standby() || mirror.is_paused {
        return Err(conflict(format!(
            "mirror '{}' is not a running standby",
            mirror.name
        )));
    }
    let is_valid = |record: &MetadataRecord| match record {
        MetadataRecord::RemoveAccessControlEntry(_)
        | MetadataRecord::RemoveUserScramCredential(_) => true,
        _ => record_class(record) == RecordClass::Mirrored && !record.has_blank_credential(),
    };
    if !records.iter().all(is_valid) {
        return Err(conflict("a standby cannot copy this record".to_owned()));
    }
    view.replay_pending(records).map_err(outdated)?;
    Ok(records.to_vec())
}

/// Advances the position in the source's log. Only an operator, who passes `None`, lets a standby follow another log.
pub(super) fn set_history(mirror: &Mirror, history: Option<SourceHistory>) -> Vec<MetadataRecord> {
    edit(mirror, |mirror| match (mirror.source_history, history) {
        (Some(pinned), Some(new)) if !pinned.is_continued_by(&new) => {}
        (None, Some(new)) if new.is_replaced => {}
        _ => mirror.source_history = history,
    })
}

/// Moves all points or none, so that they always belong to one cut.
pub(super) fn set_points(
    view: &MetadataImage,
    mirror: &Mirror,
    points: &[(FailoverPoint, Vec<LeaderEpoch>)],
) -> Records {
    let mut records = Vec::new();
    for (point, epochs) in points {
        let ids = [point.topic_id];
        let found = selected(view, mirror, &ids).find(|(mirrored, _)| {
            mirror.scope.standby && mirrored.link.phase == MirrorPhase::Mirroring
        });
        let (mirrored, topic) = found.ok_or_else(|| outdated("a topic is no longer copied"))?;
        let old = mirrored.point.as_deref();
        // Deletion and compaction may have advanced to the recorded point.
        let is_older = old.is_some_and(|old| {
            topic
                .partitions()
                .any(|(index, _)| point.partition(index).end < old.partition(index).stable_end)
        });
        let has_same_epochs = topic
            .partitions()
            .map(|(_, state)| &state.leader_epoch)
            .eq(epochs);
        if point.is_complete && (is_older || !has_same_epochs) {
            return Err(outdated("a partition has changed since the cut"));
        }
        if old.is_none_or(|old| !old.has_same_content(point)) {
            records.push(point.clone().into());
        }
    }
    Ok(records)
}

/// Starts a failover in which the topics first return to their failover points.
pub(super) fn rewind(
    view: &MetadataImage,
    mirror: &Mirror,
    ids: &[TopicId],
    is_final: bool,
    now: Timestamp,
) -> Records {
    let phase = MirrorPhase::FailingOver;
    let mut records = end(view, mirror, ids, phase, is_final)?;
    records.retain(|record| !matches!(record, MetadataRecord::MirrorTopic(_)));
    for (mirrored, topic) in selected(view, mirror, ids)
        .filter(|(mirrored, _)| mirrored.link.phase == MirrorPhase::Mirroring)
    {
        if !mirrored
            .point
            .as_ref()
            .is_some_and(|point| point.is_complete)
        {
            return Err(conflict(format!(
                "topic '{0}' is in no complete cut of the source; fail it over first with `trimaran mirror failover {1} --topics {0}`, or omit --consistent",
                topic.name, mirror.name
            )));
        }
        let rewind = Some(TopicRewind {
            started_at: now,
            has_groups: false,
        });
        records.push(
            MirrorTopic {
                phase,
                rewind,
                diverged: None,
                ..mirrored.link.clone()
            }
            .into(),
        );
        for (index, _) in topic.partitions() {
            let mut state = mirrored.partition(index).clone();
            state.is_rewinding = true;
            records.push(partition_record(topic.topic_id, index, state));
        }
    }
    Ok(records)
}

/// Records that the groups have returned to the failover points of the topics `ids`.
pub(super) fn finish_rewind(view: &MetadataImage, mirror: &Mirror, ids: &[TopicId]) -> Records {
    let mut records = Vec::new();
    for (mirrored, _) in
        selected(view, mirror, ids).filter(|(mirrored, _)| mirrored.link.awaits_groups())
    {
        let rewind = mirrored.link.rewind.map(|rewind| TopicRewind {
            has_groups: true,
            ..rewind
        });
        records.push(
            MirrorTopic {
                rewind,
                ..mirrored.link.clone()
            }
            .into(),
        );
    }
    let after = view_with(view, &records)?;
    records.extend(ids.iter().filter_map(|id| advance(&after, *id)));
    Ok(records)
}

fn outdated(cause: impl std::fmt::Display) -> DecisionError {
    DecisionError::new(
        KafkaError::InvalidUpdateVersion,
        format!("the change is outdated: {cause}"),
    )
}
